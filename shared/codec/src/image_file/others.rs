//! PNG, WebP, BMP, GIF and TIFF files.

use super::orientation::{exif_of_png, stated_orientation};
use super::{BadImage, Jpeg, Source, unread};
use image::metadata::Orientation;
use image::{DynamicImage, ImageDecoder, ImageError, ImageFormat, ImageReader};
use imgcalc_shared::format::Size;
use std::borrow::Cow;
use std::io::Cursor;
use tiff::tags::{CompressionMethod, Tag};

const PNG_END: &[u8] = b"\0\0\0\0IEND\xAE\x42\x60\x82";

/// Decodes the first picture of a file.
pub(super) fn read(file: &[u8]) -> Result<Source, String> {
    if let Some(why) = unread::reason(file) {
        return Err(why);
    }
    let format = image::guess_format(file).map_err(|_| "it is not an image")?;
    let bytes = match format {
        // The decoder insists on an end chunk, even if all the pixels are present.
        ImageFormat::Png if !file.ends_with(PNG_END) => Cow::Owned([file, PNG_END].concat()),
        ImageFormat::Tiff if starts_with_thumbnail(file) => {
            return Err(
                "its first picture is only a thumbnail, as in a camera's raw files; convert it to JPEG"
                    .into(),
            );
        }
        ImageFormat::Png | ImageFormat::WebP | ImageFormat::Bmp | ImageFormat::Gif | ImageFormat::Tiff => {
            Cow::Borrowed(file)
        }
        other => {
            return Err(format!(
                "its file type is {other:?}, which cannot be read; convert it to JPEG or PNG"
            ));
        }
    };
    let mut decoder = decoder_of(&bytes, format).map_err(reason)?;
    let (width, height) = decoder.dimensions();
    let stated = orientation_of(file, format, &mut decoder);
    let source = Source::of(Size { height, width }, file.len(), || {
        if format == ImageFormat::Tiff
            && let Some(flaw) = flaw_in_jpeg_data(file)
        {
            return Err(flaw.into());
        }
        // A damaged EXIF block does not mean that the pixels are damaged.
        let orientation = decoder.orientation().unwrap_or(Orientation::NoTransforms);
        let image = DynamicImage::from_decoder(decoder).map_err(reason)?;
        Ok((image, orientation))
    })?;
    Ok(Source {
        orientation: stated,
        ..source
    })
}

/// How the picture of a file with this decoder is turned upright.
pub fn orientation_of(file: &[u8], format: ImageFormat, decoder: &mut dyn ImageDecoder) -> Orientation {
    match decoder.orientation() {
        Ok(usual) if usual != Orientation::NoTransforms => usual,
        // Such a file is its own EXIF data.
        _ if format == ImageFormat::Tiff => {
            let xmp = decoder.xmp_metadata().ok().flatten();
            stated_orientation(xmp.is_some().then_some(file), xmp.as_deref())
        }
        _ => {
            let exif = decoder
                .exif_metadata()
                .ok()
                .flatten()
                .or_else(|| (format == ImageFormat::Png).then(|| exif_of_png(file))?);
            stated_orientation(exif.as_deref(), decoder.xmp_metadata().ok().flatten().as_deref())
        }
    }
}

/// The library's decoder for a file. Other crates take it from here, or they would compile every decoder again.
pub fn decoder_of(file: &[u8], format: ImageFormat) -> Result<Box<dyn ImageDecoder + '_>, ImageError> {
    Ok(Box::new(
        ImageReader::with_format(Cursor::new(file), format).into_decoder()?,
    ))
}

/// Whether a TIFF file marks its first picture as a smaller version of another one.
fn starts_with_thumbnail(file: &[u8]) -> bool {
    let kind = tiff::decoder::Decoder::new(Cursor::new(file))
        .and_then(|mut file| file.find_tag_unsigned::<u32>(Tag::NewSubfileType));
    matches!(kind, Ok(Some(kind)) if kind & 1 == 1)
}

/// The strips or tiles of a TIFF file may be JPEG pictures that share their tables.
fn flaw_in_jpeg_data(file: &[u8]) -> Option<BadImage> {
    let mut tiff = tiff::decoder::Decoder::new(Cursor::new(file)).ok()?;
    if tiff.get_tag_unsigned::<u16>(Tag::Compression).ok()? != CompressionMethod::ModernJPEG.to_u16() {
        return None;
    }
    let tables = tiff.get_tag_u8_vec(Tag::JPEGTables).unwrap_or_default();
    let head = tables.strip_suffix(&[0xFF, 0xD9]).unwrap_or(&[0xFF, 0xD8]);
    let mut numbers = |tags: [Tag; 2]| {
        tags.into_iter()
            .find_map(|tag| tiff.find_tag_unsigned_vec::<usize>(tag).ok()?)
    };
    let starts = numbers([Tag::StripOffsets, Tag::TileOffsets])?;
    let lengths = numbers([Tag::StripByteCounts, Tag::TileByteCounts])?;
    starts.into_iter().zip(lengths).find_map(|(start, length)| {
        let Some(part) = file.get(start..start.saturating_add(length)) else {
            return Some(BadImage::EndsEarly);
        };
        let picture = [head, part.get(2..)?].concat();
        Jpeg::open(&picture).and_then(|jpeg| jpeg.check_whole()).err()
    })
}

fn reason(error: ImageError) -> String {
    match error {
        ImageError::Unsupported(_) => format!("{error}; convert it to JPEG or PNG"),
        // The decoders pass on this error from their reader.
        _ if error.to_string().contains("failed to fill whole buffer") => "it is truncated".into(),
        _ => error.to_string(),
    }
}
