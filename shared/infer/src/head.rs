//! A head: one linear layer that gives a model's probabilities from the features of a frozen net. It is a logistic regression on
//! standardised features, fitted to the model's softened probabilities.

mod lbfgs;
#[cfg(test)]
mod tests;

use crate::model::{sigmoid, softmax};
use ndarray::{Array1, Array2, ArrayView1, ArrayView2, Axis, s};
use rayon::prelude::*;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The steps of a first fit, and of one that starts from an earlier head.
const STEPS: [usize; 2] = [80, 40];
/// The logit of the other classes, below the mean of the learned ones.
const NEVER: f32 = -60.0;
/// A label's target stays this far from 0 and 1.
const CERTAINTY_MARGIN: f32 = 1e-4;
/// A feature is divided by at least this share of the mean deviation, so that one that hardly varies stays small.
const DEVIATION_MIN: f32 = 0.05;
/// The bias is stored divided by this, so that it moves about as fast as the weights.
const BIAS_SCALE: f32 = 4.0;
/// The images that one thread takes at a time. It is fixed, so that no digit depends on the number of threads.
const CHUNK: usize = 512;

/// How logits become probabilities.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Link {
    /// The classes exclude each other.
    Softmax,
    /// Each label stands alone.
    Sigmoid,
}

/// What a fit minimises.
#[derive(Clone, Copy, Debug)]
pub struct Recipe {
    /// The logits of model and head are divided by it. Softer targets teach more for each image.
    pub temperature: f32,
    /// That on the squared weights, beside the summed loss, for each feature.
    pub penalty: f32,
    /// A class is learned only if it is the best for some image, or reaches this probability.
    pub learned_from: f32,
    /// Whether all features are divided by one deviation. That suits only the outputs of a single layer.
    pub has_common_scale: bool,
}

impl Recipe {
    /// That of [`Head::fit`].
    const USUAL: Recipe = Recipe {
        temperature: 3.0,
        penalty: 0.025,
        learned_from: 0.1,
        has_common_scale: false,
    };
}

/// The model's probabilities for one image, by class. Those that are left out are 0.
pub type Target = Vec<(u16, f32)>;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Head {
    link: Link,
    outputs: usize,
    /// The outputs that it has learned, in rising order.
    classes: Vec<u16>,
    /// A row for each of those: the weights of the features as they come, and then the bias.
    rows: Vec<Vec<f32>>,
}

/// The mean and the deviation of each feature.
struct Standard {
    mean: Array1<f32>,
    deviation: Array1<f32>,
    temperature: f32,
}

impl Head {
    /// `features` has a row for each target, and only finite numbers. A fit from an earlier head takes fewer steps.
    pub fn fit(
        features: Array2<f32>,
        targets: &[Target],
        outputs: usize,
        link: Link,
        earlier: Option<&Head>,
    ) -> Head {
        Head::fit_with(Recipe::USUAL, features, targets, outputs, link, earlier)
    }

    /// The same with another recipe.
    pub fn fit_with(
        recipe: Recipe,
        mut features: Array2<f32>,
        targets: &[Target],
        outputs: usize,
        link: Link,
        earlier: Option<&Head>,
    ) -> Head {
        let width = features.ncols();
        let standard = Standard::of(features.view(), recipe);
        features -= &standard.mean;
        features /= &standard.deviation;
        let classes = learned_classes(targets, outputs, recipe.learned_from);
        let softened = soften(targets, &classes, link, recipe.temperature);
        let earlier = earlier.filter(|head| head.takes(width));
        let mut start = Array2::zeros((classes.len(), width + 1));
        for (class, mut row) in classes.iter().zip(start.rows_mut()) {
            if let Some(known) = earlier.and_then(|head| head.row(*class)) {
                row.assign(&standard.standardise(known));
            }
        }
        let shape = start.dim();
        let found = lbfgs::minimum(
            Array1::from_iter(start),
            STEPS[usize::from(earlier.is_some())],
            |point| {
                let layer = point.view().into_shape_with_order(shape).expect("a whole layer");
                loss(layer, features.view(), softened.view(), link, recipe.penalty)
            },
        );
        let rows = found.exact_chunks(width + 1).into_iter();
        Head {
            link,
            outputs,
            classes,
            rows: rows.map(|row| standard.restore(row)).collect(),
        }
    }

    /// Whether it is intact, and reads this number of features.
    pub fn takes(&self, features: usize) -> bool {
        self.rows.len() == self.classes.len()
            && self.rows.iter().all(|row| row.len() == features + 1)
            && self
                .classes
                .iter()
                .all(|&class| usize::from(class) < self.outputs)
    }

    /// One for each output, from features that it [takes](Head::takes).
    pub fn probabilities(&self, features: &[f32]) -> Vec<f32> {
        let mut logits = vec![NEVER; self.outputs];
        for (&class, row) in self.classes.iter().zip(&self.rows) {
            let (weights, bias) = row.split_at(features.len());
            logits[usize::from(class)] = ArrayView1::from(weights).dot(&ArrayView1::from(features)) + bias[0];
        }
        match self.link {
            Link::Softmax => softmax(&logits),
            Link::Sigmoid => logits.into_iter().map(sigmoid).collect(),
        }
    }

    /// As a linear layer over this number of features: a row of weights for each output, and the biases.
    pub fn layer(&self, features: usize) -> (Vec<f32>, Vec<f32>) {
        let mut weights = vec![0.0; self.outputs * features];
        let mut biases = vec![NEVER; self.outputs];
        for (&class, row) in self.classes.iter().zip(&self.rows) {
            weights[usize::from(class) * features..][..features].copy_from_slice(&row[..features]);
            biases[usize::from(class)] = row[features];
        }
        (weights, biases)
    }

    fn row(&self, class: u16) -> Option<ArrayView1<'_, f32>> {
        Some((&self.rows[self.classes.binary_search(&class).ok()?]).into())
    }
}

impl Standard {
    fn of(features: ArrayView2<f32>, recipe: Recipe) -> Standard {
        let images = features.nrows().max(1) as f32;
        let mean = features.sum_axis(Axis(0)) / images;
        let mut squares = Array1::<f32>::zeros(mean.len());
        for row in features.rows() {
            squares += &(&row - &mean).pow2();
        }
        if recipe.has_common_scale {
            let common = squares.mean().unwrap_or(0.0);
            squares.fill(common);
        }
        let deviation = (squares / images).sqrt();
        let least = (DEVIATION_MIN * deviation.mean().unwrap_or(0.0)).max(1e-6);
        Standard {
            deviation: deviation.mapv(|deviation| deviation.max(least)),
            mean,
            temperature: recipe.temperature,
        }
    }

    /// From a row of a head to the row that the fit moves.
    fn standardise(&self, row: ArrayView1<f32>) -> Array1<f32> {
        let (weights, bias) = row.split_at(Axis(0), self.mean.len());
        let bias = (bias[0] + weights.dot(&self.mean)) / BIAS_SCALE;
        Array1::from_iter((&weights * &self.deviation).into_iter().chain([bias])) / self.temperature
    }

    /// Undoes [`Standard::standardise`].
    fn restore(&self, row: ArrayView1<f32>) -> Vec<f32> {
        let (weights, bias) = row.split_at(Axis(0), self.mean.len());
        let weights = &weights / &self.deviation;
        let bias = BIAS_SCALE * bias[0] - weights.dot(&self.mean);
        Vec::from_iter(
            weights
                .into_iter()
                .chain([bias])
                .map(|value| value * self.temperature),
        )
    }
}

fn learned_classes(targets: &[Target], outputs: usize, learned_from: f32) -> Vec<u16> {
    let mut classes = BTreeSet::new();
    for target in targets {
        let least = target.iter().fold(0.0, |best: f32, (_, share)| best.max(*share));
        let likely = target
            .iter()
            .filter(|(_, share)| *share >= least.min(learned_from));
        classes.extend(likely.map(|(class, _)| *class));
    }
    // With a single class, the head would be equally sure of every image.
    let others = (0..=u16::MAX).filter(|class| !classes.contains(class));
    let others = Vec::from_iter(others.take(2_usize.saturating_sub(classes.len())));
    classes.extend(others);
    Vec::from_iter(classes.into_iter().filter(|&class| usize::from(class) < outputs))
}

/// A row for each image, and a column for each class.
fn soften(targets: &[Target], classes: &[u16], link: Link, temperature: f32) -> Array2<f32> {
    let mut softened = Array2::zeros((targets.len(), classes.len()));
    let root = |share: f32| share.powf(1.0 / temperature);
    for (target, mut row) in targets.iter().zip(softened.rows_mut()) {
        for (class, share) in target {
            if let Ok(column) = classes.binary_search(class) {
                row[column] = share.clamp(0.0, 1.0);
            }
        }
        match link {
            Link::Softmax => {
                row.mapv_inplace(root);
                row /= row.sum().max(f32::MIN_POSITIVE);
            }
            Link::Sigmoid => row.mapv_inplace(|share| {
                let share = share.clamp(CERTAINTY_MARGIN, 1.0 - CERTAINTY_MARGIN);
                root(share) / (root(share) + root(1.0 - share))
            }),
        }
    }
    softened
}

/// The summed cross-entropy with the penalty, and its gradient.
fn loss(
    layer: ArrayView2<f32>,
    features: ArrayView2<f32>,
    targets: ArrayView2<f32>,
    link: Link,
    penalty: f32,
) -> (f64, Array1<f32>) {
    let width = features.ncols();
    let weights = layer.slice(s![.., ..width]);
    let biases = &layer.column(width) * BIAS_SCALE;
    let of_chunk = |chunk: usize| {
        let rows = s![chunk * CHUNK..features.nrows().min((chunk + 1) * CHUNK), ..];
        let features = features.slice(rows);
        let mut slopes = features.dot(&weights.t()) + &biases;
        let value = cross_entropy(&mut slopes, targets.slice(rows), link);
        (value, slopes.t().dot(&features), slopes.sum_axis(Axis(0)))
    };
    let chunks = (0..features.nrows().div_ceil(CHUNK)).into_par_iter();
    let penalty = penalty * width as f32;
    let mut value = f64::from(penalty * weights.pow2().sum());
    let mut gradient = &layer * (2.0 * penalty);
    gradient.column_mut(width).fill(0.0);
    for (more, of_weights, of_biases) in chunks.map(of_chunk).collect::<Vec<_>>() {
        value += more;
        gradient.slice_mut(s![.., ..width]).scaled_add(1.0, &of_weights);
        gradient.column_mut(width).scaled_add(BIAS_SCALE, &of_biases);
    }
    (value, Array1::from_iter(gradient))
}

/// Replaces each logit by the slope of the sum there.
fn cross_entropy(logits: &mut Array2<f32>, targets: ArrayView2<f32>, link: Link) -> f64 {
    let mut sum = 0.0;
    for (mut logits, target) in logits.rows_mut().into_iter().zip(targets.rows()) {
        sum -= f64::from(logits.dot(&target));
        match link {
            Link::Softmax => {
                let highest = logits.fold(f32::MIN, |highest, logit| highest.max(*logit));
                logits.mapv_inplace(|logit| (logit - highest).exp());
                let total = logits.sum();
                let mass = target.sum();
                sum += f64::from(mass * (highest + total.ln()));
                logits *= mass / total;
            }
            Link::Sigmoid => logits.map_inplace(|logit| {
                sum += f64::from(logit.max(0.0) + (-logit.abs()).exp().ln_1p());
                *logit = sigmoid(*logit);
            }),
        }
        logits -= &target;
    }
    sum
}
