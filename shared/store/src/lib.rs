//! The data path: object store → verified ranges → decoded integers. Works without libtorch.
//!
//! Profiles time this code, so releases optimise it fully. Most crates use it through `imgcalc-data`.
//!
//! Each part uses only those on its own line and below:
//!
//! ```text
//! loader             columns to batches
//! dataset            its record, pixels and columns
//! files, base        ordinary image files; stores, credentials and the cache
//! observer           the progress of long operations
//! ```
//!
//! Everything that is read is checked: a damaged or missing object results in a
//! [`imgcalc_shared::task::Failure`] that names it.

pub mod base;
pub mod dataset;
pub mod files;
pub mod loader;
pub mod observer;

pub use base::{Base, Limits};
pub use observer::Observer;
