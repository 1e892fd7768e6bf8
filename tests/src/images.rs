//! Colour images in class folders, as users have them.

use image::{ImageFormat, Rgb, RgbImage};
use std::path::Path;

/// Writes `count` images in two classes, checks and stripes, each image with its own noise.
///
/// # Panics
/// If a file cannot be written.
pub fn class_folders(folder: &Path, count: u32, format: ImageFormat) {
    in_classes(folder, &["checks", "stripes"], count, format);
}

/// Writes `count` images into these class folders in turn. They show only two patterns, so a net can learn
/// to distinguish at most two classes.
///
/// # Panics
/// If a file cannot be written.
pub fn in_classes(folder: &Path, classes: &[&str], count: u32, format: ImageFormat) {
    for number in 0..count {
        let class = classes[number as usize % classes.len()];
        let folder = folder.join(class);
        std::fs::create_dir_all(&folder).expect("a class folder");
        let path = folder.join(format!("{number:03}.{}", format.extensions_str()[0]));
        picture(number)
            .save_with_format(path, format)
            .expect("an image can be written");
    }
}

/// An image of 40 rows and 48 columns, different for every number.
pub fn picture(number: u32) -> RgbImage {
    RgbImage::from_fn(48, 40, |x, y| {
        let noise = (number.wrapping_mul(2_654_435_761) ^ (x * 7919 + y * 104_729)).wrapping_mul(40_503) >> 8;
        let noise = (noise % 24) as u8;
        let on = if number.is_multiple_of(2) {
            (x / 6 + y / 6) % 2 == 0
        } else {
            y / 5 % 2 == 0
        };
        let bright = if on { 200 } else { 30 };
        Rgb([bright + noise, (x * 4) as u8 + noise, (255 - y * 5) as u8 - noise])
    })
}

/// Writes a WebDataset shard with these keys, classes and JPEG files.
///
/// # Panics
/// If it cannot be written.
pub fn shard(path: &Path, samples: impl Iterator<Item = (u32, u32, Vec<u8>)>) {
    let mut tar = tar::Builder::new(Vec::new());
    for (key, class, jpeg) in samples {
        for (extension, bytes) in [("jpg", jpeg), ("cls", class.to_string().into())] {
            let mut header = tar::Header::new_ustar();
            header.set_size(bytes.len() as u64);
            tar.append_data(&mut header, format!("{key:07}.{extension}"), &bytes[..])
                .expect("a short name");
        }
    }
    std::fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
    std::fs::write(path, tar.into_inner().expect("memory")).expect("a shard can be written");
}

/// [`picture`] as a file.
///
/// # Panics
/// If it cannot be encoded.
pub fn jpeg(number: u32) -> Vec<u8> {
    let mut file = std::io::Cursor::new(Vec::new());
    picture(number)
        .write_to(&mut file, ImageFormat::Jpeg)
        .expect("a small picture");
    file.into_inner()
}
