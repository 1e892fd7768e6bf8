//! Runs the agent as a process: the base it uses, and the objects it leaves there.

use crate::agent_support::agent::{Agent, outcome};
use crate::agent_support::coordinator::Coordinator;
use crate::agent_support::{World, measurement, program, wait_until};
use imgcalc_proto::v1::Assignment;
use imgcalc_shared::attempt::Verdict;
use imgcalc_shared::task::{FailureClass, Outcome, Task};

/// Runs a training and answers its outcome with `verdict`. Also returns the key of its weights.
fn completed(world: &World, task: &Task, verdict: Verdict) -> (Coordinator, Agent, String) {
    let coordinator = Coordinator::start();
    coordinator.book().verdict = Some(verdict);
    coordinator.assign("one", 2, &world.url(), task);
    let agent = Agent::start(&coordinator, "--checkpoint-seconds-min 0");
    wait_until("the task is completed", || {
        !coordinator.book().completed.is_empty()
    });
    let json = coordinator.book().completed[0].outcome_json.clone();
    let Outcome::Train(trained) = outcome(&json) else {
        panic!("{json}");
    };
    (coordinator, agent, trained.weights.key)
}

/// Writes the objects of an abandoned attempt. Returns the key of its weights.
fn abandoned(world: &World, task: &Task) -> String {
    let folder = format!("tasks/{}/attempt-1", task.id());
    for name in ["checkpoint-1", "checkpoint-1-2"] {
        let key = format!("{folder}/{name}.safetensors");
        world.base.put(&key, b"damaged".to_vec()).unwrap();
    }
    let weights = format!("{folder}/weights-abandoned.safetensors");
    world.base.put(&weights, b"old".to_vec()).unwrap();
    weights
}

#[test]
fn after_a_commit_checkpoints_are_deleted_and_weights_are_kept() {
    for verdict in [Verdict::Committed, Verdict::AlreadyCommitted] {
        let world = World::new();
        let task = world.training(3);
        let other = abandoned(&world, &task);
        let (_coordinator, _agent, own) = completed(&world, &task, verdict);
        wait_until("the checkpoints are deleted", || {
            world.checkpoints(&task).is_empty()
        });
        assert_eq!(world.weights(&task), [other, own]);
    }
}

#[test]
fn nothing_is_deleted_if_the_result_is_refused() {
    let world = World::new();
    let task = world.training(3);
    let other = abandoned(&world, &task);
    let (coordinator, _agent, own) = completed(&world, &task, Verdict::Refused("damaged".into()));
    // Once the next task is completed, the agent has finished with the first.
    coordinator.assign("one", 3, &world.url(), &measurement());
    wait_until("the next task is completed", || {
        coordinator.book().completed.len() == 2
    });
    assert_eq!(world.weights(&task), [other, own]);
    assert!(!world.checkpoints(&task).is_empty());
}

#[test]
fn a_worker_of_one_base_reports_it_and_hands_back_tasks_of_another() {
    let (world, other) = (World::new(), World::new());
    let coordinator = Coordinator::start();
    coordinator.assign("one", 1, &other.url(), &measurement());
    coordinator.assign("one", 2, &world.url(), &measurement());
    let _agent = Agent::start(&coordinator, &format!("--base {} --host here", world.url()));
    wait_until("the second task is completed", || {
        !coordinator.book().completed.is_empty()
    });
    let book = coordinator.book();
    let registered = &book.registered[0];
    assert_eq!(
        (&registered.base, registered.machine.as_str()),
        (&Some(world.url()), "here")
    );
    assert_eq!(book.completed[0].token, 2);
    let [failed] = &book.failed[..] else {
        panic!("{:?}", book.failed);
    };
    assert_eq!((failed.failure.class, failed.token), (FailureClass::Storage, 1));
    for url in [world.url(), other.url()] {
        assert!(failed.failure.message.contains(&url), "{failed:?}");
    }
}

#[test]
fn a_worker_does_not_start_with_an_unreadable_base() {
    let folder = tempfile::tempdir().unwrap();
    let missing = format!("file://{}/missing", folder.path().display());
    for base in [missing.as_str(), "nonsense"] {
        let output = program()
            .args(["--coordinators", "127.0.0.1:1", "--threads", "1"])
            .env("IMGCALC_BASE", base)
            .output()
            .unwrap();
        let log = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{log}");
        assert!(log.contains("error: the base ") && log.contains(base), "{log}");
    }
    assert!(!folder.path().join("missing").exists());
}

#[test]
fn a_task_this_worker_cannot_read_is_handed_back_at_once() {
    let world = World::new();
    let coordinator = Coordinator::start();
    coordinator.hand_out(Assignment {
        task_json: r#"{"kind":"teleport"}"#.into(),
        token: 4,
        task: "a-newer-kind".into(),
        base: world.url(),
        ..Assignment::default()
    });
    coordinator.assign("one", 5, &world.url(), &measurement());
    let _agent = Agent::start(&coordinator, "");
    wait_until("the next task is completed", || {
        !coordinator.book().completed.is_empty()
    });
    let book = coordinator.book();
    let [failed] = &book.failed[..] else {
        panic!("{:?}", book.failed);
    };
    assert_eq!(
        (failed.failure.class, failed.token, failed.task.as_str()),
        (FailureClass::Machine, 4, "a-newer-kind")
    );
    assert!(failed.failure.message.contains("teleport"), "{failed:?}");
}
