//! Unusual, ambiguous and damaged images: each is either decoded as Pillow decodes it or skipped with a reason.

use crate::data_support::*;
use image::{GrayImage, ImageFormat, Luma, Rgb, RgbImage, Rgba, RgbaImage};
use imgcalc_codec::Picture;
use imgcalc_data::image_file::decode;
use imgcalc_data::{Base, dataset};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Size;
use std::io::Cursor;
use std::path::Path;
use std::process::Command;

const SMALL: Size = Size {
    height: 16,
    width: 24,
};

/// Most training code reads images with Pillow.
#[test]
fn images_are_decoded_as_pillow_decodes_them() {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    let packages = here.join("../../.deps/python");
    assert!(
        packages.join("PIL").is_dir(),
        "Pillow is not installed; run `make setup-test-all`"
    );
    let folder = tempfile::tempdir().unwrap();
    let python = Command::new("python3")
        .arg(here.join("tests/oracle/images.py"))
        .arg(folder.path())
        .env("PYTHONPATH", packages)
        .status();
    assert!(python.unwrap().success());

    let mut faults = Vec::new();
    let mut names: Vec<String> = std::fs::read_dir(folder.path())
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    names.retain(|name| !name.ends_with(".whole") && !name.ends_with(".small"));
    names.sort();
    assert!(names.len() > 100, "{}", names.len());
    for name in names {
        let file = std::fs::read(folder.path().join(&name)).unwrap();
        for (suffix, size) in [("whole", None), ("small", Some(SMALL))] {
            let expected = std::fs::read(folder.path().join(format!("{name}.{suffix}"))).ok();
            match (decode(&file, size, Some(3)), expected) {
                (Ok(decoded), Some(expected)) => {
                    faults.extend(
                        difference(&decoded.picture, &expected, &name)
                            .map(|why| format!("{name} {suffix}: {why}")),
                    );
                }
                (Err(why), None) => assert!(!why.is_empty()),
                (Err(why), Some(_)) => faults.push(format!("{name} was refused: {why}")),
                (Ok(_), None) => faults.push(format!("{name} was decoded, but should have been refused")),
            }
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

/// How a picture differs from the expected one, which is given as height, width and RGB samples.
fn difference(picture: &Picture, expected: &[u8], name: &str) -> Option<String> {
    let Size { height, width } = picture.size;
    let (shape, samples) = expected.split_at(8);
    if shape != [height.to_le_bytes(), width.to_le_bytes()].concat() {
        return Some(format!("it has {height} rows and {width} columns"));
    }
    let differences = picture.samples.iter().zip(samples);
    let differences: Vec<u32> = differences.map(|(a, b)| a.abs_diff(*b).into()).collect();
    let most = differences.iter().max()?;
    let mean = f64::from(differences.iter().sum::<u32>()) / differences.len() as f64;
    // Decoders for lossy formats may round differently.
    let lossy = [
        ".jpg",
        ".mpo",
        "lossy.webp",
        "jpeg.tiff",
        "suffix",
        "jpeg-called.png",
    ];
    let (most_allowed, mean_allowed) = match lossy.iter().any(|end| name.ends_with(end)) {
        true => (8, 0.8),
        false => (1, 0.5),
    };
    (*most > most_allowed || mean > mean_allowed)
        .then(|| format!("its levels differ by up to {most}, {mean:.2} on average"))
}

/// Datasets store image files, so all machines and versions of this program must agree on their pixels. If a new
/// release of a decoder rounds differently, increment the pixel object version.
#[test]
fn files_give_the_same_pixels_everywhere() {
    let photo = include_bytes!("data_support/photo.jpg");
    let inks = include_bytes!("data_support/cmyk.jpg");
    let files = [(&photo[..], None), (photo, Some(SMALL)), (inks, Some(SMALL))];
    let digests = files.map(|(file, size)| {
        let decoded = decode(file, size, Some(3)).unwrap();
        Digest::of(&decoded.picture.samples).short()
    });
    assert_eq!(digests, ["ed4561230ef0", "e535ebd98768", "c539913dae72"]);
}

#[test]
fn unusable_files_are_skipped_with_a_reason_and_unusual_ones_are_imported() {
    let good = png(&rgb(1, 16, 16));
    let film = b"\0\0\0\x18ftypmp42\0\0\0\0mp42isom".to_vec();
    let heic = b"\0\0\0\x18ftypheic\0\0\0\0mif1heic".to_vec();
    let logo = RgbaImage::from_fn(32, 32, |x, _| Rgba([0, 0, 0, if x < 16 { 255 } else { 0 }]));
    let white = RgbaImage::from_pixel(32, 32, Rgba([255, 255, 255, 77]));
    let wide = |height| {
        grey_png(&GrayImage::from_fn(30_000, height, |x, _| {
            Luma([(x / 120) as u8])
        }))
    };
    // The first and last grey levels in the first row, or why the file is skipped.
    type Expected<'a> = Result<[u8; 2], &'a str>;
    let cases: [(&str, Vec<u8>, Expected); 16] = [
        ("empty.jpg", vec![], Err("it is empty")),
        ("text.jpg", b"not an image".to_vec(), Err("it is not an image")),
        (
            "page.jpg",
            b"<!DOCTYPE html><html>".to_vec(),
            Err("it is a web page"),
        ),
        ("flat.png/film.mp4", film, Err("it is not an image")),
        (
            "phone.heic",
            heic,
            // That library is missing, or refuses a file without a picture.
            Err("libheif"),
        ),
        (
            "icon.ico",
            b"\0\0\x01\0\x01\0\x10\x10".to_vec(),
            Err("convert it to JPEG or PNG"),
        ),
        ("start.jpg", vec![0xFF, 0xD8, 0xFF, 0xD9], Err("")),
        (
            "truncated.jpg",
            jpeg(&rgb(1, 40, 40))[..900].to_vec(),
            Err("truncated"),
        ),
        ("truncated.png", good[..good.len() - 20].to_vec(), Err("")),
        (
            "large.png",
            claiming(&good, 30_000, 4_000),
            Err("30000 x 4000 pixels, but at most 100000000"),
        ),
        (
            "wide.png",
            claiming(&good, 70_000, 1),
            Err("at most 100000000 in total and 65535 per side"),
        ),
        ("long.png", wide(20), Ok([8, 241])),
        ("alone.png", wide(1_500), Ok([8, 241])),
        // Transparent parts become white, so that black drawings stay visible.
        ("logo.png", encoded(&logo), Ok([0, 255])),
        ("white.png", encoded(&white), Ok([255, 255])),
        (
            "flat.png",
            png(&RgbImage::from_pixel(9, 9, Rgb([90; 3]))),
            Ok([90, 90]),
        ),
    ];
    let folder = tempfile::tempdir().unwrap();
    // Each image gets its own class, which identifies it in the dataset.
    let path = |name: &str| match name.contains('/') {
        true => name.to_string(),
        false => format!("{name}/{name}"),
    };
    for (name, bytes, _) in &cases {
        write(&folder.path().join(path(name)), bytes);
    }
    let base = Base::open("memory://").unwrap();
    let manifest = import(&base, folder.path(), |options| options.size = size(16, 16)).unwrap();
    let labels = dataset::load_labels(&base, &manifest).unwrap();
    let pictures = dataset::load_pictures(&base, &manifest, 0..manifest.splits.total()).unwrap();
    for (name, _, expected) in &cases {
        // Classes without a usable image are left out.
        let label = manifest.classes.iter().position(|class| class == name);
        let image = labels.iter().position(|&found| Some(usize::from(found)) == label);
        let path = path(name);
        let skipped = manifest.skipped.iter().find(|skipped| skipped.name == path);
        match (expected, image, skipped) {
            (Err(why), None, Some(skipped)) => {
                assert!(skipped.reason.contains(why), "{name}: {}", skipped.reason);
                assert!(!skipped.reason.is_empty());
            }
            (Ok([left, right]), Some(image), None) => {
                let row = &pictures[image].samples[..48];
                let near = |found: u8, level: &u8| found.abs_diff(*level) <= 2;
                assert!(near(row[0], left) && near(row[47], right), "{name}: {row:?}");
            }
            (_, _, skipped) => panic!("{name}: {skipped:?}"),
        }
    }
    assert_eq!(manifest.skipped_count as usize + pictures.len(), cases.len());
}

fn encoded(image: &RgbaImage) -> Vec<u8> {
    let mut bytes = Cursor::new(Vec::new());
    image.write_to(&mut bytes, ImageFormat::Png).unwrap();
    bytes.into_inner()
}

/// The same PNG file with a different size in its header.
fn claiming(png: &[u8], width: u32, height: u32) -> Vec<u8> {
    let rest = &png[24..29];
    let header = [b"IHDR", &width.to_be_bytes()[..], &height.to_be_bytes(), rest].concat();
    let mut crc = flate2::Crc::new();
    crc.update(&header);
    [&png[..12], &header, &crc.sum().to_be_bytes(), &png[33..]].concat()
}
