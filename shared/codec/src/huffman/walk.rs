//! The order of an image's symbols, and the context of each. The encoder, the decoder and the fit all follow it.
//!
//! In a pass, each cursor of a list gets one symbol. The symbols of a pass depend only on earlier passes, so vectors move the cursors.

use super::scan::{ACTIVITIES, FILLER, MEANS, cursor};
use super::step::{self, LANES, Lanes, Moved};
use crate::Layout;
use multiversion::multiversion;
use multiversion::target::match_target;

/// Values are handed over once there are so many. They are then still in the fastest cache.
const FOUND_MIN: usize = 512;

/// The buffers of a walk. Each list has room for all cursors, and for a vector more.
#[derive(Debug, Default)]
pub(crate) struct Lists {
    /// The cursors of the next pass, and those that wait for a later ring.
    due: Vec<u32>,
    waiting: Vec<u32>,
    /// The [tokens](super::symbols::Token) of a pass.
    slots: Vec<u16>,
    windows: Vec<u32>,
    found_cursors: Vec<u32>,
    found_values: Vec<u32>,
    /// By block and channel.
    means: Vec<i16>,
    /// The magnitudes of the errors in a row of blocks, between two blocks of zeros.
    errors: Vec<u16>,
}

/// What reads or writes the symbols.
pub(super) trait Visitor {
    fn begin_ring(&mut self, ring: u16);
    /// Gives each cursor its token. Their number is a multiple of four.
    fn pass(&mut self, cursors: &[u32], slots: &mut [u16], windows: &mut [u32]);
    /// Gets the means, by block and channel.
    fn means(&mut self, _means: &[i16]) {}
    /// Gets the other values that are not zero, with the cursors that have reached them.
    fn found(&mut self, _cursors: &[u32], _values: &[u32]) {}
}

/// The activity for a sum of differences: about 8 · log₂ of one more.
#[inline(always)]
fn activity_of(sum: i32) -> u32 {
    ((sum as f32 + 1.0).to_bits() >> 20)
        .wrapping_sub(1.0_f32.to_bits() >> 20)
        .min(ACTIVITIES as u32 - 1)
}

/// Replaces the means or their errors in one row of blocks. `mean_of` gets a number and its prediction, and returns the mean.
#[inline(always)]
pub(super) fn predict_row<const CHANNELS: usize>(
    above: Option<&[i16]>,
    row: &mut [i16],
    mut mean_of: impl FnMut(&mut i16, i16) -> i16,
) {
    let above = above.map(|above| above.as_chunks::<CHANNELS>().0);
    let mut corner = above.map_or([0; CHANNELS], |above| above[0]);
    let mut left = corner;
    for (column, block) in row.as_chunks_mut::<CHANNELS>().0.iter_mut().enumerate() {
        let above = above.map_or(corner, |above| above[column]);
        for channel in 0..CHANNELS {
            let [one, other, corner] = [left, above, corner].map(|means| i32::from(means[channel]));
            let predicted = (one + other - corner).max(one.min(other)).min(one.max(other));
            left[channel] = mean_of(&mut block[channel], predicted as i16);
        }
        corner = above;
    }
}

/// Visits the first `keep` rings.
#[multiversion(targets("x86_64+avx2+bmi1+bmi2+popcnt"))]
pub(super) fn walk<V: Visitor>(layout: Layout, keep: u16, lists: &mut Lists, visitor: &mut V) {
    let moved = |cursors, slots, windows, end| {
        match_target! {
            "x86_64+avx2+bmi1+bmi2+popcnt" => super::avx2::moved(cursors, slots, windows, end),
            _ => step::moved(cursors, slots, windows, end),
        }
    };
    let before = |cursors, end| {
        match_target! {
            "x86_64+avx2+bmi1+bmi2+popcnt" => super::avx2::before(cursors, end),
            _ => step::before(cursors, end),
        }
    };
    let chosen = |lanes, bits| {
        match_target! {
            "x86_64+avx2+bmi1+bmi2+popcnt" => super::avx2::chosen(lanes, bits),
            _ => step::chosen(lanes, bits),
        }
    };
    lists.prepare(layout);
    visitor.begin_ring(0);
    if layout.channels() == 3 {
        lists.walk_means::<3>(layout, visitor, moved);
    } else {
        lists.walk_means::<1>(layout, visitor, moved);
    }
    visitor.means(&lists.means);
    let Lists {
        due,
        waiting,
        slots,
        windows,
        found_cursors,
        found_values,
        ..
    } = lists;
    let [due, waiting, windows, found_cursors, found_values] =
        [due, waiting, windows, found_cursors, found_values].map(|list| &mut list[..]);
    let append = |list: &mut [u32], length: &mut usize, lanes: Lanes, bits: u8| {
        list[*length..][..LANES].copy_from_slice(&chosen(lanes, bits));
        *length = length.wrapping_add(bits.count_ones() as usize);
    };
    let end_of = |keep: u16| 3 * layout.family().kept(keep);
    let end = end_of(keep);
    let mut waiting_count = layout.values(1);
    let mut found_count = 0;
    for ring in 1..keep {
        visitor.begin_ring(ring);
        let ring_end = end_of(ring + 1);
        let mut due_count = 0;
        waiting[waiting_count..][..LANES].fill(FILLER);
        for first in (0..std::mem::take(&mut waiting_count)).step_by(LANES) {
            let cursors = lanes(&waiting[first..]);
            let are_due = before(cursors, ring_end);
            append(due, &mut due_count, cursors, are_due);
            append(
                waiting,
                &mut waiting_count,
                cursors,
                before(cursors, end) & !are_due,
            );
        }
        while due_count > 0 {
            let count = std::mem::take(&mut due_count);
            due[count..][..LANES].fill(FILLER);
            visitor.pass(&due[..count.next_multiple_of(4)], slots, windows);
            for first in (0..count).step_by(LANES) {
                let Moved {
                    cursors,
                    values,
                    alive,
                } = moved(
                    lanes(&due[first..]),
                    lanes(&slots[first..]),
                    lanes(&windows[first..]),
                    end,
                );
                let are_due = alive & before(cursors, ring_end);
                append(due, &mut due_count, cursors, are_due);
                append(waiting, &mut waiting_count, cursors, alive & !are_due);
                append(found_values, &mut { found_count }, values, alive);
                append(found_cursors, &mut found_count, cursors, alive);
            }
            if found_count >= FOUND_MIN {
                visitor.found(&found_cursors[..found_count], &found_values[..found_count]);
                found_count = 0;
            }
        }
    }
    visitor.found(&found_cursors[..found_count], &found_values[..found_count]);
}

#[inline(always)]
fn lanes<T: Copy>(list: &[T]) -> [T; LANES] {
    *list.first_chunk().expect("a list has room for a vector more")
}

impl Lists {
    fn prepare(&mut self, layout: Layout) {
        let room = layout.values(1) + LANES;
        for list in [&mut self.due, &mut self.waiting, &mut self.windows] {
            list.resize(room, 0);
        }
        self.slots.resize(room, 0);
        self.found_cursors.resize(FOUND_MIN + room, 0);
        self.found_values.resize(FOUND_MIN + room, 0);
        self.means.resize(layout.values(1), 0);
    }

    /// Each row of blocks is a pass. Afterwards, all cursors wait at their means.
    #[inline(always)]
    fn walk_means<const CHANNELS: usize>(
        &mut self,
        layout: Layout,
        visitor: &mut impl Visitor,
        moved: impl Fn(Lanes, [u16; LANES], Lanes, u32) -> Moved,
    ) {
        let width = CHANNELS * layout.grid().width as usize;
        let all = self.means.len();
        let waiting = &mut self.waiting[..all];
        for (block, cursors) in (0..).zip(waiting.as_chunks_mut::<CHANNELS>().0) {
            *cursors = std::array::from_fn(|channel| cursor(block, channel as u32, 0));
        }
        self.errors.clear();
        self.errors.resize(width + 2 * CHANNELS, 0);
        for first in (0..all).step_by(width) {
            let near = self
                .errors
                .iter()
                .zip(&self.errors[CHANNELS..])
                .zip(&self.errors[2 * CHANNELS..]);
            for ((due, own), ((&left, &above), &right)) in
                self.due.iter_mut().zip(&waiting[first..]).zip(near)
            {
                *due = own
                    | cursor(
                        0,
                        MEANS,
                        activity_of(i32::from(left) + 2 * i32::from(above) + i32::from(right)),
                    );
            }
            self.due[width..][..LANES].fill(FILLER);
            visitor.pass(
                &self.due[..width.next_multiple_of(4)],
                &mut self.slots,
                &mut self.windows,
            );
            for at in (0..width).step_by(LANES) {
                let errors = moved(
                    [0; LANES],
                    lanes(&self.slots[at..]),
                    lanes(&self.windows[at..]),
                    0,
                )
                .values;
                self.found_values[at..][..LANES].copy_from_slice(&errors);
            }
            let (earlier, rest) = self.means.split_at_mut(first);
            let row = &mut rest[..width];
            for ((mean, size), &error) in row
                .iter_mut()
                .zip(&mut self.errors[CHANNELS..])
                .zip(&self.found_values)
            {
                *mean = error as i16;
                *size = mean.unsigned_abs();
            }
            let above = first.checked_sub(width).map(|start| &earlier[start..]);
            predict_row::<CHANNELS>(above, row, |number, predicted| {
                *number = number.wrapping_add(predicted);
                *number
            });
        }
        // The first activity comes from the differences to the four neighbours.
        let sums = &mut self.due[..all];
        sums.fill(0);
        for distance in [CHANNELS, width] {
            for start in [0, distance] {
                for ((sum, one), other) in sums[start..]
                    .iter_mut()
                    .zip(&self.means)
                    .zip(&self.means[distance..])
                {
                    *sum = sum.wrapping_add(one.abs_diff(*other).into());
                }
            }
        }
        for (cursor, &sum) in waiting.iter_mut().zip(&*sums) {
            *cursor |= activity_of(sum.cast_signed());
        }
    }
}
