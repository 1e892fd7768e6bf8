//! Chooses which nets to train next: an ensemble of small networks predicts their accuracy from the nets already trained.
//!
//! White, Neiswanger and Savani, "BANANAS: Bayesian Optimization with Neural Architectures for Neural
//! Architecture Search" (AAAI 2021): an ensemble of five feed-forward networks, and independent Thompson
//! sampling (their algorithm 1), which chooses several nets at once without making them too similar. Their
//! candidates are variations of the best nets so far. Here the search draws all candidates at the start, at
//! random, as in Wen et al., "Neural Predictor for Neural Architecture Search" (ECCV 2020).
//!
//! Unlike in these papers, the inputs are the position of each chosen value in its list, and the zero-cost
//! proxies if a net has them. According to White et al., "How Powerful are Performance Predictors in Neural
//! Architecture Search?" (NeurIPS 2021), section 4, the two together predict better than either alone.

mod network;
#[cfg(test)]
mod tests;

use super::draw::Draws;
use super::nets::NetSpace;
use super::{Point, TrialId};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::Proxies;
use network::Network;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

const NETWORKS: u32 = 5;
/// Minimum number of results for a prediction. Before that, nets are chosen at random (BANANAS, algorithm 1:
/// t0 = 10).
pub(super) const RESULTS_MIN: usize = 10;
/// Features are clamped to this many standard deviations, because nothing is known outside the range of the trained nets.
const FEATURE_MAX: f64 = 4.0;
/// Deviations below this fraction of the mean are treated as rounding errors.
const ROUNDING: f64 = 1e-12;

/// A trained net and its accuracy.
#[derive(Clone, Debug, PartialEq)]
pub struct Judged {
    /// Its point in the search space.
    pub point: Point,
    /// Scores of the untrained net, if they were computed.
    pub proxies: Option<Proxies>,
    /// Fraction of validation images classified correctly.
    pub accuracy: f64,
}

#[derive(Clone, Debug)]
pub struct Predictor<'a> {
    space: &'a NetSpace,
    /// Mean and standard deviation of each feature over the trained nets.
    features: Vec<(f64, f64)>,
    /// Mean and standard deviation of their accuracies.
    accuracies: (f64, f64),
    networks: Vec<Network>,
}

/// Maximum number of earlier fits that are kept.
const FITS_MAX: usize = 4096;
/// Earlier fits, keyed by the digest of their data. Every plan repeats all rounds of a search, and fitting them again
/// would delay the leader by seconds.
static FITS: Mutex<BTreeMap<Digest, Vec<Network>>> = Mutex::new(BTreeMap::new());

/// The expected accuracy of a net.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Prediction {
    /// Mean over the networks.
    pub accuracy: f64,
    /// Standard deviation over the networks.
    pub deviation: f64,
}

impl<'a> Predictor<'a> {
    /// Fits the networks to the trained nets in the space. Returns `None` if there are too few or all have
    /// the same accuracy.
    pub fn fit(space: &'a NetSpace, judged: &[Judged], seed: u64) -> Option<Predictor<'a>> {
        let mut judged: Vec<&Judged> = judged.iter().filter(|net| net.accuracy.is_finite()).collect();
        // Floating-point sums depend on the order of their terms, so sort first.
        judged.sort_by_cached_key(|net| net.point.to_string());
        let mut rows = Vec::new();
        for net in judged {
            rows.extend(features(space, &net.point, net.proxies.as_ref()).map(|row| (row, net.accuracy)));
        }
        if rows.len() < RESULTS_MIN {
            return None;
        }
        let of_rows = |at: usize| moments(rows.iter().map(|(row, _)| row[at]));
        let accuracies = moments(rows.iter().map(|(_, accuracy)| *accuracy));
        let mut predictor = Predictor {
            space,
            features: (0..rows[0].0.len()).map(of_rows).collect(),
            accuracies: (accuracies.1 > 0.0).then_some(accuracies)?,
            networks: Vec::new(),
        };
        let places: Vec<Vec<f64>> = rows.iter().map(|(row, _)| predictor.standardised(row)).collect();
        let (mean, deviation) = accuracies;
        let values: Vec<f64> = rows.iter().map(|(_, value)| (value - mean) / deviation).collect();
        let fitted = |number: u32| {
            let mut draws = Draws::of("network", seed, TrialId(number), rows.len() as u32);
            Network::fit(&places, &values, &mut draws)
        };
        let data = Digest::of_value(&(seed, &places, &values));
        let mut fits = FITS.lock().unwrap_or_else(PoisonError::into_inner);
        if fits.len() >= FITS_MAX {
            fits.clear();
        }
        let networks = fits
            .entry(data)
            .or_insert_with(|| (0..NETWORKS).map(fitted).collect());
        predictor.networks = networks.clone();
        Some(predictor)
    }

    /// Predicts the accuracy of a net, trained or not. Returns `None` if it is not in the space.
    pub fn predict(&self, point: &Point, proxies: Option<&Proxies>) -> Option<Prediction> {
        let place = self.standardised(&features(self.space, point, proxies)?);
        let (mean, deviation) = moments(self.networks.iter().map(|network| network.at(&place)));
        Some(Prediction {
            accuracy: self.accuracies.0 + self.accuracies.1 * mean,
            deviation: self.accuracies.1 * deviation,
        })
    }

    /// Standardises the features. Unknown features and those that never varied count as the mean.
    fn standardised(&self, row: &[f64]) -> Vec<f64> {
        let standard = |(value, (mean, deviation)): (&f64, &(f64, f64))| match *deviation > 0.0 {
            true if value.is_finite() => ((value - mean) / deviation).clamp(-FEATURE_MAX, FEATURE_MAX),
            _ => 0.0,
        };
        row.iter().zip(&self.features).map(standard).collect()
    }
}

impl NetSpace {
    /// Chooses at most `count` of the candidates to train next, the most promising first. Returns their
    /// indices and predictions. Uses independent Thompson sampling. If no prediction is possible yet, takes the
    /// candidates in the given order.
    pub fn propose(
        &self,
        judged: &[Judged],
        candidates: &[(Point, Option<Proxies>)],
        count: usize,
        seed: u64,
    ) -> Vec<(usize, Option<Prediction>)> {
        let Some(predictor) = Predictor::fit(self, judged, seed) else {
            return (0..candidates.len().min(count)).map(|at| (at, None)).collect();
        };
        let mut scored: Vec<(f64, usize, Prediction)> = Vec::new();
        for (at, (point, proxies)) in candidates.iter().enumerate() {
            let Some(prediction) = predictor.predict(point, proxies.as_ref()) else {
                continue;
            };
            let mut draws = Draws::of("thompson", seed, TrialId(at as u32), judged.len() as u32);
            let drawn = prediction.accuracy + prediction.deviation * normal(&mut draws);
            scored.push((drawn, at, prediction));
        }
        // The sort is stable: equal candidates stay in the given order.
        scored.sort_by(|(a, ..), (b, ..)| b.total_cmp(a));
        let first = scored.into_iter().take(count);
        first.map(|(_, at, prediction)| (at, Some(prediction))).collect()
    }
}

/// The inputs of the prediction: the chosen values, then the proxies.
fn features(space: &NetSpace, point: &Point, proxies: Option<&Proxies>) -> Option<Vec<f64>> {
    let mut row = space.features(point)?;
    row.extend(proxies.map_or([f64::NAN; 4], Proxies::all));
    Some(row)
}

/// Mean and standard deviation of the finite numbers. For equal numbers the deviation is exactly 0, despite
/// rounding.
fn moments(values: impl Iterator<Item = f64> + Clone) -> (f64, f64) {
    let values = values.filter(|value| value.is_finite());
    let count = values.clone().count().max(1) as f64;
    let mean = values.clone().sum::<f64>() / count;
    let squares = values.map(|value| (value - mean) * (value - mean));
    let deviation = (squares.sum::<f64>() / count).sqrt();
    (
        mean,
        if deviation > ROUNDING * mean.abs() {
            deviation
        } else {
            0.0
        },
    )
}

/// An approximately normally distributed random number. It uses only sums, so it is the same on every machine.
fn normal(draws: &mut Draws) -> f64 {
    (0..12).map(|_| draws.unit()).sum::<f64>() - 6.0
}
