//! When checkpoints are written and deleted. Those of all attempts are kept until the result of a training is committed,
//! because a lost result can be recovered from them.
//!
//! All weights are kept, and so are the states of legs, because a search may decide much later to continue from
//! one. A task has the same id in every ledger, and several ledgers may use one base: weights that belong to
//! a lost attempt in one ledger may belong to a result in another.

use imgcalc_data::{Base, attempts};
use imgcalc_shared::task::{Failure, TaskId};
use std::time::Duration;

/// When a training writes a checkpoint. This depends on the work that could be lost, not on the number of
/// epochs: several short epochs share a checkpoint, and a long one gets several.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cadence {
    /// At the end of an epoch, if the previous checkpoint is at least this old.
    pub min: Duration,
    /// In the middle of an epoch, if the previous checkpoint is at least this old. A crash loses at most this
    /// much work, plus one step and one write.
    pub max: Duration,
}

/// Deletes the checkpoints of all attempts at a committed task, given the token of one attempt. Checkpoints from
/// other ledgers are kept, because the task may still continue from them there. Returns the number of deleted
/// objects.
pub fn tidy(base: &Base, task: TaskId, token: u64) -> Result<usize, Failure> {
    let mut deleted = 0;
    for (key, _) in base.list(&attempts::folder(task))? {
        let found =
            attempts::parse(&key).filter(|(of, _, name)| *of == task && attempts::is_checkpoint(name));
        if found.is_some_and(|(_, other, _)| attempts::are_of_one_ledger(token, other)) {
            base.delete(&key)?;
            deleted += 1;
        }
    }
    Ok(deleted)
}
