//! A Gaussian process over the unit cube, with a Matérn-5/2 kernel and one length scale per parameter.
//!
//! Rasmussen and Williams, "Gaussian Processes for Machine Learning" (2006), algorithm 2.1, with mean 0. The
//! signal variance is the most likely one, which has a closed form.
//!
//! Unlike the process of the performance model, this one is fitted for every trial, and again whenever a search is
//! replayed. So each scale is only tried one step above and below its usual value.

/// The usual length scale, where 1 is the whole range of a parameter.
const LENGTH: f64 = 0.4;
/// The usual noise variance, relative to the signal variance.
const NOISE: f64 = 0.05;
/// The step by which a length scale may differ from the usual one, as a natural logarithm. Its prior is log-normal
/// with a width of 1. For the noise, which is a variance, step and width are twice as large.
const STEP: f64 = 0.8;
/// The distance between any two values that have no order: that between the positions of two choices.
const CHOICES_APART: f64 = 0.5;

pub(super) struct Process<'a> {
    /// For each parameter, whether its values have no order.
    is_choice: &'a [bool],
    /// 1 ÷ length scale, for each parameter.
    rates: Vec<f64>,
    noise: f64,
    signal: f64,
    positions: Vec<&'a [f64]>,
    /// The rows of L, the Cholesky factor of the correlations, each up to the diagonal.
    factor: Vec<Vec<f64>>,
    /// L⁻¹ times the values.
    whitened: Vec<f64>,
}

/// A position in the unit cube and the value observed there.
pub(super) type Observed = (Vec<f64>, f64);

impl<'a> Process<'a> {
    /// Fits the process. At least one value must differ from 0.
    pub(super) fn fit(is_choice: &'a [bool], observed: &'a [Observed]) -> Process<'a> {
        // One step for each parameter, then one for the noise.
        let with = |steps: &[f64]| {
            let (lengths, noise) = steps.split_at(is_choice.len());
            let rates = lengths.iter().map(|step| (-step).exp() / LENGTH).collect();
            let process = Process::new(is_choice, observed, rates, NOISE * (2.0 * noise[0]).exp());
            (process.log_likelihood() - 0.5 * dot(steps, steps), process)
        };
        let mut steps = vec![0.0; is_choice.len() + 1];
        let mut best = with(&steps);
        for axis in 0..steps.len() {
            for step in [STEP, -STEP] {
                steps[axis] = step;
                let tried = with(&steps);
                if tried.0 > best.0 {
                    best = tried;
                    break;
                }
                steps[axis] = 0.0;
            }
        }
        best.1
    }

    /// Adds a position whose value is not known yet, as if it had turned out as predicted. This leaves all means as
    /// they are and removes the uncertainty nearby: the "kriging believer" of Ginsbourger, Le Riche and Carraro,
    /// "Kriging Is Well-Suited to Parallelize Optimization" (2010).
    pub(super) fn expect(&mut self, position: &'a [f64]) {
        self.add(position, None);
    }

    /// Mean and standard deviation at a position, without the noise.
    pub(super) fn predict(&self, position: &[f64]) -> (f64, f64) {
        let row = self.row(position);
        let unexplained = (1.0 - dot(&row, &row)).max(0.0);
        (dot(&row, &self.whitened), (self.signal * unexplained).sqrt())
    }

    fn new(is_choice: &'a [bool], observed: &'a [Observed], rates: Vec<f64>, noise: f64) -> Process<'a> {
        let mut process = Process {
            is_choice,
            rates,
            noise,
            signal: 0.0,
            positions: Vec::new(),
            factor: Vec::new(),
            whitened: Vec::new(),
        };
        for (position, value) in observed {
            process.add(position, Some(*value));
        }
        process.signal = dot(&process.whitened, &process.whitened) / observed.len() as f64;
        process
    }

    fn add(&mut self, position: &'a [f64], value: Option<f64>) {
        let mut row = self.row(position);
        // The noise keeps this above 0, even if two positions are equal.
        let diagonal = (1.0 + self.noise - dot(&row, &row)).sqrt();
        let surprise = value.map_or(0.0, |value| value - dot(&row, &self.whitened));
        row.push(diagonal);
        self.whitened.push(surprise / diagonal);
        self.factor.push(row);
        self.positions.push(position);
    }

    /// L⁻¹ times the correlations between a position and those added so far.
    fn row(&self, position: &[f64]) -> Vec<f64> {
        let mut row = Vec::with_capacity(self.factor.len() + 1);
        for (other, above) in self.positions.iter().zip(&self.factor) {
            row.push((self.correlation(position, other) - dot(&row, above)) / above[row.len()]);
        }
        row
    }

    fn correlation(&self, a: &[f64], b: &[f64]) -> f64 {
        let mut squares = 0.0;
        for (axis, rate) in self.rates.iter().enumerate() {
            let gap = match a[axis] - b[axis] {
                gap if self.is_choice[axis] && gap != 0.0 => CHOICES_APART,
                gap => gap,
            };
            squares += (gap * rate).powi(2);
        }
        let distance = (5.0 * squares).sqrt();
        (1.0 + distance + distance * distance / 3.0) * (-distance).exp()
    }

    /// The log marginal likelihood, up to a constant.
    fn log_likelihood(&self) -> f64 {
        let diagonal: f64 = self.factor.iter().map(|row| row[row.len() - 1].ln()).sum();
        -0.5 * self.factor.len() as f64 * self.signal.ln() - diagonal
    }
}

/// The dot product over the length of the shorter vector.
fn dot(a: &[f64], b: &[f64]) -> f64 {
    a.iter().zip(b).map(|(a, b)| a * b).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Twenty positions spread over a square, with values that depend only on the first axis.
    fn waves() -> Vec<Observed> {
        let at = |at: u32| {
            let x = f64::from(at) / 20.0;
            (vec![x, f64::from(at * 7 % 20) / 20.0], (12.0 * x).sin())
        };
        (0..20).map(at).collect()
    }

    #[test]
    fn predictions_are_those_of_scikit_learn() {
        // From GaussianProcessRegressor(Matern([0.25, 0.5], nu=2.5), alpha=0.05, optimizer=None), whose signal
        // variance is 1.
        let observed = waves();
        let process = Process::new(&[false; 2], &observed, vec![4.0, 2.0], 0.05);
        for (position, mean, deviation) in [
            ([0.33, 0.6], -0.6496439, 0.2211388),
            ([1.0, 0.0], -0.7401756, 0.7066196),
        ] {
            let found = process.predict(&position);
            assert!((found.0 - mean).abs() < 1e-6, "{found:?}");
            assert!(
                (found.1 / process.signal.sqrt() - deviation).abs() < 1e-6,
                "{found:?}"
            );
        }
    }

    #[test]
    fn a_parameter_without_effect_gets_a_long_scale() {
        let observed = waves();
        let rates = Process::fit(&[false; 2], &observed).rates;
        assert!(rates[0] > 1.0 / LENGTH && rates[1] < 1.0 / LENGTH, "{rates:?}");
    }

    #[test]
    fn the_order_of_choices_means_nothing() {
        let observed = [(vec![0.1], 1.0)];
        let process = Process::fit(&[true], &observed);
        assert_eq!(process.predict(&[0.3]), process.predict(&[0.9]));
        assert!(process.predict(&[0.1]).0 > process.predict(&[0.3]).0);
    }

    #[test]
    fn an_expected_result_removes_uncertainty_and_keeps_the_mean() {
        let (observed, position) = (waves(), [1.0, 0.0]);
        let mut process = Process::fit(&[false; 2], &observed);
        let before = process.predict(&position);
        process.expect(&position);
        let after = process.predict(&position);
        assert!(
            after.0 == before.0 && after.1 < 0.7 * before.1,
            "{before:?} {after:?}"
        );
    }
}
