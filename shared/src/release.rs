//! The releases that differ in which tasks and builds they can read.

use serde::{Deserialize, Serialize};

/// Oldest first. Each reads everything that the earlier ones do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Release {
    /// Commit af1066c7.
    Af1066c7,
    /// Commit e82cca72.
    E82cca72,
    /// Commit a55b8344.
    A55b8344,
    /// Version 0.3.0, commit 2a150bc2.
    V0_3,
    /// Version 0.4.0, commit 79f48603.
    V0_4,
    /// Version 0.5.0.
    V0_5,
    /// Version 0.6.0.
    V0_6,
    /// Version 0.7.0.
    V0_7,
}

impl Release {
    /// Every release, oldest first.
    pub const ALL: [Release; 8] = [
        Release::Af1066c7,
        Release::E82cca72,
        Release::A55b8344,
        Release::V0_3,
        Release::V0_4,
        Release::V0_5,
        Release::V0_6,
        Release::V0_7,
    ];

    /// The highest format of the ledger that it reads.
    pub const fn ledger_format(self) -> u32 {
        self.facts().0
    }

    /// What its workers, and those of later releases, list among their kinds of tasks.
    pub(crate) const fn mark(self) -> Option<&'static str> {
        self.facts().1
    }

    const fn facts(self) -> (u32, Option<&'static str>) {
        match self {
            Release::Af1066c7 => (1, None),
            Release::E82cca72 => (2, Some("later_inputs")),
            Release::A55b8344 => (3, Some("revised_inputs")),
            Release::V0_3 => (4, Some("inputs_4")),
            Release::V0_4 => (5, Some("inputs_5")),
            Release::V0_5 => (6, Some("inputs_6")),
            Release::V0_6 => (7, Some("inputs_7")),
            Release::V0_7 => (8, Some("inputs_8")),
        }
    }

    /// This release for a value that uses something that it has added, and otherwise the first.
    pub fn when(self, is_used: bool) -> Release {
        if is_used { self } else { Release::Af1066c7 }
    }

    /// The first release that reads a value, given the first for each of its parts.
    pub fn of_all(parts: impl IntoIterator<Item = Release>) -> Release {
        parts.into_iter().fold(Release::Af1066c7, Release::max)
    }
}
