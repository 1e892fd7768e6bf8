//! Trainings on two devices: a runner and its companion, which stop together without losing work.

use crate::agent_support::runner::Runner;
use crate::agent_support::{World, children, is_alive, signal, wait_until};
use imgcalc_shared::task::FailureClass;
use imgcalc_worker::runner::protocol::{Event, Request};
use rustix::process::Signal;

/// Two devices, and no checkpoint unless the runner is drained.
const RARELY: [&str; 4] = ["--devices", "2", "--checkpoint-seconds-min", "3600"];

fn companion(runner: &Runner) -> u32 {
    let children = children(runner.process.child.id());
    assert_eq!(children.len(), 1);
    children[0]
}

#[test]
fn a_drained_and_a_killed_training_on_two_devices_equal_an_uninterrupted_one() {
    // A short training may end before it can be interrupted.
    let mut epochs = [60, 240, 960].into_iter();
    assert!(epochs.any(interrupted_and_uninterrupted_are_equal));
}

/// Returns false if the training ended before it could be interrupted.
fn interrupted_and_uninterrupted_are_equal(epochs: u32) -> bool {
    let (world, other) = (World::new(), World::new());
    let task = world.training(epochs);
    let mut runner = Runner::of(&other.url(), &RARELY);
    runner.job(&task, 1);
    let uninterrupted = runner.trained();
    assert!(children(runner.process.child.id()).is_empty());
    let log = runner.close();
    assert!(
        log.contains("training on 2 devices") && !log.contains("WARN"),
        "{log}"
    );

    let mut runner = Runner::of(&world.url(), &RARELY);
    runner.job(&task, 1);
    assert!(matches!(runner.next(), Event::Progress(_)));
    runner.ask(&Request::Drain);
    match runner.end_of_job() {
        Event::Failed(failure) => assert_eq!(failure.class, FailureClass::Preempted),
        _ => return false,
    }
    assert_eq!(world.checkpoints(&task).len(), 1);

    runner.job(&task, 2);
    assert!(matches!(runner.next(), Event::Progress(_)));
    let [companion] = children(runner.process.child.id())[..] else {
        return false;
    };
    runner.process.child.kill().unwrap();
    runner.process.child.wait().unwrap();
    wait_until("the companion exits", || !is_alive(companion));
    if !world.weights(&task).is_empty() {
        return false;
    }

    let mut runner = Runner::of(&world.url(), &RARELY);
    runner.job(&task, 3);
    let resumed = runner.trained();
    assert_eq!(resumed.weights.digest, uninterrupted.weights.digest);
    assert_eq!(resumed.curve, uninterrupted.curve);
    assert_eq!(resumed.test_accuracy, uninterrupted.test_accuracy);
    runner.close();
    true
}

#[test]
fn a_killed_companion_ends_the_attempt_at_once_and_says_why() {
    let world = World::new();
    let mut runner = Runner::of(&world.url(), &RARELY);
    runner.job(&world.training(10_000), 1);
    assert!(matches!(runner.next(), Event::Progress(_)));
    signal(companion(&runner), Signal::KILL);
    let failure = runner.failed();
    assert_eq!(failure.class, FailureClass::WorkerLost);
    let reason = "the process on device 2 of 2 is gone (signal: 9 (SIGKILL))";
    assert_eq!(failure.message, reason);
    // A runner whose training does not notice the loss logs this, and kills itself without a report.
    let log = runner.close();
    assert!(!log.contains("the training is stuck"), "{log}");
}
