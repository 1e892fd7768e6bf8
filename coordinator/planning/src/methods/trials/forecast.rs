//! The trials and the worker seconds that a search over hyper-parameters has not planned yet.

use crate::build::Build;
use crate::findings::Findings;
use crate::methods::formats::forecast::Prospect;
use crate::plan::forecast::unplanned::Unplanned;
use crate::plan::{Stage, prices};
use crate::search::{Halving, Search, brackets};

pub(crate) fn seconds(rest: &Unplanned) -> f64 {
    let found = rest.plan.findings.hyper().map(|found| &found.facts);
    let Some(search) = rest
        .build
        .hyper_search()
        .filter(|_| !found.is_some_and(|found| found.is_over))
    else {
        return 0.0;
    };
    let prospect = Prospect::of(rest);
    let budget = search.search.budget;
    let (epochs, legs) = mean_trial(&search.search);
    let planned: f64 = rest.trainings(Stage::Trials).map(prices::epochs).sum();
    let of_trainings = budget
        .trainings
        .map_or(f64::INFINITY, |trials| f64::from(trials) * epochs);
    let of_epochs = budget.epochs.map_or(f64::INFINITY, |epochs| epochs as f64);
    let unstarted = rest.plan.unplanned(Stage::Trials) as f64 * epochs;
    let ahead = (of_trainings - planned)
        .max(unstarted)
        .min(of_epochs - planned)
        .max(0.0);
    let area = found.map_or(prospect.area, |found| found.format.area_share(rest.build.size));
    let trial = legs * rest.training(prospect.winners(), area, epochs / legs, Stage::Trials);
    let spent = found.map_or((0.0, 0.0), |found| (found.wall_seconds, found.device_seconds));
    (ahead / epochs * trial).min(prospect.allowed(budget, search.parallel, spent))
}

/// The expected epochs of a trial, and the number of tasks that they are divided into.
fn mean_trial(search: &Search) -> (f64, f64) {
    let Some((eta, halving)) = search.algorithm.halving() else {
        return (search.epochs.max.into(), 1.0);
    };
    let mut brackets = brackets(search.epochs, eta);
    if halving == Halving::Asha {
        brackets.truncate(1);
    }
    let mut trials = 0.0;
    let mut epochs = 0.0;
    let mut legs = 0.0;
    for bracket in &brackets {
        trials += f64::from(bracket.trials[0]);
        let mut before = 0;
        for (level, reached) in bracket.levels.iter().zip(&bracket.trials) {
            epochs += f64::from(level - before) * f64::from(*reached);
            legs += f64::from(*reached);
            before = *level;
        }
    }
    (epochs / trials, legs / trials)
}

/// Number of trials that the budget still allows; 0 if it does not limit trainings.
pub(crate) fn trials(build: &Build, findings: &Findings) -> usize {
    match (build.hyper_search(), findings.hyper()) {
        // Its trials are limited by their epochs.
        _ if build.facts().divides_budget => 0,
        (Some(search), None) => trials_after(&search.search, 0),
        (Some(search), Some(found)) if !found.facts.is_over => {
            trials_after(&search.search, found.facts.trials.len())
        }
        _ => 0,
    }
}

pub(crate) fn trials_after(search: &Search, started: usize) -> usize {
    (search.budget.trainings.unwrap_or(0) as usize).saturating_sub(started)
}
