//! Repairs, moves, forks and restores.

use super::core::Core;
use super::request::LeaderError;
use crate::ledger::{Command, Effect, State};
use imgcalc_planning::build::BuildId;
use imgcalc_shared::task::{Failure, FailureClass, TaskId};

/// A change to the ledger that an operator asks for. Each may be repeated if its answer was lost.
#[derive(Clone, Debug)]
pub enum Maintenance {
    /// See [`Command::Redo`].
    Redo { build: BuildId, tasks: Vec<TaskId> },
    /// See [`Command::Relocate`].
    Relocate { from: String, to: String },
    /// See [`Command::Fork`].
    Fork,
    /// Loads a backup into a ledger that has no builds. The ledger then forks, because the original may still exist.
    Restore(Box<State>),
}

impl Core {
    pub(super) fn maintain(&mut self, job: Maintenance, random: u64, now_ms: u64) -> Result<(), LeaderError> {
        match job {
            Maintenance::Redo { build, tasks } => {
                let words = format!("tasks to be redone because weights are gone: {}", tasks.len());
                self.insist(Command::Redo {
                    build: build.clone(),
                    tasks,
                })?;
                self.logbook.write(&build, "coordinator", &words);
                Ok(())
            }
            Maintenance::Relocate { from, to } => self.insist(Command::Relocate { from, to }),
            Maintenance::Fork => self.insist(Command::Fork {
                tokens_after: self.state.fork_after(random),
            }),
            Maintenance::Restore(backup) => self.restore(&backup, random, now_ms),
        }
    }

    fn restore(&mut self, backup: &State, random: u64, now_ms: u64) -> Result<(), LeaderError> {
        let builds = self.state.builds();
        if !builds.is_empty() {
            let has_result = |id| self.state.tasks().get(id).is_some_and(|record| record.is_done());
            let mut results = backup.tasks().iter().filter(|(_, record)| record.is_done());
            if builds.keys().all(|id| backup.builds().contains_key(id))
                && results.all(|(id, _)| has_result(id))
            {
                // The same restore has got as far as the builds.
                let lacking = Vec::from_iter(
                    backup
                        .parts()
                        .filter(|part| part.builds().keys().any(|id| !builds.contains_key(id))),
                );
                return lacking
                    .into_iter()
                    .try_for_each(|part| self.insist(Command::Restore { part: part.into() }));
            }
            return Err(LeaderError::Refused(format!(
                "this ledger already has builds ({}); restore a backup to a new data directory or a new group",
                builds.len()
            )));
        }
        if backup.format() > self.state.format() {
            return Err(LeaderError::Refused(format!(
                "the backup has format {}, but not every coordinator reads it; upgrade them first",
                backup.format()
            )));
        }
        self.insist(Command::Fork {
            tokens_after: self.state.fork_after(random).max(backup.fork_after(random)),
        })?;
        // Imported profiles, or the parts of a restore that was interrupted.
        self.insist(Command::Remove {
            builds: Vec::new(),
            tasks: self.state.tasks().keys().copied().collect(),
            at_ms: now_ms,
        })?;
        for part in backup.parts() {
            let part = Box::new(part);
            self.insist(Command::Restore { part })?;
        }
        let leased = backup.tasks().iter();
        let leased = leased.filter_map(|(id, record)| Some((record.lease()?, *id)));
        let failure = Failure::new(FailureClass::Preempted, "the ledger was restored from a backup");
        self.fail_these(leased.collect(), &failure, now_ms);
        Ok(())
    }

    /// Proposes a command, and fails if it is refused.
    fn insist(&mut self, command: Command) -> Result<(), LeaderError> {
        match self.propose(command) {
            Effect::Refused { reason } => Err(LeaderError::Refused(reason)),
            _ => Ok(()),
        }
    }
}
