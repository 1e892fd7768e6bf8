//! Helpers for the dataset tests: they create and import small sources.
#![allow(dead_code)]

pub mod sources;

use image::{GrayImage, ImageFormat, RgbImage};
use imgcalc_data::Base;
use imgcalc_data::import::Options;
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::format::{Format, Size};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io::Cursor;
use std::path::Path;

/// Imports a dataset named `tiny`. `change` adjusts the default options.
pub fn import(base: &Base, source: &Path, change: fn(&mut Options)) -> anyhow::Result<Manifest> {
    let mut options = Options {
        source: source.into(),
        name: "tiny".into(),
        ..Options::default()
    };
    change(&mut options);
    Ok(imgcalc_data::import(base, &options, &())?.manifest)
}

/// A size for the import options.
pub fn size(height: u32, width: u32) -> Option<Size> {
    Some(Size { height, width })
}

/// Formats for the import options.
pub fn formats<const N: usize>(texts: [&str; N]) -> Vec<Format> {
    texts.map(|text| text.parse().unwrap()).into()
}

/// An image that is different for each number.
pub fn rgb(number: u32, height: u32, width: u32) -> RgbImage {
    RgbImage::from_fn(width, height, |x, y| {
        let wave =
            |speed: f32| (127.5 + 120.0 * ((x as f32 + 2.0 * y as f32) * speed + number as f32).sin()) as u8;
        image::Rgb([wave(0.1), wave(0.23), (number * 37 + x * y) as u8])
    })
}

/// An image that resembles that of no other name.
pub fn noise(name: &str, height: u32, width: u32) -> RgbImage {
    RgbImage::from_fn(width, height, |x, y| {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one((name, x, y));
        let [red, green, blue, ..] = hash.to_le_bytes();
        image::Rgb([red, green, blue])
    })
}

pub fn png(image: &RgbImage) -> Vec<u8> {
    encoded(image, ImageFormat::Png)
}

pub fn jpeg(image: &RgbImage) -> Vec<u8> {
    encoded(image, ImageFormat::Jpeg)
}

pub fn grey_png(image: &GrayImage) -> Vec<u8> {
    let mut bytes = Cursor::new(Vec::new());
    image.write_to(&mut bytes, ImageFormat::Png).unwrap();
    bytes.into_inner()
}

fn encoded(image: &RgbImage, format: ImageFormat) -> Vec<u8> {
    let mut bytes = Cursor::new(Vec::new());
    image.write_to(&mut bytes, format).unwrap();
    bytes.into_inner()
}

/// Writes a file, and creates its folder if it is missing.
pub fn write(path: &Path, bytes: &[u8]) {
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(path, bytes).unwrap();
}

/// Fills a folder with `count` good images in two classes, half of them JPEG.
pub fn good_folder(folder: &Path, count: u32) {
    for number in 0..count {
        let class = ["cat", "dog"][number as usize % 2];
        let image = rgb(number, 40 + number % 7, 30 + number % 11);
        let path = folder.join(class).join(format!("{number}"));
        if number % 4 < 2 {
            write(&path.with_extension("jpg"), &jpeg(&image));
        } else {
            write(&path.with_extension("png"), &png(&image));
        }
    }
}

/// An IDX file with these dimensions and values.
pub fn idx(lengths: &[u32], bytes: &[u8]) -> Vec<u8> {
    let mut file = vec![0, 0, 8, lengths.len() as u8];
    for length in lengths {
        file.extend_from_slice(&length.to_be_bytes());
    }
    file.extend_from_slice(bytes);
    file
}

/// Fills a folder with `train` and `test` images of 28 × 28 with labels 0 to 2.
pub fn idx_folder(folder: &Path, train: u32, test: u32) {
    for (part, count) in [("train", train), ("t10k", test)] {
        let pixels: Vec<u8> = (0..count * 784).map(|i| (i / 784 * 7 + i % 251) as u8).collect();
        let labels: Vec<u8> = (0..count).map(|i| (i % 3) as u8).collect();
        write(
            &folder.join(format!("{part}-images-idx3-ubyte")),
            &idx(&[count, 28, 28], &pixels),
        );
        write(
            &folder.join(format!("{part}-labels-idx1-ubyte")),
            &idx(&[count], &labels),
        );
    }
}

/// The error from an import that is expected to fail.
pub fn refusal(source: &Path, change: fn(&mut Options)) -> String {
    let base = Base::open("memory://").unwrap();
    let error = format!("{:#}", import(&base, source, change).unwrap_err());
    assert_eq!(
        base.list("datasets/names").unwrap(),
        [],
        "a failed import must not be visible"
    );
    error
}
