//! Runs the stages of a worker without an agent.

use imgcalc_data::Base;
use imgcalc_trainer::stages::{Cadence, Context, Observer, Progress};
use std::cell::Cell;
use std::time::Duration;

/// Observes a task, and stops it once it has checked for a stop a given number of times. A training writes a
/// checkpoint before it stops.
pub struct Stopper {
    pub times_asked: Cell<u32>,
    stop_after: u32,
    pub reports: u32,
}

impl Stopper {
    pub fn after(stop_after: u32) -> Stopper {
        Stopper {
            times_asked: Cell::new(0),
            stop_after,
            reports: 0,
        }
    }

    pub fn never() -> Stopper {
        Stopper::after(u32::MAX)
    }
}

impl Observer for Stopper {
    fn progress(&mut self, progress: &Progress) {
        assert!(progress.epoch <= progress.epochs);
        self.reports += 1;
    }

    fn should_stop(&self) -> bool {
        self.times_asked.set(self.times_asked.get() + 1);
        self.times_asked.get() > self.stop_after
    }

    fn wants_checkpoint(&self) -> bool {
        true
    }
}

/// A context with one thread. Trainings write a checkpoint only when they are stopped, and at the end.
pub fn context(base: &Base) -> Context {
    let never = Duration::from_secs(86_400);
    let cadence = Cadence {
        min: never,
        max: never,
    };
    Context::new(base.clone(), 1, cadence)
}
