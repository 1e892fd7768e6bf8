//! From a build to a served prediction: a package must achieve its reported accuracy when queried with Triton's own clients.

use image::ImageFormat;
use imgcalc_tests::images::in_classes;
use imgcalc_tests::processes::within;
use imgcalc_tests::programs::{self, PATIENCE, Running, program};
use imgcalc_tests::root;
use imgcalc_tests::sandbox::{Sandbox, files};
use imgcalc_tests::spec::Spec;
use serde_json::Value;
use std::path::PathBuf;
use std::process::Command;

const CLASSES: [&str; 2] = ["checks", "stripes"];

/// Queries a host with Triton's own HTTP and gRPC clients. The arguments are the address, the model name and the files.
const CLIENT: &str = "
import json, sys
import numpy, tritonclient.grpc, tritonclient.http
address, name, *paths = sys.argv[1:]
files = [open(path, 'rb').read() for path in paths]
answers = []
for library in [tritonclient.http, tritonclient.grpc]:
    client = library.InferenceServerClient(address)
    assert client.is_server_live() and client.is_server_ready() and client.is_model_ready(name)
    image = library.InferInput('image', [len(files)], 'BYTES')
    image.set_data_from_numpy(numpy.array(files, dtype=object))
    answer = client.infer(name, [image])
    classes = [text if isinstance(text, str) else text.decode() for text in answer.as_numpy('class').ravel()]
    answers.append({'class': classes, 'probabilities': answer.as_numpy('probabilities').tolist()})
assert answers[0]['class'] == answers[1]['class']
assert numpy.allclose(answers[0]['probabilities'], answers[1]['probabilities'], atol=1e-6)
print(json.dumps(answers[0]))
";

/// Queries a host with the Python package's client: with and without asyncio, for files and pixels. Also checks the errors
/// for a timeout and a missing token.
const OWN_CLIENT: &str = "
import asyncio, json, sys
import imgcalc, numpy
from PIL import Image
address, ca, token, *paths = sys.argv[1:]
host = imgcalc.Host(address, ca=ca, token=token)
found = host.classify(paths)
pixels = [numpy.asarray(Image.open(path)) for path in paths]
assert asyncio.run(host.classify_async(pixels)) == found
for kind, wrong in [('timeout', lambda: host.classify(paths, timeout=1e-6)), ('token', lambda: imgcalc.Host(address, ca=ca))]:
    try:
        wrong()
    except imgcalc.HostError as error:
        assert kind in str(error), error
    else:
        raise AssertionError(kind)
print(json.dumps({'class': [one.name for one in found], 'format': host.package['format']}))
";

/// Checks that the net on the smaller format classifies the images it is sure about, and the other net the rest.
const INCREMENTAL_CLIENT: &str = "
import json, sys
import imgcalc, numpy
from PIL import Image
address, *paths = sys.argv[1:]
host = imgcalc.Host(address)
first = host.package['first']
pixels = [numpy.asarray(Image.open(path)) for path in paths]
answers = imgcalc.Host(address, first['model']).classify(pixels)
is_sure = [answer.confidence >= first['threshold'] for answer in answers]
expected = [answer if sure else last for answer, sure, last in zip(answers, is_sure, host.classify(paths))]
assert host.classify(pixels) == expected
print(json.dumps({'sure': sum(is_sure)}))
";

/// Starts the host on a free port. Returns the process and its address.
fn host(package: &str, sandbox: &Sandbox, more: &[&str]) -> (Running, String) {
    let mut command = sandbox.marked(Command::new(program("imgcalc-host")), more);
    command
        .args(["--listen", "127.0.0.1:0"])
        .arg(sandbox.path(package));
    let host = programs::start(&mut command);
    let mut address = None;
    let serves = within(PATIENCE, || {
        let log = host.stderr();
        address = log.split_once("://").map(|(_, rest)| rest.trim().to_string());
        log.ends_with('\n')
    });
    assert!(serves, "{}", host.stderr());
    (host, address.expect("the host prints its address"))
}

/// Runs a program that uses the Python package, and returns what it printed.
fn python(program: &[&str], files: &[&str]) -> Value {
    let mut command = Command::new("python3");
    command.arg("-c").args(program).args(files);
    let packages = ["python-package", "python"].map(|name| root().join(".deps").join(name));
    command.env("PYTHONPATH", std::env::join_paths(packages).expect("a path"));
    programs::run(command.env("NO_PROXY", "127.0.0.1")).json()
}

#[test]
fn a_deployed_net_is_as_accurate_as_measured() {
    let sandbox = Sandbox::new();
    let photos = sandbox.path("photos");
    for (split, count) in [("train", 64), ("val", 32), ("test", 40)] {
        in_classes(&photos.join(split), &CLASSES, count, ImageFormat::Png);
    }
    let (source, url) = (photos.display().to_string(), sandbox.url("base"));
    let import = [
        "data", "import", &source, "--base", &url, "--name", "photos", "--size", "32",
    ];
    sandbox.imgcalc(&import).ok();
    let spec = Spec::smallest()
        .with("dataset", "photos")
        .with("space.quants", vec![1])
        .keeping(&[8, 1])
        .with("training.train_images", 64)
        .with("training.validation_images", 32);
    let spec = sandbox.spec("spec.toml", &spec);
    sandbox.built("data", &spec, &[]);

    let deploy = ["deploy", "tiny", "--out", "tiny.onnx", "--json"];
    let deployed = sandbox.ask("data", &deploy).json();
    let package = &deployed["package"];
    assert_eq!(package["images"], 40, "{package}");
    let again = sandbox.ask("data", &deploy).json();
    assert_eq!(deployed, again, "the same command gives the same package");

    let (running, address) = host("tiny.onnx", &sandbox, &[]);
    let ask = |files: &[PathBuf]| -> Value {
        let mut command = Command::new("python3");
        command.args(["-c", CLIENT, &address, "tiny"]).args(files);
        command.env("PYTHONPATH", root().join(".deps/python"));
        programs::run(command.env("NO_PROXY", "127.0.0.1")).json()
    };
    let tested = files(&photos.join("test"));
    let answer = ask(&tested);
    let classes = answer["class"].as_array().expect("a list");
    let is_right = |(file, class): (&PathBuf, &Value)| {
        let folder = file.parent().and_then(|folder| folder.file_name());
        folder.and_then(|name| name.to_str()) == class.as_str()
    };
    let right = tested.iter().zip(classes).filter(|both| is_right(*both)).count();
    let accuracy = right as f64 / tested.len() as f64;
    let printed = package["accuracy"].as_f64().expect("a number");
    assert!(
        (accuracy - printed).abs() < 1e-9,
        "{accuracy} served, {printed} printed"
    );

    // A file in the net's own format gives the same answer as the picture that it was made from.
    let (from, format) = (tested[0].display().to_string(), package["format"].as_str());
    let format = format.expect("a format");
    let encode = [
        "encode", &from, "--format", format, "--size", "32", "--out", "one.ic",
    ];
    sandbox.imgcalc(&encode).ok();
    let encoded = ask(&[sandbox.path("one.ic")]);
    assert_eq!(encoded["probabilities"][0], answer["probabilities"][0]);
    let classify = |files: &[&str], more: &[&str]| {
        let output = sandbox
            .imgcalc(&[&["classify", "--json"], more, files].concat())
            .json();
        let classes = output
            .as_array()
            .expect("a list")
            .iter()
            .map(|one| one["class"].clone());
        classes.collect::<Value>()
    };
    let paths: Vec<String> = tested.iter().map(|path| path.display().to_string()).collect();
    let paths: Vec<&str> = paths.iter().map(String::as_str).collect();
    assert_eq!(classify(&paths, &["--host", &address]), answer["class"]);

    // A host that other machines can reach needs TLS and tokens.
    sandbox
        .imgcalc(&["certs", "new", "creds", "--hosts", "127.0.0.1"])
        .ok();
    let creds = sandbox.path("creds/peer").display().to_string();
    let [ca, certificate, key] = ["ca", "cert", "key"].map(|name| format!("{creds}/{name}.pem"));
    let token_file = format!("{creds}/client.token");
    let secure = [
        "--certificate",
        &certificate,
        "--key",
        &key,
        "--token-file",
        &token_file,
    ];
    let (secured, private) = host("tiny.onnx", &sandbox, &secure);
    let private = format!("https://{private}");
    let flags = ["--host", &private, "--ca", &ca, "--token-file", &token_file];
    assert_eq!(classify(&paths, &flags), answer["class"]);
    let token = std::fs::read_to_string(&token_file).expect("a token");
    let own = || python(&[OWN_CLIENT, &private, &ca, token.trim()], &paths);
    assert_eq!(own()["class"], answer["class"]);

    // If a package is replaced, the host serves the new one without a restart.
    let formats = sandbox
        .ask("data", &["explore", "tiny", "--all", "--json"])
        .json();
    let formats = formats
        .as_array()
        .expect("a list")
        .iter()
        .map(|one| &one["format"]);
    let other = formats
        .filter_map(Value::as_str)
        .find(|other| *other != format)
        .expect("another format");
    sandbox
        .ask(
            "data",
            &["deploy", "tiny", "--format", other, "--out", "tiny.onnx"],
        )
        .ok();
    assert!(within(PATIENCE, || own()["format"] == other));

    // A smaller format is enough for some images.
    let incremental = [
        "deploy",
        "tiny",
        "--format",
        "1x1-b8-k8-q1",
        "--incremental",
        "--lose",
        "50%",
        "--out",
        "both.onnx",
        "--json",
    ];
    let both = sandbox.ask("data", &incremental).json();
    assert_eq!(both["package"]["first"]["model"], "tiny-first", "{both}");
    let [sent, alone] = ["bytes", "bytes_alone"].map(|field| both["incremental"][field].as_f64());
    assert!(sent < alone, "{both}");
    let first = sandbox.path("both.first.onnx").display().to_string();
    let (third, address) = host("both.onnx", &sandbox, &[&first]);
    let answered = python(&[INCREMENTAL_CLIENT, &address], &paths);
    assert!(answered["sure"].as_u64() > Some(0), "{answered}");
    for host in [running, secured, third] {
        host.interrupt();
        host.finish(PATIENCE).ok();
    }
}
