//! All ways into the JPEG decoders agree on what they refuse.

use super::*;
use crate::files::{baseline, decode_for_model, for_model, pillow};
use imgcalc_codec::image_file::BadImage;
use imgcalc_shared::task::Files;
use jpeg_encoder::{ColorType, Encoder};

const END: &[u8] = &[0xFF, 0xD9];

/// Baseline, with restart markers, with separate scans, and progressive with refining scans.
fn kinds() -> [Vec<u8>; 4] {
    let samples: Vec<u8> = (0..40 * 24 * 3).map(|at| (at * at / 7 % 101) as u8).collect();
    let sequential = |interval: u16, separate: bool| {
        let mut file = Vec::new();
        let mut encoder = Encoder::new(&mut file, 70);
        encoder.set_restart_interval(interval);
        encoder.set_optimized_huffman_tables(separate);
        encoder.encode(&samples, 40, 24, ColorType::Rgb).unwrap();
        file
    };
    let mut encoder = mozjpeg::Compress::new(mozjpeg::ColorSpace::JCS_RGB);
    encoder.set_fastest_defaults();
    encoder.set_size(40, 24);
    encoder.set_progressive_mode();
    let mut rows = encoder.start_compress(Vec::new()).unwrap();
    rows.write_scanlines(&samples).unwrap();
    [
        sequential(0, false),
        sequential(2, false),
        sequential(0, true),
        rows.finish().unwrap(),
    ]
}

fn markers(file: &[u8], kind: u8) -> Vec<usize> {
    (0..file.len())
        .filter(|&at| file[at..].starts_with(&[0xFF, kind]))
        .collect()
}

/// Of an import, of a host with a model, and of a conversion for a model.
fn refusals(file: &[u8]) -> [Option<String>; 3] {
    [
        decode(file, None, None).err(),
        decode_for_model(file, None, Fit::Stretch, None).err(),
        for_model::whole(file).err().map(|why| why.to_string()),
    ]
}

#[test]
fn jpeg_data_that_ends_early_is_refused_with_and_without_an_end_marker() {
    for (kind, file) in kinds().iter().enumerate() {
        for length in 3..file.len() - END.len() {
            for end in [END, &[]] {
                let found = refusals(&[&file[..length], end].concat());
                let is_named =
                    |why: &Option<String>| why.as_ref().is_some_and(|why| why.contains("truncated"));
                // The end marker may become a part of a header.
                let is_in_header = length < markers(file, 0xDA)[0];
                assert!(
                    found
                        .iter()
                        .all(|why| is_named(why) || is_in_header && why.is_some()),
                    "kind {kind}, {length} of {}: {found:?}",
                    file.len()
                );
            }
        }
    }
}

#[test]
fn the_jpeg_files_of_cameras_keep_their_pixels() {
    for (kind, file) in kinds().iter().enumerate() {
        let with = |at: usize, more: &[u8]| [&file[..at], more, &file[at..]].concat();
        let length = (file.len() as u16 + 2).to_be_bytes();
        let mut variants = vec![
            file.clone(),
            file.repeat(101),
            with(2, &[&[0xFF, 0xE5], &length, &file[..]].concat().repeat(101)),
            with(markers(file, 0xDA)[0], &[0; 9]),
            with(file.len() - 2, &[0; 99]),
            with(file.len() - 2, &[0xFF; 3]),
        ];
        variants.extend(markers(file, 0xD1).iter().map(|&at| with(at, &[0; 20])));
        if kind == 0 {
            // Motion JPEG states no Huffman tables.
            let mut frame = with(2, b"\xFF\xE0\0\x10AVI1\0\0\0\0\0\0\0\0\0\0");
            for at in markers(&frame, 0xC4) {
                frame[at + 1] = 0xFE;
            }
            variants.push(frame);
        }
        for (nth, variant) in variants.iter().enumerate() {
            assert_eq!(
                refusals(variant),
                [None, None, None],
                "kind {kind}, variant {nth}"
            );
            let imported = decode(variant, None, None).unwrap();
            assert_eq!(imported.picture, decode_stored(file, None, None).unwrap().picture);
            let served = decode_for_model(variant, None, Fit::Stretch, None).unwrap();
            assert_eq!(served.picture, pillow::decode(file, 3).unwrap());
        }
    }
}

#[test]
fn no_jpeg_decoder_takes_more_than_a_hundred_scans() {
    for file in kinds() {
        let scans = markers(&file, 0xDA);
        let body = &file[..file.len() - 2];
        let last = &body[scans[scans.len() - 1]..];
        let with_scans = |count: usize| [body, &last.repeat(count - scans.len()), END].concat();
        assert!(Jpeg::open(&with_scans(100)).is_ok());
        let file = with_scans(101);
        assert_eq!(
            refusals(&file),
            [BadImage::TooManyScans; 3].map(|why| Some(why.to_string()))
        );
        let size = Size {
            height: 24,
            width: 40,
        };
        assert!(pillow::decode(&file, 3).is_err());
        assert!(baseline::decode(&file, Files::SourceScaled, size, 3).is_err());
        assert!(baseline::dct::read(&file, size, 3).is_err());
    }
}

#[test]
fn a_cut_jpeg_file_that_an_earlier_release_imported_stays_readable() {
    let [file, ..] = kinds();
    let cut = [&file[..file.len() - 50], END].concat();
    assert!(pillow::decode(&cut, 3).is_ok());
    assert!(
        crate::dataset::pixels::Image::File(cut)
            .picture(Size::square(8), 3)
            .is_ok()
    );
}
