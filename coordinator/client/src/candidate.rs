//! A format with its cost and accuracy, as several subcommands show it.

use crate::units::{self, percent};
use imgcalc_planning::build::Build;
use imgcalc_planning::explore::Candidate;
use imgcalc_shared::detection::MeanPrecision;
use imgcalc_shared::format::Format;
use serde::Serialize;

/// Whether tables show the top-5 accuracy. With few classes it is close to 100 % for every format.
pub fn shows_top5(build: &Build) -> bool {
    build.classes >= 100 && build.net.detector().is_none()
}

/// A candidate as JSON. The field names are part of the public interface.
#[derive(Serialize)]
pub struct CandidateRow {
    format: Format,
    time_us: f64,
    time_us_p95: f64,
    latency_us: f64,
    latency_us_p95: f64,
    read_us: f64,
    decode_us: f64,
    transfer_us: f64,
    execute_us: f64,
    doubtful: bool,
    energy_uj: Option<f64>,
    bytes: f64,
    image_bytes: f64,
    accuracy: Option<f64>,
    accuracy_low: Option<f64>,
    accuracy_high: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    accuracy_equal_training: Option<f64>,
    map: Option<MeanPrecision>,
    accuracy_predicted: Option<f64>,
    top5_accuracy: Option<f64>,
    measured: bool,
    scored: bool,
    score: Option<f64>,
    beats_guessing: Option<bool>,
    bucket: usize,
}

pub fn value(candidate: &Candidate) -> CandidateRow {
    CandidateRow {
        format: candidate.format,
        time_us: candidate.time_us,
        time_us_p95: candidate.time_us_p95,
        latency_us: candidate.latency_us,
        latency_us_p95: candidate.latency_us_p95,
        read_us: candidate.parts.read_us,
        decode_us: candidate.parts.decode_us,
        transfer_us: candidate.parts.transfer_us,
        execute_us: candidate.parts.execute_us,
        doubtful: candidate.doubtful,
        energy_uj: candidate.energy_uj,
        bytes: candidate.bytes,
        image_bytes: candidate.image_bytes,
        accuracy: candidate.accuracy,
        accuracy_low: candidate.accuracy_low,
        accuracy_high: candidate.accuracy_high,
        accuracy_equal_training: candidate.accuracy_equal_training,
        map: candidate.map,
        accuracy_predicted: candidate.accuracy_predicted,
        top5_accuracy: candidate.top5_accuracy,
        measured: candidate.measured,
        scored: candidate.scored,
        score: candidate.score,
        beats_guessing: candidate.beats_guessing,
        bucket: candidate.bucket,
    }
}

/// Accuracy, 95 % interval, and whether the accuracy was measured or predicted.
pub fn accuracy(candidate: &Candidate) -> [String; 3] {
    let interval = units::interval(candidate.accuracy_low, candidate.accuracy_high);
    [percent(candidate.accuracy), interval, basis(candidate)]
}

/// Whether an accuracy was measured, scored or predicted, and whether it is not clearly better than guessing.
pub fn basis(candidate: &Candidate) -> String {
    if let Some(words) = ranked(candidate) {
        return words;
    }
    let words = match (candidate.measured, candidate.beats_guessing) {
        (true, Some(false)) => "measured, like guessing",
        (true, _) => "measured",
        (false, Some(false)) if candidate.scored => "scored, like guessing",
        (false, _) if candidate.scored => "scored",
        (false, Some(false)) => "predicted, maybe guessing",
        (false, _) => "predicted",
    };
    words.into()
}

/// The format's own score, if a design of release e82cca72 has estimated another accuracy from its rank.
pub fn ranked(candidate: &Candidate) -> Option<String> {
    let own = candidate.score.filter(|score| Some(*score) != candidate.accuracy);
    own.map(|_| format!("estimated from its rank; scored {}", percent(own)))
}
