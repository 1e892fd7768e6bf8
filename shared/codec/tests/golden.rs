//! Compares the bytes of columns, single images, batches and manifests with the files in `tests/golden`.
//!
//! If you change these bytes, bump the version and regenerate the files by running the tests with `IMGCALC_REGENERATE=1`.

mod common;

use common::picture;
use imgcalc_codec::batch::{self, Batch};
use imgcalc_codec::column::{self, Footer, Header};
use imgcalc_codec::{Transform, encoded};
use imgcalc_shared::dataset::{Manifest, ObjectRef, Splits};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::{Format, Size};
use std::path::Path;

/// Fails unless these bytes match the named golden file.
fn assert_golden(name: &str, written: &[u8]) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/golden")
        .join(name);
    if std::env::var_os("IMGCALC_REGENERATE").is_some() {
        std::fs::write(&path, written).unwrap();
    }
    assert!(
        std::fs::read(&path).unwrap() == written,
        "the bytes of {name} have changed"
    );
}

const SIZE: Size = Size {
    height: 16,
    width: 32,
};

fn format() -> Format {
    "2x2-c-b8-k5-q20".parse().unwrap()
}

#[test]
fn the_bytes_of_columns_are_unchanged() {
    let header = Header {
        family: format().family(),
        quant: 1.into(),
        size: SIZE,
        channels: 3,
        keep: 8,
        first_image: 2048,
        images: 3,
    };
    let mut transform = Transform::new(header.family, SIZE, 3).unwrap();
    let images = [0, 1, 2].map(|seed| {
        transform
            .coefficients(&picture(SIZE.height, SIZE.width, 3, seed), 8)
            .unwrap()
    });
    let mut object = column::write(&header, &images).unwrap();
    assert_golden("column", &object);
    let length = object.len();
    object[length - 2] += 1;
    let refused = Footer::read(length as u64, &object).unwrap_err();
    assert_eq!(
        refused.to_string(),
        "it has version 2, but this program reads version 1"
    );
}

#[test]
fn the_bytes_of_single_images_are_unchanged() {
    let mut file = encoded::encode(&picture(13, 30, 3, 9), format()).unwrap();
    assert_golden("image.ic", &file);
    file[14] += 1;
    let refused = encoded::decode_values(&file).unwrap_err();
    assert_eq!(
        refused.to_string(),
        "it has version 2, but this program reads version 1"
    );
}

#[test]
fn the_bytes_of_batches_are_unchanged() {
    let mut transform = Transform::new(format().family(), SIZE, 3).unwrap();
    let images = [4, 5].map(|seed| {
        let picture = picture(SIZE.height, SIZE.width, 3, seed);
        transform.values(&picture, format()).unwrap()
    });
    let images = images.each_ref().map(Vec::as_slice);
    let mut bytes = batch::encode(&images, transform.layout(), format(), 2).unwrap();
    assert_golden("batch", &bytes);
    bytes[14] += 1;
    let refused = Batch::open(&bytes).unwrap_err();
    assert_eq!(
        refused.to_string(),
        "it has version 2, but this program reads version 1"
    );
}

#[test]
fn the_bytes_of_manifests_are_unchanged() {
    let object = |key: &str, bytes| ObjectRef {
        key: key.into(),
        bytes,
        digest: Digest::of(key.as_bytes()),
    };
    let mut manifest = Manifest {
        name: "golden".into(),
        digest: Digest::of(b""),
        classes: vec!["cat".into(), "dog".into()],
        size: SIZE,
        channels: 3,
        splits: Splits {
            train: 5,
            validation: 2,
            test: 1,
        },
        row_group: 4,
        images: vec![object("images/0", 100), object("images/1", 90)],
        labels: object("labels/0", 16),
        annotations: None,
        jpeg_files: Some(object("jpeg/0", 7)),
        skipped: vec![],
        skipped_count: 3,
        notes: vec![],
        source_bytes: 250,
    };
    manifest.digest = manifest.computed_digest();
    let bytes = manifest.to_bytes();
    assert_golden("manifest", &bytes);
    let line = String::from_utf8(bytes).unwrap();
    let refused = Manifest::from_bytes(line.replacen(" 1 ", " 2 ", 1).as_bytes()).unwrap_err();
    assert_eq!(
        refused.to_string(),
        "it has version \"2\", but this program reads version 1"
    );
}
