//! Decides when a net's answer for a small format is good enough that the image need not be sent in a larger format.
//!
//! Confidence is the highest class probability. A threshold comes with a guarantee: with at least 95 % certainty,
//! accuracy is at most `lose` below that of the last net alone. This holds for images like those used to set the threshold.

/// One-sided 97.5 % quantile of the normal distribution. The confidence interval is approximate; using 97.5 % leaves a
/// margin, so that the guarantee holds for at least 95 % of samples.
const Z: f64 = 1.96;
/// Number of thresholds that are tried.
const STEPS: usize = 200;

/// How the nets for the two formats did on one labelled image.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Judged {
    /// Highest class probability from the first net, 0 to 1.
    pub confidence: f32,
    /// Whether the first net is right.
    pub first: bool,
    /// Whether the last net is right.
    pub last: bool,
}

/// The effect of a threshold on a set of images.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Effect {
    /// Share of images that the first net answers, 0 to 1.
    pub sure: f64,
    /// Share of correct answers, 0 to 1.
    pub accuracy: f64,
}

/// The lowest confidence at which the first net may answer, if the accuracy is to fall by at most `lose` (0 to 1). `None` if
/// no such threshold exists, or if there are too few images to tell.
///
/// Thresholds are tried from high to low until one might break the guarantee. The certainty therefore holds for
/// the chosen threshold, however many are tried.
pub fn threshold(images: &[Judged], lose: f64) -> Option<f32> {
    let mut ranked = images.to_vec();
    ranked.sort_by(|a, b| b.confidence.total_cmp(&a.confidence));
    let mut chosen = None;
    for step in 1..=STEPS {
        let Some(next) = (step * ranked.len()).div_ceil(STEPS).checked_sub(1) else {
            break;
        };
        let threshold = ranked[next].confidence;
        if loss_at_most(images, threshold) > lose {
            break;
        }
        chosen = Some(threshold);
    }
    chosen
}

/// The smallest number of images that can prove a loss of at most `lose`, unless the first net is better than the last.
pub fn images_min(lose: f64) -> f64 {
    // If both nets get the same images right, the interval ends at Z / (images + 2).
    (Z / lose - 2.0).max(1.0).ceil()
}

/// Upper end of the confidence interval for the loss: Agresti and Min, "Simple improved confidence intervals for
/// comparing matched proportions", Statistics in Medicine 24 (2005), section 2.
fn loss_at_most(images: &[Judged], threshold: f32) -> f64 {
    let sure = images.iter().filter(|image| image.confidence >= threshold);
    let (mut worse, mut better) = (0.5, 0.5);
    for image in sure {
        worse += f64::from(u8::from(image.last && !image.first));
        better += f64::from(u8::from(image.first && !image.last));
    }
    let count = images.len() as f64 + 2.0;
    let difference = worse - better;
    let deviation = (worse + better - difference * difference / count).sqrt();
    (difference + Z * deviation) / count
}

/// The effect of a threshold on images other than those used to set it.
pub fn effect(images: &[Judged], threshold: f32) -> Effect {
    let count = images.len().max(1) as f64;
    let is_sure = |image: &&Judged| image.confidence >= threshold;
    let is_right = |image: &&Judged| if is_sure(image) { image.first } else { image.last };
    Effect {
        sure: images.iter().filter(is_sure).count() as f64 / count,
        accuracy: images.iter().filter(is_right).count() as f64 / count,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Numbers from 0 to 1 (Vigna's SplitMix64).
    struct Dice(u64);

    impl Dice {
        fn share(&mut self) -> f64 {
            self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
            let mut mixed = self.0;
            mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
            mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
            (mixed ^ (mixed >> 31)) as f64 / u64::MAX as f64
        }
    }

    /// Images of varying difficulty. Both nets fail more often on difficult ones, which the first net's confidence reflects.
    fn images(dice: &mut Dice, count: usize) -> Vec<Judged> {
        let image = |_| {
            let difficulty = dice.share();
            let right = 1.0 - 0.45 * difficulty;
            Judged {
                confidence: (right + 0.2 * (dice.share() - 0.5)).clamp(0.0, 1.0) as f32,
                first: dice.share() < right,
                last: dice.share() < 1.0 - 0.2 * difficulty,
            }
        };
        (0..count).map(image).collect()
    }

    #[test]
    fn the_promise_is_kept_in_at_least_95_percent_of_200_random_samples() {
        let all = images(&mut Dice(1), 200_000);
        let alone = effect(&all, f32::INFINITY).accuracy;
        for (lose, count) in [(0.01, 1000), (0.01, 5000), (0.03, 1000)] {
            let mut dice = Dice(count as u64);
            let (mut kept, mut sure) = (0, 0.0);
            for _ in 0..200 {
                let sample: Vec<Judged> = (0..count)
                    .map(|_| all[(dice.share() * (all.len() - 1) as f64) as usize])
                    .collect();
                let found = threshold(&sample, lose).unwrap_or(f32::INFINITY);
                let found = effect(&all, found);
                kept += usize::from(alone - found.accuracy <= lose);
                sure += found.sure / 200.0;
            }
            assert!(kept >= 190, "{kept} of 200 with {count} images and {lose}");
            assert!(sure > 0.03, "{sure} with {count} images and {lose}");
        }
    }

    #[test]
    fn few_images_prove_nothing_and_a_better_first_net_answers_everything() {
        assert_eq!(threshold(&[], 0.5), None);
        let best = Judged {
            confidence: 0.4,
            first: true,
            last: false,
        };
        assert_eq!(threshold(&[best; 20], 0.01), Some(0.4));
        let equal = Judged { last: true, ..best };
        assert_eq!(threshold(&[equal; 20], 0.01), None);
        let least = images_min(0.01) as usize;
        assert_eq!(threshold(&vec![equal; least - 1], 0.01), None);
        assert_eq!(threshold(&vec![equal; least], 0.01), Some(0.4));
        let effect = effect(&[equal, best], 0.5);
        assert_eq!((effect.sure, effect.accuracy), (0.0, 0.5));
    }
}
