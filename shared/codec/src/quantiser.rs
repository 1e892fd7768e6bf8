//! Division of many values at a time, and the persisted form of a [`Quantisation`].
//!
//! ```text
//! u16 factor                        if it is the same for all coefficients and there is nothing else to say
//!
//! u16 0                             otherwise; 65,535 with a table, and 65,534 with positions too
//! 3 × u16 factors of Y, Cb and Cr
//! u16 growth, u16 dead zone
//! 3 × u16 limits of Y, Cb and Cr
//! 24 × u8 digits                    if there is a table
//! 25 × u8 digits                    if it has positions
//! ```

use super::Layout;
use super::sealed::{BadBytes, Fields, Magic};
use crate::multipliers::Multipliers;
use crate::round::nearest;
use imgcalc_shared::format::{Positions, Quantisation, Step, Table};
use multiversion::multiversion;

/// Number of bytes that follow the 0 in the long form.
pub(crate) const EXTENSION_BYTES: usize = 16;
/// Takes the place of the 0 if a table follows the long form.
const WITH_TABLE: u16 = u16::MAX;
const WITH_POSITIONS: u16 = u16::MAX - 1;

/// Turns runs of rounded coefficients into stored values.
#[derive(Clone, Debug)]
pub(crate) struct Quantiser {
    layout: Layout,
    quant: Quantisation,
    multipliers: Multipliers,
    /// For each ring and channel, the steps of its cells; a single one if all are equal.
    steps: Vec<Vec<Step>>,
}

impl Quantiser {
    /// All factors must be at least 1.
    pub(crate) fn new(layout: Layout, keep: u16, quant: Quantisation) -> Quantiser {
        let family = layout.family();
        let cells = match quant.division() {
            Quantisation::NONE => 0,
            Quantisation {
                growth: 0,
                dead_zone: 0,
                table: Table::FLAT,
                ..
            } => 1,
            _ => usize::MAX,
        };
        let steps = |(ring, channel): (u16, u16)| {
            family
                .cells(ring)
                .take(cells)
                .map(|cell| quant.step(family, channel.into(), cell))
                .collect()
        };
        Quantiser {
            layout,
            quant,
            multipliers: Multipliers::new(layout, quant),
            steps: layout.runs(keep).map(steps).collect(),
        }
    }

    /// Whether it leaves all values as they are.
    pub(crate) fn is_idle(&self) -> bool {
        self.quant == Quantisation::NONE
    }

    /// Quantises one anti-diagonal of one channel, for any number of images, one after the other.
    pub(crate) fn apply(&self, diagonal: u16, channel: u16, values: &mut [i16]) {
        if diagonal >= self.quant.limits[usize::from(channel)] {
            return values.fill(0);
        }
        let steps = &self.steps[usize::from(diagonal * self.layout.channels() + channel)];
        let has_multipliers = diagonal > 0 && self.quant.has_positions();
        if steps.len() == 1 && !has_multipliers {
            return divide(values, steps[0]);
        }
        let family = self.layout.family();
        // In a mirrored shape, the mean of a block is in a later ring.
        let (ring, nth) = family.ring_of(family.frequencies((0, 0)));
        for (values, (cell, &step)) in values
            .chunks_mut(self.layout.blocks())
            .zip(steps.iter().enumerate().cycle())
        {
            if has_multipliers {
                let dead_zone = if (diagonal, cell) == (ring, nth.into()) {
                    0
                } else {
                    self.quant.dead_zone
                };
                divide_to_multiples(values, step.factor, dead_zone, &self.multipliers.of_blocks);
            } else {
                divide(values, step);
            }
        }
    }

    /// Quantises all values of one image.
    pub(crate) fn apply_to_image(&self, values: &mut [i16]) {
        for (ring, channel) in self.layout.runs(u16::MAX).take(self.steps.len()) {
            self.apply(
                ring,
                channel,
                &mut values[self.layout.run_start(ring, channel)..][..self.layout.run_values(ring)],
            );
        }
    }
}

/// The AVX2 version divides eight values at a time.
#[multiversion(targets("x86_64+avx2"))]
fn divide(values: &mut [i16], step: Step) {
    // Divides integers below 2¹⁶. The extra ½ in the numerator never lifts a quotient to the next integer, and it is
    // larger than the rounding errors of `inverse` and the product.
    let (offset, inverse) = (f32::from(step.offset) + 0.5, 1.0 / f32::from(step.factor));
    for value in values {
        let magnitude = f32::from(value.unsigned_abs());
        let quotient = nearest((magnitude + offset) * inverse - 0.5);
        *value = (if *value < 0 { -quotient } else { quotient }) as i16;
    }
}

/// See [`Quantisation::has_positions`]. The floats are exact enough for the same reason as in [`divide`].
#[multiversion(targets("x86_64+avx2"))]
fn divide_to_multiples(values: &mut [i16], factor: u16, dead_zone: u16, multipliers: &[u8]) {
    for (value, &multiplier) in values.iter_mut().zip(multipliers) {
        let step = i32::from(factor) * i32::from(multiplier);
        let numerator = i32::from(*value).abs() + step * (100 - i32::from(dead_zone)) / 200;
        let magnitude = nearest((numerator as f32 + 0.5) / step as f32 - 0.5) * i32::from(multiplier);
        *value = (if *value < 0 { -magnitude } else { magnitude }) as i16;
    }
}

/// The first field of the long form.
fn marker(quant: Quantisation) -> u16 {
    if quant.has_positions() {
        WITH_POSITIONS
    } else if quant.has_table() {
        WITH_TABLE
    } else {
        0
    }
}

/// The persisted form.
pub(crate) fn to_bytes(quant: Quantisation) -> Vec<u8> {
    let fields = match quant.is_plain() {
        true => vec![quant.factor()],
        false => [
            &[marker(quant)][..],
            &quant.factors[..],
            &[quant.growth, quant.dead_zone][..],
            &quant.limits[..],
        ]
        .concat(),
    };
    let table = quant
        .table
        .as_bytes()
        .iter()
        .copied()
        .filter(|_| quant.has_table());
    fields
        .into_iter()
        .flat_map(u16::to_le_bytes)
        .chain(table)
        .chain(
            quant
                .table
                .positions()
                .as_bytes()
                .iter()
                .copied()
                .filter(|_| quant.has_positions()),
        )
        .collect()
}

impl Magic {
    /// The head of an object with this quantisation. A table needs version 2, and positions need version 3.
    pub(crate) fn holding(self, quant: Quantisation) -> Vec<u8> {
        let version = 1 + u16::from(quant.has_table()) + u16::from(quant.has_positions());
        Magic { version, ..self }.to_bytes()
    }
}

impl Fields<'_> {
    /// Takes a quantisation in any form. Its values are checked when it becomes part of a format.
    pub fn quantisation(&mut self) -> Result<Quantisation, BadBytes> {
        let factor = self.u16()?;
        if factor > 0 && factor < WITH_POSITIONS {
            return Ok(Quantisation::by(factor));
        }
        let mut quant = Quantisation {
            factors: [self.u16()?, self.u16()?, self.u16()?],
            growth: self.u16()?,
            dead_zone: self.u16()?,
            limits: [self.u16()?, self.u16()?, self.u16()?],
            table: match factor {
                WITH_TABLE | WITH_POSITIONS => Table::from_bytes(self.array()?).ok_or(BadBytes::Table)?,
                _ => Table::FLAT,
            },
        };
        if factor == WITH_POSITIONS {
            quant.table = quant
                .table
                .with_positions(Positions::from_bytes(self.array()?).ok_or(BadBytes::Table)?);
        }
        // The length of a header must follow from its contents.
        match quant.is_plain() || marker(quant) != factor {
            true => Err(BadBytes::Length),
            false => Ok(quant),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::quantise;
    use super::*;

    #[test]
    fn many_values_are_divided_like_single_ones() {
        let family = "1x1-b8".parse().unwrap();
        for quant in (1..=64).chain([99, 100, 127, 128, 255, 1000, 1001, 4095, 4096]) {
            let all: Vec<i16> = (i16::MIN..=i16::MAX).collect();
            let mut divided = all.clone();
            divide(&mut divided, Quantisation::by(quant).step(family, 0, (0, 0)));
            for (&value, &divided) in all.iter().zip(&divided) {
                assert_eq!(divided, quantise(value, quant), "{value} / {quant}");
            }
        }
    }
}
