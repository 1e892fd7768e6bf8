//! Incremental inference in three steps with an ensemble, from `imgcalc deploy` to the clients.

use image::{Rgb, RgbImage};
use imgcalc_tests::answers::{list, number, text};
use imgcalc_tests::dice::Dice;
use imgcalc_tests::sandbox::{Sandbox, files};
use imgcalc_tests::serving::host;
use imgcalc_tests::spec::Spec;
use imgcalc_tests::{programs, root};
use serde_json::Value;
use std::f64::consts::PI;

const FORMAT: &str = "1x1-b8-k8-q4";
const TESTED: u32 = 300;
/// Prints the classes, and how many images each net saw for them. Clients that vanish after one and two steps must change nothing.
const CLIENT: &str = "
import json, os, re, sys, urllib.request
import imgcalc
address, *paths = sys.argv[1:]
expected = imgcalc.Host(address).classify(paths)
metrics = urllib.request.urlopen(f'http://{address}/metrics').read().decode()
seen = {name: float(count) for name, count in re.findall(r'images_total{model=.(.*).} (.*)', metrics)}
for prefetch in (False, True):
    host = imgcalc.Host(address, prefetch=prefetch)
    for steps in (1, 2):
        if os.fork() == 0:
            batches = imgcalc.host._transformed(host.package, [open(path, 'rb').read() for path in paths], list(range(64)))
            walk = host._walk(*host._steps, *next(batches), None)
            os._exit(not all(any(one.provisional for one in next(walk).values()) for _ in range(steps)))
        assert os.wait()[1] == 0
    for found, wanted in zip(host.classify(paths), expected, strict=True):
        assert found.name == wanted.name and abs(found.confidence - wanted.confidence) < 1e-5 and not found.provisional
print(json.dumps({'seen': seen, 'classes': [one.name for one in expected]}))
";

/// The class is the direction of a wave. Its frequency decides which step can see it.
fn build(sandbox: &Sandbox) {
    let mut dice = Dice::new(0);
    for (split, count) in [("train", 240), ("val", 60), ("test", TESTED)] {
        for nth in 0..count as usize {
            let frequency = [1.0, 3.0, 6.0][nth % 3];
            let wave = |at: u32| ((f64::from(at % 8) + 0.5) * frequency * PI / 8.0).cos();
            let image = RgbImage::from_fn(16, 16, |x, y| {
                Rgb([(118.0 + 80.0 * wave([x, y][nth % 2]) + 20.0 * dice.share()) as u8; 3])
            });
            let folder = sandbox.path(&format!("waves/{split}/{}", nth % 2));
            std::fs::create_dir_all(&folder).unwrap();
            image.save(folder.join(format!("{nth}.png"))).unwrap();
        }
    }
    sandbox
        .imgcalc(&[
            "data",
            "import",
            "waves",
            "--base",
            &sandbox.url("base"),
            "--name=waves",
            "--size=16",
            // The drawn images look alike.
            "--group-column=none",
        ])
        .ok();
    let spec = Spec::smallest()
        .keeping(&[8])
        .with("dataset", "waves")
        .with("space.quants", vec![4])
        .with("net.width", 8)
        .with("training.input", "picture")
        .with("training.epochs", 6)
        .with("training.batch_size", 24)
        .with("training.train_images", 240)
        .with("training.validation_images", 60);
    sandbox.built("data", &sandbox.spec("spec.toml", &spec), &[]);
    sandbox
        .ask(
            "data",
            &[
                "confirm",
                "tiny",
                "--formats",
                FORMAT,
                "--trainings=0",
                "--lose=5%",
            ],
        )
        .ok();
}

#[test]
fn three_steps_with_an_ensemble_answer_through_the_host_as_in_the_engine() {
    let sandbox = Sandbox::new();
    build(&sandbox);
    let deploy = |more: &[&str]| {
        sandbox.command(
            &[
                &["--data-dir=data", "deploy", "tiny", "--incremental", "--json"],
                more,
            ]
            .concat(),
        )
    };
    // Without ONNX Runtime, all figures are the engine's.
    let engine = programs::run(deploy(&["--steps=2x2,4"]).env("ORT_DYLIB_PATH", "/nowhere")).json();
    let steps = list(&engine["incremental"]["steps"]);
    assert!(steps.len() == 2 && steps[0]["nets"] == 2, "{engine}");

    let tested = files(&sandbox.path("waves/test"));
    let classify = |address: &str, more: &[&str]| -> Vec<Value> {
        let answers = programs::run(
            sandbox
                .command(&["classify", "--json", "--host", address])
                .args(more)
                .args(&tested),
        )
        .json();
        list(&answers).iter().map(|one| one["class"].clone()).collect()
    };
    let accuracy = |classes: &[Value]| {
        let right = tested
            .iter()
            .zip(classes)
            .filter(|(file, class)| file.parent().unwrap().ends_with(class.as_str().unwrap()));
        right.count() as f64 / f64::from(TESTED)
    };
    let (_host, address) = host(&sandbox, &["tiny.onnx", "tiny.first.onnx", "tiny.first-2.onnx"]);
    let mut python = sandbox.marked(std::process::Command::new("python3"), &["-c", CLIENT, &address]);
    let packages = ["python-package", "python"].map(|name| root().join(".deps").join(name));
    let served = programs::run(
        python
            .args(&tested)
            .env("PYTHONPATH", std::env::join_paths(packages).unwrap())
            .env("NO_PROXY", "127.0.0.1"),
    )
    .json();
    let mut left = f64::from(TESTED);
    for step in &steps {
        assert!(
            number(&served["seen"], text(step, "model")) == left && number(step, "answers") > 0.1,
            "{served} {engine}"
        );
        left -= (number(step, "answers") * f64::from(TESTED)).round();
    }
    assert!(left > 0.0 && number(&served["seen"], "tiny") == left, "{served}");
    let classes = list(&served["classes"]);
    assert!((accuracy(&classes) - number(&engine["incremental"], "accuracy")).abs() < 1e-9);
    assert_eq!(classify(&address, &[]), classes);
    assert_eq!(classify(&address, &["--prefetch"]), classes);
    sandbox
        .imgcalc(&["encode", "waves/test", "--format", FORMAT, "--out=stored"])
        .ok();
    let stored = tested.iter().map(|file| {
        sandbox
            .path("stored")
            .join(file.strip_prefix(sandbox.path("waves/test")).unwrap())
            .with_extension("ic")
    });
    let answers = programs::run(
        sandbox
            .command(&["classify", "--json", "--host", &address])
            .args(stored),
    )
    .json();
    assert!(list(&answers).iter().map(|one| &one["class"]).eq(&classes));

    // A script from before there were several steps names only two packages.
    let (_host, address) = host(&sandbox, &["tiny.onnx", "tiny.first.onnx"]);
    assert!(accuracy(&classify(&address, &[])) > 0.95);

    let refusal = programs::run(&mut deploy(&["--first-keep=2", "--latency=1ns"])).refused();
    assert!(refusal.contains("even the fastest net"), "{refusal}");
    let within = programs::run(&mut deploy(&["--first-keep=2", "--latency=1h"])).json();
    assert!(
        within["input"] == FORMAT && number(list(&within["levers"]).last().unwrap(), "latency_us") > 0.0,
        "{within}"
    );
    let on_files = sandbox
        .ask(
            "data",
            &["deploy", "tiny", "--files=png/2", "--out=files.onnx", "--json"],
        )
        .json();
    let (_host, address) = host(&sandbox, &["files.onnx"]);
    assert!(
        (accuracy(&classify(&address, &[])) - number(&on_files["package"], "accuracy")).abs() < 1e-9,
        "{on_files}"
    );
}
