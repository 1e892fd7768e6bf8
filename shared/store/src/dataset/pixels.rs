//! A pixel object: the images of one row group, each as its source file or as pixels, whichever is smaller.
//!
//! ```text
//! head      "imgcalc-pixels" u16 version                             16 bytes
//! shape     u32 images, height, width, channels, images per page     20
//! table     for each page                                            12
//!             u32 bytes, u64 xxh3-64 of them
//! checksum  u64 xxh3-64 of everything before it                       8
//! pages     for each page
//!             lengths  u32 bytes of each image's file, 0 if there are pixels instead
//!             files    one after the other
//!             pixels   one Zstandard frame for all other images; `pixels/order.rs` describes its content
//! ```
//!
//! Numbers are little-endian. The last page may hold fewer images, and nothing follows it. Thanks to the
//! pages, all cores can compress and decompress, and a few images can be read without the rest. Files are decoded and
//! scaled by the same function that an import uses, so both forms give the same pixels.

mod header;
mod order;
mod page;

use crate::base::unreadable::{self, Refusal};
use crate::files::image_file::{self, Decoded};
use bytes::Bytes;
use imgcalc_codec::Picture;
use imgcalc_shared::dataset::SIDE_MAX;
use imgcalc_shared::format::Size;
use imgcalc_shared::task::Failure;
use rayon::prelude::*;
use std::ops::Range;

pub use header::{Header, MAGIC};

const PAGE_IMAGES: u32 = 32;
/// Maximum size in bytes of the pixels in one object.
pub const BYTES_MAX: usize = 256 << 20;
/// A file with more pixels than this multiple of the dataset's image size is not kept, because decoding it
/// repeatedly would take too long.
const LARGER_MAX: u64 = 16;
/// A file this many times smaller than its pixels is kept without compressing them for comparison: that rarely saves
/// space, and takes as long as decoding the file.
const SMALLER_MAX: usize = 4;

/// One image as it is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Image {
    /// An image file of any size.
    File(Vec<u8>),
    /// Row-major at the size of the dataset; the channels of a pixel are adjacent.
    Pixels(Vec<u8>),
}

impl Image {
    /// The form that takes less space: the file, or the pixels that were decoded from it.
    pub fn smaller(mut file: Vec<u8>, decoded: Decoded) -> Image {
        let Decoded {
            picture,
            source_pixels,
            bytes,
            ..
        } = decoded;
        let pixels = u64::from(picture.size.height) * u64::from(picture.size.width);
        let smaller = || {
            bytes * SMALLER_MAX <= picture.samples.len()
                || bytes <= page::packed_bytes(&picture.samples, picture.size, picture.channels)
        };
        if bytes < picture.samples.len() && source_pixels <= LARGER_MAX * pixels && smaller() {
            file.truncate(bytes);
            file.shrink_to_fit();
            return Image::File(file);
        }
        Image::Pixels(picture.samples)
    }

    /// Its pixels in a dataset of this shape.
    pub fn picture(self, size: Size, channels: u16) -> Result<Picture, String> {
        match self {
            Image::File(file) => Ok(image_file::decode_stored(&file, Some(size), Some(channels))?.picture),
            Image::Pixels(samples) => Ok(Picture {
                size,
                channels,
                samples,
            }),
        }
    }
}

/// Packs images of one size.
///
/// # Panics
/// If the pixels of an image are not `size.height × size.width × channels` bytes long.
pub fn write(size: Size, channels: u16, images: &[Image]) -> Vec<u8> {
    let pages: Vec<Vec<u8>> = images
        .par_chunks(PAGE_IMAGES as usize)
        .map(|images| page::write(size, channels, images))
        .collect();
    let mut object = Header::of(size, channels, images.len() as u32, PAGE_IMAGES, &pages).to_bytes();
    object.reserve_exact(pages.iter().map(Vec::len).sum());
    for page in pages {
        object.extend_from_slice(&page);
    }
    object
}

/// Unpacks the images in `range`, one after the other. Image 0 is the first one in this object. `name` is
/// only used in errors.
pub fn read(name: &str, object: &[u8], range: Range<u32>) -> Result<Vec<u8>, Failure> {
    let header = Header::read(object).map_err(|error| unreadable(name, error))?;
    check_shape(name, &header)?;
    if range.start > range.end || range.end > header.images {
        let images = header.images;
        return Err(unreadable(
            name,
            format!("it has {images} images, but {} are needed", range.end),
        ));
    }
    if range.is_empty() {
        return Ok(Vec::new());
    }
    let pages = range.start / header.page_images..(range.end - 1) / header.page_images + 1;
    let unpacked: Vec<Vec<Vec<u8>>> = pages
        .into_par_iter()
        .map(|page| {
            let Range { start, end } = header.page(page);
            header
                .unpack(&object[start as usize..end as usize], page, &range)
                .map_err(|why| unreadable(name, why))
        })
        .collect::<Result<_, _>>()?;
    let mut pixels = Vec::with_capacity(range.len() * image_bytes(header.size, header.channels));
    for image in unpacked.into_iter().flatten() {
        pixels.extend(image);
    }
    Ok(pixels)
}

/// All images of an object, as they were given to [`write()`].
pub(super) fn read_stored(name: &str, object: &[u8]) -> Result<Vec<Image>, Failure> {
    let header = Header::read(object).map_err(|error| unreadable(name, error))?;
    check_shape(name, &header)?;
    let mut images = Vec::new();
    for page in 0..header.images.div_ceil(header.page_images) {
        let Range { start, end } = header.page(page);
        let stored = header.stored_images(&object[start as usize..end as usize], page, &(0..header.images));
        images.extend(stored.map_err(|why| unreadable(name, why))?);
    }
    Ok(images)
}

/// Unpacks one image of an object with `length` bytes and `images` images, without reading the other pages. `part` reads a
/// range of its bytes.
pub fn read_one(
    name: &str,
    (length, images): (u64, u32),
    image: u32,
    part: impl Fn(Range<u64>) -> Result<Bytes, Failure>,
) -> Result<(Header, Vec<u8>), Failure> {
    let start = part(0..Header::bytes(images, PAGE_IMAGES).min(length))?;
    let header = Header::read_start(&start, length).map_err(|error| unreadable(name, error))?;
    check_shape(name, &header)?;
    if image >= header.images {
        return Err(unreadable(
            name,
            format!("it has {} images, not {images}", header.images),
        ));
    }
    let page = image / header.page_images;
    let stored = part(header.page(page))?;
    let unpacked = header.unpack(&stored, page, &(image..image + 1));
    let pixels = unpacked.map_err(|why| unreadable(name, why))?.concat();
    Ok((header, pixels))
}

/// Bounds memory use, whatever the header claims.
fn check_shape(name: &str, header: &Header) -> Result<(), Failure> {
    let sides = 1..=SIDE_MAX;
    if !sides.contains(&header.size.height)
        || !sides.contains(&header.size.width)
        || ![1, 3].contains(&header.channels)
        || !(1..=PAGE_IMAGES).contains(&header.page_images)
        || header.images as usize > images_max(header.size, header.channels)
    {
        return Err(unreadable(name, "its header specifies an impossible shape"));
    }
    Ok(())
}

pub fn image_bytes(size: Size, channels: u16) -> usize {
    size.height as usize * size.width as usize * usize::from(channels)
}

/// Maximum number of images of this shape in one object.
pub fn images_max(size: Size, channels: u16) -> usize {
    (BYTES_MAX / image_bytes(size, channels)).max(1)
}

pub fn unreadable(name: &str, why: impl Refusal) -> Failure {
    unreadable::failure(format!("the pixel object {name}"), "is", &why)
}

#[cfg(test)]
mod tests;
