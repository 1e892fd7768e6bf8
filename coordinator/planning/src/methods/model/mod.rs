//! A confirmation for a model, which is only run and never trained.
//!
//! ```text
//! probe ─▶ table ─┐
//! flat formats ───┼▶ screening ─▶ two ladders ─▶ bisection ─▶ finalists ─▶ one sequence of tests
//! files by size ──┘  64 images                   a fifth                   the rest
//! ```

pub(crate) mod choice;
pub(crate) mod classes;
#[cfg(test)]
pub(crate) mod examples;
pub(crate) mod finalists;
pub(crate) mod forecast;
pub(crate) mod method;
pub(crate) mod plan;
pub(crate) mod runs;
pub(crate) mod silence;

pub use crate::confirm::model::{Effect, Margin, ModelFindings};
use crate::confirm::recall::Classes;
use crate::methods::design::Series;
use imgcalc_shared::format::{BlockShape, Family, Format, Positions, Quantisation, Sampling, Size, Table};
use imgcalc_shared::model::Model;
use imgcalc_shared::task::{ModelAnswer, Probed, Sketch, Storage};
use serde::{Deserialize, Serialize};

/// The images on which the model is probed, and on which all candidates are screened.
pub const PROBED_IMAGES: u32 = 48;
pub const SCREENED_IMAGES: u32 = 64;
/// Maximum number of images to choose on, and in an embedder's gallery.
pub const CHOICE_IMAGES_MAX: u32 = 2_000;
pub const GALLERY_MAX: u32 = 256;
/// Maximum number of images that students learn from.
const LEARNED_MAX: u32 = 50_000;
/// The factors at which formats are screened. A search also tries those in between.
pub const FACTORS: [u16; 6] = [2, 5, 12, 30, 80, 240];
/// The dead zone of the formats, in percent. A net that is not trained on them needs a smaller one than a design has.
pub const DEAD_ZONE: u16 = 20;
/// The base 2 logarithm of a table's smallest multiplier.
const FINEST: f64 = -1.0;

/// The model of a build.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ModelSetup {
    pub model: Model,
    /// The names of its classes, if they are known.
    pub names: Vec<String>,
    /// See [`imgcalc_shared::model::ModelFacts::width`].
    pub width: u32,
    /// See [`imgcalc_shared::model::ModelFacts::assumed`].
    pub assumed: Vec<String>,
    /// The output for each of the dataset's classes; empty if labels are not used.
    pub outputs: Vec<u16>,
    /// Why the dataset's labels are not used, if it has any.
    pub unused_labels: Option<String>,
    /// Side of the blocks of the formats.
    pub block: u16,
    /// The dataset's first image that is not for choosing.
    pub first_tested: u32,
    /// What the spec says, if anything. Unlike [`Model::whole_files`], it is part of a build's identity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store: Option<Store>,
    /// See [`imgcalc_shared::model::ModelFacts::unread`]. Not part of a build's identity.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unread: Vec<String>,
    /// What the user calls the model. Not part of a build's identity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// Whether the build stops if the model gives no image a label. Not part of a build's identity.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub must_answer: bool,
    /// If it is set, the build searches for speed instead of a storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub faster: Option<crate::methods::students::Faster>,
}

/// What ordinary files store of an image.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Store {
    /// All of it, in its proportions.
    Whole,
    /// What a format stores: usually the model's input.
    Input,
}

/// The answers to one tested image.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ImageAnswers {
    pub image: u32,
    pub before: ModelAnswer,
    /// `None` if it does not change.
    pub after: Option<ModelAnswer>,
    /// From 0 to 1, against the answer to the original.
    pub loss: f64,
    /// Before and after, for a few images.
    pub sketches: Option<[Sketch; 2]>,
}

impl Classes for ModelSetup {
    fn model(&self) -> &Model {
        &self.model
    }

    fn last_class(&self) -> u16 {
        let classes = if self.names.is_empty() {
            self.width as usize
        } else {
            self.names.len()
        };
        classes.saturating_sub(1) as u16 + u16::from(self.is_yes_or_no())
    }

    fn counted_class(&self, class: u16) -> String {
        if self.is_yes_or_no() && class == 1 {
            format!("not {}", self.class(0))
        } else {
            self.class(class)
        }
    }

    fn is_yes_or_no(&self) -> bool {
        self.model.is_yes_or_no(self.width as usize)
    }
}

impl ModelSetup {
    pub fn family(&self) -> Family {
        Family {
            shape: BlockShape::Square,
            ..Family::new(Sampling::Full, self.block)
        }
    }

    /// Photographs often do better in blocks of half the side.
    pub fn halved(&self) -> Option<Family> {
        (self.block == 16).then(|| Family {
            block: 8,
            ..self.family()
        })
    }

    /// The formats to screen with each variant of this table.
    pub fn with_table(&self, table: Table) -> Vec<Vec<Format>> {
        let variants = table.variants();
        let halved = self.halved().map(|family| formats(family, variants[0]));
        variants
            .into_iter()
            .map(|table| formats(self.family(), table))
            .chain(halved)
            .collect()
    }

    /// The number of images that students learn from, if so many are kept for choosing.
    pub fn learned_images(&self, choice_images: u32) -> u32 {
        self.first_tested.saturating_sub(choice_images).min(LEARNED_MAX)
    }

    /// See [`Model::student_outputs`].
    pub fn student_outputs(&self) -> u16 {
        self.model.student_outputs(self.width as usize) as u16
    }

    /// The images in a task that runs the model this often on each. A task takes seconds, or minutes for a large model on a CPU.
    pub fn images_per_task(&self, passes: usize) -> u32 {
        let Size { height, width } = self.model.size;
        let images = 600 * 224 * 224 / (u64::from(height) * u64::from(width) * passes as u64).max(1);
        1 << images.clamp(2, 128).ilog2()
    }

    /// Its title and the start of its digest, which tells the versions of one file apart.
    pub fn described(&self) -> String {
        let title = self.title.as_deref().unwrap_or(self.model.kind.name());
        format!("{title} (BLAKE3 {})", self.model.digest.short())
    }

    /// The name of a class, or else its number.
    pub fn class(&self, class: u16) -> String {
        self.names
            .get(usize::from(class))
            .cloned()
            .unwrap_or_else(|| class.to_string())
    }

    /// Those of its package.
    pub fn classes(&self) -> Vec<String> {
        if self.model.has_probabilities() {
            (0..self.width as u16).map(|class| self.class(class)).collect()
        } else {
            self.names.clone()
        }
    }
}

fn formats(family: Family, table: Table) -> Vec<Format> {
    let format = |factor: u16| {
        family
            .format(
                family.block,
                Quantisation {
                    dead_zone: DEAD_ZONE,
                    table,
                    ..factor.into()
                },
            )
            .ok()
    };
    FACTORS.into_iter().filter_map(format).collect()
}

/// The table whose steps are inverse to the model's sensitivity, so that every frequency and region does the same harm.
pub fn table_of(probes: &[&Probed]) -> Table {
    let channels = probes.first().map_or(0, |probed| probed.responses.len());
    let mut sums: Vec<[f64; Table::KNOTS]> = Vec::from_iter((0..channels).map(|channel| {
        std::array::from_fn(|knot| probes.iter().map(|probed| probed.responses[channel][knot]).sum())
    }));
    // Small blocks have no frequency in some bands.
    for channel in &mut sums {
        for knot in 1..Table::KNOTS {
            if channel[knot] == 0.0 {
                channel[knot] = channel[knot - 1];
            }
        }
    }
    let largest = sums.as_flattened().iter().copied().fold(0.0, f64::max);
    if largest == 0.0 {
        return Table::FLAT;
    }
    Table::nearest(&Vec::from_iter(
        sums.iter()
            .map(|channel| channel.map(|sum| FINEST + libm::log2(largest / sum) / 2.0)),
    ))
    .with_positions(Positions::following(std::array::from_fn(|region| {
        probes.iter().map(|probed| probed.regions[region]).sum()
    })))
}

impl ModelFindings {
    /// What a finalist does to the tested images.
    pub fn effect(&self, name: Storage) -> Option<&Effect> {
        self.tested.iter().find(|one| one.name == name)
    }

    /// The screened candidates of one kind that move the outputs less than all smaller ones.
    pub fn front(&self, series: Series) -> Vec<Effect> {
        let is_lossy = |one: &Effect| one.name.input() != imgcalc_shared::task::Input::Pixels;
        let mut found = Vec::from_iter(
            self.screened
                .iter()
                .copied()
                .filter(|one| is_lossy(one) && Series::of(one.name) == series),
        );
        found.sort_by(|a, b| a.bytes.total_cmp(&b.bytes));
        found.dedup_by(|next, last| next.distance >= last.distance);
        found
    }
}
