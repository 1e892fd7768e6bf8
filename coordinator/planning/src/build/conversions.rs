//! Describes the builds in which version 0.4.0 ran predictions.

use super::{Amendment, Build};

impl Build {
    /// Why it has nothing to explore, confirm or deploy, if it is that of a table.
    pub fn without_answer(&self) -> Option<String> {
        let id = self.id();
        self.table.as_ref().map(|_| {
            format!("build {id} only runs the tasks of `imgcalc predict`, whose answers are in its table")
        })
    }

    /// Why its last step was withdrawn, if it is the build of a table.
    pub fn table_failure(&self) -> Option<&str> {
        self.table.as_ref()?;
        let is_step = |amendment: &Amendment| matches!(amendment, Amendment::Convert { .. });
        self.withdrawal(self.amendments.iter().rposition(is_step)?)
    }

    /// Why the amendment at this position was withdrawn, if it was.
    pub fn withdrawal(&self, position: usize) -> Option<&str> {
        self.amendments.iter().find_map(|amendment| match amendment {
            Amendment::Withdraw { conversion, why } if *conversion == position => Some(why.as_str()),
            _ => None,
        })
    }
}
