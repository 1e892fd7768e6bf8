//! Images of one group, such as a patient, tend to be lost together. They then prove less than as many independent ones.

use imgcalc_shared::dataset::DIVIDED_GROUP;
use imgcalc_shared::task::{Answers, Bits};
use std::collections::{BTreeMap, BTreeSet};

/// With fewer groups, their spread cannot be estimated.
pub const GROUPS_MIN: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Clustering {
    /// The design effect: how many images count as one. At least 1.
    pub(super) effect: f64,
    /// The number of equal groups that these are worth (Kish).
    effective: f64,
    groups: usize,
}

impl Clustering {
    /// From each image's difference and group. Consecutive runs of `sizes` images have the same weight in the measure.
    pub(super) fn of(mut differences: &[f64], groups: &[u32], sizes: &[u32]) -> Clustering {
        let mut groups = groups.iter();
        // For each group, its share of the error and its weight.
        let mut totals: BTreeMap<u32, [f64; 2]> = BTreeMap::new();
        let mut independent = 0.0;
        let mut of_divided = 0.0;
        for &size in sizes {
            let run = differences.split_off(..size as usize).unwrap_or_default();
            let weight = 1.0 / f64::from(size);
            let mean = weight * run.iter().sum::<f64>();
            for (difference, &group) in run.iter().zip(&mut groups) {
                let error = weight * (difference - mean);
                if group == DIVIDED_GROUP {
                    of_divided += error * error;
                } else {
                    let total = totals.entry(group).or_default();
                    *total = [total[0] + error, total[1] + weight];
                }
                independent += error * error;
            }
        }
        let sum = |of: &dyn Fn(&[f64; 2]) -> f64| totals.values().map(of).sum::<f64>();
        let whole = sum(&|[_, weight]| *weight);
        // The jackknife. A large group pulls the mean towards itself, which hides a part of its error.
        let together = of_divided + sum(&|[error, weight]| (error / (1.0 - weight / whole)).powi(2));
        Clustering {
            effect: if independent > 0.0 {
                (together / independent).max(1.0)
            } else {
                1.0
            },
            effective: whole * whole / sum(&|[_, weight]| weight * weight),
            groups: totals.len(),
        }
    }

    /// Groups of this size, whose images are always lost together.
    pub(super) fn of_copies(images: u32, size: f64) -> Clustering {
        let effective = f64::from(images) / size;
        Clustering {
            effect: size,
            effective,
            groups: effective as usize,
        }
    }

    /// The quantile of Student's t in place of the normal quantile `z`; `None` if there are too few groups, or if a few outweigh the rest.
    pub(super) fn quantile(self, z: f64) -> Option<f64> {
        // The expansion of Cornish and Fisher.
        let terms = [
            z,
            (z.powi(3) + z) / 4.0,
            (5.0 * z.powi(5) + 16.0 * z.powi(3) + 3.0 * z) / 96.0,
            (3.0 * z.powi(7) + 19.0 * z.powi(5) + 17.0 * z.powi(3) - 15.0 * z) / 384.0,
        ];
        let are_enough = self.groups >= GROUPS_MIN && 2.0 * self.effective >= GROUPS_MIN as f64;
        are_enough.then(|| {
            terms
                .iter()
                .rfold(0.0, |rest, term| term + rest / (self.effective - 1.0))
        })
    }
}

/// The place of the first image of each group, in order.
pub(super) fn firsts(groups: &[u32]) -> Vec<usize> {
    let mut seen = BTreeSet::new();
    (0..groups.len()).filter(|&at| seen.insert(groups[at])).collect()
}

/// The answers to the images at these places; `None` unless each is right or wrong.
pub(super) fn only(answers: &Answers, places: &[usize]) -> Option<Answers> {
    let Answers::Classes { sizes, right } = answers else {
        return None;
    };
    let all: Vec<bool> = right.iter().collect();
    let kept: Vec<bool> = places.iter().map(|&at| all[at]).collect();
    let before = |end: u32| places.partition_point(|&at| at < end as usize) as u32;
    let sizes = sizes.iter().scan(0, |end, size| {
        *end += size;
        Some(before(*end) - before(*end - size))
    });
    Some(Answers::Classes {
        sizes: sizes.collect(),
        right: Bits::of(&kept),
    })
}
