//! Masks: small bitmaps that are stretched over a box.

use super::Edges;
use serde::{Deserialize, Serialize};

/// Rows and columns of a mask, whatever the size of its box.
pub const MASK_SIDE: usize = 32;

/// The cells of a box that an object covers: one number per row from the top, with the left cell in the lowest bit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mask(pub [u32; MASK_SIDE]);

impl Mask {
    /// The whole box.
    pub const FULL: Mask = Mask([u32::MAX; MASK_SIDE]);

    /// The cells for which `covers(row, column)` holds.
    pub fn of(covers: impl Fn(usize, usize) -> bool) -> Mask {
        Mask(std::array::from_fn(|row| {
            (0..MASK_SIDE).fold(0, |bits, column| {
                bits | (u32::from(covers(row, column)) << column)
            })
        }))
    }

    /// Whether the cell is covered.
    pub fn has(&self, row: usize, column: usize) -> bool {
        (self.0[row] >> column) & 1 == 1
    }

    /// Share of the box that is covered, 0 to 1.
    pub fn share(&self) -> f32 {
        let cells: u32 = self.0.iter().map(|row| row.count_ones()).sum();
        cells as f32 / (MASK_SIDE * MASK_SIDE) as f32
    }

    pub(super) fn flipped(mut self, vertical: bool, horizontal: bool) -> Mask {
        if vertical {
            self.0.reverse();
        }
        if horizontal {
            self.0 = self.0.map(u32::reverse_bits);
        }
        self
    }
}

/// Share of the image that both masks cover. It is exact, so it does not depend on the resolution of the image.
pub(super) fn intersection((one, edges): (&Mask, Edges), (other, other_edges): (&Mask, Edges)) -> f32 {
    if edges.intersection(other_edges) == 0.0 {
        return 0.0;
    }
    let [columns, rows] = [0, 1].map(|axis| strips(edges, other_edges, axis));
    let of_row = |&(row, other_row, height): &(usize, usize, f32)| {
        let both = columns
            .iter()
            .filter(|at| one.has(row, at.0) && other.has(other_row, at.1));
        height * both.map(|at| at.2).sum::<f32>()
    };
    rows.iter().map(of_row).sum()
}

/// The pairs of cells of two boxes that overlap along an axis, with the length of each overlap.
fn strips(one: Edges, other: Edges, axis: usize) -> Vec<(usize, usize, f32)> {
    let line = |edges: Edges, at: usize| edges.0[axis] + edges.sides()[axis] * at as f32 / MASK_SIDE as f32;
    let (mut found, mut at, mut other_at) = (Vec::new(), 0, 0);
    while at < MASK_SIDE && other_at < MASK_SIDE {
        let (end, other_end) = (line(one, at + 1), line(other, other_at + 1));
        let length = end.min(other_end) - line(one, at).max(line(other, other_at));
        if length > 0.0 {
            found.push((at, other_at, length));
        }
        match end < other_end {
            true => at += 1,
            false => other_at += 1,
        }
    }
    found
}
