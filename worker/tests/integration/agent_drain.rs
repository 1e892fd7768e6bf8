//! Runs the agent as a process and shuts it down: no work is lost, and it exits within its grace period.

use crate::agent_support::agent::{Agent, ENDLESS, wait_for_training};
use crate::agent_support::coordinator::{Book, Coordinator, epoch};
use crate::agent_support::{World, is_alive, signal, wait_until};
use imgcalc_shared::task::FailureClass;
use rustix::process::Signal;

/// Only a drain writes a checkpoint.
const NO_CHECKPOINT: &str = "--checkpoint-seconds-min 3600";

/// Asserts that the worker signed off, or logged that it could not do so within the time limit.
fn assert_left(book: &Book, worker: &str, log: &str) {
    let unheard = book.left.is_empty() && log.contains("cannot sign off: no coordinator responded");
    assert!(unheard || book.left == [worker], "{:?}: {log}", book.left);
}

/// Shuts a worker down with `stop` in the middle of a training. Returns the reported failure message.
fn ended(stop: impl Fn(&Coordinator, &Agent)) -> String {
    let world = World::new();
    let coordinator = Coordinator::start();
    let task = world.training(ENDLESS);
    coordinator.assign("one", 1, &world.url(), &task);
    let agent = Agent::start(&coordinator, NO_CHECKPOINT);
    wait_for_training(&coordinator);
    assert!(world.checkpoints(&task).is_empty());
    let runner = agent.runner();
    stop(&coordinator, &agent);
    let (status, log) = agent.end();
    assert!(status.success(), "{log}");
    assert!(!is_alive(runner));
    let [checkpoint] = &world.checkpoints(&task)[..] else {
        panic!("{:?}", world.checkpoints(&task));
    };
    assert!(checkpoint.contains("/attempt-1/checkpoint-"), "{checkpoint}");
    let book = coordinator.book();
    let [failed] = &book.failed[..] else {
        panic!("{:?}: {log}", book.failed);
    };
    assert_eq!((failed.failure.class, failed.token), (FailureClass::Preempted, 1));
    assert_left(&book, &failed.worker, &log);
    failed.failure.message.clone()
}

#[test]
fn a_drain_stores_a_checkpoint_hands_the_attempt_back_and_leaves() {
    let message = ended(|coordinator, _| coordinator.book().drain = true);
    assert!(message.contains("is draining"), "{message}");
}

#[test]
fn sigterm_and_sigint_store_a_checkpoint_too_even_if_every_process_gets_them() {
    let message = ended(|_, agent| signal(agent.pid(), Signal::TERM));
    assert!(message.contains("signal to shut down"), "{message}");
    for name in [Signal::TERM, Signal::INT] {
        let message = ended(|_, agent| agent.signal_all(name));
        assert!(message.contains("signal to shut down"), "{message}");
    }
}

#[test]
fn an_idle_worker_can_be_drained() {
    let coordinator = Coordinator::start();
    let agent = Agent::start(&coordinator, "");
    wait_until("the worker is registered", || {
        !coordinator.book().registered.is_empty()
    });
    coordinator.book().drain = true;
    let (status, log) = agent.end();
    assert!(status.success(), "{log}");
    assert_left(&coordinator.book(), "w1", &log);
}

#[test]
fn without_a_coordinator_a_checkpoint_is_stored_and_the_worker_ends_within_its_grace_period() {
    let world = World::new();
    let mut coordinator = Coordinator::start();
    let task = world.training(ENDLESS);
    coordinator.assign("one", 1, &world.url(), &task);
    let agent = Agent::start(&coordinator, &format!("{NO_CHECKPOINT} --grace-seconds 10"));
    wait_for_training(&coordinator);
    let runner = agent.runner();
    coordinator.go_away();
    signal(agent.pid(), Signal::TERM);
    let (status, log) = agent.end();
    assert!(status.success(), "{log}");
    assert!(log.contains("the grace period is over"), "{log}");
    assert!(!is_alive(runner));
    assert_eq!(world.checkpoints(&task).len(), 1);
}

#[test]
fn another_worker_continues_a_drained_training() {
    let world = World::new();
    let coordinator = Coordinator::start();
    let task = world.training(ENDLESS);
    let drained = |token: u64| {
        coordinator.assign("one", token, &world.url(), &task);
        let agent = Agent::start(&coordinator, NO_CHECKPOINT);
        let mut first = None;
        wait_until("the training is under way", || {
            let book = coordinator.book();
            let mut updates = book.updates.iter();
            first = updates
                .find(|update| update.token == token && epoch(update) > 0)
                .map(epoch);
            first.is_some()
        });
        agent.signal_all(Signal::TERM);
        let (status, log) = agent.end();
        assert!(status.success(), "{log}");
        (first.unwrap(), log)
    };
    let (_, log) = drained(1);
    assert!(!log.contains("continuing from a checkpoint"), "{log}");
    let [checkpoint] = &world.checkpoints(&task)[..] else {
        panic!("{:?}", world.checkpoints(&task));
    };
    let place = checkpoint.rsplit_once("/checkpoint-").unwrap().1;
    let done: u32 = place.split(['-', '.']).next().unwrap().parse().unwrap();
    assert!(done > 0, "{checkpoint}");
    let (first, log) = drained(2);
    let resumes = log
        .lines()
        .any(|line| line.contains("continuing from a checkpoint") && line.contains(checkpoint.as_str()));
    assert!(resumes, "not from {checkpoint}: {log}");
    assert!(first >= done, "{first} epochs were reported after {checkpoint}");
}
