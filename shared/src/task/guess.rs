//! Made-up outcomes. `imgcalc plan` uses them to rehearse a build; tests and benchmarks use them to avoid real work.

use crate::dataset::ObjectRef;
use crate::format::Format;
use crate::profile::{Access, AccessProfile, Timing};

/// The numbers from which every kind of task makes up an outcome.
pub struct Guess<'a> {
    /// Accuracy of every training, 0 to 1.
    pub accuracy: f64,
    /// Time in µs to process an input with this many values. For reading, decoding and transfer the argument is 0.
    pub time_us: &'a dyn Fn(usize) -> f64,
    /// Size in bytes of an image in a format, or of a baseline's file if the format is `None`.
    pub bytes: &'a dyn Fn(Option<Format>) -> f64,
    /// Stands in for every object that an outcome refers to.
    pub object: ObjectRef,
}

impl Guess<'_> {
    pub(super) fn timing(&self, values: usize) -> Timing {
        let us = (self.time_us)(values);
        Timing {
            median_us: us,
            p95_us: us,
            repeats: 1,
            disturbance: 0.0,
            watts: None,
        }
    }

    pub(super) fn access(&self, format: Option<Format>) -> AccessProfile {
        let timing = self.timing(0);
        let access = Access {
            read: timing,
            decode: timing,
            transfer: timing,
            bytes: (self.bytes)(format),
        };
        AccessProfile {
            batch: access,
            single: access,
        }
    }
}
