//! The builds in which version 0.4.0 ran the tasks of `imgcalc predict`. Those tasks are all amendments.

use crate::build::{Amendment, Build};
use crate::plan::draft::Draft;
use crate::plan::forecast::unplanned::{SecondsAhead, Unplanned};
use crate::plan::method::{Method, MethodFacts, Requests, Subject};
use crate::plan::pending::Pending;

struct Table;

pub(crate) fn of(build: &Build) -> Option<&dyn Method> {
    build.table.as_ref().and(Some(&Table))
}

impl Method for Table {
    fn plan(&self, _draft: &mut Draft) -> Result<(), Pending> {
        Ok(())
    }

    fn seconds_ahead(&self, _rest: &Unplanned) -> SecondsAhead {
        SecondsAhead::default()
    }

    fn facts(&self, _build: &Build) -> MethodFacts {
        MethodFacts {
            subject: Subject::Nothing,
            has_baselines: false,
            ..MethodFacts::USUAL
        }
    }

    fn requests(&self) -> &dyn Requests {
        self
    }
}

impl Requests for Table {
    fn unfit(&self, build: &Build, amendment: &Amendment) -> Option<String> {
        let is_step = matches!(amendment, Amendment::Convert { .. } | Amendment::Withdraw { .. });
        build.without_answer().filter(|_| !is_step)
    }
}
