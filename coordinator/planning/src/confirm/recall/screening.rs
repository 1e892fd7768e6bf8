//! A strict rule of thumb, which proves nothing. Searches use it on the images for choosing, to steer clear of what may lose a class.
//! Confirmations from before version 0.5.0 also have it in place of [`crate::confirm::guard`].
//!
//! | classes | a candidate passes if the exact bound shows their recall, or if it loses |
//! |---|---|
//! | the rare ones, pooled | none of their images |
//! | each one | under three images, or at most half of what is allowed |

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::{ClassCheck, ClassRule, Loss, Protection, Scope, by_class, images_needed};
use crate::confirm::paired::Z;

/// Among many classes, some lose fewer images than this by chance.
const LOST_MIN: f64 = 3.0;

impl ClassRule {
    /// The classes for which screening rejects these losses.
    pub(crate) fn endangered(&self, losses: &[Loss]) -> BTreeSet<u16> {
        let rare = self.measured(&self.rare, losses, Z);
        let is_endangered = |&(class, lost): &(u16, f64)| {
            let own = &self.classes[usize::from(class)];
            let is_much = 2.0 * lost > (1.0 - own.recall) * own.images.len() as f64 + 1e-9;
            // A named class has to pass its proof, so its first loss on the images for choosing is a warning.
            !rare.is_kept() && self.rare.classes.contains(&class)
                || is_much
                    && (self.is_named(class) || lost >= LOST_MIN)
                    && !self.measured(own, losses, Z).holds
        };
        by_class(losses)
            .into_iter()
            .filter(is_endangered)
            .map(|(class, _)| class)
            .collect()
    }

    /// Whether each endangered class was counted within its recall, and is not named.
    pub(crate) fn only_guard_objects(&self, losses: &[Loss]) -> bool {
        self.endangered(losses).into_iter().all(|class| {
            !self.is_named(class) && self.kept_share(class, losses) >= self.classes[usize::from(class)].recall
        })
    }

    pub(crate) fn kept_share(&self, class: u16, losses: &[Loss]) -> f64 {
        let lost: f64 = losses
            .iter()
            .filter(|loss| loss.class == class)
            .map(|loss| loss.share)
            .sum();
        1.0 - lost / self.classes[usize::from(class)].images.len() as f64
    }

    /// The classes that lose more than is allowed, and not just by an image or two.
    pub(crate) fn fragile(&self, losses: &[Loss]) -> Vec<u16> {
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
    pub(crate) fn keeps(&self, class: u16, losses: &[Loss]) -> bool {
        self.measured(&self.classes[usize::from(class)], losses, Z)
            .is_kept()
    }

    /// As version 0.4.0 reported it.
    pub(crate) fn released_check(&self, losses: &[Loss], z: f64) -> ClassCheck {
        self.check(losses, z, &self.endangered(losses))
    }

    /// As version 0.4.0 reported it: every class with enough images counts as protected.
    pub(crate) fn released_protection(&self) -> Protection {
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
