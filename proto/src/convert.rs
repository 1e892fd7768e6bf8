//! Conversions between messages and domain values, in both directions.

use crate::v1;
use imgcalc_shared::attempt::{Progress, Reads, Verdict};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::{Failure, FailureClass, TaskId};
use serde::{Serialize, de::DeserializeOwned};
use tonic::Status;

/// A field of a message has an invalid value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {why}")]
pub struct BadField {
    field: &'static str,
    why: String,
}

impl BadField {
    fn new(field: &'static str, why: impl ToString) -> Self {
        let why = why.to_string();
        BadField { field, why }
    }
}

impl From<BadField> for Status {
    fn from(bad: BadField) -> Self {
        Status::invalid_argument(bad.to_string())
    }
}

/// Serialises a domain value as JSON for a message.
pub fn to_wire<T: Serialize>(value: &T) -> String {
    serde_json::to_string(value).expect("domain values serialise")
}

/// Parses a domain value from the JSON in a field. `field` is the name used in errors.
pub fn from_wire<T: DeserializeOwned>(field: &'static str, json: &str) -> Result<T, BadField> {
    serde_json::from_str(json).map_err(|error| BadField::new(field, error))
}

/// Parses a task id from its 64 hexadecimal digits.
pub fn task_id_from_wire(text: &str) -> Result<TaskId, BadField> {
    let digest: Result<Digest, _> = text.parse();
    digest.map(TaskId).map_err(|error| BadField::new("task", error))
}

/// The value of a field that every sender must set, or an error that names the field.
pub fn required<T>(field: &'static str, value: Option<T>) -> Result<T, BadField> {
    value.ok_or_else(|| BadField::new(field, "is missing"))
}

impl From<Progress> for v1::Progress {
    fn from(progress: Progress) -> Self {
        v1::Progress {
            epoch: progress.epoch,
            epochs: progress.epochs,
            step: progress.step,
            steps: progress.steps,
            loss: progress.loss,
            accuracy: progress.accuracy,
            images_per_second: progress.images_per_second,
        }
    }
}

impl TryFrom<v1::Progress> for Progress {
    type Error = BadField;

    fn try_from(sent: v1::Progress) -> Result<Self, BadField> {
        // JSON cannot represent infinity or NaN, so a view that contained one could not be read.
        let finite = sent.loss.is_finite() && sent.images_per_second.is_finite();
        if !finite || !sent.accuracy.is_none_or(|share| (0.0..=1.0).contains(&share)) {
            let why = format!("numbers must be finite and accuracy in 0..=1: {sent:?}");
            return Err(BadField::new("progress", why));
        }
        Ok(Progress {
            epoch: sent.epoch,
            epochs: sent.epochs,
            step: sent.step,
            steps: sent.steps,
            loss: sent.loss,
            accuracy: sent.accuracy,
            images_per_second: sent.images_per_second,
        })
    }
}

impl From<Reads> for v1::Reads {
    fn from(reads: Reads) -> Self {
        v1::Reads {
            bytes_needed: reads.bytes_needed,
            bytes_read: reads.bytes_read,
            requests: reads.requests,
            bytes_cached: reads.bytes_cached,
        }
    }
}

impl From<v1::Reads> for Reads {
    fn from(sent: v1::Reads) -> Self {
        Reads {
            bytes_needed: sent.bytes_needed,
            bytes_read: sent.bytes_read,
            requests: sent.requests,
            bytes_cached: sent.bytes_cached,
        }
    }
}

impl From<Verdict> for v1::CompleteReply {
    fn from(verdict: Verdict) -> Self {
        let (verdict, reason) = match verdict {
            Verdict::Committed => (v1::Verdict::Committed, None),
            Verdict::AlreadyCommitted => (v1::Verdict::AlreadyCommitted, None),
            Verdict::Refused(reason) => (v1::Verdict::Refused, Some(reason)),
        };
        v1::CompleteReply {
            verdict: verdict.into(),
            reason,
        }
    }
}

impl TryFrom<v1::CompleteReply> for Verdict {
    type Error = BadField;

    fn try_from(sent: v1::CompleteReply) -> Result<Self, BadField> {
        match sent.verdict() {
            v1::Verdict::Unspecified => Err(unknown("verdict", sent.verdict)),
            v1::Verdict::Committed => Ok(Verdict::Committed),
            v1::Verdict::AlreadyCommitted => Ok(Verdict::AlreadyCommitted),
            v1::Verdict::Refused => required("reason", sent.reason).map(Verdict::Refused),
        }
    }
}

impl From<Failure> for v1::Failure {
    fn from(Failure { class, message }: Failure) -> Self {
        let class = match class {
            FailureClass::Preempted => v1::FailureClass::Preempted,
            FailureClass::WorkerLost => v1::FailureClass::WorkerLost,
            FailureClass::OutOfMemory => v1::FailureClass::OutOfMemory,
            FailureClass::Numeric => v1::FailureClass::Numeric,
            FailureClass::BadData => v1::FailureClass::BadData,
            FailureClass::Storage => v1::FailureClass::Storage,
            FailureClass::Machine => v1::FailureClass::Machine,
            FailureClass::Application => v1::FailureClass::Application,
        };
        v1::Failure {
            class: class.into(),
            message,
        }
    }
}

impl TryFrom<v1::Failure> for Failure {
    type Error = BadField;

    fn try_from(sent: v1::Failure) -> Result<Self, BadField> {
        let class = match sent.class() {
            v1::FailureClass::Unspecified => return Err(unknown("class", sent.class)),
            v1::FailureClass::Preempted => FailureClass::Preempted,
            v1::FailureClass::WorkerLost => FailureClass::WorkerLost,
            v1::FailureClass::OutOfMemory => FailureClass::OutOfMemory,
            v1::FailureClass::Numeric => FailureClass::Numeric,
            v1::FailureClass::BadData => FailureClass::BadData,
            v1::FailureClass::Storage => FailureClass::Storage,
            v1::FailureClass::Machine => FailureClass::Machine,
            v1::FailureClass::Application => FailureClass::Application,
        };
        Ok(Failure::new(class, sent.message))
    }
}

/// The getter of a generated enum returns the unspecified value for every unknown number, so the error shows
/// the number itself.
fn unknown(field: &'static str, number: i32) -> BadField {
    BadField::new(field, format!("{number} is not a known value"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_survive_a_round_trip() {
        let progress = Progress {
            epoch: 1,
            epochs: 2,
            step: 3,
            steps: 4,
            loss: 5.0,
            accuracy: Some(0.0),
            images_per_second: 6.0,
        };
        assert_eq!(v1::Progress::from(progress).try_into(), Ok(progress));
        let reads = Reads {
            bytes_needed: 1,
            bytes_read: 2,
            requests: 3,
            bytes_cached: 4,
        };
        assert_eq!(Reads::from(v1::Reads::from(reads)), reads);
        for class in [
            FailureClass::Preempted,
            FailureClass::WorkerLost,
            FailureClass::OutOfMemory,
            FailureClass::Numeric,
            FailureClass::BadData,
            FailureClass::Storage,
            FailureClass::Machine,
            FailureClass::Application,
        ] {
            let failure = Failure::new(class, "why");
            assert_eq!(v1::Failure::from(failure.clone()).try_into(), Ok(failure));
        }
        for verdict in [
            Verdict::Committed,
            Verdict::AlreadyCommitted,
            Verdict::Refused("why".into()),
        ] {
            assert_eq!(v1::CompleteReply::from(verdict.clone()).try_into(), Ok(verdict));
        }
    }

    #[test]
    fn missing_unknown_and_non_finite_values_are_rejected() {
        let failure = |class| {
            Failure::try_from(v1::Failure {
                class,
                message: String::new(),
            })
        };
        assert!(failure(1).is_ok() && failure(0).is_err() && failure(99).is_err());
        let refused = v1::CompleteReply {
            verdict: v1::Verdict::Refused.into(),
            reason: None,
        };
        assert!(Verdict::try_from(refused).is_err());
        for (loss, accuracy) in [(f64::NAN, None), (1.0, Some(f64::NAN)), (1.0, Some(-1.0))] {
            let sent = v1::Progress {
                loss,
                accuracy,
                ..v1::Progress::default()
            };
            assert!(Progress::try_from(sent).is_err(), "{sent:?}");
        }
    }
}
