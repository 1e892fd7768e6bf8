//! Decides what a build does: formats, buckets, chains, searches and the performance model, as pure
//! functions.
//!
//! Nothing here uses a clock, unseeded randomness, I/O or stored state: the same spec and the same results
//! give the same tasks on every coordinator. The modules are declared in data-flow order, and each
//! uses only those above it. The exception is [`students`]: it shares a layer with [`confirm`], and its two planners
//! share one with [`plan`].

pub mod time_budget;

pub mod limit;

pub mod bucket;
pub mod search;

pub mod performance;

pub mod confirm;
pub mod versions;

pub mod build;

pub mod budget;
pub mod spec;

pub mod explore;

pub mod plan;

pub mod methods;
mod released;

pub mod deploy;
pub mod placement;

pub mod job;

pub mod any_build;

// Its path up to version 0.4.0.
#[doc(hidden)]
pub use crate::methods::chain;
#[doc(hidden)]
pub use crate::methods::design;
#[doc(hidden)]
pub use crate::methods::embedding;
#[doc(hidden)]
pub use crate::methods::sensitivity;
#[doc(hidden)]
pub use crate::methods::students;
#[doc(hidden)]
pub use methods::students::predict;
