//! Checks that the programs open what earlier releases stored. The checks themselves are in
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
            !file.ends_with("answers.jsonl") || tested_releases().into_iter().any(is_tested),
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
fn a_killed_migration_seals_every_finished_search_and_changes_no_answer() {
    let releases = [tested_releases(), vec!["60e7099b"]].concat();
    let folders = Vec::from_iter(
        releases
            .iter()
            .map(|release| releases::folder(release).display().to_string()),
    );
    let arguments = Vec::from_iter(folders.iter().map(String::as_str).chain(["--only", "migration"]));
    let sandbox = Sandbox::new();
    let printed = run_script(&sandbox, plain_python(), "check.py", &arguments)
        .ok()
        .stdout;
    assert!(
        printed.lines().count() == releases.len() && !printed.contains(": 0 of"),
        "{printed}"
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
fn a_changed_answer_is_found() {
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
    let release = sandbox.path("changed");
    let archive = "fixture.tar.gz";
    std::fs::create_dir(&release).unwrap();
    std::fs::copy(releases::folder("af1066c7").join(archive), release.join(archive)).unwrap();
    std::fs::write(release.join("answers.jsonl"), answers.join("\n")).unwrap();

    let output = run_script(
        &sandbox,
        plain_python(),
        "check.py",
        &["changed", "--only=answers"],
    );
    let changed = [
        format!("[0].bytes is {bytes} instead of {}", bytes + 1),
        "[0].gone is gone".into(),
        "the answer has 1 elements instead of 0".into(),
    ];
    let changed = changed.map(|how| format!("imgcalc weights --base base: {how}"));
    let lines = output.stdout.lines();
    let broken: Vec<&str> = lines.filter_map(|line| line.strip_prefix("BROKEN ")).collect();
    assert_eq!(broken, changed, "{}", output.stderr);
    assert_eq!(output.code, Some(1));
}
