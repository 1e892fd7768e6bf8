//! Stops the build of a model that gives no image a label, because anything would hold for it.

use super::runs::Runner;
use crate::methods::model::SCREENED_IMAGES;
use crate::plan::pending::Pending;
use imgcalc_shared::task::{CascadeStep, LastStep};

/// Runs the model on ever more images until one gets a label. A defect can be so rare that only the last image has it.
pub(super) fn refusal(runner: &mut Runner) -> Result<Option<String>, Pending> {
    let setup = runner.setup;
    if !setup.must_answer {
        return Ok(None);
    }
    let all = setup
        .first_tested
        .saturating_add(runner.confirming.request.images.total());
    let mut images = 0..SCREENED_IMAGES.min(all);
    while !images.is_empty() {
        let runs = runner.try_steps(vec![CascadeStep::Last(LastStep::default(), None)], images.clone())?;
        if runs[0]
            .parts
            .iter()
            .flat_map(|part| &part.answers)
            .any(|answer| !answer.is_empty())
        {
            return Ok(None);
        }
        images = images.end..images.end.saturating_mul(2).min(all);
    }
    let advice = if setup.model.rules.abstains {
        "If its best class always counts, leave --threshold out"
    } else if setup.width > 1 {
        "If its highest score names the class, as with similarities, use --kind classifier"
    } else {
        "If its output is a measurement, use --kind numbers"
    };
    Ok(Some(format!(
        "the model gives no label to any of the {all} images: with --kind {}, no probability reaches {}. {advice}. \
         Otherwise give a lower --threshold, check its preprocessing, or add images that show what it looks for",
        setup.model.kind.name(),
        setup.model.threshold
    )))
}
