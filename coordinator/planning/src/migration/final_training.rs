//! The final trainings of builds from before version 0.3.0.

use crate::methods::trials::findings::with_best_trial;
use crate::plan::deploy::Recipe;
use crate::plan::draft::Draft;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::Start;

/// Uses whatever a search has found, but only on its format.
pub(crate) fn use_findings(draft: &Draft, format: Format, recipe: &mut Recipe) {
    let build = draft.build;
    let findings = &draft.findings;
    let nets = findings.nets().filter(|nets| nets.format == format);
    if let Some(best) = nets.and_then(|nets| nets.best()) {
        recipe.net = best.net.clone();
        recipe.start = best.task.map_or(build.start, Start::Weights);
    }
    let trials = findings.hyper().map(|found| &found.facts);
    let trials = trials.filter(|trials| trials.format == format);
    let best = trials.and_then(|trials| trials.best.as_ref());
    // Trials train the best net, even if it was found on another format.
    if let (Some(_), Some(found)) = (best, findings.nets().and_then(|nets| nets.best()))
        && recipe.net != found.net
    {
        (recipe.net, recipe.start) = (found.net.clone(), Start::Scratch);
    }
    if let Some(trials) = trials {
        recipe.hyper = with_best_trial(build, recipe.hyper.clone(), trials);
    }
}
