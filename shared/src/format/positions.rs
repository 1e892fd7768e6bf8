//! Factors for positions: how much coarser each part of an image is stored.
//!
//! Five rows of five digits cover the image. Digit `0` changes nothing, and four digits further double the step. So
//! `88888.84448.84048.84448.88888` stores the centre four times as finely as the border.

use super::parse::clipped;
use super::table::{RADIX, SIXTEENTHS};
use super::{BadFormat, Size, Table};
use std::fmt;
use std::str::FromStr;

/// It stands for a multiplier of 64.
const DIGIT_MAX: u8 = 24;
/// No region is given more than this many times the step of another: a rare image may have its object there.
const CONTRAST_MAX: f64 = 8.0;

/// A digit for each region of an image, row by row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Positions([u8; Positions::REGIONS]);

impl Positions {
    /// Number of regions along each side.
    pub const SIDE: usize = 5;
    /// Number of digits.
    pub const REGIONS: usize = Positions::SIDE * Positions::SIDE;
    /// Changes no step.
    pub const EVEN: Positions = Positions([0; Positions::REGIONS]);

    /// The positions with which every region does the same harm, given its squared response to an error. They are even if all
    /// respond about alike.
    pub fn following(sensitivities: [f64; Positions::REGIONS]) -> Positions {
        let largest = sensitivities.into_iter().fold(0.0, f64::max);
        if sensitivities.iter().all(|own| 2.0 * own >= largest)
            || sensitivities.iter().any(|own| own.is_nan())
        {
            return Positions::EVEN;
        }
        // Multipliers are integers. They start from 2, so that the next one is not twice as large.
        Positions(
            sensitivities
                .map(|own| (4.0 * (2.0 * (largest / own).sqrt().min(CONTRAST_MAX)).log2()).round() as u8),
        )
    }

    /// Whether a grid has a block in every region.
    pub fn suit(grid: Size) -> bool {
        grid.height.min(grid.width) as usize >= Positions::SIDE
    }

    /// `None` if a digit is above 24.
    pub fn from_bytes(digits: [u8; Positions::REGIONS]) -> Option<Positions> {
        digits
            .iter()
            .all(|&digit| digit <= DIGIT_MAX)
            .then_some(Positions(digits))
    }

    /// The digits, row by row.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The multiplier of each block of a grid, row by row: 1 to 64.
    pub fn multipliers(self, grid: Size) -> Vec<u8> {
        let multiplier = |corners: [(usize, u64); 4]| {
            let sum: u64 = corners
                .iter()
                .map(|&(region, weight)| u64::from(self.0[region]) * weight)
                .sum();
            let sixteenths = (4 * sum + whole(grid) / 2) / whole(grid);
            (((SIXTEENTHS[(sixteenths % 16) as usize] << (sixteenths / 16)) + Table::ONE / 2) / Table::ONE)
                as u8
        };
        corners(grid).map(multiplier).collect()
    }

    /// The share that a region has in the logarithm of each block's multiplier.
    pub fn shares(region: usize, grid: Size) -> Vec<f64> {
        let weight = |corners: [(usize, u64); 4]| {
            corners
                .iter()
                .find(|corner| corner.0 == region)
                .map_or(0, |corner| corner.1)
        };
        corners(grid)
            .map(|corners| weight(corners) as f64 / whole(grid) as f64)
            .collect()
    }
}

/// The sum of the weights of a block's corners.
fn whole(grid: Size) -> u64 {
    4 * u64::from(grid.height) * u64::from(grid.width)
}

/// For each block, the four regions whose centres surround it, with their weights.
fn corners(grid: Size) -> impl Iterator<Item = [(usize, u64); 4]> {
    (0..grid.height * grid.width).map(move |block| {
        let rows = around(block / grid.width, grid.height);
        let columns = around(block % grid.width, grid.width);
        std::array::from_fn(|corner| {
            let (row, down) = rows[corner / 2];
            let (column, across) = columns[corner % 2];
            (row * Positions::SIDE + column, down * across)
        })
    })
}

fn around(block: u32, blocks: u32) -> [(usize, u64); 2] {
    let regions = Positions::SIDE as u32;
    let apart = 2 * blocks;
    let place = ((2 * block + 1) * regions)
        .saturating_sub(blocks)
        .min((regions - 1) * apart);
    let first = (place / apart).min(regions - 2);
    let beyond = place - first * apart;
    [
        (first as usize, (apart - beyond).into()),
        (first as usize + 1, beyond.into()),
    ]
}

impl fmt::Display for Positions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = |row: &[u8]| {
            String::from_iter(
                row.iter()
                    .filter_map(|&digit| char::from_digit(digit.into(), RADIX)),
            )
        };
        f.pad(&Vec::from_iter(self.0.chunks(Positions::SIDE).map(word)).join("."))
    }
}

impl FromStr for Positions {
    type Err = BadFormat;

    fn from_str(text: &str) -> Result<Positions, BadFormat> {
        let digits: Option<Vec<u8>> = text
            .split('.')
            .flat_map(str::chars)
            .map(|digit| Some(digit.to_digit(RADIX)? as u8))
            .collect();
        let positions = digits.and_then(|digits| Positions::from_bytes(digits.try_into().ok()?));
        positions.ok_or_else(|| BadFormat::Positions { text: clipped(text) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Format;

    const START: &str = "1x1-b8-k8-q9-tgggggggg";
    const CENTRED: &str = "88888.84448.84048.84448.88888";

    #[test]
    fn multipliers_follow_the_digits_on_any_grid() {
        let across = |width| {
            CENTRED
                .parse::<Positions>()
                .unwrap()
                .multipliers(Size { height: 1, width })
        };
        assert_eq!(across(1), [1]);
        assert_eq!(across(5), [4, 2, 1, 2, 4]);
        assert_eq!(across(10), [4, 3, 2, 2, 1, 1, 2, 2, 3, 4]);
    }

    #[test]
    fn positions_are_part_of_the_name_and_of_the_columns() {
        let name = format!("{START}-p{CENTRED}");
        let format: Format = name.parse().unwrap();
        assert_eq!(format.to_string(), name);
        let flat: Format = "1x1-b8-k8-q9".parse().unwrap();
        assert!(!format.serves(flat) && !flat.serves(format) && format.serves(format.prefix(3).unwrap()));
        for wrong in [
            "",
            &CENTRED[1..],
            &CENTRED.replace('0', "p"),
            &CENTRED.replace('0', "é"),
        ] {
            assert!(
                matches!(
                    format!("{START}-p{wrong}").parse::<Format>(),
                    Err(BadFormat::Positions { .. })
                ),
                "{wrong}"
            );
        }
    }

    #[test]
    fn a_region_that_is_sixteen_times_as_sensitive_gets_a_quarter_of_the_step() {
        let mut sensitivities = [1.0; Positions::REGIONS];
        assert_eq!(Positions::following(sensitivities), Positions::EVEN);
        assert_eq!(Positions::following([0.0; Positions::REGIONS]), Positions::EVEN);
        sensitivities[1] = 16.0;
        let multipliers = Positions::following(sensitivities).multipliers(Size { height: 5, width: 5 });
        assert_eq!(multipliers[..3], [8, 2, 8]);
    }
}
