//! Fits the head of a pretrained net, with the learner that `imgcalc predict --faster` uses.

use imgcalc_engine::{Examples, Linear};
use imgcalc_infer::head::{Head, Link, Recipe, Target};
use imgcalc_shared::task::Lessons;
use ndarray::Array2;

/// See [`Recipe::penalty`].
const PENALTY: f32 = 0.02;

pub(super) fn fit(examples: Examples, lessons: &Lessons) -> Linear {
    let link = lessons.threshold.map_or(Link::Softmax, |_| Link::Sigmoid);
    fit_with(
        examples,
        lessons.classes,
        lessons.temperature.unwrap_or(1.0),
        link,
    )
}

pub(super) fn fit_labels(examples: Examples, classes: u16) -> Linear {
    fit_with(examples, classes, 1.0, Link::Softmax)
}

fn fit_with(examples: Examples, classes: u16, temperature: f64, link: Link) -> Linear {
    let Examples {
        features,
        width,
        probabilities,
    } = examples;
    let outputs = usize::from(classes);
    let rows = probabilities.chunks(outputs);
    let targets: Vec<Target> = rows
        .map(|row| (0..classes).zip(row.iter().copied()).collect())
        .collect();
    let features = Array2::from_shape_vec((targets.len(), width), features).expect("a row for each image");
    let (weights, biases) =
        Head::fit_with(recipe(temperature), features, &targets, outputs, link, None).layer(width);
    Linear { weights, biases }
}

pub(in crate::stages) fn recipe(temperature: f64) -> Recipe {
    Recipe {
        temperature: temperature as f32,
        penalty: PENALTY,
        // The whole net learns on from more images, which may have any class.
        learned_from: 0.0,
        has_common_scale: true,
    }
}
