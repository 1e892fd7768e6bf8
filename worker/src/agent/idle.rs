//! How long the workers of one process have been without a task. They leave together: their machine is paid for as long as
//! any of them is busy, so the others may as well stay available.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// Clones share the clock.
#[derive(Clone, Debug)]
pub(super) struct IdleClock(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    busy: usize,
    /// When the process started, or a worker last finished a task.
    since: Instant,
}

/// Stops the clock until it is dropped.
pub(super) struct Busy(IdleClock);

impl IdleClock {
    pub(super) fn new() -> IdleClock {
        let since = Instant::now();
        IdleClock(Arc::new(Mutex::new(State { busy: 0, since })))
    }

    pub(super) fn busy(&self) -> Busy {
        self.state().busy += 1;
        Busy(self.clone())
    }

    /// Zero while any worker is busy.
    pub(super) fn elapsed(&self) -> Duration {
        let state = self.state();
        match state.busy {
            0 => state.since.elapsed(),
            _ => Duration::ZERO,
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        let mut state = self.0.state();
        state.busy -= 1;
        state.since = Instant::now();
    }
}
