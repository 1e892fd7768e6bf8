//! What a joint search or a tournament still expects to spend.

use crate::findings::Findings;

/// The worker seconds that a joint search has assigned to work that has not ended.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Division {
    pub search_seconds_ahead: f64,
    pub confirm_seconds_ahead: f64,
}

impl Findings {
    /// What a joint search still expects to spend, once it has timed its nets.
    pub fn division(&self) -> Option<&Division> {
        self.own.get()
    }
}
