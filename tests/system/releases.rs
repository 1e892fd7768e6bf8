//! Checks that the programs open what earlier releases stored, and offer what they offered. The checks themselves are in
//! `tests/releases/scripts`.

use imgcalc_tests::programs::{self, ProgramOutput};
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::{releases, root};
use serde_json::json;
use std::process::Command;
use std::time::Duration;

/// Time limit for the checks of all releases together.
const PATIENCE: Duration = Duration::from_secs(1800);

fn check(sandbox: &Sandbox, arguments: &[&str]) -> ProgramOutput {
    let imgcalc = programs::program("imgcalc");
    let mut python = Command::new("python3");
    python
        .arg("-B")
        .arg(root().join("tests/releases/scripts/check.py"))
        .arg(imgcalc.parent().expect("the program is in a folder"))
        .env("TMPDIR", sandbox.path(""));
    programs::start(&mut sandbox.marked(python, arguments)).finish(PATIENCE)
}

#[test]
fn the_promises_of_every_release_hold() {
    let sandbox = Sandbox::new();
    let printed = check(&sandbox, &[]).ok().stdout;
    assert!(printed.contains("af1066c7: "), "{printed}");
    sandbox.assert_nothing_runs("the check");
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

    let output = check(&sandbox, &["changed", "--only=answers", "--only=surface"]);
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
