//! A confirmation: the cheapest format, and the cheapest ordinary files, that lose at most a given accuracy.
//!
//! ```text
//! the build's estimates ─▶ ladder of formats ─▶ search ─▶ finalists ─┐
//!                                                 ▲                  ├─▶ paired bounds ─▶ decision
//! JPEG and WebP by size and quality ───────────▶ search ─▶ finalists ─┘
//!                                     equal trainings, validation images     unseen images
//! ```
//!
//! - [`field`]: what each search chooses from.
//! - [`search`]: which of those are trained, and which become finalists.
//! - [`paired`]: the difference between two nets, with its bounds.
//! - [`result`]: the decisions, and what to use.
//! - [`levers`]: the same check for quantisation and incremental inference.

pub mod field;
pub mod levers;
pub mod paired;
pub mod result;
pub mod search;
#[cfg(test)]
mod simulation;

use imgcalc_shared::dataset::Subset;
use imgcalc_shared::field::{FieldError, ensure, within};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::EvaluateTask;
use imgcalc_shared::training::Measure;
use serde::{Deserialize, Serialize};
use std::ops::{Range, RangeInclusive};

/// Maximum number of finalists that a search chooses.
pub const FINALISTS_MAX: usize = 3;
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
    /// Returns an error for a setting that is out of range.
    pub fn check(&self) -> Result<(), FieldError> {
        let allowed = "must be above 0 and at most 50 %; one percentage point is written 1% or 0.01";
        let lose = format!("{} %", 100.0 * self.lose);
        ensure(self.lose > 0.0 && self.lose <= 0.5, "lose", lose, allowed)?;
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

    /// What a search lets a candidate lose on the validation images. It is less than `lose`, because a finalist holds only
    /// if its whole interval is within that.
    pub fn search_loss(&self) -> f64 {
        let margin = paired::Z * (DISAGREEMENT / f64::from(self.images.total())).sqrt();
        self.lose - margin.min(self.lose / 2.0)
    }

    /// Number of images with which a format that loses nothing would hold in four of five confirmations.
    pub fn images_wanted(&self) -> u64 {
        (DISAGREEMENT * (paired::Z_WITH_POWER / self.lose).powi(2)).ceil() as u64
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
        1 + searched + formats + again * (1 + FINALISTS_MAX + finalists)
    }
}
