//! With factors for positions, the values of a block are multiples of its multiplier. Only the quotients are stored.

use crate::{CodecError, Layout};
use imgcalc_shared::format::Quantisation;
use multiversion::multiversion;

/// Its methods take consecutive whole rings of an image, and the number of the first ring.
#[derive(Clone, Debug, Default)]
pub(crate) struct Multipliers {
    /// One for each block; empty without positions.
    pub(crate) of_blocks: Vec<u8>,
    /// Number of values in ring 0, which has no multipliers.
    means: usize,
}

impl Multipliers {
    pub(crate) fn new(layout: Layout, quant: Quantisation) -> Multipliers {
        if !quant.has_positions() {
            return Multipliers::default();
        }
        Multipliers {
            of_blocks: quant.table.positions().multipliers(layout.grid()),
            means: layout.values(1),
        }
    }

    /// Turns values into what is stored.
    pub(crate) fn remove(&self, ring: u16, values: &mut [i16]) -> Result<(), CodecError> {
        let are_multiples = self
            .planes(ring, values)
            .all(|plane| divide(plane, &self.of_blocks));
        are_multiples.then_some(()).ok_or(CodecError::Multiple)
    }

    /// The reverse of [`Multipliers::remove`].
    pub(crate) fn restore(&self, ring: u16, values: &mut [i16]) {
        for plane in self.planes(ring, values) {
            for (value, &multiplier) in plane.iter_mut().zip(&self.of_blocks) {
                *value = value.wrapping_mul(multiplier.into());
            }
        }
    }

    fn planes<'v>(&self, ring: u16, values: &'v mut [i16]) -> impl Iterator<Item = &'v mut [i16]> {
        let skipped = match ring {
            _ if self.of_blocks.is_empty() => values.len(),
            0 => self.means,
            _ => 0,
        };
        values[skipped..].chunks_mut(self.of_blocks.len().max(1))
    }
}

/// Returns whether nothing remains.
#[multiversion(targets("x86_64+avx2"))]
fn divide(plane: &mut [i16], multipliers: &[u8]) -> bool {
    let mut remainders = 0;
    for (value, &multiplier) in plane.iter_mut().zip(multipliers) {
        let quotient = crate::round::nearest(f32::from(*value) / f32::from(multiplier));
        remainders |= i32::from(*value) - quotient * i32::from(multiplier);
        *value = quotient as i16;
    }
    remainders == 0
}
