//! The domain of Image Calculator: its nouns and the pure functions on them.
//!
//! A type belongs here only if it is a noun of the design (format, dataset, column, profile, bucket,
//! training, task, performance model, …), and a function only if it is pure and works on such nouns. No
//! clock, no randomness without a seed argument, no async, no sockets, no files, no helpers.
//!
//! The modules are listed in the order in which data flows. Each uses only the modules above it.

#![warn(missing_docs)]

pub mod digest;
pub mod envelope;
pub mod field;
#[cfg(unix)]
pub mod location;

pub mod format;

pub mod fit;
pub mod serving;
pub mod space;

pub mod detection;

pub mod dataset;

pub mod random;
pub mod training;

pub mod net;

pub mod model;

pub mod profile;

pub mod task;

pub mod attempt;

pub mod package;

pub mod predict;

#[doc(hidden)]
pub mod made_up;
