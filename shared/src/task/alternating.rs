//! Measuring several ways to store images in turn, so that a machine's changing speed affects them all alike.

use super::kind::{Facts, Kind};
use super::{Guess, Outcome, Storage};
use crate::digest::Digest;
use crate::format::Size;
use crate::profile::InferenceTime;
use crate::training::{Net, Representation};
use serde::{Deserialize, Serialize};

/// Measure the inference time of each storage once per round.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AlternatingTask {
    /// Source of the sample.
    pub dataset: Digest,
    /// What to measure.
    pub storages: Vec<Storage>,
    /// The net to run.
    pub net: Net,
    /// The form in which the net receives the images of a format.
    pub representation: Representation,
    /// Number of images in a batch, and in the sample.
    pub batch: u32,
    /// Hardware class that the times are valid for.
    pub hardware: String,
}

impl AlternatingTask {
    /// Number of rounds. The range of seven independent values holds the median of their distribution in 98 % of cases.
    pub const ROUNDS: usize = 7;
}

impl Kind for AlternatingTask {
    fn facts(&self) -> Facts<'_> {
        Facts {
            dataset: Some(self.dataset),
            hardware: Some(&self.hardware),
            ..Facts::default()
        }
    }

    fn cost(&self, _: Size) -> f64 {
        0.0
    }

    fn accepts(&self, outcome: &Outcome) -> bool {
        has_times(outcome, self.storages.len())
    }

    fn guess(&self, guess: &Guess) -> Outcome {
        guessed_times(guess, self.storages.len())
    }
}

impl std::fmt::Display for AlternatingTask {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("time the finalists in alternation")
    }
}

/// Whether an outcome has all rounds for this many storages.
pub(super) fn has_times(outcome: &Outcome, storages: usize) -> bool {
    let Outcome::ProfileAlternating { rows } = outcome else {
        return false;
    };
    let is_possible = |time: &InferenceTime| {
        let parts = [time.read_us, time.decode_us, time.transfer_us, time.execute_us];
        parts.iter().all(|us| us.is_finite() && *us >= 0.0) && time.total_us() > 0.0
    };
    let is_whole =
        |row: &Vec<InferenceTime>| row.len() == AlternatingTask::ROUNDS && row.iter().all(is_possible);
    rows.len() == storages && rows.iter().all(is_whole)
}

pub(super) fn guessed_times(guess: &Guess, storages: usize) -> Outcome {
    let time = InferenceTime::median(&guess.access(None).batch, &guess.timing(1));
    let rows = vec![vec![time; AlternatingTask::ROUNDS]; storages];
    Outcome::ProfileAlternating { rows }
}
