//! Decides what a build does: formats, buckets, chains, searches and the performance model, as pure
//! functions.
//!
//! Nothing here uses a clock, unseeded randomness, I/O or stored state: the same spec and the same results
//! give the same tasks on every coordinator. The modules are declared in data-flow order, and each
//! uses only those above it. The exceptions are [`methods`] and `released`, which cut across the others: a build holds a method's
//! settings, an answer shows its findings, and its planner uses [`plan`].

mod amount;

pub mod time_budget;

pub mod limit;

mod operations;

pub mod bucket;
pub mod search;

pub mod performance;

pub mod confirm;
pub mod versions;

pub mod build;

pub mod budget;
pub mod spec;

pub mod findings;

pub mod explore;

pub mod plan;

pub mod methods;
mod released;

pub mod net_errors;

pub mod deploy;
pub mod placement;

pub mod job;

pub mod any_build;

// Their paths up to versions 0.5.0 and 0.4.0.
#[doc(hidden)]
pub use methods::{chain, design, embedding, sensitivity, students, students::predict};
