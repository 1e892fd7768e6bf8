//! A table: how much finer or coarser than the format's factor each channel and frequency is stored.
//!
//! It is a smooth curve for each channel, over a frequency's distance from (0, 0). Eight digits give its height at eight
//! distances, so the whole table fits into the format's name: `kiihhfgj.jijhefjk.7bcbijjk`. Digit `g` leaves the factor as
//! it is, and four digits further double it.

use super::parse::{clipped, serialize_as_text};
use super::{BadFormat, Positions};
use std::fmt;
use std::str::FromStr;

/// The distances at which the digits apply. 256 is the side of a block; the last digit also applies beyond it.
const KNOTS: [u64; Table::KNOTS] = [0, 16, 32, 48, 80, 128, 192, 256];
pub(super) const RADIX: u32 = 36;
/// The digit that changes nothing.
const MIDDLE: u8 = 16;
const DIGITS_PER_OCTAVE: u8 = 4;

/// [`Table::ONE`] · 2^(n/16), rounded. Integers make every machine compute the same steps.
pub(super) const SIXTEENTHS: [u64; 16] = [
    65536, 68438, 71468, 74632, 77936, 81386, 84990, 88752, 92682, 96785, 101_070, 105_545, 110_218, 115_098,
    120_194, 125_515,
];

/// The digits of Y, Cb and Cr, and the factors for positions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Table(pub(super) [[u8; Table::KNOTS]; 3], Positions);

impl Table {
    /// Number of digits per channel.
    pub const KNOTS: usize = 8;
    /// Length of the persisted form, without positions.
    pub const BYTES: usize = 3 * Table::KNOTS;
    /// Changes no factor. A format without a table has this one.
    pub const FLAT: Table = Table([[MIDDLE; Table::KNOTS]; 3], Positions::EVEN);
    /// The base 2 logarithms of the smallest and the largest multiplier.
    pub const OCTAVES: [f64; 2] = [-4.0, 4.75];
    /// The result of [`Table::multiplier`] that changes nothing.
    pub(super) const ONE: u64 = 1 << 16;

    /// The table nearest to these base 2 logarithms of multipliers, given for one channel or for three.
    ///
    /// # Panics
    /// If there is no channel.
    pub fn nearest(octaves: &[[f64; Table::KNOTS]]) -> Table {
        let digit = |octave: f64| {
            let octave = octave.clamp(Table::OCTAVES[0], Table::OCTAVES[1]);
            (octave * f64::from(DIGITS_PER_OCTAVE) + f64::from(MIDDLE)).round() as u8
        };
        Table(
            [0, 1, 2].map(|channel: usize| octaves[channel % octaves.len()].map(digit)),
            Positions::EVEN,
        )
    }

    /// The share of each digit in the logarithm of a frequency's multiplier. The shares add up to 1.
    pub fn shares(block: u16, frequencies: (u16, u16)) -> [f64; Table::KNOTS] {
        let (knot, [lower, upper]) = between(block, frequencies);
        let mut shares = [0.0; Table::KNOTS];
        shares[knot] = lower as f64 / (lower + upper) as f64;
        shares[knot + 1] = 1.0 - shares[knot];
        shares
    }

    /// The table with these digits, channel by channel; `None` if one is 36 or more.
    pub fn from_bytes(bytes: [u8; Table::BYTES]) -> Option<Table> {
        let digits =
            std::array::from_fn(|channel| std::array::from_fn(|at| bytes[channel * Table::KNOTS + at]));
        let is_valid = bytes.iter().all(|&digit| u32::from(digit) < RADIX);
        is_valid.then_some(Table(digits, Positions::EVEN))
    }

    /// The digits, channel by channel.
    pub fn as_bytes(&self) -> &[u8] {
        self.0.as_flattened()
    }

    /// How much coarser each part of an image is stored.
    pub fn positions(self) -> Positions {
        self.1
    }

    /// The same digits with these factors for positions.
    pub fn with_positions(self, positions: Positions) -> Table {
        Table(self.0, positions)
    }

    /// The tables to try, given one whose digits and positions were found separately: the digits alone, and both together. In the
    /// second, the median region keeps its steps as far as the digits allow.
    pub fn variants(self) -> Vec<Table> {
        let positions = self.1;
        if positions == Positions::EVEN {
            return vec![self];
        }
        let mut sorted = positions.as_bytes().to_vec();
        sorted.sort_unstable();
        let lower = self
            .as_bytes()
            .iter()
            .copied()
            .fold(sorted[Positions::REGIONS / 2], u8::min);
        let mut digits = self.0.map(|channel| channel.map(|digit| digit - lower));
        // Positions leave the mean of a block alone, so it gets the step of the finest region.
        for channel in &mut digits {
            channel[0] = (channel[0] + DIGITS_PER_OCTAVE).min(RADIX as u8 - 1);
        }
        vec![self.with_positions(Positions::EVEN), Table(digits, positions)]
    }

    /// Whether the channels differ.
    pub fn is_by_channel(self) -> bool {
        self.0 != [self.0[0]; 3]
    }

    /// What the factor of a frequency is multiplied by, times [`Table::ONE`].
    pub(super) fn multiplier(self, channel: usize, block: u16, frequencies: (u16, u16)) -> u64 {
        let (knot, [lower, upper]) = between(block, frequencies);
        let digit = |at: usize| u64::from(self.0[channel][at]);
        let (sum, whole) = (digit(knot) * lower + digit(knot + 1) * upper, lower + upper);
        let sixteenths = (4 * sum + whole / 2) / whole;
        SIXTEENTHS[(sixteenths % 16) as usize] << (sixteenths / 16) >> (MIDDLE / DIGITS_PER_OCTAVE)
    }
}

/// The first of the two knots around a frequency, and the weights of both.
fn between(block: u16, (vertical, horizontal): (u16, u16)) -> (usize, [u64; 2]) {
    let squares = u64::from(vertical).pow(2) + u64::from(horizontal).pow(2);
    let distance = ((squares << 16).isqrt() / u64::from(block)).min(KNOTS[Table::KNOTS - 1]);
    let knot = KNOTS[1..].iter().take_while(|knot| **knot < distance).count();
    (knot, [KNOTS[knot + 1] - distance, distance - KNOTS[knot]])
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = |digits: &[u8; Table::KNOTS]| {
            String::from_iter(
                digits
                    .iter()
                    .filter_map(|&digit| char::from_digit(digit.into(), RADIX)),
            )
        };
        let channels = if self.is_by_channel() { 3 } else { 1 };
        let mut text = Vec::from_iter(self.0[..channels].iter().map(word)).join(".");
        if self.1 != Positions::EVEN {
            text += &format!("-p{}", self.1);
        }
        f.pad(&text)
    }
}

impl FromStr for Table {
    type Err = BadFormat;

    fn from_str(text: &str) -> Result<Table, BadFormat> {
        let (text, positions) = match text.split_once("-p") {
            Some((text, positions)) => (text, positions.parse()?),
            None => (text, Positions::EVEN),
        };
        let digits = |word: &str| {
            let digits = word.chars().map(|digit| Some(digit.to_digit(RADIX)? as u8));
            <[u8; Table::KNOTS]>::try_from(digits.collect::<Option<Vec<u8>>>()?).ok()
        };
        let words: Option<Vec<_>> = text.splitn(4, '.').map(digits).collect();
        match words.as_deref() {
            Some(&[all]) => Ok(Table([all; 3], positions)),
            Some(&[luma, blue, red]) => Ok(Table([luma, blue, red], positions)),
            _ => Err(BadFormat::Table { text: clipped(text) }),
        }
    }
}

serialize_as_text!(Table);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Format;

    #[test]
    fn multipliers_follow_the_curve_that_is_learned() {
        let octaves = [[-4.0, 4.75, 0.0, 1.0, -0.25, 2.5, 0.5, -1.0]];
        let table = Table::nearest(&octaves);
        assert_eq!(table.to_string(), "0zgkfqic");
        for block in [2, 7, 16, 256] {
            for cell in (0..block).flat_map(|i| (0..block).map(move |j| (i, j))) {
                let shares = Table::shares(block, cell).into_iter().zip(octaves[0]);
                let exact: f64 = shares.map(|(share, octave)| share * octave).sum();
                let found = (table.multiplier(2, block, cell) as f64 / Table::ONE as f64).log2();
                assert!(
                    (found - exact).abs() < 0.032,
                    "{block}, {cell:?}: {found}, {exact}"
                );
                assert_eq!(Table::FLAT.multiplier(0, block, cell), Table::ONE);
            }
        }
        let exact = |n: u8| (65536.0 * (f64::from(n) / 16.0).exp2()).round() as u64;
        assert!((0..16).map(exact).eq(SIXTEENTHS));
    }

    #[test]
    fn a_table_has_one_spelling_and_columns_serve_only_their_own() {
        let parse = |rest: &str| format!("1x1-b16-square-{rest}").parse::<Format>();
        let format = parse("k16-q50-z30-tkiihhfgj.jijhefjk.7bcbijjk").unwrap();
        let step = |channel, cell| format.quant().step(format.family(), channel, cell).factor;
        assert_eq!([step(0, (0, 0)), step(2, (0, 0)), step(1, (3, 4))], [100, 11, 35]);
        let json = serde_json::to_string(&format.quant()).unwrap();
        assert_eq!(serde_json::from_str(&json).ok(), Some(format.quant()));
        assert!(format.serves(format.prefix(9).unwrap()) && parse("k16-q1").unwrap().serves(format));
        for other in ["k16-q50-z30", "k16-q50-z30-tkiihhfgj"].map(|rest| parse(rest).unwrap()) {
            assert!(!format.serves(other) && !other.serves(format), "{other}");
        }
        assert!(!parse("k16-q1-tkiihhfgj").unwrap().serves(format));
        for rest in ["tgggggggg", "tKIIHHFGJ", "tkiihhfgj.kiihhfgj.kiihhfgj"] {
            let error = parse(&format!("k4-q5-{rest}"));
            assert!(matches!(error, Err(BadFormat::Spelling { .. })), "{rest}");
        }
        for rest in ["t", "tkiihhfg", "tkiihhfgj.kiihhfgj", "tkiihhfgé"] {
            assert!(
                matches!(parse(&format!("k4-q5-{rest}")), Err(BadFormat::Table { .. })),
                "{rest}"
            );
        }
    }
}
