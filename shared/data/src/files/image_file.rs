//! Reads users' image files.

use std::path::Path;

pub use imgcalc_codec::image_file::{Decoded, decode, decode_fitted, jpeg};

/// Extensions that image files usually have.
pub(crate) const EXTENSIONS: [&str; 15] = [
    "jpg", "jpeg", "jpe", "jfif", "mpo", "png", "apng", "webp", "bmp", "gif", "tif", "tiff", "heic", "heif",
    "avif",
];
pub(crate) const FILE_BYTES_MAX: u64 = 256 << 20;

/// Reads a file, or reports why it cannot be used.
pub fn read(path: &Path) -> Result<Vec<u8>, String> {
    let bytes = std::fs::metadata(path).map_err(|error| error.to_string())?.len();
    match bytes {
        0 => Err("it is empty".into()),
        _ if bytes > FILE_BYTES_MAX => Err(format!(
            "it has {bytes} bytes, but at most {FILE_BYTES_MAX} are allowed"
        )),
        _ => std::fs::read(path).map_err(|error| error.to_string()),
    }
}
