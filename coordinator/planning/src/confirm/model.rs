//! What the confirmation of a model adds to its result.

use super::recall::Protection;
use imgcalc_shared::model::Model;
use imgcalc_shared::task::Storage;
use serde::{Deserialize, Serialize};

/// What only the confirmation of a model has. The field names are part of the public interface.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ModelFindings {
    #[serde(flatten)]
    pub model: Model,
    /// The name of the build, which its package and codebook get.
    pub package: String,
    pub assumed: Vec<String>,
    /// Whether the claim is about accuracy, and not about changed answers.
    pub labelled: bool,
    pub unused_labels: Option<String>,
    /// The number of images on which the finalists were chosen.
    pub choice_images: u32,
    /// The share of the tested originals that get the commonest answer.
    pub commonest: f64,
    /// The objects that a detector finds in them.
    pub objects: u64,
    /// The finalists on the tested images.
    pub tested: Vec<Effect>,
    /// Estimates: all candidates on a few images, and those of the searches on the images for choosing. In all estimates,
    /// ordinary files store what a format does.
    pub screened: Vec<Effect>,
    pub searched: Vec<Effect>,
    /// Files like the originals, at the model's size. `None` if the originals are no larger.
    pub only_shrunk: Option<Storage>,
    pub other_margins: Vec<Margin>,
    /// The bytes of formats and of ordinary files at one distance, by interpolation between searched candidates.
    pub equal_distance: Option<[f64; 2]>,
    /// The outputs that are not compared.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unread: Vec<String>,
    /// Whether the images look like frames of videos.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub are_frames: bool,
    /// `None` unless its classes are protected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protection: Option<Protection>,
}

/// What one way to store images does to the model.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Effect {
    pub name: Storage,
    /// Per image.
    pub bytes: f64,
    /// How far the outputs move on average, 0 to 1.
    pub distance: f64,
    /// The share of the images whose answer changes.
    pub changed: f64,
    /// The mean of the images' losses, or with labels the loss of accuracy.
    pub loss: f64,
    pub objects_lost: u64,
    pub objects_gained: u64,
    /// What a detector would lose with `--loss objects`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub object_loss: Option<f64>,
    /// The share of the changed answers of which a classifier was less than half sure, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unsure: Option<f64>,
}

/// The cheapest candidate for another allowed loss, as an estimate.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Margin {
    pub lose: f64,
    #[serde(flatten)]
    pub choice: Effect,
}
