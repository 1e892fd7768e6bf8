//! The checkpoints of one training: each attempt stores its own, and all later attempts find them.

use super::keys;
use imgcalc_data::{Base, attempts};
use imgcalc_engine::{EngineError, Position};
use imgcalc_shared::task::{Failure, FailureClass, TaskId};
use imgcalc_worker::stages::Cadence;
use std::time::{Duration, Instant};

/// Number of checkpoints that an attempt keeps: the last one, and the one before it in case the last is
/// damaged.
const KEPT: usize = 2;

/// Whether a checkpoint is due at `position` if the previous one was written this long ago.
fn is_due(cadence: Cadence, position: Position, old: Duration) -> bool {
    match position.step {
        0 => old >= cadence.min,
        _ => old >= cadence.max.max(cadence.min),
    }
}

/// Writes and finds checkpoints.
#[derive(Debug)]
pub(in crate::stages) struct Checkpoints {
    base: Base,
    pub(super) task: TaskId,
    token: u64,
    cadence: Cadence,
    last: Instant,
    written: Vec<String>,
    /// Checkpoints of earlier attempts. Kept until this attempt has [`KEPT`] of its own.
    inherited: Vec<String>,
}

impl Checkpoints {
    pub(in crate::stages) fn new(base: Base, task: TaskId, token: u64, cadence: Cadence) -> Self {
        Checkpoints {
            base,
            task,
            token,
            cadence,
            last: Instant::now(),
            written: Vec::new(),
            inherited: Vec::new(),
        }
    }

    pub(in crate::stages) fn is_due(&self, position: Position) -> bool {
        is_due(self.cadence, position, self.last.elapsed())
    }

    pub(in crate::stages) fn write(&mut self, position: Position, bytes: Vec<u8>) -> Result<(), Failure> {
        let key = keys::checkpoint(self.task, self.token, position);
        let begin = Instant::now();
        let stored = self.base.put(&key, bytes)?;
        tracing::debug!(
            object = key,
            bytes = stored.bytes,
            seconds = begin.elapsed().as_secs_f32(),
            "checkpoint"
        );
        self.inherited.retain(|inherited| *inherited != key);
        self.written.push(key);
        self.last = Instant::now();
        if self.written.len() > KEPT {
            let oldest = self.written.remove(0);
            self.delete(&oldest);
        }
        if self.written.len() == KEPT {
            // This attempt has continued from the best of them, or none was usable.
            for key in std::mem::take(&mut self.inherited) {
                self.delete(&key);
            }
        }
        Ok(())
    }

    /// All checkpoints of the task, from all attempts.
    pub(in crate::stages) fn furthest_first(&mut self) -> Result<Found, Failure> {
        let listed = self.base.list(&keys::folder(self.task))?;
        let mut found: Vec<((Position, u64), String)> = listed
            .into_iter()
            .filter_map(|(key, _)| Some((keys::position_and_token(self.task, &key)?, key)))
            .collect();
        found.sort();
        // Another ledger may still continue from its own checkpoints.
        let own = found
            .iter()
            .filter(|((_, token), _)| attempts::are_of_one_ledger(*token, self.token));
        self.inherited = own.map(|(_, key)| key.clone()).collect();
        // If memory runs out, the attempt starts again and finds its own checkpoints here.
        self.written.clear();
        let keys: Vec<String> = found.into_iter().rev().map(|(_, key)| key).collect();
        Ok(Found {
            base: self.base.clone(),
            keys,
        })
    }

    fn delete(&self, key: &str) {
        if let Err(failure) = self.base.delete(key) {
            tracing::info!(object = key, "cannot delete a checkpoint: {}", failure.message);
        }
    }
}

/// The checkpoints of a task. The furthest comes first; ties go to the later attempt.
#[derive(Debug)]
pub(in crate::stages) struct Found {
    base: Base,
    keys: Vec<String>,
}

impl Found {
    /// Passes each checkpoint to `run` in turn until one is intact, and returns its result, or `None`
    /// if there is no such checkpoint. Fails if the base is not responding or a newer release wrote the checkpoint,
    /// because neither is a reason to start over.
    pub(in crate::stages) fn resume<T>(
        self,
        mut run: impl FnMut(&[u8]) -> Result<T, EngineError>,
    ) -> Result<Option<T>, Failure> {
        for key in &self.keys {
            let reason = match self.base.get(key) {
                Ok(bytes) => {
                    tracing::info!(object = key, "continuing from a checkpoint");
                    match run(&bytes) {
                        Err(EngineError::BadCheckpoint(reason)) => reason,
                        result => return Ok(Some(result?)),
                    }
                }
                Err(failure) if failure.class == FailureClass::Storage => return Err(failure),
                Err(failure) => failure.message,
            };
            tracing::warn!(object = key, "cannot continue from a checkpoint: {reason}");
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::digest::Digest;

    fn checkpoints(base: &Base, token: u64) -> Checkpoints {
        let cadence = Cadence {
            min: Duration::ZERO,
            max: Duration::ZERO,
        };
        Checkpoints::new(base.clone(), TaskId(Digest::of(b"task")), token, cadence)
    }

    fn position(epoch: u32, step: u64) -> Position {
        Position { epoch, step }
    }

    fn ends(found: Found) -> Vec<String> {
        let end = |key: String| key.split_once("/attempt-").unwrap().1.replace(".safetensors", "");
        found.keys.into_iter().map(end).collect()
    }

    #[test]
    fn the_furthest_checkpoint_comes_first_and_is_deleted_once_a_later_attempt_has_two() {
        let base = Base::open("memory://").unwrap();
        let mut first = checkpoints(&base, 3);
        for (epoch, step) in [(8, 0), (9, 0), (9, 11), (10, 0)] {
            first.write(position(epoch, step), b"x".to_vec()).unwrap();
        }
        let odd = format!("{}/attempt-3/checkpoint-x.safetensors", keys::folder(first.task));
        base.put(&odd, b"w".to_vec()).unwrap();
        checkpoints(&base, 11)
            .write(position(9, 11), b"x".to_vec())
            .unwrap();

        let mut third = checkpoints(&base, 12);
        // An attempt keeps two checkpoints of its own.
        let all = ends(third.furthest_first().unwrap());
        assert_eq!(
            all,
            ["3/checkpoint-10", "11/checkpoint-9-11", "3/checkpoint-9-11"]
        );
        third.write(position(10, 2), b"x".to_vec()).unwrap();
        let all = ends(checkpoints(&base, 13).furthest_first().unwrap());
        assert_eq!(all[..2], ["12/checkpoint-10-2", "3/checkpoint-10"]);
        assert_eq!(all.len(), 4);
        third.write(position(11, 0), b"x".to_vec()).unwrap();
        let all = ends(checkpoints(&base, 13).furthest_first().unwrap());
        assert_eq!(all, ["12/checkpoint-11", "12/checkpoint-10-2"]);
        assert!(base.exists(&odd).unwrap());
    }

    #[test]
    fn short_epochs_share_a_checkpoint_and_a_long_one_gets_several() {
        let seconds = Duration::from_secs;
        let cadence = Cadence {
            min: seconds(10),
            max: seconds(60),
        };
        let (end, middle) = (position(3, 0), position(3, 1));
        assert!(!is_due(cadence, end, seconds(9)) && is_due(cadence, end, seconds(10)));
        assert!(!is_due(cadence, middle, seconds(59)) && is_due(cadence, middle, seconds(60)));
        // A large `min` also applies in the middle of an epoch.
        let rare = Cadence {
            min: seconds(600),
            ..cadence
        };
        assert!(!is_due(rare, middle, seconds(599)) && is_due(rare, middle, seconds(600)));
    }
}
