//! Ring 0. Each mean is predicted from its neighbours, and from how far off the predictions for earlier channels were.

use super::activity::{self, Activity};
use super::plan::Plan;

pub(super) const INPUTS: usize = 7;
/// The weight that leaves an input as it is.
pub(super) const ONE: i64 = 256;
/// The last input.
const CONSTANT: i16 = 64;

/// What is known of a mean before it is read.
pub(super) struct Guess {
    /// Its place in storage order.
    pub(super) position: usize,
    pub(super) inputs: [i16; INPUTS],
    pub(super) value: i16,
    pub(super) level: u8,
}

/// Fills `means`, and the activity of ring 0. `error_of` returns what has to be added to a guess.
#[inline(always)]
pub(super) fn walk(
    plan: &Plan,
    weights: &[[i16; INPUTS]],
    activity: &mut Activity,
    means: &mut [i16],
    mut error_of: impl FnMut(&Guess) -> i16,
) {
    let width = plan.width;
    // By channel and block, after a row of zeros.
    let mut errors = [(); 3].map(|()| vec![0_i16; width + plan.blocks]);
    activity.begin_image(plan);
    for (channel, (means, weights)) in means.chunks_exact_mut(plan.blocks).zip(weights).enumerate() {
        let mut last = 0;
        for first in (0..plan.blocks).step_by(width) {
            let mut left = first.checked_sub(width).map_or(0, |above| means[above]);
            for column in 0..width {
                let block = first + column;
                let above = |column: usize| {
                    if first > 0 {
                        means[first - width + column]
                    } else {
                        left
                    }
                };
                let earlier = [errors[0][width + block], errors[1][width + block]];
                let inputs = [
                    left,
                    above(column),
                    above(column.saturating_sub(1)),
                    above((column + 1).min(width - 1)),
                    earlier[0],
                    earlier[1],
                    CONSTANT,
                ];
                let sum: i64 = (0..INPUTS)
                    .map(|nth| i64::from(inputs[nth]) * i64::from(weights[nth]))
                    .sum();
                let size = |error: i16| u32::from(error.unsigned_abs());

                let missed = size(errors[channel][block])
                    + size(errors[channel][block + 1])
                    + size(earlier[channel / 2])
                    + size(last);
                let guess = Guess {
                    position: channel * plan.blocks + block,
                    inputs,
                    value: (sum + ONE / 2).div_euclid(ONE) as i16,
                    level: if block == 0 {
                        activity::LEVELS as u8 - 1
                    } else {
                        (missed + 1).ilog2().min(activity::LEVELS as u32 - 2) as u8
                    },
                };
                let error = error_of(&guess);
                errors[channel][width + block] = error;
                last = error;
                left = guess.value.wrapping_add(error);
                means[block] = left;
            }
        }
        note_changes(plan, channel, means, activity);
    }
}

/// Where the means change, the blocks have detail.
#[inline(always)]
fn note_changes(plan: &Plan, channel: usize, means: &[i16], activity: &mut Activity) {
    let run = &plan.runs[channel];
    let groups = activity::covering(0, plan.blocks - 1);
    activity.begin_run(run);
    for (nth, apart) in [1, plan.width].into_iter().enumerate() {
        for first in [0, apart] {
            for ((sum, one), &other) in activity.sums[first..].iter_mut().zip(means).zip(&means[apart..]) {
                *sum = sum.saturating_add(one.abs_diff(other).min(255) as u8);
            }
        }
        activity.end_quad(
            plan,
            run,
            run.planes.start + 2 * plan.stride * (1 + nth),
            groups.clone(),
        );
    }
    activity.blur(plan, run.planes.start, groups);
}
