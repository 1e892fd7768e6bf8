//! The search for a faster model. Students answer in its place when they are confident, and the rest goes to a variant of the model.
//!
//! ```text
//! images for learning ─▶ lessons ─▶ rounds of training ─▶ the most useful students ─┐
//!                                   the model in int8, and on smaller pictures ─────┼▶ one cascade ─▶ falling thresholds ─▶ timed
//!                                   a format for converted files ───────────────────┘  choosing     unseen images
//! ```
//!
//! [`search`] plans these tasks for a dataset. [`predict`] teaches and proves a student while a source is answered.

pub(crate) mod estimate;
#[cfg(test)]
pub(crate) mod examples;
mod forecast;
pub(crate) mod method;
pub mod predict;
pub(crate) mod price;
pub(crate) mod proof;
pub(crate) mod recipe;
pub(crate) mod sample;
pub(crate) mod search;

use crate::confirm::cascade::WORTHWHILE;
use crate::confirm::recall::{ClassCheck, Protection, Recall};
use crate::findings::Findings;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::model::{Answer, Model};
use imgcalc_shared::task::{Cascade, LastStep, Measured, ModelAnswer};
use imgcalc_shared::training::{Net, Normalisation};
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// The legs of a training. Each takes this share of a student's budget, and at most so many students take part in it.
pub(crate) const LEGS: [(f64, usize); 3] = [(0.0625, usize::MAX), (0.1875, 4), (1.0, 2)];
/// An epoch also augments its images, and ends with a score.
const EPOCH_OVERHEAD: f64 = 1.2;
/// At a higher rate, a pretrained net forgets what its head was fitted to.
const TUNING_RATE: f64 = 5e-5;
/// MobileNetV4 bears a higher one, and then learns more in a long leg.
const MOBILE_TUNING_RATE: f64 = 3e-4;
/// Small nets learn at this multiple of their rate, because their legs are short.
const SMALL_RATE_FACTOR: f64 = 2.0;
/// Converting a user's files is worth its trouble only if that makes the cascade so many times as fast again.
pub(crate) const CONVERTING_PAYS: f64 = 1.5;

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
    /// The number of images that the user has at once, unless it is the usual one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch: Option<u32>,
    /// Whether JPEG files are read at a smaller scale, times are CPU times of whole batches, students learn in rounds, and the
    /// result is timed. Builds from before version 0.4.0 do without. Not part of a build's identity.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_measured: bool,
    /// If the students are those of an earlier search, its [`Earlier::speedup`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier: Option<f64>,
}

/// A net, the size of its pictures, and its recipe.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Student {
    pub net: Net,
    pub keep: u16,
    pub normalisation: Normalisation,
    pub learning_rate: f64,
    /// What it starts from, unless that is a script's own weights or random ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weights: Option<ObjectRef>,
}

/// The students that a search has ended with. A search on further images tries them first.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Earlier {
    /// With their trained weights.
    pub students: Vec<Student>,
    /// An estimate for their best cascade that does not depend on the user's limits.
    pub speedup: f64,
}

/// An estimate while the search runs.
#[derive(Clone, Debug, PartialEq)]
pub struct BestSoFar {
    pub speedup: f64,
    /// Their names, in order.
    pub students: Vec<String>,
}

/// The answer. The field names are part of the public interface.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Speedup {
    /// The fastest cascade that holds; `None` if none pays.
    pub best: Option<Proved>,
    /// The same without smaller pictures and without a detector's students, if `best` has any of these.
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
    /// As in [`crate::methods::model::ModelFindings`].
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
    /// The times of the fastest cascade that holds, also if they show that it does not pay. Without them, all times are sums of
    /// those of the steps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub measured: Option<Measurements>,
    /// What all its tasks have taken, in the unit of those times: seconds of one thread, or of a GPU.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub search_seconds: Option<f64>,
    /// Whether its students come from an earlier search. They have learned on unless `learning_images` is 0.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_earlier_students: bool,
    #[serde(skip)]
    pub taught: Option<Earlier>,
}

/// A cascade in the predictor.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Measurements {
    /// The number of images at once, for which it was chosen.
    pub batch: u32,
    pub on_source: Timed,
    /// On source files, one at a time.
    pub single: Timed,
    /// `None` unless converting holds.
    pub converted: Option<Timed>,
    /// With `batch` at once, and one at a time.
    pub drop_in: [DropInTiming; 2],
    /// The number of images that the model's file demands in each run, if that is several.
    pub fixed_batch: Option<u32>,
    /// Whether other work has disturbed any time on a GPU, also one that chose the steps or the students' epochs.
    pub is_disturbed: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Timed {
    pub times: Measured,
    pub speedup: f64,
    pub limit: Limit,
    /// The tested images that it ran on.
    pub images: Range<u32>,
}

/// How to time a drop-in file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DropInTiming {
    pub at_once: u32,
    /// Some of the tested ones.
    pub images: Range<u32>,
    /// What the last step takes more on average than on these, as a share of the unchanged model's time. It may be negative.
    pub missing: f64,
}

/// What takes most of a cascade's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Limit {
    Decoding,
    Students,
    Model,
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
    /// `None` unless converting holds. See also [`Proved::pays_to_convert`].
    pub converted: Option<PathFacts>,
    pub worst_class: Option<WorstClass>,
    /// On source files; `None` unless classes are protected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub classes: Option<ClassCheck>,
    /// The names of the classes in each of [`Cascade::deferred`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub deferred: Vec<Vec<String>>,
    /// Those of [`Cascade::watched`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub watched: Vec<String>,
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
    pub const USUAL_BATCH: u32 = 32;
    /// More images at once change no time.
    pub const BATCH_MAX: u32 = 4096;

    /// The number of images that the user has at once.
    pub fn at_once(&self) -> u32 {
        self.batch.unwrap_or(Faster::USUAL_BATCH)
    }

    /// The epochs on so many images that fit into a student's budget, if it takes this long to learn from one.
    pub(crate) fn epochs_within(&self, step_us: f64, images: u32) -> u32 {
        (1e6 * self.seconds / (EPOCH_OVERHEAD * step_us * f64::from(images))) as u32
    }

    /// The most time that all trainings take together.
    pub fn training_seconds(&self) -> f64 {
        let shares = LEGS
            .iter()
            .map(|&(share, most)| share * self.students.len().min(most) as f64);
        self.seconds * shares.sum::<f64>()
    }
}

impl Student {
    /// Whether it is not pretrained.
    pub(crate) fn is_small(&self) -> bool {
        matches!(self.net, Net::Plain { .. })
    }

    /// Orders small nets by their operations, which grow with the square of this.
    pub(crate) fn rough_cost(&self) -> u32 {
        let Net::Plain { width } = self.net else {
            return u32::MAX;
        };
        u32::from(width) * u32::from(self.keep)
    }

    /// Its learning rate in [`LEGS`].
    pub(crate) fn leg_rate(&self) -> f64 {
        match self.net {
            Net::Plain { .. } => SMALL_RATE_FACTOR * self.learning_rate,
            Net::MobilenetV4ConvSmall {} => self.learning_rate.min(MOBILE_TUNING_RATE),
            _ => self.learning_rate.min(TUNING_RATE),
        }
    }

    pub(crate) fn name(&self, Size { height, width }: Size) -> String {
        format!("{}, {height}×{width}", self.net.as_student())
    }
}

impl Timed {
    /// The last step's time counts as often as that step runs on average.
    pub(crate) fn of(mut times: Measured, typical: price::Typical) -> Timed {
        let more_us = times.last_us * (typical.last_factor - 1.0);
        // Beside a GPU, the parts overlap, so each is only a share of the time.
        let overlap = (times.time_us / (times.decoding_us + times.students_us + times.last_us)).min(1.0);
        times.time_us += overlap * more_us;
        times.last_us += more_us;
        let [(limit, _), ..] = Timed::parts_of(&times);
        Timed {
            times,
            speedup: times.speedup(),
            limit,
            images: typical.images,
        }
    }

    /// The share of each part, the largest first.
    pub fn parts(&self) -> [(Limit, f64); 3] {
        Timed::parts_of(&self.times)
    }

    fn parts_of(times: &Measured) -> [(Limit, f64); 3] {
        let all = (times.decoding_us + times.students_us + times.last_us).max(f64::EPSILON);
        let mut parts = [
            (Limit::Decoding, times.decoding_us / all),
            (Limit::Students, times.students_us / all),
            (Limit::Model, times.last_us / all),
        ];
        parts.sort_by(|a, b| b.1.total_cmp(&a.1));
        parts
    }
}

impl Proved {
    /// Whether the user is advised to convert.
    pub fn pays_to_convert(&self) -> bool {
        let least = CONVERTING_PAYS * self.on_source.speedup;
        self.converted.as_ref().is_some_and(|own| own.speedup >= least)
    }
}

impl Speedup {
    /// Puts measured times in the place of the sums, and withdraws a cascade that they show not to pay.
    pub(crate) fn take_times(&mut self, measured: Measurements) {
        let Some(best) = &mut self.best else { return };
        let correction = measured.on_source.speedup / best.on_source.speedup;
        self.with_labels = self.with_labels.map(|hoped| hoped * correction);
        self.model_us = measured.on_source.times.model_us;
        let paths = [(&mut best.on_source, &measured.on_source)];
        for (facts, timed) in paths
            .into_iter()
            .chain(best.converted.as_mut().zip(measured.converted.as_ref()))
        {
            facts.time_us = timed.times.time_us;
            facts.speedup = timed.speedup;
        }
        if best.on_source.speedup * WORTHWHILE < 1.0
            && !(best.pays_to_convert() && best.converted.iter().all(|own| own.speedup * WORTHWHILE >= 1.0))
        {
            self.best = None;
            self.at_full_size = None;
        }
        self.measured = Some(measured);
    }

    /// The number of images after which the saved time equals that of the search.
    pub fn repaid_after(&self) -> Option<f64> {
        let saved_us = self.model_us - self.best.as_ref()?.on_source.time_us;
        (saved_us > 0.0).then_some(1e6 * self.search_seconds? / saved_us)
    }

    /// The fastest cascade that can have the model's own inputs and outputs, or why there is none.
    pub fn for_drop_in(&self, model: &Model) -> Result<&Proved, &'static str> {
        let mut best = self.best.as_ref().ok_or("nothing was shown to be faster")?;
        if !model.detected.is_empty() {
            return Err(
                "the limit was proved only for the classes of --detect, but a drop-in file would find all",
            );
        }
        if model.kind.detects() && !best.cascade.students.is_empty() {
            best = self
                .at_full_size
                .as_ref()
                .ok_or("the gain comes from skipping empty images, and a detector's file cannot skip any")?;
        }
        let has_positions = !model.has_probabilities() && model.answer() != Answer::Neighbour;
        if has_positions && best.cascade.last.shrink.is_some() {
            best = self.at_full_size.as_ref().ok_or("the gain comes from smaller pictures, which change the size or the scale of this model's outputs")?;
        }
        if best.cascade.students.is_empty() && best.cascade.last.unscaled() == LastStep::default() {
            return Err(
                "the gain comes from scaled decoding, which happens before an ONNX file gets its input",
            );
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

impl Findings {
    /// The result of a search for a faster model, once it has ended.
    pub fn faster(&self) -> Option<&Speedup> {
        self.own.get()
    }

    pub fn faster_mut(&mut self) -> Option<&mut Speedup> {
        self.own.get_mut()
    }

    /// Its estimate until then.
    pub fn best_so_far(&self) -> Option<&BestSoFar> {
        self.own.get()
    }
}
