//! Packs and unpacks the pages of pixel objects.

use super::{Image, image_bytes, order};
use imgcalc_shared::format::Size;
use rayon::prelude::*;
use std::ops::Range;

/// Higher levels are slower and hardly make photographs smaller.
const ZSTD_LEVEL: i32 = 1;

pub(super) fn write(size: Size, channels: u16, images: &[Image]) -> Vec<u8> {
    let (mut page, mut files, mut ordered) = (Vec::new(), Vec::new(), Vec::new());
    for image in images {
        let length = match image {
            Image::File(file) => {
                files.extend_from_slice(file);
                file.len() as u32
            }
            Image::Pixels(samples) => {
                let bytes = image_bytes(size, channels);
                assert_eq!(samples.len(), bytes, "an image has the wrong number of pixels");
                order::append(samples, size.width as usize, channels, &mut ordered);
                0
            }
        };
        page.extend_from_slice(&length.to_le_bytes());
    }
    page.extend(files);
    if !ordered.is_empty() {
        page.extend(pack(&ordered));
    }
    page
}

/// Where an image is stored in a page.
enum StoredImage<'a> {
    File(&'a [u8]),
    /// Its index among the images that are stored as pixels.
    Pixels(usize),
}

/// Unpacks the wanted images from a page of `count` images, or reports what is wrong with the page.
pub(super) fn read(
    page: &[u8],
    size: Size,
    channels: u16,
    count: usize,
    wanted: Range<usize>,
) -> Result<Vec<Image>, String> {
    let (lengths, mut rest) = page.split_at_checked(4 * count).ok_or("it is too short")?;
    let mut stored_images = Vec::with_capacity(count);
    let mut of_pixels = 0;
    for length in lengths.as_chunks::<4>().0 {
        match u32::from_le_bytes(*length) as usize {
            0 => {
                stored_images.push(StoredImage::Pixels(of_pixels));
                of_pixels += 1;
            }
            length => {
                let (file, after) = rest
                    .split_at_checked(length)
                    .ok_or("it is shorter than its files")?;
                stored_images.push(StoredImage::File(file));
                rest = after;
            }
        }
    }
    let wanted = &stored_images[wanted];
    let bytes = image_bytes(size, channels);
    let ordered = match wanted
        .iter()
        .any(|stored| matches!(stored, StoredImage::Pixels(_)))
    {
        true => unpack(rest, of_pixels * bytes)?,
        false => Vec::new(),
    };
    let image = |stored: &StoredImage| match stored {
        StoredImage::Pixels(number) => {
            let ordered = &ordered[number * bytes..][..bytes];
            Image::Pixels(order::restore(ordered, size.width as usize, channels))
        }
        StoredImage::File(file) => Image::File(file.to_vec()),
    };
    Ok(wanted.par_iter().map(image).collect())
}

/// How many bytes the pixels of an image would take when compressed.
pub(super) fn packed_bytes(samples: &[u8], size: Size, channels: u16) -> usize {
    let mut ordered = Vec::with_capacity(samples.len());
    order::append(samples, size.width as usize, channels, &mut ordered);
    pack(&ordered).len()
}

fn pack(ordered: &[u8]) -> Vec<u8> {
    zstd::bulk::compress(ordered, ZSTD_LEVEL).expect("compressing in memory does not fail")
}

fn unpack(frame: &[u8], bytes: usize) -> Result<Vec<u8>, String> {
    let ordered = zstd::bulk::decompress(frame, bytes).map_err(|error| error.to_string())?;
    match ordered.len() == bytes {
        true => Ok(ordered),
        false => Err(format!("it holds {} bytes of pixels, not {bytes}", ordered.len())),
    }
}
