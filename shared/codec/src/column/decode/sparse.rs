//! Decodes a prefix to the entries of each image. Few zeros reach memory, and most are never written at all.

use super::super::coded::ImageBuffers;
use super::super::{ColumnError, Footer};
use super::VerifiedChunk;
use crate::coding::{CodingError, Lists, NonzeroBuffers, PIECE_VALUES, RunDecoder, Workspace};
use crate::sparse::{Entries, Packing};
use crate::{Layout, Quantiser};
use imgcalc_shared::format::Quantisation;
use multiversion::multiversion;
use wide::{CmpEq, i8x16, i16x16};

/// Minimum number of values that are decoded at a time.
const PIECE_MIN: usize = 1 << 13;
/// Number of values that are tested for zero at a time.
const GROUP: usize = 64;

/// Buffers for [`Footer::sparse`], reusable for the next object.
#[derive(Debug, Default)]
pub struct SparseDecoding {
    lists: Lists,
    nonzero: NonzeroBuffers,
    workspace: Workspace,
    pub(in crate::column) image: ImageBuffers,
    piece: Vec<i16>,
    found: Vec<u32>,
}

impl Footer {
    /// Replaces the [entries](crate::sparse) with those of all images for this keep and factor.
    ///
    /// `prefix` is the range returned by [`Footer::prefix`], or a longer prefix of the same object.
    pub fn sparse(
        &self,
        prefix: &[u8],
        keep: u16,
        quant: Quantisation,
        entries: &mut Entries,
        buffers: &mut SparseDecoding,
    ) -> Result<(), ColumnError> {
        if let Some(coded) = self.coded_images(prefix, keep, quant)? {
            return entries.refill(self.header.images as usize, |image, entries| {
                coded.entries(prefix, image, entries, buffers)
            });
        }
        let (layout, quantiser) = (self.layout, self.quantiser(keep, quant)?);
        let (division, chunks) = (
            (quant != self.header.quant || quant.has_positions()).then_some(&quantiser),
            self.verified(prefix, keep)?,
        );
        entries.reset(self.header.images as usize, chunks.len());
        for (run, chunk) in chunks.iter().enumerate() {
            buffers.lists.clear();
            buffers
                .decode(chunk, layout, division)
                .map_err(|error| chunk.damaged(error))?;
            let start = layout.run_start(chunk.diagonal, chunk.channel);
            let positions = start as u32..(start + chunk.run_values) as u32;
            entries.add(run, positions, &mut buffers.lists, Packing::new(layout, keep));
        }
        Ok(())
    }
}

impl SparseDecoding {
    fn decode(
        &mut self,
        chunk: &VerifiedChunk,
        layout: Layout,
        division: Option<&Quantiser>,
    ) -> Result<(), CodingError> {
        if division.is_none() && self.nonzero.decode(chunk.bytes, chunk.values, &mut self.lists)? {
            return Ok(());
        }
        let mut decoder = RunDecoder::open(chunk.bytes, layout.shape(), chunk.values, &mut self.workspace)?;
        // Differences need whole planes, and dividing needs whole runs.
        let whole = if division.is_some() {
            chunk.run_values
        } else {
            layout.blocks()
        };
        let unit = whole * (PIECE_VALUES >> whole.trailing_zeros()).max(1);
        let length = PIECE_MIN.next_multiple_of(unit).min(chunk.values);
        self.piece.resize((length + GROUP).max(self.piece.len()), 0);
        self.found.resize(self.piece.len(), 0);
        self.lists.add(|lists| {
            for start in (0..chunk.values).step_by(length.max(1)) {
                let length = length.min(chunk.values - start);
                decoder.read(&mut self.piece[..length])?;
                if let Some(quantiser) = division {
                    chunk.finish(quantiser, &mut self.piece[..length]);
                }
                if is_dense(&self.piece[..length]) {
                    lists.indices.extend(start as u32..(start + length) as u32);
                    lists.values.extend(&self.piece[..length]);
                    continue;
                }
                let count = find(&self.piece, length, &mut self.found);
                let (piece, found) = (&self.piece[..], &self.found[..count]);
                lists.indices.extend(found.iter().map(|at| start as u32 + at));
                lists.values.extend(found.iter().map(|&at| piece[at as usize]));
            }
            decoder.finish()
        })
    }
}

/// Whether so few values are zero, as among the means of blocks, that leaving them out would take longer than passing them on.
#[multiversion(targets("x86_64+avx2"))]
fn is_dense(values: &[i16]) -> bool {
    let zeros: u32 = values.iter().map(|&value| u32::from(value == 0)).sum();
    zeros as usize <= values.len() / 4
}

/// Lists the indices of the values that are not zero among the first `length`, and returns their number. Both slices are at least
/// [`GROUP`] longer than that.
#[multiversion(targets("x86_64+avx2+bmi1+bmi2+popcnt"))]
fn find(piece: &[i16], length: usize, found: &mut [u32]) -> usize {
    let (groups, mut count) = (piece[..length.next_multiple_of(GROUP)].as_chunks::<GROUP>().0, 0);
    for (number, group) in groups.iter().enumerate() {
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
    count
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
