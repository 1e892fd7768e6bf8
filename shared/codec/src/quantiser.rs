//! Division of many values at a time, and the persisted form of a [`Quantisation`].
//!
//! ```text
//! u16 factor                        if it is the same for all coefficients and there is nothing else to say
//!
//! u16 0, or 65,535 with a table     otherwise
//! 3 × u16 factors of Y, Cb and Cr
//! u16 growth, u16 dead zone
//! 3 × u16 limits of Y, Cb and Cr
//! 24 × u8 digits                    if there is a table
//! ```

use super::Layout;
use super::sealed::{BadBytes, Fields, Magic};
use imgcalc_shared::format::{Quantisation, Step, Table};
use multiversion::multiversion;

/// Number of bytes that follow the 0 in the long form.
pub(crate) const EXTENSION_BYTES: usize = 16;
/// Takes the place of the 0 if a table follows the long form.
const WITH_TABLE: u16 = u16::MAX;

/// Turns runs of rounded coefficients into stored values.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Quantiser {
    layout: Layout,
    quant: Quantisation,
}

impl Quantiser {
    /// All factors must be at least 1.
    pub(crate) fn new(layout: Layout, quant: Quantisation) -> Quantiser {
        Quantiser { layout, quant }
    }

    /// Quantises one anti-diagonal of one channel, for any number of images, one after the other.
    pub(crate) fn apply(self, diagonal: u16, channel: u16, values: &mut [i16]) {
        let (family, channel) = (self.layout.family(), usize::from(channel));
        if diagonal >= self.quant.limits[channel] {
            return values.fill(0);
        }
        if self.quant.division() == Quantisation::NONE {
            return;
        }
        let step = |cell| self.quant.step(family, channel, cell);
        if (self.quant.growth, self.quant.dead_zone) == (0, 0) && !self.quant.has_table() {
            return divide(values, step((0, 0)));
        }
        let steps: Vec<Step> = family.cells(diagonal).map(step).collect();
        for (values, &step) in values.chunks_mut(self.layout.blocks()).zip(steps.iter().cycle()) {
            divide(values, step);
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
        let quotient = ((magnitude + offset) * inverse) as i32;
        *value = (if *value < 0 { -quotient } else { quotient }) as i16;
    }
}

/// The persisted form.
pub(crate) fn to_bytes(quant: Quantisation) -> Vec<u8> {
    let fields = match quant.is_plain() {
        true => vec![quant.factor()],
        false => [
            &[if quant.has_table() { WITH_TABLE } else { 0 }][..],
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
        .collect()
}

impl Magic {
    /// The head of an object with this quantisation. Only a table needs version 2.
    pub(crate) fn holding(self, quant: Quantisation) -> Vec<u8> {
        let version = if quant.has_table() { 2 } else { 1 };
        Magic { version, ..self }.to_bytes()
    }
}

impl Fields<'_> {
    /// Takes a quantisation in any form. Its values are checked when it becomes part of a format.
    pub fn quantisation(&mut self) -> Result<Quantisation, BadBytes> {
        let factor = self.u16()?;
        if factor > 0 && factor != WITH_TABLE {
            return Ok(Quantisation::by(factor));
        }
        let quant = Quantisation {
            factors: [self.u16()?, self.u16()?, self.u16()?],
            growth: self.u16()?,
            dead_zone: self.u16()?,
            limits: [self.u16()?, self.u16()?, self.u16()?],
            table: match factor {
                WITH_TABLE => Table::from_bytes(self.array()?).ok_or(BadBytes::Table)?,
                _ => Table::FLAT,
            },
        };
        // The length of a header must follow from its contents.
        match quant.is_plain() || quant.has_table() != (factor == WITH_TABLE) {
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
