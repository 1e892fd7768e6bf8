//! Commands for upgrades, repairs, moves and copies.

use super::{State, TaskState, refused};
use crate::ledger::Effect;
use imgcalc_planning::any_build::AnyBuild;
use imgcalc_planning::build::BuildId;
use imgcalc_planning::plan::Results;
use imgcalc_planning::versions::Raise;
use imgcalc_shared::task::TaskId;
use std::sync::Arc;

impl State {
    /// Where the tokens of a fork may start: above all tokens so far, and so far from them and from those of any other
    /// fork that workers see different ledgers in them.
    pub fn fork_after(&self, random: u64) -> u64 {
        self.token + (1 << 33) + (random >> 22)
    }

    /// The parts from which [`crate::ledger::Command::Restore`] puts this state together. The builds come last, so none
    /// is planned before all results are there.
    pub fn parts(&self) -> impl Iterator<Item = State> {
        let empty = || State {
            ended: self.ended,
            ..State::default()
        };
        let tasks = self.tasks.iter().map(move |(id, record)| State {
            tasks: [(*id, Arc::clone(record))].into(),
            ..empty()
        });
        // A sealed answer can take megabytes, and the length of an entry is limited.
        let builds = self.builds.iter().map(move |(id, build)| State {
            builds: [(id.clone(), build.clone())].into(),
            ..empty()
        });
        let worked = State {
            worked_ms: self.worked_ms.clone(),
            ..empty()
        };
        tasks.chain([worked]).chain(builds)
    }

    pub(super) fn upgrade(&mut self, format: u32) -> Effect {
        if format <= self.format() {
            return refused(format!("the ledger already has format {}", self.format()));
        }
        self.format = Some(format);
        Effect::Changed
    }

    pub(super) fn raise(&mut self, id: &BuildId, raise: &Raise) -> Effect {
        let Some(state) = self.builds.get_mut(id) else {
            return refused(format!("there is no build {id}"));
        };
        state.build.versions_mut().raise(raise.clone());
        Effect::Directed { build: id.clone() }
    }

    pub(super) fn redo(&mut self, build: &BuildId, tasks: &[TaskId]) -> Effect {
        if !self.builds.contains_key(build) {
            return refused(format!("there is no build {build}"));
        }
        for id in tasks {
            if !self.is_done(id) && !self.is_lost(id) {
                self.break_seals_on(id);
            }
            if let Some(record) = self.tasks.get_mut(id).map(Arc::make_mut)
                && let Some(ended) = record.ended().cloned()
            {
                // A quarantined task has no result to keep.
                record.lost = ended.outcome.is_some().then(|| Box::new(ended));
                record.state = TaskState::Open;
                record.forgiven = record.attempts.len();
            }
        }
        self.reopen(std::slice::from_ref(build));
        Effect::Changed
    }

    pub(super) fn relocate(&mut self, from: &str, to: &str) -> Effect {
        for state in self.builds.values_mut() {
            if let AnyBuild::Search(build) = &mut state.build
                && build.base == from
            {
                build.base = to.into();
            }
        }
        Effect::Changed
    }

    pub(super) fn fork(&mut self, tokens_after: u64) -> Effect {
        if tokens_after < self.token {
            return refused(format!("token {} has been issued already", self.token));
        }
        (self.tokens_after, self.token) = (tokens_after, tokens_after);
        Effect::Changed
    }

    pub(super) fn restore(&mut self, part: &State) -> Effect {
        self.ended = self.ended.max(part.ended);
        self.tasks.extend(part.tasks.clone());
        self.builds.extend(part.builds.clone());
        self.worked_ms.extend(part.worked_ms.clone());
        Effect::Changed
    }
}
