//! The source of an import, as numbered candidates.

use super::loaded::Loaded;
use imgcalc_shared::dataset::{Note, Skipped};
use imgcalc_shared::detection::Instance;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Size;
use serde::{Deserialize, Serialize};

pub(super) struct Source {
    pub(super) classes: Vec<String>,
    /// Images that were left out before anything was decoded.
    pub(super) skipped: Vec<Skipped>,
    pub(super) notes: Vec<Note>,
    /// Indexed by [`Part`].
    pub(super) candidates: [Vec<Candidate>; 3],
    pub(super) pixels: Box<dyn Pixels>,
    /// Size of the dataset's images, unless another one is requested.
    pub(super) size: Size,
    /// Whether only luma is stored unless colour is requested.
    pub(super) grey: bool,
    /// Digest of the files as they are now: their names, lengths and modification times.
    pub(super) listing: Digest,
}

pub(super) struct Candidate {
    /// Determines the position of the image in the dataset, so it must not depend on the machine.
    pub(super) name: String,
    pub(super) label: u16,
    /// Length of the file. The images of an IDX file share its bytes equally.
    pub(super) bytes: u64,
}

/// Candidates that are assigned to splits in the same way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Part {
    /// Images to train on. The splits that the source does not have are taken from them.
    Main,
    /// The source's own validation images.
    Validation,
    /// The source's own test images.
    Test,
}

impl Part {
    pub(super) const ALL: [Part; 3] = [Part::Main, Part::Validation, Part::Test];
}

pub(super) trait Pixels: Sync {
    /// A candidate as it is stored in a dataset of this shape, or why it cannot be used.
    fn load(&self, part: Part, index: u32, size: Size, channels: u16) -> Result<Loaded, String>;

    /// The unchanged file of a candidate, if it is a JPEG.
    fn jpeg(&self, _part: Part, _index: u32) -> Option<Vec<u8>> {
        None
    }

    /// The objects that a candidate shows, if the source is for detection.
    fn instances(&self, _part: Part, _index: u32) -> Option<&[Instance]> {
        None
    }

    /// A digest of the whole file or image. `None` if it cannot be read.
    fn content(&self, part: Part, index: u32) -> Option<Digest>;

    /// A digest of a few bytes, enough to distinguish most images of equal length.
    fn sample(&self, part: Part, index: u32) -> Option<Digest> {
        self.content(part, index)
    }
}

impl Source {
    pub(super) fn candidate(&self, part: Part, index: u32) -> &Candidate {
        &self.candidates[part as usize][index as usize]
    }

    /// Whether the source has images of its own for a part.
    pub(super) fn has(&self, part: Part) -> bool {
        !self.candidates[part as usize].is_empty()
    }
}
