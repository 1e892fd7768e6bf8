//! What uses the space in a base, and what can be deleted because nothing needs it.
//!
//! An object is needed if it belongs to a dataset, has a name, or is used by a build. A ledger knows its own builds ([`Needs`]).
//! Builds in other ledgers leave a note in the base ([`Note`]). The key of an object written by an attempt contains the
//! attempt's fencing token, which identifies the ledger. Objects written by another ledger's attempts are kept unless
//! [`Case::gone`] names that ledger.

mod contents;
mod delete;
mod key;
mod notes;
mod shrink;
mod sort;
#[cfg(test)]
mod tests;

pub use contents::Contents;
pub use delete::{delete, remove};
pub use notes::{Note, note, noted};
pub use shrink::Shrink;
pub use sort::{Case, Sorted};

use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::TaskId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// The folder for objects that exist only during a measurement.
pub const SCRATCH: &str = "scratch";

/// What the builds of one ledger need.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Needs {
    /// The fencing tokens of its attempts. The start of the range also identifies the ledger.
    pub tokens: RangeInclusive<u64>,
    pub builds: Vec<BuildNeeds>,
    pub trainings: BTreeMap<TaskId, Training>,
    /// The columns that were made for its builds, by dataset.
    pub columns: BTreeMap<Digest, BTreeSet<Format>>,
    /// The datasets of running builds, which may need any of their columns next.
    pub busy: BTreeSet<Digest>,
}

/// What a build uses in its base.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BuildNeeds {
    /// Id of the build.
    pub build: String,
    /// URL of its base.
    pub base: String,
    /// The dataset, and the script and the weights file if there are any.
    pub uses: BTreeSet<Digest>,
}

/// A task whose attempts write objects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Training {
    /// The build for which it first ran.
    pub build: String,
    /// Keys that its result refers to. `None` if there is no result; another attempt may then need whatever the
    /// earlier ones wrote.
    pub keys: Option<BTreeSet<String>>,
}

/// What an object is for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum What {
    /// Pixels, labels and manifest.
    Dataset {
        name: String,
    },
    Columns {
        dataset: String,
        stored: Format,
    },
    /// Columns that no build reads. They stay all the same if [`Contents::is_kept`] says so.
    IdleColumns {
        dataset: String,
        stored: Format,
    },
    Net {
        name: String,
    },
    Weights {
        name: String,
    },
    /// Final weights and states from trainings.
    Trainings {
        build: String,
    },
    Checkpoints {
        build: String,
    },
    /// Written by the trainings of another ledger.
    Others {
        place: String,
    },
    /// Unfinished imports.
    Imports,
    /// Names, and notes on builds.
    Names,
    /// Not written by this program, or perhaps used by a dataset whose manifest is damaged.
    Unknown,
    Unused {
        what: Unused,
    },
}

/// Kinds of objects that are no longer needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Unused {
    /// Pixels, labels and columns that no manifest refers to.
    Datasets,
    /// Imports that were interrupted long ago.
    Imports,
    /// Nets and weights without a name.
    Nets,
    /// Written by trainings, but no result refers to it.
    Attempts,
    /// Temporary files, old worker logs, and notes and logs from removed builds.
    Remains,
}
