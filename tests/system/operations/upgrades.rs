//! A later release that has raised the version of trainings.

use super::{prepared, weights};
use imgcalc_tests::answers::{Outcome, assert_never_repeated, attempts, attempts_in, list};
use imgcalc_tests::group::Group;
use imgcalc_tests::processes::within;
use imgcalc_tests::programs::{self, PATIENCE, ProgramOutput};
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::spec::Spec;

/// Makes the programs behave like that release.
const RAISED: (&str, &str) = ("IMGCALC_TEST_RAISED_KIND", "train");

fn later(sandbox: &Sandbox, arguments: &[&str]) -> ProgramOutput {
    let mut command = sandbox.command(&[&["--data-dir", "data"], arguments].concat());
    programs::run(command.env(RAISED.0, RAISED.1))
}

#[test]
fn finished_builds_keep_their_answers_and_weights_and_a_stopped_build_finishes() {
    let sandbox = super::finished();
    let expected = Outcome::of(&sandbox, "data");
    let finished = attempts(&sandbox, "data");

    let long = Spec::smallest()
        .with("name", "stopped")
        .with("training.epochs_transfer", 400);
    let running = sandbox.build("data", &sandbox.spec("stopped.toml", &long), &[]);
    let has_checkpoint =
        || sandbox.objects("base", "tasks/", ".safetensors").len() > weights(&sandbox, "base").len();
    assert!(within(PATIENCE, || running.stderr().contains("started build")
        && has_checkpoint()));
    running.kill();
    sandbox.assert_nothing_runs("the kill");
    let (stopped, trained) = (attempts(&sandbox, "data"), weights(&sandbox, "base"));
    let interrupted = stopped
        .values()
        .find(|task| task.status != "done")
        .expect("a training was interrupted");

    let of_finished = |arguments: &[&str]| later(&sandbox, &[arguments, &["tiny"]].concat());
    assert_eq!(Outcome::printed(of_finished), expected);
    let printed = later(&sandbox, &["build", "stopped.toml"]).ok().stderr;
    let raise = printed
        .lines()
        .find(|line| line.contains("no worker runs version"))
        .expect(&printed);
    assert!(raise.ends_with(&interrupted.what), "{raise}");
    let status = later(&sandbox, &["status", "stopped", "--json"]).json();
    assert_eq!(status["state"], "done");
    assert_never_repeated(&stopped, &attempts_in(&status));

    later(&sandbox, &["gc", "--older-than", "0s", "--yes"]).ok();
    assert!(trained.iter().all(|file| file.exists()));
    // The final training has the new version, and starts from weights of the old one.
    later(&sandbox, &["deploy", "tiny", "--out", "tiny.onnx"]).ok();
    assert_eq!(Outcome::printed(of_finished), expected);
    assert_never_repeated(
        &finished,
        &attempts_in(&of_finished(&["status", "--json"]).json()),
    );
}

#[test]
fn a_worker_of_the_earlier_release_gets_only_what_it_can_run_and_the_list_says_why() {
    let sandbox = prepared();
    let mut group = Group::new(&sandbox, 1, &[]);
    let raised = vec![(RAISED.0.to_string(), RAISED.1.to_string())];
    group.set_env(raised.clone());
    group.start();
    group.set_env(Vec::new());
    group.start_worker("earlier", &[]);
    group.wait_for_worker("earlier");
    group.ask(&["submit", "spec.toml"]).ok();
    let waits = || {
        group.status()["waits_for"]
            .as_str()
            .is_some_and(|why| why.contains("of `train` tasks"))
    };
    assert!(within(PATIENCE, waits), "{}", group.status());
    assert_eq!(list(&group.workers()[0]["left_out"]).len(), 1);
    let table = group.ask(&["workers", "list"]).ok().stdout;
    assert!(table.contains("gets no `train` tasks of build tiny-"), "{table}");

    group.set_env(raised);
    group.start_worker("later", &[]);
    assert!(
        within(PATIENCE, || group.status()["state"] == "done"),
        "{}",
        group.status()
    );
    for task in attempts_in(&group.status())
        .values()
        .filter(|task| !task.attempts.is_empty())
    {
        let worker = if task.what.starts_with("train") {
            "later"
        } else {
            "earlier"
        };
        assert!(
            task.attempts.len() == 1 && task.attempts[0]["worker"] == worker,
            "{task:?}"
        );
    }
    group.end();
}
