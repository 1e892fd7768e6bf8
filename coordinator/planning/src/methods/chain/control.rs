//! A link inherits its parent's training, so it can beat a denser format just by having learned for longer. To tell the two apart,
//! one cheap format of the chain is also trained from scratch.

use imgcalc_shared::format::Format;
use serde::{Deserialize, Serialize};

use super::Link;
use crate::bucket::log_area;

/// A shorter chain cannot spare one of its trainings, so its control comes on top of them.
const TRAININGS_MIN: usize = 8;

/// The field names are part of the public interface.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Control {
    /// The first format of the chain.
    pub root: Format,
    pub format: Format,
    /// Its accuracy as a link, minus that from scratch.
    pub gain: f64,
}

impl Control {
    /// The first format of a spine that costs at most a quarter as much as its root.
    pub fn format_of(spine: &[Format], trainings: usize) -> Option<Format> {
        let most = log_area(*spine.first()?) - 2.0 + 1e-9;
        spine
            .iter()
            .copied()
            .find(|&format| trainings >= TRAININGS_MIN && log_area(format) <= most)
    }

    /// The link to repeat if no training was set aside: the largest that costs at most a quarter as much as the root, or else the
    /// cheapest. `None` if none has inherited weights.
    pub fn link_among(links: &[Link]) -> Option<Format> {
        let most = log_area(links.first()?.format) - 2.0 + 1e-9;
        let mut heirs: Vec<Format> = links
            .iter()
            .filter_map(|link| link.parent.and(Some(link.format)))
            .collect();
        heirs.sort_by(|a, b| log_area(*b).total_cmp(&log_area(*a)));
        heirs
            .iter()
            .find(|&&format| log_area(format) <= most)
            .or(heirs.last())
            .copied()
    }

    /// What a link of this size is taken to inherit: nothing at the root, most in the first steps, and no more after the control.
    pub fn inherited(&self, format: Format) -> f64 {
        let depth = |format| log_area(self.root) - log_area(format);
        if depth(self.format).abs() < 1e-9 {
            return if format == self.root { 0.0 } else { self.gain };
        }
        self.gain * (depth(format) / depth(self.format)).clamp(0.0, 1.0).sqrt()
    }
}
