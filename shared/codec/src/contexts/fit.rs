//! Learns a model from images: its weights by least squares, and then its alphabets by counting.

use super::activity::{self, Activity};
use super::alphabet::{ALPHABETS, Alphabets};
use super::encode::{PLAIN, tokenise};
use super::plan::{FEATURES, Plan};
use super::{Encoder, Model, Predictor, means};
use crate::Layout;
use imgcalc_shared::format::Quantisation;

/// About this many blocks give the weights, and this many the alphabets.
const WEIGHED_BLOCKS: usize = 8_000;
const COUNTED_BLOCKS: usize = 32_000;
const SWEEPS: usize = 100;

/// The normal equations of a weighted linear regression.
#[derive(Clone)]
struct Regression<const N: usize> {
    products: [[f64; N]; N],
    targets: [f64; N],
}

impl<const N: usize> Regression<N> {
    const EMPTY: Self = Regression {
        products: [[0.0; N]; N],
        targets: [0.0; N],
    };

    fn add(&mut self, inputs: [f64; N], target: f64, weight: f64) {
        for (nth, input) in inputs.into_iter().enumerate() {
            self.targets[nth] += weight * input * target;
            for (product, other) in self.products[nth].iter_mut().zip(&inputs) {
                *product += weight * input * other;
            }
        }
    }

    /// Coordinate descent. The result is in units of 1/`one`.
    fn solve(&self, [least, most]: [i16; 2], one: f64, sweeps: usize) -> [i16; N] {
        let mut weights = [0.0; N];
        for sweep in 1..=sweeps {
            for nth in (0..N).filter(|&nth| self.products[nth][nth] > 0.0) {
                let reached: f64 = self.products[nth]
                    .iter()
                    .zip(&weights)
                    .map(|(product, weight)| product * weight)
                    .sum();
                let best = (weights[nth] + (one * self.targets[nth] - reached) / self.products[nth][nth])
                    .clamp(least.into(), most.into());
                // Later weights make up for the rounding of earlier ones.
                weights[nth] = if sweep == sweeps { best.round() } else { best };
            }
        }
        weights.map(|weight| weight as i16)
    }
}

/// Evenly spaced images that have about this many blocks.
fn spaced(layout: Layout, images: usize, blocks: usize) -> impl Iterator<Item = usize> + Clone {
    let count = (blocks / layout.blocks()).max(8).min(images);
    (0..count).map(move |nth| nth * images / count)
}

impl Model {
    /// Which of this many images a model should be fitted to.
    pub(crate) fn sample(layout: Layout, images: usize) -> impl Iterator<Item = usize> {
        spaced(layout, images, COUNTED_BLOCKS)
    }

    /// The values of the images must be without their multipliers.
    pub(crate) fn fit(layout: Layout, keep: u16, quant: Quantisation, images: &[Vec<i16>]) -> Model {
        let plan = Plan::new(layout, keep);
        let few = Vec::from_iter(spaced(layout, images.len(), WEIGHED_BLOCKS).map(|nth| &images[nth][..]));
        let mut predictor = Predictor {
            of_means: of_means(&plan, &few),
            of_steps: vec![[0; FEATURES + 1]; plan.steps.len()],
            plan,
        };
        predictor.of_steps = of_steps(&predictor, &few);
        let mut encoder = Encoder::default();
        let mut counts = vec![[0_u32; 256]; ALPHABETS];
        for image in images {
            tokenise(&mut encoder, &predictor, image, None);
            for token in encoder.tokens.iter().filter(|token| token.alphabet != PLAIN) {
                let count = &mut counts[usize::from(token.alphabet)][usize::from(token.symbol)];
                *count = count.saturating_add(1);
            }
        }
        Model::new(predictor, Alphabets::fit(&counts), quant)
    }
}

/// A channel depends on the errors of those before it, so this takes several rounds. Each gives less weight to large errors.
fn of_means(plan: &Plan, images: &[&[i16]]) -> Vec<[i16; means::INPUTS]> {
    let mut weights = vec![[0; means::INPUTS]; plan.layout.channels().into()];
    let mut activity = Activity::default();
    for _ in 0..weights.len() + 2 {
        let mut regressions = vec![Regression::EMPTY; weights.len()];
        for image in images {
            means::walk(
                plan,
                &weights,
                &mut activity,
                &mut vec![0; plan.layout.values(1)],
                |guess| {
                    let error = image[guess.position].wrapping_sub(guess.value);
                    regressions[guess.position / plan.blocks].add(
                        guess.inputs.map(f64::from),
                        image[guess.position].into(),
                        1.0 / (2.0 + f64::from(error).abs()),
                    );
                    error
                },
            );
        }
        // Neighbouring means are nearly equal, which slows the descent.
        weights = regressions
            .iter()
            .map(|own| own.solve([i16::MIN, i16::MAX], means::ONE as f64, 10 * SWEEPS))
            .collect();
    }
    weights
}

fn of_steps(predictor: &Predictor, images: &[&[i16]]) -> Vec<[i16; FEATURES + 1]> {
    let steps = &predictor.plan.steps;
    let mut regressions = vec![Regression::EMPTY; steps.len()];
    let mut observe = |step: usize, blocks: &[u32], activity: &Activity| {
        for &block in blocks {
            let mut inputs = [f64::from(activity::CONSTANT); FEATURES + 1];
            for (input, plane) in inputs.iter_mut().zip(steps[step].features) {
                *input = activity.planes[plane + block as usize].into();
            }
            // The variance grows with the activity.
            let weight = 1.0 / (16.0 + inputs.iter().sum::<f64>());
            regressions[step].add(
                inputs,
                activity::compressed(activity.sums[block as usize]).into(),
                weight,
            );
        }
    };
    let mut encoder = Encoder::default();
    for image in images {
        tokenise(&mut encoder, predictor, image, Some(&mut observe));
    }
    regressions
        .iter()
        .map(|own| own.solve([0, activity::WEIGHT_MAX], activity::ONE.into(), SWEEPS))
        .collect()
}
