//! Attempts that run side by side on one GPU. At every moment, each pays an equal share, so together they pay for the worker once.

use super::{Attempt, State};
use imgcalc_shared::task::TaskId;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Sharing {
    /// The tasks of the other attempts, as long as those run.
    beside: Vec<TaskId>,
    /// When that list last changed, in milliseconds since 1970.
    since_ms: u64,
    /// What the others have paid for until then, in milliseconds.
    paid_ms: u64,
}

impl Sharing {
    /// `None` for an attempt that begins alone.
    pub(super) fn new(beside: &[TaskId], since_ms: u64) -> Option<Sharing> {
        (!beside.is_empty()).then(|| Sharing {
            beside: beside.into(),
            since_ms,
            paid_ms: 0,
        })
    }
}

impl Attempt {
    /// The part of its time until then that other attempts pay for, in milliseconds.
    pub(super) fn shared_ms(&self, until_ms: u64) -> u64 {
        let Some(Sharing {
            beside,
            since_ms,
            paid_ms,
        }) = &self.sharing
        else {
            return 0;
        };
        let others = beside.len() as u64;
        match until_ms.checked_sub(*since_ms) {
            Some(ms) => paid_ms + ms * others / (others + 1),
            // A lost attempt counts until its last sign of life, which may precede the end of another.
            None => {
                paid_ms * until_ms.saturating_sub(self.started_at_ms)
                    / since_ms.saturating_sub(self.started_at_ms).max(1)
            }
        }
    }

    /// The time of its worker that it pays for until then, in milliseconds.
    pub fn own_ms(&self, until_ms: u64) -> u64 {
        until_ms
            .saturating_sub(self.started_at_ms)
            .saturating_sub(self.shared_ms(until_ms))
    }

    /// The same with the time of the workers that lend it their GPUs.
    pub fn charged_ms(&self, until_ms: u64) -> u64 {
        self.own_ms(until_ms) * (1 + self.lenders.len() as u64)
    }
}

impl State {
    /// Changes the list of each attempt that runs beside the latest one at this task.
    pub(super) fn tell_neighbours(&mut self, task: &TaskId, at_ms: u64, change: impl Fn(&mut Vec<TaskId>)) {
        let sharing = self
            .tasks
            .get(task)
            .and_then(|record| record.attempts.last()?.sharing.as_ref());
        for other in sharing.map(|sharing| sharing.beside.clone()).unwrap_or_default() {
            let running = self
                .tasks
                .get_mut(&other)
                .filter(|record| record.lease().is_some());
            let Some(attempt) = running.and_then(|record| Arc::make_mut(record).attempts.last_mut()) else {
                continue;
            };
            let since_ms = attempt
                .sharing
                .as_ref()
                .map_or(at_ms, |sharing| sharing.since_ms.max(at_ms));
            let paid_ms = attempt.shared_ms(since_ms);
            let mut beside = attempt
                .sharing
                .take()
                .map(|sharing| sharing.beside)
                .unwrap_or_default();
            change(&mut beside);
            attempt.sharing = Some(Sharing {
                beside,
                since_ms,
                paid_ms,
            });
        }
    }
}
