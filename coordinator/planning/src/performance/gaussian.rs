//! Gaussian process regression with a Matérn-5/2 kernel and one length scale per feature.
//!
//! From Rasmussen and Williams, "Gaussian Processes for Machine Learning" (2006): the predictive equations
//! are 2.25 and 2.26, the log marginal likelihood is 5.8, the kernel is 4.17. The length scales and variances
//! are the most likely ones on a fixed grid, given a log-normal prior. They are found by coordinate ascent,
//! so equal data gives equal models.

use imgcalc_shared::format::FEATURES;
use nalgebra::{Cholesky, DMatrix, DVector, Dyn};

type Point = [f64; FEATURES];

/// Candidates for a length scale, in the log₂ units of the features.
const LENGTHS: [f64; 8] = [0.7, 1.0, 1.5, 2.5, 4.0, 6.5, 11.0, 20.0];
/// Candidates for the signal variance, relative to the observed variance.
const SIGNALS: [f64; 5] = [0.5, 1.0, 2.0, 4.0, 8.0];
/// Candidates for the noise variance, relative to the counting noise.
const NOISES: [f64; 5] = [1.0, 2.0, 4.0, 8.0, 16.0];
/// Centres of the log-normal prior on the length scales, by feature. Accuracy changes when the number of kept values
/// changes severalfold, and depends far less on layout and quantisation. The prior encodes this because there are few
/// observations: formats differ in several features at once, and without the prior, a difference could be attributed
/// to the wrong feature. The features after the first five are 0 in the published space, and their centres are estimates.
const LENGTH_CENTRES: [f64; FEATURES] = [
    2.5, 2.5, 6.5, 11.0, 6.5, 2.5, 6.5, 6.5, 11.0, 11.0, 6.5, 6.5, 6.5, 2.5, 2.5,
];
/// Width of the prior, on a natural-log scale.
const LENGTH_WIDTH: f64 = 0.7;
/// Maximum number of observations used to choose the parameters. Predictions use all of them.
const CHOOSING_MAX: usize = 256;
const SWEEPS_MAX: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq)]
struct Parameters {
    lengths: [usize; FEATURES],
    signal: usize,
    noise: usize,
}

#[derive(Clone, Debug)]
pub(super) struct GaussianProcess {
    points: Vec<Point>,
    parameters: Parameters,
    mean: f64,
    /// Observed variance, the unit of the signal variance.
    scale: f64,
    /// Variance of the counting noise, the unit of the noise variance.
    counting: f64,
    factor: Cholesky<f64, Dyn>,
    weights: DVector<f64>,
}

impl GaussianProcess {
    /// Fits the process to the values at the given points. `counting` is the variance of their counting noise.
    /// Returns `None` if there are no points.
    pub(super) fn fit(points: Vec<Point>, values: &[f64], counting: f64) -> Option<GaussianProcess> {
        if points.is_empty() || points.len() != values.len() {
            return None;
        }
        let count = values.len() as f64;
        let mean = values.iter().sum::<f64>() / count;
        let scale = (values.iter().map(|value| (value - mean).powi(2)).sum::<f64>() / count).max(counting);
        let centred: Vec<f64> = values.iter().map(|value| value - mean).collect();

        let stride = points.len().div_ceil(CHOOSING_MAX);
        let some_points: Vec<Point> = points.iter().step_by(stride).copied().collect();
        let some_values: Vec<f64> = centred.iter().step_by(stride).copied().collect();
        let parameters = most_likely(&some_points, &some_values, scale, counting);

        let factor = Cholesky::new(covariance(&points, parameters, scale, counting))?;
        let weights = factor.solve(&DVector::from_vec(centred));
        Some(GaussianProcess {
            points,
            parameters,
            mean,
            scale,
            counting,
            factor,
            weights,
        })
    }

    /// Mean and variance of a new observation at a point.
    pub(super) fn predict(&self, point: &Point) -> (f64, f64) {
        let kernel = |other: &Point| kernel(point, other, self.parameters, self.scale);
        let across = DVector::from_iterator(self.points.len(), self.points.iter().map(kernel));
        let mean = self.mean + across.dot(&self.weights);
        let explained = across.dot(&self.factor.solve(&across));
        let prior = SIGNALS[self.parameters.signal] * self.scale;
        let noise = NOISES[self.parameters.noise] * self.counting;
        // The mean is also an estimate, from `points.len()` values.
        let of_mean = self.scale / self.points.len() as f64;
        (mean, (prior - explained).max(0.0) + noise + of_mean)
    }
}

fn kernel(a: &Point, b: &Point, parameters: Parameters, scale: f64) -> f64 {
    let square = |axis: usize| ((a[axis] - b[axis]) / LENGTHS[parameters.lengths[axis]]).powi(2);
    // Most features are equal, and skipping them saves a division each.
    let differing = (0..FEATURES).filter(|&axis| a[axis] != b[axis]);
    let distance = (5.0 * differing.map(square).sum::<f64>()).sqrt();
    SIGNALS[parameters.signal] * scale * (1.0 + distance + distance * distance / 3.0) * (-distance).exp()
}

fn covariance(points: &[Point], parameters: Parameters, scale: f64, counting: f64) -> DMatrix<f64> {
    let noise = NOISES[parameters.noise] * counting;
    DMatrix::from_fn(points.len(), points.len(), |row, column| {
        let own = if row == column { noise } else { 0.0 };
        kernel(&points[row], &points[column], parameters, scale) + own
    })
}

/// Log marginal likelihood plus log prior, up to a constant.
fn evidence(
    points: &[Point],
    values: &DVector<f64>,
    parameters: Parameters,
    scale: f64,
    counting: f64,
) -> f64 {
    let Some(factor) = Cholesky::new(covariance(points, parameters, scale, counting)) else {
        return f64::NEG_INFINITY;
    };
    let fit = values.dot(&factor.solve(values));
    let log_determinant: f64 = 2.0
        * factor
            .l_dirty()
            .diagonal()
            .iter()
            .map(|value| value.ln())
            .sum::<f64>();
    let surprise = |(&index, centre): (&usize, f64)| ((LENGTHS[index] / centre).ln() / LENGTH_WIDTH).powi(2);
    let prior: f64 = parameters.lengths.iter().zip(LENGTH_CENTRES).map(surprise).sum();
    -0.5 * (fit + log_determinant + prior)
}

fn most_likely(points: &[Point], values: &[f64], scale: f64, counting: f64) -> Parameters {
    let values = DVector::from_column_slice(values);
    let centre = |centre: f64| LENGTHS.iter().position(|&length| length >= centre).unwrap_or(0);
    let mut best = Parameters {
        lengths: LENGTH_CENTRES.map(centre),
        signal: 1,
        noise: 0,
    };
    let mut best_evidence = evidence(points, &values, best, scale, counting);
    for _ in 0..SWEEPS_MAX {
        let before = best;
        let mut consider = |best: &mut Parameters, candidate: Parameters| {
            let found = evidence(points, &values, candidate, scale, counting);
            if found > best_evidence {
                (*best, best_evidence) = (candidate, found);
            }
        };
        for axis in (0..FEATURES).filter(|&axis| points.iter().any(|point| point[axis] != points[0][axis])) {
            for index in 0..LENGTHS.len() {
                let mut candidate = best;
                candidate.lengths[axis] = index;
                consider(&mut best, candidate);
            }
        }
        for signal in 0..SIGNALS.len() {
            let candidate = Parameters { signal, ..best };
            consider(&mut best, candidate);
        }
        for noise in 0..NOISES.len() {
            let candidate = Parameters { noise, ..best };
            consider(&mut best, candidate);
        }
        if best == before {
            break;
        }
    }
    best
}
