//! The rule of thumb that protected a model's classes in version 0.4.0.

use crate::confirm::paired::Z;
use crate::confirm::recall::screening::LOST_MIN;
use crate::confirm::recall::{ClassCheck, ClassRule, Loss, Protection, Scope, by_class, images_needed};
use std::cmp::Reverse;

impl ClassRule {
    /// Whether each endangered class was counted within its recall, and is not named.
    pub(super) fn only_guard_objects(&self, losses: &[Loss]) -> bool {
        self.endangered(losses).into_iter().all(|class| {
            !self.is_named(class) && self.kept_share(class, losses) >= self.classes[usize::from(class)].recall
        })
    }

    pub(super) fn kept_share(&self, class: u16, losses: &[Loss]) -> f64 {
        let lost: f64 = losses
            .iter()
            .filter(|loss| loss.class == class)
            .map(|loss| loss.share)
            .sum();
        1.0 - lost / self.classes[usize::from(class)].images.len() as f64
    }

    /// The classes that lose more than is allowed, and not just by an image or two.
    pub(super) fn fragile(&self, losses: &[Loss]) -> Vec<u16> {
        let is_fragile = |&(class, lost): &(u16, f64)| {
            let own = &self.classes[usize::from(class)];
            lost >= LOST_MIN && lost > (1.0 - own.recall) * own.images.len() as f64
        };
        by_class(losses)
            .into_iter()
            .filter(is_fragile)
            .map(|(class, _)| class)
            .collect()
    }

    /// Whether a class passes the stricter guard of the rare ones.
    pub(super) fn keeps(&self, class: u16, losses: &[Loss]) -> bool {
        self.measured(&self.classes[usize::from(class)], losses, Z)
            .is_kept()
    }

    /// As version 0.4.0 reported it.
    pub(super) fn released_check(&self, losses: &[Loss], z: f64) -> ClassCheck {
        self.check(losses, z, &self.endangered(losses))
    }

    /// As version 0.4.0 reported it: every class with enough images counts as protected.
    pub(super) fn released_protection(&self) -> Protection {
        let mut protected = Vec::new();
        let mut unprotected = Vec::new();
        for (class, pool) in (0..=u16::MAX).zip(&self.classes) {
            if self.measured(pool, &[], Z).holds {
                protected.push((class, pool.recall));
            } else if let Scope::Class(name) = &pool.scope
                && (self.detected.is_empty() || self.detected.contains(&class))
            {
                unprotected.push((pool.images.len(), name.clone()));
            }
        }
        unprotected.sort_by_key(|(images, _)| Reverse(*images));
        Protection {
            images_min: images_needed(self.rare.recall),
            unprotected: unprotected.into_iter().map(|(_, name)| name).collect(),
            protected,
            suspects: None,
            lacking: self.proofs(&[], Z).filter(|own| !own.holds).collect(),
        }
    }
}
