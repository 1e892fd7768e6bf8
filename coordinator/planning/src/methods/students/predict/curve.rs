//! Estimates how many answers a head changes at each threshold. That decides only how long it learns and how large its proof is.

/// Before any guess has been checked, a head's own odds are believed. These are the weights of that belief for the offset and the slope.
/// Any head is right about half of the time between two equal classes, but its odds may be several times too modest.
const PRIOR_WEIGHTS: [f64; 2] = [4.0, 0.25];
const NEWTON_STEPS: usize = 24;
/// The least slope, so that a surer guess is never expected to be worse.
const SLOPE_MIN: f64 = 0.05;

/// The chance that a guess is not the model's answer is sigmoid(offset − slope × the log-odds of its confidence).
#[derive(Clone, Copy, Debug)]
pub(super) struct Curve {
    offset: f64,
    slope: f64,
}

/// A guess beside the model's answer.
pub(super) struct Checked {
    pub(super) confidence: f32,
    pub(super) is_changed: bool,
    pub(super) weight: f64,
}

/// For two classes, this is the gap between their logits.
fn log_odds(confidence: f32) -> f64 {
    2.0 * libm::atanh(f64::from(confidence).clamp(0.0, 1.0 - 1e-6))
}

impl Curve {
    /// By logistic regression. Choosing images by their confidence does not bias it.
    pub(super) fn fit(guesses: &[Checked]) -> Curve {
        let mut curve = Curve {
            offset: 0.0,
            slope: 1.0,
        };
        for _ in 0..NEWTON_STEPS {
            let mut gradient = [
                PRIOR_WEIGHTS[0] * curve.offset,
                PRIOR_WEIGHTS[1] * (curve.slope - 1.0),
            ];
            let mut bend = [PRIOR_WEIGHTS[0], 0.0, PRIOR_WEIGHTS[1]];
            for guess in guesses {
                let odds = log_odds(guess.confidence);
                let chance = curve.chance(guess.confidence);
                let miss = guess.weight * (chance - f64::from(guess.is_changed));
                let variance = guess.weight * chance * (1.0 - chance);
                gradient[0] += miss;
                gradient[1] -= miss * odds;
                bend[0] += variance;
                bend[1] -= variance * odds;
                bend[2] += variance * odds * odds;
            }
            let determinant = bend[0] * bend[2] - bend[1] * bend[1];
            let step = [
                (bend[2] * gradient[0] - bend[1] * gradient[1]) / determinant,
                (bend[0] * gradient[1] - bend[1] * gradient[0]) / determinant,
            ];
            // Far from the minimum, a whole step overshoots.
            let damping = step[0].abs().max(2.0 * step[1].abs()).max(1.0);
            curve.offset -= step[0] / damping;
            curve.slope = (curve.slope - step[1] / damping).max(SLOPE_MIN);
        }
        curve
    }

    fn chance(self, confidence: f32) -> f64 {
        1.0 / (1.0 + libm::exp(self.slope * log_odds(confidence) - self.offset))
    }

    /// The share of some images that the model must answer, so that at most the share `allowed` of them changes. `confidences` are
    /// their quantiles, the lowest first.
    pub(super) fn model_share(self, confidences: &[f32], allowed: f64) -> f64 {
        let count = confidences.len() as f64;
        let mut room = allowed * count;
        for (position, &confidence) in confidences.iter().enumerate().rev() {
            let chance = self.chance(confidence);
            if chance > room {
                return (position as f64 + 1.0 - room / chance) / count;
            }
            room -= chance;
        }
        0.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::random::Random;

    #[test]
    fn a_curve_is_recovered_from_mostly_unsure_guesses() {
        for (offset, slope) in [(0.3, 2.0), (-0.5, 0.4)] {
            let truth = Curve { offset, slope };
            let mut random = Random::new(1, "guesses");
            let mut uniform = || random.symmetric(0.5) + 0.5;
            let guess = |nth: u32| {
                let confidence = (uniform() * if nth.is_multiple_of(8) { 1.0 } else { 0.7 }) as f32;
                Checked {
                    confidence,
                    is_changed: uniform() < truth.chance(confidence),
                    weight: 1.0,
                }
            };
            let found = Curve::fit(&Vec::from_iter((0..20_000).map(guess)));
            assert!(
                (found.offset - offset).abs() < 0.1 && (found.slope - slope).abs() < 0.1,
                "{found:?}"
            );
        }
    }

    #[test]
    fn the_model_gets_the_least_sure_images_until_the_rest_fits() {
        let curve = Curve::fit(&[]);
        // These have the chances 0.5, 0.25, 0.1 and 0.05.
        let share = |allowed| curve.model_share(&[0.0, 0.5, 0.8, 0.9], allowed);
        for (allowed, expected) in [(0.0, 1.0), (0.0375, 0.5), (0.1625, 0.125), (0.3, 0.0)] {
            assert!(
                (share(allowed) - expected).abs() < 1e-5,
                "{allowed}: {}",
                share(allowed)
            );
        }
    }
}
