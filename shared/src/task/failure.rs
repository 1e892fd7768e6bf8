//! Reasons why an attempt ends without an outcome.

use serde::{Deserialize, Serialize};

/// A failed attempt. The class decides which failure budget it counts against.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{class}: {message}")]
#[serde(deny_unknown_fields)]
pub struct Failure {
    /// Selects the failure budget.
    pub class: FailureClass,
    /// What is wrong, with the name of the object or field.
    pub message: String,
}

/// Class of a failure. Each class has its own failure budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FailureClass {
    /// The worker was asked to stop.
    Preempted,
    /// The worker or its runner process disappeared.
    WorkerLost,
    /// The machine or its GPU ran out of memory.
    OutOfMemory,
    /// The loss is not a finite number.
    Numeric,
    /// An input object is damaged or missing.
    BadData,
    /// This worker could not read or write the base, for example because its disk is not mounted or is full.
    Storage,
    /// The worker's machine cannot run tasks, for example because its GPU driver is missing.
    Machine,
    /// Any other error reported by the task's code.
    Application,
}

impl Failure {
    /// Creates a failure. The message should name the object or field concerned.
    pub fn new(class: FailureClass, message: impl Into<String>) -> Self {
        Failure {
            class,
            message: message.into(),
        }
    }

    /// Reports that an input object is damaged or missing.
    pub fn bad_data(message: impl Into<String>) -> Self {
        Failure::new(FailureClass::BadData, message)
    }

    /// Reports that the base cannot be read or written.
    pub fn storage(message: impl Into<String>) -> Self {
        Failure::new(FailureClass::Storage, message)
    }

    /// Reports that the worker's machine cannot run tasks.
    pub fn machine(message: impl Into<String>) -> Self {
        Failure::new(FailureClass::Machine, message)
    }

    /// Reports an error from the task's own code.
    pub fn application(message: impl Into<String>) -> Self {
        Failure::new(FailureClass::Application, message)
    }
}
