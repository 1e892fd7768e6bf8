//! Checks that the programs open what earlier releases stored, and offer what they offered. The checks themselves are in
//! `tests/releases/scripts`.

use imgcalc_tests::programs::{self, ProgramOutput};
use imgcalc_tests::sandbox::{Sandbox, files};
use imgcalc_tests::{releases, root};
use serde_json::json;
use std::process::Command;
use std::time::Duration;

/// Time limit for one part of all releases together.
const PATIENCE: Duration = Duration::from_secs(1800);

fn plain_python() -> Command {
    let mut python = Command::new("python3");
    python.arg("-B");
    python
}

/// A Python with PyTorch, ONNX, pyarrow and the package `imgcalc`. It caches its bytecode in `target`.
fn full_python() -> Command {
    let variables = programs::python_with_nets();
    let [(_, interpreter), (_, packages), _] = &variables;
    let packages = format!(
        "{packages}:{0}/python-package:{0}/pyarrow",
        root().join(".deps").display()
    );
    let mut python = Command::new(interpreter);
    python
        .envs(variables)
        .env("PYTHONPATH", packages)
        .env("OMP_NUM_THREADS", "1");
    python
}

fn run_script(sandbox: &Sandbox, mut python: Command, script: &str, arguments: &[&str]) -> ProgramOutput {
    let imgcalc = programs::program("imgcalc");
    python
        .arg(root().join("tests/releases/scripts").join(script))
        .arg(imgcalc.parent().expect("the program is in a folder"))
        .env("TMPDIR", sandbox.path(""));
    programs::start(&mut sandbox.marked(python, arguments)).finish(PATIENCE)
}

/// The output must contain `summaries`, which shows that nothing was left out.
fn assert_holds(python: Command, arguments: &[&str], summaries: &[&str]) {
    let sandbox = Sandbox::new();
    let printed = run_script(&sandbox, python, "check.py", arguments).ok().stdout;
    for summary in summaries {
        assert!(printed.contains(summary), "no {summary:?} in\n{printed}");
    }
    sandbox.assert_nothing_runs("the check");
}

fn assert_part_holds(release: &str, part: &str, promises: u32) {
    let needs_packages = ["hub", "python", "parquet"].contains(&part);
    assert_holds(
        if needs_packages {
            full_python()
        } else {
            plain_python()
        },
        &[&releases::folder(release).display().to_string(), "--only", part],
        &[&format!("{release}: {promises} of {promises} ")],
    );
}

/// Makes a test of each part of each release, given the number of its promises. `.ci/rotation.toml` names these modules.
macro_rules! parts_hold {
    ($($module:ident { $($part:ident: $promises:literal),+ })+) => {
        const MODULES: &[&str] = &[$(stringify!($module)),+];
        $(mod $module {
            $(#[test]
            fn $part() {
                super::assert_part_holds(super::release_of(stringify!($module)), stringify!($part), $promises);
            })+
        })+
    };
}

parts_hold! {
    of_af1066c7 { work: 9 }
    of_e82cca72 { work: 9, design: 14, hub: 3, python: 5 }
    of_a55b8344 { work: 9, design: 14, hub: 3, python: 11, model: 10, data: 11 }
    of_2a150bc2 { work: 9, design: 14, hub: 3, python: 13, model: 10, data: 11, faster: 13, receipts: 6 }
    of_79f48603 {
        work: 9, design: 14, hub: 3, python: 17, model: 9, data: 11, faster: 13, receipts: 6,
        tables: 9, proofs: 4, protection: 6, parquet: 1
    }
    // The part `anew` runs in `in_an_empty_folder::joint`.
    of_3ae3580c {
        work: 9, design: 14, hub: 3, python: 18, model: 10, data: 11, faster: 13, receipts: 6,
        tables: 9, protection: 6, parquet: 2, joint: 6, budgets: 3, killed: 3, truncated: 2, reuse: 4, heads: 2
    }
}

/// From 0.6.0 on, a release is recorded with a check of its own.
#[test]
fn of_60e7099b() {
    let sandbox = Sandbox::new();
    let printed = run_script(&sandbox, full_python(), "../60e7099b/check.py", &[])
        .ok()
        .stdout;
    assert!(printed.ends_with("142 of 142\n"), "{printed}");
    sandbox.assert_nothing_runs("the check");
}

fn assert_sequence_works(name: &str) {
    let sandbox = Sandbox::new();
    let printed = run_script(&sandbox, full_python(), "replay.py", &["--only", name])
        .ok()
        .stdout;
    assert!(printed.contains("1 of 1 sequences work"), "{printed}");
    sandbox.assert_nothing_runs("the replay");
}

/// Makes a test of each sequence of released commands. `.ci/rotation.toml` names these tests.
macro_rules! sequences_work {
    ($($name:ident),+) => {
        mod in_an_empty_folder {
            $(#[test]
            fn $name() {
                super::assert_sequence_works(stringify!($name));
            })+
        }
    };
}

sequences_work!(files, searches, design, model, faster, tables, joint);

fn release_of(module: &str) -> &str {
    module.trim_start_matches("of_")
}

fn tested_releases() -> Vec<&'static str> {
    MODULES.iter().copied().map(release_of).collect()
}

#[test]
fn every_recorded_release_has_its_tests() {
    for file in files(&releases::folder("")) {
        let is_tested = |release| file.starts_with(releases::folder(release));
        assert!(
            !file.ends_with("surface.txt") || tested_releases().into_iter().any(is_tested),
            "add the release of {} to parts_hold!",
            file.display()
        );
    }
}

#[test]
fn released_answers_stay_the_same() {
    assert_holds(plain_python(), &["--only", "answers"], &tested_releases());
}

#[test]
fn released_names_still_work() {
    assert_holds(plain_python(), &["--only", "surface"], &tested_releases());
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

    let output = run_script(
        &sandbox,
        plain_python(),
        "check.py",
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

#[test]
fn a_field_that_is_gone_from_a_replayed_command_is_found() {
    let sandbox = Sandbox::new();
    let inspect = "files: imgcalc inspect inputs/spot.1x1-b8-k4-q50.ic";
    let fields = format!("{inspect}\n    . format:string bytes:string gone:any\nfiles: imgcalc gone\n");
    std::fs::create_dir(sandbox.path("changed")).unwrap();
    std::fs::write(sandbox.path("changed/fields.txt"), fields).unwrap();

    let arguments = ["changed/fields.txt", "--only=files"];
    let output = run_script(&sandbox, plain_python(), "replay.py", &arguments);
    let expected = [
        "BROKEN files: the fields of its JSON have changed",
        &format!("    changed {inspect}: .bytes has the type number instead of string"),
        &format!("    changed {inspect}: .gone is gone"),
        "    changed files: imgcalc gone: it was not run, or printed nothing",
        "0 of 1 sequences work",
    ];
    let lines: Vec<&str> = output.stdout.lines().collect();
    assert_eq!(lines, expected, "{}", output.stderr);
    assert_eq!(output.code, Some(1));
}

#[test]
fn the_comparison_of_fields_allows_what_varies_between_runs() {
    let script = root().join("tests/releases/scripts/json_fields.py");
    let printed = programs::run(plain_python().args(["-m", "doctest", "-v"]).arg(script))
        .ok()
        .stdout;
    assert!(printed.contains("5 passed"), "{printed}");
}
