//! What may answer in the model's place, besides a small net: a head on a frozen net, or a faster variant of the model.

use super::Spent;
use crate::dataset::ObjectRef;
use crate::digest::Digest;
use crate::fit::{Filter, Resize};
use crate::format::Size;
use crate::model::{Kind, Model, Rules};
use serde::{Deserialize, Serialize};
use std::fmt;

/// What [`super::Gate::student`] is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StudentKind {
    /// The package of a net that reads the lowest frequencies.
    #[default]
    Net,
    /// A head on the features of this net.
    Head(FrozenNet),
    /// The ONNX file of this variant.
    Variant(ModelVariant),
}

/// The digest of a [`crate::package::feature_net`] that is stored like a model. Its features depend on no model, so they serve all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct FrozenNet(pub Digest);

/// A head, and what it says about the pool: the images that have features, and no answer yet.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FittedHead {
    /// Its file.
    pub head: ObjectRef,
    /// The images that the model should answer next, in order. Most are those that the head is least sure of, and a few are random.
    pub ranking: ObjectRef,
    /// The number of the model's answers that it has learned from.
    pub examples: u64,
    /// The number of images in the pool.
    pub pool: u64,
    /// Its confidences in them, as quantiles at equal distances, the lowest first.
    pub confidences: Vec<f32>,
    /// What the fit has taken by the wall clock. All workers wait for it.
    pub elapsed: f64,
}

/// A faster way to run the model itself, which changes a few answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ModelVariant {
    /// See [`Rules::scaled_jpeg`].
    pub scaled_jpeg: bool,
    /// Whether it computes in float16. Only workers with a GPU run it.
    pub float16: bool,
}

/// A variant beside the model, on the same images.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct VariantTrial {
    /// What was tried.
    pub variant: ModelVariant,
    /// Its ONNX file.
    pub file: ObjectRef,
    /// Its time, with decoding.
    pub spent: Spent,
    /// The model's time for the same images.
    pub model_seconds: f64,
    /// The number of answers that it has changed.
    pub changed: u64,
}

impl StudentKind {
    pub(super) fn is_net(&self) -> bool {
        *self == StudentKind::Net
    }
}

impl FrozenNet {
    /// The name of its graph's output.
    pub(crate) const OUTPUT: &str = "features";
    /// The side of its pictures, in pixels.
    pub const SIDE: u32 = 160;
    /// The largest number of images that one run computes features for before its proof.
    pub const POOL_MAX: u64 = 100_000;
    /// The length of a [`FittedHead::ranking`] at most.
    pub const RANKED_MAX: u64 = 4_096;

    /// How it is run: on the whole picture, with ImageNet's normalisation.
    pub fn model(self) -> Model {
        Model {
            digest: self.0,
            kind: Kind::Embedder,
            outputs: vec![FrozenNet::OUTPUT.into()],
            size: Size::square(FrozenNet::SIDE),
            channels: 3,
            resize: Resize::stretch(Filter::Bilinear),
            bgr: false,
            mean: [123.675, 116.28, 103.53],
            std: [58.395, 57.12, 57.375],
            threshold: 0.5,
            whole: None,
            via_input: false,
            whole_files: true,
            white: None,
            padded: None,
            detected: Vec::new(),
            rules: Rules {
                scaled_jpeg: true,
                ..Rules::default()
            },
        }
    }
}

impl ModelVariant {
    /// An embedding counts as changed if its cosine similarity to the model's is lower.
    pub const SIMILARITY_MIN: f32 = 0.99;

    /// What the column `step` says of its rows.
    pub fn step(self) -> &'static str {
        match (self.scaled_jpeg, self.float16) {
            (false, false) => "model",
            (true, false) => "scaled-jpeg",
            (false, true) => "float16",
            (true, true) => "scaled-jpeg-float16",
        }
    }
}

impl fmt::Display for ModelVariant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let precision = if self.float16 { " in float16" } else { "" };
        let decoding = if self.scaled_jpeg {
            " with scaled decoding"
        } else {
            ""
        };
        write!(f, "the model{precision}{decoding}")
    }
}

impl VariantTrial {
    /// Adds it to the trial of the same variant in a list, if there is one.
    pub(super) fn add_to(self, trials: &mut Vec<VariantTrial>) {
        let is_same = |trial: &&mut VariantTrial| trial.variant == self.variant && trial.file == self.file;
        if let Some(trial) = trials.iter_mut().find(is_same) {
            trial.spent.add(self.spent);
            trial.model_seconds += self.model_seconds;
            trial.changed += self.changed;
        } else {
            trials.push(self);
        }
    }
}
