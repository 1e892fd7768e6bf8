//! The difference in accuracy between two nets that were evaluated on the same images, with one-sided 95 % bounds.
//!
//! | what | method |
//! |---|---|
//! | accuracy | Tango's score bound ("Equivalence test and confidence interval for the difference in proportions for the paired-sample design", Statistics in Medicine 17, 1998), with a continuity correction |
//! | balanced accuracy | that bound for each class, combined by the method of variance estimates recovery (MOVER) |
//! | changed answers | the exact binomial bound |
//! | a model's partial losses, and its mAP | [`super::mean`] |
//! | mAP | percentiles of a paired bootstrap over the images; the margin of two classifiers that always agree is added in quadrature |
//! | groups of images | the counts divided by the design effect, and Student's t over the groups |
//! | near-duplicates | the same, but never narrower than the bounds from one image of each group |
//! | a group that is divided among the splits | its images are a random sample of it, and count singly; the bounds are never narrower than those of the other groups |
//! | several seeds | the counts of all seeds, divided by their design effect; the margin of Student's t over the seeds is added in quadrature |

use super::groups::{Clustering, firsts, only};
use super::mean::Losses;
use super::{Confirm, binomial};
use crate::detours::PlanStep;
use imgcalc_shared::dataset::DIVIDED_GROUP;
use imgcalc_shared::detection::GUESSED_MAP;
use imgcalc_shared::task::Answers;
use imgcalc_shared::training::Measure;

/// The 95 % quantile of the normal distribution.
pub const Z: f64 = 1.644_853_627;
/// The same plus the 80 % quantile: a bound this wide is met in four of five repetitions.
pub const Z_WITH_POWER: f64 = Z + 0.841_621_234;
/// Maximum number of seeds.
pub const SEEDS_MAX: u16 = 10;
/// The 95 % quantiles of Student's t with 1, 2, … degrees of freedom.
const STUDENT: [f64; SEEDS_MAX as usize - 1] =
    [6.314, 2.920, 2.353, 2.132, 2.015, 1.943, 1.895, 1.860, 1.833];
/// The normal quantiles that leave 5 % ÷ 1, 2, … above them, for as many finalists as there can be.
const BONFERRONI: [f64; 20] = [
    Z, 1.960, 2.128, 2.241, 2.326, 2.394, 2.450, 2.498, 2.539, 2.576, 2.609, 2.638, 2.665, 2.690, 2.713,
    2.734, 2.754, 2.773, 2.790, 2.807,
];
/// [`Paired::images_needed`] looks no further.
const NEEDED_MAX: f64 = 1e7;

/// The accuracy of nets that differ only in their seed.
#[derive(Clone, Debug, PartialEq)]
pub struct Score {
    /// The mean over the seeds, 0 to 1.
    pub accuracy: f64,
    /// The same for each class; `None` for a class without images.
    pub classes: Vec<Option<f64>>,
    /// What guessing would score.
    pub guessing: f64,
}

/// The accuracy of some nets minus that of the reference's nets, seed by seed.
#[derive(Clone, Debug, PartialEq)]
pub struct Paired {
    /// The mean over the seeds; negative for a loss.
    pub difference: f64,
    images: u32,
    spread: Spread,
    /// What the spread between the seeds adds to each side.
    seeds_margin: f64,
    /// Whether it allows for counts being whole numbers, which matters if the nets seldom disagree.
    is_corrected: bool,
    clustering: Option<Clustering>,
    /// The same comparison on one image of each group, or on the undivided groups. Without any changes, a
    /// design effect cannot show that images are copies.
    of_groups: Option<Box<Paired>>,
}

/// How the difference varies with the images.
#[derive(Clone, Debug, PartialEq)]
enum Spread {
    /// Groups of images that have the same weight in the measure.
    Counted(Vec<Counts>),
    /// The distances of the 5th and 95th percentile from the estimate.
    Resampled([f64; 2]),
    /// The reference is always right, so the difference is a plain share.
    Binomial,
    Mean(Losses),
}

/// Images that only our net gets right, that only the reference gets right, and all images.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Counts {
    better: f64,
    worse: f64,
    images: f64,
}

impl Score {
    /// `seeds` must not be empty.
    pub fn of(seeds: &[&Answers], measure: Measure) -> Score {
        let each: Vec<Score> = seeds
            .iter()
            .map(|answers| Score::of_one(answers, measure))
            .collect();
        let of_class = |class: usize| {
            let all: Option<Vec<f64>> = each.iter().map(|score| *score.classes.get(class)?).collect();
            Some(mean(all?.into_iter()))
        };
        Score {
            accuracy: mean(each.iter().map(|score| score.accuracy)),
            classes: (0..each[0].classes.len()).map(of_class).collect(),
            guessing: each[0].guessing,
        }
    }

    fn of_one(answers: &Answers, measure: Measure) -> Score {
        match answers {
            Answers::Classes { sizes, right } => {
                let mut bits = right.iter();
                let count = |&size: &u32| bits.by_ref().take(size as usize).map(u32::from).sum();
                let right: Vec<u32> = sizes.iter().map(count).collect();
                let share =
                    |(&right, &size): (&u32, &u32)| (size > 0).then(|| f64::from(right) / f64::from(size));
                Score {
                    accuracy: measure.of(&right, sizes),
                    classes: right.iter().zip(sizes).map(share).collect(),
                    guessing: measure.guessing(sizes),
                }
            }
            Answers::Objects {
                accuracy, classes, ..
            } => Score {
                accuracy: *accuracy,
                classes: classes.clone(),
                guessing: GUESSED_MAP,
            },
            Answers::Means { accuracy, .. } => Score {
                accuracy: *accuracy,
                classes: Vec::new(),
                guessing: GUESSED_MAP,
            },
        }
    }
}

impl Confirm {
    pub fn paired(&self, own: &[&Answers], reference: &[&Answers], groups: &[u32]) -> Paired {
        if !self.detours.keeps(PlanStep::StrongRivals) {
            return Paired::uncorrected(own, reference, self.measure, self.images.total());
        }
        let of = |own: &[&Answers], reference: &[&Answers], images: u32, groups: &[u32]| {
            let paired = Paired::of(own, reference, self.measure, images, groups);
            if self.counts_changes() && matches!(own[0], Answers::Classes { .. }) {
                paired.of_changes()
            } else {
                paired
            }
        };
        let mut paired = of(own, reference, self.images.total(), groups);
        if let Some(size) = self.terms.and_then(|terms| terms.group_size) {
            paired.clustering = Some(Clustering::of_copies(self.images.total(), size));
        }
        if self.groups_count_once() && !groups.is_empty() || groups.contains(&DIVIDED_GROUP) {
            let (places, groups): (Vec<usize>, Vec<u32>) = if self.groups_count_once() {
                (firsts(groups), Vec::new())
            } else {
                let whole = groups
                    .iter()
                    .enumerate()
                    .filter(|(_, group)| **group != DIVIDED_GROUP);
                whole.unzip()
            };
            let thinned = |seeds: &[&Answers]| -> Option<Vec<Answers>> {
                seeds.iter().map(|one| only(one, &places)).collect()
            };
            if let [Some(own), Some(reference)] = &[own, reference].map(thinned)
                && !places.is_empty()
            {
                let [own, reference] = [own, reference].map(|seeds| seeds.iter().collect::<Vec<_>>());
                paired.of_groups = Some(of(&own, &reference, places.len() as u32, &groups).into());
            }
        }
        paired
    }
}

/// The standard deviations at which this many tests share 5 %.
pub(crate) fn shared_z(tests: usize) -> f64 {
    BONFERRONI[tests.clamp(1, BONFERRONI.len()) - 1]
}

impl Paired {
    /// Compares two lists of 1 to [`SEEDS_MAX`] nets, of the same seeds, on the same `images` images. `groups` has the group
    /// of each answer, or is empty.
    pub fn of(
        own: &[&Answers],
        reference: &[&Answers],
        measure: Measure,
        images: u32,
        groups: &[u32],
    ) -> Paired {
        let clustering = match own[0] {
            Answers::Classes { sizes, .. } if !groups.is_empty() => {
                let differences = Vec::from_iter(
                    discordant(own, reference, images)
                        .iter()
                        .map(|image| image[0] - image[1]),
                );
                Some(Clustering::of(
                    &differences,
                    groups,
                    if measure.is_plain() {
                        std::slice::from_ref(&images)
                    } else {
                        sizes
                    },
                ))
            }
            _ => None,
        };
        Paired {
            is_corrected: true,
            clustering,
            ..Paired::uncorrected(own, reference, measure, images)
        }
    }

    /// The comparison of release e82cca72, without groups or a correction for small counts.
    pub fn uncorrected(own: &[&Answers], reference: &[&Answers], measure: Measure, images: u32) -> Paired {
        let accuracy = |answers: &Answers| Score::of_one(answers, measure).accuracy;
        let pairs = || own.iter().zip(reference);
        let each: Vec<f64> = pairs()
            .map(|(own, other)| accuracy(own) - accuracy(other))
            .collect();
        let (difference, seeds) = (mean(each.iter().copied()), each.len());
        let seeds_margin = seeds.checked_sub(2).map_or(0.0, |at| {
            let squares: f64 = each.iter().map(|one| (one - difference).powi(2)).sum();
            STUDENT[at] * (squares / (seeds * (seeds - 1)) as f64).sqrt()
        });
        let spread = match own[0] {
            Answers::Classes { .. } if measure.is_plain() => counted(own, reference, &[images]),
            Answers::Classes { sizes, .. } => counted(own, reference, sizes),
            Answers::Means { .. } => {
                Losses::between(own[0], reference[0]).map_or(Spread::Resampled([2.0; 2]), Spread::Mean)
            }
            Answers::Objects { .. } => resampled(own, reference, difference),
        };
        Paired {
            difference,
            images,
            spread,
            seeds_margin,
            is_corrected: false,
            clustering: None,
            of_groups: None,
        }
    }

    /// The same comparison, given that the reference's answers are the truth.
    pub fn of_changes(self) -> Paired {
        Paired {
            spread: Spread::Binomial,
            ..self
        }
    }

    /// The lower and the upper bound. Each is wrong in 5 % of comparisons.
    pub fn bounds(&self) -> [f64; 2] {
        self.bounds_at(Z, 1.0)
    }

    /// The most that it loses, with 95 % certainty, if it was picked from this many finalists after their test.
    pub fn loss_proved(&self, finalists: usize) -> f64 {
        self.loss_at(shared_z(finalists))
    }

    /// The most that it loses, at `z` standard deviations.
    pub(crate) fn loss_at(&self, z: f64) -> f64 {
        (-self.bounds_at(z, 1.0)[0]).max(0.0)
    }

    /// How many images would put a bound on the far side of `-lose` in four of five comparisons, if the difference
    /// is what it seems. `None` if no number would, or only more than ten million.
    pub fn images_needed(&self, lose: f64) -> Option<u64> {
        let images = f64::from(self.images);
        let decides = |wanted: &f64| {
            let [low, high] = self.bounds_at(Z_WITH_POWER, wanted / images);
            low > -lose || high < -lose
        };
        let growing = std::iter::successors(Some(images), |images| Some(images * 1.02));
        let needed = growing.take_while(|images| *images <= NEEDED_MAX).find(decides)?;
        // Two digits are more than the estimate has.
        let unit = 10_f64.powf((needed.log10().floor() - 1.0).max(0.0));
        Some(((needed / unit).ceil() * unit) as u64)
    }

    /// The bounds at `z` standard deviations, if there were `times` as many images of the same kind.
    fn bounds_at(&self, z: f64, times: f64) -> [f64; 2] {
        let [low, high] = self.bounds_of_images(z, times);
        let of_groups = self.of_groups.as_ref().map(|own| own.bounds_of_images(z, times));
        of_groups.map_or([low, high], |[least, most]| [low.min(least), high.max(most)])
    }

    fn bounds_of_images(&self, z: f64, times: f64) -> [f64; 2] {
        let Some(z) = self
            .clustering
            .map_or(Some(z), |clustering| clustering.quantile(z))
        else {
            return [-1.0, 1.0];
        };
        let times = times / self.clustering.map_or(1.0, |clustering| clustering.effect);
        let correction = if self.is_corrected { 0.5 } else { 0.0 };
        let [below, above] = match &self.spread {
            Spread::Counted(groups) => [1.0, -1.0].map(|side| {
                let squares = groups
                    .iter()
                    .map(|counts| counts.margin(side, z, times, correction).powi(2));
                squares.sum::<f64>().sqrt() / groups.len() as f64
            }),
            Spread::Mean(losses) => {
                // For mAP, the units measure the whole area under the curves, and the difference only 101 levels. The bounds hold both.
                let gap = self.difference + losses.mean;
                let [worse, better] = losses.margins(z, times);
                [worse + gap.max(0.0), better - gap.min(0.0)]
            }
            Spread::Binomial => {
                let all = f64::from(self.images) * times;
                let changed = (-self.difference * f64::from(self.images)).round() * times;
                return [
                    -binomial::upper(changed, all, z),
                    binomial::upper(all - changed, all, z) - 1.0,
                ];
            }
            Spread::Resampled(margins) => {
                // A bootstrap knows nothing of the disagreements that happen not to be in the sample.
                let agreeing = Counts {
                    better: 0.0,
                    worse: 0.0,
                    images: self.images.into(),
                };
                let unseen = if self.is_corrected {
                    agreeing.margin(1.0, z, times, correction)
                } else {
                    0.0
                };
                margins.map(|margin| (margin * z / Z / times.sqrt()).hypot(unseen))
            }
        };
        let whole = |margin: f64| margin.hypot(self.seeds_margin);
        [self.difference - whole(below), self.difference + whole(above)].map(|bound| bound.clamp(-1.0, 1.0))
    }
}

impl Counts {
    /// The distance from the estimate to Tango's lower bound, or to the upper one if `side` is negative.
    fn margin(self, side: f64, z: f64, times: f64, correction: f64) -> f64 {
        let (b, c) = if side > 0.0 {
            (self.better, self.worse)
        } else {
            (self.worse, self.better)
        };
        let (b, c, n) = (b * times, c * times, self.images * times);
        let is_rejected = |difference: f64| {
            // The most likely share of images that only the reference gets right, given this difference.
            let linear = (2.0 * n - b + c) * difference - b - c;
            let discriminant = linear * linear + 8.0 * n * c * difference * (1.0 - difference);
            let worse = (discriminant.max(0.0).sqrt() - linear) / (4.0 * n);
            let variance = n * (2.0 * worse + difference * (1.0 - difference));
            b - c - n * difference - correction > z * variance.max(0.0).sqrt()
        };
        let estimate = (b - c) / n;
        let (mut low, mut high) = (-1.0, estimate);
        for _ in 0..40 {
            let middle = (low + high) / 2.0;
            *(if is_rejected(middle) { &mut low } else { &mut high }) = middle;
        }
        estimate - low
    }
}

/// For each image, the number of seeds in which only our net is right, and only the reference.
fn discordant(own: &[&Answers], reference: &[&Answers], images: u32) -> Vec<[f64; 2]> {
    let mut images = vec![[0.0_f64; 2]; images as usize];
    for pair in own.iter().zip(reference) {
        if let (Answers::Classes { right: own, .. }, Answers::Classes { right: other, .. }) = pair {
            for (image, (own, other)) in images.iter_mut().zip(own.iter().zip(other.iter())) {
                image[usize::from(other)] += f64::from(own != other);
            }
        }
    }
    images
}

/// The counts for consecutive groups of images of these sizes.
fn counted(own: &[&Answers], reference: &[&Answers], sizes: &[u32]) -> Spread {
    let images = discordant(own, reference, sizes.iter().sum());
    let (seeds, mut rest) = (own.len() as f64, images.as_slice());
    let of_group = |&size: &u32| {
        let group = rest
            .split_off(..size as usize)
            .filter(|group| !group.is_empty())?;
        let sum = |of: fn(&[f64; 2]) -> f64| group.iter().map(of).sum::<f64>();
        let (better, worse) = (sum(|image| image[0]), sum(|image| image[1]));
        // Seeds tend to fail on the same images. Two made-up images, on which all seeds agree, keep this
        // estimate cautious while there are few real ones.
        let together = sum(|image| (image[0] - image[1]).powi(2)) + 2.0 * seeds * seeds;
        let effect = (together / (better + worse + 2.0 * seeds)).clamp(1.0, seeds);
        Some(Counts {
            better: better / effect,
            worse: worse / effect,
            images: f64::from(size) * seeds / effect,
        })
    };
    Spread::Counted(sizes.iter().filter_map(of_group).collect())
}

fn resampled(own: &[&Answers], reference: &[&Answers], difference: f64) -> Spread {
    let mut samples = Vec::new();
    for pair in own.iter().zip(reference) {
        if let (Answers::Objects { resampled: ours, .. }, Answers::Objects { resampled: other, .. }) = pair {
            samples.resize(ours.len(), 0.0);
            for (sample, (ours, other)) in samples.iter_mut().zip(ours.iter().zip(other)) {
                *sample += (ours - other) / own.len() as f64;
            }
        }
    }
    samples.sort_by(f64::total_cmp);
    let outside = samples.len() / 20;
    let (low, high) = (samples[outside - 1], samples[samples.len() - outside]);
    Spread::Resampled([difference - low, high - difference].map(|margin| margin.max(0.0)))
}

fn mean(values: impl ExactSizeIterator<Item = f64>) -> f64 {
    let count = values.len();
    values.sum::<f64>() / count as f64
}

#[cfg(test)]
mod tests;
