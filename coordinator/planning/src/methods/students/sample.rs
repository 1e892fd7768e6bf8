//! What students and variants of the model answer on some images, and what cascades of them make of that.

use std::collections::{BTreeMap, BTreeSet};

use imgcalc_shared::model::{Verdict, is_watched};
use imgcalc_shared::task::{Answers, Bits, ModelAnswer, StepCost};

use super::price::Usage;
use crate::confirm::cascade::{Cascade, Step, right};
use crate::confirm::guard::{Images, Miss};
use crate::confirm::paired::Score;
use crate::confirm::recall::{ClassRule, Loss};

/// An answer that a cascade corrects makes up for this much of one that it spoils. The choice among many cascades favours lucky ones.
const GAIN_WEIGHT: f64 = 0.8;

/// All lists have the order of [`Answers::Classes`].
pub(crate) struct Sample {
    /// The numbers of the images in the dataset.
    pub(crate) images: Vec<u32>,
    /// Their labels; where there is none, the model's answer.
    pub(crate) truth: Vec<ModelAnswer>,
    /// Whether a changed answer that equals the truth is known to be right.
    pub(crate) has_class_labels: bool,
    pub(crate) groups: Vec<u32>,
    /// `None` unless classes are protected.
    pub(crate) rule: Option<ClassRule>,
    pub(crate) students: Vec<StepAnswers>,
    /// The model as it is, and then its variants, the safest first.
    pub(crate) lasts: Vec<StepAnswers>,
    /// The students and the variants on fully decoded images; both are empty if they are not tested.
    pub(crate) students_on_pixels: Vec<StepAnswers>,
    pub(crate) lasts_on_pixels: Vec<StepAnswers>,
    /// The variants on converted files; empty if they are not tested.
    pub(crate) converted: Vec<StepAnswers>,
    pub(crate) usage: Usage,
    /// Whether thresholds get closer as fewer images are left. Builds from before version 0.4.0 have one for each hundredth.
    pub(crate) has_fine_thresholds: bool,
    /// See [`Sample::hoped_risk`]; `None` unless the images have labels.
    pub(crate) changes_per_risk: Option<f64>,
    pub(crate) other_proof: Option<&'static super::proof::OtherProof>,
}

#[derive(Clone)]
pub(crate) struct StepAnswers {
    pub(crate) said: Vec<ModelAnswer>,
    pub(crate) judged: Answers,
    /// What it loses of the model's classes.
    pub(crate) lost: Vec<Loss>,
    /// Empty for a last step.
    pub(crate) confidences: Vec<f32>,
    /// One for each confidence, or none.
    pub(crate) second_guesses: Vec<u16>,
    pub(crate) keep: u16,
    pub(crate) cost: StepCost,
}

/// A cascade, by the places of its steps in a [`Sample`].
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Candidate {
    pub(crate) students: Vec<usize>,
    pub(crate) threshold: f32,
    /// See [`imgcalc_shared::package::Students::deferred`].
    pub(crate) deferred: BTreeSet<ModelAnswer>,
    /// See [`imgcalc_shared::package::Students::watched`].
    pub(crate) watched: Vec<(u16, f32)>,
    pub(crate) last: usize,
}

impl Candidate {
    /// Whether the last step gets any image of which a student is sure.
    fn defers(&self) -> bool {
        !self.deferred.is_empty() || !self.watched.is_empty()
    }
}

/// The files that a cascade gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Path {
    Source,
    /// The source's images after a full decoding, as a drop-in file gets them, and a predictor that is given arrays.
    Pixels,
    Converted,
}

impl Sample {
    /// All that are tested.
    pub(crate) fn paths(&self) -> Vec<Path> {
        let converted = (!self.converted.is_empty()).then_some(Path::Converted);
        self.source_paths().into_iter().chain(converted).collect()
    }

    /// Those that every cascade must hold on.
    pub(crate) fn source_paths(&self) -> Vec<Path> {
        let pixels = (!self.lasts_on_pixels.is_empty()).then_some(Path::Pixels);
        [Path::Source].into_iter().chain(pixels).collect()
    }

    /// The number of sequences of tests, which share the risk of error.
    pub(crate) fn sequences(&self) -> usize {
        1 + usize::from(!self.converted.is_empty())
    }

    pub(crate) fn last(&self, cascade: &Candidate, path: Path) -> &StepAnswers {
        match path {
            Path::Source => &self.lasts[cascade.last],
            Path::Pixels => &self.lasts_on_pixels[cascade.last],
            Path::Converted => &self.converted[cascade.last],
        }
    }

    /// Converted files hold the values of a full decoding.
    pub(crate) fn student(&self, at: usize, path: Path) -> &StepAnswers {
        let on_pixels = self.students_on_pixels.get(at).filter(|_| path != Path::Source);
        on_pixels.unwrap_or(&self.students[at])
    }

    /// Without its deferred answers.
    pub(crate) fn judged_steps(&self, cascade: &Candidate, path: Path) -> Cascade<'_> {
        let step = |&at: &usize| Step {
            answers: &self.student(at, path).judged,
            confidences: &self.student(at, path).confidences,
        };
        Cascade {
            early: cascade.students.iter().map(step).collect(),
            last: &self.last(cascade, path).judged,
        }
    }

    /// The step that answers an image. The students are numbered from 0, and the last step follows them.
    pub(crate) fn answering(&self, cascade: &Candidate, path: Path, image: usize) -> usize {
        for (step, &at) in cascade.students.iter().enumerate() {
            let student = self.student(at, path);
            let confidence = student.confidences[image];
            let second_guess = student.second_guesses.get(image).copied();
            let is_deferred = || {
                cascade.deferred.contains(&student.said[image])
                    || is_watched(&cascade.watched, second_guess, confidence)
            };
            match Verdict::of(confidence, cascade.threshold, is_deferred) {
                Verdict::Unsure => {}
                Verdict::Final => return step,
                Verdict::Deferred => break,
            }
        }
        cascade.students.len()
    }

    fn step(&self, cascade: &Candidate, path: Path, step: usize) -> &StepAnswers {
        cascade
            .students
            .get(step)
            .map_or(self.last(cascade, path), |&at| self.student(at, path))
    }

    /// The share of the images that a step answers.
    pub(crate) fn answered(&self, cascade: &Candidate, step: usize) -> f64 {
        let images = self.images.len();
        (0..images)
            .filter(|&image| self.answering(cascade, Path::Source, image) == step)
            .count() as f64
            / images as f64
    }

    /// The share of the images that reach each step.
    pub(super) fn reached(&self, cascade: &Candidate) -> Vec<f64> {
        let mut shares = self
            .judged_steps(cascade, Path::Source)
            .reached(cascade.threshold);
        if cascade.defers() {
            shares[cascade.students.len()] = self.answered(cascade, cascade.students.len());
        }
        shares
    }

    /// The cascade's answer to each image.
    pub(crate) fn said(&self, cascade: &Candidate, path: Path) -> impl Iterator<Item = &ModelAnswer> {
        (0..self.images.len()).map(move |image| {
            &self
                .step(cascade, path, self.answering(cascade, path, image))
                .said[image]
        })
    }

    /// Which of them are right; `None` if [`Cascade::answers`] cannot tell. Such a cascade counts as losing everything.
    pub(crate) fn judged(&self, cascade: &Candidate, path: Path) -> Option<Answers> {
        let mut answers = self.judged_steps(cascade, path).answers(cascade.threshold)?;
        if cascade.defers()
            && let Answers::Classes { right, .. } = &mut answers
        {
            let all: Vec<bool> = self
                .said(cascade, path)
                .zip(&self.truth)
                .map(|(own, truth)| own == truth)
                .collect();
            *right = Bits::of(&all);
        }
        Some(answers)
    }

    /// What the cascade loses of the model's classes.
    pub(crate) fn lost(&self, cascade: &Candidate, path: Path) -> Vec<Loss> {
        let of_step = |step: usize| {
            let all = self.step(cascade, path, step).lost.iter();
            all.filter(move |loss| self.answering(cascade, path, loss.image) == step)
        };
        (0..=cascade.students.len()).flat_map(of_step).copied().collect()
    }

    /// The same with the answer that each of those images gets.
    pub(super) fn misses(&self, cascade: &Candidate, path: Path, is_earlier: bool) -> Vec<Miss<'_>> {
        let miss = |loss: Loss| {
            let step = self.answering(cascade, path, loss.image);
            let answer = &self.step(cascade, path, step).said[loss.image];
            let truth = &self.truth[loss.image];
            Miss {
                loss,
                is_earlier,
                is_correction: self.has_class_labels && answer == truth,
                answer: (step < cascade.students.len()).then_some(answer),
            }
        };
        self.lost(cascade, path).into_iter().map(miss).collect()
    }

    /// The classes for which the cascade will probably not hold.
    fn endangered(&self, cascade: &Candidate, path: Path) -> BTreeSet<u16> {
        let Some(rule) = &self.rule else {
            return BTreeSet::new();
        };
        let mut classes = rule.endangered(&self.lost(cascade, path));
        // Students can still be repaired after their test, so they need less caution.
        if !rule.is_released && !cascade.students.is_empty() {
            let images = Images {
                tested: rule,
                earlier: None,
                further: None,
            };
            classes.retain(|&class| rule.is_named(class));
            classes.extend(images.suspects(&self.misses(cascade, path, false)).keys());
        }
        classes
    }

    pub(crate) fn spares_classes(&self, cascade: &Candidate, path: Path) -> bool {
        self.endangered(cascade, path).is_empty()
    }

    /// The same cascade, which also defers each answer behind which students hide this many independent images of endangered classes.
    pub(crate) fn deferring(&self, cascade: &Candidate, path: Path, images_min: usize) -> Candidate {
        let mut wider = cascade.clone();
        let lost = self.lost(cascade, path);
        let endangered = self.endangered(cascade, path);
        let mut hidden: BTreeMap<&ModelAnswer, BTreeSet<u32>> = BTreeMap::new();
        for &Loss { image, .. } in lost.iter().filter(|loss| endangered.contains(&loss.class)) {
            if let Some(&at) = cascade.students.get(self.answering(cascade, path, image)) {
                let group = self.groups.get(image).copied().unwrap_or(image as u32);
                hidden
                    .entry(&self.student(at, path).said[image])
                    .or_default()
                    .insert(group);
            }
        }
        hidden.retain(|_, groups| groups.len() >= images_min);
        wider.deferred.extend(hidden.into_keys().cloned());
        wider
    }

    /// [`Sample::risk`], unless the students change so few answers that it will probably be lower on new images. The model may have
    /// learned from these, and then it is right in nearly every dispute.
    pub(super) fn hoped_risk(&self, cascade: &Candidate) -> f64 {
        let risk = self.risk(cascade);
        let Some(ratio) = self.changes_per_risk else {
            return risk;
        };
        let alone = Candidate {
            last: cascade.last,
            ..Candidate::default()
        };
        let changes = self.changes(cascade, Path::Source, &self.lasts[cascade.last]);
        risk.min(self.risk(&alone) + changes as f64 / self.images.len() as f64 / ratio)
    }

    /// The number of images that the cascade answers otherwise than this step.
    pub(crate) fn changes(&self, cascade: &Candidate, path: Path, step: &StepAnswers) -> usize {
        self.said(cascade, path)
            .zip(&step.said)
            .filter(|(own, other)| own != other)
            .count()
    }

    /// A cautious estimate of the loss on source files.
    pub(crate) fn risk(&self, cascade: &Candidate) -> f64 {
        let Some(own) = self.judged(cascade, Path::Source) else {
            return 1.0;
        };
        let reference = &self.lasts[0].judged;
        if !matches!(own, Answers::Classes { .. }) {
            let [before, after] =
                [reference, &own].map(|answers| Score::of(&[answers], Default::default()).accuracy);
            return before - after;
        }
        let losses = right(reference)
            .zip(right(&own))
            .map(|(before, after)| f64::from(before && !after) - GAIN_WEIGHT * f64::from(after && !before));
        losses.sum::<f64>() / self.images.len() as f64
    }

    /// The class that loses the largest share of its images, with the lost ones and all. Among several, a class can also be added wrongly.
    pub(crate) fn worst_class(&self, cascade: &Candidate, has_several: bool) -> Option<(u16, [i32; 2])> {
        let mut counts: BTreeMap<u16, [i32; 2]> = BTreeMap::new();
        for ((truth, before), after) in self
            .truth
            .iter()
            .zip(&self.lasts[0].said)
            .zip(self.said(cascade, Path::Source))
        {
            let given = before.iter().chain(after).filter(|_| has_several);
            for class in truth.iter().chain(given).collect::<BTreeSet<_>>() {
                let is_right = |said: &ModelAnswer| i32::from(said.contains(class) == truth.contains(class));
                let [lost, all] = counts.entry(*class).or_default();
                *lost += is_right(before) - is_right(after);
                *all += 1;
            }
        }
        let share = |[lost, all]: [i32; 2]| f64::from(lost) / f64::from(all);
        counts
            .into_iter()
            .filter(|(_, [lost, _])| *lost > 0)
            .max_by(|a, b| share(a.1).total_cmp(&share(b.1)))
    }

    /// The images that any of these cascades answers otherwise than the model, each with all its answers.
    pub(crate) fn disputed(&self, cascades: &[Candidate]) -> Vec<(u32, Vec<ModelAnswer>)> {
        let mut found: BTreeMap<u32, BTreeSet<&ModelAnswer>> = BTreeMap::new();
        for cascade in cascades {
            for path in self.paths() {
                for ((own, other), &image) in self
                    .said(cascade, path)
                    .zip(&self.lasts[0].said)
                    .zip(&self.images)
                {
                    if own != other {
                        found.entry(image).or_default().extend([own, other]);
                    }
                }
            }
        }
        found
            .into_iter()
            .map(|(image, answers)| (image, answers.into_iter().cloned().collect()))
            .collect()
    }
}
