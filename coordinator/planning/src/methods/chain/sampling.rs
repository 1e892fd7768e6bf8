//! Spends few trainings where they decide something: first on the curve of accuracy over the size of the planes, then on other
//! formats where that curve bends into its top. Slower ones cost more to train, and have little left to gain.

use std::collections::BTreeSet;

use imgcalc_shared::format::{Format, spread};

use crate::bucket::Buckets;
use crate::bucket::level;

/// An accuracy that is at most this far below the best one has reached the top.
const MARGIN: f64 = 0.01;

/// The densest format of each level, for at most three quarters of the `trainings`. Both ends are among them.
pub fn spine(buckets: &Buckets, trainings: usize) -> Vec<Format> {
    let mut formats: Vec<Format> = buckets.iter().map(|(_, format)| format).collect();
    formats.sort_by(|a, b| a.density_order(*b));
    let mut levels = BTreeSet::new();
    formats.retain(|&format| levels.insert(level(format)));
    let count = formats.len().min(trainings - trainings / 4);
    // A link that skips a level loses accuracy. That matters least at the steep, sparse end, so the gaps are there.
    let skipped = |nth: usize| (formats.len() - count) * nth.pow(4) / (count - 1).max(1).pow(4);
    (0..count).map(|nth| formats[nth + skipped(nth)]).collect()
}

/// Further formats, from both sides of the place where the buckets reach the top, the cheaper side first. A bucket
/// gets up to `each`, with those that are `given`. `trained` are those with an accuracy.
pub fn near_bend(
    buckets: &Buckets,
    given: &[Format],
    trained: &[(Format, f64)],
    each: usize,
    count: usize,
) -> Vec<Format> {
    let best = trained.iter().map(|(_, accuracy)| *accuracy).fold(0.0, f64::max);
    let is_at_top = |format: Format| {
        trained
            .iter()
            .any(|&(own, accuracy)| own == format && accuracy >= best - MARGIN)
    };
    let bend = buckets
        .iter()
        .find(|(_, format)| is_at_top(*format))
        .map_or(0, |(bucket, _)| bucket);
    let mut order: Vec<usize> = (0..buckets.len()).collect();
    order.sort_by_key(|bucket| (2 * bucket + 1).abs_diff(2 * bend));
    let more = |bucket: usize| {
        let mut formats = buckets.formats(bucket).to_vec();
        formats.sort_by(|a, b| {
            given
                .contains(b)
                .cmp(&given.contains(a))
                .then(a.density_order(*b))
        });
        let room = each.saturating_sub(formats.partition_point(|format| given.contains(format)));
        spread(&formats, each)
            .into_iter()
            .filter(|format| !given.contains(format))
            .take(room)
    };
    order.into_iter().flat_map(more).take(count).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trainings_follow_the_sizes_and_then_gather_where_the_top_begins() {
        let timed = |keep: u16| {
            [20, 50, 100].map(|factor| {
                (
                    format!("1x1-b8-k{keep}-q{factor}").parse().unwrap(),
                    f64::from(keep),
                )
            })
        };
        let buckets = Buckets::cut(&[1, 2, 3, 4, 6, 8].map(timed).concat(), 6);
        let named =
            |formats: &[Format]| Vec::from_iter(formats.iter().map(|one| (one.keep(), one.quant().factor())));
        let first = spine(&buckets, 6);
        assert_eq!(named(&first), [(8, 20), (6, 20), (4, 20), (3, 20), (1, 20)]);
        let trained: Vec<_> = first
            .iter()
            .copied()
            .zip([0.82, 0.84, 0.85, 0.845, 0.3])
            .collect();
        assert_eq!(
            named(&near_bend(&buckets, &first, &trained, 2, 3)),
            [(2, 20), (2, 100), (3, 100)]
        );
    }
}
