//! A strict rule of thumb, which proves nothing. Searches use it on the images for choosing, to steer clear of what may lose a class.
//!
//! | classes | a candidate passes if the exact bound shows their recall, or if it loses |
//! |---|---|
//! | the rare ones, pooled | none of their images |
//! | each one | under three images, or at most half of what is allowed |

use std::collections::BTreeSet;

use super::{ClassRule, Loss, by_class};
use crate::confirm::paired::Z;

/// Among many classes, some lose fewer images than this by chance.
pub(crate) const LOST_MIN: f64 = 3.0;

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
}
