//! Retried tasks and resumed builds.

use super::{finish, lease, submit};
use crate::ledger::{BuildPhase, Command, Effect, Ending, State};
use imgcalc_planning::testing;
use imgcalc_shared::task::{Failure, FailureClass};

#[test]
fn the_time_between_two_attempts_is_not_machine_time() {
    let (build, mut state) = (testing::stored(), State::default());
    let task = testing::tasks(&build).remove(0);
    let mut lease = lease(&build, &task, "w");
    state.apply(&submit(&build));
    state.apply(&lease);
    assert_eq!(state.last_ms(), 1);
    state.apply(&Command::Fail {
        task: task.id(),
        token: 1,
        failure: Failure::new(FailureClass::Preempted, ""),
        at_ms: 3,
    });
    assert_eq!(state.last_ms(), 3);
    if let Command::Lease { at_ms, .. } = &mut lease {
        *at_ms = 100;
    }
    state.apply(&lease);
    state.apply(&Command::Complete {
        task: task.id(),
        token: 2,
        outcome: Box::new(testing::outcome(&task)),
        at_ms: 101,
    });
    assert_eq!(state.last_ms(), 101);
    let ended = state.tasks()[&task.id()].ended().unwrap();
    let took = ended.took_for(&build.id()).unwrap();
    assert_eq!(took.spans, [(1, 3), (100, 101)]);
}

#[test]
fn a_build_whose_plan_has_grown_since_it_ended_can_continue() {
    let (build, mut state) = (testing::stored(), State::default());
    let again = Command::Retry {
        tasks: Vec::new(),
        builds: vec![build.id()],
        at_ms: 1,
    };
    state.apply(&submit(&build));
    assert!(state.apply(&again).is_empty(), "it is running");
    state.apply(&finish(&build, Ending::Done));
    assert_eq!(state.apply(&again), [Effect::Directed { build: build.id() }]);
    assert_eq!(state.builds()[&build.id()].phase, BuildPhase::Running);
}
