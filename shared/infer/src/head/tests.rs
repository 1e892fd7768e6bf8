use super::*;
use imgcalc_shared::random::Random;

const FEATURES: usize = 6;
const OUTPUTS: usize = 5;

/// Features of very different scales, one of them constant, and a linear model's probabilities. Its last output never counts.
fn examples(count: usize, link: Link, seed: u64) -> (Array2<f32>, Vec<Target>) {
    let mut random = Random::new(seed, "examples");
    let mut features = Array2::from_shape_fn((count, FEATURES), |_| random.normal() as f32);
    let target = |row: ArrayView1<f32>| {
        let logits = [
            3.0 * row[0],
            3.0 * row[1] - row[2],
            2.0 * row[3] + 1.0,
            -row[0] - row[4],
            -40.0,
        ];
        let shares = match link {
            Link::Softmax => softmax(&logits),
            Link::Sigmoid => logits.map(sigmoid).into(),
        };
        (0..).zip(shares).collect()
    };
    let targets = features.rows().into_iter().map(target).collect();
    features *= &ndarray::array![1.0, 20.0, 0.5, 1.0, 3.0, 0.0];
    (features + 7.0, targets)
}

fn worst_error(head: &Head, link: Link) -> f32 {
    let (features, targets) = examples(200, link, 99);
    let errors = features
        .rows()
        .into_iter()
        .zip(targets)
        .flat_map(|(row, target)| {
            let found = head.probabilities(&row.to_vec()).into_iter();
            found
                .zip(target)
                .map(|(found, (_, wanted))| (found - wanted).abs())
        });
    errors.fold(0.0, f32::max)
}

#[test]
fn a_head_gives_the_probabilities_of_a_linear_model_for_unseen_images() {
    for link in [Link::Softmax, Link::Sigmoid] {
        let (features, targets) = examples(1100, link, 1);
        let head = Head::fit(features, &targets, OUTPUTS, link, None);
        assert_eq!(head.classes, [0, 1, 2, 3]);
        assert!(worst_error(&head, link) < 0.02, "{link:?}");
    }
}

#[test]
fn a_common_scale_penalises_small_features_more_and_a_recipe_can_learn_every_class() {
    let fit = |has_common_scale: bool| {
        let recipe = Recipe {
            temperature: 2.0,
            learned_from: 0.0,
            has_common_scale,
            ..Recipe::USUAL
        };
        let (features, targets) = examples(200, Link::Softmax, 1);
        Head::fit_with(recipe, features, &targets, OUTPUTS, Link::Softmax, None)
    };
    let [apart, common] = [false, true].map(fit);
    assert_eq!(common.classes, [0, 1, 2, 3, 4]);
    // The third feature is the smallest that varies, and it speaks against the second class.
    assert!(apart.rows[1][2] < 2.0 * common.rows[1][2] && common.rows[1][2] < 0.0);
}

#[test]
fn an_earlier_head_is_taken_over_unchanged_under_other_statistics() {
    let (features, _) = examples(50, Link::Softmax, 2);
    let standard = Standard::of(features.view(), Recipe::USUAL);
    let row = ndarray::array![0.5, -0.1, 2.0, 0.0, 1.0, 0.3, -4.0];
    let restored = standard.restore(standard.standardise(row.view()).view());
    assert!(restored.iter().zip(&row).all(|(a, b)| (a - b).abs() < 1e-4));
}

#[test]
fn its_layer_gives_the_same_probabilities() {
    let (features, targets) = examples(100, Link::Softmax, 3);
    let image = features.row(0).to_vec();
    let head = Head::fit(features, &targets, OUTPUTS, Link::Softmax, None);
    let (weights, biases) = head.layer(FEATURES);
    let logit = |(row, bias): (&[f32], f32)| bias + row.iter().zip(&image).map(|(a, b)| a * b).sum::<f32>();
    let shares = softmax(&Vec::from_iter(weights.chunks(FEATURES).zip(biases).map(logit)));
    let own = head.probabilities(&image);
    assert!(shares.iter().zip(own).all(|(a, b)| (a - b).abs() < 1e-4));
}

#[test]
fn one_class_one_image_or_none_give_finite_probabilities() {
    for count in [0, 1, 30] {
        let (features, _) = examples(count, Link::Softmax, 4);
        let targets = vec![vec![(2, 1.0)]; count];
        let head = Head::fit(features, &targets, OUTPUTS, Link::Softmax, None);
        let shares = head.probabilities(&[7.0; FEATURES]);
        assert!(shares.iter().all(|share| share.is_finite()));
        assert!(count == 0 || shares[2] > 0.9, "{shares:?}");
    }
}
