//! Stores the answers of searches, and migrates those that an earlier release has left without one.

use super::core::Core;
use crate::ledger::{BuildPhase, Command, Effect};
use imgcalc_planning::build::BuildId;
use imgcalc_planning::plan::{Plan, Stage};
use imgcalc_planning::stored::StoredAnswer;

/// A migration takes as long as a plan, and the leader must send its heartbeats in between.
const MIGRATIONS_PER_TURN: usize = 4;

impl Core {
    /// Stores a search's answer or its best net, if the plan has a newer one.
    pub(super) fn store_answer(&mut self, id: &BuildId, plan: &Plan) {
        let state = &self.state.builds()[id];
        let stored = state.answer.as_ref().zip(state.build.search());
        if stored.is_some_and(|(answer, build)| answer.is_behind(build, plan)) {
            self.seal(id, plan);
        }
    }

    /// Migrates a few searches, until none is left.
    pub(super) fn migrate_some(&mut self) {
        if !self.state.keeps_answers() {
            return;
        }
        let all = || self.state.searches().map(|(id, _)| id.clone()).collect();
        let left = self.unmigrated.get_or_insert_with(all);
        for id in left.split_off(left.len().saturating_sub(MIGRATIONS_PER_TURN)) {
            self.migrate(&id);
        }
    }

    /// Gives a search of an earlier release its stored answer. If it is unfinished, today's planner continues it from then on.
    pub(super) fn migrate(&mut self, id: &BuildId) {
        let state = self.state.builds().get(id);
        let Some(state) = state.filter(|state| state.answer.is_none() && self.state.keeps_answers()) else {
            return;
        };
        let Some(plan) = self.state.plan(id) else { return };
        let mut open = plan.tasks.iter().filter(|planned| !planned.has_ended());
        let only_delivers = open.all(|planned| matches!(planned.stage, Stage::Columns | Stage::Final))
            && plan.progress(Stage::Final).1 > 0;
        // Such a search has found its answer, which only its own planner can give until the plan is complete.
        if plan.complete || !(only_delivers || matches!(state.phase, BuildPhase::Ended { .. })) {
            self.seal(id, &plan);
            self.agendas.remove(id);
        }
    }

    fn seal(&mut self, id: &BuildId, plan: &Plan) {
        let Some(build) = self.state.search(id) else {
            return;
        };
        let effect = match StoredAnswer::of(build, plan) {
            Ok(answer) => self.propose(Command::Seal {
                build: id.clone(),
                answer,
            }),
            Err(error) => Effect::Refused {
                reason: error.to_string(),
            },
        };
        if let Effect::Refused { reason } = effect {
            let words =
                format!("its answer cannot be stored, and is derived from its results instead: {reason}");
            self.logbook.write(id, "coordinator", &words);
        }
    }
}
