//! Images as their values that are not zero. An image that is stored in 2 KB has about 3,000 of them among 150,000, so this is the
//! form in which a loader shuffles images, hands them to a GPU, or turns them into pictures.
//!
//! ```text
//! entry, 32 bits, from the top    value (signed) │ channel │ row of blocks │ column of blocks │ i │ j
//! ```
//!
//! Each field of the position is as wide as its range needs, and the value takes the rest. A value that does not fit is the sum of
//! several entries with the same position. The entries of an image are in no particular order.

mod axis;
mod render;
mod view;

pub use render::{Canvas, Renderer};
pub use view::{Span, View};

use crate::Layout;

/// The widths of the fields of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Packing {
    /// Bits of j, i, the column of blocks, the row of blocks and the channel, in this order.
    pub bits: [u32; 5],
}

impl Packing {
    /// The packing for images of this layout and keep.
    pub fn new(layout: Layout, keep: u16) -> Packing {
        let (side, grid) = (u32::from(keep.min(layout.family().block)), layout.grid());
        let counts = [side, side, grid.width, grid.height, layout.channels().into()];
        Packing {
            bits: counts.map(|count| count.next_power_of_two().ilog2()),
        }
    }

    /// Number of bits below the value. It is at most 28, because a plane has at most 4,096 values a side.
    pub fn position_bits(self) -> u32 {
        self.bits.iter().sum()
    }

    /// The entry of a zero at this position, whose fields are in the order of [`Packing::bits`].
    pub(crate) fn position(self, fields: [u32; 5]) -> u32 {
        self.bits
            .iter()
            .zip(fields)
            .rev()
            .fold(0, |above, (bits, field)| above << bits | field)
    }

    /// The position and the value of an entry.
    #[inline(always)]
    pub fn unpack(self, entry: u32) -> ([usize; 5], i32) {
        let (mut fields, mut rest) = ([0; 5], entry.cast_signed());
        for (field, bits) in fields.iter_mut().zip(self.bits) {
            *field = (rest & ((1 << bits) - 1)) as usize;
            rest >>= bits;
        }
        (fields, rest)
    }
}

/// Appends the entries of one value. `shift` is [`Packing::position_bits`].
#[inline(always)]
pub(crate) fn push(entries: &mut Vec<u32>, position: u32, value: i16, shift: u32) {
    let (mut rest, most) = (i32::from(value), i32::MAX >> shift);
    while rest.abs() > most {
        let part = most * rest.signum();
        entries.push((part << shift).cast_unsigned() | position);
        rest -= part;
    }
    entries.push((rest << shift).cast_unsigned() | position);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_entries_of_any_value_add_up_to_it() {
        let size = imgcalc_shared::format::Size {
            height: 4092,
            width: 4092,
        };
        let packing = Packing::new(Layout::new("1x1-b12".parse().unwrap(), size, 3).unwrap(), 12);
        let fields = [11, 0, 340, 257, 2];
        for value in [i16::MIN, -8, -7, -1, 1, 7, 8, i16::MAX] {
            let mut entries = Vec::new();
            push(
                &mut entries,
                packing.position(fields),
                value,
                packing.position_bits(),
            );
            let unpacked = entries.iter().map(|&entry| packing.unpack(entry));
            assert!(
                unpacked
                    .clone()
                    .all(|(position, _)| position == fields.map(|field| field as usize))
            );
            assert_eq!(unpacked.map(|(_, value)| value).sum::<i32>(), i32::from(value));
        }
    }
}
