//! The last step of a confirmation: measures the costs of the finalists, and puts the result together.

use super::{Confirming, Finalists, Nets, Sides};
use crate::confirm::Goal;
use crate::confirm::curve::{EqualAccuracy, line};
use crate::confirm::field::nearly_lossless;
use crate::confirm::ladder::order_of_tests;
use crate::confirm::paired::Score;
use crate::confirm::recall::ClassCheck;
use crate::confirm::result::{
    BestGuess, Comparison, Confirmation, Contender, Decision, Speed, Winner, beats_guessing, compare, protect,
};
use crate::detours::PlanStep;
use crate::plan::pending::{Pending, all};
use imgcalc_shared::dataset::{ROW_GROUP_IMAGES, are_unequal};
use imgcalc_shared::format::Size;
use imgcalc_shared::profile::InferenceTime;
use imgcalc_shared::task::{Answers, ImageBytes, Storage};
use std::collections::BTreeSet;

/// Bytes are counted on images with this many pixels together, or on a row group if that has fewer.
const COUNTED_PIXELS: u32 = 256 * 224 * 224;
/// A column of fewer images would be mostly header.
const COUNTED_IMAGES_MIN: u32 = 64;

/// What only a model's finalist has.
#[derive(Default)]
pub(crate) struct OfModel {
    /// That of a typical image in ordinary files, which is not that of the model's input.
    pub(crate) size: Option<Size>,
    /// [`Contender::input_bytes`] as a share of the bytes.
    pub(crate) input_share: Option<f64>,
    pub(crate) classes: Option<ClassCheck>,
    /// What the guard has decided, if it has tested the finalists.
    pub(crate) holds: Option<bool>,
}

impl Nets<'_> {
    fn answers(&self) -> Vec<&Answers> {
        self.evaluated
            .iter()
            .map(|evaluated| &evaluated.answers)
            .collect()
    }
}

impl Confirming<'_, '_> {
    pub(crate) fn judge(
        &mut self,
        reference: &Nets,
        sides: &Sides<Finalists>,
    ) -> Result<Confirmation, Pending> {
        let (build, request) = (self.draft.build, self.request);
        let formats = &sides.formats.nets;
        formats.first().ok_or_else(no_format)?;
        let everyone = || std::iter::once(reference).chain(formats).chain(&sides.files.nets);
        let storages: Vec<Storage> = everyone().map(|nets| nets.storage).collect();
        let equal_accuracy = self.equal_accuracy(reference.storage, sides);
        let bytes = self.counted(&storages)?;
        let equal_accuracy = equal_accuracy?;
        let times = self.times(storages)?;

        let sequences = sequences(
            &Vec::from_iter(everyone().skip(1)),
            sides,
            request.terms.map(|_| nearly_lossless(build.channels)),
        );
        let mut found = self.decide(reference, sides, &sequences, &bytes, times.rows, |_| {
            OfModel::default()
        })?;
        found.equal_accuracy = equal_accuracy;
        times.explain(&mut found);
        Ok(found)
    }

    /// Tests the finalists in these sequences. `bytes` and `times` are those of the reference, and then of each finalist.
    pub(crate) fn decide(
        &self,
        reference: &Nets,
        sides: &Sides<Finalists>,
        sequences: &[Vec<usize>],
        bytes: &[ImageBytes],
        times: &[Vec<InferenceTime>],
        of_model: impl Fn(Storage) -> OfModel,
    ) -> Result<Confirmation, Pending> {
        let build = self.draft.build;
        let request = self.request;
        let tested = Vec::from_iter(sides.iter().flat_map(|side| &side.nets));
        let everyone = || std::iter::once(reference).chain(tested.iter().copied());
        let theirs = reference.answers();
        let told = reference.evaluated[0];
        let mut comparisons = vec![None; 1 + tested.len()];
        for sequence in sequences {
            let answers = Vec::from_iter(sequence.iter().map(|&at| tested[at].answers()));
            let mut compared = compare(&answers, &theirs, &told.names, &told.groups, request);
            protect(
                &mut compared,
                sequence
                    .iter()
                    .map_while(|&at| of_model(tested[at].storage).classes),
            );
            for (at, mut comparison) in sequence.iter().zip(compared) {
                match of_model(tested[*at].storage).holds {
                    Some(true) => comparison.decision = Decision::Holds,
                    Some(false) if comparison.decision == Decision::Holds => {
                        comparison.decision = Decision::Undecided
                    }
                    Some(false) | None => {}
                }
                comparisons[1 + at] = Some(comparison);
            }
        }
        let contender = |(at, (nets, comparison)): (usize, (&Nets, Option<Comparison>))| {
            let answers = nets.answers();
            let shape = build.stored_shape(nets.storage);
            Contender {
                name: nets.storage,
                size: of_model(nets.storage).size.unwrap_or(Size {
                    height: shape.height.into(),
                    width: shape.width.into(),
                }),
                accuracy: Score::of(&answers, request.measure).accuracy,
                beats_guessing: request.counts_changes()
                    || beats_guessing(&answers, request.measure, request.images.total()),
                comparison,
                bytes: bytes[at].in_dataset,
                file_bytes: bytes[at].as_file,
                small_file_bytes: bytes[at].as_small_file,
                input_bytes: of_model(nets.storage)
                    .input_share
                    .map(|share| share * bytes[at].in_dataset),
                speed: Speed::of(&times[at], &times[0], bytes[at], request),
                on_source_us: None,
                task: nets.task,
                task_accuracy: Score::of(&answers[..1], request.measure).accuracy,
            }
        };
        let mut finalists = Vec::from_iter(everyone().zip(comparisons).enumerate().map(contender));
        let reference = finalists.remove(0);
        let (formats, rivals) = finalists.split_at(sides.formats.nets.len());
        let format = Contender::chosen(formats, request).ok_or_else(no_format)?.clone();
        let rival = Contender::chosen(rivals, request).cloned();
        let is_unequal = matches!(theirs[0], Answers::Classes { sizes, .. } if are_unequal(sizes));
        let mut found = Confirmation {
            comparison: format.comparison.clone().ok_or_else(no_format)?,
            winner: Winner::among(&format, rival.as_ref(), &reference, request),
            images: request.images.total(),
            unseen: request.is_unseen(build.images),
            format,
            reference,
            rival,
            finalists,
            searched: sides.iter().flat_map(|side| &side.tried).copied().collect(),
            lose: request.lose,
            goal: request.goal,
            measure: build.measure_words(request.measure).into(),
            guessing: Score::of(&theirs, request.measure).guessing,
            unequal_classes: is_unequal && request.measure.is_plain(),
            seeds: request.seeds,
            epochs: build.confirm_epochs(),
            shared_epochs: build.facts().fine_tunes.then_some(build.scratch.epochs),
            train_images: build.images.train,
            hardware: crate::build::plain_class(build.confirming_class()).into(),
            size: build.size,
            batch: build.timed_batch(),
            serving: build.serving(),
            cores: request.cores,
            link_gbit: request.link_gbit,
            scaled: request.terms.is_none_or(|terms| terms.is_scaled),
            source_size: request.terms.and_then(|terms| terms.source_size),
            order: request
                .terms
                .iter()
                .flat_map(|_| &sequences[0])
                .map(|&at| tested[at].storage)
                .collect(),
            avif: self.avif,
            equal_accuracy: None,
            model: None,
            best_guess: None,
            groups: request
                .groups
                .as_ref()
                .map(|_| BTreeSet::from_iter(&told.groups).len()),
            looks: build.looks(),
            tuning_images: build.confirm_images(),
            recipes: self.draft.findings.recipes.clone(),
            joint: None,
            runtime: None,
            unpacked_read_us: None,
            wrong_reference: None,
        };
        if let Some(training) = self.draft.found_training() {
            found.epochs = training.hyper.epochs;
            found.shared_epochs = None;
            found.tuning_images = training.images.train;
        }
        found.best_guess = found.most_promising().and_then(|(one, own)| {
            let nets = tested.iter().find(|nets| nets.storage == one.name)?;
            Some(BestGuess {
                name: one.name,
                loss_proved: request
                    .paired(&nets.answers(), &theirs, &told.groups)
                    .loss_proved(tested.len()),
                likely_holds: own.difference > -request.lose,
            })
        });
        Ok(found)
    }

    /// The bytes of each storage, all counted on the same images.
    pub(crate) fn counted(&mut self, storages: &[Storage]) -> Result<Vec<ImageBytes>, Pending> {
        let Some(terms) = self.request.terms else {
            return Ok(self.bytes(storages.into(), ROW_GROUP_IMAGES)?.into());
        };
        let size = self.draft.build.size;
        let images =
            (COUNTED_PIXELS / (size.height * size.width)).clamp(COUNTED_IMAGES_MIN, ROW_GROUP_IMAGES);
        all(storages.iter().map(|&storage| match terms.source_bytes {
            Some(bytes) if storage == Storage::Files(terms.reference) => Ok(ImageBytes {
                in_dataset: bytes,
                as_file: bytes,
                as_small_file: bytes,
            }),
            _ => Ok(self.bytes(vec![storage], images)?[0]),
        }))
    }

    /// The bytes at which both searches lose as much as is allowed. With time as the goal, their candidates lie on no such curve.
    fn equal_accuracy(
        &mut self,
        reference: Storage,
        sides: &Sides<Finalists>,
    ) -> Result<Option<EqualAccuracy>, Pending> {
        if !self.request.detours.keeps(PlanStep::StrongRivals)
            || self.request.goal != Goal::Bytes
            || sides.formats.tried.is_empty()
        {
            return Ok(None);
        }
        let [formats, files] = [&sides.formats, &sides.files].map(|Finalists { tried, nets }| {
            // A coarse search also tries kinds of files that turn out worse, and they would make the best kind look bad.
            let kind = nets
                .last()
                .filter(|nets| nets.storage.format().is_none() && !self.draft.build.facts().fine_tunes)
                .map(|nets| line(nets.storage));
            let on_curve = tried
                .iter()
                .filter(|tried| kind.is_none_or(|kind| line(tried.name) == kind));
            let (names, accuracies): (Vec<_>, Vec<_>) = on_curve
                .filter_map(|tried| Some((tried.name, tried.accuracy?)))
                .unzip();
            Ok(self
                .counted(&names)?
                .iter()
                .map(|bytes| bytes.in_dataset)
                .zip(accuracies)
                .collect())
        });
        let best = self.tried(reference)?.accuracy.ok_or(Pending::Waits)?;
        Ok(EqualAccuracy::of([formats?, files?], best - self.request.lose))
    }
}

fn no_format() -> Pending {
    Pending::Missing("a trained format".into())
}

/// The sequences of tests, as places in `tested`. There is one, which begins with `first`; without that, each side has its own.
fn sequences(tested: &[&Nets], sides: &Sides<Finalists>, first: Option<Storage>) -> Vec<Vec<usize>> {
    let formats = sides.formats.nets.len();
    let Some(first) = first else {
        return vec![(0..formats).collect(), (formats..tested.len()).collect()];
    };
    let estimate = |nets: &&Nets| {
        let tried = sides
            .iter()
            .flat_map(|side| &side.tried)
            .find(|tried| tried.name == nets.storage);
        if nets.storage == first {
            f64::INFINITY
        } else {
            tried.and_then(|tried| tried.accuracy).unwrap_or(0.0)
        }
    };
    vec![order_of_tests(
        &Vec::from_iter(tested.iter().map(estimate)),
        formats,
    )]
}
