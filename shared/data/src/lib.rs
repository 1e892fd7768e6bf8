//! Stores datasets, columns and files in an object store, and imports images into it. Works without libtorch.
//!
//! The data path: object store → verified ranges → decoded integers. This crate knows nothing about training.
//!
//! Everything that is read is checked: a damaged or missing object results in a
//! [`imgcalc_shared::task::Failure`] that names it.

mod base;
pub mod dataset;
pub mod files;
pub mod import;
mod in_order;
pub mod loader;
mod observer;
mod upkeep;

pub use base::cache::{Cache, CacheError};
pub use base::{Base, Limits, Object, attempts, earlier, hub, nets};
pub use dataset::{append, columns, pixels, sizes};
pub use files::decode::decode;
pub use files::encode::encode;
pub use files::{baseline, decode, encode, image_file, local_files, npy};
pub use import::import;
pub use observer::{Observer, Progress};
pub use upkeep::inspect::{inspect, inspect_file};
pub use upkeep::stats::stats;
pub use upkeep::verify::verify;
pub use upkeep::{inspect, show, space, stats, values, verify};
