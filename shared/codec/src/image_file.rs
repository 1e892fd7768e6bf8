//! User-supplied image files: recognised by their content and decoded within size limits.
//!
//! Everything that reads image files decodes them with [`decode`], so the same file always gives the same
//! pixels.

pub mod huffman;
mod jpeg;
mod levels;
mod limits;
mod model_input;
mod orientation;
mod others;
mod scaled;
mod unread;

use crate::Picture;
use image::metadata::Orientation;
use image::{DynamicImage, ImageBuffer, Luma, Pixel, Rgb, imageops};
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::Size;
use limits::admit;
use std::sync::MutexGuard;

pub use jpeg::{Jpeg, first_picture as jpeg, is_jpeg};
pub use levels::{opaque, white_for};
pub use limits::BadImage;
pub use orientation::{exif_of_png, stated_orientation};
pub use others::{decoder_of, orientation_of};
pub use scaled::ScaledReader;

/// A decoded file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decoded {
    /// Its first picture.
    pub picture: Picture,
    /// Number of pixels in the file.
    pub source_pixels: u64,
    /// Size of the upright picture before it was scaled.
    pub source_size: Size,
    /// Number of bytes up to the end of the picture. Phones append videos and extra pictures.
    pub bytes: usize,
    /// Whether it is a grey image of 16 bits, or one of floats, whose levels need only 8, 10 or 12 bits.
    pub few_bits: bool,
    /// The highest level of a 16-bit image.
    pub brightest: Option<u16>,
    /// The same without its very few brightest samples, which may be defects of the sensor.
    pub bright: Option<u16>,
    /// Whether [`read_stored`] would turn it in another way.
    pub is_oddly_turned: bool,
}

/// How an image of 16 bits was scaled to 8.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Levels {
    /// Its highest level.
    pub brightest: u16,
    /// The level that became white.
    pub white: u16,
}

impl Decoded {
    /// `None` unless it has 16 bits. It must have been decoded with this fit.
    pub fn levels(&self, fit: Fit) -> Option<Levels> {
        let brightest = self.brightest?;
        let white = match fit.white() {
            Some(white) => white.get(),
            None if self.few_bits => white_for(brightest),
            None => u16::MAX,
        };
        Some(Levels { brightest, white })
    }
}

/// A picture as stored in its file.
pub struct Source {
    picture: Picture,
    orientation: Orientation,
    /// By the 16-bit EXIF number before the pixels alone.
    usual_orientation: Orientation,
    bytes: usize,
    few_bits: bool,
    /// The image itself, if it has 16 bits.
    deep: Option<DynamicImage>,
    /// Held while a large image is in memory.
    alone: Option<MutexGuard<'static, ()>>,
}

impl Source {
    /// The picture of a file of `bytes` bytes. `decode` runs only if this size is within the limits.
    pub fn of(
        size: Size,
        bytes: usize,
        decode: impl FnOnce() -> Result<(DynamicImage, Orientation), String>,
    ) -> Result<Source, String> {
        limits::check_other(size.width, size.height)?;
        Source::of_photograph(size, bytes, decode)
    }

    /// The same for a JPEG or HEIC file, which may have more pixels.
    pub fn of_photograph(
        size: Size,
        bytes: usize,
        decode: impl FnOnce() -> Result<(DynamicImage, Orientation), String>,
    ) -> Result<Source, String> {
        let alone = admit(size.width, size.height)?;
        let (image, orientation) = decode()?;
        let whole = levels::of_floats(&image)?;
        let white = whole.as_ref().map(|(_, white)| *white);
        let image = whole.map_or(image, |(image, _)| image);
        let deep = image.as_flat_samples_u16().is_some().then(|| image.clone());
        let (picture, few_bits) = match white {
            Some(white) => (levels::with_white(image, white), white < u16::MAX),
            None => levels::eight_bits(image),
        };
        Ok(Source {
            picture,
            orientation,
            usual_orientation: orientation,
            bytes,
            few_bits,
            deep,
            alone,
        })
    }
}

/// Decodes the first picture of a file, puts it on a white background if it is transparent, turns it upright and scales it
/// to `size`, or returns the reason it cannot. If `channels` is `None`, grey files give grey pictures. Only one
/// large image is decoded at a time, regardless of the number of threads.
pub fn decode(file: &[u8], size: Option<Size>, channels: Option<u16>) -> Result<Decoded, String> {
    decode_fitted(file, size, Fit::Stretch, channels)
}

/// Like [`decode`], but the picture may be cropped or padded to `size`.
pub fn decode_fitted(
    file: &[u8],
    size: Option<Size>,
    fit: Fit,
    channels: Option<u16>,
) -> Result<Decoded, String> {
    let read = if jpeg::is_jpeg(file) {
        jpeg::read
    } else {
        others::read
    };
    decode_with(read, file, size, fit, channels)
}

/// For [`decode_with`] and a file that a dataset holds, whose pixels never change. Earlier releases imported JPEG files whose data ends
/// early, and read only the usual tag of a rotation.
pub fn read_stored(file: &[u8]) -> Result<Source, String> {
    let source = if is_jpeg(file) {
        jpeg::read_stored(file)
    } else {
        others::read(file)
    }?;
    Ok(Source {
        orientation: source.usual_orientation,
        ..source
    })
}

/// Like [`decode_fitted`], with the reader for the file's type.
pub fn decode_with(
    read: fn(&[u8]) -> Result<Source, String>,
    file: &[u8],
    size: Option<Size>,
    fit: Fit,
    channels: Option<u16>,
) -> Result<Decoded, String> {
    let decode = || -> Result<Decoded, String> {
        let Source {
            picture,
            orientation,
            usual_orientation,
            bytes,
            few_bits,
            mut deep,
            alone: _alone,
        } = read(file)?;
        let brightest = deep
            .as_mut()
            .and_then(|image| levels::colours(image).map(|level| *level).max());
        let bright = deep.as_mut().and_then(levels::bright);
        let picture = deep
            .zip(fit.white())
            .map_or(picture, |(image, white)| levels::with_white(image, white.get()));
        let source_pixels = u64::from(picture.size.height) * u64::from(picture.size.width);
        let turned = |size: Size| {
            if swaps_sides(orientation) {
                transposed(size)
            } else {
                size
            }
        };
        let source_size = turned(picture.size);
        let picture = match size {
            // Rotating is faster after scaling.
            Some(size) if fit.is_whole(source_size, size) => picture
                .scaled(turned(size))
                .map(|picture| upright(picture, orientation)),
            Some(size) => upright(picture, orientation).fitted(size, fit),
            None => Ok(upright(picture, orientation)),
        };
        let picture = picture.map_err(|error| error.to_string())?;
        let channels = channels.unwrap_or(picture.channels);
        Ok(Decoded {
            picture: picture
                .with_channels(channels)
                .map_err(|error| error.to_string())?,
            source_pixels,
            source_size,
            bytes,
            few_bits,
            brightest,
            bright,
            is_oddly_turned: orientation != usual_orientation,
        })
    };
    // A panic in the decoder must fail only one image, not the whole import.
    std::panic::catch_unwind(decode).unwrap_or_else(|_| Err("the decoder crashed".into()))
}

fn swaps_sides(orientation: Orientation) -> bool {
    match orientation {
        Orientation::NoTransforms
        | Orientation::Rotate180
        | Orientation::FlipHorizontal
        | Orientation::FlipVertical => false,
        Orientation::Rotate90
        | Orientation::Rotate270
        | Orientation::Rotate90FlipH
        | Orientation::Rotate270FlipH => true,
    }
}

fn transposed(size: Size) -> Size {
    Size {
        height: size.width,
        width: size.height,
    }
}

fn upright(picture: Picture, orientation: Orientation) -> Picture {
    if orientation == Orientation::NoTransforms {
        return picture;
    }
    match picture.channels {
        1 => turned::<Luma<u8>>(picture, orientation),
        _ => turned::<Rgb<u8>>(picture, orientation),
    }
}

/// As `DynamicImage::apply_orientation`, but these generic functions are compiled here, with full optimisation.
fn turned<P: Pixel<Subpixel = u8> + 'static>(picture: Picture, orientation: Orientation) -> Picture {
    let image = ImageBuffer::<P, _>::from_raw(picture.size.width, picture.size.height, picture.samples);
    let mut image = image.expect("a picture has all its samples");
    match orientation {
        Orientation::NoTransforms | Orientation::FlipHorizontal => {}
        Orientation::Rotate90 | Orientation::Rotate90FlipH => image = imageops::rotate90(&image),
        Orientation::Rotate270 | Orientation::Rotate270FlipH => image = imageops::rotate270(&image),
        Orientation::Rotate180 => imageops::rotate180_in_place(&mut image),
        Orientation::FlipVertical => imageops::flip_vertical_in_place(&mut image),
    }
    if let Orientation::FlipHorizontal | Orientation::Rotate90FlipH | Orientation::Rotate270FlipH =
        orientation
    {
        imageops::flip_horizontal_in_place(&mut image);
    }
    Picture {
        size: Size {
            height: image.height(),
            width: image.width(),
        },
        channels: picture.channels,
        samples: image.into_raw(),
    }
}

#[cfg(test)]
mod tests;
