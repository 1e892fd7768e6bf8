//! The order of an epoch, and each process's share of it.
//!
//! An epoch is one sequence of all images: the row groups are shuffled, and then the images within each window of a few row groups.
//! What is left of it is a list of ranges. Each process takes a consecutive part of that, so it reads only its own row groups, and
//! all take the same number of steps. Every process can therefore tell from its own step what all of them have left, and any number
//! of processes can share that out again.

use super::dice::Dice;
use super::lanes::LANES_MAX;
use serde::Deserialize;
use std::num::{NonZeroU32, NonZeroUsize};
use std::ops::Range;

/// All that the order of an epoch depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Shuffle {
    pub seed: u64,
    pub epoch: u64,
    /// Number of row groups whose images are mixed; `None` keeps the stored order.
    pub window: Option<NonZeroUsize>,
}

/// One of the processes that share an epoch.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Share {
    pub rank: u32,
    pub ranks: NonZeroU32,
    pub batch_size: NonZeroU32,
    /// Whether images that do not fill a batch in every process are left out.
    pub drop_last: bool,
    /// The positions in the epoch that no process has had yet, as starts and ends in ascending order.
    pub left: Vec<(u64, u64)>,
}

/// Consecutive images of a row group. If that spans several windows, its images are shuffled before they are counted.
#[derive(Clone)]
struct Slice {
    group: usize,
    /// Number of images in the row group.
    length: u32,
    rows: Range<u32>,
}

pub(super) struct Sequence {
    shuffle: Shuffle,
    windows: Vec<Vec<Slice>>,
    /// The position at which each window starts, and then the end.
    starts: Vec<u64>,
}

/// Cuts each lane into equal shares, one for each of `count` windows.
fn across_lanes(groups: Vec<(usize, Slice)>, count: usize) -> Vec<Vec<Slice>> {
    let mut totals = [0; LANES_MAX + 1];
    for (lane, slice) in &groups {
        totals[*lane] += slice.length as usize;
    }
    let mut dealt = [0; LANES_MAX + 1];
    let mut windows = vec![Vec::new(); count];
    for (lane, mut rest) in groups {
        while !rest.rows.is_empty() {
            let window = dealt[lane] * count / totals[lane];
            let room = ((window + 1) * totals[lane]).div_ceil(count) - dealt[lane];
            let taken = room.min(rest.rows.len());
            let rows = rest.rows.start..rest.rows.start + taken as u32;
            rest.rows.start = rows.end;
            windows[window].push(Slice { rows, ..rest });
            dealt[lane] += taken;
        }
    }
    windows.retain(|window| !window.is_empty());
    windows
}

impl Sequence {
    /// `groups` gives the lane and the length of each row group.
    pub(super) fn new(groups: impl Iterator<Item = (usize, u32)>, shuffle: Shuffle) -> Sequence {
        let whole = |(group, (lane, length))| {
            (
                lane,
                Slice {
                    group,
                    length,
                    rows: 0..length,
                },
            )
        };
        let mut groups: Vec<(usize, Slice)> = groups.enumerate().map(whole).collect();
        groups.retain(|(_, slice)| slice.length > 0);
        if shuffle.window.is_some() {
            Dice::new(&[shuffle.seed, shuffle.epoch, 0]).shuffle(&mut groups);
        }
        let windows = groups.chunks(shuffle.window.map_or(1, usize::from));
        let windows: Vec<Vec<Slice>> = if shuffle.window.is_some() && groups.iter().any(|(lane, _)| *lane > 0)
        {
            let count = windows.len();
            across_lanes(groups, count)
        } else {
            windows
                .map(|window| window.iter().map(|(_, slice)| slice.clone()).collect())
                .collect()
        };
        let mut starts = vec![0];
        for window in &windows {
            let images: u64 = window.iter().map(|slice| slice.rows.len() as u64).sum();
            starts.push(starts[starts.len() - 1] + images);
        }
        Sequence {
            shuffle,
            windows,
            starts,
        }
    }

    /// The windows that these positions fall into.
    pub(super) fn windows(&self, positions: &Range<u64>) -> Range<usize> {
        self.starts.partition_point(|&start| start <= positions.start) - 1
            ..self.starts.partition_point(|&start| start < positions.end)
    }

    pub(super) fn length(&self) -> u64 {
        self.starts[self.windows.len()]
    }

    pub(super) fn positions(&self, window: usize) -> Range<u64> {
        self.starts[window]..self.starts[window + 1]
    }

    pub(super) fn groups(&self, window: usize) -> Vec<usize> {
        self.windows[window].iter().map(|slice| slice.group).collect()
    }

    /// The row group and the row of each image of a window, in order.
    pub(super) fn images(&self, window: usize) -> Vec<(usize, u32)> {
        let mut images = Vec::new();
        for Slice { group, length, rows } in &self.windows[window] {
            let mut all: Vec<(usize, u32)> = (0..*length).map(|row| (*group, row)).collect();
            if rows.len() < all.len() {
                Dice::new(&[self.shuffle.seed, self.shuffle.epoch, 3, *group as u64]).shuffle(&mut all);
            }
            images.extend(&all[rows.start as usize..rows.end as usize]);
        }
        if self.shuffle.window.is_some() {
            Dice::new(&[self.shuffle.seed, self.shuffle.epoch, 1, window as u64]).shuffle(&mut images);
        }
        images
    }
}

impl Share {
    /// Whether this can be a share of an epoch with this many images.
    pub(super) fn is_valid(&self, images: u64) -> bool {
        let bounds = self.left.iter().flat_map(|&(start, end)| [start, end]);
        self.rank < self.ranks.get() && bounds.chain([images]).is_sorted()
    }

    fn count(&self) -> u64 {
        self.left.iter().map(|(start, end)| end - start).sum()
    }

    /// Number of steps that each process takes.
    pub fn steps(&self) -> u64 {
        let each_step = u64::from(self.ranks.get()) * u64::from(self.batch_size.get());
        if self.drop_last {
            self.count() / each_step
        } else {
            self.count().div_ceil(each_step)
        }
    }

    /// Where a step of a process begins among the images that are left.
    fn start(&self, rank: u32, step: u64) -> u64 {
        let (size, steps) = (u64::from(self.batch_size.get()), self.steps());
        let [first, end] = [rank, rank + 1]
            .map(|rank| (u128::from(self.count()) * u128::from(rank) / u128::from(self.ranks.get())) as u64);
        match step {
            0 => first,
            _ if self.drop_last => first + step.min(steps) * size,
            _ if step >= steps => end,
            // Batch normalisation rejects a batch of one image, so the last batch takes two if the one before can spare them.
            _ if step == steps - 1 => (first + step * size).min(end - (size / 2).min(2)),
            _ => first + step * size,
        }
    }

    /// The positions in the epoch that a process gets in these steps.
    pub(super) fn positions(&self, rank: u32, steps: Range<u64>) -> Vec<Range<u64>> {
        self.between(self.start(rank, steps.start)..self.start(rank, steps.end))
    }

    /// What all processes have left after this many steps.
    pub fn left_after(&self, steps: u64) -> Vec<(u64, u64)> {
        let rest = |rank: u32| {
            self.start(rank, steps)..if rank + 1 < self.ranks.get() {
                self.start(rank + 1, 0)
            } else {
                self.count()
            }
        };
        let ranges = (0..self.ranks.get()).flat_map(|rank| self.between(rest(rank)));
        ranges.map(|range| (range.start, range.end)).collect()
    }

    fn between(&self, wanted: Range<u64>) -> Vec<Range<u64>> {
        let (mut ranges, mut before) = (Vec::new(), 0);
        for &(start, end) in &self.left {
            let [from, to] =
                [wanted.start, wanted.end].map(|count| start + count.saturating_sub(before).min(end - start));
            ranges.extend((from < to).then_some(from..to));
            before += end - start;
        }
        ranges
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn epoch(lengths: &[u32], seed: u64, epoch: u64, window: usize) -> Vec<(usize, u32)> {
        let sequence = Sequence::new(
            lengths.iter().map(|&length| (0, length)),
            Shuffle {
                seed,
                epoch,
                window: NonZeroUsize::new(window),
            },
        );
        let all = 0..lengths.iter().map(|&length| u64::from(length)).sum();
        sequence
            .windows(&all)
            .flat_map(|window| sequence.images(window))
            .collect()
    }

    fn share(left: Vec<(u64, u64)>, ranks: u32, batch_size: u32, drop_last: bool) -> Share {
        Share {
            rank: 0,
            ranks: ranks.try_into().unwrap(),
            batch_size: batch_size.try_into().unwrap(),
            drop_last,
            left,
        }
    }

    fn batch(share: &Share, rank: u32, step: u64) -> Vec<u64> {
        share
            .positions(rank, step..step + 1)
            .into_iter()
            .flatten()
            .collect()
    }

    #[test]
    fn the_order_is_the_same_in_every_release() {
        assert_eq!(
            epoch(&[2, 1, 3], 7, 1, 2),
            [(1, 0), (2, 0), (2, 1), (2, 2), (0, 1), (0, 0)]
        );
    }

    #[test]
    fn appends_of_one_class_each_are_mixed_like_one_import() {
        let mut parts: Vec<Vec<u16>> = vec![(0..16_000).map(|image| image % 10).collect()];
        parts.extend((0..10).map(|class| vec![class; 2000]));
        let parts: Vec<&[u16]> = parts.iter().map(Vec::as_slice).collect();
        let largest_class = |lanes: Vec<usize>| {
            let groups = parts
                .iter()
                .zip(lanes)
                .flat_map(|(part, lane)| part.chunks(1024).map(move |labels| (lane, labels)));
            let groups: Vec<(usize, &[u16])> = groups.collect();
            let shuffle = Shuffle {
                seed: 1,
                epoch: 0,
                window: NonZeroUsize::new(4),
            };
            let sequence = Sequence::new(
                groups.iter().map(|(lane, labels)| (*lane, labels.len() as u32)),
                shuffle,
            );
            let images = sequence
                .windows(&(0..36_000))
                .flat_map(|window| sequence.images(window));
            let labels: Vec<u16> = images.map(|(group, row)| groups[group].1[row as usize]).collect();
            labels
                .chunks(256)
                .flat_map(imgcalc_shared::dataset::class_sizes)
                .max()
                .unwrap()
        };
        // A perfect shuffle gives about 45 of 256.
        assert!(largest_class(crate::loader::lanes::of_parts(&parts)) < 52);
        assert!(largest_class(vec![0; parts.len()]) > 100);
    }

    proptest! {
        #[test]
        fn lanes_give_every_image_once(groups in prop::collection::vec((0..4_usize, 1..40_u32), 1..20), seed: u64, window in 1..6_usize) {
            let sequence = Sequence::new(groups.iter().copied(), Shuffle { seed, epoch: 0, window: NonZeroUsize::new(window) });
            let lengths: Vec<u32> = groups.iter().map(|(_, length)| *length).collect();
            let stored = epoch(&lengths, seed, 0, 0);
            let mut images: Vec<_> = sequence.windows(&(0..stored.len() as u64)).flat_map(|window| sequence.images(window)).collect();
            images.sort_unstable();
            prop_assert_eq!(images, stored);
        }

        #[test]
        fn an_epoch_has_every_image_once_in_an_order_of_its_own(lengths in prop::collection::vec(20..60_u32, 1..12), seed: u64, window in 1..6_usize) {
            let (stored, mut first) = (epoch(&lengths, seed, 0, 0), epoch(&lengths, seed, 0, window));
            prop_assert!(stored.is_sorted() && first != stored);
            prop_assert!(first != epoch(&lengths, seed, 1, window) && first != epoch(&lengths, !seed, 0, window));
            first.sort_unstable();
            prop_assert_eq!(first, stored);
        }

        #[test]
        fn any_processes_continue_an_epoch_without_missing_or_repeating_an_image(
            images in 1..600_u64,
            runs in prop::collection::vec((1..9_u32, 1..20_u32, 0..12_u64), 1..5),
        ) {
            let (mut left, mut seen) = (vec![(0, images)], Vec::new());
            for (number, &(ranks, batch_size, steps)) in runs.iter().enumerate() {
                let share = share(left, ranks, batch_size, false);
                prop_assert!(share.is_valid(images));
                let steps = if number + 1 == runs.len() { share.steps() } else { steps.min(share.steps()) };
                for (rank, step) in (0..ranks).flat_map(|rank| (0..steps).map(move |step| (rank, step))) {
                    let batch = batch(&share, rank, step);
                    let fewest = (share.count() / u64::from(ranks)).min(u64::from(batch_size / 2).min(2));
                    prop_assert!((fewest..=batch_size.into()).contains(&(batch.len() as u64)), "{batch:?}");
                    seen.extend(batch);
                }
                left = share.left_after(steps);
            }
            seen.sort_unstable();
            prop_assert_eq!((seen, left), (Vec::from_iter(0..images), vec![]));
        }

        #[test]
        fn dropping_the_last_images_leaves_only_full_batches(images in 1..600_u64, ranks in 1..9_u32, batch_size in 1..20_u32) {
            let share = share(vec![(0, images)], ranks, batch_size, true);
            let batches = Vec::from_iter((0..ranks).flat_map(|rank| (0..share.steps()).map(move |step| (rank, step))).map(|(rank, step)| batch(&share, rank, step)));
            prop_assert!(batches.iter().all(|batch| batch.len() == batch_size as usize));
            let seen = batches.concat();
            prop_assert!(seen.is_sorted_by(|a, b| a < b) && images - (seen.len() as u64) < u64::from(ranks * batch_size));
        }
    }
}
