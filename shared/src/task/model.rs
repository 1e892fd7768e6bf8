//! Running a model on a few original files, and on what is left of them when they are stored.
//!
//! A task runs the model on the originals itself. Both answers to an image so come from the same machine, and no outputs have
//! to be stored. Only students are tried so often on the same images that the model's answers to those are recorded.

use super::kind::{Facts, Kind};
use super::{Codec, Encoding, FasterStep, Guess, Outcome, Storage, alternating};
use crate::dataset::ObjectRef;
use crate::detection::Hit;
use crate::digest::Digest;
use crate::format::{Family, Positions, Size, Table};
use crate::model::Model;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::Range;

/// See the module documentation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ModelTask {
    /// A dataset that has its original files.
    pub dataset: Digest,
    /// The model and its preprocessing.
    pub model: Box<Model>,
    /// The dataset's first images are an embedder's gallery, and codebooks are fitted to them. This is their number.
    pub gallery: u32,
    /// The images to work on.
    pub images: Range<u32>,
    /// What to do with them.
    pub step: ModelStep,
    /// Outcomes of [`FasterStep::Record`] that cover the images. The unchanged model then does not run on their originals.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub recorded: Vec<ObjectRef>,
}

/// What a [`ModelTask`] does.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ModelStep {
    /// Rounds each band of frequencies of a table for this family, and each region, and measures how much the outputs move.
    Probe(Family),
    /// Finds the answers that change.
    Compare {
        /// The ways to store the images.
        storages: Vec<Storage>,
        /// The dataset's groups, if the outcome is to list them.
        groups: Option<ObjectRef>,
        /// Whether the outcome has [`Changes::losses`] and [`Compared::unsure`].
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        details: bool,
        /// For mAP, the model's class for each of the dataset's.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        annotated: Vec<u16>,
        /// Whether the outcome has [`Compared::classes`] and [`Changes::class_losses`].
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        by_class: bool,
    },
    /// Draws the answers to a few images, before and after.
    Sketch {
        /// How they are stored.
        storage: Storage,
        /// Their numbers. [`ModelTask::images`] only counts them.
        images: Vec<u32>,
    },
    /// Works on students, or on variants of the model.
    Faster(FasterStep),
    /// Measures decoding and resizing in alternation. The model's own time is the same for all.
    Time {
        /// The ways to store the images.
        storages: Vec<Storage>,
        /// Hardware class that the times are valid for.
        hardware: String,
    },
}

/// A class; or the number of the nearest image in the gallery; or the classes of the first [`Compared::OBJECTS_MAX`] objects or
/// regions; or the labels; or the characters. It is empty for numbers.
pub type ModelAnswer = Vec<u16>;

/// The outcome of [`ModelStep::Probe`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Probed {
    /// For each channel and band, the response to an error of a given size. They add up to at most 1.
    pub responses: Vec<[f64; Table::KNOTS]>,
    /// The same for each region; zeros if the images have too few blocks.
    #[serde(default)]
    pub regions: [f64; Positions::REGIONS],
    /// Files that take about as many bytes as the originals, at their size.
    pub like_source: Encoding,
}

/// The outcome of [`ModelStep::Compare`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Compared {
    /// The answer to each original.
    pub answers: Vec<ModelAnswer>,
    /// The label of each image. Coordinators do not read the dataset.
    pub labels: Vec<u16>,
    /// The group of each image, if they were asked for.
    pub groups: Vec<u32>,
    /// The size of all originals together.
    pub bytes: u64,
    /// The objects that a detector finds in them.
    pub objects: u32,
    /// One for each storage.
    pub rows: Vec<Changes>,
    /// The images of which a classifier is less than half sure.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unsure: Vec<u32>,
    /// All classes among the objects or regions of each original, sorted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub classes: Vec<Vec<u16>>,
    /// For mAP, the classes of each image's annotated objects.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub instances: Vec<Vec<u16>>,
    /// For mAP, what is found in each original.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hits: Vec<Vec<Hit>>,
}

/// What one way to store images does to some of them. Single numbers are sums.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Changes {
    /// Of ordinary files, or of a format's small files.
    pub bytes: u64,
    /// Of files that need no codebook.
    pub file_bytes: u64,
    /// How far the outputs move: 0 to 1 for each image. It varies far less by chance than the changed answers do.
    pub distance: f64,
    /// The images whose answers change, by their number in the dataset, with the new answers.
    pub changed: Vec<(u32, ModelAnswer)>,
    /// Objects that are no longer found.
    pub lost: u32,
    /// Objects that were not found before.
    pub gained: u32,
    /// For a segmenter or a detector, the share of the regions or objects that changes in each image of `changed`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub losses: Vec<f32>,
    /// For each image of `changed` and each of its [`Compared::classes`], the percentage of the objects or pixels that is lost,
    /// rounded up.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub class_losses: Vec<Vec<u8>>,
    /// A student's confidence in each image.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub confidences: Vec<f32>,
    /// Its [second guess](crate::model::Model::second_guess) for each. Tasks that version 0.3 could have planned get none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub second_guesses: Vec<u16>,
    /// The [top scores](crate::model::Model::top_scores) for each image, of the unchanged model or of a student on source files.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scores: Vec<Vec<f32>>,
    /// For mAP, what is found in each image.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hits: Vec<Vec<Hit>>,
}

/// An answer as a drawing over the model's input. Positions are x and y, in thousandths of its sides.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Sketch {
    /// The corners of each object, and whether the other answer lacks it.
    pub outlines: Vec<([[i16; 2]; 4], bool)>,
    /// Key points.
    pub points: Vec<[i16; 2]>,
    /// Runs of one colour in a grid of [`Sketch::SIDE`] cells a side: row, first column, length and colour.
    pub runs: Vec<[u16; 4]>,
    /// The place and the value of the number that moves most.
    pub number: Option<(u32, f32)>,
}

impl Sketch {
    /// See [`Sketch::runs`].
    pub const SIDE: u16 = 80;
}

impl Compared {
    /// Maximum number of objects that an answer lists. All objects are compared.
    pub const OBJECTS_MAX: usize = 20;
}

impl ModelTask {
    /// Whether it is a comparison that records the loss of each class.
    pub fn is_by_class(&self) -> bool {
        matches!(
            self.step,
            ModelStep::Compare { by_class: true, .. }
                | ModelStep::Faster(FasterStep::Compare { by_class: true, .. })
        )
    }

    /// How often the model runs on an image, for all images together.
    pub fn passes(&self) -> usize {
        self.images.len()
            * match &self.step {
                ModelStep::Probe(_) => {
                    1 + Positions::REGIONS + Table::KNOTS * usize::from(self.model.channels)
                }
                ModelStep::Compare { storages, .. } => 1 + storages.len(),
                ModelStep::Sketch { .. } => 2,
                ModelStep::Faster(step) => step
                    .passes()
                    .saturating_sub(usize::from(!self.recorded.is_empty())),
                ModelStep::Time { .. } => 0,
            }
    }
}

impl Kind for ModelTask {
    fn facts(&self) -> Facts<'_> {
        Facts {
            dataset: Some(self.dataset),
            hardware: match &self.step {
                ModelStep::Time { hardware, .. } => Some(hardware),
                ModelStep::Faster(step) => step.hardware(),
                ModelStep::Probe(_) | ModelStep::Compare { .. } | ModelStep::Sketch { .. } => None,
            },
            ..Facts::default()
        }
    }

    fn cost(&self, _: Size) -> f64 {
        // A model has no epochs. Only the ratios among its tasks matter.
        self.passes() as f64 / 1000.0
    }

    fn accepts(&self, outcome: &Outcome) -> bool {
        let images = self.images.len();
        let is_sum = |sum: &f64| (0.0..=images as f64).contains(sum);
        let is_whole = |found: &Compared, rows: usize, groups: &Option<ObjectRef>, annotated: &[u16]| {
            let judged = if annotated.is_empty() { 0 } else { images };
            let is_possible = |row: &Changes| {
                let has_losses = self.model.partial_loss().is_some() || !row.losses.is_empty();
                is_sum(&row.distance)
                    && row.hits.len() == judged
                    && (!has_losses || row.losses.len() == row.changed.len())
                    && row.losses.iter().all(|loss| (0.0..=1.0).contains(loss))
                    && row.changed.iter().all(|(image, _)| self.images.contains(image))
            };
            let has_class_losses = |row: &Changes| {
                let fits = |((image, _), losses): (&(u32, ModelAnswer), &Vec<u8>)| {
                    losses.len() == found.classes[(image - self.images.start) as usize].len()
                        && losses.iter().all(|percent| *percent <= 100)
                };
                row.class_losses.len() == row.changed.len()
                    && row.changed.iter().zip(&row.class_losses).all(fits)
            };
            [found.answers.len(), found.labels.len()] == [images; 2]
                && found.groups.len() == groups.as_ref().map_or(0, |_| images)
                && [found.instances.len(), found.hits.len()] == [judged; 2]
                && found.rows.len() == rows
                && found.rows.iter().all(is_possible)
                && found.classes.len() == images * usize::from(self.is_by_class())
                && (!self.is_by_class() || found.rows.iter().all(has_class_losses))
        };
        match (&self.step, outcome) {
            (
                ModelStep::Probe(_),
                Outcome::Probed(Probed {
                    responses, regions, ..
                }),
            ) => {
                responses.len() == usize::from(self.model.channels)
                    && responses.as_flattened().iter().chain(regions).all(is_sum)
            }
            (ModelStep::Sketch { .. }, Outcome::Sketches { rows }) => rows.len() == images,
            (
                ModelStep::Compare {
                    storages,
                    groups,
                    annotated,
                    ..
                },
                Outcome::Compared(found),
            ) => is_whole(found, storages.len(), groups, annotated),
            (
                ModelStep::Faster(
                    step @ FasterStep::Compare {
                        steps,
                        groups,
                        annotated,
                        ..
                    },
                ),
                Outcome::Compared(found),
            ) => is_whole(found, steps.len(), groups, annotated) && step.accepts(images, outcome),
            (ModelStep::Faster(step), _) => step.accepts(images, outcome),
            (ModelStep::Time { storages, .. }, _) => alternating::has_times(outcome, storages.len()),
            _ => false,
        }
    }

    fn guess(&self, guess: &Guess) -> Outcome {
        let images = self.images.len();
        let judged = if self.model.needs_boxes() { images } else { 0 };
        let row = |storage: &Storage| {
            let bytes = ((guess.bytes)(storage.format()) * images as f64) as u64;
            Changes {
                bytes,
                file_bytes: bytes,
                ..Changes::default()
            }
        };
        let compared = |groups: &Option<ObjectRef>, rows: Vec<Changes>| Compared {
            instances: vec![Vec::new(); judged],
            hits: vec![Vec::new(); judged],
            // With a single class, nothing could be proved about the others.
            answers: self
                .images
                .clone()
                .map(|image| vec![(image % 2) as u16])
                .collect(),
            classes: vec![vec![0, 1]; images * usize::from(self.is_by_class())],
            labels: vec![0; images],
            groups: groups.iter().flat_map(|_| self.images.clone()).collect(),
            rows: rows
                .into_iter()
                .map(|row| Changes {
                    hits: vec![Vec::new(); judged],
                    ..row
                })
                .collect(),
            ..Compared::default()
        };
        match &self.step {
            ModelStep::Probe(_) => Outcome::Probed(Probed {
                responses: vec![
                    std::array::from_fn(|knot| 0.5_f64.powi(knot as i32));
                    self.model.channels.into()
                ],
                regions: [0.0; Positions::REGIONS],
                like_source: Encoding::divided(Codec::Jpeg(90), 1),
            }),
            ModelStep::Sketch { .. } => Outcome::Sketches {
                rows: vec![Default::default(); images],
            },
            ModelStep::Compare { storages, groups, .. } => {
                Outcome::Compared(compared(groups, storages.iter().map(row).collect()))
            }
            ModelStep::Faster(step) => step.guess(images, guess, compared),
            ModelStep::Time { storages, .. } => alternating::guessed_times(guess, storages.len()),
        }
    }
}

impl fmt::Display for ModelTask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.step {
            ModelStep::Faster(step) if self.images.is_empty() => return write!(f, "{step}"),
            ModelStep::Faster(step) => write!(f, "{step}"),
            ModelStep::Probe(_) => f.write_str("probe the model"),
            ModelStep::Compare { storages, .. } => write!(f, "try {}", super::display::Storages(storages)),
            ModelStep::Sketch { .. } => return f.write_str("draw changed answers"),
            ModelStep::Time { .. } => f.write_str("time decoding"),
        }?;
        write!(
            f,
            " on images {} to {}",
            self.images.start,
            self.images.end.saturating_sub(1)
        )
    }
}
