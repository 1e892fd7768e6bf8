//! Deletes the checkpoints of all attempts once the result of a training is committed. Until then they are kept,
//! because a lost result can be recovered from them.
//!
//! All weights are kept, and so are the states of legs, because a search may decide much later to continue from
//! one. A task has the same id in every ledger, and several ledgers may use one base: weights that belong to
//! a lost attempt in one ledger may belong to a result in another.

use super::keys;
use imgcalc_data::{Base, attempts};
use imgcalc_shared::task::{Failure, TaskId};

/// Deletes the checkpoints of all attempts at a committed task, given the token of one attempt. Checkpoints from
/// other ledgers are kept, because the task may still continue from them there. Returns the number of deleted
/// objects.
pub fn tidy(base: &Base, task: TaskId, token: u64) -> Result<usize, Failure> {
    let mut deleted = 0;
    for (key, _) in base.list(&keys::folder(task))? {
        let found = keys::position_and_token(task, &key);
        if found.is_some_and(|(_, other)| attempts::are_of_one_ledger(token, other)) {
            base.delete(&key)?;
            deleted += 1;
        }
    }
    Ok(deleted)
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_engine::Position;
    use imgcalc_shared::digest::Digest;

    #[test]
    fn after_a_commit_only_checkpoints_are_deleted() {
        let base = Base::open("memory://").unwrap();
        let task = TaskId(Digest::of(b"task"));
        let position = |epoch, step| Position { epoch, step };
        let stay = [
            keys::weights(task, 1, &Digest::of(b"1")),
            keys::weights(task, 2, &Digest::of(b"2")),
            keys::state(task, 2, &Digest::of(b"2")),
            keys::weights(TaskId(Digest::of(b"other")), 1, &Digest::of(b"1")),
            keys::checkpoint(TaskId(Digest::of(b"other")), 1, position(3, 0)),
            keys::checkpoint(task, 1 << 40, position(3, 4)),
            format!("{}/attempt-1/notes", keys::folder(task)),
        ];
        let go = [
            keys::checkpoint(task, 1, position(3, 0)),
            keys::checkpoint(task, 2, position(3, 4)),
        ];
        for key in stay.iter().chain(&go) {
            base.put(key, b"x".to_vec()).unwrap();
        }
        assert_eq!(tidy(&base, task, 2).unwrap(), 2);
        assert!(stay.iter().all(|key| base.exists(key).unwrap()));
        assert!(go.iter().all(|key| !base.exists(key).unwrap()));
    }
}
