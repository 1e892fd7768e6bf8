//! Hyper-parameters of a training, and their limits.

use super::{Augment, Measure, Representation, Tuning, TuningSteps};
use crate::field::{FieldError, ensure, within};
use serde::{Deserialize, Serialize};

/// Hyper-parameters of one training.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Hyper {
    /// Peak learning rate, above 0 and below [`Hyper::RATE_BELOW`].
    pub learning_rate: f64,
    /// Momentum of SGD, or decay of the first moment (β₁) of AdamW; in [0, 1).
    pub momentum: f64,
    /// SGD: L2 penalty, added to the gradient of every parameter. AdamW: decoupled decay, multiplied by the
    /// learning rate.
    pub weight_decay: f64,
    /// Images per step.
    pub batch_size: u32,
    /// Number of passes over the training images.
    pub epochs: u32,
    /// Seed for the initial weights, the image order and all augmentations.
    pub seed: u64,
    /// Whether the batch may be halved if it does not fit into memory. True only for `batch_size = "auto"`.
    pub batch_auto: bool,
    /// The algorithm that updates the weights.
    pub optimizer: Optimizer,
    /// How the learning rate changes after the warm-up.
    pub schedule: Schedule,
    /// Number of epochs over which the learning rate rises linearly to its peak.
    pub warmup_epochs: u32,
    /// Share of the target that is distributed evenly over all classes, in [0, 1) (Szegedy et al.,
    /// "Rethinking the Inception Architecture for Computer Vision", section 7).
    pub label_smoothing: f64,
    /// Number format of convolutions and linear layers.
    pub precision: Precision,
    /// Whether a GPU may use only deterministic algorithms. A CPU always does.
    pub deterministic: bool,
    /// Random changes to training images.
    pub augment: Augment,
    /// The form in which the net receives images.
    pub representation: Representation,
    /// MiB of images that are in memory and shuffled together; `None` for the worker's default. It determines the order
    /// of the images if they do not all fit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window_mib: Option<u32>,
    /// What the accuracies of a classifier mean. It affects the weights only in a `tuning`.
    #[serde(default, skip_serializing_if = "Measure::is_plain")]
    pub measure: Measure,
    /// `None` outside a tournament.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tuning: Option<Tuning>,
}

/// The algorithm that updates the weights.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Optimizer {
    /// Stochastic gradient descent with momentum, as implemented in PyTorch.
    #[default]
    Sgd,
    /// Adam with decoupled weight decay (Loshchilov and Hutter, "Decoupled Weight Decay Regularization",
    /// algorithm 2), with β₂ = 0.999 and ε = 1e-8.
    AdamW,
}

/// How the learning rate changes after the warm-up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Schedule {
    /// Follows half a cosine down to 0 (Loshchilov and Hutter, "SGDR", equation 5, one period).
    #[default]
    Cosine,
    /// Stays at the peak.
    Constant,
    /// Is multiplied by `factor` every `every` epochs.
    Step {
        /// Number of epochs between changes.
        every: u32,
        /// Multiplier, in (0, 1].
        factor: f64,
    },
}

/// Number format of convolutions and linear layers. Weights, statistics and updates always use 32-bit floats.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Precision {
    /// 32-bit floats.
    #[default]
    F32,
    /// bfloat16 wherever PyTorch's autocast uses it. A GPU without bfloat16 uses float16, and scales the loss.
    Bf16,
}

impl Default for Hyper {
    /// The `sigmod24` preset, with the settings of the published training (Sirin and Idreos, "The Image
    /// Calculator", SIGMOD 2024, the experimental set-up).
    fn default() -> Self {
        Hyper {
            learning_rate: 0.001,
            momentum: 0.9,
            weight_decay: 4e-5,
            batch_size: 64,
            epochs: 210,
            seed: 0,
            batch_auto: false,
            optimizer: Optimizer::default(),
            schedule: Schedule::default(),
            warmup_epochs: 0,
            label_smoothing: 0.0,
            precision: Precision::default(),
            deterministic: false,
            augment: Augment::default(),
            representation: Representation::default(),
            window_mib: None,
            measure: Measure::default(),
            tuning: None,
        }
    }
}

impl Hyper {
    /// Maximum number of epochs.
    pub const EPOCHS_MAX: u32 = 100_000;
    /// Maximum number of images per step.
    pub const BATCH_MAX: u32 = 65_536;
    /// Exclusive upper bound on the learning rate.
    pub const RATE_BELOW: f64 = 100.0;

    /// The fewest images of a batch that each GPU of a training gets. Batch normalisation sees only those, and loses accuracy with
    /// fewer (Wu and He, "Group Normalization", table 2).
    pub const GPU_IMAGES_MIN: u32 = 16;

    /// The same training in batches of half the size. One that is counted in steps takes twice as many, at a lower rate.
    pub fn halve_batch(&mut self) {
        self.batch_size /= 2;
        if let Some(Tuning::Steps(piece)) = &mut self.tuning {
            piece.steps = piece.steps.saturating_mul(2);
            piece.warmup_steps = piece.warmup_steps.saturating_mul(2);
            self.learning_rate /= std::f64::consts::SQRT_2;
        }
    }

    /// `None` unless the training is counted in steps.
    pub fn tuning_steps(&self) -> Option<TuningSteps> {
        self.tuning?.steps()
    }

    /// Returns an error for a hyper-parameter that is out of range.
    pub fn check(&self) -> Result<(), FieldError> {
        within("epochs", self.epochs, 1..=Hyper::EPOCHS_MAX)?;
        within("batch_size", self.batch_size, 1..=Hyper::BATCH_MAX)?;
        if let Some(window) = self.window_mib {
            within("window_mib", window, 1..=1 << 20)?;
        }
        let rate = self.learning_rate;
        let allowed = format!("must be above 0 and below {}", Hyper::RATE_BELOW);
        ensure(
            rate > 0.0 && rate < Hyper::RATE_BELOW,
            "learning_rate",
            rate,
            allowed,
        )?;
        let shares = [
            ("momentum", self.momentum),
            ("weight_decay", self.weight_decay),
            ("label_smoothing", self.label_smoothing),
        ];
        for (field, value) in shares {
            let allowed = "must be at least 0 and below 1";
            ensure((0.0..1.0).contains(&value), field, value, allowed)?;
        }
        let (warmup, epochs) = (self.warmup_epochs, self.epochs);
        let allowed = format!("must be below the {epochs} epochs of a training from scratch");
        ensure(warmup < epochs, "warmup_epochs", warmup, allowed)?;
        if let Schedule::Step { every, factor } = self.schedule {
            within("schedule.step.every", every, 1..=Hyper::EPOCHS_MAX)?;
            let allowed = "must be above 0 and at most 1";
            ensure(
                factor > 0.0 && factor <= 1.0,
                "schedule.step.factor",
                factor,
                allowed,
            )?;
        }
        Ok(())
    }
}
