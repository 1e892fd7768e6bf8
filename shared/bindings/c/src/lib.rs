//! The functions that `imgcalc.h` declares and documents.

use imgcalc_codec::Picture;
use imgcalc_codec::codebook::Codebook;
use imgcalc_codec::encoded::{self, EncodedError};
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::{Format, Size};
use safer_ffi::prelude::*;

/// `imgcalc_image`. The field `pixels` is two fields in C: `pixels` and `length`.
#[derive_ReprC]
#[repr(C)]
pub struct Image<'a> {
    pixels: Option<c_slice::Ref<'a, u8>>,
    rows: usize,
    columns: usize,
    channels: usize,
}

/// `imgcalc_file`. The field `bytes` is two fields in C: `bytes` and `length`.
#[derive_ReprC]
#[repr(C)]
pub struct File {
    bytes: Option<c_slice::Box<u8>>,
    error: Option<char_p::Box>,
}

#[ffi_export]
fn imgcalc_encode(
    image: Image<'_>,
    format: Option<char_p::Ref<'_>>,
    rows: usize,
    columns: usize,
    channels: usize,
) -> File {
    file(encode(image, format, Fit::Stretch, [rows, columns, channels]))
}

#[ffi_export]
fn imgcalc_encode_fitted(
    image: Image<'_>,
    format: Option<char_p::Ref<'_>>,
    fit: Option<char_p::Ref<'_>>,
    rows: usize,
    columns: usize,
    channels: usize,
) -> File {
    let fit = fit.ok_or("the pointer to the fit is NULL".to_string());
    let fit = fit.and_then(|fit| String::from_utf8_lossy(fit.to_bytes()).parse());
    file(fit.and_then(|fit| encode(image, format, fit, [rows, columns, channels])))
}

#[ffi_export]
fn imgcalc_encode_small(image: Image<'_>, codebook: Option<c_slice::Ref<'_, u8>>) -> File {
    file(encode_small(image, codebook))
}

fn file(encoded: Result<Vec<u8>, String>) -> File {
    match encoded {
        Ok(bytes) => File {
            bytes: Some(bytes.into_boxed_slice().into()),
            error: None,
        },
        Err(error) => File {
            bytes: None,
            error: Some(char_p::new(error)),
        },
    }
}

#[ffi_export]
fn imgcalc_free(file: File) {
    drop(file);
}

fn encode(
    image: Image<'_>,
    format: Option<char_p::Ref<'_>>,
    fit: Fit,
    to: [usize; 3],
) -> Result<Vec<u8>, String> {
    let picture = picture(image)?;
    let format = format.ok_or("the pointer to the format is NULL")?;
    // C strings are not guaranteed to be UTF-8.
    let format: Format = String::from_utf8_lossy(format.to_bytes())
        .parse()
        .map_err(|error| format!("{error}"))?;
    let [rows, columns, channels] = to;
    let encode = || -> Result<Vec<u8>, EncodedError> {
        // Scales first and then converts the channels, as hosts and imports do. The other order would round differently.
        let picture = picture
            .fitted(size(rows, columns), fit)?
            .with_channels(narrow(channels))?;
        encoded::encode(&picture, format)
    };
    encode().map_err(|error| error.to_string())
}

fn encode_small(image: Image<'_>, codebook: Option<c_slice::Ref<'_, u8>>) -> Result<Vec<u8>, String> {
    let codebook = codebook.ok_or("the pointer to the codebook is NULL")?;
    let codebook =
        Codebook::cached(&codebook).map_err(|error| format!("the codebook cannot be read: {error}"))?;
    codebook
        .encode(picture(image)?)
        .map_err(|error| error.to_string())
}

fn picture(image: Image<'_>) -> Result<Picture, String> {
    Ok(Picture {
        size: size(image.rows, image.columns),
        channels: narrow(image.channels),
        samples: image.pixels.ok_or("the pointer to the pixels is NULL")?.to_vec(),
    })
}

/// Numbers that do not fit are clamped to the maximum, which is rejected.
fn size(rows: usize, columns: usize) -> Size {
    Size {
        height: u32::try_from(rows).unwrap_or(u32::MAX),
        width: u32::try_from(columns).unwrap_or(u32::MAX),
    }
}

fn narrow(channels: usize) -> u16 {
    u16::try_from(channels).unwrap_or(u16::MAX)
}
