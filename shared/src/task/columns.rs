//! Making the columns of a family.

use super::kind::{Facts, Kind};
use super::{Guess, Outcome};
use crate::dataset::Subset;
use crate::digest::Digest;
use crate::format::{Format, Size};
use serde::{Deserialize, Serialize};

/// Make the columns of one family for the row groups that contain a subset of a dataset.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ColumnsTask {
    /// Digest of the dataset's contents.
    pub dataset: Digest,
    /// Formats to store, all of one family. Each image is read and transformed only once for all of them.
    pub formats: Vec<Format>,
    /// Number of images per split that the columns must cover.
    pub images: Subset,
    /// The first row group and the one after the last, if the task is only for some.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub row_groups: Option<[u32; 2]>,
}

/// Size of the columns that were made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ColumnsMade {
    /// Number of objects written.
    pub objects: u32,
    /// Total size of these objects.
    pub bytes: u64,
}

impl Kind for ColumnsTask {
    fn facts(&self) -> Facts<'_> {
        Facts {
            dataset: Some(self.dataset),
            family: self.formats.first().map(|format| format.family()),
            ..Facts::default()
        }
    }

    fn cost(&self, _: Size) -> f64 {
        1.0
    }

    fn accepts(&self, outcome: &Outcome) -> bool {
        matches!(outcome, Outcome::Columns(_))
    }

    fn guess(&self, _: &Guess) -> Outcome {
        Outcome::Columns(ColumnsMade { objects: 1, bytes: 1 })
    }
}

impl std::fmt::Display for ColumnsTask {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "columns {}", super::display::FamilyOf(&self.formats))?;
        self.row_groups.map_or(Ok(()), |[first, end]| {
            write!(f, ", row groups {first} to {}", end.saturating_sub(1))
        })
    }
}
