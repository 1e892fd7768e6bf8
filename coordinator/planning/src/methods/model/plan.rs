//! The confirmation of a model: the same ladders and tests, with a run of the model in place of every training.

use crate::confirm::Goal;
use crate::confirm::curve::EqualAccuracy;
use crate::confirm::result::Confirmation;
use crate::findings::Findings;
use crate::methods::model::choice::Choice;
use crate::methods::model::finalists::FinalistRuns;
use crate::methods::model::runs::{Run, Runner};
use crate::methods::model::{Effect, ImageAnswers, ModelFindings, choice};
use crate::plan::confirm::judge::OfModel;
use crate::plan::confirm::{Confirming, Finalists, Nets, Sides};
use crate::plan::pending::{Pending, all};
use imgcalc_shared::format::Size;
use imgcalc_shared::model::{Answer, Model};
use imgcalc_shared::task::{Evaluated, Files, ModelStep, Outcome, Storage};
use std::collections::BTreeMap;

/// Maximum number of images on which decoding is timed.
const TIMED_IMAGES: u32 = 16;
/// Maximum number of images whose answers are drawn.
const SKETCHED_IMAGES: usize = 12;

impl Confirming<'_, '_> {
    /// The size of a typical image in ordinary files that are not scaled further.
    pub(crate) fn typical_file(&self, model: &Model) -> Size {
        let source = self.request.terms.and_then(|terms| terms.source_size);
        source
            .filter(|_| model.whole_files)
            .map_or(model.stored_size(), |source| model.storing_files(source).1)
    }
}

/// Replaces the test of the finalists.
pub(crate) struct OtherTest(pub(crate) fn(&FinalistRuns) -> super::finalists::Verdicts);

pub(crate) fn plan(runner: &mut Runner) -> Result<(), Pending> {
    let setup = runner.setup;
    let request = runner.confirming.request;
    let mut choice = Choice::within_budget(runner)?;
    runner.confirming.ahead = Default::default();

    let finalists = [&choice.finalists.formats[..], &choice.finalists.files].concat();
    let tested = runner.compare(
        &setup.model,
        &finalists,
        setup.first_tested..setup.first_tested.saturating_add(request.images.total()),
    );
    let other_margins = choice.paid_margins(runner)?;
    let tested = tested?;
    let choosing = all(finalists.iter().map(|&name| choice::as_stored(runner, name)))?;
    let storages = [&[Storage::Files(Files::Source)], &finalists[..]].concat();
    let step = ModelStep::Time {
        storages,
        hardware: runner.class().into(),
    };
    let (_, Outcome::ProfileAlternating { rows: times }) = runner.outcome(
        &setup.model,
        step,
        0..TIMED_IMAGES.min(request.search_images.total()),
    )?
    else {
        return Err(Pending::Waits);
    };

    let originals = tested[0].on_originals();
    let runs = Vec::from_iter([&originals].into_iter().chain(&tested));
    let evaluated: Vec<Evaluated> = runs.iter().map(|run| run.evaluated(setup)).collect();
    let mut nets = runs.iter().zip(&evaluated).map(|(run, evaluated)| Nets {
        storage: run.storage,
        task: run.task,
        evaluated: vec![evaluated],
    });
    let reference = nets.next().ok_or(Pending::Waits)?;
    let sides = Sides::from_fn(|side| Finalists {
        tried: choice.tried.of(side).clone(),
        nets: nets.by_ref().take(choice.finalists.of(side).len()).collect(),
    });
    let mut order = Vec::from_iter(0..finalists.len());
    order.sort_by(|&a, &b| choice.safer(finalists[a], finalists[b]));
    let bytes = Vec::from_iter(runs.iter().map(|run| run.bytes()));
    let trial = FinalistRuns {
        setup,
        request,
        choosing: &choosing,
        tested: &tested,
    };
    let verdicts = if let Some(OtherTest(test)) = request.detours.replacement() {
        test(&trial)
    } else {
        order.sort_by_cached_key(|&finalist| trial.is_weak(finalist));
        trial.test(&order)
    };
    let typical_file = runner.confirming.typical_file(&setup.model);
    let found = runner
        .confirming
        .decide(&reference, &sides, &[order], &bytes, times, |name| {
            let place = finalists.iter().position(|finalist| *finalist == name);
            OfModel {
                size: if let Storage::Files(Files::Encoded(encoding)) = name {
                    Some(encoding.rounded_up(typical_file))
                } else {
                    None
                },
                input_share: choice.input_share(name),
                classes: place.and_then(|place| verdicts.checks.get(place).cloned()),
                holds: place
                    .zip(verdicts.holding.as_ref())
                    .map(|(place, holding)| holding.contains(&place)),
            }
        })?;

    let featured = found.featured().name;
    let searched = Vec::from_iter(choice.searched.values().copied());
    let model = ModelFindings {
        model: setup.model.clone(),
        package: runner.confirming.draft.build.name.clone(),
        assumed: setup.assumed.clone(),
        labelled: !request.counts_changes(),
        unused_labels: setup.unused_labels.clone(),
        choice_images: request.search_images.total(),
        commonest: commonest(&originals, &setup.model),
        objects: originals.parts.iter().map(|part| u64::from(part.objects)).sum(),
        tested: tested
            .iter()
            .map(|run| run.effect(setup, request.measure))
            .collect(),
        equal_distance: equal_distance(&searched, choice.searched[&featured].distance)
            .filter(|_| request.goal == Goal::Bytes && request.formats.is_empty()),
        searched,
        screened: choice.screened,
        only_shrunk: choice.only_shrunk,
        other_margins,
        protection: found
            .used()
            .comparison
            .as_ref()
            .and_then(|comparison| comparison.classes.as_ref()?.protection.clone())
            .or(verdicts.protection),
        unread: setup.unread.clone(),
        are_frames: request.terms.is_some_and(|terms| terms.are_frames),
    };
    let run = tested
        .iter()
        .find(|run| run.storage == featured)
        .ok_or(Pending::Waits)?;
    let answers = sketched(runner, run)?;
    let findings = &mut runner.confirming.draft.findings;
    findings.own.set(ModelAnswers(answers));
    findings.confirmation = Some(Confirmation {
        guessing: if model.labelled {
            found.guessing
        } else {
            model.commonest
        },
        model: Some(model),
        measure: if setup.model.needs_boxes() {
            "mAP@50".into()
        } else {
            setup
                .model
                .partial_loss()
                .map_or(found.measure.clone(), |part| format!("share kept of {part}"))
        },
        epochs: 0,
        train_images: 0,
        tuning_images: 0,
        ..found
    });
    Ok(())
}

/// The answers of a run. Where words do not show a change, the images that lose most get sketches.
fn sketched(runner: &mut Runner, run: &Run) -> Result<Vec<ImageAnswers>, Pending> {
    let model = &runner.setup.model;
    let mut answers = run.answers(model);
    let is_drawn = match model.answer() {
        Answer::Objects | Answer::Regions | Answer::Numbers => runner.has_details(),
        Answer::Class | Answer::Neighbour | Answer::Labels | Answer::Text => false,
    };
    let mut worst: Vec<_> = answers
        .iter_mut()
        .filter(|one| is_drawn && one.loss > 0.0)
        .collect();
    worst.sort_by(|a, b| b.loss.total_cmp(&a.loss));
    worst.truncate(SKETCHED_IMAGES);
    if !worst.is_empty() {
        let step = ModelStep::Sketch {
            storage: run.storage,
            images: worst.iter().map(|one| one.image).collect(),
        };
        match runner.outcome(model, step, 0..worst.len() as u32) {
            Ok((_, Outcome::Sketches { rows })) => {
                for (one, sketches) in worst.into_iter().zip(rows) {
                    one.sketches = Some(sketches.clone());
                }
            }
            Ok(_) | Err(Pending::Waits) => return Err(Pending::Waits),
            // The answer does not depend on them.
            Err(Pending::Missing(_)) => {}
        }
    }
    Ok(answers)
}

pub(crate) fn commonest(run: &Run, model: &Model) -> f64 {
    let mut counts = BTreeMap::new();
    for answer in run.parts.iter().flat_map(|part| &part.answers) {
        // Equal lists do not mean equal numbers, or equal regions.
        let is_whole =
            model.answer() != Answer::Numbers && (model.answer() != Answer::Regions || answer.len() == 1);
        *counts.entry(answer).or_insert(0.0) += f64::from(is_whole);
    }
    counts.into_values().fold(0.0, f64::max) / run.images.len() as f64
}

/// See [`ModelFindings::equal_distance`]. Only the candidates count that no smaller one of their side outdoes.
fn equal_distance(searched: &[Effect], wanted: f64) -> Option<[f64; 2]> {
    let sides = [true, false].map(|is_format| {
        let side = searched
            .iter()
            .filter(|one| one.name.format().is_some() == is_format && one.distance > 0.0);
        let front = side.clone().filter(|one| {
            !side
                .clone()
                .any(|other| other.bytes < one.bytes && other.distance <= one.distance)
        });
        front.map(|one| (one.bytes, -one.distance.ln())).collect()
    });
    EqualAccuracy::of(sides, -wanted.ln()).map(|equal| [equal.format_bytes, equal.rival_bytes])
}

#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub(crate) struct ModelAnswers(Vec<ImageAnswers>);

impl Findings {
    /// A model's answers to the tested images, as originals and in [`Confirmation::featured`].
    pub fn model_answers(&self) -> &[ImageAnswers] {
        self.own.get::<ModelAnswers>().map_or(&[], |answers| &answers.0)
    }
}
