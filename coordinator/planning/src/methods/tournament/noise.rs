//! How far accuracies on the validation images vary by chance.

/// The standard error of an accuracy. Two right and two wrong images are added (Agresti and Coull, 1998), so that a handful of images
/// without an error does not count as certain.
pub(super) fn standard_error(accuracy: f64, images: u32) -> f64 {
    let images = f64::from(images);
    let share = (accuracy.clamp(0.0, 1.0) * images + 2.0) / (images + 4.0);
    (share * (1.0 - share) / (images + 4.0)).sqrt()
}

/// The loss of accuracy from which a training counts as harmful. It is compared with the best of many, which has had luck.
pub(super) fn harm(accuracy: f64, images: u32) -> f64 {
    const LEAST: f64 = 0.03;
    LEAST.max(3.0 * standard_error(accuracy, images))
}

/// The lead by which the best of so many challengers must beat a net. Two trainings of related nets disagree on about as many images
/// as each gets wrong, so their difference has about one standard error. The factor is the expected maximum of such differences.
pub(super) fn margin(accuracy: f64, images: u32, challengers: usize) -> f64 {
    (2.0 * (1.0 + challengers as f64).ln()).sqrt() * standard_error(accuracy, images)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_images_and_many_challengers_widen_the_margins() {
        assert_eq!(harm(0.95, 1_000), 0.03);
        assert!(harm(1.0, 15) > 3.0 / 15.0);
        let [one, seven] = [1, 7].map(|challengers| margin(0.9, 1_000, challengers));
        assert!(
            (0.011..0.012).contains(&one) && (0.019..0.020).contains(&seven),
            "{one} {seven}"
        );
    }
}
