//! Measuring several ways to store images in turn, so that a machine's changing speed affects them all alike.

use super::kind::{Facts, Kind};
use super::{Guess, Outcome, Storage};
use crate::digest::Digest;
use crate::format::Size;
use crate::profile::InferenceTime;
use crate::serving::Serving;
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
    /// The user's own net, which runs on the first storage instead of `net`. With it, every batch is read as one object, the nets run
    /// as packages where that is possible, and the outcome is [`FinalistTimes`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reference_net: Option<Net>,
    /// Whether the packages for the first two storages are also timed on the JPEG files of the source, which they shrink themselves.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub on_source: bool,
    /// How the packages run. Without it, they get one core of a CPU, and a worker with a GPU times the nets in libtorch instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub serving: Option<Serving>,
    /// Whether only the nets are timed, on blank pictures. All storages are then formats, and no image is read.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_net_only: bool,
}

/// The times of a reference and its finalists.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FinalistTimes {
    /// One row for each of [`AlternatingTask::pairs`], with its time per image in each round.
    pub rows: Vec<Vec<InferenceTime>>,
    /// What ran the nets.
    pub runtime: NetRuntime,
    /// The time to read a batch of the reference file by file, in µs per image.
    pub unpacked_read_us: f64,
    /// The times for [`AlternatingTask::on_source`], in µs per image. Empty unless the dataset keeps such files, and packages were timed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub on_source_us: Vec<f64>,
}

/// The library that runs a net while it is timed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NetRuntime {
    /// As a package in the predictor.
    OnnxRuntime,
    /// In the engine, on the worker's device.
    Libtorch,
}

impl AlternatingTask {
    /// What is timed: each storage with its net. If the reference has another net, the finalists follow again with that one, which
    /// separates the gain of a format from the gain of the net.
    pub fn pairs(&self) -> Vec<(Storage, &Net)> {
        let reference_net = self.reference_net.as_ref().unwrap_or(&self.net);
        let nets = std::iter::once(reference_net).chain(std::iter::repeat(&self.net));
        let mut pairs: Vec<_> = self.storages.iter().copied().zip(nets).collect();
        if *reference_net != self.net {
            pairs.extend(
                self.storages
                    .iter()
                    .skip(1)
                    .map(|&storage| (storage, reference_net)),
            );
        }
        pairs
    }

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
        if self.reference_net.is_none() {
            return has_times(outcome, self.storages.len());
        }
        let Outcome::ProfileFinalists(times) = outcome else {
            return false;
        };
        let mut others = times.on_source_us.iter().chain([&times.unpacked_read_us]);
        are_whole(&times.rows, self.pairs().len()) && others.all(|us| (0.0..f64::INFINITY).contains(us))
    }

    fn guess(&self, guess: &Guess) -> Outcome {
        if self.reference_net.is_none() {
            return guessed_times(guess, self.storages.len());
        }
        Outcome::ProfileFinalists(FinalistTimes {
            rows: guessed_rows(guess, self.pairs().len()),
            runtime: NetRuntime::OnnxRuntime,
            unpacked_read_us: guess.access(None).batch.read.median_us,
            on_source_us: Vec::new(),
        })
    }
}

impl std::fmt::Display for AlternatingTask {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.storages[..] {
            [storage] if self.is_net_only => write!(f, "time {} on {storage}", self.net.title()),
            _ => f.write_str("time the finalists in alternation"),
        }
    }
}

/// Whether an outcome has all rounds for this many storages.
pub(super) fn has_times(outcome: &Outcome, storages: usize) -> bool {
    matches!(outcome, Outcome::ProfileAlternating { rows } if are_whole(rows, storages))
}

fn are_whole(rows: &[Vec<InferenceTime>], count: usize) -> bool {
    let is_possible = |time: &InferenceTime| {
        let parts = [time.read_us, time.decode_us, time.transfer_us, time.execute_us];
        parts.iter().all(|us| us.is_finite() && *us >= 0.0) && time.total_us() > 0.0
    };
    let is_whole =
        |row: &Vec<InferenceTime>| row.len() == AlternatingTask::ROUNDS && row.iter().all(is_possible);
    rows.len() == count && rows.iter().all(is_whole)
}

pub(super) fn guessed_times(guess: &Guess, storages: usize) -> Outcome {
    let rows = guessed_rows(guess, storages);
    Outcome::ProfileAlternating { rows }
}

fn guessed_rows(guess: &Guess, count: usize) -> Vec<Vec<InferenceTime>> {
    let time = InferenceTime::median(&guess.access(None).batch, &guess.timing(1));
    vec![vec![time; AlternatingTask::ROUNDS]; count]
}
