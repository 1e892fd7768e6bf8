//! The functions that `index.js` calls.
//!
//! The caller writes an image and a format name into a buffer. `encode` replaces them with the `.ic` file, or with an
//! error message.

#![expect(unsafe_code, reason = "JavaScript needs unmangled function names")]

use imgcalc_codec::codebook::Codebook;
use imgcalc_codec::{Picture, encoded, image_file};
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::{Format, Size};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, MutexGuard};

static BUFFER: Mutex<Vec<u8>> = Mutex::new(Vec::new());

/// The height and the width that the latest image had, in 16 bits each.
static SOURCE_SIZE: AtomicU32 = AtomicU32::new(0);

fn buffer() -> MutexGuard<'static, Vec<u8>> {
    BUFFER.lock().expect("there is only one thread")
}

/// Allocates a new buffer of this length.
#[unsafe(no_mangle)]
pub extern "C" fn resize(length: usize) {
    *buffer() = vec![0; length];
}

/// Where the buffer is in memory.
#[unsafe(no_mangle)]
pub extern "C" fn address() -> *mut u8 {
    buffer().as_mut_ptr()
}

#[unsafe(no_mangle)]
pub extern "C" fn length() -> usize {
    buffer().len()
}

#[unsafe(no_mangle)]
pub extern "C" fn source_size() -> u32 {
    SOURCE_SIZE.load(Ordering::Relaxed)
}

/// The buffer starts with the image: the contents of a file, or RGBA pixels if `rows` is not 0. The format name
/// follows, then a line break and the fit. Returns whether encoding succeeded.
#[unsafe(no_mangle)]
pub extern "C" fn encode(
    bytes: usize,
    rows: u32,
    columns: u32,
    to_rows: u32,
    to_columns: u32,
    channels: u32,
) -> bool {
    let size = |height, width| Size { height, width };
    // A number that does not fit becomes the maximum, which is rejected.
    let channels = u16::try_from(channels).unwrap_or(u16::MAX);
    let mut buffer = buffer();
    let (image, format) = buffer.split_at(bytes);
    let result = encoded_as(
        image,
        size(rows, columns),
        format,
        size(to_rows, to_columns),
        channels,
    );
    let is_file = result.is_ok();
    *buffer = result.unwrap_or_else(String::into_bytes);
    is_file
}

/// Like [`encode`], but a codebook follows the image, and the result is a small file.
#[unsafe(no_mangle)]
pub extern "C" fn encode_small(bytes: usize, height: u32, width: u32) -> bool {
    let mut buffer = buffer();
    let (image, codebook) = buffer.split_at(bytes);
    let result = encoded_small(image, Size { height, width }, codebook);
    let is_file = result.is_ok();
    *buffer = result.unwrap_or_else(String::into_bytes);
    is_file
}

fn encoded_small(image: &[u8], from: Size, codebook: &[u8]) -> Result<Vec<u8>, String> {
    let codebook =
        Codebook::cached(codebook).map_err(|error| format!("the codebook cannot be read: {error}"))?;
    let picture = picture(
        image,
        from,
        codebook.layout().size(),
        codebook.image_fit(),
        codebook.layout().channels(),
    )?;
    codebook.encode_fitted(picture).map_err(|error| error.to_string())
}

fn encoded_as(image: &[u8], from: Size, format: &[u8], to: Size, channels: u16) -> Result<Vec<u8>, String> {
    let format = String::from_utf8_lossy(format);
    let (format, fit) = format.rsplit_once('\n').unwrap_or((&format, "stretch"));
    let format: Format = format.parse().map_err(|error| format!("{error}"))?;
    encoded::encode(&picture(image, from, to, fit.parse()?, channels)?, format)
        .map_err(|error| error.to_string())
}

fn picture(image: &[u8], from: Size, to: Size, fit: Fit, channels: u16) -> Result<Picture, String> {
    let record = |size: Size| SOURCE_SIZE.store(size.height << 16 | size.width, Ordering::Relaxed);
    if from.height > 0 {
        record(from);
        // Scales first and then converts the channels, as hosts and imports do. The other order would round differently.
        let scaled = image_file::opaque(image, from).fitted(to, fit);
        let picture = scaled.and_then(|scaled| scaled.with_channels(channels));
        picture.map_err(|error| error.to_string())
    } else {
        let decoded = image_file::decode_fitted(image, Some(to), fit, Some(channels))?;
        record(decoded.source_size);
        Ok(decoded.picture)
    }
}
