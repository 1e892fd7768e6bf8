//! Checks what a deployment does to save time: 8-bit integers, and early steps that answer if they are confident.
//!
//! Like finalists, the candidates are compared with one reference, in an order that does not depend on the labels: the last net
//! alone, then with early steps that answer more and more of the images. Testing stops at the first that does not hold. So all
//! losses together exceed the limit in at most 5 % of deployments. Requiring the same against a second reference keeps that
//! bound for each.

use super::cascade::Cascade;
use super::paired::{Paired, Z};
use imgcalc_shared::task::Answers;
use imgcalc_shared::training::Measure;

/// What every candidate is held to.
pub struct Check<'a> {
    pub reference: &'a Answers,
    pub measure: Measure,
    pub images: u32,
    /// The group of each answer; empty if the images have none.
    pub groups: &'a [u32],
    /// The largest acceptable loss, 0 to 1.
    pub lose: f64,
}

impl Check<'_> {
    /// The fewest images on which a net holds that gets the same ones right as the reference.
    pub fn images_min(lose: f64) -> f64 {
        // Solves n · lose − ½ = Z √(n · lose · (1 − lose)).
        let spread = Z * (1.0 - lose).sqrt();
        let root = (spread + (spread * spread + 2.0).sqrt()) / 2.0;
        (root * root / lose).floor() + 1.0
    }

    pub fn paired(&self, answers: &Answers) -> Paired {
        Paired::of(
            &[answers],
            &[self.reference],
            self.measure,
            self.images,
            self.groups,
        )
    }

    pub fn holds(&self, answers: &Answers) -> bool {
        self.paired(answers).bounds()[0] > -self.lose
    }

    /// The lowest confidence at which early steps may answer; `None` if none holds. Clients and hosts may begin at any step, so all
    /// those cascades must hold.
    pub fn threshold(&self, cascade: &Cascade) -> Option<f32> {
        let from = |step: usize| Cascade {
            early: cascade.early[step..].into(),
            last: cascade.last,
        };
        let all_hold = |&threshold: &f32| {
            (0..=cascade.early.len()).all(|step| {
                from(step)
                    .answers(threshold)
                    .is_some_and(|answers| self.holds(&answers))
            })
        };
        cascade.thresholds().take_while(all_hold).last()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::confirm::cascade::Step;
    use imgcalc_shared::digest::Digest;
    use imgcalc_shared::task::Bits;

    fn answers(right: impl Iterator<Item = bool>) -> Answers {
        let right = Vec::from_iter(right);
        Answers::Classes {
            sizes: vec![right.len() as u32],
            right: Bits::of(&right),
        }
    }

    fn check(reference: &Answers, images: usize, lose: f64) -> Check<'_> {
        Check {
            reference,
            measure: Measure::default(),
            images: images as u32,
            groups: &[],
            lose,
        }
    }

    /// Each image has a difficulty d from 0 to 1. The reference is wrong with a probability of 0.05 d, the last net with 0.07 d,
    /// and the first with 0.17 d. If the first answers up to d, they lose 0.01 + 0.05 d² together.
    #[test]
    fn all_losses_together_exceed_the_limit_in_at_most_one_of_twenty_deployments() {
        let (images, lose, runs) = (1000, 0.04, 400);
        let (mut exceeded, mut sure) = (0, 0.0);
        for run in 0..runs {
            let draw = |image: usize| -> [f32; 4] {
                let digits = Digest::of_value(&(run, image)).to_string();
                std::array::from_fn(|at| {
                    f32::from(u16::from_str_radix(&digits[4 * at..][..4], 16).unwrap()) / 65536.0
                })
            };
            let drawn = Vec::from_iter((0..images).map(draw));
            let [reference, last, first] = [(1, 0.05), (2, 0.07), (3, 0.17)]
                .map(|(net, wrong)| answers(drawn.iter().map(|image| image[net] >= wrong * image[0])));
            let confidences = Vec::from_iter(drawn.iter().map(|image| 1.0 - image[0]));
            let cascade = Cascade {
                early: vec![Step {
                    answers: &first,
                    confidences: &confidences,
                }],
                last: &last,
            };
            let answered =
                1.0 - f64::from(check(&reference, images, lose).threshold(&cascade).unwrap_or(1.0));
            exceeded += u32::from(0.01 + 0.05 * answered * answered > lose);
            sure += answered / f64::from(runs);
        }
        assert!(exceeded <= runs / 20, "{exceeded} of {runs}");
        assert!(sure > 0.4, "{sure}");
    }

    #[test]
    fn a_step_that_finds_nothing_is_not_proved_lossless_by_the_score_of_the_last() {
        let [blind, last] = [0.0, 0.9].map(|accuracy| Answers::Objects {
            accuracy,
            classes: vec![Some(accuracy)],
            resampled: vec![accuracy; 200],
        });
        let cascade = Cascade {
            early: vec![Step {
                answers: &blind,
                confidences: &[1.0; 1000],
            }],
            last: &last,
        };
        let check = check(&last, 1000, 0.05);
        assert!(check.holds(&last));
        assert_eq!(check.threshold(&cascade), None);
    }

    #[test]
    fn no_threshold_holds_on_too_few_images_or_after_a_last_net_that_does_not() {
        let least = Check::images_min(0.01) as usize;
        for (images, wrong, expected) in [(least - 1, 0, None), (least, 0, Some(0.4)), (1000, 20, None)] {
            let [perfect, last] = [0, wrong].map(|wrong| answers((0..images).map(|image| image >= wrong)));
            let confidences = vec![0.4; images];
            let cascade = Cascade {
                early: vec![Step {
                    answers: &perfect,
                    confidences: &confidences,
                }],
                last: &last,
            };
            assert_eq!(
                check(&perfect, images, 0.01).threshold(&cascade),
                expected,
                "{images}"
            );
        }
    }
}
