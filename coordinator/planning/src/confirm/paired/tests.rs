use super::*;
use imgcalc_shared::task::Bits;

/// Our answers and the reference's, from the counts (better, worse, images) of each class.
fn answers(classes: &[(u32, u32, u32)]) -> [Answers; 2] {
    [true, false].map(|is_own| {
        let bits = classes.iter().flat_map(|&(better, worse, images)| {
            (0..images).map(move |image| image >= better + worse || (image < better) == is_own)
        });
        Answers::Classes {
            sizes: classes.iter().map(|class| class.2).collect(),
            right: Bits::of(&Vec::from_iter(bits)),
        }
    })
}

fn paired(classes: &[(u32, u32, u32)], measure: Measure) -> Paired {
    let [own, reference] = answers(classes);
    Paired::uncorrected(
        &[&own],
        &[&reference],
        measure,
        classes.iter().map(|class| class.2).sum(),
    )
}

fn assert_near(found: [f64; 2], expected: [f64; 2]) {
    let is_near = found
        .iter()
        .zip(expected)
        .all(|(found, expected)| (found - expected).abs() < 1e-5);
    assert!(is_near, "{found:?}, not {expected:?}");
}

/// The values are from `scoreci.mp` in R's package PropCIs 0.3. The first two cases are the data of Bentur et al. (2009) and
/// Cavo et al. (2012), the usual examples of this interval.
#[test]
fn the_bounds_agree_with_published_values() {
    let two_sided = 1.959_963_985;
    for (counts, z, expected) in [
        ((1, 7, 21), two_sided, [-0.51723, -0.02600]),
        ((6, 16, 161), two_sided, [-0.12402, -0.00543]),
        ((40, 20, 160), two_sided, [0.03086, 0.21806]),
        ((86, 150, 1600), two_sided, [-0.05900, -0.02136]),
        ((40, 60, 2000), Z, [-0.01842, -0.00180]),
        ((0, 0, 120), Z, [-0.02205, 0.02205]),
        ((0, 6, 120), Z, [-0.09377, -0.02607]),
    ] {
        assert_near(paired(&[counts], Measure::Accuracy).bounds_at(z, 1.0), expected);
    }
}

#[test]
fn a_small_class_widens_the_bounds_only_of_balanced_accuracy() {
    let classes = [(0, 0, 114), (0, 0, 0), (0, 0, 6)];
    assert_near(paired(&classes, Measure::Accuracy).bounds(), [-0.02205, 0.02205]);
    // Without disagreements, the margin of n images is z² ÷ (n + z²).
    let margin = (Z * Z / (114.0 + Z * Z)).hypot(Z * Z / (6.0 + Z * Z)) / 2.0;
    assert_near(
        paired(&classes, Measure::BalancedAccuracy).bounds(),
        [-margin, margin],
    );
    let blind = paired(&[(0, 0, 114), (0, 6, 6)], Measure::BalancedAccuracy);
    assert!(blind.difference == -0.5 && blind.bounds()[1] < -0.15, "{blind:?}");
}

#[test]
fn seeds_that_agree_add_nothing_and_those_that_differ_widen_the_bounds() {
    let ([own, reference], [worse, _]) = (answers(&[(40, 60, 2000)]), answers(&[(40, 100, 2000)]));
    let bounds =
        |own: &[&Answers]| Paired::uncorrected(own, &[&reference; 3], Measure::Accuracy, 2000).bounds();
    assert_near(bounds(&[&own; 3]), [-0.01842, -0.00180]);
    // The differences are −1, −1 and −3 points, and Student's margin is 1.95.
    let [low, high] = bounds(&[&own, &own, &worse]);
    assert!((-0.0385..-0.0362).contains(&low) && high > 0.0028, "{low} {high}");
}

#[test]
fn the_images_that_would_decide_follow_the_textbook_formula() {
    // 6.18 × disagreement ÷ (allowed loss − loss)² gives 3,090 and 12,400.
    let needed = |better, worse| paired(&[(better, worse, 400)], Measure::Accuracy).images_needed(0.01);
    assert!(
        (3000..=3400).contains(&needed(10, 10).unwrap()),
        "{:?}",
        needed(10, 10)
    );
    assert!(
        (12_000..=13_000).contains(&needed(9, 11).unwrap()),
        "{:?}",
        needed(9, 11)
    );
    assert_eq!(needed(8, 12), None);
}

#[test]
fn detectors_are_compared_sample_by_sample() {
    let detector = |accuracy: f64, spread: f64| {
        let sample = |at: u32| accuracy + spread * (f64::from(at * 7 % 1000) / 999.0 - 0.5);
        Answers::Objects {
            accuracy,
            classes: vec![Some(accuracy)],
            resampled: (0..1000).map(sample).collect(),
        }
    };
    // Most of the spread is common to both, and cancels out.
    let found = Paired::uncorrected(
        &[&detector(0.5, 0.22)],
        &[&detector(0.51, 0.2)],
        Measure::Accuracy,
        100,
    );
    assert_near(found.bounds(), [-0.01902, -0.00098]);
}
