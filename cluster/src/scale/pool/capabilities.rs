//! Which tasks the workers of a pool can do.

use crate::scale::{Waiting, WorkerView};
use imgcalc_shared::profile::class_serves;
use std::collections::BTreeSet;

/// What the workers of a pool are like.
#[derive(Clone)]
pub(super) struct Capabilities {
    /// The class of the latest one.
    pub(super) hardware: String,
    /// The classes of earlier ones, which the pool may supply again.
    pub(super) earlier: BTreeSet<String>,
    /// The only base that they use; `None` means any.
    pub(super) base: Option<String>,
}

impl Capabilities {
    /// `None` until the worker has registered with the current leader.
    pub(super) fn of(worker: &WorkerView) -> Option<Capabilities> {
        Some(Capabilities {
            hardware: worker.hardware.clone()?,
            earlier: BTreeSet::new(),
            base: worker.base.clone(),
        })
    }

    pub(super) fn after(mut self, before: Option<Capabilities>) -> Capabilities {
        if let Some(before) = before {
            self.earlier = before.earlier;
            self.earlier.insert(before.hardware);
        }
        self
    }

    pub(super) fn suits(&self, waiting: &Waiting) -> bool {
        let wanted = waiting.hardware.as_deref();
        let mut classes = self.earlier.iter().chain([&self.hardware]);
        wanted.is_none_or(|wanted| classes.any(|own| class_serves(own, wanted)))
            && (waiting.suits_any_base || self.base.as_ref().is_none_or(|base| *base == waiting.base))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pool_is_asked_for_every_class_that_it_has_supplied() {
        let of = |class: &str| {
            let worker = WorkerView {
                hardware: Some(class.into()),
                ..WorkerView::idle("a")
            };
            Capabilities::of(&worker).unwrap()
        };
        let pool = of("c").after(Some(of("b").after(Some(of("a")))));
        let suits = |class: &str| {
            pool.suits(&Waiting {
                suits_any_base: false,
                hardware: Some(class.into()),
                base: pool.base.clone().unwrap_or_default(),
                tasks: 1,
                workers: 1,
            })
        };
        assert_eq!(["a", "b", "c", "d"].map(suits), [true, true, true, false]);
    }
}
