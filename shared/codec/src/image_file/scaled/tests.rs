use imgcalc_shared::format::{Format, Size};
use jpeg_encoder::{ColorType, Encoder, SamplingFactor};

use super::ScaledReader;
use crate::image_file::{Jpeg, decode};
use crate::{Layout, Transform};

const SIZE: Size = Size {
    height: 32,
    width: 48,
};

/// Waves with some grain. No flip or turn leaves it as it is.
fn photo(
    width: u16,
    height: u16,
    colours: ColorType,
    set: impl FnOnce(&mut Encoder<&mut Vec<u8>>),
) -> Vec<u8> {
    let channels = match colours {
        ColorType::Luma => 1,
        ColorType::Cmyk => 4,
        _ => 3,
    };
    let level = |at: usize| {
        let x = (at / channels % usize::from(width)) as f64 / f64::from(width);
        let y = (at / channels / usize::from(width)) as f64 / f64::from(height);
        let wave = (7.0 * x * x + 4.0 * y + (at % channels) as f64).sin();
        (100.0 + 60.0 * wave + 50.0 * y) as u8 + (at * at / 7 % 23) as u8
    };
    let levels: Vec<u8> = (0..usize::from(width) * usize::from(height) * channels)
        .map(level)
        .collect();
    let mut file = Vec::new();
    let mut encoder = Encoder::new(&mut file, 95);
    encoder.set_sampling_factor(SamplingFactor::F_2_2);
    set(&mut encoder);
    encoder.encode(&levels, width, height, colours).unwrap();
    file
}

fn format(keep: u16) -> Format {
    format!("1x1-b16-square-k{keep}-q1").parse().unwrap()
}

fn values(
    reader: &mut ScaledReader,
    file: &[u8],
    resize: &str,
    channels: u16,
    keep: u16,
) -> Option<Vec<i16>> {
    let layout = Layout::new(format(keep).family(), SIZE, channels).unwrap();
    Some(
        reader
            .values(file, resize.parse().unwrap(), layout, format(keep))?
            .0,
    )
}

fn distance<T: Copy + Into<f64>>(own: &[T], other: &[T]) -> f64 {
    assert_eq!(own.len(), other.len());
    let squares = own
        .iter()
        .zip(other)
        .map(|(&a, &b)| (a.into() - b.into()).powi(2));
    (squares.sum::<f64>() / own.len() as f64).sqrt()
}

#[test]
fn every_kind_of_file_and_frame_gives_nearly_what_a_full_decoding_does() {
    let samplings = [
        SamplingFactor::F_1_1,
        SamplingFactor::F_2_1,
        SamplingFactor::F_2_2,
    ];
    let frames = [
        "stretch:bilinear",
        "crop-55:bicubic",
        "letterbox:bilinear",
        "within-60x60:lanczos:32x48",
        "stretch:bicubic:37x50",
    ];
    for case in 0..48 {
        let colours = if case % 7 == 0 {
            ColorType::Luma
        } else {
            ColorType::Rgb
        };
        let (width, height) = [(203, 149), (130, 311), (29, 37)][case / 16];
        let file = photo(width, height, colours, |encoder| {
            let exif = b"Exif\0\0MM\0*\0\0\0\x08\0\x01\x01\x12\0\x03\0\0\0\x01\0";
            encoder
                .add_app_segment(1, [exif, &[1 + case as u8 % 8, 0, 0, 0, 0, 0, 0][..]].concat())
                .unwrap();
            encoder.set_sampling_factor(samplings[case % 3]);
            encoder.set_progressive(case % 16 >= 8);
            encoder.set_restart_interval([0, 5][case / 3 % 2]);
        });
        let channels = if case % 11 == 0 { 1 } else { 3 };
        let frame = frames[case % 5];
        let whole = decode(&file, None, Some(channels)).unwrap().picture;
        let picture = whole.resized(frame.parse().unwrap(), SIZE);
        let mut transform = Transform::new(format(4).family(), SIZE, channels).unwrap();
        let exact = transform.values(&picture, format(4)).unwrap();
        let mut reader = ScaledReader::default();
        let own = values(&mut reader, &file, frame, channels, 4).unwrap();
        // One level in all pixels of a block adds 16.
        assert!(distance(&own, &exact) < 5.0, "{case}: {}", distance(&own, &exact));

        let scaled = reader.picture(&file, frame.parse().unwrap(), SIZE, channels);
        assert_eq!(scaled.is_some(), case < 32 && case % 5 < 3, "{case}");
        if let Some((own, size)) = scaled {
            assert_eq!((own.size, size), (picture.size, whole.size));
            let apart = distance(&own.samples, &picture.samples);
            assert!(apart < 1.5, "{case}: {apart}");
        }
    }
}

#[test]
fn a_smaller_keep_is_a_prefix_whatever_was_read_before() {
    let file = photo(150, 90, ColorType::Rgb, |_| {});
    let read = |reader: &mut ScaledReader, keep| values(reader, &file, "letterbox:bicubic", 3, keep).unwrap();
    let mut used = ScaledReader::default();
    let all = read(&mut ScaledReader::default(), 15);
    for keep in [2, 1, 7, 3, 15, 4] {
        let own = read(&mut ScaledReader::default(), keep);
        assert!(all.starts_with(&own), "{keep}");
        assert_eq!(read(&mut used, keep), own);
    }
}

#[test]
fn passing_over_coefficients_changes_none_that_are_kept() {
    for side in [24, 400] {
        let file = photo(side, side, ColorType::Rgb, |_| {});
        let jpeg = Jpeg::open(&file).unwrap();
        let all = jpeg.coefficients(&[[8, 8]; 3]).unwrap();
        let few = jpeg.coefficients(&[[1, 1]; 3]).unwrap();
        for (all, few) in all.iter().zip(&few) {
            for y in 0..few.values.len() / few.width {
                let means = all.values[8 * y * all.width..][..all.width].iter().step_by(8);
                assert!(few.values[y * few.width..].starts_with(&Vec::from_iter(means.copied())));
            }
        }
    }
}

#[test]
fn other_and_damaged_files_are_left_to_a_full_decoding() {
    let read = |file: &[u8]| values(&mut ScaledReader::default(), file, "crop-50:bilinear", 3, 2);
    assert_eq!(read(&photo(40, 40, ColorType::Cmyk, |_| {})), None);
    assert_eq!(read(b"\x89PNG"), None);
    for is_progressive in [false, true] {
        let file = photo(17, 16, ColorType::Rgb, |encoder| {
            encoder.set_progressive(is_progressive)
        });
        assert!(read(&file).is_some());
        assert_eq!(read(&[&file[..file.len() - 9], &[0xFF, 0xD9]].concat()), None);
        for at in 0..file.len() {
            for byte in [0, 0x41, 0xFF] {
                let mut altered = file.clone();
                altered[at] = byte;
                let is_whole = Jpeg::open(&altered).is_ok_and(|jpeg| jpeg.check_whole().is_ok());
                assert!(read(&altered).is_none() || is_whole, "{at}");
            }
        }
    }
}
