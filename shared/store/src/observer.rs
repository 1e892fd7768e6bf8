//! Reports the progress of long operations, and stops them on request.

use imgcalc_shared::task::{Failure, FailureClass};

/// Progress of one step of a long operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// For example `importing images`.
    pub step: &'static str,
    /// Finished parts, including resumed ones.
    pub done: u64,
    /// Total number of parts in the step. It grows when an import replaces unusable images.
    pub all: u64,
    /// Parts that an earlier run had finished.
    pub resumed: u64,
}

/// Observes a long operation. `()` ignores the progress and never requests a stop.
pub trait Observer {
    /// Called at the start of a step and whenever parts of it are finished.
    fn progress(&self, _: Progress) {}

    /// Called between parts. A stopped operation fails as pre-empted; an import that is run again does not
    /// repeat the finished row groups.
    fn should_stop(&self) -> bool {
        false
    }
}

impl Observer for () {}

/// Counts the parts of a step and reports them to an observer.
pub struct Step<'a> {
    observer: &'a dyn Observer,
    progress: Progress,
}

impl<'a> Step<'a> {
    pub fn start(observer: &'a dyn Observer, step: &'static str, all: u64, resumed: u64) -> Step<'a> {
        let progress = Progress {
            step,
            done: resumed,
            all,
            resumed,
        };
        observer.progress(progress);
        Step { observer, progress }
    }

    pub fn add(&mut self, parts: u64) {
        self.progress.done += parts;
        self.observer.progress(self.progress);
    }

    /// Like `add`, for a step whose number of parts changes.
    pub fn reach(&mut self, done: u64, all: u64) {
        (self.progress.done, self.progress.all) = (done, all);
        self.observer.progress(self.progress);
    }

    /// Fails if the observer requests a stop.
    pub fn check(&self) -> Result<(), Failure> {
        match self.observer.should_stop() {
            true => Err(Failure::new(FailureClass::Preempted, "stopped on request")),
            false => Ok(()),
        }
    }
}
