//! A way to store images, and the task that measures how many bytes it takes.

use super::kind::{Facts, Kind};
use super::{Files, Guess, Input, Outcome};
use crate::digest::Digest;
use crate::format::{Format, Size};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A format or ordinary files, written as either of them is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Storage {
    /// Columns in a dataset, `.ic` files one by one.
    Format(Format),
    /// The same files in both cases.
    Files(Files),
}

/// Store a sample of a dataset in several ways, and count the bytes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SizesTask {
    /// Source of the sample.
    pub dataset: Digest,
    /// The ways to store it.
    pub storages: Vec<Storage>,
    /// Number of training images in the sample. The source's own files are counted over the whole dataset instead.
    pub images: u32,
}

/// Mean bytes per image.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ImageBytes {
    /// When many images are stored together.
    pub in_dataset: f64,
    /// When each image has a file of its own.
    pub as_file: f64,
    /// The same if writer and reader share a codebook. Ordinary files have none.
    pub as_small_file: f64,
}

impl Storage {
    /// What a net sees of images that are stored in this way.
    pub fn input(self) -> Input {
        match self {
            Storage::Format(format) => Input::Format(format),
            Storage::Files(files) => files.input(),
        }
    }

    /// The format, unless these are ordinary files.
    pub fn format(self) -> Option<Format> {
        match self {
            Storage::Format(format) => Some(format),
            Storage::Files(_) => None,
        }
    }
}

impl Kind for SizesTask {
    fn facts(&self) -> Facts<'_> {
        Facts {
            dataset: Some(self.dataset),
            ..Facts::default()
        }
    }

    fn cost(&self, _: Size) -> f64 {
        0.0
    }

    fn accepts(&self, outcome: &Outcome) -> bool {
        let Outcome::Sizes { rows } = outcome else {
            return false;
        };
        let mut all = rows
            .iter()
            .flat_map(|row| [row.in_dataset, row.as_file, row.as_small_file]);
        rows.len() == self.storages.len() && all.all(|bytes| bytes.is_finite() && bytes >= 0.0)
    }

    fn guess(&self, guess: &Guess) -> Outcome {
        let row = |storage: &Storage| {
            let bytes = (guess.bytes)(storage.format());
            ImageBytes {
                in_dataset: bytes,
                as_file: bytes,
                as_small_file: bytes,
            }
        };
        let rows = self.storages.iter().map(row).collect();
        Outcome::Sizes { rows }
    }
}

impl fmt::Display for Storage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Storage::Format(format) => format.fmt(f),
            Storage::Files(files) => files.fmt(f),
        }
    }
}

impl fmt::Display for SizesTask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "count the bytes of {}",
            super::display::Storages(&self.storages)
        )
    }
}
