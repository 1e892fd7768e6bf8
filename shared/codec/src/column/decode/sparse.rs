//! Decodes a prefix to the entries of each image. A few values at a time pass through the cache, so the zeros never reach memory.

use super::super::{ColumnError, Footer};
use crate::coding::{Coding, PIECE_VALUES, RunDecoder, Workspace};
use crate::sparse::{Packing, push};
use imgcalc_shared::format::Quantisation;
use multiversion::multiversion;
use std::ops::Range;
use wide::{CmpEq, i8x16, i16x16};

/// Minimum number of values that are decoded at a time.
const PIECE_MIN: usize = 1 << 13;
/// Number of values that are tested for zero at a time.
const GROUP: usize = 64;

impl Footer {
    /// Replaces `images` with the [entries](crate::sparse) of all images for this keep and factor. Their memory is used again.
    ///
    /// `prefix` is the range returned by [`Footer::prefix`], or a longer prefix of the same object.
    pub fn sparse(
        &self,
        prefix: &[u8],
        keep: u16,
        quant: Quantisation,
        images: &mut Vec<Vec<u32>>,
    ) -> Result<(), ColumnError> {
        let (layout, quantiser) = (self.layout, self.quantiser(keep, quant)?);
        let chunks = self.verified(prefix, keep)?;
        let (packing, grid, count) = (
            Packing::new(layout, keep),
            layout.grid(),
            self.header.images as usize,
        );
        // An entry takes about five bits in a column.
        let usual = (2 * prefix.len() / count).min(layout.values(keep));
        images.iter_mut().for_each(Vec::clear);
        images.resize_with(count, || Vec::with_capacity(usual));
        let mut found = Vec::new();
        let (mut workspace, mut piece, mut positions) = (Workspace::default(), Vec::new(), Vec::new());
        let is_divided = quant == self.header.quant;
        for chunk in chunks {
            let mut decoder = RunDecoder::open(chunk.bytes, layout.shape(), chunk.values, &mut workspace)
                .map_err(|error| chunk.damaged(error))?;
            if Coding::of(chunk.bytes).is_ok_and(|(coding, _)| coding == Coding::Zeros) {
                continue;
            }
            positions.clear();
            for (i, j) in layout.family().cells(chunk.diagonal) {
                for row in 0..grid.height {
                    let position =
                        |column| packing.position([j.into(), i.into(), column, row, chunk.channel.into()]);
                    positions.extend((0..grid.width).map(position));
                }
            }
            // Differences need whole planes, and dividing needs whole runs.
            let whole = if is_divided {
                layout.blocks()
            } else {
                chunk.run_values
            };
            let unit = whole * (PIECE_VALUES >> whole.trailing_zeros()).max(1);
            let length = PIECE_MIN.next_multiple_of(unit).min(chunk.values);
            piece.resize((length + GROUP).max(piece.len()), 0);
            found.resize((chunk.run_values + GROUP).max(found.len()), 0);
            for start in (0..chunk.values).step_by(length.max(1)) {
                let values = &mut piece[..length.min(chunk.values - start)];
                decoder.read(values).map_err(|error| chunk.damaged(error))?;
                if !is_divided {
                    quantiser.apply(chunk.diagonal, chunk.channel, values);
                }
                let range = start..start + values.len();
                collect(
                    &piece,
                    range,
                    &positions,
                    packing.position_bits(),
                    &mut found,
                    images,
                );
            }
            decoder.finish().map_err(|error| chunk.damaged(error))?;
        }
        Ok(())
    }
}

/// Appends the values of a piece that are not zero to their images. The piece holds this range of its chunk, and then at least
/// [`GROUP`] other numbers. `positions` are those of one image's run, and `found` has room for as many and a group more.
#[multiversion(targets("x86_64+avx2+bmi1+bmi2+popcnt"))]
fn collect(
    piece: &[i16],
    range: Range<usize>,
    positions: &[u32],
    shift: u32,
    found: &mut [u32],
    images: &mut [Vec<u32>],
) {
    let (mut image, mut within, mut done) = (range.start / positions.len(), range.start % positions.len(), 0);
    let most = i16::try_from(i32::MAX >> shift)
        .unwrap_or(i16::MAX)
        .cast_unsigned();
    while done < range.len() {
        let length = (range.len() - done).min(positions.len() - within);
        let (run, positions, entries) = (
            &piece[done..],
            &positions[within..within + length],
            &mut images[image],
        );
        let mut count = 0;
        for (number, group) in run[..length.next_multiple_of(GROUP)]
            .as_chunks::<GROUP>()
            .0
            .iter()
            .enumerate()
        {
            let first = number * GROUP;
            let mut marks = marks(group) & (u64::MAX >> GROUP.saturating_sub(length - first));
            // A fixed number at a time, whether or not there are as many, because the processor cannot predict their number.
            let mut next = count;
            count += marks.count_ones() as usize;
            while next < count {
                for place in &mut found[next..next + 8] {
                    *place = first as u32 + marks.trailing_zeros();
                    marks &= marks.wrapping_sub(1);
                }
                next += 8;
            }
        }
        let (run, found, before, mut largest) = (&run[..length], &found[..count], entries.len(), 0);
        entries.extend(found.iter().map(|&at| {
            let value = run[at as usize];
            largest |= value.unsigned_abs();
            (i32::from(value) << shift).cast_unsigned() | positions[at as usize]
        }));
        if largest > most {
            entries.truncate(before);
            found
                .iter()
                .for_each(|&at| push(entries, positions[at as usize], run[at as usize], shift));
        }
        (image, within, done) = (image + 1, 0, done + length);
    }
}

/// One bit for each value that is not zero.
#[inline(always)]
fn marks(group: &[i16; GROUP]) -> u64 {
    let mut zeros = 0;
    for (number, &part) in group.as_chunks::<16>().0.iter().enumerate() {
        let bytes = i8x16::from_i16x16_saturate(i16x16::from(part));
        zeros |= u64::from(bytes.cmp_eq(i8x16::ZERO).move_mask() as u16) << (16 * number);
    }
    !zeros
}
