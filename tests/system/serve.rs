//! From a build to a served prediction: a package must achieve its reported accuracy when queried with Triton's own clients.

use image::ImageFormat;
use imgcalc_tests::answers::{assert_never_repeated, attempts, list, number, text};
use imgcalc_tests::images::{self, in_classes};
use imgcalc_tests::processes::within;
use imgcalc_tests::programs::{self, PATIENCE};
use imgcalc_tests::root;
use imgcalc_tests::sandbox::{Sandbox, files};
use imgcalc_tests::serving::{self, compile_c_example, host, write_ppm};
use imgcalc_tests::spec::Spec;
use imgcalc_tests::trainings::checkpoints;
use serde_json::Value;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::Command;

const CLASSES: [&str; 2] = ["checks", "stripes"];
/// The formats of the build.
const LARGE: &str = "1x1-b8-k8-q1";
const SMALL: &str = "1x1-b8-k3-q1";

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
for one, other in zip(asyncio.run(host.classify_async(pixels)), found, strict=True):
    assert one.name == other.name and abs(one.confidence - other.confidence) < 1e-6, (one, other)
for kind, wrong in [('timeout', lambda: host.classify(paths, timeout=1e-6)), ('token', lambda: imgcalc.Host(address, ca=ca))]:
    try:
        wrong()
    except imgcalc.HostError as error:
        assert kind in str(error), error
    else:
        raise AssertionError(kind)
print(json.dumps({'class': [one.name for one in found]}))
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
is_sure = [numpy.float32(answer.confidence) >= numpy.float32(first['threshold']) for answer in answers]
# Only the last net answers for `.ic` files.
files = [imgcalc.encode(path, host.package['format'], size=(32, 32), channels=3) for path in paths]
expected = [answer if sure else last for answer, sure, last in zip(answers, is_sure, host.classify(files))]
for images in [pixels, paths]:
    for found, wanted, early in zip(host.classify(images), expected, answers, strict=True):
        # The last bits of a confidence depend on the size of the host's batch.
        is_same = found.name == wanted.name and abs(found.confidence - wanted.confidence) < 1e-6
        assert is_same or abs(early.confidence - first['threshold']) < 1e-6, (found, wanted)
print(json.dumps({'sure': int(sum(is_sure)), 'class': [one.name for one in expected]}))
";

/// Runs the guide's Python examples, with this test's host and net, and with a time limit that a busy machine can meet.
const GUIDE: &str = r#"
import contextlib, os, re, sys
from PIL import Image
guide, folder, address, photo = sys.argv[1:]
os.chdir(folder)
for name in ['a.jpg', 'b.png']:
    Image.open(photo).save(name)
examples = re.findall(r'```python\n(.*?)```', open(guide, encoding='utf-8').read(), re.DOTALL)
for example in examples:
    for written, here in [('127.0.0.1:8000', address), ('fashion-mnist', 'tiny'), ('timeout=0.05', 'timeout=60')]:
        example = example.replace(written, here)
    with contextlib.redirect_stdout(sys.stderr):
        exec(example, {})
print(len(examples))
"#;

/// Runs a program that uses the Python package, and returns what it printed.
fn python(program: &[&str], files: &[&str]) -> Value {
    let mut command = Command::new("python3");
    command.arg("-c").args(program).args(files);
    let packages = ["python-package", "python"].map(|name| root().join(".deps").join(name));
    command.env("PYTHONPATH", std::env::join_paths(packages).expect("a path"));
    programs::run(command.env("NO_PROXY", "127.0.0.1")).json()
}

/// Kills `imgcalc deploy` during the final training, and runs the same command again. Returns its output.
fn deployed_after_a_kill(sandbox: &Sandbox, arguments: &[&str]) -> Value {
    let earlier = checkpoints(sandbox, "base");
    let mut deploy = programs::start(sandbox.command(&["--data-dir", "data"]).args(arguments));
    let is_training = || {
        checkpoints(sandbox, "base")
            .iter()
            .any(|path| !earlier.contains(path))
    };
    assert!(within(PATIENCE, || is_training() || deploy.is_over()));
    let killed = deploy.kill();
    assert_eq!(killed.code, None, "{killed:?}");
    sandbox.assert_nothing_runs("a killed deployment");
    let before = attempts(sandbox, "data");

    let deployed = sandbox.ask("data", arguments).json();
    let after = attempts(sandbox, "data");
    assert_never_repeated(&before, &after);
    let training = &after[text(&deployed["package"], "task")];
    assert_eq!(training.attempts.len(), 2, "{training:?}");
    deployed
}

/// Forwards one connection to a host, until the client sends the second step of an incremental request. Returns its
/// own address.
fn stalling_at_second_step(host: &str) -> std::io::Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let (address, host) = (listener.local_addr()?, TcpStream::connect(host)?);
    std::thread::spawn(move || {
        let (client, _) = listener.accept()?;
        std::thread::scope(|scope| {
            scope.spawn(|| std::io::copy(&mut &host, &mut &client));
            let mut chunk = [0; 1 << 16];
            loop {
                let length = (&client).read(&mut chunk)?;
                if length == 0 || chunk[..length].windows(6).any(|word| word == b"doubts") {
                    return std::io::Result::Ok(());
                }
                (&host).write_all(&chunk[..length])?;
            }
        })
    });
    Ok(address.to_string())
}

#[test]
fn the_first_net_answers_if_the_second_step_would_be_late() -> anyhow::Result<()> {
    let sandbox = Sandbox::new();
    // The first net is never sure.
    serving::package(&sandbox, "last", "1x1-b8-k4-q10", Some(("first", 1, 2.0)))?;
    serving::package(&sandbox, "first", "1x1-b8-k1-q10", None)?;
    images::picture(0).save(sandbox.path("photo.png"))?;
    let (_host, address) = host(&sandbox, &["last.onnx", "first.onnx"]);
    let classify = |address: &str, timeout| {
        sandbox.imgcalc(&[
            "classify",
            "photo.png",
            "--json",
            "--host",
            address,
            "--timeout",
            timeout,
        ])
    };

    let in_time = &classify(&address, "1m").json()[0];
    assert!(
        text(in_time, "class").starts_with("last") && in_time["final"] == true,
        "{in_time}"
    );
    let printed = classify(&stalling_at_second_step(&address)?, "2s");
    assert!(
        printed.stderr.contains("1 of 1 answers are from an early step"),
        "{printed:?}"
    );
    let late = &printed.json()[0];
    assert!(
        text(late, "class").starts_with("first") && late["final"] == false,
        "{late}"
    );
    let printed = classify(&address, "1ns").refused();
    assert!(printed.contains("--timeout"), "{printed}");
    sandbox.imgcalc(&["host", "--check"]).ok();
    let help = sandbox.imgcalc(&["host", "--help"]).ok().stdout;
    assert!(help.contains("--listen"), "{help}");
    Ok(())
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
    // The drawn images of a class differ only by noise.
    sandbox
        .imgcalc(&[&import[..], &["--group-column=none"]].concat())
        .ok();
    let spec = Spec::smallest()
        .with("dataset", "photos")
        .with("space.quants", vec![1])
        .keeping(&[8, 3])
        // Long enough to be killed.
        .with("training.epochs", 24)
        .with("training.train_images", 64)
        .with("training.validation_images", 32);
    let spec = sandbox.spec("spec.toml", &spec);
    sandbox.built("data", &spec, &[]);

    let formats = list(
        &sandbox
            .ask("data", &["explore", "tiny", "--all", "--json"])
            .json(),
    );
    let explored = |format: &str, field| {
        let found = formats.iter().find(|one| one["format"] == format);
        number(found.expect("a format of the build"), field)
    };
    sandbox
        .ask("data", &["deploy", "tiny", "--time", "0.5x fastest"])
        .refused();
    let deploy = [
        "deploy",
        "tiny",
        "--time",
        "1000x fastest",
        "--out",
        "tiny.onnx",
        "--json",
    ];
    let deployed = deployed_after_a_kill(&sandbox, &deploy);
    let package = &deployed["package"];
    assert_eq!(package["images"], 40, "{package}");
    let format = text(package, "format");
    let best = explored(LARGE, "accuracy").max(explored(SMALL, "accuracy"));
    assert_eq!(explored(format, "accuracy"), best, "{formats:?}");
    let written = || std::fs::read(sandbox.path("tiny.onnx")).expect("a package");
    let before = written();
    // Without ONNX Runtime, only the times are missing.
    let mut again = sandbox.command(&["--data-dir", "data"]);
    let again = programs::run(again.args(deploy).env("ORT_DYLIB_PATH", "/nowhere")).ok();
    assert!(again.stderr.contains("neither checked nor timed"), "{again:?}");
    assert!(before == written(), "the same command gives the same package");

    let (running, address) = host(&sandbox, &["tiny.onnx"]);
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

    // Files in the net's own format give the same answers as the pictures that they were made from.
    let paths: Vec<String> = tested.iter().map(|path| path.display().to_string()).collect();
    let paths: Vec<&str> = paths.iter().map(String::as_str).collect();
    let encode = [
        "encode", paths[0], "--format", format, "--size", "32", "--out", "one.ic",
    ];
    sandbox.imgcalc(&encode).ok();
    compile_c_example(&sandbox.path("encode"));
    let (mut in_c, mut encoded) = (Command::new(sandbox.path("encode")), Vec::new());
    for (at, file) in tested.iter().enumerate() {
        let [from, to] = ["ppm", "ic"].map(|kind| sandbox.path(&format!("{at}.{kind}")));
        write_ppm(&image::open(file).expect("a test image"), &from);
        in_c.arg(from).args([format, "32x32x3"]).arg(&to);
        encoded.push(to);
    }
    programs::run(&mut in_c).ok();
    encoded.push(sandbox.path("one.ic"));
    let mut expected = list(&answer["probabilities"]);
    expected.push(expected[0].clone());
    assert_eq!(list(&ask(&encoded)["probabilities"]), expected);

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
    assert_eq!(classify(&paths, &["--host", &address]), answer["class"]);

    let guide = root().join("docs/guide/serve.md").display().to_string();
    let folder = sandbox.path("").display().to_string();
    let examples = python(&[GUIDE, &guide, &folder, &address], &paths[..1]);
    assert!(examples.as_u64() >= Some(2), "{examples}");

    // A host that other machines can reach needs TLS and tokens.
    sandbox
        .imgcalc(&["certs", "new", "creds", "--hosts", "127.0.0.1"])
        .ok();
    let creds = sandbox.path("creds/peer").display().to_string();
    let [ca, certificate, key] = ["ca", "cert", "key"].map(|name| format!("{creds}/{name}.pem"));
    let token_file = format!("{creds}/client.token");
    let secure = [
        "tiny.onnx",
        "--certificate",
        &certificate,
        "--key",
        &key,
        "--token-file",
        &token_file,
    ];
    let (secured, private) = host(&sandbox, &secure);
    let private = format!("https://{private}");
    let flags = ["--host", &private, "--ca", &ca, "--token-file", &token_file];
    assert_eq!(classify(&paths, &flags), answer["class"]);
    let token = std::fs::read_to_string(&token_file).expect("a token");
    let own = python(&[OWN_CLIENT, &private, &ca, token.trim()], &paths);
    assert_eq!(own["class"], answer["class"]);

    // Only the smallest format fits this limit.
    let bytes = format!("{}B", explored(SMALL, "bytes") + 1.0);
    let limited = [
        "deploy",
        "tiny",
        "--bytes",
        &bytes,
        "--out",
        "small.onnx",
        "--json",
    ];
    let alone = sandbox.ask("data", &limited).json();
    assert!(
        alone["package"]["format"] == SMALL && alone["incremental"].is_null(),
        "{alone}"
    );

    // A smaller format is enough for some images.
    let incremental = [
        "deploy",
        "tiny",
        "--format",
        LARGE,
        "--incremental",
        "--first-keep=3",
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
    let (third, address) = host(&sandbox, &["both.onnx", "both.first.onnx"]);
    let answered = python(&[INCREMENTAL_CLIENT, &address], &paths);
    assert!(answered["sure"].as_u64() > Some(0), "{answered}");
    assert_eq!(classify(&paths, &["--host", &address]), answered["class"]);
    for host in [running, secured, third] {
        host.interrupt();
        host.finish(PATIENCE).ok();
    }
}
