//! Bayesian optimisation with early stopping: chooses the point of a new trial.
//!
//! As in MOBSTER (Klein, Tiao, Lienart, Archambeau and Seeger, "Model-based Asynchronous Hyperparameter and Neural
//! Architecture Search", 2020), a Gaussian process chooses the points, and asynchronous successive halving promotes
//! trials. There are two differences.
//!
//! - The process is fitted to the rank of each trial's latest score, mapped to a normal distribution (Salinas, Shen
//!   and Perrone, "A Quantile-based Approach for Hyperparameter Transfer Learning", 2020). On the scale of accuracy,
//!   one diverged training would hide the differences between the good ones.
//! - Once a few trials have passed two rungs, the process is fitted only to those and to the worst third. By then most
//!   new points are good, and their early scores say little about which one will end best. A model of all scores would
//!   lead the search to the point that starts fastest.
//!
//! The new point is the candidate with the highest upper confidence bound (Srinivas, Krause, Kakade and Seeger,
//! "Gaussian Process Optimization in the Bandit Setting", 2010).

mod process;

use super::draw::Draws;
use super::points::draw_unused;
use super::{Domain, End, History, Origin, Point, Search, Trial, TrialId, levels};
use process::{Observed, Process};

/// Number of trials that must have passed two rungs before the model leaves out those that have not.
const PROVEN_MIN: usize = 4;
/// Maximum number of results in a model. The cost of a fit grows with its cube.
const RESULTS_MAX: usize = 48;
/// Maximum number of running trials that a model takes into account.
const RUNNING_MAX: usize = 32;
/// How far below the median trial an unexplored point is assumed to be, in standard deviations. Trials gather where
/// results are good, so their median is far better than a typical point.
const PESSIMISM: f64 = 1.0;
/// Distance of the upper confidence bound from the mean, in standard deviations.
const OPTIMISM: f64 = 3.0;
/// Number of candidates of each kind: random, near one of the best trials, and near the best candidate so far.
const CANDIDATES: usize = 32;
/// Number of best trials near which candidates are drawn.
const CENTRES: usize = 4;
/// The probability that a parameter of a nearby candidate is drawn from its whole range.
const JUMP: f64 = 0.2;

/// Chooses a point that no trial has started with; `None` if there is none left.
pub(super) fn choose(search: &Search, eta: u32, history: &History) -> Option<(Point, Origin)> {
    let (parameters, trial) = (&search.parameters, TrialId(history.started()));
    let random = |origin| Some((draw_unused(parameters, search.seed, history, trial)?, origin));
    let mut ranked = ranked(history);
    let (results, needed) = (ranked.len() as u32, parameters.0.len() as u32 + 1);
    if results < needed {
        return random(Origin::TooFewResults { results, needed });
    }
    // With only two levels, there is only one rung to pass.
    let proven_at = *levels(search.epochs, eta).iter().take(3).next_back()?;
    let is_proven = |(_, trial): &(f64, &Trial)| trial.reached() >= proven_at;
    let is_selective = ranked.iter().filter(|trial| is_proven(trial)).count() >= PROVEN_MIN;
    if is_selective {
        let worst = ranked.split_off(ranked.len() - ranked.len() / 3);
        ranked.retain(is_proven);
        ranked.extend(worst);
    }
    let observed = observed(search, &ranked);
    let counts_at = if is_selective { proven_at } else { 1 };
    let is_awaited = |trial: &&Trial| trial.is_running() && trial.reached() < counts_at;
    let latest_first = (0..trial.0).rev().filter_map(|id| history.trial(TrialId(id)));
    let awaited = latest_first.filter(is_awaited).take(RUNNING_MAX);
    let awaited: Vec<Vec<f64>> = awaited
        .filter_map(|trial| parameters.encode(trial.point()))
        .collect();

    let is_choice: Vec<bool> = parameters
        .0
        .values()
        .map(|domain| domain.categories().is_some())
        .collect();
    let mut process = Process::fit(&is_choice, &observed);
    awaited.iter().for_each(|position| process.expect(position));
    match most_promising(search, history, &process, &observed) {
        Some(point) => Some((
            point,
            Origin::Promising {
                results: observed.len() as u32,
            },
        )),
        // Trials have already used all candidates.
        None => random(Origin::Drawn),
    }
}

/// The trials that have a result, with their latest scores, best first. Failed trials come last.
fn ranked(history: &History) -> Vec<(f64, &Trial)> {
    let scored = history.trials().filter_map(|(_, trial)| match trial.end() {
        Some(End::Failed) => Some((f64::NEG_INFINITY, trial)),
        Some(End::Stopped) | None => Some((trial.reports().last()?.score, trial)),
    });
    let mut ranked: Vec<(f64, &Trial)> = scored.collect();
    ranked.sort_by(|(a, _), (b, _)| b.total_cmp(a));
    ranked
}

/// What the model is fitted to, best first. If there are too many results, half of the places go to the best ones, and
/// the others are spread evenly over the remaining ranks.
fn observed(search: &Search, ranked: &[(f64, &Trial)]) -> Vec<Observed> {
    let (count, half) = (ranked.len(), RESULTS_MAX / 2);
    let observe = |place: usize| {
        let (score, trial) = ranked[match place < half || count <= RESULTS_MAX {
            true => place,
            false => half + (place + 1 - half) * (count - half) / half - 1,
        }];
        // Equal scores share the middle of their ranks.
        let better = ranked.partition_point(|(other, _)| *other > score);
        let no_worse = ranked.partition_point(|(other, _)| *other >= score);
        let beaten = 1.0 - (better + no_worse) as f64 / (2 * count) as f64;
        Some((
            search.parameters.encode(trial.point())?,
            normal_quantile(beaten) + PESSIMISM,
        ))
    };
    (0..count.min(RESULTS_MAX)).filter_map(observe).collect()
}

/// The approximation of Joiner and Rosenblatt, "Some Properties of the Range in Samples from Tukey's Symmetric Lambda
/// Distributions" (1971).
fn normal_quantile(share: f64) -> f64 {
    4.91 * (share.powf(0.14) - (1.0 - share).powf(0.14))
}

/// The unused candidate with the highest upper confidence bound.
fn most_promising(
    search: &Search,
    history: &History,
    process: &Process,
    observed: &[Observed],
) -> Option<Point> {
    let mut draws = Draws::of("candidates", search.seed, TrialId(history.started()), 0);
    let mut best: Option<(f64, Vec<f64>, Point)> = None;
    for candidate in 0..3 * CANDIDATES {
        let centre = match (candidate / CANDIDATES, &best) {
            (0, _) => None,
            (1, _) | (_, None) => observed
                .get(draws.below(CENTRES.min(observed.len())))
                .map(|(at, _)| at),
            (_, Some((_, position, _))) => Some(position),
        };
        // From 0.03 to 0.3 of a range, so that some candidates refine a point and others leave it.
        let reach = 0.3 * 0.1_f64.powf(draws.unit());
        let along = |(axis, domain): (usize, &Domain)| {
            let drawn = match centre.filter(|_| !draws.chance(JUMP)) {
                None => draws.unit(),
                Some(centre) if domain.categories().is_some() => centre[axis],
                // Clamped, not redrawn, because the best value is often at one end of its range.
                Some(centre) => (centre[axis] + reach * draws.normal()).clamp(0.0, 1.0),
            };
            // Integers and choices are judged at the position of the value that a trial would get.
            let rounded = domain.count().and_then(|_| domain.encode(&domain.decode(drawn)));
            rounded.unwrap_or(drawn)
        };
        let position: Vec<f64> = search.parameters.0.values().enumerate().map(along).collect();
        let (mean, deviation) = process.predict(&position);
        let bound = mean + OPTIMISM * deviation;
        if best.as_ref().is_none_or(|(highest, ..)| bound > *highest) {
            let point = search.parameters.decode(&position);
            if !history.has_tried(&point) {
                best = Some((bound, position, point));
            }
        }
    }
    best.map(|(.., point)| point)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::search::{Algorithm, Budget, Decision, Epochs, Event};

    fn search() -> Search {
        Search {
            parameters: toml::from_str("x = { linear = [0, 1] }").unwrap(),
            algorithm: Algorithm::Bayes { eta: 3 },
            epochs: Epochs { min: 1, max: 9 },
            budget: Budget::default(),
            seed: 0,
        }
    }

    /// Trials spread evenly over the range. `result` gives the epoch and score of the trial at a position; without a
    /// score, the trial fails.
    fn history(count: u32, result: impl Fn(f64) -> (u32, Option<f64>)) -> History {
        let events = |id: u32| {
            let (trial, x) = (TrialId(id), f64::from(id) / f64::from(count - 1));
            let ((at, score), point) = (result(x), search().parameters.decode(&[x]));
            let ended = score.map_or(Event::Failed { trial }, |score| Event::Reported {
                trial,
                at,
                score,
            });
            [
                Event::Decided(Decision::Start {
                    trial,
                    point,
                    until: at,
                }),
                ended,
            ]
        };
        History::replay(&(0..count).flat_map(events).collect::<Vec<_>>()).unwrap()
    }

    /// The position of the next point, and the number of results in its model.
    fn chosen(history: &History) -> (f64, u32) {
        let (point, Origin::Promising { results }) = choose(&search(), 3, history).unwrap() else {
            panic!("the point was not chosen by a model");
        };
        (search().parameters.encode(&point).unwrap()[0], results)
    }

    #[test]
    fn thousands_of_results_give_a_model_of_bounded_size_that_avoids_failures() {
        // Scores rise up to the point where trainings diverge.
        let (x, results) = chosen(&history(3000, |x| (1, (x < 0.6).then_some(x))));
        assert!(
            (0.5..0.62).contains(&x) && results == RESULTS_MAX as u32,
            "{x} {results}"
        );
    }

    #[test]
    fn trials_left_at_a_rung_count_only_among_the_worst_once_enough_have_passed() {
        let with_proven = |from: f64| history(30, |x| (if x > from { 9 } else { 1 }, Some(x)));
        assert_eq!(chosen(&with_proven(0.9)).1, 30);
        assert_eq!(chosen(&with_proven(0.88)).1, 4 + 10);
    }
}
