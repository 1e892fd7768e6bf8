//! The device and the clock on which a cascade and its steps are timed.

use imgcalc_infer::Runtime;
use imgcalc_shared::task::Conditions;
use std::time::{Duration, Instant};

use super::Loaded;
use crate::hardware::cores;
use crate::stages::clocks::{Counters, cpu_time, wall_time};

pub(super) struct Bench {
    /// With one thread for each net.
    pub(super) runtime: Runtime,
    pub(super) clock: fn() -> Duration,
    /// See [`Conditions::decoders`].
    pub(super) decoders: Option<u16>,
    start: Instant,
    before: Counters,
}

impl Bench {
    pub(super) fn of(loaded: &Loaded) -> Bench {
        Bench::on(loaded.runtime.clone().with_threads(1), cores())
    }

    pub(super) fn on(runtime: Runtime, cores: u16) -> Bench {
        let has_gpu = runtime.has_gpu_batches();
        Bench {
            runtime,
            clock: if has_gpu { wall_time } else { cpu_time },
            decoders: has_gpu.then_some(cores),
            start: Instant::now(),
            before: Counters::now(),
        }
    }

    /// Those since it was made.
    pub(super) fn conditions(&self) -> Conditions {
        Conditions {
            decoders: self.decoders,
            disturbance: Counters::now().taken_since(&self.before, self.start.elapsed()),
        }
    }
}

pub(super) fn each_us(time: Duration, images: usize) -> f64 {
    1e6 * time.as_secs_f64() / images.max(1) as f64
}
