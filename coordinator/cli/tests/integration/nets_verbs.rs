//! `imgcalc nets` and `imgcalc weights`: listings that need no libtorch, and replies from the worker program.

use crate::cli_support::*;
use imgcalc_data::{Base, nets};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::net::{ScriptFacts, Sides, WeightsFacts, script_name_key};
use imgcalc_shared::training::{Net, Representation};
use serde_json::Value;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

fn script() -> ScriptFacts {
    ScriptFacts {
        class_names: Vec::new(),
        adapts: false,
        learning_rate: None,
        digest: Digest::of(b"script"),
        bytes: 6,
        parameters: 195,
        channels: 1,
        classes: 3,
        sides: vec![Sides { first: 2, last: 20 }],
        pretrained: None,
    }
}

/// A command that runs `script` in place of `imgcalc-worker`.
fn with_worker(folder: &Path, script: &str, words: &[&str]) -> Command {
    let worker = folder.join("worker");
    std::fs::write(&worker, format!("#!/bin/sh\n{script}\n")).unwrap();
    std::fs::set_permissions(&worker, PermissionsExt::from_mode(0o755)).unwrap();
    let mut command = program();
    command.env("IMGCALC_WORKER", worker).args(words);
    command
}

#[test]
fn built_in_nets_are_listed_with_their_cost() {
    let list = json(&["nets", "--size", "4x224", "--channels", "1", "--classes", "10"]);
    let nets = list["nets"].as_array().unwrap();
    let names: Vec<&str> = nets
        .iter()
        .map(|row| row["net"]["name"].as_str().unwrap())
        .collect();
    assert_eq!(
        names,
        [
            "small_resnet",
            "resnet_like",
            "mobile_like",
            "resnet18",
            "resnet50",
            "mobilenet_v3_small",
            "efficientnet_b3",
            "shufflenet_v2_x1_0",
            "mobilenet_v4_conv_small",
            "mobilenetv3_small_100",
            "mobilenetv3_large_100",
            "efficientnet_b0"
        ]
    );
    assert!(nets.iter().all(|row| row["flops"].as_u64().unwrap() > 0));
    assert!(list.get("scripts").is_none());
    let text = stdout(&["nets", "--size", "224"]);
    let line = text.lines().find(|line| line.starts_with("resnet18")).unwrap();
    // Two operations for each of the published 1.814 G multiply-adds.
    assert_eq!(
        line.split_whitespace().collect::<Vec<_>>(),
        ["resnet18", "11689512", "3628.1", "1"]
    );
    let line = text.lines().find(|line| line.starts_with("mobile_like")).unwrap();
    assert!(
        line.contains("(stem = 16, stages = w16-d1-k3-e4 w32-d1-k3-e4 w64-d1-k3-e4)"),
        "{line}"
    );
    assert!(refused(&["nets", "--channels", "0"]).contains("at least one channel"));
}

#[test]
fn nets_and_weights_of_a_base_are_listed_with_a_warning_for_damaged_ones() {
    let folder = tempfile::tempdir().unwrap();
    let url = format!("file://{}", folder.path().display());
    let base = Base::open(&url).unwrap();
    nets::publish_script(&base, "swin", &script(), "script").unwrap();
    let facts = WeightsFacts {
        digest: Digest::of(b"weights"),
        bytes: 1536,
        net: Net::SmallResnet {
            width: 4,
            blocks: vec![1, 1],
        },
        channels: 1,
        classes: 3,
        representation: Representation::Coefficients,
    };
    nets::publish_weights(&base, "mine", &facts, "weights").unwrap();

    let text = stdout(&["nets", "--base", &url]);
    let line = text.lines().find(|line| line.starts_with("swin")).unwrap();
    assert!(
        line.contains("2-20") && line.contains(&script().digest.short()),
        "{line}"
    );
    base.put(&script_name_key("broken"), "x").unwrap();
    let output = tool(&["nets", "--base", &url, "--json"]);
    let list: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(list["scripts"].as_array().unwrap().len(), 1);
    assert!(String::from_utf8_lossy(&output.stderr).contains("nets/names/broken"));

    let text = stdout(&["weights", "--base", &url]);
    assert!(
        text.contains("small_resnet (width = 4, blocks = [1, 1])") && text.contains("1.5 KiB"),
        "{text}"
    );
    assert_eq!(
        json(&["weights", "--base", &url])[0]["digest"],
        facts.digest.to_string()
    );
    assert_eq!(stdout(&["weights", "--base", &url, "--quiet"]), "mine\n");
}

#[test]
fn the_answer_of_a_worker_program_is_printed_and_its_failure_passed_on() {
    let folder = tempfile::tempdir().unwrap();
    let answer = format!(
        "echo \"$@\" >&2; echo '{}'",
        serde_json::to_string(&script()).unwrap()
    );
    let words = [
        "nets",
        "add",
        "--base",
        "memory://",
        "--name",
        "n",
        "--",
        "-odd.pt",
    ];
    let output = with_worker(folder.path(), &answer, &words).output().unwrap();
    let (text, printed) = (
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr),
    );
    assert!(
        output.status.success() && text.contains("2-20"),
        "{text}{printed}"
    );
    assert!(
        printed.starts_with("add-net --base=memory:// --name=n --side-max=256")
            && printed.contains(" -- -odd.pt\n")
            && printed.ends_with("net = { name = \"torchscript\", script = \"n\" }\n"),
        "{printed}"
    );
    let words = [&["nets", "add", "--json"], &words[2..]].concat();
    let output = with_worker(folder.path(), &answer, &words).output().unwrap();
    let added: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((&added["name"], &added["classes"]), (&"n".into(), &3.into()));

    let output = with_worker(folder.path(), "echo 'error: no' >&2; exit 3", &words)
        .output()
        .unwrap();
    assert_eq!(
        (output.status.code(), &output.stderr[..]),
        (Some(3), &b"error: no\n"[..])
    );
}

#[test]
fn ctrl_c_ends_the_worker_program_too() {
    let folder = tempfile::tempdir().unwrap();
    let pid = folder.path().join("pid");
    let script = format!("echo $$ > {0}.new; mv {0}.new {0}; exec sleep 600", pid.display());
    let words = [
        "weights",
        "add",
        "w",
        "--base",
        "memory://",
        "--name",
        "n",
        "--net",
        "resnet18",
    ];
    let mut program = with_worker(folder.path(), &script, &words).spawn().unwrap();
    let since = Instant::now();
    while !pid.exists() {
        assert!(
            since.elapsed() < Duration::from_secs(60),
            "no worker program was started"
        );
        std::thread::sleep(Duration::from_millis(5));
    }
    let kill = |signal: &str, pid: &str| Command::new("kill").args([signal, pid]).output().unwrap();
    kill("-INT", &program.id().to_string());
    assert_eq!(program.wait().unwrap().code(), Some(130));
    let worker = std::fs::read_to_string(&pid).unwrap();
    while kill("-0", worker.trim()).status.success() {
        assert!(
            since.elapsed() < Duration::from_secs(60),
            "the worker program is still running"
        );
        std::thread::sleep(Duration::from_millis(5));
    }
}

#[test]
fn a_url_passes_for_no_name_and_its_secret_is_not_printed() {
    let predict = ["predict", "absent", "--model=absent.onnx", "--out=absent.txt"];
    let import = ["data", "import", "absent"];
    let stderr = |command: &[&str], option: &str, value: &str| {
        String::from_utf8(tool(&[command, &[option, value]].concat()).stderr).unwrap()
    };
    for (command, option) in [
        (&predict[..], "--model-classes"),
        (&predict, "--prompts"),
        (&predict, "--detect"),
        (&predict, "--protect"),
        (&import, "--classes"),
        (&import, "--class-order"),
    ] {
        for url in [
            "s3://key:hush@bucket/names.txt",
            "https://host.invalid/names?token=hush",
        ] {
            let why = stderr(command, option, url);
            assert!(why.contains("it is a URL") && !why.contains("hush"), "{why}");
        }
    }
    for (option, value, is_refused) in [
        ("--model-classes", "gs://bucket/names.txt", true),
        ("--model-classes", "file:///me@home/names.txt", false),
        (
            "--model-classes",
            "http://terms.invalid/cat,http://terms.invalid/dog",
            false,
        ),
        ("--prompts", "a screenshot of https://host.invalid/?a", false),
    ] {
        let why = stderr(&predict, option, value);
        assert_eq!(why.contains("it is a URL"), is_refused, "{why}");
    }
}
