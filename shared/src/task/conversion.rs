//! The steps in which a source is converted, and their outcomes. Those marked with * are shared among workers.
//!
//! ```text
//! plan ─▶ read* ─▶ count ─▶ mix* ─▶ end ─┬▶ close        count and mix are only for columns
//!   ▲                                    │
//!   └────────────────────────────────────┘ after a round that an earlier run had planned
//! ```
//!
//! Rounds are numbered in the result, across all runs. Turns count the plans of one run, from 0.

use super::job::ConversionTask;
use super::kind::{Facts, Kind};
use super::{Guess, Outcome, Portion};
use crate::dataset::ObjectRef;
use crate::format::Size;
use serde::{Deserialize, Serialize};
use std::fmt;

/// See the module documentation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[expect(missing_docs, reason = "the module documentation explains rounds and turns")]
pub enum ConversionStep {
    /// Lists the source, and continues the round that has not ended or plans the next one. Gives `Planned`.
    Plan { turn: u32 },
    /// Reads and encodes a share of the round's units. Gives `Read`.
    Read { round: u32, portion: Portion },
    /// Divides the encoded images into parts. Gives `Counted`.
    Count { round: u32 },
    /// Shuffles a share of those parts into columns. Gives `Done`.
    Mix { round: u32, portion: Portion },
    /// Publishes the parts, and writes the receipts. Gives `Done`.
    End { round: u32 },
    /// Repairs columns, names the format, and writes the summary, in which `rounds` count as new. Gives `Closed`.
    Close { rounds: Vec<u32> },
}

/// What a step has found.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ConversionOutcome {
    /// The planner needs to know nothing more.
    Done,
    /// The work of a round is known.
    Planned(ConversionRound),
    /// The units of a task are done.
    Read {
        /// Their files, also those of earlier attempts. A shard counts as its images.
        images: u64,
        /// The files among those that were skipped.
        errors: u64,
    },
    /// The images can be mixed.
    Counted {
        /// The number of parts that the dataset gets.
        parts: u32,
    },
    /// The result exists.
    Closed {
        /// The images of the source that have a result, and the files that lack one.
        images: u64,
        /// The files that lack one.
        errors: u64,
        /// Whether any run has found a usable image. If not, the conversion has failed.
        has_images: bool,
        /// The summary, which holds names, in the result's base.
        summary: ObjectRef,
    },
}

/// See [`ConversionOutcome::Planned`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ConversionRound {
    /// Its number.
    pub round: u32,
    /// The number of its units; 0 if the result lacks nothing.
    pub units: u32,
    /// The number of its files; `None` if some are shards, whose images have not been counted.
    pub images: Option<u64>,
    /// Whether its images go into columns.
    pub is_mixed: bool,
    /// Whether its plan was stored already, and so may not cover the whole source.
    pub is_resumed: bool,
}

impl ConversionStep {
    /// An outcome of the right kind, for a source that needs no work.
    fn empty_outcome(&self, summary: &ObjectRef) -> ConversionOutcome {
        match self {
            ConversionStep::Plan { .. } => ConversionOutcome::Planned(ConversionRound::default()),
            ConversionStep::Read { .. } => ConversionOutcome::Read { images: 0, errors: 0 },
            ConversionStep::Count { .. } => ConversionOutcome::Counted { parts: 0 },
            ConversionStep::Mix { .. } | ConversionStep::End { .. } => ConversionOutcome::Done,
            ConversionStep::Close { .. } => ConversionOutcome::Closed {
                images: 0,
                errors: 0,
                has_images: true,
                summary: summary.clone(),
            },
        }
    }
}

impl Kind for ConversionTask {
    fn facts(&self) -> Facts<'_> {
        Facts::default()
    }

    fn cost(&self, _: Size) -> f64 {
        1.0
    }

    fn accepts(&self, outcome: &Outcome) -> bool {
        let expected = std::mem::discriminant(&self.step.empty_outcome(&self.run.request));
        matches!(outcome, Outcome::Conversion { found } if std::mem::discriminant(found) == expected)
    }

    fn guess(&self, _: &Guess) -> Outcome {
        Outcome::Conversion {
            found: self.step.empty_outcome(&self.run.request),
        }
    }
}

impl fmt::Display for ConversionTask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.step {
            ConversionStep::Plan { .. } => f.write_str("plan"),
            ConversionStep::Read { portion, .. } => {
                write!(f, "read part {}/{} of", portion.index, portion.count)
            }
            ConversionStep::Count { .. } => f.write_str("count the images of"),
            ConversionStep::Mix { portion, .. } => {
                write!(f, "mix part {}/{} of", portion.index, portion.count)
            }
            ConversionStep::End { round } => write!(f, "end round {round} of"),
            ConversionStep::Close { .. } => f.write_str("close"),
        }?;
        f.write_str(" a conversion")
    }
}
