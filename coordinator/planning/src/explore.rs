//! The answer of a build: every feasible format with its cost and accuracy, and queries on it.

mod assemble;
mod bytes;
mod detection;
mod recommendation;
mod refinement;
#[cfg(test)]
mod tests;

use crate::build::BuildId;
use crate::confirm::recipe::Recipes;
use crate::confirm::result::Confirmation;
use crate::methods::chain::control::Control;
use crate::methods::design::DesignFacts;
use crate::methods::embedding::EmbeddingFacts;
use crate::research::sensitivity::SensitivityFacts;
use imgcalc_shared::detection::MeanPrecision;
use imgcalc_shared::format::Format;
use imgcalc_shared::profile::InferenceTime;
use imgcalc_shared::task::{EpochPoint, Files};
use imgcalc_shared::training::Measure;
use serde::{Deserialize, Serialize};

pub use crate::findings::{BestSoFar, Deployed, Findings};
pub use crate::methods::chain::findings::TrainedLink;
pub use crate::methods::chain::strategies::{CriticalPath, StrategyFacts, StrategyTraining, critical_path};
pub use crate::methods::joint::findings::Division;
pub use crate::methods::nets::findings::{NetCandidate, NetSearchFacts, NetStatus};
pub use crate::methods::trials::findings::{
    BestTrial, Scored, SearchFacts, SearchFound, TrialContext, TrialFacts, TrialStatus,
};
pub use bytes::{BytesRead, TrainingBytes};
pub use recommendation::Recommendation;
pub use refinement::Promising;

/// All results of a build, whether it has finished or is still running.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Answer {
    pub build: BuildId,
    /// Name of the dataset.
    pub dataset: String,
    /// Hardware class on which all times were measured.
    pub hardware: String,
    /// Number of images in a batch when profiling.
    pub batch: u32,
    /// Number of validation images on which every accuracy is measured.
    pub validation_images: u32,
    /// What the accuracies of a classifier mean.
    pub measure: Measure,
    /// What guessing would score on the validation images, once a training has finished.
    pub guessing: Option<f64>,
    /// The latest confirmation, once it has ended. All other accuracies are estimates.
    pub confirmation: Option<Confirmation>,
    /// The answer of a tournament that has no confirmation yet, or whose budget did not pay for one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub best_so_far: Option<BestSoFar>,
    /// What takes its place in a search for a faster model.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub faster: Option<crate::methods::students::Speedup>,
    /// Every feasible format with a known profile, densest first.
    pub candidates: Vec<Candidate>,
    /// The reference, then the others with the largest images first.
    pub baselines: Vec<Baseline>,
    /// The buckets, fastest first.
    pub buckets: Vec<BucketFacts>,
    /// The trainings of the chain, in order.
    pub chain: Vec<ChainLink>,
    /// How much its links gain from inheriting weights, if that was measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub control: Option<Control>,
    /// The build's own strategy, then those compared with it. Empty if none are compared.
    pub strategies: Vec<StrategyFacts>,
    /// Results of the design so far, if the build is one.
    pub design: Option<DesignFacts>,
    /// Results of the search by embedding, once available.
    pub embedding: Option<EmbeddingFacts>,
    /// Results of the sensitivity analysis so far, if the build has one.
    pub sensitivity: Option<SensitivityFacts>,
    /// The search over nets, once it has started.
    pub nets: Option<NetSearchFacts>,
    /// The search over hyper-parameters, once it has started.
    pub hyper: Option<SearchFacts>,
    /// How their results compare with the spec, once that is known. `candidates` and `baselines` always have the spec's net.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipes: Option<Recipes>,
    /// Descriptions of results that are missing, for example because a task failed.
    pub missing: Vec<String>,
}

/// A format with its cost and accuracy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Candidate {
    pub format: Format,
    /// Index of its bucket, fastest first.
    pub bucket: usize,
    /// Median inference time in µs per image when processed in batches: read + decode + transfer + execute.
    pub time_us: f64,
    /// The 95th percentile of the same time.
    pub time_us_p95: f64,
    /// Median inference time of a single image in µs.
    pub latency_us: f64,
    /// The 95th percentile of the same time.
    pub latency_us_p95: f64,
    /// The breakdown of `time_us`.
    pub parts: InferenceTime,
    /// Whether other work probably interfered with the measurement and inflated the times.
    pub doubtful: bool,
    /// Energy per image in µJ when processed in batches. Absent if the worker could not measure it.
    pub energy_uj: Option<f64>,
    /// Bytes per image when stored in columns.
    pub bytes: f64,
    /// Size in bytes of a file containing a single image.
    pub image_bytes: f64,
    /// Measured accuracy if the format was trained, otherwise the scored or predicted one; 0 to 1. Absent until the first
    /// format has been trained.
    pub accuracy: Option<f64>,
    /// Lower end of the 95 % interval.
    pub accuracy_low: Option<f64>,
    /// Upper end of the 95 % interval.
    pub accuracy_high: Option<f64>,
    /// `accuracy` without what the chain's control has gained from inherited weights; `None` unless it has gained.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accuracy_equal_training: Option<f64>,
    /// Whether `accuracy` was measured by a training.
    pub measured: bool,
    /// Whether it is that of a design's shared net instead.
    pub scored: bool,
    /// Its own score. It differs from `accuracy` only in a design of release e82cca72.
    pub score: Option<f64>,
    /// What orders formats instead of their accuracy: see [`DesignFacts::accuracies`] and [`Control::inherited`].
    pub rank: Option<f64>,
    /// Whether its whole interval is above what guessing would score. Absent if `accuracy` is.
    pub beats_guessing: Option<bool>,
    /// Top-5 accuracy, 0 to 1, if the format was trained and there are more than five classes. It is never predicted.
    pub top5_accuracy: Option<f64>,
    /// Mean average precisions, if a detector was trained on the format.
    pub map: Option<MeanPrecision>,
    /// The performance model's prediction, which is given even for trained formats.
    pub accuracy_predicted: Option<f64>,
}

/// Image files of a common type, such as JPEG, with their cost and accuracy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Baseline {
    pub files: Files,
    /// The time to read a batch file by file, in µs per image. The other times are for reading it as one object, as a format's are.
    /// `None` in builds from before version 0.5.0, whose times are all for reading file by file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unpacked_read_us: Option<f64>,
    /// Median inference time in µs per image when processed in batches.
    pub time_us: f64,
    /// The 95th percentile of the same time.
    pub time_us_p95: f64,
    /// Median inference time of a single image in µs.
    pub latency_us: f64,
    /// The breakdown of `time_us`.
    pub parts: InferenceTime,
    /// Whether other work probably interfered with the measurement and inflated the times.
    pub doubtful: bool,
    /// Energy per image in µJ when processed in batches. Absent if the worker could not measure it.
    pub energy_uj: Option<f64>,
    pub bytes: f64,
    /// Accuracy of the net, 0 to 1. [`crate::build::Build::baseline_input`] says what it is trained on.
    pub accuracy: Option<f64>,
    /// Top-5 accuracy, 0 to 1, if there are more than five classes.
    pub top5_accuracy: Option<f64>,
    /// Mean average precisions, if the net is a detector.
    pub map: Option<MeanPrecision>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BucketFacts {
    /// Number of formats in it.
    pub formats: usize,
    /// Inference time of its fastest format in µs.
    pub time_us_low: f64,
    /// Inference time of its slowest format in µs.
    pub time_us_high: f64,
    /// First round in which formats from the bucket were chosen for training, starting at 1.
    pub round: Option<usize>,
    /// Last round in which the bucket was refined.
    pub refined: Option<usize>,
    /// Number of its formats that were trained.
    pub trained: usize,
    /// Best accuracy measured in it, 0 to 1.
    pub best_measured: Option<f64>,
    /// Best accuracy by linear interpolation between sampled buckets, 0 to 1.
    pub best_interpolated: Option<f64>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChainLink {
    pub format: Format,
    /// The format whose weights it started from; `None` if it was trained from scratch.
    pub parent: Option<Format>,
    /// The round that the training belongs to, starting at 1.
    pub round: usize,
    /// Index of the format's bucket, fastest first.
    pub bucket: usize,
    /// Validation accuracy, 0 to 1.
    pub accuracy: f64,
    /// Top-5 validation accuracy, 0 to 1, if there are more than five classes.
    pub top5_accuracy: Option<f64>,
    /// Mean average precisions on the validation images, if the net is a detector.
    pub map: Option<MeanPrecision>,
    /// Test accuracy, 0 to 1; `None` if the build uses no test images.
    pub test_accuracy: Option<f64>,
    /// Key of the weights in the base.
    pub weights: String,
    pub weights_digest: imgcalc_shared::digest::Digest,
    /// Duration of the training in seconds.
    pub seconds: f64,
    /// Bytes requested from the base.
    pub bytes_read: u64,
    /// Images per step, if there was not enough memory for the planned number.
    pub batch_halved_to: Option<u32>,
    /// One point per epoch.
    pub curve: Vec<EpochPoint>,
}

/// Limits on formats. A limit that is `None` does not apply.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Query {
    /// Maximum median time in µs per image, when processed in batches.
    pub time_us: Option<f64>,
    /// Maximum bytes per image.
    pub bytes: Option<f64>,
    /// Maximum energy in µJ per image. A format whose energy is unknown never meets it.
    pub energy_uj: Option<f64>,
    /// Minimum accuracy, 0 to 1.
    pub min_accuracy: Option<f64>,
    /// Whether that minimum comes from a baseline, so that a format must reach it with as much training as the baseline had.
    pub needs_equal_training: bool,
}

impl Query {
    /// The accuracy that is compared with the minimum.
    pub fn accuracy_of(&self, candidate: &Candidate) -> Option<f64> {
        let discounted = candidate
            .accuracy_equal_training
            .filter(|_| self.needs_equal_training);
        discounted.or(candidate.accuracy)
    }

    /// Whether a format meets every limit. A format without an accuracy never meets a minimum accuracy.
    pub fn admits(&self, candidate: &Candidate) -> bool {
        let accuracy = self.accuracy_of(candidate);
        self.time_us.is_none_or(|budget| candidate.time_us <= budget)
            && self.bytes.is_none_or(|budget| candidate.bytes <= budget)
            && self
                .energy_uj
                .is_none_or(|budget| candidate.energy_uj.is_some_and(|energy| energy <= budget))
            && self
                .min_accuracy
                .is_none_or(|least| accuracy.is_some_and(|accuracy| accuracy >= least))
    }
}

impl Answer {
    /// Whether it is that of a joint search that has an answer.
    pub fn is_joint(&self) -> bool {
        self.best_so_far.is_some()
            || self
                .confirmation
                .as_ref()
                .is_some_and(|found| found.joint.is_some())
    }

    /// The formats within the limits, best first: by accuracy, then as in [`Answer::unverified`], then by time and size.
    pub fn within(&self, query: Query) -> Vec<&Candidate> {
        let mut admitted: Vec<&Candidate> = self
            .candidates
            .iter()
            .filter(|candidate| query.admits(candidate))
            .collect();
        let accuracy = |candidate: &Candidate| candidate.rank.or(candidate.accuracy).unwrap_or(-1.0);
        let unverified = self.unverified(query);
        let formats = unverified.iter().map(|candidate| candidate.format);
        let places: std::collections::BTreeMap<Format, usize> = formats.zip(0..).collect();
        let place = |candidate: &Candidate| places.get(&candidate.format).copied().unwrap_or(usize::MAX);
        admitted.sort_by(|a, b| {
            let better = accuracy(b).total_cmp(&accuracy(a));
            better
                .then_with(|| place(a).cmp(&place(b)))
                .then(a.time_us.total_cmp(&b.time_us))
                .then(a.bytes.total_cmp(&b.bytes))
                .then(a.format.cmp(&b.format))
        });
        admitted
    }

    /// The cheapest of the formats that meet a query, by the given cost. Formats that beat guessing are preferred,
    /// and then measured ones: a prediction is usually wider than the loss that a user allows.
    pub fn cheapest(&self, query: Query, cost: fn(&Candidate) -> f64) -> Option<&Candidate> {
        let doubt = |one: &Candidate| (one.beats_guessing != Some(true), !one.measured);
        let known = self
            .within(query)
            .into_iter()
            .filter(|one| one.accuracy.is_some());
        known.min_by(|a, b| doubt(a).cmp(&doubt(b)).then(cost(a).total_cmp(&cost(b))))
    }

    /// The Pareto front over accuracy, time and bytes, fastest first. It leaves out a format if another one
    /// is at least as good in all three and better in one.
    pub fn front(&self) -> Vec<&Candidate> {
        let known: Vec<&Candidate> = self
            .candidates
            .iter()
            .filter(|candidate| candidate.accuracy.is_some())
            .collect();
        let mut front: Vec<&Candidate> = known
            .iter()
            .copied()
            .filter(|candidate| !known.iter().any(|other| dominates(other, candidate)))
            .collect();
        front.sort_by(|a, b| a.time_us.total_cmp(&b.time_us).then(a.format.cmp(&b.format)));
        front
    }

    /// The baseline that formats are compared with: JPEG files of the dataset's size, or the originals if they are
    /// available.
    pub fn reference(&self) -> Option<&Baseline> {
        self.baselines
            .first()
            .filter(|baseline| baseline.files.is_whole_jpeg())
    }

    /// The number of doubtful inference times and the total number measured. Includes formats, baselines and nets.
    pub fn doubtful(&self) -> (usize, usize) {
        let formats = self.candidates.iter().map(|candidate| candidate.doubtful);
        let baselines = self.baselines.iter().map(|baseline| baseline.doubtful);
        let nets = self.nets.iter().flat_map(|nets| &nets.candidates);
        let nets = nets.filter(|candidate| candidate.time_us.is_some());
        let all: Vec<bool> = formats
            .chain(baselines)
            .chain(nets.map(|candidate| candidate.doubtful))
            .collect();
        (all.iter().filter(|doubtful| **doubtful).count(), all.len())
    }

    /// The shortest time and the smallest size among all formats, for the message shown when nothing fits a budget.
    pub fn lowest_costs(&self) -> Option<(f64, f64)> {
        let least = |of: fn(&Candidate) -> f64| self.candidates.iter().map(of).min_by(f64::total_cmp);
        Some((
            least(|candidate| candidate.time_us)?,
            least(|candidate| candidate.bytes)?,
        ))
    }
}

/// Inference times of the JPEG files that a net reads at the dataset's full size, in µs. If the user's own files are among them, only
/// those count, except in builds from before version 0.5.0.
fn whole_times(baselines: &[Baseline]) -> impl Iterator<Item = f64> {
    let source = baselines
        .iter()
        .find(|baseline| baseline.files == Files::Source && baseline.unpacked_read_us.is_some());
    let counted = source.map_or(baselines, std::slice::from_ref);
    let whole = counted.iter().filter(|baseline| baseline.files.is_whole_jpeg());
    whole.map(|baseline| baseline.time_us)
}

fn dominates(a: &Candidate, b: &Candidate) -> bool {
    let accuracy = |candidate: &Candidate| candidate.rank.or(candidate.accuracy).unwrap_or(-1.0);
    let no_worse = a.time_us <= b.time_us && a.bytes <= b.bytes && accuracy(a) >= accuracy(b);
    no_worse && (a.time_us < b.time_us || a.bytes < b.bytes || accuracy(a) > accuracy(b))
}
