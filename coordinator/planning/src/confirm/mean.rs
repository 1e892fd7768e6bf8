//! Bounds on a mean of losses that are not just 0 or 1.
//!
//! The sample gets one more unit that loses everything, and all units get random exponential weights. The bound is a quantile of
//! the weighted mean (Gaffke, "Three test statistics for a nonparametric one-sided hypothesis on the mean of a nonnegative
//! variable", 2005). The added unit stands for the rare large losses that a sample can miss. For losses of 0 or 1 this is the
//! bound of Clopper and Pearson. The quantile comes from three cumulants, by the expansion of Cornish and Fisher.

use imgcalc_shared::dataset::DIVIDED_GROUP;
use imgcalc_shared::detection::Ranked;
use imgcalc_shared::task::Answers;
use std::collections::BTreeMap;

/// Maximum number of blocks of images that mAP is computed without, one at a time.
const BLOCKS_MAX: usize = 48;

/// What the bounds need to know about some weighted losses.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Losses {
    pub(super) mean: f64,
    /// `sums[k][j]` is the sum of weight to the power of `k`, times the distance from the mean to the power of `j`.
    sums: [[f64; 4]; 4],
    /// The weight of the added unit.
    added: f64,
    /// Its loss for the lower bound.
    least: f64,
}

impl Losses {
    /// `None` unless both are [`Answers::Means`].
    pub(super) fn between(own: &Answers, reference: &Answers) -> Option<Losses> {
        let (
            Answers::Means { units, largest, .. },
            Answers::Means {
                units: theirs,
                accuracy,
                ..
            },
        ) = (own, reference)
        else {
            return None;
        };
        let losses = units
            .iter()
            .zip(theirs)
            .map(|([weight, own], [_, other])| (weight, other - own));
        let mean: f64 = losses.clone().map(|(weight, loss)| weight * loss).sum();
        let mut sums = [[0.0; 4]; 4];
        for (weight, loss) in losses {
            for (k, row) in (0..).zip(&mut sums) {
                for (j, sum) in (0..).zip(row) {
                    *sum += weight.powi(k) * (loss - mean).powi(j);
                }
            }
        }
        Some(Losses {
            mean,
            sums,
            added: *largest,
            least: accuracy - 1.0,
        })
    }

    /// How far the true mean may lie above and below this one at `z` standard deviations, with `times` as many units.
    pub(super) fn margins(&self, z: f64, times: f64) -> [f64; 2] {
        let [_, first, second, third] = self.sums;
        [1.0, self.least].map(|extreme| {
            let room = extreme - self.mean;
            let is_possible = |shift: f64| {
                let added = self.added * (room - shift);
                let centre = added - times * shift * first[0];
                let squares =
                    added.powi(2) + times * (second[2] - 2.0 * shift * second[1] + shift.powi(2) * second[0]);
                let cubes = third[3] - 3.0 * shift * third[2] + 3.0 * shift.powi(2) * third[1]
                    - shift.powi(3) * third[0];
                // Only a skew that widens the bound is trusted.
                let skew = (room.signum() * (added.powi(3) + times * cubes) / squares).max(0.0);
                room.signum() * centre + z * squares.max(0.0).sqrt() + (z * z - 1.0) * skew / 3.0 > 0.0
            };
            let mut range = [0.0, room];
            for _ in 0..40 {
                let middle = f64::midpoint(range[0], range[1]);
                range[usize::from(!is_possible(middle))] = middle;
            }
            range[1].abs()
        })
    }
}

/// The two-sided 95 % interval of the mean of independent losses.
pub fn interval(losses: &[f64]) -> [f64; 2] {
    let found = Losses::between(&of_losses(losses, &[]), &of_losses(&vec![0.0; losses.len()], &[]));
    found.filter(|_| !losses.is_empty()).map_or([0.0, 1.0], |found| {
        let [above, below] = found.margins(super::binomial::Z_TWO_SIDED, 1.0);
        [found.mean - below, found.mean + above]
    })
}

/// The images of each independent unit. Without groups, and in a divided group, each image is one.
fn units(images: usize, groups: &[u32]) -> Vec<Vec<usize>> {
    let mut units: BTreeMap<(u32, usize), Vec<usize>> = BTreeMap::new();
    for image in 0..images {
        let group = groups.get(image).copied().unwrap_or(DIVIDED_GROUP);
        units
            .entry((group, if group == DIVIDED_GROUP { image } else { 0 }))
            .or_default()
            .push(image);
    }
    units.into_values().collect()
}

/// From each image's loss and group.
pub(crate) fn of_losses(losses: &[f64], groups: &[u32]) -> Answers {
    let all = losses.len() as f64;
    let scored = |unit: Vec<usize>| {
        let lost: f64 = unit.iter().map(|&image| losses[image]).sum();
        [unit.len() as f64 / all, 1.0 - lost / unit.len() as f64]
    };
    let units: Vec<_> = units(losses.len(), groups).into_iter().map(scored).collect();
    Answers::Means {
        accuracy: 1.0 - losses.iter().sum::<f64>() / all,
        largest: units.iter().map(|[weight, _]| *weight).fold(0.0, f64::max),
        units,
    }
}

/// mAP is no mean over images, but the jackknife gives each block of them a score that acts like one.
pub(crate) fn of_hits(ranked: &Ranked, images: usize, groups: &[u32]) -> Answers {
    let units = units(images, groups);
    let once = vec![1; images];
    let whole = ranked.area(&once);
    let block = |block: usize| {
        let mut times = once.clone();
        let own = units[block..].iter().step_by(BLOCKS_MAX).flatten();
        own.clone().for_each(|&image| times[image] = 0);
        let weight = own.count() as f64 / images as f64;
        [weight, (whole - ranked.area(&times)) * (1.0 - weight) / weight]
    };
    let blocks: Vec<_> = (0..units.len().min(BLOCKS_MAX)).map(block).collect();
    let bias: f64 = blocks.iter().map(|[weight, effect]| weight * effect).sum();
    // An image with many objects, or with one of a rare class, weighs more than others.
    let mut weights = vec![0.0; images];
    ranked
        .weights()
        .for_each(|(image, weight)| weights[image] += weight);
    let weights = units
        .iter()
        .map(|unit| unit.iter().map(|&image| weights[image]).sum());
    Answers::Means {
        accuracy: ranked.mean(&once),
        units: blocks
            .iter()
            .map(|&[weight, effect]| [weight, whole + effect - bias])
            .collect(),
        largest: weights.fold(1.0 / units.len() as f64, f64::max),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::confirm::binomial;
    use crate::confirm::paired::{Paired, Z};
    use imgcalc_shared::random::Random;

    fn share(random: &mut Random) -> f64 {
        0.5 + random.symmetric(0.5)
    }

    fn bound(own: &Answers, reference: &Answers) -> f64 {
        -Paired::of(&[own], &[reference], Default::default(), 1, &[]).bounds()[0]
    }

    /// Fails if more bounds are below the truth than 5 % and two standard errors, or if they are needlessly wide.
    fn check(name: &str, truth: f64, bounds: &[f64], widest: f64) {
        let runs = bounds.len() as f64;
        let wrong = bounds.iter().filter(|bound| **bound < truth).count() as f64 / runs;
        let mean = bounds.iter().sum::<f64>() / runs;
        assert!(
            wrong <= 0.05 + 2.0 * (0.05 * 0.95 / runs).sqrt() && mean < truth + widest,
            "{name}: loss {truth:.4}, mean bound {mean:.4}, wrong in {wrong:.3}"
        );
    }

    #[test]
    fn for_losses_of_0_or_1_it_is_a_little_above_the_exact_bound() {
        for (count, all) in [(0, 20), (0, 299), (1, 60), (5, 400), (60, 3000), (100, 200)] {
            let [own, reference] = [count, 0].map(|count| {
                let losses: Vec<_> = (0..all).map(|image| f64::from(image < count)).collect();
                of_losses(&losses, &[])
            });
            let ratio = bound(&own, &reference) / binomial::upper(count.into(), all.into(), Z);
            assert!((1.0..1.15).contains(&ratio), "{count} of {all}: {ratio}");
        }
    }

    #[test]
    fn the_bound_on_a_mean_is_wrong_in_at_most_five_percent() {
        let mut random = Random::new(1, "losses");
        // Every unit loses up to `usual`, except for a share `rare` that lose `large`. Units have up to `size` images.
        for (name, units, size, usual, rare, large, widest) in [
            ("small losses", 200, 1, 0.04, 0.0, 0.0, 0.02),
            ("any losses", 200, 1, 1.0, 0.0, 0.0, 0.05),
            ("a few images lose all", 320, 1, 0.0, 0.01, 1.0, 0.02),
            ("a few lose half", 200, 1, 0.0, 0.02, 0.5, 0.02),
            ("both", 200, 1, 0.02, 0.03, 1.0, 0.04),
            ("few images", 20, 1, 0.1, 0.2, 1.0, 0.3),
            ("a few groups lose all", 60, 8, 0.0, 0.08, 1.0, 0.15),
        ] {
            let groups: Vec<u32> = (0..units)
                .flat_map(|unit| vec![unit; 1 + unit as usize % size])
                .collect();
            let reference = of_losses(&vec![0.0; groups.len()], &groups);
            let run = |_| {
                let loss = |_| {
                    if share(&mut random) < rare {
                        large
                    } else {
                        usual * share(&mut random)
                    }
                };
                let each: Vec<f64> = (0..units).map(loss).collect();
                let losses: Vec<_> = groups.iter().map(|&unit| each[unit as usize]).collect();
                bound(&of_losses(&losses, &groups), &reference)
            };
            let bounds: Vec<_> = (0..1000).map(run).collect();
            check(name, rare * large + (1.0 - rare) * usual / 2.0, &bounds, widest);
        }
    }

    #[test]
    fn the_bound_on_map_is_wrong_in_at_most_five_percent() {
        let mut random = Random::new(1, "hits");
        // The chances that an image loses all its objects, and that an object of each class is lost. Every `gap`th has class 1.
        for (name, whole, single, gap, widest) in [
            ("scattered", 0.0, [0.1, 0.1], 1, 0.1),
            ("a few images", 0.05, [0.0, 0.0], 1, 0.1),
            ("a rare class", 0.0, [0.0, 0.3], 10, 0.3),
        ] {
            let mut sample = |images: usize| {
                let truth: Vec<Vec<u16>> = (0..images)
                    .map(|image| (0..=u16::from(image % gap == 0)).collect())
                    .collect();
                let mut hits = [Vec::new(), Vec::new()];
                for classes in &truth {
                    let mut own: Vec<_> = classes
                        .iter()
                        .map(|&class| (class, random.next() as u16, share(&mut random) < 0.95))
                        .collect();
                    hits[0].push(own.clone());
                    let is_lost = share(&mut random) < whole;
                    own.retain(|hit| !is_lost && share(&mut random) >= single[usize::from(hit.0)]);
                    hits[1].push(own);
                }
                hits.map(|hits| Ranked::of(truth.iter().zip(&hits)))
            };
            let [before, after] = sample(100_000).map(|ranked| ranked.mean(&vec![1; 100_000]));
            let run = |_| {
                let [reference, own] = sample(100).map(|ranked| of_hits(&ranked, 100, &[]));
                bound(&own, &reference)
            };
            let bounds: Vec<_> = (0..500).map(run).collect();
            check(name, before - after, &bounds, widest);
        }
    }
}
