//! PNG, WebP, BMP, GIF and TIFF files.

use super::{Source, unread};
use image::metadata::Orientation;
use image::{DynamicImage, ImageDecoder, ImageError, ImageFormat, ImageReader};
use imgcalc_shared::format::Size;
use std::borrow::Cow;
use std::io::Cursor;
use tiff::tags::Tag;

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
    let reader = ImageReader::with_format(Cursor::new(&bytes[..]), format);
    let mut decoder = reader.into_decoder().map_err(reason)?;
    let (width, height) = decoder.dimensions();
    Source::of(Size { height, width }, file.len(), || {
        // A damaged EXIF block does not mean that the pixels are damaged.
        let orientation = decoder.orientation().unwrap_or(Orientation::NoTransforms);
        let image = DynamicImage::from_decoder(decoder).map_err(reason)?;
        Ok((image, orientation))
    })
}

/// Whether a TIFF file marks its first picture as a smaller version of another one.
fn starts_with_thumbnail(file: &[u8]) -> bool {
    let kind = tiff::decoder::Decoder::new(Cursor::new(file))
        .and_then(|mut file| file.find_tag_unsigned::<u32>(Tag::NewSubfileType));
    matches!(kind, Ok(Some(kind)) if kind & 1 == 1)
}

fn reason(error: ImageError) -> String {
    match error {
        ImageError::Unsupported(_) => format!("{error}; convert it to JPEG or PNG"),
        // The decoders pass on this error from their reader.
        _ if error.to_string().contains("failed to fill whole buffer") => "it is truncated".into(),
        _ => error.to_string(),
    }
}
