//! Fast conversion from the values of one image to the planes that a net sees.
//!
//! In a run, values of neighbouring blocks are adjacent; in a plane, values of neighbouring frequencies are.
//! The conversion therefore takes one value from each of several runs and writes them side by side (see
//! `tuples`). With many blocks, each step processes the values j … j + 7 of row i in all blocks; with
//! few blocks, all coefficients of eight anti-diagonals.

use super::Layout;
use super::tuples::{TUPLE, one_by_one, side_by_side};
use imgcalc_shared::format::Family;
use multiversion::multiversion;

/// With this many blocks or more, one coefficient has enough values across all blocks to make processing
/// row by row worthwhile.
const MANY_BLOCKS: usize = 32;

/// Destination of the values of every run in the planes of an image.
#[derive(Clone, Debug)]
pub(crate) struct Places {
    family: Family,
    /// Whether the blocks are few and their rings are anti-diagonals of at least [`TUPLE`] rows.
    is_by_diagonals: bool,
    block: usize,
    keep: usize,
    channels: usize,
    blocks: usize,
    /// Rows and columns that a block takes up in a plane.
    side: usize,
    /// Number of columns in a plane, and its total number of values.
    width: usize,
    plane: usize,
    /// Position of coefficient (0, 0) of each block. With few blocks, the positions of the fictitious
    /// coefficients (i, −i) follow; adding the index of an anti-diagonal gives the position of its
    /// coefficient in row i.
    places: Vec<u32>,
    /// Used in place of runs that are not kept.
    zeros: Vec<i16>,
}

impl Places {
    /// The keep must be valid for the layout.
    pub(crate) fn new(layout: Layout, keep: u16) -> Places {
        let block = usize::from(layout.family().block);
        let side = usize::from(keep).min(block);
        let (across, blocks) = (layout.grid().width as usize, layout.blocks());
        let width = layout.plane(keep).width as usize;
        let family = layout.family();
        let is_by_diagonals = blocks < MANY_BLOCKS && block >= TUPLE && family.shape.strides().is_none();
        let rows = if is_by_diagonals { side } else { 1 };
        let mut places = Vec::with_capacity(rows * blocks);
        for i in 0..rows {
            for u in 0..layout.grid().height as usize {
                let first = (u * side * width + i * (width - 1)) as u32;
                places.extend((0..across as u32).map(|v| first + v * side as u32));
            }
        }
        Places {
            family,
            is_by_diagonals,
            block,
            keep: keep.into(),
            channels: layout.channels().into(),
            blocks,
            side,
            width,
            plane: layout.plane(keep).height as usize * width,
            places,
            zeros: vec![0; blocks],
        }
    }

    /// Writes the runs of an image, given in storage order, to its planes, and zeros to all other positions.
    pub(crate) fn fill(&self, runs: &[&[i16]], planes: &mut [i16]) {
        fill(self, runs, planes);
    }

    /// Processes one row of coefficients after another, in all blocks.
    #[inline(always)]
    fn by_rows(&self, runs: &[&[i16]], plane: &mut [i16]) {
        for i in 0..self.side {
            for j in (0..self.side).step_by(TUPLE) {
                let column_values = |j: usize| {
                    let (ring, nth) = self.family.ring_of((i as u16, j as u16));
                    match runs.get(usize::from(ring) * self.channels) {
                        Some(run) => &run[usize::from(nth) * self.blocks..][..self.blocks],
                        None => &self.zeros,
                    }
                };
                let width = self.side - j;
                side_by_side(
                    width,
                    |nth| column_values(j + nth),
                    &self.places,
                    i * self.width + j,
                    plane,
                );
            }
        }
    }

    /// Processes eight anti-diagonals at a time. Rows not shared by all eight are written value by value.
    #[inline(always)]
    fn by_diagonals(&self, runs: &[&[i16]], plane: &mut [i16]) {
        plane.fill(0);
        for start in (0..self.keep).step_by(TUPLE) {
            let end = self.keep.min(start + TUPLE);
            // Rows shared by all these anti-diagonals. There is at least one, because a block has at least as
            // many rows as a tuple has values.
            let common = self.first(end - 1)..(start + 1).min(self.block);
            for diagonal in start..end {
                let (run, first) = (runs[diagonal * self.channels], self.first(diagonal));
                let rows_end = (diagonal + 1).min(self.block);
                for rows in [first..common.start, common.end..rows_end] {
                    let values = (rows.start - first) * self.blocks..(rows.end - first) * self.blocks;
                    let places = rows.start * self.blocks..rows.end * self.blocks;
                    one_by_one(&run[values], &self.places[places], diagonal, plane);
                }
            }
            let diagonal_values = |nth: usize| {
                let (run, first) = (runs[(start + nth) * self.channels], self.first(start + nth));
                &run[(common.start - first) * self.blocks..(common.end - first) * self.blocks]
            };
            let places = &self.places[common.start * self.blocks..common.end * self.blocks];
            side_by_side(end - start, diagonal_values, places, start, plane);
        }
    }

    /// The first row of an anti-diagonal.
    #[inline(always)]
    fn first(&self, diagonal: usize) -> usize {
        (diagonal + 1).saturating_sub(self.block)
    }
}

/// Fills all planes. The AVX2 version takes half as long as the portable one; AVX-512 would gain little more.
#[multiversion(targets("x86_64+avx2+bmi2"))]
fn fill(places: &Places, runs: &[&[i16]], planes: &mut [i16]) {
    for (channel, plane) in planes.chunks_exact_mut(places.plane).enumerate() {
        let Some(runs) = runs.get(channel..) else { break };
        if places.side == 1 {
            plane.copy_from_slice(runs[0]);
        } else if places.is_by_diagonals {
            places.by_diagonals(runs, plane);
        } else {
            places.by_rows(runs, plane);
        }
    }
}
