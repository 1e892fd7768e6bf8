//! Reads users' image files.

use imgcalc_codec::image_file::{decode_with, read_stored};
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::Size;
use std::path::Path;

pub use imgcalc_codec::image_file::{Decoded, Jpeg, is_jpeg, jpeg};
pub use imgcalc_native::heic::is_heic;
pub use imgcalc_native::{decode_fitted, lacks_library};

/// Extensions that image files usually have.
pub const EXTENSIONS: [&str; 16] = [
    "jpg", "jpeg", "jpe", "jfif", "mpo", "png", "apng", "webp", "bmp", "gif", "tif", "tiff", "heic", "heif",
    "hif", "avif",
];
pub const FILE_BYTES_MAX: u64 = 256 << 20;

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

/// Like [`imgcalc_codec::image_file::decode`], and also reads AVIF and HEIC.
pub fn decode(file: &[u8], size: Option<Size>, channels: Option<u16>) -> Result<Decoded, String> {
    decode_fitted(file, size, Fit::Stretch, channels)
}

/// Like [`decode`], for a file that a dataset holds; see [`read_stored`].
pub fn decode_stored(file: &[u8], size: Option<Size>, channels: Option<u16>) -> Result<Decoded, String> {
    if is_heic(file) || super::avif::is_avif(file) {
        decode(file, size, channels)
    } else {
        decode_with(read_stored, file, size, Fit::Stretch, channels)
    }
}

#[cfg(test)]
mod tests;
