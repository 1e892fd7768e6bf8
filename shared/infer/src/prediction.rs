//! What a net finds in one image.

use crate::model::Part;
use imgcalc_shared::detection::{Detection, Edges};
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::Size;
use imgcalc_shared::model::Model;
use imgcalc_shared::package::Package;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::BTreeMap;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Prediction {
    /// One for each class or label.
    Probabilities(Vec<f32>),
    /// The most confident first, and the part of each if the model finds any.
    Objects(Vec<Detection>, Vec<Part>),
    /// An embedder's.
    Vector(Vec<f32>),
    /// All outputs one after the other, and the shape of the first.
    Numbers(Vec<f32>, Vec<usize>),
    Regions(ClassMap),
    /// The decoded classes, and the probabilities of all classes at all steps, if the model gives them.
    Text(Vec<u16>, Vec<f32>),
}

/// A detector's objects, with those that would count under a lower threshold or another `--detect`. For a classifier, it has only
/// `log_sum`.
#[derive(Clone, Debug, PartialEq)]
pub struct Shortlist {
    pub objects: Prediction,
    /// The score from which no object of any class is missing.
    pub floor: f64,
    /// The logarithm of the softmax's denominator. With it, each probability gives its logit back.
    pub log_sum: Option<f32>,
}

impl Shortlist {
    /// The most objects or labels that are kept although they do not count.
    pub const SPARE_MAX: usize = 100;

    /// The score down to which objects and labels are kept, unless they are too many.
    pub fn lowest_floor(model: &Model) -> f64 {
        (model.threshold / 2.0).min(0.05)
    }
}

/// A class for each pixel of a segmenter's output.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClassMap {
    pub size: Size,
    /// Row by row.
    pub classes: Vec<u16>,
    /// Where it lies in the image.
    pub edges: Edges,
}

impl ClassMap {
    /// The class at a pixel, if the map had this size.
    pub fn at(&self, row: u32, column: u32, size: Size) -> u16 {
        let row = (2 * row + 1) * self.size.height / (2 * size.height);
        let column = (2 * column + 1) * self.size.width / (2 * size.width);
        self.classes[(row * self.size.width + column) as usize]
    }

    /// For each class in ascending order, the start and the length of each run of its pixels.
    pub fn runs(&self) -> Vec<(u16, Vec<usize>)> {
        let mut runs: BTreeMap<u16, Vec<usize>> = BTreeMap::new();
        let mut start = 0;
        for run in self.classes.chunk_by(PartialEq::eq) {
            runs.entry(run[0]).or_default().extend([start, run.len()]);
            start += run.len();
        }
        runs.into_iter().collect()
    }
}

/// Each accessor gives nothing for the other variants.
impl Prediction {
    /// Those of a classifier's classes or labels.
    pub fn probabilities(&self) -> Option<&[f32]> {
        let Prediction::Probabilities(all) = self else {
            return None;
        };
        Some(all)
    }

    /// About the bytes that its numbers take.
    pub fn memory(&self) -> usize {
        match self {
            Prediction::Probabilities(all)
            | Prediction::Vector(all)
            | Prediction::Numbers(all, _)
            | Prediction::Text(_, all) => size_of_val(&all[..]),
            Prediction::Objects(all, _) => size_of_val(&all[..]),
            Prediction::Regions(map) => size_of_val(&map.classes[..]),
        }
    }

    pub fn objects(&self) -> &[Detection] {
        let Prediction::Objects(all, _) = self else {
            return &[];
        };
        all
    }

    /// That of the object at this place.
    pub fn part(&self, at: usize) -> Option<&Part> {
        let Prediction::Objects(_, parts) = self else {
            return None;
        };
        parts.get(at)
    }

    pub fn vector(&self) -> &[f32] {
        let (Prediction::Vector(all) | Prediction::Numbers(all, _)) = self else {
            return &[];
        };
        all
    }

    pub fn shape(&self) -> &[usize] {
        let Prediction::Numbers(_, shape) = self else {
            return &[];
        };
        shape
    }

    pub fn map(&self) -> Option<&ClassMap> {
        let Prediction::Regions(map) = self else {
            return None;
        };
        Some(map)
    }

    pub fn text(&self) -> &[u16] {
        let Prediction::Text(classes, _) = self else {
            return &[];
        };
        classes
    }

    /// Whether its probabilities and the positions of its objects are finite numbers.
    pub fn is_finite(&self) -> bool {
        let objects = self.objects();
        let points = (0..objects.len())
            .filter_map(|at| self.part(at))
            .flat_map(|part| part.points.as_flattened());
        let edges = objects.iter().flat_map(|object| &object.edges.0);
        let scores = self.probabilities().unwrap_or_default().iter();
        scores.chain(edges).chain(points).all(|number| number.is_finite())
    }

    /// Its text in the package's alphabet. Without one, the classes' numbers stand apart.
    pub fn spelled(&self, package: &Package) -> String {
        let all: Vec<_> = self
            .text()
            .iter()
            .map(|&class| class_name(package, class))
            .collect();
        all.join(if package.classes.is_empty() { " " } else { "" })
    }

    /// A classifier's most probable class, with its probability.
    pub fn best(&self) -> Option<(u16, f32)> {
        (0..=u16::MAX)
            .zip(self.probabilities()?.iter().copied())
            .max_by(|a, b| a.1.total_cmp(&b.1))
    }

    /// The labels that reach a threshold.
    pub fn labels(&self, threshold: f64) -> Vec<u16> {
        let all = (0..=u16::MAX).zip(self.probabilities().unwrap_or_default());
        all.filter_map(|(label, &share)| (f64::from(share) >= threshold).then_some(label))
            .collect()
    }

    /// [`Prediction::undo`] for what the last net of a package has found.
    pub fn restore(&mut self, package: &Package, original: Size) {
        match model_on_files(package) {
            Some(model) => self.undo(Fit::Model(model.reading_files()), original, model.size),
            None => self.undo(package.fit, original, package.size),
        }
    }

    /// Moves objects and maps back to the image of the size `original`. Objects in the padding are dropped.
    pub fn undo(&mut self, fit: Fit, original: Size, mut fitted: Size) {
        if let Fit::Model(resize) = fit.with_white(None)
            && resize.via.is_none()
        {
            fitted = resize.frame.steps(original, fitted).result;
        }
        let back = |x: f32, y: f32| fit.placement(original, fitted).before([x, y], original, fitted);
        match self {
            Prediction::Objects(objects, parts) => {
                let moved: Vec<_> = objects
                    .iter()
                    .map(|one| one.before(fit, original, fitted))
                    .collect();
                let mut are_kept = moved.iter().map(Option::is_some);
                parts.retain(|_| are_kept.next() == Some(true));
                for [x, y, _] in parts.iter_mut().flat_map(|part| &mut part.points) {
                    [*x, *y] = back(*x, *y);
                }
                *objects = moved.into_iter().flatten().collect();
            }
            Prediction::Regions(map) => {
                for [x, y] in map.edges.0.as_chunks_mut().0 {
                    [*x, *y] = back(*x, *y);
                }
            }
            Prediction::Probabilities(_)
            | Prediction::Vector(_)
            | Prediction::Numbers(..)
            | Prediction::Text(..) => {}
        }
    }
}

/// The best first. Of equal scores the later class wins, as in [`Model::decision`].
pub fn best_scores(all: &[f32], count: usize) -> Vec<(u16, f32)> {
    let order = |a: &(u16, f32), b: &(u16, f32)| b.1.total_cmp(&a.1).then(b.0.cmp(&a.0));
    let mut scores: Vec<(u16, f32)> = (0..=u16::MAX).zip(all.iter().copied()).collect();
    if scores.len() > count {
        scores.select_nth_unstable_by(count, order);
        scores.truncate(count);
    }
    scores.sort_unstable_by(order);
    scores
}

/// The labels to keep, which are no fewer than `fewest` if the model has as many, and the score from which none is missing.
pub fn best_labels(all: &[f32], fewest: usize, model: &Model) -> (Vec<(u16, f32)>, f64) {
    let reaching = |least: f64| all.iter().filter(|score| f64::from(**score) >= least).count();
    let most = reaching(model.threshold) + Shortlist::SPARE_MAX;
    let count = reaching(Shortlist::lowest_floor(model)).min(most).max(fewest);
    let mut scores = best_scores(all, count + 1);
    let floor = scores
        .get(count)
        .map_or(0.0, |(_, score)| f64::from(*score).next_up());
    scores.truncate(count);
    (scores, floor)
}

/// The package's model, if it gets ordinary files. Behind students, a model that finds places always does.
fn model_on_files(package: &Package) -> Option<&Model> {
    package
        .model
        .as_ref()
        .filter(|_| package.reads_pixels() || package.students.is_some())
}

/// Where the input of a model on ordinary files lies in an image of the size `original`. Padding is outside 0 to 1.
pub fn input_extent(package: &Package, original: Size) -> Option<Edges> {
    let model = model_on_files(package)?;
    let resize = model.reading_files();
    let input = resize.frame.steps(original, model.size).result;
    let placement = Fit::Model(resize).placement(original, input);
    let [left, top] = placement.before([0.0; 2], original, input);
    let [right, bottom] = placement.before([1.0; 2], original, input);
    Some(Edges([left, top, right, bottom]))
}

/// A class's name, or its number if the model does not name it.
pub fn class_name(package: &Package, class: u16) -> Cow<'_, str> {
    package
        .classes
        .get(usize::from(class))
        .map_or_else(|| class.to_string().into(), Cow::from)
}
