//! Measuring time. Each of these tasks runs alone on a machine of its hardware class.

use super::display::FamilyOf;
use super::kind::{Facts, Kind};
use super::{Files, Guess, Outcome, Start};
use crate::digest::Digest;
use crate::format::{Format, Size};
use crate::profile::{AccessProfile, ExecuteProfile, FormatAccess, Timing};
use crate::training::{InputShape, Net, Precision, Representation};
use serde::{Deserialize, Serialize};

/// Measure the time to read, decode and transfer formats of one family, on sample images encoded for this purpose.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AccessTask {
    /// Source of the sample: validation images, or training images if there are too few.
    pub dataset: Digest,
    /// The formats to measure, all of one family.
    pub formats: Vec<Format>,
    /// The form in which the net receives images. Computing it is part of the transfer.
    pub representation: Representation,
    /// Number of images in a batch, and in the sample.
    pub batch: u32,
    /// Hardware class that the profile is valid for.
    pub hardware: String,
}

/// Measure the execution time of a net on inputs of one shape.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExecuteTask {
    /// The net to run.
    pub net: Net,
    /// Shape of one input.
    pub shape: InputShape,
    /// Number of outputs of the net.
    pub classes: u32,
    /// Number of images in a batch.
    pub batch: u32,
    /// Hardware class that the profile is valid for.
    pub hardware: String,
    /// Whether the time is the CPU time of the thread that runs the net, which other work hardly changes. It has no effect on a GPU.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cpu_time: bool,
}

/// Measure the time to read, decode and transfer conventional image files, as a baseline.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FilesTask {
    /// Source of the sample.
    pub dataset: Digest,
    /// The files to measure.
    pub files: Files,
    /// Number of images in a batch, and in the sample.
    pub batch: u32,
    /// Hardware class that the profile is valid for.
    pub hardware: String,
    /// Whether the files of a batch are read as one object, as the columns of a format are.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub packed: bool,
}

/// Measure training steps on made-up inputs of one shape at several batch sizes. `batch_size = "auto"` takes
/// the batch size from the result.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StepsTask {
    /// The net to train.
    pub net: Net,
    /// Shape of one input: the largest shape that the build trains on.
    pub shape: InputShape,
    /// Number of outputs of the net.
    pub classes: u32,
    /// Number format of convolutions and linear layers.
    pub precision: Precision,
    /// Batch sizes to measure, in ascending order.
    pub batches: Vec<u32>,
    /// CPU threads.
    pub threads: u16,
    /// Hardware class that the profile is valid for.
    pub hardware: String,
    /// See [`ExecuteTask::cpu_time`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cpu_time: bool,
}

/// Training step time at one batch size.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BatchTiming {
    /// Number of images in a batch.
    pub batch: u32,
    /// Time per step divided by the number of images.
    pub step: Timing,
}

fn is_possible(access: &AccessProfile) -> bool {
    [access.batch, access.single].iter().all(|access| {
        let timings = [access.read, access.decode, access.transfer];
        timings.iter().all(|timing| timing.is_sane()) && access.bytes.is_finite() && access.bytes >= 0.0
    })
}

/// The facts that all profiles have in common.
fn facts(dataset: Option<Digest>, hardware: &str) -> Facts<'_> {
    Facts {
        dataset,
        family: None,
        hardware: Some(hardware),
        start: Start::Scratch,
        has_checkpoints: false,
    }
}

impl Kind for AccessTask {
    fn facts(&self) -> Facts<'_> {
        facts(Some(self.dataset), &self.hardware)
    }

    fn cost(&self, _: Size) -> f64 {
        0.0
    }

    fn accepts(&self, outcome: &Outcome) -> bool {
        let Outcome::ProfileAccess { rows } = outcome else {
            return false;
        };
        let mut pairs = rows.iter().zip(&self.formats);
        rows.len() == self.formats.len()
            && pairs.all(|(row, format)| row.format == *format && is_possible(&row.access))
    }

    fn guess(&self, guess: &Guess) -> Outcome {
        let row = |&format: &Format| FormatAccess {
            format,
            access: guess.access(Some(format)),
        };
        Outcome::ProfileAccess {
            rows: self.formats.iter().map(row).collect(),
        }
    }
}

impl Kind for ExecuteTask {
    fn facts(&self) -> Facts<'_> {
        facts(None, &self.hardware)
    }

    fn cost(&self, _: Size) -> f64 {
        0.0
    }

    fn accepts(&self, outcome: &Outcome) -> bool {
        let Outcome::ProfileExecute(profile) = outcome else {
            return false;
        };
        profile.shape == self.shape && profile.batch.is_sane() && profile.single.is_sane()
    }

    fn guess(&self, guess: &Guess) -> Outcome {
        let timing = guess.timing(self.shape.values());
        Outcome::ProfileExecute(ExecuteProfile {
            shape: self.shape,
            batch: timing,
            single: timing,
            parameters: 1,
        })
    }
}

impl Kind for FilesTask {
    fn facts(&self) -> Facts<'_> {
        facts(Some(self.dataset), &self.hardware)
    }

    fn cost(&self, _: Size) -> f64 {
        0.0
    }

    fn accepts(&self, outcome: &Outcome) -> bool {
        let Outcome::ProfileFiles {
            access,
            unpacked_read_us,
        } = outcome
        else {
            return false;
        };
        is_possible(access)
            && unpacked_read_us.is_some() == self.packed
            && unpacked_read_us.is_none_or(|us| us.is_finite() && us >= 0.0)
    }

    fn guess(&self, guess: &Guess) -> Outcome {
        let access = guess.access(None);
        Outcome::ProfileFiles {
            access,
            unpacked_read_us: self.packed.then_some(access.batch.read.median_us),
        }
    }
}

impl Kind for StepsTask {
    fn facts(&self) -> Facts<'_> {
        facts(None, &self.hardware)
    }

    fn cost(&self, _: Size) -> f64 {
        0.0
    }

    fn accepts(&self, outcome: &Outcome) -> bool {
        let Outcome::ProfileTraining { rows } = outcome else {
            return false;
        };
        let mut pairs = rows.iter().zip(&self.batches);
        !rows.is_empty()
            && rows.len() <= self.batches.len()
            && pairs.all(|(row, batch)| row.batch == *batch && row.step.is_sane())
    }

    fn guess(&self, guess: &Guess) -> Outcome {
        let step = guess.timing(self.shape.values());
        let rows = self.batches.iter().map(|&batch| BatchTiming { batch, step });
        Outcome::ProfileTraining { rows: rows.collect() }
    }
}

impl std::fmt::Display for AccessTask {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "profile access {}", FamilyOf(&self.formats))
    }
}

impl std::fmt::Display for ExecuteTask {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "profile execute {}", self.shape)
    }
}

impl std::fmt::Display for FilesTask {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "profile {}", self.files)
    }
}

impl std::fmt::Display for StepsTask {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "profile training {}", self.shape)
    }
}
