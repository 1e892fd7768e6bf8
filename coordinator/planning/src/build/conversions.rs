//! The steps of conversions that a build's workers were asked for.

use super::{Amendment, Build};
use imgcalc_shared::task::{ConvertTask, Portion};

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

    /// The first task of each step that has not been withdrawn, with the position of its amendment.
    pub fn conversions(&self) -> impl Iterator<Item = (usize, ConvertTask)> {
        let amendments = self.amendments.iter().enumerate();
        amendments
            .filter_map(|(position, amendment)| Some((position, amendment.first_task()?)))
            .filter(|(position, _)| self.withdrawal(*position).is_none())
    }

    /// Why the amendment at this position was withdrawn, if it was.
    pub fn withdrawal(&self, position: usize) -> Option<&str> {
        self.amendments.iter().find_map(|amendment| match amendment {
            Amendment::Withdraw { conversion, why } if *conversion == position => Some(why.as_str()),
            _ => None,
        })
    }
}

impl Amendment {
    /// Its first task, if it is a step of a conversion.
    pub fn first_task(&self) -> Option<ConvertTask> {
        let Amendment::Convert {
            out,
            request,
            step,
            tasks,
            run,
        } = self
        else {
            return None;
        };
        Some(ConvertTask {
            out: out.clone(),
            request: request.clone(),
            step: *step,
            portion: Portion {
                index: 0,
                count: (*tasks).into(),
            },
            run: *run,
        })
    }
}
