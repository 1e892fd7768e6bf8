//! Which tasks the workers of a pool can do.

use crate::scale::{Waiting, WorkerView};
use imgcalc_shared::profile::class_serves;

/// What all workers of a pool have in common.
#[derive(Clone)]
pub(super) struct Capabilities {
    pub(super) hardware: String,
    /// The only base that they use; `None` means any.
    pub(super) base: Option<String>,
}

impl Capabilities {
    /// `None` until the worker has registered with the current leader.
    pub(super) fn of(worker: &WorkerView) -> Option<Capabilities> {
        Some(Capabilities {
            hardware: worker.hardware.clone()?,
            base: worker.base.clone(),
        })
    }

    pub(super) fn suits(&self, waiting: &Waiting) -> bool {
        let wanted = waiting.hardware.as_deref();
        wanted.is_none_or(|wanted| class_serves(&self.hardware, wanted))
            && self.base.as_ref().is_none_or(|base| *base == waiting.base)
    }
}
