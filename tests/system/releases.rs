//! Checks that the programs open what earlier releases stored, and offer what they offered. The checks themselves are in
//! `tests/releases/scripts`.

use imgcalc_tests::programs::{self, ProgramOutput};
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::{releases, root};
use serde_json::json;
use std::process::Command;
use std::time::Duration;

/// Time limit for one part of all releases together.
const PATIENCE: Duration = Duration::from_secs(1800);
const RELEASES: [&str; 3] = ["af1066c7: ", "e82cca72: ", "a55b8344: "];

fn plain_python() -> Command {
    let mut python = Command::new("python3");
    python.arg("-B");
    python
}

/// A Python with PyTorch, ONNX and the package `imgcalc`. It caches its bytecode in `target`.
fn full_python() -> Command {
    let variables = programs::python_with_nets();
    let [(_, interpreter), (_, packages), _] = &variables;
    let packages = format!("{packages}:{}", root().join(".deps/python-package").display());
    let mut python = Command::new(interpreter);
    python
        .envs(variables)
        .env("PYTHONPATH", packages)
        .env("OMP_NUM_THREADS", "1");
    python
}

fn check(sandbox: &Sandbox, mut python: Command, arguments: &[&str]) -> ProgramOutput {
    let imgcalc = programs::program("imgcalc");
    python
        .arg(root().join("tests/releases/scripts/check.py"))
        .arg(imgcalc.parent().expect("the program is in a folder"))
        .env("TMPDIR", sandbox.path(""));
    programs::start(&mut sandbox.marked(python, arguments)).finish(PATIENCE)
}

/// Checks one part of every release. The output must contain `summaries`, which shows that nothing was left out.
fn assert_part_holds(python: Command, part: &str, summaries: &[&str]) {
    let sandbox = Sandbox::new();
    let printed = check(&sandbox, python, &["--only", part]).ok().stdout;
    for summary in summaries {
        assert!(printed.contains(summary), "no {summary:?} in\n{printed}");
    }
    sandbox.assert_nothing_runs("the check");
}

#[test]
fn released_answers_stay_the_same() {
    assert_part_holds(plain_python(), "answers", &RELEASES);
}

#[test]
fn released_names_still_work() {
    assert_part_holds(plain_python(), "surface", &RELEASES);
}

#[test]
fn released_builds_can_be_continued() {
    assert_part_holds(plain_python(), "work", &RELEASES);
}

#[test]
fn released_designs_codebooks_and_sources_still_work() {
    assert_part_holds(
        plain_python(),
        "design",
        &["e82cca72: 14 of 14 ", "a55b8344: 14 of 14 "],
    );
}

#[test]
fn released_hub_nets_are_served_trained_and_exported() {
    assert_part_holds(full_python(), "hub", &["e82cca72: 3 of 3 ", "a55b8344: 3 of 3 "]);
}

#[test]
fn released_models_and_cascades_still_work() {
    assert_part_holds(plain_python(), "model", &["a55b8344: 10 of 10 "]);
}

#[test]
fn released_conversions_and_dataset_versions_can_be_continued() {
    assert_part_holds(plain_python(), "data", &["a55b8344: 11 of 11 "]);
}

#[test]
fn python_reads_released_files_columns_and_loader_states() {
    assert_part_holds(
        full_python(),
        "python",
        &["e82cca72: 5 of 5 ", "a55b8344: 11 of 11 "],
    );
}

#[test]
fn every_program_names_its_version_and_commit() {
    for name in ["imgcalc", "imgcalc-worker", "imgcalc-host"] {
        let printed = programs::run(Command::new(programs::program(name)).arg("--version"))
            .ok()
            .stdout;
        let start = format!("{name} {} (commit ", env!("CARGO_PKG_VERSION"));
        assert!(printed.starts_with(&start), "{printed}");
    }
}

#[test]
fn a_changed_answer_and_a_name_that_is_gone_are_found() {
    let sandbox = Sandbox::new();
    releases::unpack("af1066c7", &sandbox.path(""));
    let weights = sandbox.imgcalc(&["weights", "--base", "base", "--json"]).json();
    let bytes = weights[0]["bytes"].as_u64().expect("a size");
    let answer = |fields| json!(["imgcalc weights --base base", fields]).to_string();
    let answers = [
        answer(json!([{ "bytes": bytes }])),
        answer(json!([{ "bytes": bytes + 1 }])),
        answer(json!([{ "gone": null }])),
        answer(json!([])),
    ];
    let gone = [
        "command imgcalc gone",
        "command imgcalc status gone",
        "command imgcalc status --gone",
        "command imgcalc data import --on-bad=gone",
        "command imgcalc-worker $IMGCALC_GONE",
        "spec net = { name = \"small_resnet\", gone = 0 }",
        "spec method = \"gone\"",
        "pools pool = [{ gone = 0 }]",
        "page-route POST /api/builds/{build}/gone",
        "page-route POST /api/overview",
        "host-route GET /v2/gone",
        "host-metric imgcalc_host_images gauge",
        "coordinator-metric imgcalc_builds {gone}",
        "metric pool_paused counter",
        "variable IMGCALC_GONE",
        "grpc imgcalc.v1.RegisterRequest string name = 3",
        "python imgcalc.encode(format) at 0",
        "c void imgcalc_free(imgcalc_file *file)",
        "javascript class Host.gone",
    ];
    let release = sandbox.path("changed");
    let archive = "fixture.tar.gz";
    std::fs::create_dir(&release).unwrap();
    std::fs::copy(releases::folder("af1066c7").join(archive), release.join(archive)).unwrap();
    std::fs::write(release.join("answers.jsonl"), answers.join("\n")).unwrap();
    std::fs::write(release.join("surface.txt"), gone.join("\n")).unwrap();

    let output = check(
        &sandbox,
        plain_python(),
        &["changed", "--only=answers", "--only=surface"],
    );
    let changed = [
        format!("[0].bytes is {bytes} instead of {}", bytes + 1),
        "[0].gone is gone".into(),
        "the answer has 1 elements instead of 0".into(),
    ];
    let changed = changed.map(|how| format!("imgcalc weights --base base: {how}"));
    let gone = gone.map(|name| format!("{name}: it is gone"));
    let lines = output.stdout.lines();
    let broken: Vec<&str> = lines.filter_map(|line| line.strip_prefix("BROKEN ")).collect();
    assert_eq!(broken, [&changed[..], &gone].concat(), "{}", output.stderr);
    assert_eq!(output.code, Some(1));
}
