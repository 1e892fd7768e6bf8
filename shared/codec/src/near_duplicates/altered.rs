//! Copies that a program has mirrored, turned by right angles or recoloured, as augmentation does before a dataset is published.

use super::SIDE;
use super::compare::{Plane, Planes, agree, deviation, inside, least_squares, minus};
use super::sketch::patterns;
use std::array::from_fn;

/// The least correlation between the brightness of an image and that of its copy. Another hue changes it somewhat.
const CORRELATION_MIN: f32 = 0.8;
/// An image of a few plain areas equals others by chance, once turned and recoloured. So a share of its variance must lie outside its
/// strongest patterns; photographs have 6 % or more there.
const STRONG_PATTERNS: usize = 4;
const DETAIL_SHARE_MIN: f32 = 0.04;
/// The least standard deviation of a colour's change, in levels. Below it, the same background must not hide a coloured object.
const RECOLOURED_LEVELS: f32 = 2.0;
/// Levels this close to black or white may have been clipped.
const CLIPPED_LEVELS: f32 = 4.0;

pub(super) fn are_altered_copies(one: &Planes, other: &Planes) -> bool {
    (0..8).any(|turn| {
        correlation(&turned(&one.luma, turn), &other.luma) >= CORRELATION_MIN && has_detail(&one.luma) && {
            let one = one.with_colours(one.colours.each_ref().map(|plane| turned(plane, turn)));
            turn > 0 && agree(&one, other, 1, 0.0) || is_recoloured(&one, other) || is_recoloured(other, &one)
        }
    })
}

fn has_detail(luma: &Plane) -> bool {
    let mut variances = patterns(luma).map(|amplitude| amplitude * amplitude);
    variances.sort_by(|one, other| other.total_cmp(one));
    variances[STRONG_PATTERNS..].iter().sum::<f32>() > DETAIL_SHARE_MIN * variances.iter().sum::<f32>()
}

/// The bits of `turn` mirror the columns, mirror the rows, and swap the two.
pub(super) fn turned<T: Copy>(plane: &[T; SIDE * SIDE], turn: usize) -> [T; SIDE * SIDE] {
    let mirrored = |place: usize, bit: usize| if turn & bit == 0 { place } else { SIDE - 1 - place };
    from_fn(|at| {
        let (column, row) = (mirrored(at % SIDE, 1), mirrored(at / SIDE, 2));
        plane[if turn & 4 == 0 {
            row * SIDE + column
        } else {
            column * SIDE + row
        }]
    })
}

fn correlation(one: &Plane, other: &Plane) -> f32 {
    let dot = |one: &Plane, other: &Plane| {
        let sums = one
            .as_chunks::<8>()
            .0
            .iter()
            .zip(other.as_chunks::<8>().0)
            .fold([0.0_f32; 8], |sums, (one, other)| {
                from_fn(|lane| sums[lane] + one[lane] * other[lane])
            });
        sums.iter().sum::<f32>()
    };
    let [one, other] = [one, other].map(|plane| {
        let mean = dot(plane, &[1.0; SIDE * SIDE]) / plane.len() as f32;
        plane.map(|level| level - mean)
    });
    dot(&one, &other) / (dot(&one, &one) * dot(&other, &other)).sqrt()
}

/// Whether one mix of the original's colours, with a tone curve, gives the copy at every pixel.
fn is_recoloured(original: &Planes, copy: &Planes) -> bool {
    let change = |colour: usize| minus(&original.colours[colour], &copy.colours[colour]);
    let is_changed = |change: Plane| {
        deviation(&change, inside(1)).max(change.iter().sum::<f32>().abs() / change.len() as f32)
            >= RECOLOURED_LEVELS
    };
    if !(0..3).map(change).any(is_changed) {
        return false;
    }
    let colours = from_fn(|colour| {
        let terms = |at: usize| {
            let [red, green, blue] = original
                .colours
                .each_ref()
                .map(|plane| (plane[at] - 128.0) / 16.0);
            [16.0, red, green, blue, [red, green, blue][colour].powi(2) / 16.0]
        };
        let levels = &copy.colours[colour];
        let unclipped =
            inside(1).filter(|&at| (CLIPPED_LEVELS..255.0 - CLIPPED_LEVELS).contains(&levels[at]));
        let factors = least_squares(unclipped.map(|at| (terms(at), levels[at])));
        from_fn(|at| {
            terms(at)
                .iter()
                .zip(factors)
                .map(|(term, factor)| term * factor)
                .sum::<f32>()
                .clamp(0.0, 255.0)
        })
    });
    agree(&original.with_colours(colours), copy, 1, 0.0)
}
