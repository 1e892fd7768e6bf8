//! Replay follows what the log records, not the rules of the release that reads it.

use super::{fail, finish, lease, submit};
use crate::ledger::{BuildPhase, Command, Decision, Effect, Ending, FORMAT, Logged, PREVIOUS_FORMAT, State};
use imgcalc_planning::build::{Amendment, Build};
use imgcalc_planning::plan::{Readiness, Results, Stage, plan};
use imgcalc_planning::stored::StoredAnswer;
use imgcalc_planning::testing;
use imgcalc_shared::task::{Failure, FailureClass, Outcome, Task, TaskId};

fn upgraded(build: &Build) -> State {
    let mut state = State::default();
    state.apply(&Command::Upgrade { format: FORMAT });
    state.apply(&submit(build));
    state
}

fn complete(id: TaskId, task: &Task, token: u64) -> Command {
    Command::Complete {
        task: id,
        token,
        outcome: Box::new(testing::outcome(task)),
        at_ms: 2,
    }
}

#[test]
fn recorded_ids_tokens_and_quarantines_are_not_derived_again() {
    let build = testing::stored();
    let task = testing::tasks(&build).remove(0);
    let mut state = upgraded(&build);
    // Another release has other versions, and gives up sooner.
    let (id, token) = (task.id_at(77), 41);
    let mut replay = |command, decision| {
        let decision = Some(decision);
        state.replay(&Logged { command, decision })
    };
    let leased = replay(lease(&build, &task, "w"), Decision::Lease { task: id, token });
    assert_eq!(leased, [Effect::Leased { task: id, token }]);
    let failure = Failure::new(FailureClass::Preempted, "");
    let failed = Command::Fail {
        task: id,
        token,
        failure,
        at_ms: 1,
    };
    assert_eq!(
        replay(failed, Decision::Fail { quarantines: true }),
        [Effect::Quarantined { task: id }]
    );
    // It also accepts an outcome that this release would refuse.
    let other = testing::tasks(&build)
        .into_iter()
        .find(|other| !task.accepts(&testing::outcome(other)));
    let done = replay(complete(id, &other.unwrap(), token), Decision::Plain);
    assert_eq!(done, [Effect::Committed { task: id }]);
}

#[test]
fn a_build_that_is_submitted_again_becomes_the_latest_and_gets_its_own_limit_back() {
    let mut build = testing::stored();
    let asked = testing::confirmation(&build);
    build.confirm = Some(asked.clone());
    let other = Build {
        threads: build.threads + 1,
        ..build.clone()
    };
    let mut state = upgraded(&build);
    state.apply(&submit(&other));
    let mut looser = asked.clone();
    looser.lose = 0.4;
    state.apply(&Command::Amend {
        build: build.id(),
        amendment: Amendment::Confirm(looser).into(),
        at_ms: 1,
    });
    // An entry of an earlier release keeps its meaning.
    state.replay(&Logged {
        command: submit(&build),
        decision: Some(Decision::Submit { build: build.id() }),
    });
    assert_eq!(
        state.search(&build.id()).unwrap().confirmation().unwrap().lose,
        0.4
    );

    for own in [&build, &other, &build] {
        state.apply(&submit(own));
        let (id, latest) = state.builds_as_asked().pop().unwrap();
        assert_eq!(
            (id, latest.build.search().unwrap().confirmation()),
            (&own.id(), Some(&asked))
        );
    }
    assert_eq!(state.search(&build.id()).unwrap().amendments.len(), 2);
}

#[test]
fn named_formats_stay_when_a_build_is_submitted_again_with_the_same_limits() {
    let mut build = testing::stored();
    let mut asked = testing::confirmation(&build);
    asked.formats.clear();
    build.confirm = Some(asked.clone());
    let fresh = build.clone();
    // Only releases from 0.4.0 on read this. Earlier builds keep any confirmation with the same limits.
    build.amend(&Amendment::Hardware {
        class: "another".into(),
        anew: false,
    });
    let mut latest = asked.clone();
    latest.trainings += 1;
    build.amend(&Amendment::Confirm(latest.clone()));
    assert_eq!(build.confirmation_again(&fresh).as_ref(), Some(&asked));
    latest.formats = vec!["1x1-b8-k4-q50".parse().unwrap()];
    build.amend(&Amendment::Confirm(latest.clone()));
    assert_eq!(build.confirmation_again(&fresh), None);
    latest.lose = 0.4;
    build.amend(&Amendment::Confirm(latest));
    assert_eq!(build.confirmation_again(&fresh), Some(asked));
}

#[test]
fn an_answer_is_stored_only_once_every_peer_can_read_it() {
    let (mut state, build) = (State::default(), testing::build());
    state.apply(&Command::Upgrade {
        format: PREVIOUS_FORMAT,
    });
    state.apply(&submit(&build));
    let seal = Command::Seal {
        build: build.id(),
        answer: StoredAnswer::default(),
    };
    assert!(matches!(state.apply(&seal)[..], [Effect::Refused { .. }]));
    assert_eq!(state.builds()[&build.id()].answer, None);
    state.apply(&Command::Upgrade { format: FORMAT });
    assert_eq!(state.apply(&seal), [Effect::Sealed]);
}

#[test]
fn only_more_searching_or_other_weights_break_a_seal() {
    let build = testing::build();
    let (id, mut sealed) = (build.id(), upgraded(&build));
    run(&mut sealed, &build);
    let plan = sealed.plan(&id).unwrap();
    sealed.apply(&Command::Seal {
        build: id.clone(),
        answer: StoredAnswer::of(&build, &plan).unwrap(),
    });
    let is_sealed = |state: &State| state.builds()[&id].answer.as_ref().unwrap().is_sealed();
    let deploy = Amendment::Deploy {
        format: plan.feasible[0],
        test: 0,
        train: None,
    };
    let confirm = Amendment::Confirm(testing::confirmation(&build));
    for (amendment, stays) in [(deploy, true), (confirm, false)] {
        let mut state = sealed.clone();
        state.apply(&Command::Amend {
            build: id.clone(),
            amendment: amendment.into(),
            at_ms: 1,
        });
        assert_eq!(
            (is_sealed(&state), state.plan(&id).unwrap().complete),
            (stays, false)
        );
    }

    let link = plan
        .tasks
        .iter()
        .find(|planned| planned.stage == Stage::Chain)
        .unwrap();
    for are_equal in [true, false] {
        let mut state = sealed.clone();
        state.apply(&Command::Redo {
            build: id.clone(),
            tasks: vec![link.id],
        });
        assert!(is_sealed(&state) && !state.plan(&id).unwrap().complete);
        let [Effect::Leased { task, token }] = state.apply(&lease(&build, &link.task, "w"))[..] else {
            panic!("the lost training cannot be leased");
        };
        let mut trained = sealed.trained(&task).unwrap().clone();
        trained.weights.key = "repaired".into();
        if !are_equal {
            trained.weights.digest = build.dataset;
        }
        state.apply(&Command::Complete {
            task,
            token,
            outcome: Outcome::Train(trained).into(),
            at_ms: 2,
        });
        assert_eq!(is_sealed(&state), are_equal);
        assert_eq!(
            state.plan(&id).unwrap().answer(&build).chain[0].weights,
            "repaired"
        );
    }
}

/// Does ready tasks until none is left, and returns their ids in order.
fn run(state: &mut State, build: &Build) -> Vec<TaskId> {
    let mut done = Vec::new();
    while let Some(next) = plan(build, state)
        .tasks
        .into_iter()
        .find(|next| next.status == Readiness::Ready)
    {
        let [Effect::Leased { task, token }] = state.apply(&lease(build, &next.task, "w"))[..] else {
            panic!("{} cannot be leased", next.task);
        };
        assert_eq!(
            state.apply(&complete(task, &next.task, token)),
            [Effect::Committed { task }]
        );
        done.push(task);
    }
    done
}

#[test]
fn a_lost_result_counts_until_it_is_replaced_and_keeps_its_place() {
    let build = testing::stored();
    let mut state = upgraded(&build);
    run(&mut state, &build);
    state.apply(&finish(&build, Ending::Done));
    let before = plan(&build, &state);
    let child = before
        .tasks
        .iter()
        .find(|planned| planned.task.parent().is_some())
        .unwrap();
    let parent = child.task.parent().unwrap();
    let (ended, token) = (
        state.ended(&child.id).cloned(),
        state.tasks()[&child.id].committed.unwrap(),
    );
    let redo = Command::Redo {
        build: build.id(),
        tasks: vec![child.id, parent],
    };
    state.apply(&redo);
    state.check();
    assert_eq!(state.builds()[&build.id()].phase, BuildPhase::Running);
    assert_eq!(plan(&build, &state).findings, before.findings);
    let repeated = state.apply(&complete(child.id, &child.task, token));
    assert_eq!(repeated, [Effect::AlreadyCommitted { task: child.id }]);

    assert_eq!(run(&mut state, &build), [parent, child.id]);
    assert_eq!(
        (plan(&build, &state), state.ended(&child.id).cloned()),
        (before.clone(), ended)
    );

    // If it cannot be done again, the result stays.
    state.apply(&Command::Redo {
        build: build.id(),
        tasks: vec![child.id],
    });
    state.apply(&lease(&build, &child.task, "w"));
    let token = *state.tokens().end();
    state.apply(&fail(
        &child.task,
        token,
        Failure::new(FailureClass::Numeric, ""),
        3,
    ));
    state.check();
    assert_eq!(plan(&build, &state), before);
}
