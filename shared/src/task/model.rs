//! Running a model on a few original files, and on what is left of them when they are stored.
//!
//! Each task runs the model on the originals itself. Both answers to an image so come from the same machine, and no outputs have
//! to be stored.

use super::kind::{Facts, Kind};
use super::{Codec, Encoding, Guess, Outcome, Storage, alternating};
use crate::dataset::ObjectRef;
use crate::digest::Digest;
use crate::format::{Family, Positions, Size, Table};
use crate::model::Model;
use crate::release::Release;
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
    },
    /// Measures decoding and resizing in alternation. The model's own time is the same for all.
    Time {
        /// The ways to store the images.
        storages: Vec<Storage>,
        /// Hardware class that the times are valid for.
        hardware: String,
    },
}

/// A class; or the number of the nearest image in the gallery; or the classes of the first [`Compared::OBJECTS_MAX`] objects.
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
}

/// What one way to store images does to some of them. All numbers are sums.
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
}

impl Compared {
    /// Maximum number of objects that an answer lists. All objects are compared.
    pub const OBJECTS_MAX: usize = 20;
}

impl ModelTask {
    pub(super) fn release(&self) -> Release {
        let storages = match &self.step {
            ModelStep::Probe(_) => &[][..],
            ModelStep::Compare { storages, .. } | ModelStep::Time { storages, .. } => storages,
        };
        let inputs = storages.iter().map(|one| one.input().release());
        inputs.fold(self.model.release(), Release::max)
    }

    /// How often the model runs on an image, for all images together.
    pub fn passes(&self) -> usize {
        self.images.len()
            * match &self.step {
                ModelStep::Probe(_) => {
                    1 + Positions::REGIONS + Table::KNOTS * usize::from(self.model.channels)
                }
                ModelStep::Compare { storages, .. } => 1 + storages.len(),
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
                ModelStep::Probe(_) | ModelStep::Compare { .. } => None,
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
            (ModelStep::Compare { storages, groups }, Outcome::Compared(found)) => {
                let is_possible = |row: &Changes| {
                    is_sum(&row.distance) && row.changed.iter().all(|(image, _)| self.images.contains(image))
                };
                [found.answers.len(), found.labels.len()] == [images; 2]
                    && found.groups.len() == groups.as_ref().map_or(0, |_| images)
                    && found.rows.len() == storages.len()
                    && found.rows.iter().all(is_possible)
            }
            (ModelStep::Time { storages, .. }, _) => alternating::has_times(outcome, storages.len()),
            _ => false,
        }
    }

    fn guess(&self, guess: &Guess) -> Outcome {
        let images = self.images.len();
        let row = |storage: &Storage| {
            let bytes = ((guess.bytes)(storage.format()) * images as f64) as u64;
            Changes {
                bytes,
                file_bytes: bytes,
                ..Changes::default()
            }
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
            ModelStep::Compare { storages, groups } => Outcome::Compared(Compared {
                answers: vec![vec![0]; images],
                labels: vec![0; images],
                groups: groups.iter().flat_map(|_| self.images.clone()).collect(),
                rows: storages.iter().map(row).collect(),
                ..Compared::default()
            }),
            ModelStep::Time { storages, .. } => alternating::guessed_times(guess, storages.len()),
        }
    }
}

impl fmt::Display for ModelTask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.step {
            ModelStep::Probe(_) => f.write_str("probe the model"),
            ModelStep::Compare { storages, .. } => write!(f, "try {}", super::display::Storages(storages)),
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
