//! Reproducible random numbers from BLAKE3's extendable output.
//!
//! The numbers depend only on (purpose, seed, trial, `at`) and on their position in the output. There is no
//! generator whose state would have to be stored: a draw for trial 7 does not depend on how many numbers were
//! drawn for trial 6.

use super::TrialId;

/// Maximum number of attempts to draw a normal variate within the unit interval. After that, the clamped mean is used.
const INSIDE_TRIES_MAX: usize = 64;

/// A stream of random numbers.
pub(super) struct Draws(blake3::OutputReader);

impl Draws {
    /// The numbers for a purpose and a trial. `at` distinguishes several draws for the same trial.
    pub(super) fn of(purpose: &str, seed: u64, trial: TrialId, at: u32) -> Draws {
        let mut hasher = blake3::Hasher::new();
        hasher.update(b"imgcalc-search/");
        hasher.update(&seed.to_le_bytes());
        hasher.update(&trial.0.to_le_bytes());
        hasher.update(&at.to_le_bytes());
        hasher.update(purpose.as_bytes());
        Draws(hasher.finalize_xof())
    }

    /// Uniform in [0, 1), with 53 random bits.
    pub(super) fn unit(&mut self) -> f64 {
        let mut bytes = [0; 8];
        self.0.fill(&mut bytes);
        (u64::from_le_bytes(bytes) >> 11) as f64 / (1_u64 << 53) as f64
    }

    /// Uniform in 0..count; 0 if that range is empty.
    pub(super) fn below(&mut self, count: usize) -> usize {
        ((self.unit() * count as f64) as usize).min(count.saturating_sub(1))
    }

    /// Returns true with the given probability.
    pub(super) fn chance(&mut self, probability: f64) -> bool {
        self.unit() < probability
    }

    /// Standard normal distribution.
    pub(super) fn normal(&mut self) -> f64 {
        // Box and Muller, "A Note on the Generation of Random Normal Deviates" (1958); 1 − u is never 0.
        let radius = (-2.0 * (1.0 - self.unit()).ln()).sqrt();
        radius * (std::f64::consts::TAU * self.unit()).cos()
    }

    /// Normal distribution, truncated to the unit interval by rejection sampling.
    pub(super) fn normal_in_unit(&mut self, mean: f64, deviation: f64) -> f64 {
        for _ in 0..INSIDE_TRIES_MAX {
            let drawn = mean + deviation * self.normal();
            if (0.0..=1.0).contains(&drawn) {
                return drawn;
            }
        }
        mean.clamp(0.0, 1.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn four_numbers(purpose: &str, seed: u64, trial: u32, at: u32) -> Vec<f64> {
        let mut draws = Draws::of(purpose, seed, TrialId(trial), at);
        (0..4).map(|_| draws.unit()).collect()
    }

    #[test]
    fn equal_inputs_draw_the_same_numbers_and_different_ones_do_not() {
        let first = four_numbers("point", 1, 2, 3);
        assert_eq!(first, four_numbers("point", 1, 2, 3));
        for other in [
            four_numbers("points", 1, 2, 3),
            four_numbers("point", 2, 2, 3),
            four_numbers("point", 1, 3, 3),
            four_numbers("point", 1, 2, 4),
        ] {
            assert_ne!(first, other);
        }
    }

    #[test]
    fn numbers_fill_the_unit_interval_evenly() {
        let mut draws = Draws::of("test", 7, TrialId(0), 0);
        let drawn: Vec<f64> = (0..4000).map(|_| draws.unit()).collect();
        for tenth in 0..10 {
            let inside = drawn
                .iter()
                .filter(|number| (*number * 10.0) as usize == tenth)
                .count();
            assert!((330..=470).contains(&inside), "{tenth}: {inside}");
        }
        assert_eq!(draws.below(0), 0);
        assert!((0..200).all(|_| draws.below(3) < 3));
    }

    #[test]
    fn normal_numbers_have_their_mean_and_deviation_and_stay_inside() {
        let mut draws = Draws::of("test", 7, TrialId(0), 0);
        let drawn: Vec<f64> = (0..4000).map(|_| draws.normal_in_unit(0.5, 0.1)).collect();
        let mean = drawn.iter().sum::<f64>() / 4000.0;
        let variance = drawn.iter().map(|number| (number - mean).powi(2)).sum::<f64>() / 4000.0;
        assert!((mean - 0.5).abs() < 0.01 && (variance.sqrt() - 0.1).abs() < 0.01);
        assert!((0..200).all(|_| (0.0..=1.0).contains(&draws.normal_in_unit(1.0, 3.0))));
        assert_eq!(
            draws.normal_in_unit(2.0, 0.0),
            1.0,
            "if no draw falls within the interval, the end nearest to the mean is used"
        );
    }
}
