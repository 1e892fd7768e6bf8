//! Runs the runner as a process: its answers, and how it exits.

use crate::agent_support::runner::Runner;
use crate::agent_support::{World, damage, measurement, wait_until};
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::{Failure, FailureClass, Outcome, Start, Task, TaskId, TrainTask};
use imgcalc_shared::training::Hyper;
use imgcalc_worker::runner::protocol::{Event, LINE_BYTES_MAX, Request};

#[test]
fn bad_and_too_long_lines_are_answered_and_the_next_job_runs() {
    let mut runner = Runner::start("memory://");
    runner.send(b"garbage \xff\n");
    let Failure { class, message } = runner.failed();
    assert_eq!(class, FailureClass::Application);
    assert!(message.contains("a line is not a message"), "{message}");

    let mut long = vec![b'x'; LINE_BYTES_MAX + 1];
    long.push(b'\n');
    runner.send(&long);
    let message = runner.failed().message;
    assert!(message.contains("longer than"), "{message}");

    runner.job(&measurement(), 1);
    let Event::Done { outcome } = runner.end_of_job() else {
        panic!("no outcome");
    };
    assert!(measurement().accepts(&outcome));
    runner.close();
}

#[test]
fn the_end_of_stdin_ends_a_runner_cleanly_in_the_middle_of_a_training() {
    let world = World::new();
    // The runner kills itself after half a second, which may be too short on a busy machine. The test therefore tries
    // several times.
    let ends_cleanly = (1..=20).any(|token| {
        let mut runner = Runner::with(&world.url(), "3600");
        runner.job(&world.training(Hyper::EPOCHS_MAX), token);
        assert!(matches!(runner.next(), Event::Progress(_)));
        runner.end().0.success()
    });
    assert!(ends_cleanly);
}

#[test]
fn a_stop_ends_the_job_and_not_the_runner() {
    let world = World::new();
    let mut runner = Runner::start(&world.url());
    runner.job(&world.training(Hyper::EPOCHS_MAX), 1);
    assert!(matches!(runner.next(), Event::Progress(_)));
    runner.ask(&Request::Stop);
    assert_eq!(runner.failed().class, FailureClass::Preempted);
    runner.job(&world.training(2), 2);
    assert!(world.training(2).accepts(&Outcome::Train(runner.trained())));
    runner.close();
}

#[test]
fn a_killed_and_resumed_training_equals_an_uninterrupted_one() {
    // On a fast machine, a short training ends before it can be interrupted.
    let mut epochs = [100, 400, 1600, 6400, 19_200].into_iter();
    assert!(epochs.any(interrupted_and_uninterrupted_are_equal));
}

/// Returns false if the training ended before it could be interrupted.
fn interrupted_and_uninterrupted_are_equal(epochs: u32) -> bool {
    let (world, other) = (World::new(), World::new());
    let task = world.training(epochs);
    assert_eq!(task.id(), other.training(epochs).id());

    let mut runner = Runner::start(&other.url());
    runner.job(&task, 1);
    let uninterrupted = runner.trained();
    let log = runner.close();
    assert!(!log.contains("WARN"), "{log}");
    assert_eq!(
        other.checkpoints(&task).len(),
        2,
        "the last two stay until the result is committed"
    );

    let wait_for_checkpoints = |token: u64| {
        let own = format!("attempt-{token}/");
        wait_until("there are checkpoints", || {
            let all = world.checkpoints(&task);
            all.iter().filter(|key| key.contains(&own)).count() >= 2 || !world.weights(&task).is_empty()
        });
    };
    // Killed twice: the second attempt continues from a checkpoint of the first.
    for token in [1, 2] {
        let mut runner = Runner::start(&world.url());
        runner.job(&task, token);
        wait_for_checkpoints(token);
        runner.process.child.kill().unwrap();
        runner.process.child.wait().unwrap();
        if !world.weights(&task).is_empty() {
            return false;
        }
    }
    // The newest checkpoint is damaged, so the one before it must be used.
    let epoch = |key: &String| -> u32 { key.split(['-', '.']).rev().nth(1).unwrap().parse().unwrap() };
    let newest = world.checkpoints(&task).into_iter().max_by_key(epoch).unwrap();
    damage(&world.folder.path().join("base"), &newest);

    // Then drained twice.
    for token in [3, 4] {
        let mut runner = Runner::start(&world.url());
        runner.job(&task, token);
        wait_for_checkpoints(token);
        runner.ask(&Request::Drain);
        match runner.end_of_job() {
            Event::Failed(failure) => assert_eq!(failure.class, FailureClass::Preempted),
            Event::Done { .. } => return false,
            Event::Progress(_) | Event::Reads(_) | Event::Warnings(_) | Event::Seat(..) => unreachable!(),
        }
        let log = runner.close();
        if token == 3 {
            let warnings: Vec<&str> = log.lines().filter(|line| line.contains("WARN")).collect();
            assert!(warnings.len() == 1 && warnings[0].contains(&newest), "{log}");
        }
    }

    let mut runner = Runner::start(&world.url());
    runner.job(&task, 5);
    let resumed = runner.trained();
    let log = runner.close();
    assert_eq!(resumed.weights.digest, uninterrupted.weights.digest);
    assert_eq!(resumed.curve, uninterrupted.curve);
    assert_eq!(resumed.test_accuracy, uninterrupted.test_accuracy);
    assert_eq!(
        resumed.weights.key,
        format!(
            "tasks/{}/attempt-5/weights-{}.safetensors",
            task.id(),
            resumed.weights.digest
        )
    );
    assert!(!log.contains("WARN"), "{log}");
    true
}

#[test]
fn a_drained_training_leaves_a_checkpoint_and_a_stopped_one_does_not() {
    let world = World::new();
    let task = world.training(Hyper::EPOCHS_MAX);
    let mut runner = Runner::with(&world.url(), "3600");
    for (request, left) in [(Request::Stop, 0), (Request::Drain, 1)] {
        runner.job(&task, 1);
        assert!(matches!(runner.next(), Event::Progress(_)));
        runner.ask(&request);
        assert_eq!(runner.failed().class, FailureClass::Preempted);
        assert_eq!(world.checkpoints(&task).len(), left, "{request:?}");
    }
    runner.close();
}

#[test]
fn a_training_whose_result_was_lost_is_not_repeated() {
    let world = World::new();
    let task = world.training(3);
    let mut runner = Runner::with(&world.url(), "3600");
    runner.job(&task, 1);
    let lost = runner.trained();
    runner.job(&task, 2);
    let mut found = None;
    while found.is_none() {
        match runner.next() {
            Event::Progress(progress) => panic!("the training ran again: {progress:?}"),
            end => found = Some(end),
        }
    }
    let Some(Event::Done {
        outcome: Outcome::Train(found),
    }) = found
    else {
        panic!("{found:?}");
    };
    assert_eq!(found.weights.digest, lost.weights.digest);
    assert_eq!(found.curve, lost.curve);
    runner.close();
}

#[test]
fn columns_in_memory_serve_the_next_link_and_weights_are_checked_before_use() {
    let world = World::new();
    let mut runner = Runner::start(&world.url());
    let first = world.training(2);
    runner.job(&first, 1);
    let root = runner.trained();
    assert!(root.bytes_read > 0);
    assert!(runner.reads.bytes_read >= root.bytes_read && runner.reads.requests > 0);

    let mut link = world.training(1);
    let Task::Train(TrainTask { start, input, .. }) = &mut link else {
        unreachable!()
    };
    *start = Start::Weights(first.id());
    *input = imgcalc_shared::task::Input::Format("1x1-b8-k1-q20".parse().unwrap());
    runner.job_from(&link, 2, Some(&root.weights));
    assert_eq!(
        runner.trained().bytes_read,
        0,
        "a larger keep serves a smaller one"
    );
    // Use a different format, because the same task would continue from its own checkpoint.
    let Task::Train(TrainTask { input, .. }) = &mut link else {
        unreachable!()
    };
    *input = imgcalc_shared::task::Input::Format("1x1-b8-k2-q50".parse().unwrap());
    runner.job(&link, 2);
    assert_eq!(runner.failed().class, FailureClass::Application);
    let altered = ObjectRef {
        digest: Digest::of(b"other"),
        ..root.weights
    };
    runner.job_from(&link, 2, Some(&altered));
    let Failure { class, message } = runner.failed();
    assert_eq!(class, FailureClass::BadData);
    assert!(message.contains(&altered.key), "{message}");
    runner.close();
}

#[test]
fn data_that_this_machine_does_not_see_is_no_fault_of_the_task() {
    let (world, other) = (World::new(), World::new());
    let mut task = world.training(1);
    let Task::Train(TrainTask { dataset, .. }) = &mut task else {
        unreachable!()
    };
    *dataset = Digest::of(b"no dataset");
    let folder = |name: &str| other.folder.path().join(name);
    std::fs::create_dir(folder("empty")).unwrap();
    let url = |name: &str| format!("file://{}", folder(name).display());
    let dataset = TaskId(Digest::of(b"no dataset")).to_string();
    // An existing base without this dataset, a disk that is not mounted, and one whose folder does not even exist.
    for (base, words) in [
        (world.url(), dataset.as_str()),
        (url("empty"), "mounted"),
        (url("missing"), "missing"),
    ] {
        let mut runner = Runner::start(&base);
        runner.job(&task, 1);
        let Failure { class, message } = runner.failed();
        assert_eq!(class, FailureClass::Storage, "{message}");
        assert!(message.contains(words) && message.contains(&base), "{message}");
        runner.close();
    }
    assert!(!folder("missing").exists(), "the folder was created");
}

#[test]
fn a_machine_that_has_changed_since_the_worker_started_runs_nothing() {
    let world = World::new();
    let mut runner = Runner::of(&world.url(), &["--hardware", "nvidia-h100-t1"]);
    runner.job(&measurement(), 1);
    let Failure { class, message } = runner.failed();
    assert_eq!(class, FailureClass::Machine, "{message}");
    assert!(
        message.contains("nvidia-h100-t1") && message.contains("driver"),
        "{message}"
    );
    runner.close();
}
