//! The order in which the cells of a block are visited: ring after ring, back and forth, so that neighbours follow each other.
//!
//! A place is 3 · a cell's number in that order + a channel. A cursor says where one channel of one block has got to:
//!
//! ```text
//! cursor, 32 bits, from the top    block (16) │ place (10) │ activity (6)
//! ```

use crate::Layout;
use std::ops::Range;

pub(super) const CELLS_MAX: usize = 340;
pub(super) const PLACES: usize = 1 << 10;
/// The places of the three channels' means, as long as those are being read.
pub(super) const MEANS: u32 = 3 * CELLS_MAX as u32;
/// A cursor that fills a vector. Its symbol is the end, and takes no bits.
pub(super) const FILLER: u32 = 0xffff;
pub(super) const ACTIVITIES: usize = 1 << 6;
/// Contexts tell apart so many parts of a ring, and so many levels of activity.
const PARTS: usize = 4;
const LEVELS: usize = 16;

#[inline(always)]
pub(super) fn cursor(block: u32, place: u32, activity: u32) -> u32 {
    block << 16 | place << 6 | activity
}

#[inline(always)]
pub(super) fn block_of(cursor: u32) -> usize {
    (cursor >> 16) as usize
}

#[inline(always)]
pub(super) fn place_of(cursor: u32) -> usize {
    usize::from(cursor as u16 >> 6)
}

/// The ring of each cell, its number in the ring's storage order, and its row and column.
pub(super) fn order(layout: Layout, keep: u16) -> impl Iterator<Item = (u16, usize, (u16, u16))> {
    (0..keep).flat_map(move |ring| {
        let mut cells = Vec::from_iter(layout.family().cells(ring).enumerate());
        let direction = if ring % 2 == 0 { 1 } else { -1 };
        cells.sort_by_key(|&(_, (i, j))| direction * (i32::from(i) - i32::from(j)));
        cells.into_iter().map(move |(nth, cell)| (ring, nth, cell))
    })
}

pub(super) fn context_count(layout: Layout, keep: u16) -> usize {
    usize::from(keep) * usize::from(layout.channels()) * PARTS * LEVELS
}

/// Each context with the low 16 bits of the cursors that have it. A context comes once for each of its cells.
pub(super) fn contexts(layout: Layout, keep: u16) -> impl Iterator<Item = (usize, Range<usize>)> {
    let family = layout.family();
    let channels = usize::from(layout.channels());
    let cells = (0..keep).flat_map(move |ring| {
        let length = usize::from(family.ring_length(ring));
        (0..length).map(move |nth| {
            (
                3 * (family.kept(ring) as usize + nth),
                usize::from(ring),
                PARTS * nth / length,
            )
        })
    });
    cells
        .chain([(MEANS as usize, 0, 1)])
        .flat_map(move |(first, ring, part)| {
            (0..channels * LEVELS).map(move |nth| {
                let channel = nth / LEVELS;
                let level = nth % LEVELS;
                let start = (first + channel) * ACTIVITIES + level * (ACTIVITIES / LEVELS);
                (
                    ((ring * channels + channel) * PARTS + part) * LEVELS + level,
                    start..start + ACTIVITIES / LEVELS,
                )
            })
        })
}
