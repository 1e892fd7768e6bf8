//! Disk space is freed, and only unneeded objects are deleted.

use imgcalc_tests::answers::{Outcome, attempts, list};
use imgcalc_tests::processes::within;
use imgcalc_tests::programs::{self, PATIENCE};
use imgcalc_tests::sandbox::{Sandbox, fashion_import, files};
use imgcalc_tests::spec::Spec;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

const IMAGES: u32 = 160;

/// Bytes of one kind in the output of `df --json`, `rm --json` or `gc --json`.
fn bytes(parts: &Value, kind: &str) -> u64 {
    let parts = list(parts).into_iter().filter(|part| part["kind"] == kind);
    parts.filter_map(|part| part["bytes"].as_u64()).sum()
}

fn copy(from: &Path, to: &Path) {
    for file in files(from) {
        let target = to.join(file.strip_prefix(from).expect("the file is under this folder"));
        std::fs::create_dir_all(target.parent().expect("it has a folder")).expect("a folder can be made");
        std::fs::copy(&file, target).expect("a file can be copied");
    }
}

#[test]
fn a_removed_build_frees_what_only_it_needs_and_the_other_continues() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", IMAGES);
    // The two builds share the dataset, profiles and columns, but no trainings.
    let first = sandbox.spec("first.toml", &Spec::smallest());
    let second = Spec::smallest().with("name", "second").with("training.epochs", 2);
    let second = sandbox.spec("second.toml", &second);
    sandbox.built("data", &first, &[]);
    let weights = || sandbox.objects("base", "tasks/", ".safetensors");
    let (of_first, expected) = (weights(), Outcome::of(&sandbox, "data"));
    // Credentials for other coordinators do not affect a build on this machine.
    sandbox.imgcalc(&["certs", "new", "certs"]).ok();
    let mut build = sandbox.command(&["--data-dir", "data", "build", &second]);
    build.env("IMGCALC_CREDENTIALS", sandbox.path("certs/client"));
    programs::run(&mut build).ok();
    let (all, of_second) = (weights(), Outcome::of(&sandbox, "data"));

    sandbox.ask("data", &["rm", "build", "", "--yes"]).refused();
    let usage = sandbox.ask("data", &["df", "--json"]).json();
    let parts = &usage["bases"][0]["parts"];
    for kind in ["dataset", "columns", "trainings", "names"] {
        assert!(bytes(parts, kind) > 0, "{kind}: {usage}");
    }
    assert!(usage["data_dir"]["parts"]["ledger"].as_u64() > Some(0), "{usage}");
    let table = sandbox.ask("data", &["df"]).ok().stdout;
    assert!(
        table.contains("dataset fashion: images") && table.contains("build second-"),
        "{table}"
    );

    // Without --yes, nothing happens.
    let planned = sandbox.ask("data", &["rm", "build", "second", "--json"]).ok();
    assert!(planned.stderr.contains("--yes"), "{}", planned.stderr);
    assert_eq!(weights(), all);
    let removed = sandbox
        .ask("data", &["rm", "build", "second", "--yes", "--json"])
        .json();
    assert_eq!(planned.json()["freed"], removed["freed"]);
    assert!(
        bytes(&removed["freed"], "trainings") > 0 && removed["shared"].as_u64() > Some(0),
        "{removed}"
    );
    assert_eq!((weights(), bytes(&removed["freed"], "columns")), (of_first, 0));
    assert_eq!(list(&sandbox.ask("data", &["ls", "--json"]).json()).len(), 1);
    let logs = files(&sandbox.path("data/logs"));
    let of_second_build = |file: &PathBuf| {
        file.file_name()
            .is_some_and(|name| name.to_string_lossy().starts_with("second-"))
    };
    assert!(!logs.is_empty() && !logs.iter().any(of_second_build), "{logs:?}");

    // The first build has lost nothing, and the second can be built again.
    let before = attempts(&sandbox, "data");
    assert_eq!(Outcome::of(&sandbox, "data"), expected);
    sandbox.built("data", &first, &[]);
    assert_eq!(attempts(&sandbox, "data"), before);
    sandbox.built("data", &second, &[]);
    let again = Outcome::of(&sandbox, "data");
    assert_eq!(again.chain, of_second.chain);

    // The dataset can be removed only after its builds have been removed, and then nothing is left.
    let base = sandbox.url("base");
    let dataset = ["rm", "dataset", "fashion", "--base", &base, "--yes"];
    let refusal = sandbox.ask("data", &dataset).refused();
    assert!(
        refusal.contains("used by second-") && refusal.contains("--force"),
        "{refusal}"
    );
    // When run from another data directory, the command names the directory that is using the dataset.
    let refusal = sandbox.ask("elsewhere", &dataset).refused();
    assert!(refusal.contains("/data"), "{refusal}");

    // As if the removal had been interrupted: the builds are gone, but their objects are not.
    copy(&sandbox.path("base"), &sandbox.path("copy"));
    copy(&sandbox.path("data/logs"), &sandbox.path("texts/logs"));
    copy(&sandbox.path("data/reports"), &sandbox.path("texts/reports"));
    sandbox
        .ask("data", &["rm", "build", "tiny", "second", "--yes"])
        .ok();
    assert!(weights().is_empty());
    copy(&sandbox.path("copy"), &sandbox.path("base"));
    copy(&sandbox.path("texts"), &sandbox.path("data"));
    let foreign = [
        "logs/sales-20240131.log",
        "logs/a-0123456789a.txt",
        "reports/sales-20240131.html",
    ];
    let foreign = foreign.map(|name| sandbox.path("data").join(name));
    for file in &foreign {
        std::fs::write(file, "mine").unwrap();
    }
    let texts = || {
        files(&sandbox.path("data"))
            .into_iter()
            .filter(of_second_build)
            .count()
    };
    assert_eq!(texts(), 2, "a log and a report");
    let gc = ["gc", "--base", &base, "--older-than", "0s", "--columns", "--json"];
    let unused = sandbox.ask("data", &gc).json();
    assert!(
        bytes(&unused["places"][0]["unused"], "idle_columns") > 0,
        "{unused}"
    );
    assert!(!weights().is_empty());
    sandbox.ask("data", &[&gc[..], &["--yes"]].concat()).ok();
    assert_eq!(texts(), 0);
    assert!(foreign.iter().all(|file| file.exists()));
    assert!(weights().is_empty());
    sandbox
        .imgcalc(&["data", "verify", "fashion", "--base", &base])
        .ok();
    sandbox.ask("data", &dataset).ok();
    assert_eq!(files(&sandbox.path("base")), Vec::<PathBuf>::new());
}

#[test]
fn cleaning_up_disturbs_neither_a_build_nor_an_import() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 1000);
    let url = sandbox.url("base");
    let clean = |data_dir: &str, age: &str| {
        let gc = [
            "gc",
            "--base",
            &url,
            "--older-than",
            age,
            "--columns",
            "--yes",
            "--json",
        ];
        sandbox.ask(data_dir, &gc).json()
    };
    let spec = sandbox.spec("spec.toml", &Spec::few().slow());
    let mut build = sandbox.build("data", &spec, &[]);
    let checkpoint = || !sandbox.objects("base", "tasks/", ".safetensors").is_empty();
    assert!(
        within(PATIENCE, || checkpoint() || build.is_over()),
        "{}",
        build.stderr()
    );
    // The build's objects are still needed, regardless of their age.
    for _ in 0..5 {
        clean("data", "0s");
        clean("other", "0s");
    }
    let refusal = sandbox.ask("data", &["rm", "build", "tiny", "--yes"]).refused();
    assert!(refusal.contains("imgcalc cancel"), "{refusal}");
    assert!(!build.is_over(), "{}", build.stderr());

    let import = fashion_import(&url, "3000").map(|word| if word == "fashion" { "more" } else { word });
    let mut import = programs::start(&mut sandbox.command(&import));
    while !import.is_over() {
        clean("data", "1h");
    }
    import.finish(PATIENCE).ok();
    sandbox.imgcalc(&["data", "verify", "more", "--base", &url]).ok();
    build.finish(PATIENCE).ok();
    let status = sandbox.ask("data", &["status", "--json"]).json();
    assert_eq!(
        (&status["state"], &status["quarantined"]),
        (&json!("done"), &json!([]))
    );
}
