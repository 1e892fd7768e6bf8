//! The trainings of a tournament. They are counted in steps, and their nets read pictures.

use serde::{Deserialize, Serialize};

/// What a training does instead of running whole epochs. It counts as a single epoch. Under balanced accuracy, it trains for that
/// measure, by logit adjustment (Menon et al., "Long-Tail Learning via Logit Adjustment", 2021).
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Tuning {
    /// Fits the output layer to the features that the frozen net gives for the training images.
    Head,
    /// Changes nothing, and tests the net on mirrored validation images.
    Mirrors,
    /// Trains the net.
    Steps(TuningSteps),
}

/// A piece of a training whose learning rate falls linearly. It replaces the epochs, the warm-up and the schedule.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TuningSteps {
    /// The number of batches. The images are shuffled again whenever all have been used.
    pub steps: u32,
    /// The first steps, over which the rate also rises from 0.
    pub warmup_steps: u32,
    /// The rates at its start and at its end, as shares of the peak.
    pub rate_shares: [f64; 2],
    /// The share of the net's weights, from its input on, that do not learn.
    pub frozen: f64,
    /// Whether batch normalisation keeps its statistics.
    pub keeps_statistics: bool,
    /// The number of validation images that it trains on too. If there are any, its validation accuracy is too high.
    pub validation_images: u32,
    /// The most GPUs that idle workers of the same node lend to it.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub borrowed_gpus: u16,
}

fn is_zero(count: &u16) -> bool {
    *count == 0
}

impl Tuning {
    /// `None` unless it takes steps.
    pub fn steps(self) -> Option<TuningSteps> {
        match self {
            Tuning::Steps(steps) => Some(steps),
            Tuning::Head | Tuning::Mirrors => None,
        }
    }
}

impl TuningSteps {
    /// The share of the peak rate at a step, which is counted from 0.
    pub fn rate_share(self, step: u64) -> f64 {
        let [first, last] = self.rate_shares;
        let done = step as f64 / f64::from(self.steps.max(1));
        let risen = (step + 1) as f64 / f64::from(self.warmup_steps.max(1));
        (first + (last - first) * done) * risen.min(1.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_rises_in_steps_and_then_falls_to_the_end_of_the_piece() {
        let piece = TuningSteps {
            steps: 8,
            warmup_steps: 2,
            rate_shares: [1.0, 0.5],
            frozen: 0.0,
            keeps_statistics: false,
            validation_images: 0,
            borrowed_gpus: 0,
        };
        let shares = [0, 1, 4, 8].map(|step| piece.rate_share(step));
        assert_eq!(shares, [0.5, 0.9375, 0.75, 0.5]);
    }
}
