//! A student's guesses beside the model's answers, and what its gates make of them.

use imgcalc_shared::predict::{Gate, Guess};
use imgcalc_shared::task::ModelAnswer;

use super::Job;
use crate::confirm::binomial;
use crate::confirm::guard::{Miss, Trial};
use crate::confirm::paired::Z;
use crate::confirm::recall::{ClassRule, Loss, Recalls};

/// Above every confidence.
pub(super) const NEVER: f32 = 2.0;
/// A proof allows about these shares of the overall limit, and of a class's, to be measured.
const HOPED: f64 = 0.7;
const HOPED_OF_CLASS: f64 = 0.5;

pub(super) struct Guesses<'a> {
    /// The model's classes for each image, and the guess.
    pub(super) images: Vec<(&'a [u16], &'a Guess)>,
    /// The places of the guesses that are not the model's answer, in order.
    wrong: Vec<usize>,
    pub(super) rule: Option<ClassRule>,
}

/// All that a proof knows about one student.
pub(super) struct Samples<'a> {
    pub(super) tested: Guesses<'a>,
    /// The student's validation, and its earlier proofs.
    pub(super) earlier: Guesses<'a>,
    /// For each sample, the guesses for images on which the model has failed. Each is a change if it stands.
    pub(super) errors: Vec<Vec<Guess>>,
    /// The number of tested images in the first sample. The sizes of the others depend on what they hold, so only it tests `lose`.
    pub(super) first: usize,
    /// The number of tested images before those that were drawn to prove a repair.
    pub(super) suggesting: usize,
    /// As a share of the files that the first sample was drawn from.
    pub(super) lose: f64,
    /// The number of those files; `None` in rounds of version 0.4.0.
    pub(super) files: Option<u64>,
}

/// `None` if no class is protected.
pub(super) fn rule(job: &Job, classes: &[&[u16]]) -> Option<ClassRule> {
    let limits = job.limits;
    let recalls = Recalls::new(limits.lose, limits.protect.as_deref()?, limits.recall);
    Some(ClassRule::with(job.setup, &recalls, classes, &[], None))
}

impl<'a> Guesses<'a> {
    pub(super) fn new(job: &Job, images: impl Iterator<Item = (&'a Vec<u16>, &'a Guess)>) -> Guesses<'a> {
        let images: Vec<_> = images.map(|(classes, guess)| (&classes[..], guess)).collect();
        let classes: Vec<&[u16]> = images.iter().map(|(classes, _)| *classes).collect();
        Guesses {
            rule: rule(job, &classes),
            wrong: (0..images.len())
                .filter(|&at| images[at].0 != images[at].1.classes)
                .collect(),
            images,
        }
    }

    /// About the share of the images that a proof would leave to the model.
    pub(super) fn hoped_share(&self, lose: f64) -> f64 {
        let holds = |&threshold: &f32| {
            let passes = |guess: &Guess| guess.confidence >= threshold;
            let losses = self.losses(passes);
            let mut recalls = self.rule.iter().flat_map(|rule| rule.proofs(&losses, Z));
            self.changed(passes).count() as f64 <= HOPED * lose * self.images.len() as f64
                && recalls.all(|proof| {
                    proof.lost <= HOPED_OF_CLASS * (1.0 - proof.recall) * f64::from(proof.images)
                })
        };
        let confidences = self.confidences();
        1.0 - confidences.partition_point(holds) as f64 / confidences.len().max(1) as f64
    }

    /// The highest first.
    fn confidences(&self) -> Vec<f32> {
        let mut all: Vec<f32> = self.images.iter().map(|(_, guess)| guess.confidence).collect();
        all.sort_by(|a, b| b.total_cmp(a));
        all
    }

    /// The places of the images whose answers change if these guesses stand.
    fn changed(&self, passes: impl Fn(&Guess) -> bool) -> impl Iterator<Item = usize> {
        self.wrong
            .iter()
            .copied()
            .filter(move |&at| passes(self.images[at].1))
    }

    fn losses(&self, passes: impl Fn(&Guess) -> bool) -> Vec<Loss> {
        let of_image = |at: usize| Loss::between(at, self.images[at].0, &self.images[at].1.classes);
        self.changed(passes).flat_map(of_image).collect()
    }

    fn misses(&self, threshold: f32, is_earlier: bool) -> Vec<Miss<'a>> {
        let miss = |loss: Loss| Miss {
            loss,
            is_earlier,
            is_correction: false,
            answer: Some(&self.images[loss.image].1.classes),
        };
        self.losses(|guess| guess.confidence >= threshold)
            .into_iter()
            .map(miss)
            .collect()
    }
}

impl Samples<'_> {
    /// The lowest threshold before each further change, the highest first. Testing these is the same as testing all.
    pub(super) fn thresholds(&self) -> Vec<f32> {
        let confidences = self.tested.confidences();
        let wrong = [&self.tested, &self.earlier]
            .into_iter()
            .flat_map(|guesses| guesses.wrong.iter().map(|&at| guesses.images[at].1));
        let above = |guess: &Guess| {
            confidences[..confidences.partition_point(|other| *other > guess.confidence)].last()
        };
        let above = wrong.chain(&self.errors[0]).filter_map(above);
        let mut thresholds: Vec<f32> = above.chain(confidences.last()).copied().collect();
        thresholds.sort_by(|a, b| b.total_cmp(a));
        thresholds.dedup();
        thresholds
    }

    /// The number of changes in all samples.
    pub(super) fn changes(&self, gate: &Gate) -> u64 {
        let errors = self.errors.iter().flatten().filter(|guess| gate.passes(guess));
        (self.tested.changed(|guess| gate.passes(guess)).count() + errors.count()) as u64
    }

    /// The share of the first so many tested images that a gate leaves to the model.
    pub(super) fn model_share(&self, gate: &Gate, images: usize) -> f64 {
        let answered = self.tested.images[..images]
            .iter()
            .filter(|(_, guess)| gate.passes(guess));
        1.0 - answered.count() as f64 / images.max(1) as f64
    }
}

impl Trial for Samples<'_> {
    type Candidate = Gate;

    fn is_within_lose(&self, gate: &Gate, z: f64) -> bool {
        let errors = &self.errors[0];
        let changed = self
            .tested
            .changed(|guess| gate.passes(guess))
            .take_while(|&at| at < self.first);
        let changes = changed.count() + errors.iter().filter(|guess| gate.passes(guess)).count();
        // The sample's own changes never reach the table. It breaks its limit only if the files hold that many more.
        let sampled = self
            .files
            .map_or(0.0, |files| changes as f64 / files.max(1) as f64);
        binomial::upper(changes as f64, (self.first + errors.len()) as f64, z) <= self.lose + sampled
    }

    fn losses(&self, gate: &Gate) -> Vec<Vec<Loss>> {
        vec![self.tested.losses(|guess| gate.passes(guess))]
    }

    fn misses(&self, gate: &Gate) -> Vec<Vec<Miss<'_>>> {
        vec![
            [
                self.tested.misses(gate.threshold, false),
                self.earlier.misses(gate.threshold, true),
            ]
            .concat(),
        ]
    }

    fn deferring(&self, gate: &Gate, answers: &[&ModelAnswer]) -> Option<Gate> {
        let mut repaired = gate.clone();
        repaired.deferred.extend(answers.iter().copied().cloned());
        Some(repaired)
    }

    fn cost(&self, gate: &Gate) -> f64 {
        self.model_share(gate, self.suggesting)
    }
}
