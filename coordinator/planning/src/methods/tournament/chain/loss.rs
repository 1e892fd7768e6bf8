//! What a way of storing images costs the winner, in accuracy.
//!
//! A third of a point is one image in 300, so counting errors on the validation images would mostly measure luck. A net that knows how
//! sure it is loses about the mean square of the change in its probabilities for the right class, and that varies far less.
//! It still rests on the few images that are close calls. So all links together give the scale, and each link's share follows from the
//! changes in its margins, to which every image contributes.

use imgcalc_shared::task::{MARGIN_UNITS, Scores};
use imgcalc_shared::training::Measure;

/// The factors between a margin and the logit of its probability, of which the one that fits the winner best is used.
const SHARPNESSES: [f64; 5] = [0.5, 0.75, 1.0, 1.5, 2.0];
/// The labels correct the estimates of all links by one factor, within these bounds.
const CORRECTIONS: [f64; 2] = [0.8, 1.6];

/// The outcome of a score. A detector has no margins.
#[derive(Clone, Copy)]
pub(super) struct Scored<'a> {
    pub(super) scores: Scores,
    pub(super) margins: &'a [Vec<i8>],
}

/// How the answers of a net differ from the winner's.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Change {
    /// The mean square of the changes in the margins' logits.
    pub(super) shift: f64,
    /// The mean square of the changes in probability.
    pub(super) disturbance: f64,
    /// The mean loss of probability.
    pub(super) measured: f64,
}

pub(super) struct Winner<'a> {
    pub(super) scored: Scored<'a>,
    sharpness: f64,
    /// How much an image of each class counts.
    weights: Vec<f64>,
}

impl<'a> Winner<'a> {
    pub(super) fn new(scored: Scored<'a>, measure: Measure) -> Winner<'a> {
        let sizes = Vec::from_iter(scored.margins.iter().map(|class| class.len() as u32));
        let surprise = |sharpness: &f64| {
            let each = scored.margins.iter().flatten().map(|&margin| {
                let wrong = f64::from(margin <= 0);
                (1.0 - chance(margin.saturating_abs(), *sharpness) - wrong).powi(2)
            });
            each.sum::<f64>()
        };
        let sharpness = SHARPNESSES
            .into_iter()
            .min_by(|a, b| surprise(a).total_cmp(&surprise(b)));
        Winner {
            scored,
            sharpness: sharpness.unwrap_or(1.0),
            weights: measure.weights(&sizes),
        }
    }

    pub(super) fn change(&self, other: Scored) -> Change {
        let images = self.scored.margins.iter().flatten().count();
        if images == 0 {
            let measured = self.scored.scores.confidence - other.scores.confidence;
            return Change {
                shift: measured.max(0.0),
                disturbance: measured.max(0.0),
                measured,
            };
        }
        let mut change = Change::default();
        for ((before, after), weight) in self.scored.margins.iter().zip(other.margins).zip(&self.weights) {
            for (&before, &after) in before.iter().zip(after) {
                let lost = chance(before, self.sharpness) - chance(after, self.sharpness);
                let moved = self.sharpness * (f64::from(before) - f64::from(after)) / MARGIN_UNITS;
                change.shift += weight * moved * moved / images as f64;
                change.disturbance += weight * lost * lost / images as f64;
                change.measured += weight * lost / images as f64;
            }
        }
        change
    }
}

fn chance(margin: i8, sharpness: f64) -> f64 {
    1.0 / (1.0 + (-sharpness * f64::from(margin) / MARGIN_UNITS).exp())
}

/// The losses of fine-tuned nets. `drift` is what the same fine-tuning changes without any other storage.
pub(super) fn losses(changes: &[Change], drift: Change) -> Vec<f64> {
    let excess = |change: &Change, of: fn(&Change) -> f64| (of(change) - of(&drift)).max(0.0);
    let total = |of: fn(&Change) -> f64| changes.iter().map(|change| excess(change, of)).sum::<f64>();
    let measured: f64 = changes
        .iter()
        .map(|change| change.measured - drift.measured)
        .sum();
    let estimated = total(|change| change.disturbance);
    let correction = (measured / estimated.max(f64::MIN_POSITIVE)).clamp(CORRECTIONS[0], CORRECTIONS[1]);
    let shifts = total(|change| change.shift).max(f64::MIN_POSITIVE);
    let share = |change: &Change| excess(change, |change| change.shift) / shifts;
    changes
        .iter()
        .map(|change| correction * estimated * share(change))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::random::Random;

    /// A calibrated net that is right on about 92 % gets noise on its margins. 341 images must tell what that costs on all.
    #[test]
    fn the_estimate_is_near_the_true_loss_and_steadier_than_counted_errors() {
        let mut random = Random::new(1, "margins");
        let mut uniform = move || (random.below(1 << 30) as f64 + 0.5) / f64::from(1 << 30);
        let mut sample = |images: usize, noise: f64| {
            let mut margins = [vec![Vec::new()], vec![Vec::new()]];
            for _ in 0..images {
                let logit = 6.0 * uniform().powf(0.8);
                let sign = if uniform() < 1.0 / (1.0 + (-logit).exp()) {
                    1.0
                } else {
                    -1.0
                };
                let normal = (-2.0 * uniform().ln()).sqrt() * (std::f64::consts::TAU * uniform()).cos();
                margins[0][0].push((sign * logit * MARGIN_UNITS).round() as i8);
                margins[1][0].push((sign * (logit + noise * normal) * MARGIN_UNITS).round() as i8);
            }
            let scores = Scores {
                accuracy: 0.0,
                confidence: 0.0,
                guessing: 0.0,
                bytes: 0.0,
            };
            let [before, after] = [0, 1].map(|nth| Scored {
                scores,
                margins: &margins[nth],
            });
            let change = Winner::new(before, Measure::Accuracy).change(after);
            let right = |scored: Scored| {
                scored.margins[0]
                    .iter()
                    .map(|&margin| f64::from(margin.signum()) / 2.0)
                    .sum::<f64>()
            };
            [
                losses(&[change], Change::default())[0],
                (right(before) - right(after)) / images as f64,
            ]
        };
        let [_, truth] = sample(400_000, 0.5);
        let samples = Vec::from_iter((0..100).map(|_| sample(341, 0.5)));
        let error = |nth: usize| {
            (samples
                .iter()
                .map(|sample| (sample[nth] - truth).powi(2))
                .sum::<f64>()
                / 100.0)
                .sqrt()
        };
        assert!((0.002..0.006).contains(&truth), "{truth}");
        assert!(
            error(0) < 0.5 * truth && error(1) > 3.0 * error(0),
            "{truth}: {} and {}",
            error(0),
            error(1)
        );
    }
}
