//! Decides what a build does: formats, buckets, chains, searches and the performance model, as pure
//! functions.
//!
//! Nothing here uses a clock, unseeded randomness, I/O or stored state: the same spec and the same results
//! give the same tasks on every coordinator. The modules are declared in data-flow order, and each
//! imports only those above it. Those before [`methods`] reach a method only through the functions that `registry` gives to a build.

mod amount;
pub mod detours;
pub mod parts;

pub mod time_budget;

pub mod limit;

mod operations;

pub mod bucket;
pub mod search;

pub mod performance;

pub mod versions;

pub mod confirm;

pub mod build;

pub mod budget;

pub mod findings;

pub mod plan;

pub mod methods;

pub mod research;

mod registry;

pub mod explore;
pub mod spec;

pub mod stored;

pub mod migration;

pub mod net_errors;

pub mod deploy;
pub mod placement;

pub mod job;

pub mod any_build;

#[doc(hidden)]
pub mod testing;
