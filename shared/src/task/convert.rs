//! A portion of a conversion or of a table, as clients up to version 0.4.0 added it to a build. Such work is now a build of its own.

use super::kind::{Facts, Kind};
use super::{Guess, Outcome};
use crate::format::Size;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::num::{NonZeroU32, NonZeroU64};
use std::str::FromStr;

/// See the module documentation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ConvertTask {
    /// The URL of the result.
    pub out: String,
    /// The key of the request there.
    pub request: String,
    /// What is to be done.
    pub step: ConvertStep,
    /// How much of it.
    pub portion: Portion,
    /// Differs each time that a user asks, so that what became of earlier tasks does not count. Release a55b8344 has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<NonZeroU64>,
}

/// The steps of a conversion in their order, and then those of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ConvertStep {
    /// Reads and encodes the source.
    Read,
    /// Shuffles the encoded images into columns.
    Mix,
    /// Runs a model or a package on the source.
    Predict,
    /// Trains students on its answers.
    Learn,
}

/// One of several equal shares, written `3/8`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Portion {
    /// From 0.
    pub index: u32,
    /// The number of shares.
    pub count: NonZeroU32,
}

impl ConvertStep {
    /// Whether it belongs to a table of predictions.
    pub fn is_of_table(self) -> bool {
        matches!(self, ConvertStep::Predict | ConvertStep::Learn)
    }

    /// What it is a step of.
    pub fn pass(self) -> &'static str {
        if self.is_of_table() {
            "prediction"
        } else {
            "conversion"
        }
    }
}

impl Portion {
    /// Everything.
    pub const WHOLE: Portion = Portion {
        index: 0,
        count: NonZeroU32::MIN,
    };

    /// Its share of the numbers below `all`.
    pub fn of(self, all: usize) -> impl Iterator<Item = usize> {
        (self.index as usize..all).step_by(self.count.get() as usize)
    }

    /// The same as one run of numbers, for units that share something with their neighbours.
    pub fn run_of(self, all: usize) -> std::ops::Range<usize> {
        let end = |shares: u32| {
            (all as u64 * u64::from(shares.min(self.count.get())) / u64::from(self.count.get())) as usize
        };
        end(self.index)..end(self.index.saturating_add(1))
    }
}

impl FromStr for Portion {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Portion, Self::Err> {
        let portion = text.split_once('/').and_then(|(index, count)| {
            Some(Portion {
                index: index.parse().ok()?,
                count: count.parse().ok()?,
            })
        });
        portion
            .filter(|portion| portion.index < portion.count.get())
            .ok_or("write I/N, where I is from 0 to N − 1, such as 0/8")
    }
}

impl Kind for ConvertTask {
    fn facts(&self) -> Facts<'_> {
        Facts { ..Facts::default() }
    }

    fn cost(&self, _: Size) -> f64 {
        1.0
    }

    fn accepts(&self, outcome: &Outcome) -> bool {
        *outcome == Outcome::Converted
    }

    fn guess(&self, _: &Guess) -> Outcome {
        Outcome::Converted
    }
}

impl fmt::Display for ConvertStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            ConvertStep::Read => "read",
            ConvertStep::Mix => "mix",
            ConvertStep::Predict => "predict",
            ConvertStep::Learn => "learn",
        })
    }
}

impl fmt::Display for ConvertTask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} part {}/{} of a {}",
            self.step,
            self.portion.index,
            self.portion.count,
            self.step.pass()
        )
    }
}
