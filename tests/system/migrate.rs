//! What release 87673cb offered still works, and what it stored is migrated. `releases/87673cb/make.py` describes the
//! fixture.

use imgcalc_tests::programs::run;
use imgcalc_tests::root;
use imgcalc_tests::sandbox::{Sandbox, files, flip};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;

const MIGRATE: [&str; 8] = [
    "migrate", "--base", "base", "new-base", "--dir", "data", "new", "--json",
];
/// Fields that hold ids and keys, which depend on the digests of datasets, or sentences.
const RENEWED: [&str; 9] = [
    "build", "id", "task", "tasks", "token", "sequence", "weights", "what", "words",
];
/// Fields that later releases fill in differently, as `docs/reference/compatibility.md` lists.
const CHANGED: [&str; 5] = [
    ".bracket",
    ".bytes_beside.reference",
    ".seconds_left",
    "status embedding.bytes_read",
    ".shapes",
];

/// The second names of fields, which are no longer printed.
const REMOVED: [&str; 8] = [
    "standing",
    "host",
    "places",
    "place",
    "account",
    "bytes_asked",
    "bytes_moved",
    "jpeg",
];

fn unpacked() -> Sandbox {
    let sandbox = Sandbox::new();
    let archive = root().join("tests/releases/87673cb/fixture.tar.gz");
    run(sandbox.marked(Command::new("tar"), &["-xzf"]).arg(archive)).ok();
    // The step that the change log gives for its specs.
    for spec in files(&sandbox.path("specs")) {
        let text = std::fs::read_to_string(&spec).unwrap();
        std::fs::write(spec, text.replace("times_us = [1e6]", "times = ['1s']")).unwrap();
    }
    sandbox
}

fn contents(sandbox: &Sandbox, folders: &[&str]) -> BTreeMap<PathBuf, Vec<u8>> {
    let all = folders.iter().flat_map(|folder| files(&sandbox.path(folder)));
    all.map(|file| (file.clone(), std::fs::read(file).unwrap()))
        .collect()
}

fn expected(sandbox: &Sandbox, name: &str) -> Vec<Value> {
    serde_json::from_slice(&std::fs::read(sandbox.path("expected").join(name)).unwrap()).unwrap()
}

fn words(list: &Value) -> Vec<&str> {
    list.as_array()
        .unwrap()
        .iter()
        .map(|word| word.as_str().unwrap())
        .collect()
}

/// Collects the places where `now` lacks a field of `then`, or has another value.
fn differences(path: &str, then: &Value, now: Option<&Value>, found: &mut Vec<String>) {
    let name = path.rsplit('.').next().unwrap_or_default();
    match (then, now) {
        (_, None) if REMOVED.contains(&name) => {}
        (_, Some(_)) if RENEWED.contains(&name) && !then.is_object() => {}
        (_, Some(_)) if CHANGED.iter().any(|end| path.ends_with(end)) => {}
        (Value::Object(then), Some(Value::Object(now))) => {
            for (name, then) in then {
                differences(&format!("{path}.{name}"), then, now.get(name), found);
            }
        }
        // New built-in nets are listed last.
        (Value::Array(then), Some(Value::Array(now)))
            if then.len() == now.len() || path == "nets --base new-base.nets" && then.len() < now.len() =>
        {
            for (at, (then, now)) in then.iter().zip(now).enumerate() {
                differences(&format!("{path}.{at}"), then, Some(now), found);
            }
        }
        (then, now) if Some(then) == now => {}
        (then, now) => found.push(format!("{path}: {then}, now {}", now.unwrap_or(&"absent".into()))),
    }
}

/// Repeats the recorded commands that `wanted` selects, and compares their output.
fn assert_same_output(sandbox: &Sandbox, data_dir: &str, wanted: impl Fn(&[&str]) -> bool) {
    let (mut found, mut compared) = (Vec::new(), 0);
    for recorded in expected(sandbox, "commands.json") {
        let mut command = words(&recorded["command"]);
        if let [.., "--base", base] = command.as_mut_slice() {
            *base = "new-base";
        }
        if wanted(&command) {
            let now = sandbox
                .ask(data_dir, &[&command[..], &["--json"]].concat())
                .json();
            differences(&command.join(" "), &recorded["printed"], Some(&now), &mut found);
            compared += 1;
        }
    }
    assert!(compared > 0 && found.is_empty(), "{found:#?}");
}

#[test]
fn finished_builds_keep_their_answers_and_the_original_is_unchanged() {
    let sandbox = unpacked();
    let original = contents(&sandbox, &["base", "data", "snapshot"]);
    let summary = sandbox.imgcalc(&MIGRATE).json();
    let left_out = summary["left_out"].as_array().unwrap().iter();
    let left_out: Vec<&Value> = left_out.map(|item| &item["kind"]).collect();
    assert_eq!(left_out, ["profile", "logs and reports"], "{summary:#}");
    assert_same_output(&sandbox, "new", |command| command[0] != "plan");
    sandbox
        .ask("new", &["report", "chain", "--out", "report.html"])
        .ok();

    let verified = ["stripes", "photos"].map(|name| {
        sandbox
            .imgcalc(&["data", "verify", name, "--base", "new-base", "--json"])
            .json()
    });
    // Equal columns also show that the pixels are equal.
    for group in ["rg-00000", "rg-00001"] {
        let key = format!(
            "columns/{}/1x1-b8-k2-q50/{group}",
            verified[0]["digest"].as_str().unwrap()
        );
        let values = sandbox
            .imgcalc(&["data", "cat", &key, "--base", "new-base"])
            .ok()
            .stdout;
        let then = std::fs::read_to_string(sandbox.path(&format!("expected/{group}.txt"))).unwrap();
        assert!(values == then, "the values of {key} differ");
    }
    let trained = contents(&sandbox, &["new-base/tasks"]);
    assert_eq!(trained.len(), files(&sandbox.path("base/tasks")).len());
    sandbox.ask("new", &["gc", "--older-than", "0s", "--yes"]).ok();
    assert!(trained == contents(&sandbox, &["new-base/tasks"]));

    let from_snapshot = [
        "migrate", "--base", "base", "new-base", "--dir", "snapshot", "newer",
    ];
    sandbox.imgcalc(&from_snapshot).ok();
    assert_same_output(&sandbox, "newer", |command| command[0] == "status");
    assert!(original == contents(&sandbox, &["base", "data", "snapshot"]));
}

#[test]
fn migrated_weights_and_paused_trials_are_trained_further() {
    let sandbox = unpacked();
    sandbox.imgcalc(&MIGRATE).ok();
    let extended = sandbox
        .ask("new", &["extend", "trials", "--trainings", "8", "--json"])
        .json();
    assert_eq!(extended["missing"], serde_json::json!([]));
    let status = sandbox.ask("new", &["status", "trials", "--json"]).json();
    assert_eq!(status["quarantined"], serde_json::json!([]));
    sandbox
        .ask("new", &["deploy", "added", "--out", "added.onnx"])
        .ok();
    sandbox.imgcalc(&["inspect", "added.onnx"]).ok();
}

#[test]
fn a_migration_can_be_repeated_and_says_what_is_damaged() {
    let sandbox = unpacked();
    let weights = sandbox.objects("base", "tasks/", ".safetensors").remove(0);
    flip(&weights, 100);
    let partial = sandbox.imgcalc(&MIGRATE);
    let summary: Value = serde_json::from_str(&partial.stdout).unwrap();
    assert_eq!(
        (partial.code, summary["failed"].as_array().unwrap().len()),
        (Some(1), 1)
    );

    // As if it had been killed while it wrote the ledger, and had not reached some objects.
    flip(&weights, 100);
    std::fs::rename(sandbox.path("new/ledger"), sandbox.path("new/ledger.migrating")).unwrap();
    std::fs::remove_file(&sandbox.objects("new-base", "datasets/", "manifest")[0]).unwrap();
    std::fs::remove_file(sandbox.columns("new-base", "1x1-b8-k2-q50")).unwrap();
    let summary = sandbox.imgcalc(&MIGRATE).json();
    let migrated = contents(&sandbox, &["new-base", "new/ledger"]);
    assert_eq!(sandbox.imgcalc(&MIGRATE).json(), summary);
    assert!(migrated == contents(&sandbox, &["new-base", "new/ledger"]));
    assert_eq!(
        files(&sandbox.path("new-base/tasks")).len(),
        files(&sandbox.path("base/tasks")).len()
    );
    assert_same_output(&sandbox, "new", |command| command[0] == "ls");
}

#[test]
fn the_original_is_neither_called_damaged_nor_written_to() {
    let sandbox = unpacked();
    let original = contents(&sandbox, &["base", "data/ledger"]);
    let column = sandbox.columns("base", "1x1-b8-k2-q50");
    let key = column
        .strip_prefix(sandbox.path("base"))
        .unwrap()
        .to_str()
        .unwrap();
    let column = column.to_str().unwrap();
    let mut commands: Vec<Vec<&str>> = vec![
        vec!["ls", "--data-dir", "data"],
        vec!["status", "--data-dir", "snapshot"],
        vec!["coordinator", "--data-dir", "data", "--listen", "127.0.0.1:0"],
        vec!["build", "specs/chain.toml"],
        vec!["data", "verify", "photos", "--base", "base"],
        vec!["data", "cat", column],
        vec!["data", "cat", key, "--base", "base"],
        vec!["inspect", column],
        vec!["gc", "--base", "base", "--older-than", "0s", "--yes"],
    ];
    // Manifests, pixels and kept files.
    let mut objects = sandbox.objects("base", "datasets/", "");
    objects.retain(|file| !file.parent().unwrap().ends_with("names"));
    objects.retain(|file| std::fs::read(file).unwrap().starts_with(b"imgcalc-"));
    commands.extend(objects.iter().map(|file| vec!["inspect", file.to_str().unwrap()]));
    for command in commands {
        let said = sandbox.imgcalc(&command).refused();
        assert!(
            said.contains("imgcalc migrate") && !said.contains("damaged"),
            "{command:?}: {said}"
        );
    }
    let warning = sandbox.imgcalc(&["weights", "--base", "base"]).ok().stderr;
    assert!(warning.contains("imgcalc migrate"), "{warning}");
    for [base, dir] in [
        ["base", "new"],
        ["base/inside", "new"],
        ["new-base", "data"],
        ["data/base", "new"],
    ] {
        sandbox
            .imgcalc(&["migrate", "--base", "base", base, "--dir", "data", dir])
            .refused();
    }
    assert!(original == contents(&sandbox, &["base", "data/ledger"]));
}

#[test]
fn its_image_files_are_decoded() {
    let sandbox = unpacked();
    sandbox.imgcalc(&["decode", "images", "--out", "decoded"]).ok();
    let decoded = files(&sandbox.path("decoded"));
    assert_eq!(decoded.len(), 3);
    for file in decoded {
        let then = sandbox.path("images").join(file.file_name().unwrap());
        assert!(
            image::open(&file).unwrap() == image::open(then).unwrap(),
            "{file:?}"
        );
    }
}
