//! The loss of a detector: the sum of the losses of its proposer, its box head and its mask head.

use super::{BOX_FACTORS, Detector, PROPOSER_FACTORS, Proposed, boxes, mask_logits};
use crate::EngineError;
use crate::net::Graph;
use crate::transfer::Upload;
use imgcalc_shared::detection::{Edges, Instance};
use imgcalc_shared::net::Heads;
use imgcalc_shared::random::Random;
use std::collections::HashMap;
use tch::{Kind, Reduction, Tensor};

/// A box is an example of an object if their intersection over union is at least this. The paper asks 0.7 of anchors,
/// which few of them reach on the coarse feature maps of small planes.
const THING_MIN: f32 = 0.5;
/// An anchor is an example of the background if it overlaps every object by less than this.
const BACKGROUND_ANCHOR_MAX: f32 = 0.3;
/// A box is no example of the background if a larger share of it than this is in a crowd.
const IN_CROWD_MAX: f32 = 0.5;
/// Anchors of each image that the proposer is trained on.
const ANCHOR_EXAMPLES: usize = 128;
/// The mask head is trained on one box for this many that the box head is trained on.
const BOXES_PER_MASK: usize = 4;
/// The error of an offset below which its loss is quadratic, as in torchvision.
const QUADRATIC_BELOW: f64 = 1.0 / 9.0;
/// The label of boxes that only fill up a batch.
const IGNORED: i64 = -100;

/// A box to learn from.
#[derive(Clone, Copy)]
struct Example<'a> {
    /// Its position among the boxes that it was chosen from.
    at: usize,
    edges: Edges,
    /// What it shows; `None` for the background.
    instance: Option<&'a Instance>,
}

impl Detector {
    /// The loss for a batch, given its feature map and the instances in each of its images.
    pub(crate) fn loss(
        &self,
        features: &Tensor,
        truth: &[Vec<Instance>],
        random: &mut Random,
    ) -> Result<Tensor, EngineError> {
        let proposed = self.propose(features, 2 * self.proposals)?;
        let mut loss = proposer_loss(&proposed, truth, self.proposing.is_even, random)?;
        let mut images = Vec::with_capacity(truth.len());
        for (mut proposals, truth) in proposed.boxes.into_iter().zip(truth) {
            // The true boxes are examples too, so the heads can learn before any proposal is good.
            proposals.extend(truth.iter().filter(|one| !one.crowd).map(|one| one.edges));
            images.push(choose(
                &proposals,
                truth,
                THING_MIN,
                self.proposals,
                self.proposing.is_even,
                random,
            ));
        }

        let examples = filled(&images, self.proposals, |_| true);
        let (offsets, logits) = self.classify(features, &edges(&examples))?;
        let label = |example: &Option<Example>| match example {
            Some(example) => example
                .instance
                .map_or(0, |instance| i64::from(instance.class) + 1),
            None => IGNORED,
        };
        let labels: Vec<i64> = examples.iter().map(label).collect();
        let labels = Tensor::f_from_slice(&labels)?.upload(features.device())?;
        let classes = logits.f_cross_entropy_loss::<&Tensor>(&labels, None, Reduction::Sum, IGNORED, 0.0)?;
        let both = classes.f_add(&offset_loss(&offsets, &examples, BOX_FACTORS)?)?;
        loss = loss.f_add(&mean(&both, &examples)?)?;

        if let Some(head) = &self.masks {
            let has_mask =
                |example: &Example| example.instance.is_some_and(|instance| instance.mask.is_some());
            let examples = filled(&images, self.proposals / BOXES_PER_MASK, has_mask);
            loss = loss.f_add(&mask_loss(head, features, &examples)?)?;
        }
        Ok(loss)
    }
}

fn proposer_loss(
    proposed: &Proposed,
    truth: &[Vec<Instance>],
    is_even: bool,
    random: &mut Random,
) -> Result<Tensor, EngineError> {
    let Proposed { anchors, outputs, .. } = proposed;
    let (mut rows, mut instances, mut examples) = (Vec::new(), Vec::new(), Vec::new());
    for (image, truth) in truth.iter().enumerate() {
        for example in choose(
            anchors,
            truth,
            BACKGROUND_ANCHOR_MAX,
            ANCHOR_EXAMPLES,
            is_even,
            random,
        ) {
            rows.push((image * anchors.len() + example.at) as i64);
            instances.push(f32::from(example.instance.is_some()));
            examples.push(Some(example));
        }
    }
    let outputs = outputs.f_index_select(0, &Tensor::f_from_slice(&rows)?.upload(outputs.device())?)?;
    let (logits, offsets) = (outputs.f_narrow(1, 0, 1)?, outputs.f_narrow(1, 1, 4)?);
    let instances = like(&logits, &instances)?;
    let found =
        logits.f_binary_cross_entropy_with_logits::<&Tensor>(&instances, None, None, Reduction::Sum)?;
    mean(
        &found.f_add(&offset_loss(&offsets, &examples, PROPOSER_FACTORS)?)?,
        &examples,
    )
}

/// The summed error of the offsets of the examples that show objects.
fn offset_loss(
    offsets: &Tensor,
    examples: &[Option<Example>],
    factors: [f32; 2],
) -> Result<Tensor, EngineError> {
    let (mut wanted, mut weights) = (Vec::new(), Vec::new());
    for example in examples {
        let right = example.and_then(|one| Some(boxes::encode(one.edges, one.instance?.edges, factors)));
        wanted.extend(right.unwrap_or_default());
        weights.extend([f32::from(right.is_some()); 4]);
    }
    let errors = offsets.f_smooth_l1_loss(&like(offsets, &wanted)?, Reduction::None, QUADRATIC_BELOW)?;
    Ok(errors.f_mul(&like(offsets, &weights)?)?.f_sum(Kind::Float)?)
}

/// The head also runs if there is no example, so that every variable has a gradient in every step.
fn mask_loss(head: &Graph, features: &Tensor, examples: &[Option<Example>]) -> Result<Tensor, EngineError> {
    const SIDE: usize = 2 * Heads::MASK_SIDE;
    const CELLS: usize = SIDE * SIDE;
    let logits = mask_logits(head, features, &edges(examples))?;
    let (mut wanted, mut weights) = (Vec::new(), Vec::new());
    for example in examples {
        let shown = example.and_then(|one| Some((one.edges, one.instance?)));
        let covers = |at: usize| {
            shown.is_some_and(|(edges, instance)| instance.covers(edges.cell(SIDE, at / SIDE, at % SIDE)))
        };
        wanted.extend((0..CELLS).map(|at| f32::from(covers(at))));
        weights.extend([f32::from(shown.is_some()) / CELLS as f32; CELLS]);
    }
    let (wanted, weights) = (like(&logits, &wanted)?, like(&logits, &weights)?);
    let sum = logits.f_binary_cross_entropy_with_logits(&wanted, Some(&weights), None, Reduction::Sum)?;
    mean(&sum, examples)
}

/// Chooses at most `count` of an image's boxes at random: up to half of them objects, then background. A box is
/// background if it overlaps every object by less than `background_max`.
fn choose<'a>(
    boxes: &[Edges],
    truth: &'a [Instance],
    background_max: f32,
    count: usize,
    is_even: bool,
    random: &mut Random,
) -> Vec<Example<'a>> {
    let mut nearest: Vec<(f32, Option<&Instance>)> = vec![(0.0, None); boxes.len()];
    for instance in truth.iter().filter(|one| !one.crowd) {
        let mut best = (0.0, None);
        for (at, (edges, nearest)) in boxes.iter().zip(&mut nearest).enumerate() {
            let overlap = edges.overlap(instance.edges);
            if overlap > nearest.0 {
                *nearest = (overlap, Some(instance));
            }
            if overlap > best.0 {
                best = (overlap, Some(at));
            }
        }
        // Every object gets its best box, however poorly that fits.
        if let (_, Some(at)) = best {
            nearest[at] = (1.0, Some(instance));
        }
    }
    let crowds: Vec<Edges> = truth
        .iter()
        .filter(|one| one.crowd)
        .map(|one| one.edges)
        .collect();
    let (mut instances, mut background) = (Vec::new(), Vec::new());
    for (at, (&edges, (overlap, instance))) in boxes.iter().zip(nearest).enumerate() {
        let is_in = |crowd: &Edges| edges.intersection(*crowd) > IN_CROWD_MAX * edges.area();
        if overlap >= THING_MIN {
            instances.push(Example { at, edges, instance });
        } else if overlap < background_max && !crowds.iter().any(is_in) {
            background.push(Example {
                at,
                edges,
                instance: None,
            });
        }
    }
    if is_even {
        // One example of each object, then a second of each, and so on.
        keep_random(&mut instances, usize::MAX, random);
        let mut taken = HashMap::new();
        let turn = |one: Example<'a>| {
            (
                *taken
                    .entry(one.instance.map(std::ptr::from_ref))
                    .and_modify(|turn| *turn += 1)
                    .or_insert(0),
                one,
            )
        };
        let mut turns: Vec<(u32, Example)> = instances.into_iter().map(turn).collect();
        turns.sort_by_key(|(turn, _)| *turn);
        instances = turns.into_iter().take(count / 2).map(|(_, one)| one).collect();
    } else {
        keep_random(&mut instances, count / 2, random);
    }
    keep_random(&mut background, count - instances.len(), random);
    instances.append(&mut background);
    instances
}

/// Keeps at most `count` of the examples, in random order.
fn keep_random(examples: &mut Vec<Example>, count: usize, random: &mut Random) {
    let all = examples.len();
    for at in 0..count.min(all) {
        examples.swap(at, at + random.below((all - at) as u64) as usize);
    }
    examples.truncate(count);
}

/// Exactly `count` entries for each image: its first suitable examples, then `None`.
fn filled<'a>(
    images: &[Vec<Example<'a>>],
    count: usize,
    suits: impl Fn(&Example) -> bool,
) -> Vec<Option<Example<'a>>> {
    let mut all = Vec::with_capacity(images.len() * count);
    for examples in images {
        let suitable = examples
            .iter()
            .copied()
            .filter(|example| suits(example))
            .map(Some);
        all.extend(suitable.chain(std::iter::repeat(None)).take(count));
    }
    all
}

fn edges(examples: &[Option<Example>]) -> Vec<Edges> {
    let edges = |example: &Option<Example>| example.map_or(Edges::WHOLE, |one| one.edges);
    examples.iter().map(edges).collect()
}

fn mean(sum: &Tensor, examples: &[Option<Example>]) -> Result<Tensor, EngineError> {
    Ok(sum.f_div_scalar(examples.iter().flatten().count().max(1) as f64)?)
}

/// The numbers as a tensor with the shape and device of another.
fn like(other: &Tensor, numbers: &[f32]) -> Result<Tensor, EngineError> {
    let numbers = Tensor::f_from_slice(numbers)?.f_view(other.size().as_slice())?;
    Ok(numbers.upload(other.device())?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_object_gets_an_example_beside_a_large_one_with_hundreds() {
        let [large, small] = [[0.0, 0.0, 0.8, 0.8], [0.9, 0.9, 0.95, 0.95]].map(Edges);
        let truth = [large, small].map(|edges| Instance {
            class: 0,
            edges,
            crowd: false,
            mask: None,
        });
        let boxes = [vec![large; 500], vec![small]].concat();
        let chosen = choose(&boxes, &truth, THING_MIN, 4, true, &mut Random::new(0, "test"));
        assert!(chosen.len() == 2 && chosen[0].edges != chosen[1].edges);
    }
}
