//! Reports about an attempt at a task: its progress, what it read, and the verdict on its outcome.

use serde::{Deserialize, Serialize};
use std::ops::{AddAssign, Sub};

/// Progress of a training.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Progress {
    /// Number of completed epochs.
    pub epoch: u32,
    /// Total number of epochs.
    pub epochs: u32,
    /// Number of completed steps in the current epoch.
    pub step: u64,
    /// Number of steps per epoch.
    pub steps: u64,
    /// Mean training loss of the current epoch; between epochs, that of the one just completed.
    pub loss: f64,
    /// Validation accuracy after the last completed epoch, 0 to 1. `None` during the first epoch.
    pub accuracy: Option<f64>,
    /// Training speed, excluding validation time.
    pub images_per_second: f64,
}

/// Cost of reading from a base.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Reads {
    /// Bytes that were needed: prefixes and whole objects, excluding any bytes read to locate them.
    pub bytes_needed: u64,
    /// Bytes that came from the base, over a network or from its disk.
    pub bytes_read: u64,
    /// Number of read requests: for data, for a length or for a listing. Retries by the store's client do not count.
    pub requests: u64,
    /// Bytes that a cache on the local disk provided instead of the base.
    pub bytes_cached: u64,
}

/// What slows an attempt or a build without making it fail.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Warnings {
    /// URL of a store that does not answer at present.
    pub silent_store: Option<String>,
    /// Why a model runs on the CPU of a worker that has a GPU.
    pub cpu_fallback: Option<String>,
}

/// The coordinator's reply to an outcome that a worker submits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The outcome is now in the ledger.
    Committed,
    /// The ledger already has an outcome for this task.
    AlreadyCommitted,
    /// The outcome was rejected for this reason.
    Refused(String),
}

impl Reads {
    fn with(self, other: Reads, combine: fn(u64, u64) -> u64) -> Reads {
        Reads {
            bytes_needed: combine(self.bytes_needed, other.bytes_needed),
            bytes_read: combine(self.bytes_read, other.bytes_read),
            requests: combine(self.requests, other.requests),
            bytes_cached: combine(self.bytes_cached, other.bytes_cached),
        }
    }
}

impl AddAssign for Reads {
    fn add_assign(&mut self, other: Reads) {
        // Workers report these numbers, so the sum must not overflow.
        *self = self.with(other, u64::saturating_add);
    }
}

impl Sub for Reads {
    type Output = Reads;

    /// Cost since an earlier reading of the same counters.
    fn sub(self, earlier: Reads) -> Reads {
        self.with(earlier, u64::saturating_sub)
    }
}
