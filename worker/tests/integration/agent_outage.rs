//! Runs the agent as a process while coordinators go away, come back, and forget it.

use crate::agent_support::agent::{Agent, ENDLESS, outcome, wait_for_training};
use crate::agent_support::coordinator::{Coordinator, wait_until_missed};
use crate::agent_support::held::Held;
use crate::agent_support::process::Process;
use crate::agent_support::{World, is_alive, measurement, program, signal, wait_until};
use imgcalc_shared::task::{Failure, FailureClass};
use rustix::process::Signal;
use std::slice::from_ref;

#[test]
fn while_no_coordinator_answers_a_training_continues_and_its_result_is_kept() {
    let world = World::new();
    let mut coordinator = Coordinator::start();
    let agent = Agent::start(&coordinator, "--checkpoint-seconds-min 0");
    let held = Held::start(&world, &coordinator, &agent);
    coordinator.go_away();
    held.let_go();
    wait_until("the training has ended", || !world.weights(&held.task).is_empty());
    assert!(
        !world.checkpoints(&held.task).is_empty(),
        "checkpoints are kept until the result is committed"
    );
    coordinator.forget_workers();
    coordinator.come_back();
    let completed = || coordinator.book().completed.len() as u64;
    wait_until("the task is completed", || completed() == held.token);
    let book = coordinator.book();
    let last = book.completed.last().unwrap();
    assert_eq!(last.token, held.token);
    assert_eq!(last.worker, "w2", "the worker registered again");
    assert!(held.task.accepts(&outcome(&last.outcome_json)));
    assert!(book.failed.is_empty());
    assert!(is_alive(held.runner));
}

#[test]
fn a_restarted_coordinator_gets_reports_on_the_same_attempt() {
    let world = World::new();
    let mut coordinator = Coordinator::start();
    coordinator.assign("one", 9, &world.url(), &world.training(ENDLESS));
    let agent = Agent::start(&coordinator, "");
    wait_for_training(&coordinator);
    let runner = agent.runner();
    coordinator.go_away();
    coordinator.forget_workers();
    coordinator.book().updates.clear();
    wait_until_missed(from_ref(&coordinator), 1);
    coordinator.come_back();
    wait_for_training(&coordinator);
    assert_eq!(agent.runner(), runner);
    let (worker, token) = {
        let book = coordinator.book();
        (book.updates[0].worker.clone(), book.updates[0].token)
    };
    assert_eq!((worker.as_str(), token), ("w2", 9));

    coordinator.book().stop = Some("its build is cancelled".into());
    wait_until("the attempt ends", || !coordinator.book().failed.is_empty());
    let book = coordinator.book();
    let cancelled = Failure::new(FailureClass::Preempted, "its build is cancelled");
    assert_eq!(book.failed[0].failure, cancelled);
    assert_eq!((book.failed[0].token, book.failed.len()), (9, 1));
}

#[test]
fn an_agent_without_coordinators_for_too_long_ends_with_an_error() {
    let world = World::new();
    let mut coordinator = Coordinator::start();
    let task = world.training(ENDLESS);
    coordinator.assign("one", 1, &world.url(), &task);
    let agent = Agent::start(&coordinator, "--orphan-seconds 1 --checkpoint-seconds-min 3600");
    wait_for_training(&coordinator);
    let runner = agent.runner();
    coordinator.go_away();
    let (status, log) = agent.end();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(log.contains("error: no leader has answered for"), "{log}");
    assert!(!is_alive(runner));
    assert_eq!(
        world.checkpoints(&task).len(),
        1,
        "the next attempt can continue from it"
    );
}

#[test]
fn sigterm_ends_an_idle_agent_and_one_without_a_coordinator() {
    let mut coordinator = Coordinator::start();
    let agent = Agent::start(&coordinator, "");
    wait_until("the worker is registered", || {
        !coordinator.book().registered.is_empty()
    });
    signal(agent.pid(), Signal::TERM);
    assert!(agent.end().0.success());

    coordinator.go_away();
    let mut agent = Agent::start(&coordinator, "");
    wait_until_missed(from_ref(&coordinator), 2);
    assert!(
        agent.process.child.try_wait().unwrap().is_none(),
        "the agent waits for a coordinator"
    );
    signal(agent.pid(), Signal::TERM);
    assert!(agent.end().0.success());
}

#[test]
fn a_forgotten_worker_registers_again() {
    let world = World::new();
    let coordinator = Coordinator::start();
    let _agent = Agent::start(&coordinator, "");
    wait_until("the worker is registered", || {
        coordinator.book().registered.len() == 1
    });
    coordinator.forget_workers();
    wait_until("the worker is registered again", || {
        coordinator.book().registered.len() == 2
    });
    coordinator.assign("one", 1, &world.url(), &measurement());
    wait_until("the task is completed", || {
        coordinator.book().completed.len() == 1
    });
    assert_eq!(coordinator.book().completed[0].worker, "w2");
}

#[test]
fn a_coordinator_of_another_release_ends_the_worker_with_an_error() {
    let coordinator = Coordinator::start();
    coordinator.book().protocol = Some(imgcalc_proto::PROTOCOL + 1);
    let (status, log) = Agent::start(&coordinator, "").end();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(
        log.contains("error: the coordinator refused the worker: ") && log.contains("use the same release"),
        "{log}"
    );
}

#[test]
fn a_worker_that_finds_no_coordinator_says_so_and_ends() {
    let output = program()
        .args([
            "--coordinators",
            "127.0.0.1:1",
            "--threads",
            "1",
            "--connect-seconds",
            "0",
        ])
        .output()
        .unwrap();
    let log = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{log}");
    assert!(log.contains("error: no leader has answered"), "{log}");
}

#[test]
fn a_worker_whose_name_is_taken_waits_for_it_or_takes_another_one() {
    let coordinator = Coordinator::start();
    coordinator.book().name_taken = 1;
    let _agent = Agent::start(&coordinator, "");
    wait_until("the worker is registered", || {
        !coordinator.book().registered.is_empty()
    });
    assert_eq!(coordinator.book().registered[0].name, "tested");

    coordinator.book().name_taken = usize::MAX;
    let (status, log) = Agent::start(&coordinator, "--grace-seconds 0").end();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(
        log.contains(
            "error: the coordinator refused the worker: there is already a running worker \"tested\""
        ),
        "{log}"
    );

    coordinator.book().name_taken = 1;
    let address = coordinator.address.to_string();
    let unnamed = Process::start(program().args(["--coordinators", &address, "--threads", "1"]));
    wait_until("the worker is registered", || {
        coordinator.book().registered.len() == 2
    });
    let name = &coordinator.book().registered[1].name;
    assert!(name.contains(&format!("-{}-", unnamed.child.id())), "{name}");
}

#[test]
fn invalid_addresses_are_refused_at_startup() {
    for address in ["nonsense", "host:port", "host:99999", "ho st:1"] {
        let output = program()
            .args(["--coordinators", address, "--threads", "1"])
            .output()
            .unwrap();
        let log = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{log}");
        assert!(log.contains("error: ") && log.contains(address), "{log}");
    }
}
