//! JPEG files. Every decoder gets them through [`Jpeg`], which applies the limits.

mod coefficients;
mod markers;
mod scans;
mod tables;
#[cfg(test)]
mod tests;
#[cfg(target_arch = "x86_64")]
mod window;

use super::limits::SCANS_MAX;
use super::{Source, admit};
use crate::Picture;
pub(crate) use coefficients::Spectrum;
use image::metadata::Orientation;
use imgcalc_shared::format::Size;
pub use markers::Jpeg;
use std::borrow::Cow;
use zune_jpeg::JpegDecoder;
use zune_jpeg::zune_core::bytestream::ZCursor;
use zune_jpeg::zune_core::colorspace::ColorSpace;
use zune_jpeg::zune_core::options::DecoderOptions;

/// Whether a file starts as JPEG files do.
pub fn is_jpeg(file: &[u8]) -> bool {
    file.starts_with(&[0xFF, 0xD8, 0xFF])
}

/// Strips anything after a JPEG file's first picture, such as a video. `None` if the file is refused by [`Jpeg::open`].
pub fn first_picture(mut file: Vec<u8>) -> Option<Vec<u8>> {
    let end = match Jpeg::open(&file).ok()?.ended() {
        Cow::Borrowed(picture) => picture.len(),
        Cow::Owned(picture) => return Some(picture),
    };
    file.truncate(end);
    Some(file)
}

pub(super) fn read(file: &[u8]) -> Result<Source, String> {
    let jpeg = Jpeg::open(file)?;
    jpeg.decode_whole(
        || decode(&jpeg, jpeg.fenced()?.into(), true).ok(),
        || decode(&jpeg, jpeg.ended(), false),
    )
}

/// See [`super::read_stored`].
pub(super) fn read_stored(file: &[u8]) -> Result<Source, String> {
    let jpeg = Jpeg::open(file)?;
    decode(&jpeg, jpeg.ended(), false)
}

/// Unless it is strict, the decoder answers an invalid code with grey.
fn decode(jpeg: &Jpeg<'_>, mut picture: Cow<'_, [u8]>, is_strict: bool) -> Result<Source, String> {
    if let Some((position, code)) = jpeg.needed_colour_code()? {
        picture.to_mut()[position] = code;
    }
    let side_max = u16::MAX.into();
    let options = DecoderOptions::default()
        .jpeg_set_max_scans(SCANS_MAX)
        .set_max_width(side_max)
        .set_max_height(side_max);
    let mut decoder = JpegDecoder::new_with_options(ZCursor::new(&*picture), options);
    decoder.decode_headers().map_err(|error| error.to_string())?;
    let (width, height) = decoder.dimensions().ok_or("it has no size")?;
    let size = Size {
        height: height as u32,
        width: width as u32,
    };
    let alone = admit(size.width, size.height)?;
    let (channels, colours) = match decoder.input_colorspace() {
        Some(ColorSpace::Luma) => (1, ColorSpace::Luma),
        _ => (3, ColorSpace::RGB),
    };
    decoder.set_options(
        options
            .jpeg_set_out_colorspace(colours)
            .set_strict_mode(is_strict),
    );
    let samples = match jpeg.has_separate_scans() {
        // In such files, zune-jpeg mixes up the values of channels with different resolutions.
        true => jpeg_decoder::Decoder::new(&*picture)
            .decode()
            .map_err(|error| error.to_string())?,
        false => decoder.decode().map_err(|error| error.to_string())?,
    };
    if samples.len() != width * height * usize::from(channels) {
        return Err("its channels are inconsistent; save it as RGB or grey".into());
    }
    // A damaged EXIF block does not mean that the pixels are damaged.
    let orientation = decoder.exif().and_then(|exif| Orientation::from_exif_chunk(exif));
    Ok(Source {
        picture: Picture {
            size,
            channels,
            samples,
        },
        orientation: orientation.unwrap_or_else(|| jpeg.orientation()),
        usual_orientation: orientation.unwrap_or(Orientation::NoTransforms),
        bytes: jpeg.bytes().len(),
        few_bits: false,
        deep: None,
        alone,
    })
}
