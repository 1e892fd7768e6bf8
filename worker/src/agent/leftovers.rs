//! Deletes the checkpoints of committed trainings from the base, in the background.

use crate::stages::tidy;
use imgcalc_data::Base;
use imgcalc_shared::task::{Failure, TaskId};
use std::time::Duration;
use tokio::task::JoinSet;

/// Time limit for the last deletions when the agent shuts down. Leftover checkpoints only cost space.
const LAST_LIMIT: Duration = Duration::from_secs(2);

/// Deletions in progress.
#[derive(Debug, Default)]
pub(super) struct Leftovers {
    running: JoinSet<()>,
}

impl Leftovers {
    /// Starts deleting the checkpoints of `task`, given the token of one of its attempts. A failure is only logged.
    pub(super) fn delete(&mut self, base: String, task: TaskId, token: u64) {
        while self.running.try_join_next().is_some() {}
        self.running.spawn_blocking(move || {
            let tidied: Result<usize, Failure> = Base::open(&base).and_then(|base| tidy(&base, task, token));
            match tidied {
                Ok(objects) => tracing::debug!(task = task.0.short(), objects, "checkpoints were deleted"),
                Err(failure) => tracing::info!(
                    task = task.0.short(),
                    "checkpoints could not be deleted: {}",
                    failure.message
                ),
            }
        });
    }

    /// Waits briefly for the deletions in progress.
    pub(super) async fn finish(mut self) {
        let all = async { while self.running.join_next().await.is_some() {} };
        let _ = tokio::time::timeout(LAST_LIMIT, all).await;
    }
}
