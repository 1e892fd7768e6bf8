//! The candidates of a search, cheapest first, and what the failure of one implies for the others.

use super::Goal;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{Codec, CodecFacts, Encoding, FileType, Files, Storage};

/// The sizes of ordinary files, as a fraction of each side.
const SCALES: [(u8, u8); 9] = [
    (1, 1),
    (3, 4),
    (5, 8),
    (1, 2),
    (3, 8),
    (5, 16),
    (1, 4),
    (3, 16),
    (1, 8),
];
const WEBP_QUALITIES: [u8; 8] = [0, 10, 20, 35, 50, 75, 85, 95];
const JPEG_QUALITIES: [u8; 6] = [10, 25, 50, 75, 85, 95];
/// About the bytes of an AVIF file that say nothing about its picture.
const AVIF_HEADER_BYTES: f64 = 270.0;

/// A set of candidates: bit i stands for the one at place i.
pub type Set = u128;

/// A way to store images, with what is known about it before the confirmation trains on it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Candidate {
    pub storage: Storage,
    /// Area of the net's input, as a share of the image's.
    pub area: f64,
    /// Bytes per image.
    pub bytes: f64,
    /// Inference time in µs, if it was measured.
    pub time_us: Option<f64>,
}

/// How the cost of candidates is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ranking {
    pub goal: Goal,
    /// Whether reading and decoding take a notable part of the time. Otherwise inputs of the same size count as
    /// equally fast, because their measured times differ only by chance.
    pub access_matters: bool,
}

/// At most 128 candidates, cheapest first.
#[derive(Clone, Debug, PartialEq)]
pub struct Field {
    pub candidates: Vec<Candidate>,
    /// For each candidate, those that are taken to be no more accurate, including itself.
    pub below: Vec<Set>,
}

impl Ranking {
    /// Compares two candidates by cost.
    pub fn order(self, a: &Candidate, b: &Candidate) -> std::cmp::Ordering {
        let cost = |one: &Candidate| match (self.goal, self.access_matters, one.time_us) {
            (Goal::Bytes, ..) => [0.0, 0.0],
            (Goal::Time, false, _) => [one.area, 0.0],
            (Goal::Time, true, Some(time_us)) => [time_us, 0.0],
            // JPEG decodes faster than WebP.
            (Goal::Time, true, None) => [one.area, f64::from(matches!(codec(one), Some(Codec::Webp(_))))],
        };
        let ([a_first, a_second], [b_first, b_second]) = (cost(a), cost(b));
        let order = a_first.total_cmp(&b_first).then(a_second.total_cmp(&b_second));
        order
            .then(a.bytes.total_cmp(&b.bytes))
            .then(a.storage.cmp(&b.storage))
    }
}

/// The files of release e82cca72, in one list for each size.
pub fn ordinary_files() -> Vec<Vec<Encoding>> {
    at_every_size(&[
        (Codec::Webp(0), &WEBP_QUALITIES),
        (Codec::Jpeg(0), &JPEG_QUALITIES),
    ])
}

/// The strongest ordinary files, in one list for each size.
pub fn rival_files(channels: u16, has_avif: bool) -> Vec<Vec<Encoding>> {
    competing(has_avif, |facts| facts.for_nets[usize::from(channels == 1)])
}

/// The same for a model.
pub fn model_files(channels: u16, has_avif: bool) -> Vec<Vec<Encoding>> {
    competing(has_avif, |facts| facts.for_models[usize::from(channels == 1)])
}

fn competing(has_avif: bool, qualities: impl Fn(CodecFacts) -> &'static [u8]) -> Vec<Vec<Encoding>> {
    // Stored builds must plan the same tasks, so a new codec needs a switch in the build, as AVIF has.
    let codecs = Codec::all(0, 0).filter(|codec| match codec.facts().file_type {
        Some(FileType::Avif) => has_avif,
        Some(FileType::Webp | FileType::Jpeg) => true,
        Some(FileType::Png) | None => false,
    });
    let codecs: Vec<_> = codecs.map(|codec| (codec, qualities(codec.facts()))).collect();
    at_every_size(&codecs)
}

/// The files with which the tests begin.
pub fn nearly_lossless(channels: u16) -> Storage {
    let codec = if channels == 1 {
        Codec::Jpeg(98)
    } else {
        Codec::Jpeg444(98)
    };
    Storage::Files(Files::Encoded(Encoding::divided(codec, 1)))
}

fn at_every_size(codecs: &[(Codec, &[u8])]) -> Vec<Vec<Encoding>> {
    let codecs = codecs
        .iter()
        .flat_map(|(codec, qualities)| qualities.iter().map(|&quality| codec.with_quality(quality)));
    SCALES
        .map(|(multiplier, divisor)| {
            codecs
                .clone()
                .map(|codec| Encoding {
                    divisor,
                    multiplier,
                    codec,
                    is_sharp: false,
                })
                .collect()
        })
        .into()
}

/// Whether `strong` keeps at least as much as `weak`, because it has a better codec, the same size and no fewer bytes.
fn outdoes(strong: &Candidate, weak: &Candidate) -> bool {
    let header = match codec(strong).zip(codec(weak)) {
        Some(
            (Codec::Webp(_) | Codec::WebpSharp(_), Codec::Jpeg(_))
            | (Codec::Avif444(_), Codec::Jpeg(_) | Codec::Jpeg444(_))
            | (Codec::Avif(_), Codec::Jpeg(_)),
        ) => 0.0,
        Some((Codec::Avif(_) | Codec::Avif444(_), Codec::Webp(_) | Codec::WebpSharp(_))) => AVIF_HEADER_BYTES,
        _ => return false,
    };
    strong.area == weak.area && strong.bytes - header >= weak.bytes
}

impl Field {
    /// The field of some ordinary files.
    pub fn of_files(mut candidates: Vec<Candidate>, ranking: Ranking) -> Field {
        candidates.sort_by(|a, b| ranking.order(a, b));
        let plainly = |above: &Candidate, one: &Candidate| match (codec(above), codec(one)) {
            (Some(most), Some(own)) => {
                most.with_quality(0) == own.with_quality(0) && own <= most && one.area <= above.area
            }
            _ => false,
        };
        let below = |above: &Candidate| {
            let direct: Vec<&Candidate> = candidates.iter().filter(|one| plainly(above, one)).collect();
            let is_outdone = |one: &Candidate| direct.iter().any(|strong| outdoes(strong, one));
            let places = candidates.iter().enumerate();
            let places = places.filter(|(_, one)| plainly(above, one) || is_outdone(one));
            places.fold(0, |set, (at, _)| set | 1 << at)
        };
        let below = candidates.iter().map(below).collect();
        Field { candidates, below }
    }
}

impl Candidate {
    pub fn of_format(format: Format, area: f64, bytes: f64, time_us: f64) -> Candidate {
        Candidate {
            storage: Storage::Format(format),
            area,
            bytes,
            time_us: Some(time_us),
        }
    }

    pub fn of_files(encoding: Encoding, bytes: f64) -> Candidate {
        Candidate {
            storage: Storage::Files(Files::Encoded(encoding)),
            area: encoding.area_share(),
            bytes,
            time_us: None,
        }
    }
}

fn codec(candidate: &Candidate) -> Option<Codec> {
    match candidate.storage {
        Storage::Files(Files::Encoded(encoding)) => Some(encoding.codec),
        Storage::Files(_) | Storage::Format(_) => None,
    }
}
