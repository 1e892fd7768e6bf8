//! What a design does with its shared net: it scores ways to store images, and learns tables.

use super::kind::{Facts, Kind, is_share};
use super::{Guess, Input, Outcome, Start, TaskId};
use crate::dataset::Subset;
use crate::digest::Digest;
use crate::format::{Format, Size, Table};
use crate::training::{Measure, Net};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A net that was trained on a mix of inputs, and the images to use it on.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SharedNet {
    /// Digest of the dataset's contents.
    pub dataset: Digest,
    /// The training and validation images of the build.
    pub images: Subset,
    /// The net that was trained.
    pub net: Net,
    /// The training.
    pub weights: TaskId,
    /// Number of training images from which its normalisation layers get statistics for the input at hand. With 0, they
    /// keep those of the training.
    pub calibration: u32,
    /// How much each class counts.
    pub measure: Measure,
    /// CPU threads. They affect floating-point sums.
    pub threads: u16,
}

/// Run the shared net on the validation images, stored in one way.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScoreTask {
    /// The net and the images.
    pub shared: SharedNet,
    /// How the images are stored.
    pub input: Input,
    /// Whether bytes are counted on the validation images, which are encoded anyway, instead of training images.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub counts_scored_images: bool,
    /// Whether the outcome is [`Outcome::Margins`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_margins: bool,
}

/// The units of a margin that make one logit.
pub const MARGIN_UNITS: f64 = 16.0;

/// The outcome of a [`ScoreTask`].
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scores {
    /// 0 to 1.
    pub accuracy: f64,
    /// The mean probability that the net gives the right class. It varies less by chance than the accuracy.
    pub confidence: f64,
    /// What guessing would score.
    pub guessing: f64,
    /// Bytes per image in a dataset.
    pub bytes: f64,
}

/// Find the table with which the shared net does best, for about as many bytes as a format takes without a table.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TableTask {
    /// The net and the images.
    pub shared: SharedNet,
    /// The format without a table.
    pub format: Format,
    /// Number of gradient steps, each on [`TableTask::BATCH`] training images. With 0, the table follows the net's
    /// sensitivity, which takes one pass over a few batches.
    pub steps: u32,
}

impl TableTask {
    /// Images per step.
    pub const BATCH: u32 = 32;
    /// Batches on which the sensitivity is measured.
    const SENSITIVITY_BATCHES: u32 = 4;
    /// The images in those.
    pub const SENSITIVITY_IMAGES: u32 = TableTask::SENSITIVITY_BATCHES * TableTask::BATCH;

    /// The number of batches that pass through the net.
    pub fn batches(&self) -> u32 {
        if self.steps == 0 {
            TableTask::SENSITIVITY_BATCHES
        } else {
            self.steps
        }
    }
}

impl SharedNet {
    fn facts(&self) -> Facts<'_> {
        Facts {
            dataset: Some(self.dataset),
            start: Start::Weights(self.weights),
            ..Facts::default()
        }
    }

    /// The epochs that calibration and this many passes over single images amount to. An epoch has three per image: one
    /// forwards, and one backwards each for the inputs and the weights of the layers.
    fn epochs(&self, passes: u32) -> f64 {
        let train = self.images.train.max(1);
        (f64::from(self.calibration.min(train)) + f64::from(passes)) / (3.0 * f64::from(train))
    }
}

impl Kind for ScoreTask {
    fn facts(&self) -> Facts<'_> {
        self.shared.facts()
    }

    fn cost(&self, size: Size) -> f64 {
        self.shared.epochs(self.shared.images.validation) * self.input.area_share(size)
    }

    fn accepts(&self, outcome: &Outcome) -> bool {
        let scores = match outcome {
            Outcome::Score(scores) if !self.has_margins => scores,
            Outcome::Margins { scores, margins }
                if self.has_margins
                    && margins.iter().flatten().count() <= self.shared.images.validation as usize =>
            {
                scores
            }
            _ => return false,
        };
        let shares = [scores.accuracy, scores.confidence, scores.guessing];
        shares.into_iter().all(is_share) && scores.bytes.is_finite() && scores.bytes >= 0.0
    }

    fn guess(&self, guess: &Guess) -> Outcome {
        let format = match self.input {
            Input::Format(format) => Some(format),
            Input::Pixels | Input::Encoded(_) => None,
        };
        let scores = Scores {
            accuracy: guess.accuracy,
            confidence: guess.accuracy,
            guessing: 0.0,
            bytes: (guess.bytes)(format),
        };
        if self.has_margins {
            Outcome::Margins {
                scores,
                margins: Vec::new(),
            }
        } else {
            Outcome::Score(scores)
        }
    }
}

impl Kind for TableTask {
    fn facts(&self) -> Facts<'_> {
        self.shared.facts()
    }

    fn cost(&self, size: Size) -> f64 {
        let images = self
            .batches()
            .saturating_mul(TableTask::BATCH.min(self.shared.images.train));
        self.shared.epochs(images.saturating_mul(2)) * self.format.area_share(size)
    }

    fn accepts(&self, outcome: &Outcome) -> bool {
        matches!(outcome, Outcome::Table { .. })
    }

    fn guess(&self, _: &Guess) -> Outcome {
        let table = Table::nearest(&[std::array::from_fn(|knot| knot as f64 / 4.0 - 1.0)]);
        Outcome::Table { table }
    }
}

impl fmt::Display for ScoreTask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "score {}", self.input)
    }
}

impl fmt::Display for TableTask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "learn a table for {}", self.format)
    }
}
