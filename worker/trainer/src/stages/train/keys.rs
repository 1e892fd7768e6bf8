//! Keys that the attempts of a training write: all under `tasks/<task>/attempt-<token>/`.
//!
//! ```text
//!     checkpoint-<epoch>.safetensors           between two epochs
//!     checkpoint-<epoch>-<step>.safetensors    this many steps into the next epoch
//!     weights-<BLAKE3 of the object>.safetensors
//!     state-<BLAKE3 of the object>.safetensors    the end of a leg, from which another training can continue
//! ```
//!
//! The names of weights and states contain their digest, so listing the keys shows what exists without reading any
//! objects.

use imgcalc_data::attempts::{self, CHECKPOINT};
use imgcalc_engine::Position;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::TaskId;

const END: &str = ".safetensors";

pub(super) use attempts::folder;

pub(super) fn checkpoint(task: TaskId, token: u64, position: Position) -> String {
    let name = match position {
        Position { epoch, step: 0 } => format!("{CHECKPOINT}{epoch}{END}"),
        Position { epoch, step } => format!("{CHECKPOINT}{epoch}-{step}{END}"),
    };
    attempts::key(task, token, &name)
}

/// Key of the weights at the end of a training.
pub(super) fn weights(task: TaskId, token: u64, digest: &Digest) -> String {
    attempts::key(task, token, &format!("weights-{digest}{END}"))
}

/// Key of the state at the end of a leg.
pub(super) fn state(task: TaskId, token: u64, digest: &Digest) -> String {
    attempts::key(task, token, &format!("state-{digest}{END}"))
}

/// The position of a checkpoint and the attempt that wrote it. `None` if the key is not a checkpoint of the
/// task.
pub(super) fn position_and_token(task: TaskId, key: &str) -> Option<(Position, u64)> {
    let (of, token, name) = attempts::parse(key)?;
    let numbers = name.strip_prefix(CHECKPOINT)?.strip_suffix(END)?;
    if of != task {
        return None;
    }
    let (epoch, step) = match numbers.split_once('-') {
        Some((epoch, step)) => (epoch, step.parse().ok()?),
        None => (numbers, 0),
    };
    let epoch = epoch.parse().ok()?;
    Some((Position { epoch, step }, token))
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_data::Base;
    use imgcalc_worker::stages::tidy;

    #[test]
    fn position_and_token_are_read_back_from_a_key() {
        let task = TaskId(Digest::of(b"task"));
        for (epoch, step) in [(3, 0), (0, 7), (12, 345)] {
            let position = Position { epoch, step };
            let key = checkpoint(task, 9, position);
            assert_eq!(position_and_token(task, &key), Some((position, 9)), "{key}");
            assert_eq!(position_and_token(TaskId(Digest::of(b"other")), &key), None);
        }
        for key in [weights, state].map(|key| key(task, 9, &Digest::of(b"w"))) {
            assert!(position_and_token(task, &key).is_none(), "{key}");
        }
        for odd in [
            "checkpoint-x",
            "checkpoint-1-",
            "checkpoint--1",
            "checkpoint-1-2-3",
            "notes",
        ] {
            let key = format!("{}/attempt-1/{odd}{END}", folder(task));
            assert!(position_and_token(task, &key).is_none(), "{key}");
        }
    }

    #[test]
    fn after_a_commit_only_checkpoints_are_deleted() {
        let base = Base::open("memory://").unwrap();
        let task = TaskId(Digest::of(b"task"));
        let position = |epoch, step| Position { epoch, step };
        let stay = [
            weights(task, 1, &Digest::of(b"1")),
            weights(task, 2, &Digest::of(b"2")),
            state(task, 2, &Digest::of(b"2")),
            weights(TaskId(Digest::of(b"other")), 1, &Digest::of(b"1")),
            checkpoint(TaskId(Digest::of(b"other")), 1, position(3, 0)),
            checkpoint(task, 1 << 40, position(3, 4)),
            format!("{}/attempt-1/notes", folder(task)),
        ];
        let go = [
            checkpoint(task, 1, position(3, 0)),
            checkpoint(task, 2, position(3, 4)),
        ];
        for key in stay.iter().chain(&go) {
            base.put(key, b"x".to_vec()).unwrap();
        }
        assert_eq!(tidy(&base, task, 2).unwrap(), 2);
        assert!(stay.iter().all(|key| base.exists(key).unwrap()));
        assert!(go.iter().all(|key| !base.exists(key).unwrap()));
    }
}
