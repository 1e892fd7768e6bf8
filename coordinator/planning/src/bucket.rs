//! Buckets: formats of similar inference time, and the choice of which buckets to sample.
//!
//! The feasible formats are sorted by inference time and cut into N equal buckets (Sirin and Idreos, SIGMOD
//! 2024, the search section). Formats are trained only in the sampled buckets; [`Choice`] says how these are
//! chosen.

use imgcalc_shared::format::Format;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// Smallest rise in accuracy that [`Choice::Bend`] assumes between two sampled buckets, as a fraction.
const RISE_MIN: f64 = 0.005;

/// Formats sorted by inference time and cut into equal parts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Buckets {
    formats: Vec<Format>,
    bounds: Vec<Range<usize>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Choice {
    /// Both ends first, then one by one where the accuracy curve bends most: see [`next_round`].
    Bend,
    /// Evenly spaced, including both ends.
    Uniform,
    /// Drawn at random, using a seed.
    Random,
}

impl Buckets {
    /// Cuts formats into `count` buckets, fastest first. `times` holds the inference time of each format in
    /// µs. The sizes of the buckets differ by at most one. If there are fewer formats than buckets, each
    /// format gets its own bucket. Formats with equal times are sorted by density, sparsest first.
    pub fn cut(times: &[(Format, f64)], count: usize) -> Buckets {
        let mut times = times.to_vec();
        times.sort_by(|(a, time_a), (b, time_b)| time_a.total_cmp(time_b).then(b.density_order(*a)));
        let formats: Vec<Format> = times.into_iter().map(|(format, _)| format).collect();
        let bounds = equal_parts(formats.len(), count);
        Buckets { formats, bounds }
    }

    pub fn len(&self) -> usize {
        self.bounds.len()
    }

    pub fn is_empty(&self) -> bool {
        self.bounds.is_empty()
    }

    /// The formats of bucket `index`, fastest first.
    pub fn formats(&self, index: usize) -> &[Format] {
        &self.formats[self.bounds[index].clone()]
    }

    /// All formats with the index of their bucket, fastest first.
    pub fn iter(&self) -> impl Iterator<Item = (usize, Format)> + '_ {
        (0..self.len()).flat_map(|index| self.formats(index).iter().map(move |&format| (index, format)))
    }
}

/// The places of at most `count` buckets in a list of this length.
pub(crate) fn equal_parts(length: usize, count: usize) -> Vec<Range<usize>> {
    let count = count.min(length);
    let bound = |index: usize| index * length / count.max(1);
    (0..count).map(|index| bound(index)..bound(index + 1)).collect()
}

/// Returns the buckets to sample next, given the buckets sampled so far and the best accuracy found in each.
/// The result is empty when `wanted` buckets have been sampled or none are left.
///
/// [`Choice::Bend`] takes both ends first, then the middle between them. After that, it takes the middle of
/// the interval between two sampled neighbours where linear interpolation is least reliable: the one with the
/// largest `bend × width × rise`. The bend is the larger change of slope (accuracy per bucket) at the two
/// ends of the interval. The width is in buckets. The rise is the difference in accuracy between the ends,
/// but at least half a percentage point, so that flat intervals are sampled too. On a tie the faster interval
/// wins. A bucket without an accuracy, because every training in it failed, counts as sampled but does not
/// affect the bend.
pub fn next_round(
    choice: Choice,
    seed: u64,
    count: usize,
    wanted: usize,
    sampled: &[(usize, Option<f64>)],
) -> Vec<usize> {
    let wanted = wanted.min(count);
    if sampled.len() >= wanted {
        return Vec::new();
    }
    match choice {
        Choice::Uniform if wanted == 1 => vec![count - 1],
        Choice::Uniform => (0..wanted)
            .map(|index| index * (count - 1) / (wanted - 1))
            .collect(),
        Choice::Random => shuffled(count, seed).into_iter().take(wanted).collect(),
        Choice::Bend if sampled.is_empty() && wanted == 1 => vec![count - 1],
        Choice::Bend if sampled.is_empty() => vec![0, count - 1],
        Choice::Bend => bend(count, sampled).into_iter().collect(),
    }
}

fn bend(count: usize, sampled: &[(usize, Option<f64>)]) -> Option<usize> {
    let mut all: Vec<usize> = sampled.iter().map(|(index, _)| *index).collect();
    all.sort_unstable();
    let mut known: Vec<(usize, f64)> = sampled
        .iter()
        .filter_map(|&(index, accuracy)| Some((index, accuracy?)))
        .collect();
    known.sort_by_key(|(index, _)| *index);
    let slopes: Vec<f64> = known
        .windows(2)
        .map(|pair| (pair[1].1 - pair[0].1) / (pair[1].0 - pair[0].0) as f64)
        .collect();

    let mut best: Option<(f64, usize)> = None;
    for (index, pair) in known.windows(2).enumerate() {
        let ((left, accuracy_left), (right, accuracy_right)) = (pair[0], pair[1]);
        let Some(middle) = unsampled_middle(left, right, &all) else {
            continue;
        };
        let change = |other: Option<&f64>| other.map_or(0.0, |slope| (slope - slopes[index]).abs());
        let before = index.checked_sub(1).and_then(|index| slopes.get(index));
        let turn = change(before).max(change(slopes.get(index + 1)));
        let rise = (accuracy_right - accuracy_left).abs().max(RISE_MIN);
        let score = turn * (right - left) as f64 * rise;
        if best.is_none_or(|(highest, _)| score > highest) {
            best = Some((score, middle));
        }
    }
    best.map(|(_, middle)| middle)
        .or_else(|| (0..count).find(|index| !all.contains(index)))
}

/// The unsampled bucket strictly between two others that is nearest to their midpoint.
fn unsampled_middle(left: usize, right: usize, sampled: &[usize]) -> Option<usize> {
    let middle = left.midpoint(right);
    (left + 1..right)
        .filter(|index| !sampled.contains(index))
        .min_by_key(|index| index.abs_diff(middle))
}

/// A permutation of 0..count, sorted by the hash of (seed, index), which needs no random number generator.
fn shuffled(count: usize, seed: u64) -> Vec<usize> {
    let mut order: Vec<usize> = (0..count).collect();
    order.sort_by_key(|index| imgcalc_shared::digest::Digest::of_value(&("bucket-order", seed, index)));
    order
}

/// Where the initial weights of the sampled formats come from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Strategy {
    /// The chain: the densest format from scratch, every other format from the nearest denser one.
    #[default]
    DenseToSparse,
    /// The sparsest format from scratch, every other format from the nearest sparser one.
    SparseToDense,
    /// The densest format from scratch, all others from it.
    FromDensest,
    /// The sparsest format from scratch, all others from it.
    FromSparsest,
    /// Every format from scratch: the reference for the chain.
    Scratch,
}

/// The base 2 logarithm of the ratio of areas that a level spans.
const LEVEL_STEP: f64 = 0.75;

/// The base 2 logarithm of the share of the image's area that a plane has.
pub fn log_area(format: Format) -> f64 {
    let [down, across, ..] = format.features();
    down + across
}

/// 0 for the largest planes.
pub fn level(format: Format) -> i32 {
    ((1e-9 - log_area(format)) / LEVEL_STEP) as i32
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::format::Size;
    use imgcalc_shared::space::Space;

    fn times() -> Vec<(Format, f64)> {
        let (formats, _) = Space::preset("sigmod24").unwrap().split(Size::square(32));
        formats
            .into_iter()
            .map(|format| (format, f64::from(format.keep() % 7)))
            .collect()
    }

    #[test]
    fn buckets_are_equal_and_hold_every_format_once() {
        let buckets = Buckets::cut(&times(), 16);
        assert!((0..16).all(|index| buckets.formats(index).len() == 24));
        let distinct: std::collections::HashSet<_> = buckets.iter().map(|(_, format)| format).collect();
        assert_eq!(distinct.len(), 384);
        assert_eq!(Buckets::cut(&times()[..3], 16).len(), 3);
        assert!(Buckets::cut(&[], 16).is_empty());
    }

    #[test]
    fn buckets_do_not_depend_on_the_order_given() {
        let mut reversed = times();
        reversed.reverse();
        assert_eq!(Buckets::cut(&times(), 16), Buckets::cut(&reversed, 16));
    }

    #[test]
    fn bend_takes_the_ends_then_the_middle_then_the_knee() {
        // Accuracy rises steeply up to bucket 4 and is flat from there, so most samples are near that knee.
        let curve = |index: usize| 0.5 + 0.1 * index.min(4) as f64;
        let mut sampled: Vec<(usize, Option<f64>)> = Vec::new();
        let mut order: Vec<usize> = Vec::new();
        loop {
            let round = next_round(Choice::Bend, 0, 16, 6, &sampled);
            if round.is_empty() {
                break;
            }
            order.extend(&round);
            sampled.extend(round.into_iter().map(|index| (index, Some(curve(index)))));
        }
        assert_eq!(order, [0, 15, 7, 3, 1, 2]);
    }

    #[test]
    fn every_choice_samples_as_many_as_wanted_even_when_all_fail() {
        for choice in [Choice::Bend, Choice::Uniform, Choice::Random] {
            for wanted in 1..=20 {
                let mut sampled: Vec<(usize, Option<f64>)> = Vec::new();
                loop {
                    let round = next_round(choice, 7, 16, wanted, &sampled);
                    if round.is_empty() {
                        break;
                    }
                    sampled.extend(round.into_iter().map(|index| (index, None)));
                }
                let distinct: std::collections::HashSet<_> = sampled.iter().map(|(index, _)| index).collect();
                assert_eq!(distinct.len(), wanted.min(16), "{choice:?} {wanted}");
                assert_eq!(sampled.len(), distinct.len());
            }
        }
    }
}
