//! Scoring nets before any of them is trained on its own.

use super::kind::{Facts, Kind, is_share};
use super::{EpochPoint, Guess, Input, Outcome};
use crate::dataset::Subset;
use crate::digest::Digest;
use crate::format::Size;
use crate::net::NETS_PER_STEP;
use crate::training::{Hyper, Net, Representation};
use serde::{Deserialize, Serialize};

/// Score an untrained net on one batch.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProxiesTask {
    /// Digest of the dataset's contents.
    pub dataset: Digest,
    /// Number of images per split. The batch is taken from the training images.
    pub images: Subset,
    /// A format, or pixels.
    pub input: Input,
    /// The form in which the net receives images.
    pub representation: Representation,
    /// The net to score.
    pub net: Net,
    /// Number of images in the batch.
    pub batch: u32,
    /// Seed for the initial weights and the choice of images.
    pub seed: u64,
    /// CPU threads. Their number is an input because floating-point sums depend on how they are split among threads.
    pub threads: u16,
}

/// Train nets together with shared weights, then score each with its subset of the weights. The scores show
/// which nets are worth training on their own.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SupernetTask {
    /// Digest of the dataset's contents.
    pub dataset: Digest,
    /// Number of images per split. The nets are scored on the validation images.
    pub images: Subset,
    /// A format, or pixels.
    pub input: Input,
    /// The nets to score; all have the same name, such as `resnet_like`.
    pub nets: Vec<Net>,
    /// Hyper-parameters of the net that contains all the others.
    pub hyper: Hyper,
    /// CPU threads. Their number is an input because floating-point sums depend on how they are split among threads.
    pub threads: u16,
}

/// Scores of an untrained net; higher is better. The engine documents the formulas.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Proxies {
    /// Natural logarithm of the synaptic flow: the sum of weight × gradient of the output, with all weights
    /// made positive.
    pub synflow: f64,
    /// Norm of the gradient of the loss.
    pub grad_norm: f64,
    /// How differently the net reacts to different images: a score based on the correlations in its Jacobian.
    pub jacobian_covariance: f64,
    /// How differently images activate the net: log-determinant of the kernel of its binary codes.
    pub naswot: f64,
}

/// Result of training nets with shared weights.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Supernet {
    /// Validation accuracy of each net with its subset of the weights, 0 to 1, in the order given in the task.
    pub accuracies: Vec<f64>,
    /// One point per epoch, measured on the net that contains all the others.
    pub curve: Vec<EpochPoint>,
    /// Bytes of columns or pixels read from the base. Reads from the cache are not counted.
    pub bytes_read: u64,
    /// Wall time of the successful attempt, in seconds.
    pub seconds: f64,
    /// Images per step, if the requested batch did not fit into memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch_halved_to: Option<u32>,
}

impl Proxies {
    /// All scores, in the order of the fields.
    pub fn all(&self) -> [f64; 4] {
        [
            self.synflow,
            self.grad_norm,
            self.jacobian_covariance,
            self.naswot,
        ]
    }
}

impl Kind for ProxiesTask {
    fn facts(&self) -> Facts<'_> {
        Facts {
            dataset: Some(self.dataset),
            family: self.input.family(),
            ..Facts::default()
        }
    }

    fn cost(&self, _: Size) -> f64 {
        0.0
    }

    fn accepts(&self, outcome: &Outcome) -> bool {
        let Outcome::Proxies(proxies) = outcome else {
            return false;
        };
        proxies.all().into_iter().all(f64::is_finite) && proxies.grad_norm >= 0.0
    }

    fn guess(&self, guess: &Guess) -> Outcome {
        Outcome::Proxies(Proxies {
            synflow: 10.0 + guess.accuracy,
            grad_norm: 1.0 + guess.accuracy,
            jacobian_covariance: guess.accuracy - 10.0,
            naswot: 100.0 + guess.accuracy,
        })
    }
}

impl Kind for SupernetTask {
    fn facts(&self) -> Facts<'_> {
        Facts {
            dataset: Some(self.dataset),
            family: self.input.family(),
            has_checkpoints: true,
            ..Facts::default()
        }
    }

    fn cost(&self, size: Size) -> f64 {
        f64::from(self.hyper.epochs) * f64::from(NETS_PER_STEP) * self.input.area_share(size)
    }

    fn accepts(&self, outcome: &Outcome) -> bool {
        let Outcome::Supernet(found) = outcome else {
            return false;
        };
        let mut points = (1..).zip(&found.curve);
        found.accuracies.len() == self.nets.len()
            && found.accuracies.iter().copied().all(is_share)
            && found.curve.len() == self.hyper.epochs as usize
            && points.all(|(epoch, point)| point.epoch == epoch && point.is_possible())
            && found.seconds.is_finite()
    }

    fn guess(&self, guess: &Guess) -> Outcome {
        // Spread the accuracies over 0 to 1, so that the nets can be ranked.
        let accuracy = |at: usize| (guess.accuracy + 0.618 * at as f64).fract();
        let point = |epoch: u32| EpochPoint {
            epoch,
            loss: 1.0,
            accuracy: guess.accuracy,
        };
        Outcome::Supernet(Supernet {
            accuracies: (0..self.nets.len()).map(accuracy).collect(),
            curve: (1..=self.hyper.epochs).map(point).collect(),
            bytes_read: 1,
            seconds: 1.0,
            batch_halved_to: None,
        })
    }
}

impl std::fmt::Display for ProxiesTask {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "proxies {}", self.input)
    }
}

impl std::fmt::Display for SupernetTask {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "supernet of {} nets on {}", self.nets.len(), self.input)
    }
}
