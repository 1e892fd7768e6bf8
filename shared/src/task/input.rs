//! The inputs of tasks: what a net sees, and the initial weights.

use super::{Codec, Encoding, TaskId};
use crate::digest::Digest;
use crate::format::{Family, Format, Size};
use serde::{Deserialize, Serialize};

/// The input of a net.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Input {
    /// The coefficients that a format stores.
    Format(Format),
    /// The pixels of the dataset: the baseline.
    Pixels,
    /// What is left of an image in a baseline's files after scaling and lossy compression: pixels, or JPEG coefficients.
    Encoded(Encoding),
}

/// The source of a training's initial weights.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Start {
    /// Random weights from the seed.
    #[default]
    Scratch,
    /// The weights that another training committed.
    Weights(TaskId),
    /// Weights that were uploaded to the base, identified by the digest of their bytes.
    File(Digest),
    /// The state at the end of another training's range of epochs: weights and optimiser state.
    State(TaskId),
}

impl Input {
    /// `None` for pixels and for files.
    pub fn stored_format(self) -> Option<Format> {
        if let Input::Format(format) = self {
            Some(format)
        } else {
            None
        }
    }

    /// The family whose columns contain the input; `None` for baselines.
    pub fn family(self) -> Option<Family> {
        match self {
            Input::Format(format) => Some(format.family()),
            Input::Pixels | Input::Encoded(_) => None,
        }
    }

    /// The codec of the files that it comes from, if any.
    pub fn codec(self) -> Option<Codec> {
        match self {
            Input::Encoded(encoding) => Some(encoding.codec),
            Input::Format(_) | Input::Pixels => None,
        }
    }

    /// Area of the net's input divided by the area of the image, for images of this size.
    pub fn area_share(self, size: Size) -> f64 {
        match self {
            Input::Format(format) => format.area_share(size),
            Input::Pixels => 1.0,
            Input::Encoded(encoding) => encoding.area_share(),
        }
    }
}

impl Start {
    /// The training that must finish first, if any.
    pub fn parent(self) -> Option<TaskId> {
        match self {
            Start::Weights(parent) | Start::State(parent) => Some(parent),
            Start::Scratch | Start::File(_) => None,
        }
    }
}
