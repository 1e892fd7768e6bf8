//! Where the net that a confirmation recommends errs on the unseen images, and how precise its accuracy is.

use crate::build::Build;
use crate::confirm::paired::Score;
use crate::confirm::result::Confirmation;
use crate::performance::measured;
use crate::plan::{Plan, Results};
use imgcalc_shared::dataset::{DIVIDED_GROUP, Subset};
use imgcalc_shared::task::{Answers, Evaluated, Outcome, Task, TaskId};
use imgcalc_shared::training::Measure;
use std::collections::BTreeMap;

#[derive(Clone, Debug, PartialEq)]
pub struct Errors {
    /// The images that were tested.
    pub images: Subset,
    /// The two-sided 95 % interval of the accuracy.
    pub interval: [f64; 2],
    /// For each class of the dataset: its accuracy, or its average precision; `None` if it has no test image.
    pub accuracies: Vec<Option<f64>>,
    /// The test images of each class. Empty for a detector.
    pub sizes: Vec<u32>,
    /// Shortened. Empty if there are very many classes.
    pub names: Vec<String>,
    /// By class, and then by number. Empty for a detector.
    pub mistakes: Vec<Mistake>,
}

/// An image that has got the wrong class.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mistake {
    pub class: u16,
    /// Its place among the tested images of its class.
    pub nth: u32,
    /// Only a tournament records it.
    pub taken_for: Option<u16>,
}

/// How many images of one class were taken for another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Confusion {
    pub class: u16,
    pub taken_for: u16,
    pub images: u32,
}

/// The latest finished test of a training's net on images that are wanted.
pub fn test_of<'a>(
    plan: &Plan,
    results: &'a impl Results,
    training: TaskId,
    is_wanted: impl Fn(Subset) -> bool,
) -> Option<(Subset, &'a Evaluated)> {
    let mut latest_first = plan.tasks.iter().rev();
    latest_first.find_map(|planned| match (&planned.task, results.outcome(&planned.id)?) {
        (Task::Evaluate(task), Outcome::Evaluate(evaluated))
            if task.weights == training && is_wanted(task.images) =>
        {
            Some((task.images, evaluated))
        }
        _ => None,
    })
}

impl Errors {
    /// `None` unless the build has trained the net that `found` recommends.
    pub fn of(build: &Build, plan: &Plan, results: &impl Results, found: &Confirmation) -> Option<Errors> {
        let is_final = |images: Subset| images.total() == found.images;
        let (images, own) = test_of(plan, results, found.used().task, is_final)?;
        let (_, reference) = test_of(plan, results, found.reference.task, is_final)?;
        Errors::new(images, own, reference, build.confirmation()?.measure)
    }

    /// The test of the reference has the names and the groups.
    fn new(images: Subset, own: &Evaluated, reference: &Evaluated, measure: Measure) -> Option<Errors> {
        let score = Score::of(&[&own.answers], measure);
        let (interval, sizes, mistakes) = match &own.answers {
            Answers::Classes { sizes, right } => {
                let places = (0..)
                    .zip(sizes)
                    .flat_map(|(class, &size)| (0..size).map(move |nth| (class, nth)));
                let judged: Vec<((u16, u32), bool)> = places.zip(right.iter()).collect();
                let weights = measure.weights(sizes);
                let residuals = judged.iter().map(|&((class, _), is_right)| {
                    let mean = score.classes[usize::from(class)].filter(|_| !measure.is_plain());
                    weights[usize::from(class)] * (f64::from(is_right) - mean.unwrap_or(score.accuracy))
                });
                let effect = design_effect(residuals, &reference.groups);
                let independent = f64::from(measure.effective_images(sizes)) / effect;
                let share = measured(score.accuracy, independent as u32);
                let wrong = judged.iter().filter(|(_, is_right)| !is_right).enumerate();
                let mistakes = wrong.map(|(at, &((class, nth), _))| Mistake {
                    class,
                    nth,
                    taken_for: own.taken_for.get(at).copied(),
                });
                ([share.low, share.high], sizes.clone(), mistakes.collect())
            }
            Answers::Objects { resampled, .. } => {
                let mut sorted = resampled.clone();
                sorted.sort_by(f64::total_cmp);
                let tail = sorted.len() / 40;
                let interval = [*sorted.get(tail)?, sorted[sorted.len() - 1 - tail]];
                (interval, Vec::new(), Vec::new())
            }
            Answers::Means { .. } => return None,
        };
        Some(Errors {
            images,
            interval,
            accuracies: score.classes,
            sizes,
            names: reference.names.clone(),
            mistakes,
        })
    }

    /// The classes that have test images, each with its accuracy, the weakest first.
    pub fn weakest_first(&self) -> Vec<(u16, f64)> {
        let tested = (0..).zip(&self.accuracies);
        let mut classes = Vec::from_iter(tested.filter_map(|(class, accuracy)| Some((class, (*accuracy)?))));
        classes.sort_by(|a, b| a.1.total_cmp(&b.1));
        classes
    }

    /// The commonest first.
    pub fn confusions(&self) -> Vec<Confusion> {
        let mut counts: BTreeMap<(u16, u16), u32> = BTreeMap::new();
        for mistake in &self.mistakes {
            if let Some(taken_for) = mistake.taken_for {
                *counts.entry((mistake.class, taken_for)).or_default() += 1;
            }
        }
        let mut all = Vec::from_iter(counts.into_iter().map(|((class, taken_for), images)| Confusion {
            class,
            taken_for,
            images,
        }));
        all.sort_by_key(|confusion| std::cmp::Reverse(confusion.images));
        all
    }
}

/// The factor by which the variance of a mean grows, because the images of a group are right or wrong together. It is at least 1.
fn design_effect(residuals: impl Iterator<Item = f64>, groups: &[u32]) -> f64 {
    let mut of_images = 0.0;
    let mut of_single_images = 0.0;
    let mut sums: BTreeMap<u32, f64> = BTreeMap::new();
    for (residual, &group) in residuals.zip(groups) {
        of_images += residual * residual;
        if group != DIVIDED_GROUP {
            *sums.entry(group).or_default() += residual;
        } else {
            of_single_images += residual * residual;
        }
    }
    let of_groups: f64 = sums.values().map(|sum| sum * sum).sum();
    ((of_groups + of_single_images) / of_images).max(1.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::task::Bits;

    fn errors(sizes: &[u32], right: &[bool], taken_for: &[u16], groups: Vec<u32>) -> Errors {
        let evaluated = Evaluated {
            answers: Answers::Classes {
                sizes: sizes.to_vec(),
                right: Bits::of(right),
            },
            names: Vec::new(),
            groups,
            taken_for: taken_for.to_vec(),
        };
        let images = Subset::first(0, 0, right.len() as u32);
        Errors::new(images, &evaluated, &evaluated, Measure::Accuracy).unwrap()
    }

    #[test]
    fn mistakes_keep_their_places_and_add_up_to_confusions() {
        let right = [true, false, true, false, false, true, false];
        let found = errors(&[3, 0, 4], &right, &[2, 0, 1, 0], Vec::new());
        let places = Vec::from_iter(found.mistakes.iter().map(|one| (one.class, one.nth)));
        assert_eq!(places, [(0, 1), (2, 0), (2, 1), (2, 3)]);
        let confusions = found.confusions();
        let counts = Vec::from_iter(
            confusions
                .iter()
                .map(|one| (one.class, one.taken_for, one.images)),
        );
        assert_eq!(counts, [(2, 0, 2), (0, 2, 1), (2, 1, 1)]);
        assert_eq!(found.weakest_first(), [(2, 0.25), (0, 2.0 / 3.0)]);
        assert!(
            errors(&[3, 0, 4], &right, &[], Vec::new())
                .confusions()
                .is_empty()
        );
    }

    /// Wilson's interval for 81 of 263 is from Newcombe, Statistics in Medicine 17 (1998), table II.
    #[test]
    fn copies_of_images_do_not_narrow_the_interval() {
        for copies in [1, 4] {
            let images = 263 * copies;
            let right = Vec::from_iter((0..images).map(|image| image / copies < 81));
            let groups = (0..images).map(|image| image / copies).collect();
            let [low, high] = errors(&[images], &right, &[], groups).interval;
            assert!(
                (low - 0.2553).abs() < 3e-4 && (high - 0.3662).abs() < 3e-4,
                "{low} {high}"
            );
        }
    }
}
