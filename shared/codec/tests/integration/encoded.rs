//! Tests the public interface of single-image files: agreement with columns, padding, and every kind of damage.

use crate::common::picture;
use imgcalc_codec::batch::{self, Batch};
use imgcalc_codec::column::{self, Footer, Header};
use imgcalc_codec::encoded::{EncodedError, Head, PlanesDecoder, decode_picture, decode_values, encode};
use imgcalc_codec::sealed::BadBytes;
use imgcalc_codec::{CodecError, Layout, Picture, Transform, place, psnr};
use imgcalc_shared::format::{BlockShape, Family, Format, Quantisation, Sampling, Size};
use proptest::prelude::*;

/// The values of these pictures after writing them to a column object and reading them back.
fn through_column(pictures: &[Picture], format: Format) -> Vec<i16> {
    let Picture { size, channels, .. } = pictures[0];
    // Stored with more anti-diagonals than requested, as is usual for columns.
    let keep = format.family().rings();
    let mut transform = Transform::new(format.family(), size, channels).unwrap();
    let coefficients: Vec<Vec<i16>> = pictures
        .iter()
        .map(|picture| transform.coefficients(picture, keep).unwrap())
        .collect();
    let images = pictures.len() as u32;
    let header = Header {
        family: format.family(),
        quant: 1.into(),
        size,
        channels,
        keep,
        first_image: 0,
        images,
    };
    let object = column::write(&header, &coefficients).unwrap();
    let footer = Footer::read(object.len() as u64, &object).unwrap();
    let prefix = footer.prefix(format.keep()).unwrap();
    footer
        .decode(&object[..prefix.end as usize], format.keep(), format.quant())
        .unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn files_columns_and_batches_of_any_format_agree_and_smaller_keeps_are_prefixes(
        shape in prop::sample::select(&BlockShape::ALL[..]),
        block in 2u16..17,
        keeps in any::<[prop::sample::Index; 4]>(),
        factors in prop::array::uniform3(1u16..30),
        growth in prop::sample::select(&[0u16, 250][..]),
        dead_zone in prop::sample::select(&[0u16, 30][..]),
    ) {
        let family = Family { shape, ..Family::new(Sampling::Full, block) };
        let [luma, blue, red, smaller] = keeps.map(|keep| keep.index(usize::from(family.rings()) + 1) as u16);
        let quant = Quantisation { factors, growth, dead_zone, ..Quantisation::NONE };
        let format = family.format_by_channel([luma, blue.max(1), red], quant).unwrap();
        let pictures = [1, 2].map(|seed| picture(2 * u32::from(block), 3 * u32::from(block), 3, seed));
        let file = |picture: &Picture, format| decode_values(&encode(picture, format).unwrap()).unwrap();
        let files = pictures.each_ref().map(|picture| file(picture, format));
        prop_assert_eq!(files[0].format, format);
        let values = files.map(|file| file.values);
        prop_assert_eq!(through_column(&pictures, format), values.concat());

        let part = format.prefix(smaller.clamp(1, format.keep())).unwrap();
        let parts = pictures.each_ref().map(|picture| file(picture, part).values);
        prop_assert!(values[0].starts_with(&parts[0]));
        let size = pictures[0].size;
        let layout = Layout::new(family, size, 3).unwrap();
        let sent = batch::encode(&[&values[0], &values[1]], layout, part, 0).unwrap();
        let sent = Batch::open(&sent).unwrap();
        prop_assert_eq!((sent.format, sent.values().unwrap()), (part, parts.concat()));

        // Divided columns serve every format whose channels have no larger keeps.
        let (keep, quant) = (format.keep(), format.quant());
        let header = Header { family, quant, size, channels: 3, keep, first_image: 0, images: 2 };
        let object = column::write(&header, &values).unwrap();
        let tail = &object[object.len() - header.tail_bytes() as usize..];
        let footer = Footer::read(object.len() as u64, tail).unwrap();
        let other = family.format_by_channel([smaller, 1, red / 2], quant).unwrap();
        let read = footer.decode(&object, other.keep(), other.quant()).ok();
        let expected = pictures.each_ref().map(|picture| file(picture, other).values).concat();
        prop_assert_eq!(read, format.serves(other).then_some(expected));
    }
}

#[test]
fn every_shape_is_turned_back_into_its_picture_and_grey_images_have_no_chroma_to_keep() {
    let colour = picture(24, 24, 3, 4);
    for text in [
        "square-k12-q1.2.2-g100",
        "upper-right-k23-q2",
        "lower-left-k23-q1-g100",
    ] {
        let file = encode(&colour, format!("1x1-b12-{text}").parse().unwrap()).unwrap();
        let psnr = psnr(&colour, &decode_picture(&file).unwrap()).unwrap();
        assert!(psnr > 40.0, "{text}: {psnr}");
    }
    let format = "1x1-b8-k8.4.4-q20".parse().unwrap();
    assert_eq!(
        encode(&picture(8, 8, 1, 4), format),
        Err(CodecError::Grey(format).into())
    );
}

#[test]
fn one_decoder_can_decode_files_of_different_kinds() {
    let mut decoder = PlanesDecoder::default();
    for (height, width, channels) in [(64, 64, 3), (64, 128, 1), (50, 70, 3)] {
        for (sampling, block, keep) in [(0, 8, 1), (0, 8, 8), (1, 16, 21), (2, 32, 3), (3, 32, 32)] {
            let format = Format::new(Sampling::ALL[sampling], block, keep, 20).unwrap();
            let mut file = encode(&picture(height, width, channels, 3), format).unwrap();
            let read = decode_values(&file).unwrap();
            let layout = Layout::new(format.family(), read.stored_size, channels).unwrap();
            let mut expected = vec![0; layout.plane_values(keep)];
            place(
                &read.values,
                format.family(),
                read.stored_size,
                channels,
                keep,
                &mut expected,
            )
            .unwrap();
            for _ in 0..2 {
                let planes = decoder.decode(&file).unwrap();
                assert_eq!((planes.format, planes.size), (format, Size { height, width }));
                assert_eq!(
                    (planes.stored_size, planes.channels),
                    (read.stored_size, channels)
                );
                assert_eq!(planes.plane, layout.plane(keep));
                assert_eq!(planes.values, expected, "{format}");
            }
            file[60] ^= 1;
            assert_eq!(
                decoder.decode(&file),
                Err(EncodedError::Bytes(BadBytes::Checksum))
            );
        }
    }
}

#[test]
fn a_single_image_contains_the_same_integers_as_a_column() {
    for channels in [1, 3] {
        for sampling in Sampling::ALL {
            for (block, keep) in [(8, 1), (8, 8), (8, 15), (16, 5), (32, 32), (64, 20)] {
                for quant in [1, 20, 50, 100] {
                    let format = Format::new(sampling, block, keep, quant).unwrap();
                    let pictures = [1, 2].map(|seed| picture(128, 256, channels, seed));
                    let mut single = Vec::new();
                    for picture in &pictures {
                        let encoded = decode_values(&encode(picture, format).unwrap()).unwrap();
                        assert_eq!((encoded.format, encoded.size), (format, picture.size));
                        assert_eq!((encoded.stored_size, encoded.channels), (picture.size, channels));
                        single.extend(encoded.values);
                    }
                    assert_eq!(
                        single,
                        through_column(&pictures, format),
                        "{format}, {channels} channels"
                    );
                }
            }
        }
    }
}

#[test]
fn a_picture_is_almost_unchanged_if_all_coefficients_are_kept() {
    let format: Format = "1x1-b16-k31-q1".parse().unwrap();
    for (height, width) in [(32, 48), (33, 47), (1, 1), (5, 100)] {
        for channels in [1, 3] {
            let picture = picture(height, width, channels, 9);
            let decoded = decode_picture(&encode(&picture, format).unwrap()).unwrap();
            assert_eq!(decoded.size, picture.size);
            assert!(
                psnr(&picture, &decoded).unwrap() > 48.0,
                "{height}x{width}, {channels} channels"
            );
        }
    }
}

#[test]
fn quality_falls_with_quantisation_sampling_and_fewer_diagonals() {
    let picture = picture(64, 64, 3, 4);
    let quality = |format: &str| {
        let bytes = encode(&picture, format.parse().unwrap()).unwrap();
        psnr(&picture, &decode_picture(&bytes).unwrap()).unwrap()
    };
    assert!(quality("1x1-b8-k15-q1") > quality("1x1-b8-k15-q50"));
    assert!(quality("1x1-b8-k15-q1") > quality("1x1-b8-k4-q1"));
    assert!(quality("1x1-b8-k15-q1") > quality("4x4-b8-k15-q1"));
}

#[test]
fn pictures_are_padded_with_their_last_row_and_column() {
    let format: Format = "4x4-b8-k15-q1".parse().unwrap();
    let small = picture(17, 5, 3, 2);
    let at = |row: usize, column: usize| &small.samples[(row.min(16) * 5 + column.min(4)) * 3..][..3];
    let samples = (0..32).flat_map(|row| (0..16).flat_map(move |column| at(row, column).to_vec()));
    let padded = Picture::new(
        Size {
            height: 32,
            width: 16,
        },
        3,
        samples.collect(),
    )
    .unwrap();
    let encoded = decode_values(&encode(&small, format).unwrap()).unwrap();
    assert_eq!((encoded.size, encoded.stored_size), (small.size, padded.size));
    assert_eq!(
        encoded.values,
        decode_values(&encode(&padded, format).unwrap()).unwrap().values
    );
}

#[test]
fn every_flipped_bit_and_every_truncation_is_detected() {
    let bytes = encode(&picture(8, 9, 3, 1), "1x1-b8-k3-q20".parse().unwrap()).unwrap();
    assert!(decode_values(&bytes).is_ok());
    for at in 0..bytes.len() {
        for bit in 0..8 {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1 << bit;
            assert!(decode_values(&damaged).is_err(), "byte {at}, bit {bit}");
            assert!(decode_picture(&damaged).is_err(), "byte {at}, bit {bit}");
        }
        assert!(decode_values(&bytes[..at]).is_err(), "{at} bytes");
    }
}

proptest! {
    #[test]
    fn garbage_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        prop_assert!(decode_values(&bytes).is_err());
    }

    /// Garbage with a valid magic and checksum, so that only the later checks can detect it.
    #[test]
    fn sealed_garbage_never_panics(
        at in 16usize..200,
        replacement in prop::collection::vec(any::<u8>(), 1..12),
    ) {
        let mut bytes = encode(&picture(8, 9, 3, 1), "1x1-b8-k3-q20".parse().unwrap()).unwrap();
        let end = bytes.len() - 8;
        let at = 16 + at % (end - 16);
        for (place, byte) in bytes[at..end].iter_mut().zip(replacement) {
            *place = byte;
        }
        let checksum = twox_hash::XxHash3_64::oneshot(&bytes[..end]);
        bytes[end..].copy_from_slice(&checksum.to_le_bytes());
        let _ = decode_picture(&bytes);
    }
}

#[test]
fn the_start_of_a_file_decodes_to_the_values_of_a_smaller_keep() {
    let size = Size {
        height: 112,
        width: 144,
    };
    let samples = (0..3 * 112 * 144_u32).map(|at| (at * at / 977) as u8).collect();
    let picture = Picture::new(size, 3, samples).unwrap();
    for name in [
        "1x1-b8-k15-q1",
        "1x1-b8-k9-q200",
        "1x1-b16-square-k16-q20-z20-tebca99ab.b9bb9cff.7689dedg-p8bacc.a646c.a545b.9555b.9899b",
    ] {
        let format: Format = name.parse().unwrap();
        let file = encode(&picture, format).unwrap();
        for keep in 1..=format.keep() {
            let smaller = encode(&picture, format.prefix(keep).unwrap()).unwrap();
            assert_eq!(
                Head::open(&file).unwrap().prefix(keep).unwrap(),
                decode_values(&smaller).unwrap().values,
                "{name} {keep}"
            );
        }
    }
}
