//! Decoding only what a model sees is compared with libjpeg's whole picture.

use super::*;
use jpeg_encoder::{ColorType, Encoder, SamplingFactor};

const FRAMES: [&str; 7] = [
    "crop-30",
    "crop-90",
    "squash-50",
    "stretch",
    "letterbox",
    "crop-24",
    "none",
];
const FILTERS: [&str; 6] = [
    "nearest",
    "bilinear",
    "bicubic",
    "lanczos",
    "torch-bicubic",
    "opencv",
];
const INPUT: Size = Size {
    height: 24,
    width: 20,
};

struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) as usize % end
    }

    fn of<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }

    fn resize(&mut self) -> Resize {
        let via = self.of(&["", "", "", ":17x23"]);
        let frame = self.of(&FRAMES[..FRAMES.len() - via.len().min(1)]);
        format!("{frame}:{}{via}", self.of(&FILTERS)).parse().unwrap()
    }

    /// A file, and whether it is of a kind that needs no libjpeg.
    fn file(&mut self, side_max: usize) -> (Vec<u8>, bool) {
        let width = 1 + self.below(side_max);
        let height = 1 + self.below(side_max);
        let channels = self.of(&[1, 3, 3, 3, 3]);
        let noise = self.of(&[1, 12, 80, 256]);
        let slope = |at: usize| at / channels % width * (1 + at % channels) + at / channels / width * 3;
        let levels =
            Vec::from_iter((0..width * height * channels).map(|at| (slope(at) + self.below(noise)) as u8));
        let quality = self.of(&[3, 40, 75, 96, 100]);
        let (across, down) = self.of(&[(1, 1), (1, 1), (2, 1), (2, 2), (2, 2), (1, 2)]);
        let is_progressive = self.below(10) == 0;
        let mut file = Vec::new();
        if self.below(2) == 0 {
            let mut encoder = Encoder::new(&mut file, quality);
            encoder.set_sampling_factor(SamplingFactor::from_factors(across, down).unwrap());
            encoder.set_restart_interval(self.of(&[0, 1, 2, 7]));
            encoder.set_progressive(is_progressive);
            let colours = if channels == 1 {
                ColorType::Luma
            } else {
                ColorType::Rgb
            };
            encoder
                .encode(&levels, width as u16, height as u16, colours)
                .unwrap();
        } else {
            let colours = if channels == 1 {
                ColorSpace::JCS_GRAYSCALE
            } else {
                ColorSpace::JCS_RGB
            };
            let mut encoder = mozjpeg::Compress::new(colours);
            encoder.set_fastest_defaults();
            encoder.set_size(width, height);
            encoder.set_quality(quality.into());
            encoder.set_optimize_coding(true);
            if channels == 3 {
                encoder.set_chroma_sampling_pixel_sizes((across, down), (across, down));
            }
            if is_progressive {
                encoder.set_progressive_mode();
            }
            let mut rows = encoder.start_compress(&mut file).unwrap();
            rows.write_scanlines(&levels).unwrap();
            rows.finish().unwrap();
        }
        let orientation = [0, 1 + self.below(8) as u8, 0, 0, 0, 0, 0, 0];
        let exif = b"\xFF\xE1\0\x22Exif\0\0MM\0\x2A\0\0\0\x08\0\x01\x01\x12\0\x03\0\0\0\x01";
        file.splice(2..2, exif.iter().copied().chain(orientation));
        let has_usual_colours = channels == 1 || width > 4 && across >= down;
        (file, !is_progressive && has_usual_colours)
    }
}

fn has_avx2() -> bool {
    cfg_select! {
        target_arch = "x86_64" => is_x86_feature_detected!("avx2") && is_x86_feature_detected!("bmi2") && is_x86_feature_detected!("movbe"),
        _ => false,
    }
}

/// Fails if the input differs from that of the whole picture. Returns whether there is one.
fn is_read_in_part(file: &[u8], resize: Resize, channels: u16, case: &str) -> bool {
    let Some(found) = model_input(file, resize, INPUT, channels) else {
        return false;
    };
    let whole = decode_for_model(file, None, Fit::Stretch, Some(channels));
    let whole = whole.unwrap_or_else(|why| panic!("{case} is accepted, but {why}"));
    let expected = (whole.picture.resized(resize, INPUT), whole.source_size);
    assert!(found == expected, "{case} differs with {resize}");
    true
}

#[test]
fn a_part_of_a_file_gives_the_input_of_the_whole_picture() {
    for seed in 0..400 {
        let mut random = Random(seed);
        let (file, is_usual) = random.file(100);
        let case = format!("seed {seed}");
        for resize in [random.resize(), "none:nearest".parse().unwrap()] {
            let is_read = is_read_in_part(&file, resize, random.of(&[1, 3, 3]), &case);
            assert_eq!(is_read, is_usual && has_avx2(), "{case}");
        }
    }
}

#[test]
fn damage_anywhere_gives_the_same_input_or_is_left_to_libjpeg() {
    let mut read = 0;
    for seed in 0..40 {
        let mut random = Random(seed);
        let (file, _) = random.file(50);
        for nth in 0..100 {
            let mut altered = file.clone();
            let at = 2 + random.below(file.len() - 4);
            match nth % 4 {
                0 => drop(altered.drain(at..file.len() - 2)),
                1 => drop(altered.remove(at)),
                2 => altered[at] ^= 1 << random.below(8),
                _ => altered[at] = random.of(&[0, 0x44, 0xFF]),
            }
            let case = format!("seed {seed}, damage {nth}");
            read += usize::from(is_read_in_part(&altered, random.resize(), 3, &case));
        }
    }
    assert_eq!(read > 400, has_avx2(), "{read} were read");
}
