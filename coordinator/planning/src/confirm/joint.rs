//! What a joint search adds to its confirmation. The field names are part of the public interface.

use crate::confirm::standings::Standings;
use crate::time_budget::TimeBudget;
use serde::{Deserialize, Serialize};

/// A finalist was within the time when it was chosen. It still counts as such if the last timing is up to this factor above.
pub const TIMING_NOISE: f64 = 1.1;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct JointFindings {
    pub time: Option<TimeBudget>,
    /// The same in µs per image. A multiple refers to the confirmation's own timing.
    pub time_us_max: Option<f64>,
    /// The numbers of formats in the chain, of nets and of trials that were trained.
    pub formats: usize,
    pub nets: usize,
    pub trials: usize,
    /// The searches that the budget could not pay for.
    pub left_out: Vec<SearchKind>,
    /// The images that a finalist has seen in all its epochs.
    pub images_seen: u64,
    /// The same for the reference, and what the spec asks for.
    pub reference_images_seen: u64,
    pub reference_images_wanted: u64,
    /// `None` if the searches ran one after the other.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tournament: Option<Standings>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SearchKind {
    Formats,
    Nets,
    Hyper,
}

impl JointFindings {
    /// Whether the budget has shortened the reference's training. No loss against it is then proved.
    pub fn has_short_reference(&self) -> bool {
        self.reference_images_seen < self.reference_images_wanted
    }

    pub fn admits(&self, time_us: f64) -> bool {
        self.time_us_max.is_none_or(|most| time_us <= TIMING_NOISE * most)
    }
}
