//! Runs the agent as a process: how attempts end and how the agent exits.

use crate::agent_support::agent::{Agent, ENDLESS, outcome, wait_for_training};
use crate::agent_support::coordinator::{Coordinator, epoch};
use crate::agent_support::{World, is_alive, measurement, program, signal, wait_until};
use imgcalc_shared::attempt::Progress;
use imgcalc_shared::task::{FailureClass, SizesTask, Task, TrainTask};
use rustix::process::Signal;
use std::fs;

/// Runs a training in a separate build. Returns whether its last epoch was reported before its outcome.
fn is_reported_to_the_end(world: &World, coordinator: &Coordinator, token: u64) -> bool {
    let epochs = 19 + token as u32;
    let task = world.training(epochs);
    coordinator.assign(&token.to_string(), token, &world.url(), &task);
    wait_until("the task is completed", || {
        coordinator.book().completed.len() as u64 == token
    });
    let book = coordinator.book();
    let completed = book.completed.last().unwrap();
    assert_eq!(
        (completed.token, &completed.task),
        (token, &task.id().to_string())
    );
    assert!(task.accepts(&outcome(&completed.outcome_json)));
    let reads = completed.reads.unwrap();
    assert!(reads.requests > 0 && reads.bytes_read >= reads.bytes_needed && reads.bytes_cached == 0);
    let mut updates = book.updates.iter().filter(|update| update.token == token);
    assert!(updates.clone().is_sorted_by_key(epoch));
    updates.next_back().is_some_and(|last| {
        let progress = Progress::try_from(last.progress.unwrap()).unwrap();
        (progress.epoch, progress.epochs) == (epochs, epochs)
            && progress.accuracy.is_some()
            && last.reads == completed.reads
    })
}

/// An agent in a training that does not end.
fn training() -> (World, Coordinator, Agent) {
    let world = World::new();
    let coordinator = Coordinator::start();
    coordinator.assign("one", 1, &world.url(), &world.training(ENDLESS));
    let agent = Agent::start(&coordinator, "");
    wait_for_training(&coordinator);
    (world, coordinator, agent)
}

#[test]
fn a_training_is_reported_and_completed_and_the_runner_stays_for_the_build_only() {
    let world = World::new();
    let coordinator = Coordinator::start();
    let agent = Agent::start(&coordinator, "");
    // The last update must be sent within a second. A busy machine may miss that, so the test tries up to five
    // trainings.
    let build = (1..=5)
        .find(|&token| is_reported_to_the_end(&world, &coordinator, token))
        .map(|token| token.to_string())
        .expect("the last epoch of one training is reported");
    let runner = agent.runner();
    let completed = coordinator.book().completed.len();
    {
        let book = coordinator.book();
        let [registered] = &book.registered[..] else {
            panic!("{:?}", book.registered);
        };
        assert_eq!((registered.name.as_str(), registered.threads), ("tested", 1));
        assert!(registered.hardware.ends_with("-t1") && !registered.machine.is_empty());
    }
    coordinator.assign(&build, 6, &world.url(), &measurement());
    wait_until("the second task is completed", || {
        coordinator.book().completed.len() == completed + 1
    });
    assert_eq!(agent.runner(), runner, "the runner stays warm");
    coordinator.assign("another", 7, &world.url(), &measurement());
    wait_until("the third task is completed", || {
        coordinator.book().completed.len() == completed + 2
    });
    assert_ne!(agent.runner(), runner, "another build gets another runner");
    assert!(!is_alive(runner));
    assert!(coordinator.book().failed.is_empty());
}

#[test]
fn libtorch_is_loaded_for_the_first_task_that_needs_it_and_then_stays() {
    let world = World::new();
    let coordinator = Coordinator::start();
    let agent = Agent::start(&coordinator, "");
    let sizes = Task::Sizes(SizesTask {
        dataset: world.manifest.digest,
        storages: Vec::new(),
        images: 2,
    });
    let runner_of = |token: u64, task: &Task| {
        coordinator.assign("one", token, &world.url(), task);
        wait_until("the task is completed", || {
            coordinator.book().completed.len() as u64 == token
        });
        agent.runner()
    };
    let has_libtorch = |pid: u32| {
        fs::read_to_string(format!("/proc/{pid}/maps"))
            .unwrap()
            .contains("libtorch_cpu")
    };
    let first = runner_of(1, &sizes);
    assert!(!has_libtorch(first) && !has_libtorch(agent.pid()));
    assert_eq!(runner_of(2, &sizes), first);
    let trainer = runner_of(3, &world.training(1));
    assert!(has_libtorch(trainer) && !is_alive(first));
    assert_eq!(runner_of(4, &sizes), trainer);
}

#[test]
fn a_killed_runner_ends_the_attempt_and_not_the_worker() {
    let (world, coordinator, agent) = training();
    signal(agent.runner(), Signal::KILL);
    wait_until("the failure is reported", || {
        !coordinator.book().failed.is_empty()
    });
    {
        let book = coordinator.book();
        let failure = &book.failed[0].failure;
        assert_eq!(failure.class, FailureClass::WorkerLost);
        assert!(failure.message.contains("signal: 9"), "{failure}");
    }
    coordinator.assign("one", 2, &world.url(), &world.training(2));
    wait_until("the next task is completed", || {
        !coordinator.book().completed.is_empty()
    });
    assert_eq!(coordinator.book().registered.len(), 1);
}

#[test]
fn a_failed_task_is_reported_with_its_class() {
    let world = World::new();
    let coordinator = Coordinator::start();
    let mut task = world.training(1);
    let Task::Train(TrainTask { hyper, .. }) = &mut task else {
        unreachable!()
    };
    hyper.learning_rate = 1e30;
    coordinator.assign("one", 1, &world.url(), &task);
    let _agent = Agent::start(&coordinator, "");
    wait_until("the failure is reported", || {
        !coordinator.book().failed.is_empty()
    });
    let failure = &coordinator.book().failed[0].failure;
    assert_eq!(failure.class, FailureClass::Numeric, "{failure}");
}

#[test]
fn sigterm_hands_back_the_attempt_and_ends_the_agent_cleanly() {
    let (_world, coordinator, agent) = training();
    let runner = agent.runner();
    signal(agent.pid(), Signal::TERM);
    let (status, log) = agent.end();
    assert!(status.success(), "{log}");
    assert!(!is_alive(runner));
    let book = coordinator.book();
    assert_eq!(
        (book.failed.len(), book.failed[0].failure.class),
        (1, FailureClass::Preempted)
    );
}

#[test]
fn the_end_of_stdin_ends_agent_and_runner() {
    let (_world, _coordinator, mut agent) = training();
    let runner = agent.runner();
    agent.stdin = None;
    assert!(agent.end().0.success());
    wait_until("the runner is gone", || !is_alive(runner));
}

#[test]
fn a_killed_agent_leaves_no_runner() {
    let (_world, _coordinator, mut agent) = training();
    let runner = agent.runner();
    agent.process.child.kill().unwrap();
    wait_until("the runner is gone", || !is_alive(runner));
}

#[test]
fn a_runner_that_hangs_is_killed() {
    let (_world, coordinator, agent) = training();
    let runner = agent.runner();
    signal(runner, Signal::STOP);
    coordinator.book().stop = Some("not wanted".into());
    wait_until("the attempt ends", || !coordinator.book().failed.is_empty());
    let failure = &coordinator.book().failed[0].failure;
    assert_eq!(failure.class, FailureClass::Preempted);
    assert!(failure.message.contains("was killed"), "{failure}");
    assert!(!is_alive(runner));
}

#[test]
fn an_invalid_cache_is_refused_at_startup() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("file");
    fs::write(&file, b"").unwrap();
    let file = file.to_str().unwrap();
    let cases = [
        (vec!["--cache", file], file),
        (vec!["--cache-bytes-max", "many"], "50GiB or 1TiB"),
        (vec!["--cache-bytes-max", "50 gallons"], "50GiB or 1TiB"),
        (vec!["--cache-bytes-max", "10kB"], "at least 1MiB"),
    ];
    for (options, expected) in cases {
        let mut command = program();
        // No coordinator is needed: the worker exits before it connects.
        command.args(["--coordinators", "127.0.0.1:1"]).args(&options);
        let output = command.output().unwrap();
        let printed = String::from_utf8_lossy(&output.stderr);
        assert!(
            !output.status.success() && printed.contains(expected),
            "{options:?}: {printed}"
        );
    }
}
