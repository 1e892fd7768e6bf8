//! What students learn from.

use serde::{Deserialize, Serialize};

use crate::dataset::ObjectRef;
use crate::digest::Digest;
use crate::format::Format;
use crate::training::{Net, Normalisation};

/// The outcome of [`super::FasterStep::Teach`]: some images with the model's answers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lesson {
    /// Their number.
    pub images: u32,
    /// A batch of the codec.
    pub pictures: ObjectRef,
    /// Their probabilities.
    pub answers: ObjectRef,
    /// For the dataset's first images, the share of answers that survive a horizontal flip, a vertical flip, and a quarter turn.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub invariance: Option<[f64; 3]>,
}

/// What a student is trained on, in place of a dataset's images and labels.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lessons {
    /// To learn from.
    pub train: Vec<Lesson>,
    /// For its accuracy, which is the share of answers that equal the model's.
    pub validation: Vec<Lesson>,
    /// The number of probabilities for each image.
    pub classes: u16,
    /// From where a label counts; `None` if the classes exclude each other.
    pub threshold: Option<f64>,
    /// Empty in every planned task. Stored ledgers can hold trainings that started from the mean of these states.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mean_of: Vec<ObjectRef>,
    /// What the net's [`Backbone`] makes of the first images to learn from. If there are any, only its head is fitted, to them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub features: Vec<ObjectRef>,
    /// Whether batch normalisation keeps its statistics, as a fitted head needs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_statistics: bool,
    /// The share of the net's weights, from its input on, that do not learn.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub frozen: Option<f64>,
    /// If the classes exclude each other, the logits of model and net are divided by it. The net then also learns which classes come close.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub temperature: Option<f64>,
    /// If they exclude each other, the net answers as if all were equally common, but favours none by more than this factor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub balance: Option<f64>,
}

impl Lessons {}

/// A pretrained net without its head, on a student's pictures.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Backbone {
    /// The whole net.
    pub net: Net,
    /// Its file of weights; a script has its own.
    pub weights: Option<Digest>,
    /// What they expect.
    pub normalisation: Normalisation,
    /// That of the pictures.
    pub format: Format,
}
