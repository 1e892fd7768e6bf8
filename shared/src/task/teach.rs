//! The teacher of a tournament: a head on the features of frozen nets, whose answers the winner learns.

use super::kind::{Facts, Kind, is_share};
use super::{Guess, Outcome, Start};
use crate::dataset::{ObjectRef, Subset};
use crate::digest::Digest;
use crate::format::Size;
use crate::training::{Measure, Net, Normalisation};
use serde::{Deserialize, Serialize};

/// One step of a teacher's work.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TeachTask {
    /// The dataset whose images or labels it reads.
    pub dataset: Digest,
    /// What it does.
    pub step: TeachStep,
    /// CPU threads. They affect floating-point sums.
    pub threads: u16,
}

/// What a [`TeachTask`] does.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum TeachStep {
    /// Stores the features of some images. Its outcome is [`Outcome::Exported`].
    See {
        /// What gives them.
        viewer: Viewer,
        /// Only their training, validation and test images from `skipped` on count, in this order.
        images: Subset,
        /// The number of training images that other tasks see.
        skipped: u32,
    },
    /// Fits a head to stored features, and stores its answers. Its outcome is [`Outcome::Taught`].
    Label {
        /// The head reads the features of all these nets together.
        features: Vec<Features>,
        /// The labelled images that they begin with.
        images: Subset,
        /// The number of unlabelled images that follow. The head also learns from those that it is surest of.
        unlabelled: u32,
        /// What its accuracies mean.
        measure: Measure,
    },
}

/// A frozen net without its head.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Viewer {
    /// The whole net.
    pub net: Net,
    /// Its weights. A script may have its own.
    pub start: Start,
    /// What they expect.
    pub normalisation: Normalisation,
    /// The size to which the images are scaled for it.
    pub size: Size,
}

/// What one net has made of some images.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Features {
    /// The outcomes of [`TeachStep::See`], in the order of their images.
    pub files: Vec<ObjectRef>,
    /// The features are scaled to this length, in the root mean square. The head relies less on shorter ones.
    pub length: f64,
}

/// The outcome of [`TeachStep::Label`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Taught {
    /// The probabilities for the training images, and then for the unlabelled ones.
    pub answers: ObjectRef,
    /// On the validation images, 0 to 1.
    pub accuracy: f64,
    /// On the test images, if there are any. Nothing may be decided by it.
    pub test_accuracy: Option<f64>,
}

/// The answers of a teacher, which a training learns beside the labels.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Teaching {
    /// See [`Taught::answers`].
    pub answers: ObjectRef,
    /// The number of training images that those begin with.
    pub labelled: u32,
    /// The images that follow. They are training images too.
    pub unlabelled: Option<Unlabelled>,
}

/// The first images of a dataset without labels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Unlabelled {
    /// Its images have the shape of the labelled ones.
    pub dataset: Digest,
    /// Their number.
    pub images: u32,
}

impl TeachTask {
    /// The most probabilities in a teacher's answers, which are its images times the classes. They take 1 GiB.
    pub const ANSWERS_MAX: u32 = 1 << 28;

    /// The number of images that a net runs on.
    pub fn images_seen(&self) -> u32 {
        match self.step {
            TeachStep::See { images, skipped, .. } => images.total().saturating_sub(skipped),
            TeachStep::Label { .. } => 0,
        }
    }

    /// The net that it runs, if any.
    pub fn viewer(&self) -> Option<&Viewer> {
        match &self.step {
            TeachStep::See { viewer, .. } => Some(viewer),
            TeachStep::Label { .. } => None,
        }
    }
}

impl Kind for TeachTask {
    fn facts(&self) -> Facts<'_> {
        Facts {
            dataset: Some(self.dataset),
            start: self.viewer().map_or(Start::Scratch, |viewer| viewer.start),
            ..Facts::default()
        }
    }

    fn cost(&self, size: Size) -> f64 {
        let area = |size: Size| f64::from(size.height) * f64::from(size.width);
        self.viewer()
            .map_or(0.0, |viewer| area(viewer.size) / area(size) / 3.0)
    }

    fn accepts(&self, outcome: &Outcome) -> bool {
        match (&self.step, outcome) {
            (TeachStep::See { .. }, Outcome::Exported { .. }) => true,
            (TeachStep::Label { images, .. }, Outcome::Taught(taught)) => {
                is_share(taught.accuracy)
                    && taught.test_accuracy.is_some() == (images.test > 0)
                    && taught.test_accuracy.is_none_or(is_share)
            }
            (TeachStep::See { .. } | TeachStep::Label { .. }, _) => false,
        }
    }

    fn guess(&self, guess: &Guess) -> Outcome {
        let file = guess.object.clone();
        match self.step {
            TeachStep::See { .. } => Outcome::Exported { file },
            TeachStep::Label { images, .. } => Outcome::Taught(Taught {
                answers: file,
                accuracy: guess.accuracy,
                test_accuracy: (images.test > 0).then_some(guess.accuracy),
            }),
        }
    }
}

impl std::fmt::Display for TeachTask {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.step {
            TeachStep::See { viewer, .. } => {
                let is_script = matches!(viewer.net, Net::Torchscript { .. });
                let net = if is_script {
                    "a net".into()
                } else {
                    viewer.net.title()
                };
                write!(f, "run {net}, frozen, on {} images", self.images_seen())
            }
            TeachStep::Label { unlabelled: 0, .. } => f.write_str("fit the head of the teacher"),
            TeachStep::Label { unlabelled, .. } => write!(f, "label {unlabelled} images with the teacher"),
        }
    }
}
