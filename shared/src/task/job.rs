//! A step of a prediction or of a conversion. Names and rows stay in the job's own base, and the ledger gets only counts.

use super::conversion::ConversionStep;
use super::prediction::PredictionStep;
use crate::dataset::ObjectRef;
use serde::{Deserialize, Serialize};
use std::num::NonZeroU64;

/// One run of a prediction or of a conversion.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct JobRun {
    /// The URL of the base that holds the request and all that the job keeps.
    pub base: String,
    /// What the user has asked for.
    pub request: ObjectRef,
    /// Differs for each run, because the source may have changed since the last one.
    pub number: NonZeroU64,
}

/// A step of a run of a prediction.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PredictionTask {
    /// The run that it belongs to.
    pub run: JobRun,
    /// What is to be done.
    pub step: PredictionStep,
}

/// A step of a run of a conversion.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ConversionTask {
    /// The run that it belongs to.
    pub run: JobRun,
    /// What is to be done.
    pub step: ConversionStep,
}
