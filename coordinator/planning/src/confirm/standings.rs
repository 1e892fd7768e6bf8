//! How the entrants of a tournament have fared. The field names are part of the public interface.

use crate::limit::Limit;
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::task::{Storage, TaskId};
use imgcalc_shared::training::Net;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Standings {
    /// Those that were trained: the best net so far, and then those that came furthest.
    pub entrants: Vec<Standing>,
    /// The nets of the shelf whose weights could not be had.
    pub missing_nets: Vec<String>,
    /// The augmentations that were tested and left out, because they cost accuracy: `horizontal_flip`, `vertical_flip`, `rotation`.
    pub harmful: Vec<String>,
    /// The winner on its own format, and then the links of its chain in the order of their trainings. Empty until the first have ended.
    pub chain: Vec<Link>,
    /// The number of validation images on which those were scored.
    pub choosing_images: u32,
    /// The most accuracy that a link may lose, and the most bytes that it may take.
    pub lose: f64,
    pub bytes_max: Option<f64>,
    /// `None` if the budget did not pay for one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub teacher: Option<TeacherResult>,
    /// `None` without unlabelled images.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unlabelled: Option<UnlabelledUse>,
    /// `None` unless the search started from an earlier one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<PreviousUse>,
    /// `None` unless the search has ended with a tenth of its budget or more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unspent: Option<Unspent>,
}

/// A large frozen net with a fitted head. It need not meet the time limit.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TeacherResult {
    pub net: String,
    /// On so many validation images.
    pub accuracy: f64,
    pub validation_images: u32,
    /// On the first test images, if there are any.
    pub test_accuracy: Option<f64>,
    pub test_images: u32,
    /// Whether the winner's training gets its answers.
    pub is_learned_from: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct UnlabelledUse {
    /// The images that were imported, and those that the best net has been trained on.
    pub available: u32,
    pub used: u32,
    /// Those that have been given a label to train on.
    #[serde(default)]
    pub labelled: u32,
    /// Whether their labels were dropped, because the validation images showed them to be clearly worse than the winner's own answers.
    pub are_labels_rejected: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PreviousUse {
    /// The id of the earlier search.
    pub build: String,
    /// Whether its winner met the time limit and was trained, and whether the best net so far goes on from it.
    pub has_entered: bool,
    pub has_won: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Unspent {
    pub amount: Limit,
    pub reason: EarlyEnd,
}

/// Why a search does not use up its budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EarlyEnd {
    /// A generation has not made the winner better.
    NoGain,
    /// The winner gets all of many validation images right.
    NoErrors,
    /// It has had its epochs, and errs on too few validation images to show a gain from more.
    TooFewErrors,
    /// It has had its epochs, and the spec allows no more.
    Epochs,
}

/// The winner after a short training on a smaller storage.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Link {
    pub name: Storage,
    pub task: TaskId,
    /// Per image in a dataset.
    pub bytes: f64,
    pub accuracy: f64,
    /// An estimate of the accuracy that it loses against the winner, 0 to 1.
    pub loss: f64,
    /// Only the best format, and the best files of each type, have one. The lowest is 1.
    pub rank: Option<usize>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Standing {
    pub net: Net,
    pub is_pretrained: bool,
    /// Whether it is trained gently: with a low rate, and without changing the statistics of batch normalisation.
    pub keeps_statistics: bool,
    pub format: Format,
    /// Of its pictures, in pixels.
    pub size: Size,
    /// Its inference time per image. It is scaled from a similar size, unless it has won.
    pub time_us: f64,
    /// The validation accuracies of its frozen net with a fitted head, and after each rung.
    pub head_accuracy: Option<f64>,
    pub rung_accuracies: Vec<f64>,
    /// The worker seconds of all its trainings, and the images that those have seen.
    pub seconds: f64,
    pub images_seen: u64,
    /// How fast one worker trains it, by its latest steps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub images_per_second: Option<f64>,
    /// `None` unless it has entered as a branch of the winner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub branch: Option<BranchSettings>,
    /// `None` if its last training was on pictures that then missed the time limit, or has done harm.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deployable: Option<DeployableNet>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct DeployableNet {
    /// Its training, and its accuracy on the validation images.
    pub task: TaskId,
    pub accuracy: f64,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct BranchSettings {
    /// The factor of its style's learning rate.
    pub rate_share: f64,
    /// The strength of the further augmentation, 0 to 1.
    pub augmentation: f64,
}
