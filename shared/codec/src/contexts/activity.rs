//! How large the values of each block have been so far, and the level that this predicts for the next ones.

use super::BLOCKS_MAX;
use super::plan::{FEATURES, LANES, Plan, Run, Step};
use multiversion::multiversion;
use multiversion::target::match_target;
use std::ops::Range;

pub(super) const LEVELS: usize = 12;
/// The weight that leaves a feature as it is.
pub(super) const ONE: u16 = 64;
pub(super) const WEIGHT_MAX: i16 = 127;
/// What the constant of a step is multiplied by.
pub(super) const CONSTANT: u16 = 8;

#[derive(Debug, Default)]
pub(super) struct Activity {
    pub(super) planes: Vec<u8>,
    /// For each block: its level in the current step, and the sums of its magnitudes in the current quad and ring.
    pub(super) levels: Vec<u8>,
    pub(super) sums: Vec<u8>,
    totals: Vec<u8>,
}

/// Grows about as the square root does, so that one large value does not outweigh all others.
#[inline(always)]
pub(super) fn compressed(sum: u8) -> u8 {
    let twice = sum.saturating_add(sum);
    let fourfold = twice.saturating_add(twice);
    fourfold
        .saturating_add(fourfold.min(8))
        .min(twice.saturating_add(32))
        .min(sum.saturating_add(72))
        .min(sum / 2 + 128)
}

/// The level for a predicted activity, in units of 1/[`ONE`].
#[inline(always)]
fn level(predicted: u16) -> u8 {
    (predicted >> 7)
        .min((predicted >> 8) + 1)
        .min((predicted >> 9) + 3)
        .min((predicted >> 10) + 5)
        .min(LEVELS as u16 - 1) as u8
}

/// The whole groups of lanes that hold these blocks.
#[inline(always)]
pub(super) fn covering(first: usize, last: usize) -> Range<usize> {
    first / LANES..last / LANES + 1
}

#[inline(always)]
fn lanes(bytes: &mut [u8], start: usize) -> &mut [u8; LANES] {
    bytes[start..start + LANES]
        .as_mut_array()
        .expect("the length is right")
}

#[multiversion(targets("x86_64+avx2"))]
fn predict(planes: &[u8], step: &Step, weights: &[i16; FEATURES + 1], out: &mut [u8]) {
    let mut features = [planes; FEATURES];
    for (feature, &plane) in features.iter_mut().zip(&step.features) {
        *feature = &planes[plane..][..out.len()];
    }
    match_target! {
        "x86_64+avx2" => super::avx2::levels(&features, weights, out),
        _ => levels(&features, weights, out),
    }
}

#[inline(always)]
fn levels(features: &[&[u8]; FEATURES], weights: &[i16; FEATURES + 1], out: &mut [u8]) {
    for (group, out) in out.chunks_mut(LANES).enumerate() {
        let mut sums = [weights[FEATURES].cast_unsigned() * CONSTANT; LANES];
        for (feature, weight) in features.iter().zip(weights) {
            for (sum, &own) in sums.iter_mut().zip(&feature[group * LANES..][..out.len()]) {
                *sum = sum.saturating_add(weight.cast_unsigned() * u16::from(own));
            }
        }
        out.iter_mut().zip(sums).for_each(|(out, sum)| *out = level(sum));
    }
}

impl Activity {
    pub(super) fn begin_image(&mut self, plan: &Plan) {
        self.planes.resize(plan.room, 0);
        self.planes[..2 * plan.stride].fill(0);
        // Each run empties its own planes, but its first row of blocks also reads what lies before them.
        for run in &plan.runs {
            self.planes[run.planes.start - plan.width..run.planes.start].fill(0);
        }
        self.levels.resize(BLOCKS_MAX, 0);
        self.sums.resize(BLOCKS_MAX, 0);
        self.totals.resize(plan.blocks.next_multiple_of(LANES), 0);
    }

    pub(super) fn begin_run(&mut self, run: &Run) {
        self.planes[run.planes.clone()].fill(0);
        self.totals.fill(0);
    }

    /// Sets the levels.
    #[inline(always)]
    pub(super) fn predict(&mut self, step: &Step, weights: &[i16; FEATURES + 1], groups: Range<usize>) {
        predict(
            &self.planes[groups.start * LANES..],
            step,
            weights,
            &mut self.levels[groups.start * LANES..groups.end * LANES],
        );
    }

    /// The same for the question whether a block goes on. After a ring of zeros it always does, so that case has its own level.
    #[inline(always)]
    pub(super) fn predict_going_on(
        &mut self,
        ring: usize,
        step: &Step,
        weights: &[i16; FEATURES + 1],
        groups: Range<usize>,
    ) {
        self.predict(step, weights, groups);
        if ring > 1 {
            for (level, &last) in self.levels[..self.totals.len()]
                .iter_mut()
                .zip(&self.planes[step.features[0]..])
            {
                *level = if last == 0 { LEVELS as u8 - 1 } else { *level };
            }
        }
    }

    /// Moves the sums into the planes of a quad and of its ring.
    #[inline(always)]
    pub(super) fn end_quad(&mut self, plan: &Plan, run: &Run, plane: usize, groups: Range<usize>) {
        for start in groups.clone().map(|group| group * LANES) {
            let mut sums = std::mem::take(lanes(&mut self.sums, start));
            let mut totals = *lanes(&mut self.totals, start);
            for lane in 0..LANES {
                totals[lane] = totals[lane].saturating_add(sums[lane]);
            }
            *lanes(&mut self.totals, start) = totals;
            for lane in 0..LANES {
                sums[lane] = compressed(sums[lane]);
                totals[lane] = compressed(totals[lane]);
            }
            *lanes(&mut self.planes, plane + start) = sums;
            *lanes(&mut self.planes, run.planes.start + start) = totals;
        }
        self.blur(plan, plane, groups);
    }

    /// Fills the plane after this one with the mean of each block's four neighbours.
    #[inline(always)]
    pub(super) fn blur(&mut self, plan: &Plan, plane: usize, groups: Range<usize>) {
        let mean = |one: u8, other: u8| ((u16::from(one) + u16::from(other) + 1) >> 1) as u8;
        let planes = &mut self.planes[..];
        for start in groups.map(|group| plane + group * LANES) {
            let mut means = *lanes(planes, start - 1);
            let right = *lanes(planes, start + 1);
            let above = *lanes(planes, start - plan.width);
            let below = *lanes(planes, start + plan.width);
            for lane in 0..LANES {
                means[lane] = mean(mean(means[lane], right[lane]), mean(above[lane], below[lane]));
            }
            *lanes(planes, start + plan.stride) = means;
        }
        lanes(planes, plane + plan.stride + plan.blocks).fill(0);
    }
}
