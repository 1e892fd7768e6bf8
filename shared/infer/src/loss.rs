//! What counts as a model's answer, and what an image loses if two of its predictions differ.

pub mod classes;

use crate::Error;
use crate::prediction::{ClassMap, Prediction};
use imgcalc_shared::detection::Detection;
use imgcalc_shared::model::{Answer, Calibration, Model};
use imgcalc_shared::task::{Compared, ModelAnswer};

/// Objects of one class are the same from this similarity.
const SIMILARITY_MIN: f32 = 0.5;
/// Numbers that move by this many tolerances have a distance of a half.
const FAR: f64 = 10.0;

pub struct Reader<'a> {
    model: &'a Model,
    /// Vectors of length 1.
    gallery: Vec<Vec<f64>>,
}

/// How one image's answer changes.
#[derive(Default)]
pub struct Change {
    /// From 0 to 1. For a detector it is the share of the objects, whatever `--loss` says.
    pub share: f64,
    pub lost: u32,
    pub gained: u32,
}

/// What the audit keeps of a [`Change`].
#[derive(Clone, Debug, PartialEq)]
pub struct Difference {
    pub is_changed: bool,
    /// The [classes](Model::classes_in) of the model's answer, and of the other one.
    pub classes: [Vec<u16>; 2],
}

impl Difference {
    /// From the model's prediction and another one, by the rules of the proof.
    pub fn of(both: [&Prediction; 2], model: &Model) -> Result<Difference, Error> {
        let width = lesson(both[0], model)?.len();
        let reader = Reader::new(model, &[]);
        let answers = both.map(|own| reader.answer(0, own));
        Ok(Difference {
            is_changed: reader.change(both, answers.each_ref()).share > 0.0,
            classes: if model.kind.detects() {
                both.map(|own| classes::lost([own, own], model.threshold).into_keys().collect())
            } else {
                answers.map(|answer| model.classes_in(&answer, width).into())
            },
        })
    }
}

/// What a student learns of its model's prediction.
pub fn lesson(prediction: &Prediction, model: &Model) -> Result<Vec<f32>, Error> {
    if !model.kind.detects() {
        return Ok(probabilities(prediction, model)?.into());
    }
    let best = prediction.objects().first().map(|best| best.score);
    Ok(vec![lesson_of_detector(best, model)])
}

/// From the score of a detector's best object. A near miss counts a little, so that the student is wary of it.
pub fn lesson_of_detector(best: Option<f32>, model: &Model) -> f32 {
    let share = best.map_or(0.0, |score| f64::from(score) / model.threshold);
    if share >= 1.0 { 1.0 } else { share as f32 / 2.0 }
}

/// A student's prediction in the form of its model's, and with a calibration also on its scale.
pub fn as_model(mut prediction: Prediction, model: &Model, calibration: Option<&Calibration>) -> Prediction {
    if model.kind.detects() {
        return Prediction::Objects(Vec::new(), Vec::new());
    }
    if let (Prediction::Probabilities(probabilities), Some(calibration)) = (&mut prediction, calibration) {
        calibration.apply(probabilities, model);
    }
    prediction
}

/// Those from which a student's confidence comes.
pub fn probabilities<'a>(prediction: &'a Prediction, model: &Model) -> Result<&'a [f32], Error> {
    prediction
        .probabilities()
        .ok_or(Error::NoProbabilities(model.kind))
}

impl<'a> Reader<'a> {
    pub fn new(model: &'a Model, gallery: &[Prediction]) -> Reader<'a> {
        Reader {
            model,
            gallery: gallery.iter().map(direction).collect(),
        }
    }

    /// An image of the gallery is never its own neighbour.
    pub fn answer(&self, image: u32, prediction: &Prediction) -> ModelAnswer {
        let model = self.model;
        match prediction {
            Prediction::Probabilities(all) => model.decision(all),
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
            Prediction::Objects(..) => {
                let classes = counted(prediction, model.threshold).iter().map(|one| one.class);
                classes.take(Compared::OBJECTS_MAX).collect()
            }
            Prediction::Numbers(..) => Vec::new(),
            Prediction::Regions(map) => {
                let mut classes = map.classes.clone();
                // Merging the runs first leaves little to sort.
                classes.dedup();
                classes.sort_unstable();
                classes.dedup();
                classes.truncate(Compared::OBJECTS_MAX);
                classes
            }
            Prediction::Text(classes, _) => classes.clone(),
        }
    }

    /// From the predictions before and after, and their answers.
    pub fn change(&self, both: [&Prediction; 2], [before, after]: [&ModelAnswer; 2]) -> Change {
        let share = match self.model.answer() {
            Answer::Class | Answer::Neighbour | Answer::Labels | Answer::Text => f64::from(before != after),
            Answer::Numbers => f64::from(tolerances(both, self.model) > 1.0),
            Answer::Regions => region_loss(both),
            Answer::Objects => {
                let kept = pairs(both, self.model.threshold).len() as u32;
                let [lost, gained] = both.map(|own| counted(own, self.model.threshold).len() as u32 - kept);
                let share = f64::from(lost + gained) / f64::from((kept + lost + gained).max(1));
                return Change { share, lost, gained };
            }
        };
        Change {
            share,
            ..Change::default()
        }
    }
}

/// The objects that reach a score.
pub fn counted(prediction: &Prediction, least: f64) -> &[Detection] {
    let all = prediction.objects();
    &all[..all.partition_point(|one| f64::from(one.score) >= least)]
}

/// From 0 to 1: Hellinger's distance for probabilities, the same for the directions of vectors, and for objects the share of
/// their scores and boxes that is not common to both. Unlike most losses, it grows smoothly.
pub fn distance(before: &Prediction, after: &Prediction, model: &Model) -> f64 {
    let both = [before, after];
    let between = |[a, b]: [Vec<f64>; 2]| (squares(&a, &b) / 2.0).sqrt().min(1.0);
    match model.answer() {
        Answer::Text if matches!(before, Prediction::Text(_, shares) if shares.is_empty()) => {
            f64::from(before != after)
        }
        Answer::Class | Answer::Neighbour | Answer::Text => between(both.map(direction)),
        Answer::Labels => between(both.map(|own| {
            let shares = own
                .probabilities()
                .into_iter()
                .flatten()
                .flat_map(|&share| [share, 1.0 - share]);
            direction(&Prediction::Probabilities(shares.collect()))
        })),
        Answer::Numbers => 1.0 - FAR / (FAR + tolerances(both, model)),
        Answer::Regions => region_loss(both),
        Answer::Objects => {
            // An object fades in from the lowest score that is listed.
            let weight = |one: &Detection| f64::from(one.score) - model.score_min();
            let all: f64 = before.objects().iter().chain(after.objects()).map(weight).sum();
            let shared = |([a, b], similarity): ([usize; 2], f32)| {
                2.0 * weight(&before.objects()[a]).min(weight(&after.objects()[b])) * f64::from(similarity)
            };
            let common: f64 = pairs(both, 0.0).into_iter().map(shared).sum();
            ((all - common) / all.max(1.0)).abs().min(1.0)
        }
    }
}

fn direction(prediction: &Prediction) -> Vec<f64> {
    let values: Vec<f64> = match prediction {
        Prediction::Probabilities(all) | Prediction::Text(_, all) => {
            all.iter().map(|&share| f64::from(share).sqrt()).collect()
        }
        Prediction::Vector(all) | Prediction::Numbers(all, _) => all.iter().copied().map(f64::from).collect(),
        Prediction::Objects(..) | Prediction::Regions(_) => Vec::new(),
    };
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

/// The largest move of any number, in tolerances. It is infinite if the shape changes.
fn tolerances([before, after]: [&Prediction; 2], model: &Model) -> f64 {
    if before.shape() != after.shape() || before.vector().len() != after.vector().len() {
        return f64::INFINITY;
    }
    let moves = before
        .vector()
        .iter()
        .zip(after.vector())
        .map(|(a, b)| (a - b).abs());
    f64::from(moves.fold(0.0, f32::max)) / model.rules.tolerance.unwrap_or(f64::MIN_POSITIVE)
}

/// One minus the mean intersection over union of the classes that either map has.
fn region_loss(both: [&Prediction; 2]) -> f64 {
    let [Some(ClassMap { size, classes, .. }), Some(after)] = both.map(Prediction::map) else {
        return 1.0;
    };
    // For each class, the pixels that have it in only one map, and in both.
    let mut counts: Vec<[u32; 2]> = Vec::new();
    for (at, &own) in (0..).zip(classes) {
        let other = after.at(at / size.width, at % size.width, *size) as usize;
        let own = own as usize;
        if counts.len() <= own.max(other) {
            counts.resize(own.max(other) + 1, [0, 0]);
        }
        if own == other {
            counts[own][1] += 1;
        } else {
            counts[own][0] += 1;
            counts[other][0] += 1;
        }
    }
    counts.retain(|own| *own != [0, 0]);
    let losses = counts
        .iter()
        .map(|&[apart, common]| f64::from(apart) / f64::from(apart + common));
    losses.sum::<f64>() / counts.len() as f64
}

/// Each object that reaches a score, the most confident first, takes the most similar remaining one of its class. Returns their
/// places and their similarity.
pub fn pairs([before, after]: [&Prediction; 2], least: f64) -> Vec<([usize; 2], f32)> {
    let mut left: Vec<_> = counted(after, least).iter().enumerate().collect();
    let pair = |(at, one): (usize, &Detection)| {
        let similarity = |place: usize, other: &Detection| match (before.part(at), after.part(place)) {
            // Even a box without an area is the same as itself.
            (own, theirs) if one.edges == other.edges && own == theirs => 1.0,
            (Some(own), Some(theirs)) => own.similarity(theirs, [one, other]),
            _ => one.edges.overlap(other.edges),
        };
        let alike = left
            .iter()
            .enumerate()
            .filter(|(_, (_, other))| other.class == one.class);
        let (taken, similarity) = alike
            .map(|(taken, &(place, other))| (taken, similarity(place, other)))
            .filter(|(_, similarity)| *similarity >= SIMILARITY_MIN)
            .min_by(|a, b| b.1.total_cmp(&a.1))?;
        Some(([at, left.remove(taken).0], similarity))
    };
    counted(before, least)
        .iter()
        .enumerate()
        .filter_map(pair)
        .collect()
}
