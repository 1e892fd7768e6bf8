//! A line is one kind of storage at ever coarser levels. From one level to the next, its steps grow by about a quarter of an octave.

use imgcalc_shared::format::{Format, Positions, QUANT_MAX, Quantisation, Table};
use imgcalc_shared::task::{Encoding, FileType, Files, Storage};

const LEVELS: usize = 30;
/// Where every line is tried first.
pub(super) const FIRST_LEVEL: usize = 11;
/// The factor of a format's level 0.
const FINEST_FACTOR: f64 = 2.5;
const JPEG_QUALITIES: [u8; LEVELS] = [
    99, 98, 97, 96, 95, 94, 93, 91, 89, 87, 85, 82, 79, 75, 70, 64, 57, 50, 42, 35, 30, 25, 21, 18, 15, 12,
    10, 8, 7, 5,
];
const WEBP_QUALITIES: [u8; LEVELS] = [
    100, 99, 98, 97, 96, 95, 93, 92, 90, 88, 86, 83, 80, 76, 70, 62, 54, 46, 38, 31, 25, 20, 15, 11, 8, 6, 4,
    2, 1, 0,
];
const AVIF_QUALITIES: [u8; LEVELS] = [
    98, 96, 94, 92, 90, 88, 85, 82, 79, 76, 73, 70, 66, 62, 58, 54, 50, 46, 42, 38, 35, 32, 29, 26, 23, 20,
    17, 14, 11, 8,
];
/// What one level usually multiplies the loss and the bytes by.
const LOSS_GROWTH: f64 = 1.27;
const BYTES_GROWTH: f64 = 0.88;
/// A smaller share of the allowed loss says little about how far a line can go.
const LOSS_SHARE_MIN: f64 = 0.15;
/// A link aims at this share of the allowed loss, and at this share of the allowed bytes.
const LOSS_AIM: f64 = 0.85;
const BYTES_AIM: f64 = 0.97;
/// The same for the last link of a line in which all others have lost too much.
const SAFE_LOSS_AIM: f64 = 0.45;
/// The digit of a region whose steps are about three times those of the finest one.
const POSITION_DIGIT_MAX: u8 = 10;

/// What the user allows.
#[derive(Clone, Copy, Debug)]
pub(in crate::methods::tournament) struct Limits {
    pub(in crate::methods::tournament) lose: f64,
    pub(in crate::methods::tournament) bytes: Option<f64>,
}

/// What is known of one level.
#[derive(Clone, Copy, Debug)]
pub(super) struct Point {
    pub(super) level: usize,
    pub(super) bytes: f64,
    pub(super) loss: f64,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Line {
    /// Its factors count as multiples of the first.
    Format(Format),
    Files(Encoding),
}

impl Line {
    pub(super) fn at(self, level: usize) -> Storage {
        match self {
            Line::Format(format) => {
                let factor = (FINEST_FACTOR * (level as f64 / 4.0).exp2()).round() as u16;
                let quant = format.quant();
                let factors = quant
                    .factors
                    .map(|own| (own / quant.factors[0] * factor).min(QUANT_MAX));
                let scaled = format
                    .family()
                    .format(format.keep(), Quantisation { factors, ..quant });
                Storage::Format(scaled.unwrap_or(format))
            }
            Line::Files(encoding) => {
                let qualities = match encoding.codec.facts().file_type {
                    Some(FileType::Avif) => AVIF_QUALITIES,
                    Some(FileType::Webp) => WEBP_QUALITIES,
                    Some(FileType::Jpeg | FileType::Png) | None => JPEG_QUALITIES,
                };
                Storage::Files(Files::Encoded(Encoding {
                    codec: encoding.codec.with_quality(qualities[level]),
                    ..encoding
                }))
            }
        }
    }
}

impl Limits {
    fn has_room_for(self, bytes: f64) -> bool {
        self.bytes.is_none_or(|most| bytes <= most)
    }

    /// The lowest is the best: the fewest bytes within both limits, or else the least loss within the bytes, or else the fewest bytes.
    pub(in crate::methods::tournament) fn rank(self, bytes: f64, loss: f64) -> (u8, u64) {
        let (class, amount) = match (self.has_room_for(bytes), loss <= self.lose) {
            (true, true) => (0, bytes),
            (true, false) => (1, loss),
            (false, _) => (2, bytes),
        };
        // Numbers that are not negative have the order of their bits.
        (class, amount.abs().to_bits())
    }

    /// The level, with its fraction, at which a line would lose this share of what is allowed, or else would fit into the bytes.
    fn level_for(self, known: Point, loss_share: f64) -> f64 {
        let loss = known.loss.max(LOSS_SHARE_MIN * self.lose);
        let by_loss = (loss_share * self.lose / loss).log(LOSS_GROWTH).floor();
        let by_bytes = self
            .bytes
            .map(|most| (BYTES_AIM * most / known.bytes).log(BYTES_GROWTH).ceil());
        known.level as f64 + by_loss.max(by_bytes.unwrap_or(f64::MIN))
    }

    /// The level to try after a score without fine-tuning. If that has lost too much, fine-tuning often makes up for half of the levels.
    pub(super) fn level_after(self, probe: Point) -> usize {
        let level = (self.level_for(probe, 1.0) as usize).min(LEVELS - 1);
        level.max(level.midpoint(probe.level))
    }

    /// The level of a line's next link, between those that may be coarser and those that are too coarse. `None` if none is left.
    pub(super) fn next_level(self, links: &[Point], is_last: bool) -> Option<usize> {
        let is_too_coarse = |link: &&Point| link.loss > self.lose && self.has_room_for(link.bytes);
        let coarse = links.iter().filter(is_too_coarse).min_by_key(|link| link.level);
        let end = coarse.map_or(LEVELS, |link| link.level);
        let fine = links
            .iter()
            .filter(|link| link.level < end)
            .max_by_key(|link| link.level);
        let levels = fine.map_or(0, |link| link.level + 1)..end;
        let aim = if is_last && fine.is_none() {
            SAFE_LOSS_AIM
        } else {
            LOSS_AIM
        };
        let guesses = Vec::from_iter(
            fine.into_iter()
                .chain(coarse)
                .map(|&link| self.level_for(link, aim)),
        );
        let level = guesses.iter().sum::<f64>() / guesses.len() as f64;
        (!levels.is_empty() && !guesses.is_empty())
            .then(|| (level as usize).clamp(levels.start, levels.end - 1))
    }
}

/// Compares lines by scores at different levels: it follows their bytes at an equal shift of the margins.
pub(super) fn size_at_equal_shift(bytes: f64, shift: f64) -> f64 {
    /// Below this, a shift is the rounding of the margins.
    const SHIFT_MIN: f64 = 2e-5;
    bytes * shift.max(SHIFT_MIN).powf(-BYTES_GROWTH.log(LOSS_GROWTH))
}

/// A net's sensitivity holds for small errors. The edges of much coarser blocks disturb it also in regions that it otherwise ignores.
pub(super) fn with_mild_positions(table: Table) -> Table {
    let positions = table.positions();
    let digits = std::array::from_fn(|region| positions.as_bytes()[region].min(POSITION_DIGIT_MAX));
    table.with_positions(Positions::from_bytes(digits).unwrap_or(positions))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The best of so many links on a line whose loss grows faster than is assumed.
    fn best(limits: Limits, first: usize, links: usize) -> usize {
        let point = |level: usize| Point {
            level,
            bytes: 40_000.0 * 0.86_f64.powi(level as i32),
            loss: 0.003 * 1.35_f64.powi(level as i32 - 14),
        };
        let mut known = vec![point(first)];
        for nth in 1..links {
            known.extend(limits.next_level(&known, nth + 1 == links).map(point));
        }
        let best = known.iter().min_by_key(|link| limits.rank(link.bytes, link.loss));
        best.unwrap().level
    }

    #[test]
    fn a_few_links_find_the_coarsest_level_within_the_loss_from_either_side() {
        let limits = Limits {
            lose: 1.0 / 300.0,
            bytes: None,
        };
        for first in 6..24 {
            assert!((12..=14).contains(&best(limits, first, 3)), "from {first}");
            assert_eq!(best(limits, first, 6), 14, "from {first}");
        }
    }

    #[test]
    fn a_limit_on_the_bytes_outranks_the_loss() {
        for (bytes, level) in [(20_000.0, 14), (2_000.0, 20), (1.0, LEVELS - 1)] {
            assert_eq!(
                best(
                    Limits {
                        lose: 1.0 / 300.0,
                        bytes: Some(bytes)
                    },
                    11,
                    6
                ),
                level,
                "{bytes}"
            );
        }
    }
}
