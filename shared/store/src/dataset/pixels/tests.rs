use super::*;
use crate::files::image_file;
use image::{ImageFormat, RgbImage};
use std::io::Cursor;

const SIZE: Size = Size {
    height: 24,
    width: 40,
};
const BYTES: usize = 24 * 40 * 3;

/// Images in an irregular mix of both forms, and their concatenated pixels.
fn sample(count: usize) -> (Vec<u8>, Vec<u8>) {
    let (mut pixels, mut images) = (Vec::new(), Vec::new());
    for number in 0..count {
        let level = |x: u32, y: u32| ((x * x + y * number as u32) / 7 + number as u32) as u8;
        let picture = RgbImage::from_fn(50, 30, |x, y| image::Rgb([level(x, y), level(y, x), level(x, x)]));
        let mut file = Cursor::new(Vec::new());
        picture.write_to(&mut file, ImageFormat::Jpeg).unwrap();
        let file = file.into_inner();
        let samples = image_file::decode(&file, Some(SIZE), Some(3))
            .unwrap()
            .picture
            .samples;
        pixels.extend(&samples);
        images.push(match number % 5 {
            0 | 3 => Image::File(file),
            _ => Image::Pixels(samples),
        });
    }
    (pixels, write(SIZE, 3, &images))
}

#[test]
fn any_range_of_images_can_be_read_in_either_form() {
    let (pixels, object) = sample(70);
    for range in [0..70, 0..1, 31..33, 32..64, 69..70, 5..5, 70..70] {
        let bytes = range.start as usize * BYTES..range.end as usize * BYTES;
        assert!(
            read("p", &object, range.clone()).unwrap() == pixels[bytes],
            "{range:?}"
        );
    }
    assert!(read("p", &object, 60..71).is_err());
}

#[test]
fn pixels_of_any_shape_are_restored() {
    for (height, width, channels) in [(1, 1, 1), (1, 1, 3), (1, 9, 3), (9, 1, 1), (7, 5, 3), (5, 7, 1)] {
        let size = Size { height, width };
        let pixels: Vec<u8> = (0..image_bytes(size, channels))
            .map(|i| (i * i * 37 % 251) as u8)
            .collect();
        let object = write(size, channels, &[Image::Pixels(pixels.clone())]);
        assert_eq!(read("p", &object, 0..1).unwrap(), pixels, "{size:?} × {channels}");
    }
}

#[test]
fn the_smaller_form_is_kept() {
    let noise = RgbImage::from_fn(64, 64, |x, y| {
        image::Rgb([0, 1, 2].map(|i| {
            (x * 7919 + y * 104_729 + i * 31)
                .wrapping_mul(2_654_435_761)
                .to_le_bytes()[3]
        }))
    });
    let file = |format| {
        let mut file = Cursor::new(Vec::new());
        noise.write_to(&mut file, format).unwrap();
        file.into_inner()
    };
    let kept = |file: &[u8], side: u32| {
        let size = Size::square(side);
        let decoded = image_file::decode(file, Some(size), Some(3)).unwrap();
        Image::smaller(file.to_vec(), decoded)
    };
    let jpeg = file(ImageFormat::Jpeg);
    assert_eq!(kept(&jpeg, 64), Image::File(jpeg.clone()));
    // Trailing data after the picture is dropped.
    assert_eq!(
        kept(&[&jpeg[..], &[7; 9_999]].concat(), 64),
        Image::File(jpeg.clone())
    );
    assert!(matches!(kept(&jpeg, 16), Image::Pixels(_)), "scaled down a lot");
    assert!(matches!(kept(&file(ImageFormat::Bmp), 64), Image::Pixels(_)));
}

#[test]
fn impossible_shapes_are_refused_before_memory_is_allocated() {
    let page = [vec![0; 10]];
    let huge = Size {
        height: u32::MAX,
        width: u32::MAX,
    };
    let large = Size::square(4096);
    for (size, channels, images, page_images) in [
        (SIZE, 3, 1, 0),
        (SIZE, 2, 1, 32),
        (huge, 3, 1, 32),
        (SIZE, 3, 1, 33),
        (large, 3, 6, 32),
    ] {
        let mut object = Header::of(size, channels, images, page_images, &page).to_bytes();
        object.extend_from_slice(&page[0]);
        let failure = read("x", &object, 0..1).unwrap_err();
        assert!(failure.message.contains("impossible shape"), "{failure}");
    }
}

#[test]
fn every_truncation_and_every_flipped_bit_is_found_and_named() {
    let (_, object) = sample(40);
    let step = 1 + object.len() / 5_000;
    for length in (0..object.len()).step_by(step) {
        let failure = read("datasets/pixels/x", &object[..length], 0..40).unwrap_err();
        assert!(failure.message.contains("datasets/pixels/x"));
    }
    for position in (0..object.len()).step_by(step) {
        let mut damaged = object.clone();
        damaged[position] ^= 1 << (position % 8);
        assert!(read("x", &damaged, 0..40).is_err(), "byte {position}");
    }
    let longer = [&object[..], &[0]].concat();
    assert!(read("x", &longer, 0..1).is_err());
}

/// The checksums are correct, so only the content of the page is wrong.
#[test]
fn pages_with_wrong_content_are_refused() {
    let lengths = |lengths: [u32; 2]| lengths.map(u32::to_le_bytes).concat();
    let zeros = zstd::bulk::compress(&vec![0; BYTES], 1).unwrap();
    let mut small = Cursor::new(Vec::new());
    RgbImage::new(12_000, 9_000)
        .write_to(&mut small, ImageFormat::Png)
        .unwrap();
    let bomb = small.into_inner();
    for (page, why) in [
        (vec![0; 7], "too short"),
        (
            [lengths([9, 0]), vec![7; 9], zeros.clone()].concat(),
            "cannot be decoded",
        ),
        (lengths([u32::MAX, 1]), "shorter than its files"),
        ([lengths([0, 0]), zeros.clone()].concat(), "bytes of pixels"),
        ([lengths([0, 0]), vec![1; 50]].concat(), "page 0"),
        (
            [lengths([bomb.len() as u32, 0]), bomb, zeros].concat(),
            "12000 x 9000 pixels",
        ),
    ] {
        let mut object = Header::of(SIZE, 3, 2, 32, std::slice::from_ref(&page)).to_bytes();
        object.extend(page);
        let failure = read("x", &object, 0..2).unwrap_err();
        assert!(failure.message.contains(why), "{failure}");
    }
}
