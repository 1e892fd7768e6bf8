//! Compares the bytes of columns, single images, batches and manifests with the files in `tests/golden`.
//!
//! Releases have written these bytes, so they must stay readable. A new version gets files of its own, which the tests
//! write if they run with `IMGCALC_REGENERATE=1`.

use crate::common::picture;
use imgcalc_codec::batch::{self, Batch};
use imgcalc_codec::column::{self, Footer, Header};
use imgcalc_codec::sealed::{checksum, seal};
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
    let object = column::write(&header, &images).unwrap();
    assert_golden("column", &object);
}

#[test]
fn the_bytes_of_single_images_are_unchanged() {
    let file = encoded::encode(&picture(13, 30, 3, 9), format()).unwrap();
    assert_golden("image.ic", &file);
}

#[test]
fn the_bytes_of_batches_are_unchanged() {
    let mut transform = Transform::new(format().family(), SIZE, 3).unwrap();
    let images = [4, 5].map(|seed| {
        let picture = picture(SIZE.height, SIZE.width, 3, seed);
        transform.values(&picture, format()).unwrap()
    });
    let images = images.each_ref().map(Vec::as_slice);
    let bytes = batch::encode(&images, transform.layout(), format(), 2).unwrap();
    assert_golden("batch", &bytes);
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
        originals: Vec::new(),
        jpeg_files: Some(object("jpeg/0", 7)),
        names: None,
        groups: None,
        source_size: None,
        fit: Default::default(),
        skipped: vec![],
        skipped_count: 3,
        notes: vec![],
        source_bytes: 250,
    };
    manifest.digest = manifest.computed_digest();
    assert_golden("manifest", &manifest.to_bytes());
}

#[test]
fn objects_of_a_newer_release_are_told_from_damaged_ones() {
    /// Whether the bytes are refused as newer. They must be refused, and the message must agree.
    fn is_newer(name: &str, bytes: &[u8]) -> bool {
        let (is_newer, message) = if name == "column" {
            let footer = Footer::read(bytes.len() as u64, bytes);
            let error = footer
                .and_then(|footer| footer.decode(bytes, 8, 1u16))
                .unwrap_err();
            (error.is_newer(), error.to_string())
        } else {
            let error = if name == "batch" {
                Batch::open(bytes).and_then(|batch| batch.values()).unwrap_err()
            } else {
                encoded::decode_values(bytes).unwrap_err()
            };
            (error.is_newer(), error.to_string())
        };
        assert_eq!(message.contains("newer release"), is_newer, "{message}");
        assert!(!(is_newer && message.contains("damaged")), "{message}");
        is_newer
    }
    let golden = |name| std::fs::read(format!("{}/tests/golden/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap();

    // The version, the codes of the sampling and of the shape, and the coding of the values.
    for (name, places) in [("image.ic", [14, 16, 22, 44]), ("batch", [14, 16, 22, 40])] {
        for at in places {
            let mut bytes = golden(name);
            bytes[at] = 9;
            assert!(!is_newer(name, &bytes), "{name}, byte {at}");
            bytes.truncate(bytes.len() - 8);
            seal(&mut bytes);
            assert!(is_newer(name, &bytes), "{name}, byte {at}, sealed");
        }
    }

    let good = golden("column");
    let (trailer, footer) = (good.len() - 28, good.len() - 28 - 32 - 24 * 12);
    let first_chunk = 16..16 + u32::from_le_bytes(good[footer + 32..][..4].try_into().unwrap()) as usize;
    let version = good.len() - 2;
    for (places, sealed, newer) in [
        (vec![14, version], false, true),
        (vec![14], false, false),
        (vec![version], false, false),
        (vec![footer], true, true),
        (vec![footer], false, false),
        (vec![first_chunk.start], true, true),
        (vec![first_chunk.start], false, false),
    ] {
        let mut bytes = good.clone();
        places.iter().for_each(|&at| bytes[at] = 9);
        if sealed {
            for (part, at) in [(first_chunk.clone(), footer + 36), (footer..trailer, trailer + 4)] {
                let sum = checksum(&bytes[part]);
                bytes[at..at + 8].copy_from_slice(&sum.to_le_bytes());
            }
        }
        assert_eq!(is_newer("column", &bytes), newer, "{places:?}, {sealed}");
    }
}
