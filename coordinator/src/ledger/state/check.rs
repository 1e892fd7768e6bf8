//! Invariants of the state machine.

use super::{State, TaskState};
use imgcalc_planning::build::Build;
use std::collections::BTreeSet;

impl State {
    /// Checks the invariants that hold between any two commands; tests call it after every command.
    ///
    /// # Panics
    /// If an invariant is violated.
    pub fn check(&self) {
        let mut tokens = BTreeSet::new();
        for (_, build) in self.searches() {
            let mut bare = Build {
                amendments: Vec::new(),
                ..build.clone()
            };
            for amendment in &build.amendments {
                assert_eq!(bare.unfit(amendment), None, "an amendment fits its build");
                assert!(
                    bare.amend(amendment),
                    "each amendment asks for more than the previous ones"
                );
            }
        }
        let mut order = BTreeSet::new();
        for (id, record) in &self.tasks {
            let is_its_id = |version| record.task.id_at(version) == *id;
            assert!(
                *id == record.task.id() || (1..100).any(is_its_id),
                "a task is filed under one of its own ids"
            );
            assert!(
                record.lost.is_none() || record.ended().is_none(),
                "a task whose result is lost runs again"
            );
            for attempt in &record.attempts {
                assert!(tokens.insert(attempt.token), "a token belongs to one attempt");
            }
            match &record.state {
                TaskState::Open => {}
                TaskState::Leased => {
                    let last = record.attempts.last().expect("a leased task has an attempt");
                    assert!(last.failure.is_none(), "the last attempt holds the task");
                }
                TaskState::Ended(ended) => {
                    assert!(order.insert(ended.order), "no two tasks have the same order");
                    let answers = |outcome| record.task.accepts(outcome);
                    assert!(
                        ended.outcome.as_ref().is_none_or(answers),
                        "a result matches its task"
                    );
                }
            }
        }
        assert!(
            tokens.iter().all(|token| *token <= self.token),
            "no token is out of range"
        );
        assert!(
            order.iter().all(|order| *order <= self.ended),
            "no order is out of range"
        );
    }
}
