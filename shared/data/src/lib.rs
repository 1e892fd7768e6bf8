//! Reads sources of images, and turns them into datasets. Works without libtorch.
//!
//! It re-exports the stores, datasets, image files and loader of [`imgcalc_store`]. This crate knows nothing about training.
//!
//! Each part uses only those below it:
//!
//! ```text
//! upkeep             verify, inspect, statistics, space, export
//! import             samples to a dataset
//! labels             folders, tables and annotations to a list of samples
//! sources            the files in folders, stores and containers
//! ```
//!
//! Everything that is read is checked: a damaged or missing object results in a
//! [`imgcalc_shared::task::Failure`] that names it.

pub mod import;
pub mod in_order;
pub mod labels;
pub mod memory;
#[cfg(test)]
mod sequences;
pub mod sources;
mod upkeep;

use imgcalc_store::{base, observer};

pub use base::cache::{Cache, CacheError};
pub use base::reach::Reach;
pub use base::{Base, Limits, Object, attempts, earlier, hub, nets};
pub use dataset::{append, columns, pixels, sizes};
pub use files::decode::decode;
pub use files::encode::encode;
pub use files::{baseline, decode, encode, image_file, local_files, npy};
pub use imgcalc_store::{dataset, files, loader};
pub use import::import;
pub use labels::{Form, FormRow, class_names, prompts};
pub use observer::{Observer, Progress};
pub use upkeep::frames::looks_like_frames;
pub use upkeep::inspect::{inspect, inspect_file};
pub use upkeep::lacking::Lacking;
pub use upkeep::stats::stats;
pub use upkeep::verify::verify;
pub use upkeep::{export, inspect, show, space, stats, values, verify};
