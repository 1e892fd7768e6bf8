//! Ordinary files: images as users have them, the kinds that formats are compared with, and `.ic` files.

pub mod baseline;
mod container;
pub mod decode;
pub mod encode;
pub mod for_model;
pub mod image_file;
pub mod local_files;
pub mod mapping;
pub mod mask_file;
pub mod metadata;
pub mod npy;
pub mod pillow;
pub mod shape;

pub use container::*;
pub use imgcalc_native::avif;
pub use imgcalc_native::jpeg::decode_for_model;
