//! Stores datasets, columns and files in an object store, and imports images into it. Works without libtorch.
//!
//! The data path: object store → verified ranges → decoded integers. This crate knows nothing about training.
//!
//! Everything that is read is checked: a damaged or missing object results in a
//! [`imgcalc_shared::task::Failure`] that names it.

pub mod append;
pub mod attempts;
mod base;
pub mod baseline;
mod cache;
mod check;
pub mod columns;
pub mod dataset;
pub mod decode;
pub mod earlier;
pub mod encode;
pub mod files;
pub mod hub;
pub mod image_file;
pub mod import;
mod in_order;
pub mod inspect;
pub mod loader;
pub mod local_files;
mod meter;
pub mod nets;
pub mod npy;
mod object_version;
mod observer;
pub mod pixels;
pub mod show;
pub mod sizes;
pub mod space;
pub mod stats;
mod unreadable;
pub mod values;
pub mod verify;

pub use base::{Base, Limits, Object};
pub use cache::{Cache, CacheError};
pub use decode::decode;
pub use encode::encode;
pub use import::import;
pub use inspect::{inspect, inspect_file};
pub use observer::{Observer, Progress};
pub use stats::stats;
pub use verify::verify;
