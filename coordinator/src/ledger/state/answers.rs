//! The stored answers of searches.

use super::{State, refused};
use crate::ledger::Effect;
use imgcalc_planning::build::{Build, BuildId};
use imgcalc_planning::migration;
use imgcalc_planning::plan::{Plan, Results};
use imgcalc_planning::stored::StoredAnswer;
use imgcalc_shared::task::TaskId;

/// The first format of the ledger that holds answers.
const FIRST_FORMAT: u32 = 8;

/// The tasks and the findings of a search. Everything that shows or continues one gets them here.
pub fn plan_of(build: &Build, answer: Option<&StoredAnswer>, results: &dyn Results) -> Plan {
    match answer {
        Some(answer) => answer.plan(build, results),
        None => migration::plan(build, results),
    }
}

impl State {
    /// See [`plan_of`]; `None` unless the build is a search.
    pub fn plan(&self, id: &BuildId) -> Option<Plan> {
        let state = self.builds.get(id)?;
        Some(plan_of(state.build.search()?, state.answer.as_ref(), self))
    }

    pub fn keeps_answers(&self) -> bool {
        self.format() >= FIRST_FORMAT
    }

    pub(super) fn seal(&mut self, id: &BuildId, answer: &StoredAnswer) -> Effect {
        let Some(state) = self.builds.get_mut(id) else {
            return refused(format!("there is no build {id}"));
        };
        state.answer = Some(answer.clone());
        Effect::Sealed
    }

    pub(super) fn break_seal(&mut self, id: &BuildId) {
        if let Some(answer) = self.builds.get_mut(id).and_then(|state| state.answer.as_mut()) {
            answer.break_seal();
        }
    }

    /// For a task that gets another result.
    pub(super) fn break_seals_on(&mut self, task: &TaskId) {
        let answers = self.builds.values_mut().filter_map(|state| state.answer.as_mut());
        answers
            .filter(|answer| answer.rests_on(task))
            .for_each(StoredAnswer::break_seal);
    }
}
