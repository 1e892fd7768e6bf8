//! Incremental inference: an image passes through steps with ever larger pictures, until one is confident enough.
//!
//! The steps are chosen here, on validation images. They share one threshold, which [`super::levers`] then sets on unseen images.

use imgcalc_shared::model::is_sure;
use imgcalc_shared::task::{Answers, Bits};

/// Number of thresholds that are tried. Each lets the first step answer an equal share of the images more.
const THRESHOLDS: usize = 100;
/// A fine step takes at most one in so many of the images that are left.
const FINE_STEPS: usize = 25;
/// Early steps pay if they bring the time or the bytes down to this share.
pub const WORTHWHILE: f64 = 0.9;
/// Each further net, as a step or in an ensemble, must bring the cost down to this share.
pub(crate) const NET_WORTHWHILE: f64 = 0.95;

/// What a classifier or an ensemble makes of some images.
#[derive(Clone, Copy)]
pub struct Step<'a> {
    pub answers: &'a Answers,
    /// Its highest probability for each image, in the order of its answers.
    pub confidences: &'a [f32],
}

pub struct Cascade<'a> {
    /// In the order in which they run.
    pub early: Vec<Step<'a>>,
    pub last: &'a Answers,
}

/// A step that could be deployed.
pub struct Candidate<'a> {
    pub step: Step<'a>,
    /// The size of its pictures.
    pub values: usize,
    pub nets: usize,
    /// Per image in batches, in any unit.
    pub time: f64,
    /// For an image that comes alone.
    pub latency_us: f64,
    /// Of all frequencies that it reads.
    pub bytes: f64,
}

impl Cascade<'_> {
    /// The highest first. They lie between two images, whose last bits may differ in a host.
    pub fn thresholds(&self) -> impl Iterator<Item = f32> {
        self.thresholds_after((1..=THRESHOLDS).map(|nth| (nth, THRESHOLDS)))
    }

    /// The same with smaller steps at the end. If a twentieth of the images is left, another hundredth is a fifth of their time.
    pub fn fine_thresholds(&self) -> impl Iterator<Item = f32> {
        let parts = THRESHOLDS * THRESHOLDS;
        let next = |&left: &usize| left.checked_sub((left / FINE_STEPS).clamp(THRESHOLDS / 10, THRESHOLDS));
        let left = std::iter::successors(Some(parts), next).skip(1).chain([0]);
        self.thresholds_after(left.map(move |left| (parts - left, parts)))
    }

    /// Those at which the first step answers these fractions of the images.
    fn thresholds_after(&self, fractions: impl Iterator<Item = (usize, usize)>) -> impl Iterator<Item = f32> {
        let mut ranked = self
            .early
            .first()
            .map_or(Vec::new(), |step| step.confidences.into());
        ranked.sort_by(|a, b| b.total_cmp(a));
        fractions.filter_map(move |(nth, parts)| {
            let at = (nth * ranked.len()).div_ceil(parts).checked_sub(1)?;
            Some(ranked[at].midpoint(*ranked.get(at + 1).unwrap_or(&ranked[at])))
        })
    }

    /// The share of the images that reach each step, including the last.
    pub fn reached(&self, threshold: f32) -> Vec<f64> {
        let images = self.early.first().map_or(1, |step| step.confidences.len());
        let mut left: Vec<usize> = (0..images).collect();
        let mut shares = vec![1.0];
        for step in &self.early {
            left.retain(|&image| !is_sure(step.confidences[image], threshold));
            shares.push(left.len() as f64 / images as f64);
        }
        shares
    }

    /// The answers of all steps together. `None` if a step has only a score for all images, such as mAP, which does not show
    /// what the images that it answers would lose.
    pub fn answers(&self, threshold: f32) -> Option<Answers> {
        if self.early.is_empty() {
            return Some(self.last.clone());
        }
        let sizes = class_sizes(self.last)?;
        if self.early.iter().any(|step| class_sizes(step.answers).is_none()) {
            return None;
        }
        let mut all: Vec<bool> = right(self.last).collect();
        for step in self.early.iter().rev() {
            for ((is_right, own), &confidence) in
                all.iter_mut().zip(right(step.answers)).zip(step.confidences)
            {
                if is_sure(confidence, threshold) {
                    *is_right = own;
                }
            }
        }
        Some(Answers::Classes {
            sizes: sizes.into(),
            right: Bits::of(&all),
        })
    }

    /// [`Cascade::reached`] at the lowest threshold that spoils at most this share of the images. Lucky gains are not set against that,
    /// because the choice among many cascades would favour them.
    fn reached_within(&self, lose: f64) -> Vec<f64> {
        let allowed = lose * right(self.last).count() as f64;
        let is_allowed = |answers: Answers| {
            let spoilt = right(self.last)
                .zip(right(&answers))
                .filter(|&(before, after)| before && !after);
            spoilt.count() as f64 <= allowed
        };
        self.reached(
            self.thresholds()
                .take_while(|&threshold| self.answers(threshold).is_some_and(is_allowed))
                .last()
                .unwrap_or(f32::INFINITY),
        )
    }
}

/// `None` unless each image is judged as right or wrong.
fn class_sizes(answers: &Answers) -> Option<&[u32]> {
    match answers {
        Answers::Classes { sizes, .. } => Some(sizes),
        Answers::Objects { .. } | Answers::Means { .. } => None,
    }
}

pub(crate) fn right(answers: &Answers) -> impl Iterator<Item = bool> {
    let mut bits = Vec::new();
    if let Answers::Classes { right, sizes } = answers {
        bits = right.iter().collect();
        bits.truncate(sizes.iter().sum::<u32>() as usize);
    }
    bits.into_iter()
}

/// The mean cost of an image. If the costs are nested, as the bytes of a format's prefixes are, a step adds only the difference.
pub fn mean_cost(reached: &[f64], costs: impl Iterator<Item = f64>, are_nested: bool) -> f64 {
    let passed_on = |step: usize| reached.get(step + 1).filter(|_| are_nested).unwrap_or(&0.0);
    costs
        .enumerate()
        .map(|(step, cost)| cost * (reached[step] - passed_on(step)))
        .sum()
}

/// The candidates to run, in order; `None` if none fits into the latency. The first candidate is the net that the user asked for, and
/// the few others are ordered by size. The steps minimise the mean time or, if that saves too little, the bytes.
pub fn choose(candidates: &[Candidate], lose: f64, latency_us: f64, are_nested: bool) -> Option<Vec<usize>> {
    let fits = |steps: &[usize]| steps.iter().map(|&at| candidates[at].latency_us).sum::<f64>() <= latency_us;
    let fitting = (0..candidates.len()).rev().filter(|&at| fits(&[at]));
    let last = fitting.max_by_key(|&at| {
        (
            at == 0,
            right(candidates[at].step.answers)
                .filter(|&is_right| is_right)
                .count(),
        )
    })?;

    let mut sequences = vec![vec![last]];
    for (at, candidate) in candidates.iter().enumerate().rev() {
        let later = sequences
            .iter()
            .filter(|steps| candidate.values < candidates[steps[0]].values);
        let longer: Vec<Vec<usize>> = later
            .map(|steps| [&[at], &steps[..]].concat())
            .filter(|steps| fits(steps))
            .collect();
        sequences.extend(longer);
    }
    let priced = |steps: Vec<usize>| {
        let each = || steps.iter().map(|&at| &candidates[at]);
        let cascade = Cascade {
            early: each().take(steps.len() - 1).map(|one| one.step).collect(),
            last: candidates[last].step.answers,
        };
        let reached = cascade.reached_within(lose);
        let handicap = NET_WORTHWHILE.powi(each().map(|one| one.nets as i32).sum());
        let costs = [
            mean_cost(&reached, each().map(|one| one.time), false),
            mean_cost(&reached, each().map(|one| one.bytes), are_nested),
        ];
        (steps, costs, handicap)
    };
    let priced: Vec<_> = sequences.into_iter().map(priced).collect();
    let (_, alone, _) = priced[0];
    let best = |kind: usize| {
        let paying = priced
            .iter()
            .filter(|(_, costs, _)| costs[kind] <= WORTHWHILE * alone[kind]);
        paying
            .map(|(steps, costs, handicap)| (steps, costs[kind] / handicap))
            .min_by(|a, b| a.1.total_cmp(&b.1))
    };
    Some(
        best(0)
            .or_else(|| best(1))
            .map_or(vec![last], |(steps, _)| steps.clone()),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each candidate has a size, a number of nets, and the number of the 100 images that it is sure of and gets right.
    fn chosen(early: &[(usize, usize, usize)], latency_us: f64) -> Option<Vec<usize>> {
        let all = [&[(100, 1, 100)], early].concat();
        let results: Vec<(Answers, Vec<f32>)> = all
            .iter()
            .map(|&(.., known)| {
                let right: Vec<bool> = (0..100).map(|image| image < known).collect();
                (
                    Answers::Classes {
                        sizes: vec![100],
                        right: Bits::of(&right),
                    },
                    right.into_iter().map(f32::from).collect(),
                )
            })
            .collect();
        let candidates = all
            .iter()
            .zip(&results)
            .map(|(&(values, nets, _), (answers, confidences))| {
                let time = (values * nets) as f64;
                Candidate {
                    step: Step { answers, confidences },
                    values,
                    nets,
                    time,
                    latency_us: time,
                    bytes: 100.0,
                }
            });
        choose(&candidates.collect::<Vec<_>>(), 0.01, latency_us, true)
    }

    #[test]
    fn only_steps_and_ensembles_that_pay_are_chosen() {
        let any = f64::INFINITY;
        assert_eq!(
            chosen(&[(2, 1, 60), (10, 1, 85), (30, 1, 98)], any).unwrap(),
            [1, 2, 3, 0]
        );
        assert_eq!(chosen(&[(2, 1, 60), (10, 1, 65)], any).unwrap(), [1, 0]);
        assert_eq!(
            chosen(&[(2, 1, 60), (2, 2, 80), (20, 1, 95)], any).unwrap(),
            [2, 3, 0]
        );
        assert_eq!(chosen(&[(2, 1, 60), (2, 2, 63)], any).unwrap(), [1, 0]);
        assert_eq!(chosen(&[(50, 1, 55)], any).unwrap(), [0]);
    }

    #[test]
    fn the_hardest_image_stays_within_the_latency() {
        let early = [(2, 1, 60), (10, 1, 85), (30, 1, 98)];
        assert_eq!(chosen(&early, 112.0).unwrap(), [1, 2, 0]);
        assert_eq!(chosen(&early, 33.0).unwrap(), [1, 3]);
        assert_eq!(chosen(&early, 1.0), None);
    }
}
