//! Chooses the point for the next trial.

use super::draw::Draws;
use super::model::{Model, RANDOM_SHARE, results_min};
use super::{History, Origin, Parameters, Point, TrialId};

/// Number of random draws after which the space is assumed to be almost exhausted.
const DRAWS_MAX: u32 = 64;
/// Maximum size of a space that is searched exhaustively for the remaining points.
const COUNTED_MAX: u64 = 4096;

/// Draws a random point that no trial has started with. Returns `None` if there is none left.
pub(super) fn draw_unused(
    parameters: &Parameters,
    seed: u64,
    history: &History,
    trial: TrialId,
) -> Option<Point> {
    let count = parameters.count();
    if count.is_some_and(|count| u64::from(history.started()) >= count) {
        return None;
    }
    let points = (0..DRAWS_MAX).map(|redraw| draw(parameters, seed, trial, redraw));
    let mut fresh = points.filter(|point| !history.has_tried(point));
    fresh.next().or_else(|| {
        let count = count.filter(|&count| count <= COUNTED_MAX)?;
        // A grid with at least as many steps as there are points covers the whole space.
        let mut all = (0..count).filter_map(|index| parameters.grid_point(COUNTED_MAX as u32, index));
        all.find(|point| !history.has_tried(point))
    })
}

/// Draws a random point, whether or not a trial has used it.
pub(super) fn draw(parameters: &Parameters, seed: u64, trial: TrialId, redraw: u32) -> Point {
    let mut draws = Draws::of("point", seed, trial, redraw);
    let places: Vec<f64> = parameters.0.iter().map(|_| draws.unit()).collect();
    parameters.decode(&places)
}

/// Chooses a point using a model of the results (Falkner et al., BOHB, section 4, algorithm 2). The model uses
/// the highest of the `levels` that has enough results. The point is random if no level has enough results, and also
/// for a fixed share of the trials.
pub(super) fn modelled(
    parameters: &Parameters,
    levels: &[u32],
    seed: u64,
    history: &History,
    trial: TrialId,
) -> Option<(Point, Origin)> {
    let random = |origin: Origin| Some((draw_unused(parameters, seed, history, trial)?, origin));
    if Draws::of("share", seed, trial, 0).chance(RANDOM_SHARE) {
        return random(Origin::DrawnBesideModel { share: RANDOM_SHARE });
    }
    let needed = results_min(parameters.0.len());
    let mut most = 0;
    for &level in levels.iter().rev() {
        let ranked = ranked(parameters, level, history);
        most = most.max(ranked.len());
        if ranked.len() < needed {
            continue;
        }
        let categories: Vec<Option<usize>> =
            parameters.0.values().map(|domain| domain.categories()).collect();
        let model = Model::fit(&categories, &ranked);
        let mut best: Option<(f64, Point)> = None;
        for candidate in model.candidates(&mut Draws::of("candidates", seed, trial, 0)) {
            // Score the candidate at the position of its rounded values.
            let point = parameters.decode(&candidate);
            let Some(place) = parameters.encode(&point) else {
                continue;
            };
            let ratio = model.log_ratio(&place);
            if best.as_ref().is_none_or(|(highest, _)| ratio > *highest) && !history.has_tried(&point) {
                best = Some((ratio, point));
            }
        }
        let (log_ratio, point) = match best {
            Some(best) => best,
            // Trials have already used all candidates, so the model has nothing new to offer.
            None => return random(Origin::Drawn),
        };
        let (results, good) = (ranked.len() as u32, model.good() as u32);
        return Some((
            point,
            Origin::Modelled {
                at: level,
                results,
                good,
                log_ratio,
            },
        ));
    }
    random(Origin::TooFewResults {
        results: most as u32,
        needed: needed as u32,
    })
}

/// Positions of the trials that reached a level, best first. Trials that failed on the way to it come last.
fn ranked(parameters: &Parameters, level: u32, history: &History) -> Vec<Vec<f64>> {
    let mut scored: Vec<(f64, Vec<f64>)> = Vec::new();
    for (_, trial) in history.trials() {
        let score = match trial.score_at(level) {
            Some(score) => score,
            None if trial.end().is_some() && trial.until() == level => f64::NEG_INFINITY,
            None => continue,
        };
        scored.extend(parameters.encode(trial.point()).map(|place| (score, place)));
    }
    // The sort is stable: equal scores stay in the order in which the trials started.
    scored.sort_by(|(a, _), (b, _)| b.total_cmp(a));
    scored.into_iter().map(|(_, place)| place).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_points_of_a_seed_are_stable_across_releases() {
        // If these points change, running searches continue with different points.
        let space = "a = { log = [1e-4, 1] }\nb = { integer = [1, 8] }\nc = { choice = [\"x\", \"y\"] }";
        let parameters: Parameters = toml::from_str(space).unwrap();
        let first = [0, 1, 2].map(|trial| draw(&parameters, 7, TrialId(trial), 0).to_string());
        assert_eq!(
            first,
            [
                "a = 0.00231574, b = 3, c = y",
                "a = 0.127442, b = 2, c = y",
                "a = 0.00725106, b = 4, c = y",
            ]
        );
    }
}
