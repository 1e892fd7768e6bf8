//! A confirmation: the cheapest format, and the cheapest ordinary files, that lose at most a given accuracy.
//!
//! ```text
//! the build's estimates ─▶ ladder of formats ─▶ search ─▶ finalists ─┐
//!                                                 ▲                  ├─▶ paired bounds ─▶ decision
//! AVIF, WebP and JPEG by size and quality ─────▶ search ─▶ finalists ─┘
//!                                     equal trainings, validation images     unseen images
//! ```
//!
//! - [`recipe`]: the net and the hyper-parameters of all trainings.
//! - [`field`]: what each search chooses from.
//! - [`curve`]: the settings between those that were measured, and bytes at equal accuracy.
//! - [`ladder`]: the candidates without gaps, which of them are trained, and which become finalists.
//! - [`search`]: a coarser search, for files without estimates and for confirmations without [`Reference`].
//! - [`paired`]: the difference between two nets, with its bounds.
//! - [`recall`]: what a model's classes may lose.
//! - [`guard`]: the tests that keep a mean from hiding one of them.
//! - [`gain`]: where a speed-up comes from.
//! - [`result`]: the decisions, and what to use.
//! - [`levers`]: the same check for quantisation and incremental inference.

pub mod binomial;
pub mod cascade;
pub mod curve;
pub mod field;
pub mod gain;
mod groups;
pub(crate) mod guard;
pub mod joint;
pub mod ladder;
pub mod levers;
pub mod mean;
pub mod model;
pub mod paired;
pub mod recall;
pub mod recipe;
pub mod result;
pub mod search;
#[cfg(test)]
mod simulation;
pub mod standings;

pub use groups::GROUPS_MIN;

use crate::detours::{Detours, PlanStep};
use crate::versions::Rules;
use imgcalc_shared::dataset::{ObjectRef, Subset};
use imgcalc_shared::field::{FieldError, ensure, within};
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::task::{EvaluateTask, Files};
use imgcalc_shared::training::Measure;
use serde::{Deserialize, Serialize};
use std::ops::{Range, RangeInclusive};

/// Maximum number of finalists that a search chooses.
pub const FINALISTS_MAX: usize = 3;
/// The trainings that close the gap after a search among files without estimates.
pub const CLOSING_TRAININGS: u16 = 3;
/// The side, in pixels, at which users are taken to run their nets on larger images.
pub const USUAL_SIDE: u32 = 224;
/// Maximum number of formats that a user names.
const NAMED_MAX: usize = 8;
/// Share of images that only one of two equally trained nets gets right. It is assumed until they have been compared.
const DISAGREEMENT: f64 = 0.05;

/// The cost that is to be as low as possible.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Goal {
    /// Bytes per image in a dataset.
    #[default]
    Bytes,
    /// Inference time per image. Among equally fast ones, bytes decide.
    Time,
}

/// Everything that determines a confirmation, besides its build.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Confirm {
    /// The largest acceptable loss of accuracy against the reference, 0 to 1.
    pub lose: f64,
    pub goal: Goal,
    pub measure: Measure,
    /// Number of trainings of each finalist and of the reference that are compared.
    pub seeds: u16,
    /// Budget of each of the two searches, in trainings on images of full size. With named formats, 0 leaves ordinary files out.
    pub trainings: u16,
    /// The finalists, if the user has named them. Formats are then not searched.
    pub formats: Vec<Format>,
    /// The validation images on which the searches score their nets.
    pub search_images: Subset,
    /// The images on which the finalists are compared.
    pub images: Subset,
    /// Processor cores that feed one device, for the rate of a pipeline.
    pub cores: u16,
    /// Speed of the link that the images cross, in Gbit/s, for the same rate.
    pub link_gbit: f64,
    /// Hardware class on which the finalists are timed. Not part of a build's identity.
    pub hardware: String,
    /// Whether AVIF competes, if the user has said so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub avif: Option<bool>,
    /// The groups of the dataset's images, such as patients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<ObjectRef>,
    /// The classes of a model whose recall is proved one by one, sorted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub protect: Vec<u16>,
    /// Their recall, or without any that of all classes, if the user has given one. With 0, no class is protected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recall: Option<f64>,
    /// `None` in a confirmation of release e82cca72. Not part of a build's identity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub terms: Option<Reference>,
    /// Whether the build's spec has no `[confirm]`, but a search that implies it. None of it is then part of the build's identity.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_implied: bool,
    #[serde(skip)]
    pub detours: Detours,
}

/// What the finalists are compared with.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Reference {
    /// Files that give the dataset's pixels.
    pub reference: Files,
    /// The size of a typical image of the source, if it is known.
    pub source_size: Option<Size>,
    /// Whether the dataset's images may be smaller than those that the user runs.
    pub is_scaled: bool,
    /// The mean size of the source's files, if they are the reference.
    pub source_bytes: Option<f64>,
    pub has_avif: bool,
    /// Whether a model's answers to the originals count as the truth.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub counts_changes: bool,
    /// Whether a model's finalists have no gaps, and its changes are recorded in detail. Release a55b8344 did neither.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_details: bool,
    /// Whether the images look like frames of videos, and have no groups.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub are_frames: bool,
    /// Whether the rule of [`recall`] applies. It does not in a confirmation from before version 0.4.0.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub protects_classes: bool,
    /// Whether the groups are of near-duplicates, so that each proves no more than one image.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub groups_count_once: bool,
    /// The mean size of those groups, for a trained detector. Its bootstrap does not know them, so its bounds are widened instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group_size: Option<f64>,
    /// They may be later than the build's. `None` before version 0.5.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rules: Option<Rules>,
}

impl Reference {
    /// These files, of a source about which nothing else is known.
    pub(crate) fn plain(reference: Files) -> Reference {
        Reference {
            reference,
            source_size: None,
            is_scaled: true,
            source_bytes: None,
            has_avif: false,
            counts_changes: false,
            has_details: false,
            are_frames: false,
            protects_classes: false,
            groups_count_once: false,
            group_size: None,
            rules: Some(Rules::V0_5),
        }
    }
}

impl Goal {
    pub fn name(self) -> &'static str {
        match self {
            Goal::Bytes => "bytes",
            Goal::Time => "time",
        }
    }
}

impl Confirm {
    /// Whether the nets that a joint search has trained are all that it needs.
    pub fn suits_joint_test(&self) -> bool {
        self.goal == Goal::Time && self.seeds == 1 && self.formats.is_empty()
    }

    /// This stored confirmation, when its spec is submitted again and gives `fresh`. It keeps its candidates, but gets the safeguards
    /// that its release lacked, except the guard: that takes new tasks, and releases promised that the same search does no new work.
    pub(crate) fn renewed(&self, fresh: &Confirm) -> Confirm {
        Confirm {
            terms: self.terms.map(|terms| Reference {
                protects_classes: terms.protects_classes || fresh.protects_classes(),
                groups_count_once: terms.groups_count_once || fresh.groups_count_once(),
                group_size: terms.group_size.or(fresh.terms.and_then(|own| own.group_size)),
                ..terms
            }),
            ..self.clone()
        }
    }

    /// See [`Reference::groups_count_once`].
    pub fn groups_count_once(&self) -> bool {
        self.terms.is_some_and(|terms| terms.groups_count_once)
    }

    /// Returns an error for a setting that is out of range.
    pub fn check(&self) -> Result<(), FieldError> {
        let allowed = "must be above 0 and at most 50 %; one percentage point is written 1% or 0.01";
        let lose = format!("{} %", 100.0 * self.lose);
        ensure(self.lose > 0.0 && self.lose <= 0.5, "lose", lose, allowed)?;
        if let Some(recall) = self.recall {
            let shown = format!("{} %", 100.0 * recall);
            let allowed = "must be below 100 %, which no sample can prove; write it as 95% or 0.95";
            ensure((0.0..1.0).contains(&recall), "recall", &shown, allowed)?;
            let allowed = "would not protect the classes that `protect` names";
            ensure(recall > 0.0 || self.protect.is_empty(), "recall", &shown, allowed)?;
        }
        within("seeds", self.seeds, 1..=paired::SEEDS_MAX)?;
        within(
            "trainings",
            self.trainings,
            u16::from(self.formats.is_empty())..=64,
        )?;
        let (named, allowed) = (self.formats.len(), format!("name at most {NAMED_MAX}"));
        ensure(named <= NAMED_MAX, "formats", format!("{named} formats"), allowed)?;
        within("images", self.images.total(), 1..=EvaluateTask::IMAGES_MAX)?;
        within(
            "search_images",
            self.search_images.total(),
            1..=EvaluateTask::IMAGES_MAX,
        )?;
        let allowed = "training images cannot be used for a comparison";
        ensure(self.images.train == 0, "images", self.images.train, allowed)?;
        within("cores", self.cores, 1..=1024)?;
        within("link_gbit", self.link_gbit, 0.001..=10_000.0)
    }

    /// Whether two confirmations of one build ask the same of the unseen images.
    pub fn is_same_look(&self, other: &Confirm) -> bool {
        *other
            == Confirm {
                cores: other.cores,
                link_gbit: other.link_gbit,
                hardware: other.hardware.clone(),
                // A correction of the reference replaces the earlier answer, so there is nothing to pick from.
                // A model's reference needed none, and its later rules are another test.
                terms: self.terms.map(|terms| Reference {
                    rules: if terms.has_details {
                        terms.rules
                    } else {
                        other.terms.and_then(|terms| terms.rules)
                    },
                    ..terms
                }),
                ..self.clone()
            }
    }

    /// Whether none of its images is among those that its searches use, or a build.
    pub fn is_unseen(&self, used: Subset) -> bool {
        let run = |images: Subset| {
            let from = u64::from(images.validation_from);
            from..from + u64::from(images.validation)
        };
        let own = run(self.images);
        let is_apart = |used: Range<u64>| own.is_empty() || own.end <= used.start || used.end <= own.start;
        self.search_images.test == 0 && [used, self.search_images].map(run).into_iter().all(is_apart)
    }

    /// See [`Reference::counts_changes`].
    pub fn counts_changes(&self) -> bool {
        self.terms.is_some_and(|terms| terms.counts_changes)
    }

    fn disagreement(&self) -> f64 {
        if self.counts_changes() {
            self.lose
        } else {
            DISAGREEMENT
        }
    }

    /// What a search lets a candidate lose on the validation images. It is less than `lose`, because a finalist holds only
    /// if its whole interval is within that.
    pub fn search_loss(&self) -> f64 {
        let margin = paired::Z * (self.disagreement() / f64::from(self.images.total())).sqrt();
        self.lose - margin.min(self.lose / 2.0)
    }

    /// Number of images with which a format that loses nothing would hold in four of five confirmations.
    pub fn images_wanted(&self) -> u64 {
        (self.disagreement() * (paired::Z_WITH_POWER / self.lose).powi(2)).ceil() as u64
    }

    /// What is added to the build's seed for each compared training. With several seeds, the training of the search is not
    /// among them: it may have been chosen because its seed was lucky.
    pub fn compared_seeds(&self) -> RangeInclusive<u64> {
        match self.seeds {
            1 => 0..=0,
            seeds => 1..=seeds.into(),
        }
    }

    /// The most that all trainings can cost, in trainings on images of full size.
    pub fn trainings_max(&self) -> usize {
        let (searched, named) = (usize::from(self.trainings), self.formats.len());
        let (formats, finalists) = if named > 0 {
            (named, named)
        } else {
            (searched, FINALISTS_MAX)
        };
        let again = self.compared_seeds().filter(|seed| *seed > 0).count();
        // Closing the gap among files, and the nearly lossless files for each seed.
        let more = if self.detours.keeps(PlanStep::StrongRivals) && searched > 0 {
            usize::from(CLOSING_TRAININGS) + self.compared_seeds().count()
        } else {
            0
        };
        1 + more + searched + formats + again * (1 + FINALISTS_MAX + finalists)
    }
}
