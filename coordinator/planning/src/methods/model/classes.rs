//! The hardware classes on which a model and its students are timed.

use super::runs::Runner;
use crate::plan::pending::Pending;
use imgcalc_shared::task::{Outcome, Task};

impl<'a> Runner<'_, '_, 'a> {
    /// The hardware class of the times that are shown.
    pub(crate) fn class(&self) -> &'a str {
        self.confirming.draft.build.confirming_class()
    }

    /// Times that steer the search stay those of the class that has measured them first.
    pub(crate) fn steering_time(&mut self, task: impl Fn(&str) -> Task) -> Result<&'a Outcome, Pending> {
        let draft = &self.confirming.draft;
        let class = draft.class_for(draft.build.class(), |class| vec![task(class)]);
        Ok(self.want(task(class))?.1)
    }
}
