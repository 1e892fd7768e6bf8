//! The state machine under random commands.

mod again;
mod releases;

use super::{BuildPhase, Command, Effect, Ending, Record, State, Wanted};
use imgcalc_planning::build::{Amendment, Build};
use imgcalc_planning::testing;
use imgcalc_shared::task::{Failure, FailureClass, Task};
use proptest::prelude::*;

/// A step of a random history; numbers select a task, a bucket or a token.
#[derive(Clone, Debug)]
enum Step {
    Submit,
    Direct(Wanted),
    Amend(u16, Option<u16>),
    Finish,
    Remove(usize),
    Retry(usize),
    Lease(usize),
    Complete {
        task: usize,
        token: u64,
        honest: bool,
    },
    Fail {
        task: usize,
        token: u64,
        class: FailureClass,
    },
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let class = prop_oneof![
        Just(FailureClass::Preempted),
        Just(FailureClass::WorkerLost),
        Just(FailureClass::Numeric),
        Just(FailureClass::Application),
    ];
    let step = prop_oneof![
        1 => Just(Step::Submit),
        1 => prop_oneof![Just(Wanted::Run), Just(Wanted::Pause), Just(Wanted::Cancel)].prop_map(Step::Direct),
        1 => (0..18u16, prop::option::of(0..4u16)).prop_map(|(bucket, formats)| Step::Amend(bucket, formats)),
        1 => Just(Step::Finish),
        1 => (0..6usize).prop_map(Step::Remove),
        1 => (0..6usize).prop_map(Step::Retry),
        6 => (0..6usize).prop_map(Step::Lease),
        4 => (0..6usize, 0..20u64, any::<bool>()).prop_map(|(task, token, honest)| Step::Complete { task, token, honest }),
        4 => (0..6usize, 0..20u64, class).prop_map(|(task, token, class)| Step::Fail { task, token, class }),
    ];
    prop::collection::vec(step, 0..60)
}

fn command(step: &Step, build: &Build, tasks: &[Task]) -> Command {
    match step {
        Step::Submit => submit(build),
        Step::Direct(wanted) => Command::Direct {
            build: build.id(),
            wanted: Some(*wanted),
            priority: None,
            at_ms: 1,
        },
        Step::Amend(bucket, formats) => amend(build, *bucket, *formats),
        Step::Finish => finish(build, Ending::Done),
        Step::Remove(first) => remove(build, &tasks[*first..]),
        Step::Retry(task) => Command::Retry {
            tasks: vec![tasks[*task].id()],
            builds: vec![build.id()],
            at_ms: 1,
        },
        Step::Lease(task) => lease(build, &tasks[*task], "w"),
        Step::Complete { task, token, honest } => {
            let answers = if *honest { *task } else { (*task + 1) % tasks.len() };
            let outcome = Box::new(testing::outcome(&tasks[answers]));
            Command::Complete {
                task: tasks[*task].id(),
                token: *token,
                outcome,
                at_ms: 1,
            }
        }
        Step::Fail { task, token, class } => Command::Fail {
            task: tasks[*task].id(),
            token: *token,
            failure: Failure::new(*class, "made up"),
            at_ms: 1,
        },
    }
}

fn submit(build: &Build) -> Command {
    Command::Submit {
        build: Box::new(build.clone()),
        priority: 0,
        tokens_after: 0,
        at_ms: 1,
    }
}

fn lease(build: &Build, task: &Task, worker: &str) -> Command {
    Command::Lease {
        task: Box::new(task.clone()),
        build: build.id(),
        worker: worker.into(),
        process: 0,
        machine: "h".into(),
        sequence: 0,
        lenders: Vec::new(),
        beside: Vec::new(),
        at_ms: 1,
    }
}

fn fail(task: &Task, token: u64, failure: Failure, at_ms: u64) -> Command {
    Command::Fail {
        task: task.id(),
        token,
        failure,
        at_ms,
    }
}

fn amend(build: &Build, bucket: u16, formats: Option<u16>) -> Command {
    Command::Amend {
        build: build.id(),
        amendment: Amendment::Refine { bucket, formats }.into(),
        at_ms: 1,
    }
}

fn remove(build: &Build, tasks: &[Task]) -> Command {
    Command::Remove {
        builds: vec![build.id()],
        tasks: tasks.iter().map(Task::id).collect(),
        at_ms: 1,
    }
}

fn finish(build: &Build, ending: Ending) -> Command {
    Command::Finish {
        build: build.id(),
        ending,
        tasks: 1,
        at_ms: 1,
    }
}

proptest! {
    #[test]
    fn any_history_keeps_the_invariants_and_replays_to_the_same_state(steps in steps()) {
        let build = testing::stored();
        let tasks = testing::tasks(&build);
        let mut state = State::default();
        let mut log = Vec::new();
        let mut committed = std::collections::BTreeSet::new();
        for step in &steps {
            let command = command(step, &build, &tasks);
            let was_running = state.builds().get(&build.id()).is_some_and(|build| build.phase == BuildPhase::Running);
            for effect in state.apply(&command) {
                match effect {
                    Effect::Committed { task } => {
                        prop_assert!(committed.insert(task), "a task is committed once");
                    }
                    Effect::Removed { tasks, .. } => {
                        prop_assert!(!was_running, "a running build is not removed");
                        committed.retain(|task| !tasks.contains(task));
                    }
                    _ => {}
                }
            }
            state.check();
            log.push(command);
        }
        let done = state.tasks().values().filter(|record| record.is_done());
        prop_assert_eq!(committed.len(), done.count(), "nothing committed is lost");
        let mut replayed = State::default();
        for command in &log {
            replayed.apply(command);
        }
        prop_assert_eq!(&replayed, &state);
        let bytes = serde_json::to_vec(&state).unwrap();
        prop_assert_eq!(serde_json::from_slice::<State>(&bytes).unwrap(), state, "the state survives a round trip");
    }
}

#[test]
fn a_late_result_is_accepted_while_its_task_has_none_and_never_replaces_another() {
    let build = testing::stored();
    let task = testing::tasks(&build).remove(0);
    let id = task.id();
    let mut state = State::default();
    let lease = |worker: &str| Command::Lease {
        task: Box::new(task.clone()),
        build: build.id(),
        worker: worker.into(),
        process: 0,
        machine: "h".into(),
        sequence: 0,
        lenders: Vec::new(),
        beside: Vec::new(),
        at_ms: 2,
    };
    let complete = |token| Command::Complete {
        task: id,
        token,
        outcome: Box::new(testing::outcome(&task)),
        at_ms: 20,
    };
    state.apply(&submit(&build));
    assert_eq!(state.apply(&lease("a")), [Effect::Leased { task: id, token: 1 }]);
    assert!(matches!(state.apply(&lease("b"))[0], Effect::Refused { .. }));
    let lost = Command::Fail {
        task: id,
        token: 1,
        failure: Failure::new(FailureClass::WorkerLost, "silent"),
        at_ms: 12,
    };
    assert_eq!(state.apply(&lost), [Effect::Reopened { task: id, token: 1 }]);
    assert_eq!(state.apply(&lease("b")), [Effect::Leased { task: id, token: 2 }]);
    assert!(matches!(state.apply(&complete(7))[0], Effect::Refused { .. }));
    assert_eq!(state.apply(&complete(1)), [Effect::Committed { task: id }]);
    assert_eq!(state.apply(&complete(2)), [Effect::AlreadyCommitted { task: id }]);
    assert_eq!(state.tasks()[&id].committed, Some(1));
    let worked_ms = state.worked_ms();
    assert_eq!((worked_ms["a"], worked_ms["b"]), (10, 18));
    state.check();
}

#[test]
fn an_adopted_result_keeps_the_time_of_earlier_attempts() {
    let build = testing::stored();
    let task = testing::tasks(&build).remove(0);
    let mut state = State::default();
    state.apply(&submit(&build));
    state.apply(&lease(&build, &task, "w"));
    state.apply(&fail(&task, 1, Failure::new(FailureClass::Preempted, ""), 6));
    let outcome = testing::outcome(&task);
    let adopted = Effect::Committed { task: task.id() };
    let records = vec![Record { task, outcome }];
    assert_eq!(state.apply(&Command::Adopt { records, at_ms: 7 }), [adopted]);
    assert_eq!(state.worked_ms()["w"], 5);
    state.check();
}

#[test]
fn only_failures_of_the_task_itself_quarantine_it() {
    let build = testing::stored();
    let task = testing::tasks(&build).remove(0);
    let mut state = State::default();
    state.apply(&submit(&build));
    let mut gives_up_after = |class| {
        let Effect::Leased { token, .. } = state.apply(&lease(&build, &task, "w"))[0] else {
            panic!("the task can be leased")
        };
        state.apply(&fail(&task, token, Failure::new(class, ""), 1));
        state.check();
        state.tasks()[&task.id()].is_quarantined()
    };
    assert!((0..50).all(|_| !gives_up_after(FailureClass::Preempted)));
    assert!((0..50).all(|_| !gives_up_after(FailureClass::Storage)));
    assert!((0..50).all(|_| !gives_up_after(FailureClass::Machine)));
    assert!(
        !gives_up_after(FailureClass::Application)
            && !gives_up_after(FailureClass::OutOfMemory)
            && !gives_up_after(FailureClass::Application)
    );
    assert!(gives_up_after(FailureClass::Application));
}

#[test]
fn bad_data_must_be_found_by_two_workers_or_again_and_again() {
    let build = testing::stored();
    let task = testing::tasks(&build).remove(0);
    for (workers, given_up) in [("ab", true), ("aa", false), ("aab", true), ("aaa", true)] {
        let mut state = State::default();
        state.apply(&submit(&build));
        for (token, worker) in (1..).zip(workers.chars()) {
            assert!(
                !state.tasks().values().any(|record| record.is_quarantined()),
                "{workers}"
            );
            state.apply(&lease(&build, &task, &worker.to_string()));
            state.apply(&fail(&task, token, Failure::bad_data("damaged"), 1));
        }
        assert_eq!(state.tasks()[&task.id()].is_quarantined(), given_up, "{workers}");
    }
}

#[test]
fn an_amendment_reopens_a_finished_build_under_the_same_id_and_is_kept() {
    let build = testing::stored();
    let id = build.id();
    let mut state = State::default();
    let refused = |effects: Vec<Effect>| match effects.as_slice() {
        [Effect::Refused { reason }] => reason.clone(),
        other => panic!("{other:?}"),
    };
    let amended = |known| {
        vec![Effect::Amended {
            build: id.clone(),
            known,
        }]
    };
    assert!(refused(state.apply(&amend(&build, 3, None))).contains("there is no build"));

    state.apply(&submit(&build));
    state.apply(&finish(&build, Ending::Done));
    assert!(refused(state.apply(&amend(&build, 16, None))).contains("there is no bucket 16"));
    assert!(refused(state.apply(&amend(&build, 3, Some(0)))).contains("at least one format"));
    assert!(matches!(state.builds()[&id].phase, BuildPhase::Ended { .. }));

    assert_eq!(state.apply(&amend(&build, 3, Some(4))), amended(false));
    state.check();
    assert_eq!(state.builds()[&id].phase, BuildPhase::Running);
    assert_eq!(state.search(&id).unwrap().id(), id, "the build keeps its id");

    // An amendment that asks for no more than before changes nothing: the build stays ended.
    state.apply(&finish(&build, Ending::Done));
    let before = state.clone();
    for formats in [Some(4), Some(1)] {
        assert_eq!(state.apply(&amend(&build, 3, formats)), amended(true));
        assert_eq!(state, before);
    }
    assert_eq!(state.apply(&amend(&build, 3, None)), amended(false));
    assert_eq!(state.apply(&amend(&build, 3, Some(9))), amended(true));
    assert_eq!(state.apply(&amend(&build, 0, Some(9))), amended(false));
    state.check();

    let kept = state.search(&id).unwrap().amendments.clone();
    assert_eq!(kept.len(), 3);
    state.apply(&submit(&build));
    assert_eq!(
        state.search(&id).unwrap().amendments,
        kept,
        "resubmitting keeps the amendments"
    );
    let forged = state.search(&id).unwrap().clone();
    let mut other = State::default();
    other.apply(&submit(&forged));
    assert!(
        other.search(&id).unwrap().amendments.is_empty(),
        "a submission cannot carry amendments"
    );
}

#[test]
fn a_paused_build_can_be_amended_and_stays_paused_but_a_cancelled_or_refused_one_cannot() {
    let build = testing::stored();
    let id = build.id();
    let mut state = State::default();
    state.apply(&submit(&build));
    let direct = |wanted| Command::Direct {
        build: id.clone(),
        wanted: Some(wanted),
        priority: None,
        at_ms: 1,
    };
    state.apply(&direct(Wanted::Pause));
    assert!(matches!(
        state.apply(&amend(&build, 1, None))[0],
        Effect::Amended { .. }
    ));
    assert_eq!(state.builds()[&id].phase, BuildPhase::Paused);
    state.apply(&direct(Wanted::Cancel));
    assert!(matches!(
        state.apply(&amend(&build, 2, None))[0],
        Effect::Refused { .. }
    ));
    state.apply(&direct(Wanted::Run));
    state.apply(&finish(&build, Ending::Refused("nothing fits".into())));
    assert!(matches!(
        state.apply(&amend(&build, 2, None))[0],
        Effect::Refused { .. }
    ));
    assert_eq!(state.search(&id).unwrap().amendments.len(), 1);
    state.check();
}

#[test]
fn a_refused_build_is_tried_again_when_it_is_submitted_again() {
    let (build, mut state) = (testing::stored(), State::default());
    state.apply(&submit(&build));
    state.apply(&finish(&build, Ending::Refused("no profile".into())));
    state.apply(&submit(&build));
    assert_eq!(state.builds()[&build.id()].phase, BuildPhase::Running);
}

#[test]
fn the_first_build_decides_where_tokens_start_and_a_removed_one_gives_none_back() {
    let build = testing::stored();
    let task = testing::tasks(&build).remove(0);
    let mut state = State::default();
    let submit = |tokens_after| Command::Submit {
        build: Box::new(build.clone()),
        priority: 0,
        tokens_after,
        at_ms: 1,
    };
    let lease = lease(&build, &task, "w");
    let leased = |token| {
        vec![Effect::Leased {
            task: task.id(),
            token,
        }]
    };
    state.apply(&submit(500));
    state.apply(&submit(900));
    assert_eq!(state.apply(&lease), leased(501));
    let removal = remove(&build, std::slice::from_ref(&task));
    assert!(
        matches!(&state.apply(&removal)[0], Effect::Refused { reason } if reason.contains("imgcalc cancel"))
    );
    state.apply(&finish(&build, Ending::Done));
    let removed = Effect::Removed {
        builds: vec![build.id()],
        tasks: vec![task.id()],
    };
    assert_eq!(state.apply(&removal), [removed]);
    assert!(state.builds().is_empty() && state.tasks().is_empty());
    assert!(
        matches!(&state.apply(&removal)[0], Effect::Refused { reason } if reason.contains("there is no build"))
    );
    // A late result for the removed task is refused.
    let late = Command::Complete {
        task: task.id(),
        token: 501,
        outcome: Box::new(testing::outcome(&task)),
        at_ms: 2,
    };
    assert!(matches!(state.apply(&late)[0], Effect::Refused { .. }));
    state.apply(&submit(7));
    assert_eq!(state.apply(&lease), leased(502));
    assert_eq!(state.tokens(), 501..=502);
    state.check();
}
