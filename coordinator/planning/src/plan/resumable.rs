//! Searches that continue from their last result, which costs far less than a new plan.

use super::{Planned, Results};
use std::fmt::Debug;

/// A running search, up to its latest known result. Its tasks are of a stage that [is resumed](super::Stage::is_resumed).
pub trait Resumable: Debug + Send + Sync {
    /// Continues with the results that have arrived since the last call. Returns the newly planned tasks, in order. A task that
    /// serves several candidates is listed for each of them.
    fn resume(&mut self, results: &dyn Results) -> Vec<Planned>;

    /// Whether the search is complete. It continues only if its budget is raised.
    fn is_over(&self) -> bool;

    /// Number of candidates that the budget still allows; 0 if it does not limit them.
    fn unplanned(&self) -> usize;

    fn duplicate(&self) -> Box<dyn Resumable>;
}

impl Clone for Box<dyn Resumable> {
    fn clone(&self) -> Self {
        self.duplicate()
    }
}

/// A search follows from the tasks and results of its plan, so only its progress is compared.
impl PartialEq for dyn Resumable {
    fn eq(&self, other: &dyn Resumable) -> bool {
        (self.is_over(), self.unplanned()) == (other.is_over(), other.unplanned())
    }
}
