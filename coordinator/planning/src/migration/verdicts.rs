//! The tests of a model's finalists that only stored builds use. They must keep their results.

use crate::confirm::paired::Z;
use crate::methods::model::finalists::{FinalistRuns, Verdicts};
use crate::methods::model::runs::Run;

/// Before version 0.5.0, a rule of thumb protected the classes.
pub(crate) fn verdicts(runs: &FinalistRuns) -> Verdicts {
    let rule = runs.tested[0].class_rule(runs.setup, runs.request);
    let check = |run: &Run| Some(rule.as_ref()?.released_check(&run.class_losses(runs.setup), Z));
    Verdicts {
        holding: None,
        checks: runs.tested.iter().filter_map(check).collect(),
        protection: rule.map(|rule| rule.released_protection()),
    }
}
