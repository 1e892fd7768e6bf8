//! The tasks and the worker seconds that a search over nets has not planned yet.

use super::findings::NetStatus;
use super::settings::NetSearch;
use crate::build::Build;
use crate::findings::Findings;
use crate::methods::formats::forecast::Prospect;
use crate::plan::Stage;
use crate::plan::forecast::unplanned::Unplanned;
use imgcalc_shared::net::NETS_PER_STEP;

pub(crate) fn seconds(rest: &Unplanned) -> f64 {
    let found = rest.plan.findings.nets();
    let Some(search) = rest
        .build
        .net_search()
        .filter(|_| !found.is_some_and(|found| found.is_over))
    else {
        return 0.0;
    };
    let prospect = Prospect::of(rest);
    let training = |epochs: f64| rest.training(&prospect.candidates, prospect.area, epochs, Stage::Nets);
    let timing = f64::from(search.candidates) * prospect.timing();
    let scoring = match search.algorithm.supernet_epochs(search.epochs) {
        _ if rest.tasks(Stage::Nets).any(|planned| !planned.task.is_profile()) => 0.0,
        Some(epochs) => {
            search.space.names.len() as f64 * training(f64::from(epochs) * f64::from(NETS_PER_STEP))
        }
        None if search.algorithm.needs_proxies() => timing,
        None => 0.0,
    };
    let count = found.map_or(search.trainings() as usize, |found| found.trainings_unknown());
    let spent = found.map_or((0.0, 0.0), |found| (found.wall_seconds, found.device_seconds));
    let trainings = (count as f64 * training(search.epochs.into())).min(prospect.allowed(
        search.budget,
        search.parallel,
        spent,
    ));
    found.map_or(timing, |_| 0.0) + scoring + trainings
}

/// Number of tasks that may still be added. Until the times of all nets are known, this is the maximum.
pub(crate) fn tasks(build: &Build, findings: &Findings) -> usize {
    let Some(search) = build.net_search() else {
        return 0;
    };
    let Some(facts) = findings.nets() else {
        if build.facts().divides_budget {
            return 0;
        }
        let candidates = search.candidates as usize;
        return candidates + scorings(&search, candidates) + search.trainings() as usize;
    };
    let is_measuring = facts.count(NetStatus::Unmeasured) > 0;
    let scorings = match is_measuring {
        true => scorings(&search, facts.candidates.len()),
        false => 0,
    };
    scorings + facts.trainings_unknown()
}

/// Maximum number of tasks that score candidates before any is trained.
fn scorings(search: &NetSearch, candidates: usize) -> usize {
    match search.algorithm.supernet_epochs(search.epochs) {
        // One for each name.
        Some(_) => search.space.names.len(),
        None if search.algorithm.needs_proxies() => candidates,
        None => 0,
    }
}
