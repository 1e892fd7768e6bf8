//! Checks what a deployment does to save time: 8-bit integers, and a first net that answers if it is confident.
//!
//! Like finalists, the candidates are compared with one reference, in an order that does not depend on the labels: the last net
//! alone, then with a first net that answers more and more of the images. Testing stops at the first that does not hold. So all
//! losses together exceed the limit in at most 5 % of deployments.

use super::paired::{Paired, Z};
use imgcalc_shared::task::{Answers, Bits};
use imgcalc_shared::training::Measure;

/// Each threshold lets the first net answer this fraction of the images more.
const STEPS: usize = 50;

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

/// Two classifiers' answers for the same images.
pub struct Cascade<'a> {
    pub first: &'a Answers,
    /// The first net's highest probability for each image, in the order of its answers.
    pub confidences: &'a [f32],
    pub last: &'a Answers,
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

    /// The lowest confidence at which the first net may answer; `None` if none holds.
    pub fn threshold(&self, cascade: &Cascade) -> Option<f32> {
        let mut ranked = cascade.confidences.to_vec();
        ranked.sort_by(|a, b| b.total_cmp(a));
        if ranked.is_empty() || !self.holds(cascade.last) {
            return None;
        }
        let thresholds = (1..=STEPS).map(|step| ranked[(step * ranked.len()).div_ceil(STEPS) - 1]);
        thresholds
            .take_while(|&threshold| self.holds(&cascade.answers(threshold)))
            .last()
    }
}

impl Cascade<'_> {
    /// The share of the images that the first net answers.
    pub fn sure(&self, threshold: f32) -> f64 {
        let sure = self
            .confidences
            .iter()
            .filter(|&&confidence| confidence >= threshold);
        sure.count() as f64 / self.confidences.len() as f64
    }

    /// The answers of both together. A detector has no confidence in a whole image, so only its last net answers.
    pub fn answers(&self, threshold: f32) -> Answers {
        let (Answers::Classes { right: first, .. }, Answers::Classes { right: last, sizes }) =
            (self.first, self.last)
        else {
            return self.last.clone();
        };
        let images = self.confidences.iter().zip(first.iter().zip(last.iter()));
        let right =
            images.map(|(&confidence, (first, last))| if confidence >= threshold { first } else { last });
        Answers::Classes {
            sizes: sizes.clone(),
            right: Bits::of(&Vec::from_iter(right)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::digest::Digest;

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
                first: &first,
                confidences: &confidences,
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
    fn no_threshold_holds_on_too_few_images_or_after_a_last_net_that_does_not() {
        let least = Check::images_min(0.01) as usize;
        for (images, wrong, expected) in [(least - 1, 0, None), (least, 0, Some(0.4)), (1000, 20, None)] {
            let [perfect, last] = [0, wrong].map(|wrong| answers((0..images).map(|image| image >= wrong)));
            let cascade = Cascade {
                first: &perfect,
                confidences: &vec![0.4; images],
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
