//! The format that a deployment takes within its limits.

use crate::build::Build;
use crate::confirm::result::{Confirmation, Contender};
use crate::explore::{Answer, Candidate, Query};
use crate::plan::Plan;
use imgcalc_shared::format::Format;

/// The answer with the costs of the net that is deployed. A found recipe has an accuracy of its own on one format; on the others,
/// the estimates for the spec's own stand in.
pub fn as_deployed(build: &Build, plan: &Plan) -> Answer {
    let Some(recipes) = plan.findings.recipes.as_ref().filter(|all| all.used.is_found()) else {
        return plan.answer(build);
    };
    let mut findings = plan.findings.clone();
    if recipes.used.found_net.is_some() {
        findings.execute = std::mem::take(&mut findings.execute_found);
    }
    let mut answer = findings.answer(build, &plan.feasible);
    if let Some(own) = answer
        .candidates
        .iter_mut()
        .find(|one| one.format == recipes.format)
    {
        own.accuracy = Some(recipes.used.accuracy);
        own.rank = None;
        own.accuracy_equal_training = None;
        own.measured = true;
    }
    answer
}

/// The fastest format that is accurate enough; or without such a limit, the most accurate within the others. Without any limit, a found
/// recipe stays on its format.
pub fn best_within(answer: &Answer, query: Query) -> Option<&Candidate> {
    if query.min_accuracy.is_some() {
        return answer.cheapest(query, |one| one.time_us);
    }
    match &answer.recipes {
        Some(recipes) if recipes.used.is_found() && query == Query::default() => {
            answer.candidates.iter().find(|one| one.format == recipes.format)
        }
        _ => answer.best(query),
    }
}

/// After a search over nets or hyper-parameters, a finalist that holds and is within the limits: the recommended format, or else the
/// most accurate. With a minimum accuracy, it is the fastest.
pub fn finalist_within(found: &Confirmation, query: Query) -> Option<Format> {
    found.recipes.as_ref()?;
    let fits = |one: &&Contender| {
        (one.is_usable() || found.is_within_time())
            && one.name.format().is_some()
            && query.energy_uj.is_none()
            && query.time_us.is_none_or(|most| one.speed.time_us <= most)
            && query.bytes.is_none_or(|most| one.bytes <= most)
            && query.min_accuracy.is_none_or(|least| one.accuracy >= least)
    };
    let merit = |one: &Contender| match query.min_accuracy {
        Some(_) => -one.speed.time_us,
        None if one.name == found.format.name => f64::INFINITY,
        None => one.accuracy,
    };
    let fitting = found.finalists.iter().filter(fits);
    fitting
        .max_by(|a, b| merit(a).total_cmp(&merit(b)))?
        .name
        .format()
}
