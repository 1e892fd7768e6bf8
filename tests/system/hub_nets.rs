//! From a model of timm or transformers to a served package, with tiny models of each kind.

use image::ImageFormat;
use imgcalc_tests::answers::{list, number};
use imgcalc_tests::processes::within;
use imgcalc_tests::programs::{self, PATIENCE, Running, python_with_nets};
use imgcalc_tests::sandbox::{Sandbox, files};
use imgcalc_tests::spec::Spec;
use imgcalc_tests::{images, root, serving};
use serde_json::{Value, json};
use std::path::PathBuf;
use std::process::Command;

/// `worker/export/test_hub_nets.py` converts and exports further kinds, such as DINOv2.
const KINDS: [&str; 3] = ["vit", "resnet", "timm-conv"];
/// Colour has half the keep, so no other format of the space is a prefix of it.
const FORMAT: &str = "1x1-b8-k8.4.4-q50";

/// Checks packages against ONNX's specification, and prints the type of each one's input and whether it is quantised.
const CHECK: &str = "
import json, sys, onnx
for file in sys.argv[1:]:
    onnx.checker.check_model(file, full_check=True)
graphs = [onnx.load(file).graph for file in sys.argv[1:]]
kind = lambda graph: onnx.TensorProto.DataType.Name(graph.input[0].type.tensor_type.elem_type)
print(json.dumps([[kind(graph), any(node.op_type == 'QuantizeLinear' for node in graph.node)] for graph in graphs]))
";

fn with_nets(mut command: Command) -> Command {
    command.envs(python_with_nets()).env("HF_HUB_OFFLINE", "1");
    command
}

/// A process that has imported the libraries, and the program that runs scripts in it.
fn warm_python(sandbox: &Sandbox) -> (Running, PathBuf) {
    let mut command = Command::new(&python_with_nets()[0].1);
    command.arg(root().join("tests/system/models/warm_python.py"));
    let mut server = programs::start(&mut with_nets(sandbox.marked(command, &["."])));
    let program = sandbox.path("python");
    within(PATIENCE, || program.exists() || server.is_over());
    let notes = server.stderr();
    assert!(program.exists() && !notes.contains("warning"), "{notes}");
    (server, program)
}

/// The share of the test images that a host with these packages gets right.
fn served_accuracy(sandbox: &Sandbox, packages: &[&str]) -> f64 {
    let (_host, address) = serving::host(sandbox, packages);
    let tested = files(&sandbox.path("photos/test"));
    let answers = list(
        &programs::run(
            sandbox
                .command(&["classify", "--json", "--host", &address])
                .args(&tested),
        )
        .json(),
    );
    let right = tested.iter().zip(answers).filter(|(file, answer)| {
        file.parent()
            .unwrap()
            .ends_with(answer["class"].as_str().unwrap())
    });
    right.count() as f64 / tested.len() as f64
}

#[test]
fn nets_of_timm_and_transformers_are_added_fine_tuned_deployed_and_served() {
    let sandbox = Sandbox::new();
    let (_server, warm) = warm_python(&sandbox);
    let run = |command| programs::run(with_nets(command).env("IMGCALC_PYTHON", &warm));
    let imgcalc = |arguments: &[&str]| run(sandbox.command(&[&["--data-dir", "data"], arguments].concat()));
    let python = |arguments: &[&str]| run(sandbox.marked(Command::new(&warm), arguments)).ok();
    let writer = root()
        .join("worker/export/test_hub_nets.py")
        .display()
        .to_string();
    python(&[&[&writer, "models"][..], &KINDS].concat());
    for (split, count) in [("train", 64), ("val", 16), ("test", 40)] {
        images::in_classes(
            &sandbox.path("photos").join(split),
            &["checks", "stripes"],
            count,
            ImageFormat::Png,
        );
    }
    imgcalc(&[
        "data",
        "import",
        "photos",
        "--base=base",
        "--name=photos",
        "--size=32",
        // The drawn images of a class differ only by noise.
        "--group-column=none",
    ])
    .ok();

    // This conversion starts a new Python, as all do for users.
    let find = [
        "--data-dir=data",
        "find",
        "photos",
        "--net=models/timm-conv",
        "--spec-only",
    ];
    let spec = programs::run(&mut with_nets(sandbox.command(&find))).ok().stdout;
    let planned = imgcalc(&["plan", spec.trim()]).ok().stdout;
    assert!(
        planned.contains("40x48") && planned.contains("fine-tuning"),
        "{planned}"
    );

    for kind in KINDS {
        let added = imgcalc(&["nets", "add", &format!("models/{kind}"), "--base=base"]).ok();
        assert!(!added.stderr.contains("warning"), "{added:?}");
        let is_transformer = kind == "vit";
        assert!(
            added
                .stdout
                .contains(if is_transformer { "8, 16, 24, 32" } else { "1-256" }),
            "{added:?}"
        );
        // A keep of 5 gives pictures of 20×20, which patches of 8 do not tile.
        let spec = Spec::smallest()
            .keeping(if is_transformer { &[8, 5] } else { &[8] })
            .with("name", kind)
            .with("dataset", "photos")
            .without("net")
            .with("net.name", "torchscript")
            .with("net.script", kind)
            .without("training.preset")
            .with("training.learning_rate", 0.003)
            .with("training.train_images", 64)
            .with("training.epochs", 4);
        let spec = sandbox.spec("spec.toml", &spec);
        let planned = imgcalc(&["plan", &spec]).ok().stdout;
        assert_eq!(
            planned.contains("1: the net does not take an input of 20x20"),
            is_transformer,
            "{planned}"
        );
        sandbox.built("data", &spec, &[]);
        let deployed = imgcalc(&["deploy", kind, "--json"]).json();
        assert!(
            number(&deployed, "logit_difference") < 1e-3 && deployed["package"]["format"] == FORMAT,
            "{deployed}"
        );
        assert_eq!(
            served_accuracy(&sandbox, &[&format!("{kind}.onnx")]),
            number(&deployed["package"], "accuracy"),
            "{kind}"
        );
    }

    let levers = [
        "deploy",
        "resnet",
        "--incremental",
        "--precision=int8",
        "--input-type=float32",
        "--out=fast.onnx",
        "--json",
    ];
    let with = |more: &[&str]| imgcalc(&[&levers, more].concat());
    assert!(with(&[]).refused().contains("at least 361 test images"));
    assert!(
        with(&["--lose=40%", "--first-keep=8"])
            .refused()
            .contains("[1, 2, 3, 4, 5, 6, 7]")
    );
    let deployed = with(&["--lose=40%", "--steps=4x2"]).json();
    assert_eq!(
        deployed["incremental"]["first"]["package"]["format"], "1x1-b8-k4-q50",
        "{deployed}"
    );
    let rows = list(&deployed["levers"]);
    let names = rows.iter().map(|row| {
        json!([
            row["input"],
            row["incremental"],
            row["precision"],
            row["time_us"].is_number()
        ])
    });
    let expected = [("jpeg-75", false), (FORMAT, false), (FORMAT, true)];
    let expected = expected.map(|(input, incremental)| {
        ["float32", "int8"].map(|precision| json!([input, incremental, precision, true]))
    });
    assert_eq!(Vec::<Value>::from_iter(names), expected.concat());
    assert!(
        number(&rows[5], "difference_low") > -0.4 && number(&rows[5], "accuracy") > 0.7,
        "{deployed}"
    );
    assert_eq!(
        served_accuracy(&sandbox, &["fast.onnx", "fast.first.onnx"]),
        number(&rows[5], "accuracy")
    );
    assert_eq!(
        python(&["-c", CHECK, "vit.onnx", "fast.onnx"]).json(),
        json!([["INT16", false], ["FLOAT", true]])
    );

    // A Python without the packages is noticed before any training.
    let mut bare = sandbox.command(&["--data-dir", "data", "deploy", "vit"]);
    let refusal = programs::run(bare.envs(python_with_nets()).env_remove("PYTHONPATH")).refused();
    assert!(
        refusal.contains("lacks the package onnx") && refusal.contains("`nets`"),
        "{refusal}"
    );
}
