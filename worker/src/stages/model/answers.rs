//! What counts as a model's answer, and how far two of its predictions are apart.

use imgcalc_host::net::Prediction;
use imgcalc_shared::detection::Detection;
use imgcalc_shared::model::{Answer, Model};
use imgcalc_shared::task::{Compared, ModelAnswer};

/// Boxes of one class show the same object from this intersection over union.
const OVERLAP_MIN: f32 = 0.5;

pub(super) struct Reader {
    answer: Answer,
    threshold: f64,
    /// Vectors of length 1.
    gallery: Vec<Vec<f64>>,
}

impl Reader {
    pub(super) fn new(model: &Model, gallery: &[Prediction]) -> Reader {
        Reader {
            answer: model.answer(),
            threshold: model.threshold,
            gallery: gallery.iter().map(direction).collect(),
        }
    }

    /// An image of the gallery is never its own neighbour.
    pub(super) fn answer(&self, image: u32, prediction: &Prediction) -> ModelAnswer {
        match prediction {
            Prediction::Probabilities(_) => Vec::from_iter(prediction.best().map(|(class, _)| class)),
            Prediction::Objects(_) => self
                .counted(prediction)
                .iter()
                .take(Compared::OBJECTS_MAX)
                .map(|one| one.class)
                .collect(),
            Prediction::Vector(_) => {
                let own = direction(prediction);
                let others = (0..=u16::MAX)
                    .zip(&self.gallery)
                    .filter(|(other, _)| u32::from(*other) != image);
                let nearest = others
                    .map(|(other, theirs)| (other, squares(&own, theirs)))
                    .min_by(|a, b| a.1.total_cmp(&b.1));
                Vec::from_iter(nearest.map(|(other, _)| other))
            }
        }
    }

    /// A detector's objects may come in any order.
    pub(super) fn is_changed(&self, [before, after]: [&ModelAnswer; 2], lost_and_gained: [u32; 2]) -> bool {
        match self.answer {
            Answer::Objects => lost_and_gained != [0, 0],
            Answer::Class | Answer::Neighbour => before != after,
        }
    }

    /// The objects that reach the threshold.
    pub(super) fn counted<'a>(&self, prediction: &'a Prediction) -> &'a [Detection] {
        let all = prediction.objects();
        &all[..all.partition_point(|one| f64::from(one.score) >= self.threshold)]
    }

    pub(super) fn lost_and_gained(&self, before: &Prediction, after: &Prediction) -> [u32; 2] {
        let both = [before, after].map(|own| self.counted(own));
        let kept = pairs(both[0], both[1]).len();
        both.map(|own| (own.len() - kept) as u32)
    }
}

/// From 0 to 1: Hellinger's distance for probabilities, the same for the directions of vectors, and for objects the share of
/// their scores and boxes that is not common to both.
pub(super) fn distance(before: &Prediction, after: &Prediction, model: &Model) -> f64 {
    if !model.kind.detects() {
        return (squares(&direction(before), &direction(after)) / 2.0)
            .sqrt()
            .min(1.0);
    }
    // An object fades in from the lowest score that is listed.
    let weight = |one: &Detection| f64::from(one.score) - model.threshold / 2.0;
    let all: f64 = before.objects().iter().chain(after.objects()).map(weight).sum();
    let common: f64 = pairs(before.objects(), after.objects())
        .into_iter()
        .map(|(a, b)| 2.0 * weight(a).min(weight(b)) * f64::from(overlap(a, b)))
        .sum();
    ((all - common) / all.max(1.0)).abs().min(1.0)
}

fn direction(prediction: &Prediction) -> Vec<f64> {
    let roots = prediction
        .probabilities()
        .iter()
        .map(|&share| f64::from(share).sqrt());
    let values = Vec::from_iter(roots.chain(prediction.vector().iter().copied().map(f64::from)));
    let length = values
        .iter()
        .map(|value| value * value)
        .sum::<f64>()
        .sqrt()
        .max(f64::MIN_POSITIVE);
    values.into_iter().map(|value| value / length).collect()
}

fn squares(one: &[f64], other: &[f64]) -> f64 {
    one.iter().zip(other).map(|(a, b)| (a - b) * (a - b)).sum()
}

/// Even a box without an area is the same as itself.
fn overlap(one: &Detection, other: &Detection) -> f32 {
    if one.edges == other.edges {
        1.0
    } else {
        one.edges.overlap(other.edges)
    }
}

/// Each object, the most confident first, takes the remaining one of its class that overlaps it most.
fn pairs<'a>(before: &'a [Detection], after: &'a [Detection]) -> Vec<(&'a Detection, &'a Detection)> {
    let mut left = Vec::from_iter(after);
    let pair = |one: &'a Detection| {
        let overlaps = left
            .iter()
            .enumerate()
            .filter(|(_, other)| other.class == one.class)
            .map(|(at, other)| (at, overlap(one, other)));
        let (at, _) = overlaps
            .filter(|(_, overlap)| *overlap >= OVERLAP_MIN)
            .min_by(|a, b| b.1.total_cmp(&a.1))?;
        Some((one, left.remove(at)))
    };
    before.iter().filter_map(pair).collect()
}
