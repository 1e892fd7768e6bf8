//! Checks `FORMAT.md` with a second reader, written in Python from that page alone.

use crate::common::{Numbers, oracle, picture};
use imgcalc_codec::coding::Coding;
use imgcalc_codec::column::{self, Coder, Decoding, Footer, Header};
use imgcalc_codec::{Picture, Transform, encoded};
use imgcalc_shared::format::{Family, Format, Quantisation, Size};
use std::collections::BTreeSet;

pub fn theirs(bytes: &[u8]) -> Vec<i16> {
    let answer = oracle("reader.py", &[], bytes);
    answer
        .as_chunks()
        .0
        .iter()
        .map(|&pair| i16::from_le_bytes(pair))
        .collect()
}

/// Writes these values to an object, checks that both readers decode it correctly, and returns how its chunks are coded.
pub fn compare(coder: Coder, header: &Header, images: &[Vec<i16>]) -> BTreeSet<(Coding, bool)> {
    let object = column::write_with(coder, header, images).unwrap();
    let footer = Footer::read(object.len() as u64, &object).unwrap();
    let mut ours = vec![0; images.concat().len()];
    footer
        .chunks_into(
            &object,
            header.keep,
            header.quant,
            &mut ours,
            &mut Decoding::default(),
        )
        .unwrap();
    assert_eq!(ours, theirs(&object), "{header:?}");
    let back = footer.decode(&object, header.keep, header.quant).unwrap();
    assert_eq!(back, images.concat(), "{header:?}");
    let facts = footer.chunk_facts(&object).unwrap();
    facts
        .iter()
        .map(|chunk| (chunk.coding, chunk.differences))
        .collect()
}

fn header(
    family: Family,
    size: Size,
    channels: u16,
    keep: u16,
    quant: impl Into<Quantisation>,
    images: usize,
) -> Header {
    Header {
        family,
        quant: quant.into(),
        size,
        channels,
        keep,
        first_image: 0,
        images: images as u32,
    }
}

/// Flat and detailed pictures, so that several classes and codings occur.
fn pictures(size: Size, channels: u16, count: u64) -> Vec<Picture> {
    let flat = |seed: u64| {
        let level = (seed * 37 % 256) as u8;
        let samples = vec![level; size.height as usize * size.width as usize * usize::from(channels)];
        Picture::new(size, channels, samples).unwrap()
    };
    (0..count)
        .map(|seed| match seed % 3 {
            0 => flat(seed),
            _ => picture(size.height, size.width, channels, seed),
        })
        .collect()
}

#[test]
fn columns_of_every_family_match_the_format_description() {
    let size = Size {
        height: 128,
        width: 64,
    };
    let mut seen = BTreeSet::new();
    for (format, channels, count) in [
        ("1x1-b8-k8-q20", 3, 12),
        ("1x1-b8-k15-q1", 1, 6),
        ("2x2-r-b16-k9-q50", 3, 20),
        ("2x2-c-b32-k33-q5", 1, 20),
        ("4x4-b32-k12-q1", 3, 20),
        ("1x1-b64-k40-q20", 1, 40),
        ("1x1-b16-square-k8.4.0-q20.40.20-g200-z30", 3, 6),
        ("4x4-b4-tall-k3-q5", 1, 6),
        (
            "1x1-b8-square-k4-q3-tgggggggg-pc8o88.84448.94048.8474a.08888",
            3,
            2,
        ),
        ("1x1-b16-square-k12-q20-z30-tkiihhfgj.jijhefjk.7bcbijjk", 3, 6),
    ] {
        let format: Format = format.parse().unwrap();
        let (family, keep, quant) = (format.family(), format.keep(), format.quant());
        let mut transform = Transform::new(family, size, channels).unwrap();
        let pictures = pictures(size, channels, count);
        let values: Vec<Vec<i16>> = pictures
            .iter()
            .map(|picture| transform.values(picture, format).unwrap())
            .collect();
        seen.extend(compare(
            Coder::Runs,
            &header(family, size, channels, keep, quant, values.len()),
            &values,
        ));
    }
    assert!(
        seen.contains(&(Coding::Classes, false)) && seen.contains(&(Coding::Words, false)),
        "{seen:?}"
    );
    assert!(seen.iter().any(|&(_, differences)| differences), "{seen:?}");
}

#[test]
fn every_coding_matches_the_format_description() {
    let family: Family = "1x1-b8".parse().unwrap();
    let size = Size::square(64);
    let mut numbers = Numbers(11);
    let noise: Vec<i16> = (0..4 * 64).map(|_| numbers.next() as i16).collect();
    let zeros = vec![0; 4 * 64];
    let period: Vec<i16> = (0..64).map(|_| numbers.next() as i16 / 300).collect();
    let repeats = period.repeat(4);
    let rare: Vec<i16> = (0..4 * 64)
        .map(|at| {
            if at % 61 == 5 {
                -3000 + at as i16
            } else {
                (numbers.next() % 3) as i16 - 1
            }
        })
        .collect();
    let mut seen = BTreeSet::new();
    for values in [noise, zeros, repeats, rare] {
        let images: Vec<Vec<i16>> = values.chunks(64).map(<[i16]>::to_vec).collect();
        seen.extend(compare(
            Coder::Runs,
            &header(family, size, 1, 1, 1, images.len()),
            &images,
        ));
    }
    let codings: BTreeSet<Coding> = seen.into_iter().map(|(coding, _)| coding).collect();
    for coding in [Coding::Zeros, Coding::Packed, Coding::Frame] {
        assert!(codings.contains(&coding), "{coding} does not occur: {codings:?}");
    }
}

#[test]
fn single_images_match_the_format_description() {
    for (text, height, width) in [
        ("1x1-b8-k8-q50", 64, 64),
        ("2x2-c-b16-k31-q1", 50, 70),
        ("4x4-b32-k5-q100", 64, 128),
        ("1x1-b14-wide-k7.3.3-q20-z30", 30, 42),
        ("1x1-b8-lower-right-k11-q2", 16, 16),
        ("1x1-b8-k9-q20-t0zgkfqic", 16, 24),
        (
            "1x1-b4-k5-q2-z20-tkiihhfgj-pc8o88.84448.94048.8474a.08888",
            26,
            40,
        ),
    ] {
        let format: Format = text.parse().unwrap();
        let file = encoded::encode(&picture(height, width, 3, 5), format).unwrap();
        assert_eq!(
            theirs(&file),
            encoded::decode_values(&file).unwrap().values,
            "{text}"
        );
        let image = encoded::decode_values(&file).unwrap();
        let layout = imgcalc_codec::Layout::new(format.family(), image.stored_size, 3).unwrap();
        let fitted = pictures(image.stored_size, 3, 4);
        let codebook = imgcalc_codec::codebook::Codebook::of_pictures(layout, format, &fitted).unwrap();
        let both = [codebook.to_bytes(), codebook.write(image.values.clone()).unwrap()];
        assert_eq!(theirs(&both.concat()), image.values, "{text}, as a small file");
    }
}
