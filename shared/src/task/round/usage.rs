//! The devices that have answered images, and what their lanes have spent their time on.

use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;

/// The most devices that are listed as left out.
const LEFT_OUT_MAX: usize = 16;
/// The most characters of a reason.
const REASON_MAX: usize = 400;

/// Its size does not grow with the number of images or of workers, and the order in which parts are added does not matter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Usage {
    /// The numbers of the GPUs, as each worker counts its own. `None` is the CPU.
    pub devices: BTreeSet<Option<u8>>,
    left_out: Vec<LeftOut>,
    /// The smallest batch that a shortage of memory has led to.
    pub halved_batch: Option<usize>,
    /// The elapsed time in which lanes have waited for files and columns.
    pub reading: Duration,
    /// The elapsed time in which they have worked outside the nets, which is mostly decoding.
    pub decoding: Duration,
    /// The elapsed time in which they have run nets, or waited for a GPU.
    pub nets: Duration,
}

/// A GPU that gets no images.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LeftOut {
    /// The host name.
    pub machine: String,
    /// Its number, as its worker counts.
    pub gpu: u8,
    /// ONNX Runtime's message.
    pub reason: String,
}

impl Usage {
    /// Sorted by machine and number. Only the first 16 are kept.
    pub fn left_out(&self) -> &[LeftOut] {
        &self.left_out
    }

    /// Lists a GPU as left out. Each is listed once.
    pub fn leave_out(&mut self, mut left_out: LeftOut) {
        left_out.reason = left_out.reason.chars().take(REASON_MAX).collect();
        self.left_out.push(left_out);
        self.left_out.sort();
        self.left_out
            .dedup_by(|later, earlier| (&later.machine, later.gpu) == (&earlier.machine, earlier.gpu));
        self.left_out.truncate(LEFT_OUT_MAX);
    }

    /// Adds the usage of further images.
    pub fn add(&mut self, more: Usage) {
        self.devices.extend(more.devices);
        for left_out in more.left_out {
            self.leave_out(left_out);
        }
        self.halved_batch = self.halved_batch.into_iter().chain(more.halved_batch).min();
        self.reading = self.reading.saturating_add(more.reading);
        self.decoding = self.decoding.saturating_add(more.decoding);
        self.nets = self.nets.saturating_add(more.nets);
    }

    pub(super) fn is_empty(&self) -> bool {
        *self == Usage::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usage_of_many_workers_stays_small_in_any_order() {
        let of_worker = |worker: usize| {
            let mut usage = Usage {
                devices: [Some(worker as u8 % 8)].into(),
                halved_batch: [None, Some(16), Some(8)][worker % 3],
                nets: Duration::from_secs(1),
                ..Usage::default()
            };
            usage.leave_out(LeftOut {
                machine: format!("node-{}", worker / 2),
                gpu: 3,
                reason: format!("{worker} {}", "ü".repeat(500)),
            });
            usage
        };
        let mut rising = Usage::default();
        let mut falling = Usage::default();
        for worker in 0..200 {
            rising.add(of_worker(worker));
            falling.add(of_worker(199 - worker));
        }
        assert_eq!(rising, falling);
        assert_eq!((rising.halved_batch, rising.nets.as_secs()), (Some(8), 200));
        assert_eq!((rising.devices.len(), rising.left_out().len()), (8, 16));
        assert!(serde_json::to_vec(&rising).unwrap().len() < 16_000);
    }
}
