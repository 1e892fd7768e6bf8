//! Names of tasks in logs, tables and errors.

use super::{FailureClass, Input, Storage, Task, TaskId};
use crate::format::Format;

impl std::fmt::Display for TaskId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

impl std::fmt::Display for Input {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Input::Format(format) => format.fmt(f),
            Input::Pixels => f.pad("pixels"),
            Input::Encoded(encoding) => encoding.fmt(f),
        }
    }
}

impl std::fmt::Display for Task {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.kind().fmt(f)
    }
}

/// Prints the family that all the formats belong to.
pub(super) struct FamilyOf<'a>(pub(super) &'a [Format]);

impl std::fmt::Display for FamilyOf<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0.first() {
            Some(format) => format.family().fmt(f),
            None => f.pad("of nothing"),
        }
    }
}

impl std::fmt::Display for FailureClass {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(match self {
            FailureClass::Preempted => "pre-empted",
            FailureClass::WorkerLost => "worker lost",
            FailureClass::OutOfMemory => "out of memory",
            FailureClass::Numeric => "numeric failure",
            FailureClass::BadData => "bad data",
            FailureClass::Storage => "storage",
            FailureClass::Machine => "machine",
            FailureClass::Application => "application",
        })
    }
}

/// Prints the first storage, and the number of the others.
pub(super) struct Storages<'a>(pub(super) &'a [Storage]);

impl std::fmt::Display for Storages<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0 {
            [] => f.write_str("nothing"),
            [only] => only.fmt(f),
            [first, rest @ ..] => write!(f, "{first} and {} more", rest.len()),
        }
    }
}
