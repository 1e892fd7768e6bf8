//! Estimates the speed of every cascade of some students, to decide which of them learn on.
//!
//! It is far cheaper than the choice in [`super::proof`], and knows neither the user's limits nor their batch. So other limits never
//! lead to other trainings.

use imgcalc_shared::model::AUDIT_SHARE;
use imgcalc_shared::task::StepCost;

use super::price::Usage;
use super::proof::STUDENTS_MAX;
use crate::confirm::cascade::NET_WORTHWHILE;

/// The shares of changed answers at which a cascade is judged. Labels let about twice the allowed loss change.
pub(crate) const RISKS: [f64; 4] = [0.01, 0.02, 0.04, 0.08];
/// If most images get the same answer, such as "nothing", the others may lose this many times the risk.
const RARE_FACTOR: f64 = 2.5;
/// Thresholds are evenly spaced in the logit of the confidence, from the first of these to the second.
const LOGITS: [f64; 2] = [-4.0, 12.0];
const LEVELS: usize = 128;

/// A student on some images.
#[derive(Clone)]
pub(crate) struct Tried {
    pub(crate) keep: u16,
    pub(crate) cost: StepCost,
    /// For each image, the number of thresholds that its confidence reaches, and whether its answer is not the model's.
    answers: Vec<(usize, bool)>,
}

/// What all cascades have in common.
pub(crate) struct Estimator {
    pub(crate) model: StepCost,
    pub(crate) usage: Usage,
    /// The share of the images that do not get the model's commonest answer.
    pub(crate) uncommon: f64,
}

#[derive(Clone)]
pub(crate) struct Estimate {
    /// Their places, in the order in which they run.
    pub(crate) students: Vec<usize>,
    /// For each of [`RISKS`].
    pub(crate) speedups: [f64; RISKS.len()],
    /// The largest share of its time that it spends on decoding.
    pub(crate) decoding: f64,
}

impl Tried {
    pub(crate) fn new(keep: u16, cost: StepCost, answers: impl Iterator<Item = (f32, bool)>) -> Tried {
        let level = |confidence: f32| {
            let logit = libm::log(f64::from(confidence) / f64::from(1.0 - confidence));
            (((logit - LOGITS[0]) / (LOGITS[1] - LOGITS[0]) * LEVELS as f64) as usize).min(LEVELS - 1) + 1
        };
        Tried {
            keep,
            cost,
            answers: answers
                .map(|(confidence, is_changed)| (level(confidence), is_changed))
                .collect(),
        }
    }
}

impl Estimate {
    /// The geometric mean of its speed-ups.
    pub(crate) fn speedup(&self) -> f64 {
        libm::pow(self.speedups.iter().product(), 1.0 / RISKS.len() as f64)
    }

    /// One of its speed-ups, lowered so that each student has to earn its place.
    pub(crate) fn merit(&self, speedup: f64) -> f64 {
        self.students.iter().fold(speedup, |own, _| own * NET_WORTHWHILE)
    }
}

impl Estimator {
    /// All cascades, the best first. Each student comes with the share of its wrong answers that is counted.
    pub(crate) fn ranked(&self, students: &[(&Tried, f64)]) -> Vec<Estimate> {
        let mut orders: Vec<Vec<usize>> = (0..students.len()).map(|at| vec![at]).collect();
        let mut next = 0;
        while let Some(order) = orders
            .get(next)
            .filter(|order| order.len() < STUDENTS_MAX)
            .cloned()
        {
            let keep = students[order[order.len() - 1]].0.keep;
            let larger = (0..students.len()).filter(|&at| students[at].0.keep > keep);
            orders.extend(larger.map(|at| [&order[..], &[at]].concat()));
            next += 1;
        }
        let mut all: Vec<Estimate> = orders.into_iter().map(|order| self.of(students, order)).collect();
        all.sort_by(|a, b| b.merit(b.speedup()).total_cmp(&a.merit(a.speedup())));
        all
    }

    fn of(&self, students: &[(&Tried, f64)], order: Vec<usize>) -> Estimate {
        let images = students[order[0]].0.answers.len();
        // What lowering the threshold to a level adds: wrong answers, and for each step the images that go no further.
        let mut wrong = [0.0; LEVELS + 1];
        let mut answered = vec![[0.0; LEVELS + 1]; order.len()];
        for image in 0..images {
            let mut highest = 0;
            for (step, &at) in order.iter().enumerate() {
                let (own, weight) = students[at];
                let (level, is_changed) = own.answers[image];
                if level > highest {
                    if is_changed {
                        wrong[level] += weight;
                        wrong[highest] -= weight;
                    }
                    highest = level;
                }
                answered[step][highest] += 1.0 / images as f64;
            }
        }
        let model_us = self
            .usage
            .total_us(self.model.first_us, self.model.net.image_us());
        let times = RISKS.map(|risk| {
            let allowed = risk * images as f64 * (RARE_FACTOR * self.uncommon).min(1.0);
            let sums = (1..=LEVELS).rev().scan(0.0, |sum, level| {
                *sum += wrong[level];
                Some(*sum)
            });
            let lowest = LEVELS + 1 - sums.take_while(|sum| *sum <= allowed + 1e-9).count();
            let costs = order.iter().map(|&at| &students[at].0.cost).chain([&self.model]);
            let mut decoding_us = 0.0;
            let mut nets_us = 0.0;
            for (step, cost) in costs.enumerate() {
                let done: f64 = step
                    .checked_sub(1)
                    .map_or(0.0, |before| answered[before][lowest..].iter().sum());
                let share = 1.0 - done * (1.0 - AUDIT_SHARE);
                decoding_us += share * if step == 0 { cost.first_us } else { cost.later_us };
                nets_us += share * cost.net.image_us();
            }
            (
                self.usage.total_us(decoding_us, nets_us).max(f64::EPSILON),
                nets_us,
            )
        });
        Estimate {
            students: order,
            speedups: times.map(|(us, _)| model_us / us),
            decoding: times
                .iter()
                .map(|(us, nets_us)| 1.0 - nets_us / us)
                .fold(0.0, f64::max),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::task::BatchTimes;

    fn cost(us: f64) -> StepCost {
        StepCost {
            net: BatchTimes::each(us),
            ..StepCost::default()
        }
    }

    /// It is sure and right on so many of 100 images, and unsure and wrong on the others.
    fn student(keep: u16, us: f64, right: usize) -> Tried {
        let answers = (0..100).map(|image| if image < right { (1.0, false) } else { (0.0, true) });
        Tried::new(keep, cost(us), answers)
    }

    #[test]
    fn a_cascade_is_as_fast_as_its_steps_and_the_audit_allow() {
        let estimator = Estimator {
            model: cost(1000.0),
            usage: Usage::SINGLE,
            uncommon: 0.5,
        };
        let students = [student(1, 10.0, 60), student(4, 100.0, 90), student(2, 400.0, 70)];
        let ranked = estimator.ranked(&students.each_ref().map(|own| (own, 1.0)));
        assert_eq!((ranked.len(), &ranked[0].students), (7, &vec![0, 1]));
        let expected = 1000.0 / (10.0 + 0.406 * 100.0 + 0.109 * 1000.0);
        assert!((ranked[0].speedup() - expected).abs() < 1e-9);

        // With half of its ten wrong answers, a student may answer everything at the highest risk.
        let [.., cautious, bold] = estimator.ranked(&[(&students[1], 0.5)])[0].speedups;
        assert!((cautious - 1000.0 / 209.0).abs() < 1e-9 && (bold - 1000.0 / 110.0).abs() < 1e-9);
    }
}
