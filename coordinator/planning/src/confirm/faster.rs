//! The search for a faster model. Students answer in its place when they are confident, and the rest goes to a variant of the model.
//!
//! ```text
//! images for learning ─▶ lessons ─▶ students by time ─▶ the best of each bucket ─┐
//!                                   the model in int8, and on smaller pictures ──┼▶ one cascade ─▶ falling thresholds
//!                                   a format for converted files ────────────────┘  choosing     unseen images
//! ```

pub(crate) mod proof;
pub(crate) mod sample;

use super::recall::{ClassCheck, Protection, Recall};
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::model::{Answer, Model};
use imgcalc_shared::task::{Cascade, LastStep, ModelAnswer};
use imgcalc_shared::training::{Net, Normalisation};
use serde::{Deserialize, Serialize};

/// Students are divided into so many buckets of inference time. The best of each uses its whole budget.
pub(crate) const BUCKETS: usize = 4;
/// The others stop after this share of theirs.
pub(crate) const TRIAL_SHARE: f64 = 0.125;
/// The share for a student that starts from the weights of one with larger pictures.
pub(crate) const TRANSFER_SHARE: f64 = 0.3;

/// `[faster]` in a build.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Faster {
    /// Empty for a model that takes none.
    pub students: Vec<Student>,
    /// The budget of each.
    pub seconds: f64,
    /// The most epochs, however many would fit into that.
    pub epochs: u32,
    pub int8: bool,
    /// The right answers to some of the tested images, sorted, if the dataset has no labels.
    pub labels: Vec<(u32, ModelAnswer)>,
    /// What the model takes for an image, for estimates. Not part of a build's identity.
    pub model_seconds: f64,
}

/// A net, the size of its pictures, and its recipe.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Student {
    pub net: Net,
    pub keep: u16,
    pub normalisation: Normalisation,
    pub learning_rate: f64,
}

/// The answer. The field names are part of the public interface.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Speedup {
    /// The fastest cascade that holds; `None` if none pays.
    pub best: Option<Proved>,
    /// The same without smaller pictures, if `best` has them.
    pub at_full_size: Option<Proved>,
    /// The model's time for a source file, and the bytes of that.
    pub model_us: f64,
    pub source_bytes: f64,
    /// The model's own score on the tested images, if all have labels.
    pub accuracy: Option<f64>,
    pub lose: f64,
    /// What `lose` is a share of, in words.
    pub measure: String,
    /// Whether the claim is about accuracy, and not about changed answers.
    pub labelled: bool,
    /// The numbers of images for learning, for choosing and for the proof.
    pub learning_images: u32,
    pub choice_images: u32,
    pub images: u32,
    /// The speed-up that the images for choosing have suggested.
    pub expected: f64,
    /// About the speed-up that labels would prove.
    pub with_labels: Option<f64>,
    /// The images that still need a label for that, each with its competing answers.
    #[serde(skip)]
    pub disputed: Vec<(u32, Vec<ModelAnswer>)>,
    pub students: Vec<TriedStudent>,
    pub variants: Vec<TriedVariant>,
    /// What could not compete, and why.
    pub left_out: Vec<String>,
    pub hardware: String,
    /// As in [`crate::confirm::model::ModelFindings`].
    pub assumed: Vec<String>,
    pub unread: Vec<String>,
    pub commonest: f64,
    pub are_frames: bool,
    /// As in [`crate::confirm::result::Confirmation`].
    pub groups: Option<usize>,
    pub looks: usize,
    /// `None` unless its classes are protected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protection: Option<Protection>,
    /// What a clearly faster cascade would lose of a class, although it is within `lose`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<Recall>,
}

/// A cascade that holds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Proved {
    /// Released programs read this field as `chain`.
    #[serde(rename = "chain")]
    pub cascade: Cascade,
    /// The students, and then the last step.
    pub steps: Vec<StepFacts>,
    pub on_source: PathFacts,
    /// `None` unless converting holds and pays.
    pub converted: Option<PathFacts>,
    pub worst_class: Option<WorstClass>,
    /// On source files; `None` unless classes are protected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub classes: Option<ClassCheck>,
    /// The names of the classes in each of [`Cascade::deferred`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub deferred: Vec<Vec<String>>,
    /// The limit of the audit: a share of all images that students answer otherwise than the last step would.
    pub changes_max: f64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StepFacts {
    pub name: String,
    pub net_us: f64,
    /// The share of the tested images that it answers.
    pub answers: f64,
}

/// A cascade on one kind of files. All values are means over the tested images.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PathFacts {
    /// Decoding, nets and the audit.
    pub time_us: f64,
    pub speedup: f64,
    pub bytes: f64,
    /// The share of the answers that change.
    pub changed: f64,
    pub loss: f64,
    /// Its bound in the test. The cascade was picked afterwards, so only [`Speedup::lose`] is proved.
    pub loss_max: f64,
}

/// The class that loses the largest share of its images.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct WorstClass {
    pub name: String,
    pub lost: u32,
    pub images: u32,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TriedStudent {
    pub name: String,
    pub format: Format,
    pub learning_rate: f64,
    pub epochs: u32,
    /// The share of its answers that are the model's, on images for choosing.
    pub agreement: f64,
    /// `None` if it was stopped early.
    pub net_us: Option<f64>,
}

/// A variant of the model alone, on the images for choosing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TriedVariant {
    #[serde(flatten)]
    pub last: LastStep,
    pub net_us: f64,
    pub changed: f64,
    pub loss: f64,
}

impl Faster {
    /// The most time that all trainings take together.
    pub fn training_seconds(&self) -> f64 {
        let buckets = self.students.len().min(BUCKETS) as f64;
        self.seconds * (self.students.len() as f64 * TRIAL_SHARE + buckets * (1.0 + TRANSFER_SHARE))
    }
}

impl Student {
    pub(crate) fn name(&self, Size { height, width }: Size) -> String {
        let net = if let Net::Plain { width } = self.net {
            format!("small net of width {width}")
        } else {
            "pretrained net".into()
        };
        format!("{net}, {height}×{width}")
    }
}

impl Speedup {
    /// The fastest cascade that can have the model's own inputs and outputs, or why there is none.
    pub fn for_drop_in(&self, model: &Model) -> Result<&Proved, &'static str> {
        let best = self.best.as_ref().ok_or("nothing was shown to be faster")?;
        let has_positions = !model.takes_students() && model.answer() != Answer::Neighbour;
        if has_positions && best.cascade.last.shrink.is_some() {
            return self.at_full_size.as_ref().ok_or("the gain comes from smaller pictures, which change the size or the scale of this model's outputs");
        }
        if let Some(why) = model
            .drop_in_obstacle()
            .filter(|_| !best.cascade.students.is_empty())
        {
            return Err(why);
        }
        Ok(best)
    }
}
