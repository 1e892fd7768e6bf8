//! Converts pixels of any kind to opaque ones with 8 bits per sample.

use crate::Picture;
use image::DynamicImage;
use imgcalc_shared::format::Size;

/// Floats up to this are on a scale from 0 to 1, which filters overshoot.
const SHARE_MAX: f32 = 2.0;

/// Returns the picture with 8 bits per sample on a white background, and whether `image` has 16 bits per pixel
/// but uses only 8, 10 or 12.
pub(super) fn eight_bits(image: DynamicImage) -> (Picture, bool) {
    let size = Size {
        height: image.height(),
        width: image.width(),
    };
    let channels = if image.color().has_color() { 3 } else { 1 };
    let (samples, few_bits) = match image {
        DynamicImage::ImageLuma16(image) => grey(image.as_raw()),
        _ => {
            let samples = match (channels, image.color().has_alpha()) {
                (1, true) => on_white::<2>(image.into_luma_alpha8().as_raw()),
                (1, false) => image.into_luma8().into_raw(),
                (_, true) => on_white::<4>(image.into_rgba8().as_raw()),
                (_, false) => image.into_rgb8().into_raw(),
            };
            (samples, false)
        }
    };
    let picture = Picture {
        size,
        channels,
        samples,
    };
    (picture, few_bits)
}

/// An image whose floats are levels, such as 0 to 255, as one of 16 bits, and its own white. `None` for all other images.
pub(super) fn of_floats(image: &DynamicImage) -> Result<Option<(DynamicImage, u16)>, String> {
    let Some(floats) = image.as_flat_samples_f32() else {
        return Ok(None);
    };
    let pixels = floats.samples.chunks_exact(image.color().channel_count().into());
    let finite = pixels
        .clone()
        .flat_map(|pixel| &pixel[..3])
        .copied()
        .filter(|level| level.is_finite());
    let highest = finite.clone().fold(0.0, f32::max);
    if highest <= SHARE_MAX {
        return Ok(None);
    }
    let lowest = finite.fold(highest, f32::min);
    if highest.round() > f32::from(u16::MAX) || lowest < -highest / 4.0 {
        return Err(format!(
            "its values go from {lowest} to {highest}, but levels go from 0 to at most 65535; scale them"
        ));
    }
    let white = white_for(highest.round() as u16);
    let alpha = pixels
        .clone()
        .filter_map(|pixel| pixel.get(3).copied())
        .fold(0.0, f32::max);
    let opaque = if alpha <= SHARE_MAX {
        1.0
    } else {
        f32::from(white_for(alpha as u16))
    };
    let mut whole = image::ImageBuffer::new(image.width(), image.height());
    for (to, from) in whole.pixels_mut().zip(pixels) {
        let level = |channel: usize| (from[channel].round() as u16).min(white);
        let opacity = from.get(3).map_or(1.0, |alpha| alpha / opaque) * f32::from(u16::MAX);
        *to = image::Rgba([level(0), level(1), level(2), opacity as u16]);
    }
    Ok(Some((DynamicImage::ImageRgba16(whole), white)))
}

/// Creates a picture from RGBA pixels, as provided by a browser canvas.
pub fn opaque(rgba: &[u8], size: Size) -> Picture {
    Picture {
        size,
        channels: 3,
        samples: on_white::<4>(rgba),
    }
}

/// The samples of a 16-bit image, without its alpha.
pub(super) fn colours(image: &mut DynamicImage) -> impl Iterator<Item = &mut u16> {
    let kind = image.color();
    let samples: &mut [u16] = match image {
        DynamicImage::ImageLuma16(image) => image,
        DynamicImage::ImageLumaA16(image) => image,
        DynamicImage::ImageRgb16(image) => image,
        DynamicImage::ImageRgba16(image) => image,
        _ => &mut [],
    };
    samples
        .chunks_exact_mut(kind.channel_count().into())
        .flat_map(move |pixel| &mut pixel[..if kind.has_color() { 3 } else { 1 }])
}

/// See [`super::Decoded::bright`].
pub(super) fn bright(image: &mut DynamicImage) -> Option<u16> {
    let mut levels = Vec::from_iter(colours(image).map(|level| *level));
    let rank = levels.len().checked_sub(1 + (levels.len() / 256).min(16))?;
    Some(*levels.select_nth_unstable(rank).1)
}

/// The picture of a 16-bit image, in which this level and all above it are white.
pub(super) fn with_white(mut image: DynamicImage, white: u16) -> Picture {
    let white = u32::from(white);
    for level in colours(&mut image) {
        *level = 257 * ((u32::from(*level) * 255 + white / 2) / white).min(255) as u16;
    }
    eight_bits(if image.as_luma16().is_some() {
        image.into_luma8().into()
    } else {
        image
    })
    .0
}

/// Scanners and detectors store 10 or 12 bits in 16-bit samples. Read as 16-bit, their images would be almost
/// black, so the bit depth is taken to be the smallest of 8, 10, 12 and 16 that can hold the largest level.
pub fn white_for(largest: u16) -> u16 {
    [255, 1023, 4095]
        .into_iter()
        .find(|&white| largest <= white)
        .unwrap_or(u16::MAX)
}

fn grey(levels: &[u16]) -> (Vec<u8>, bool) {
    let largest = levels.iter().copied().max().unwrap_or(0);
    let white = u32::from(white_for(largest));
    let few_bits = white < u16::MAX.into() && largest > 0;
    let level = |&level: &u16| ((u32::from(level) * 255 + white / 2) / white) as u8;
    (levels.iter().map(level).collect(), few_bits)
}

/// Puts pixels on a white background. The last of each pixel's N samples is its alpha.
fn on_white<const N: usize>(samples: &[u8]) -> Vec<u8> {
    let pixels = samples.as_chunks::<N>().0;
    let mut opaque = Vec::with_capacity(pixels.len() * (N - 1));
    for pixel in pixels {
        let opacity = u32::from(pixel[N - 1]);
        let on_white = |&level: &u8| ((u32::from(level) * opacity + 255 * (255 - opacity) + 127) / 255) as u8;
        opaque.extend(pixel[..N - 1].iter().map(on_white));
    }
    opaque
}
