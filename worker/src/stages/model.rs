//! Runs a model on original files and on stored ones. Its tasks are short, so they write no checkpoints.

mod bench;
mod cascade;
pub mod drop_in;
mod loaded;
mod measure;
pub mod pairs;
mod price;
mod probe;
mod record;
mod rows;
mod sketch;
mod students;
mod variants;

pub(super) use loaded::Loaded;
pub(super) use students::invariance_of;
pub use students::student_values;

use super::{Context, Observer, stop_if_asked};
use bench::Bench;
use imgcalc_data::dataset::load_originals;
use imgcalc_data::files::for_model::Coder;
use imgcalc_infer::loss::{self, classes};
use imgcalc_infer::prediction::Prediction;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::detection::rules::SCORE_MIN;
use imgcalc_shared::detection::{self, DETECTIONS_MAX, Instance};
use imgcalc_shared::fit::Fit;
use imgcalc_shared::model::Answer;
use imgcalc_shared::profile::InferenceTime;
use imgcalc_shared::task::{
    AlternatingTask, Changes, Compared, Failure, FasterStep, ModelStep, ModelTask, Outcome, Storage, TaskId,
};
use rayon::prelude::*;
use rows::Row;
use std::time::Instant;

/// Stores an object of the attempt, under a name that starts with this word.
type Put<'a> = &'a dyn Fn(&str, Vec<u8>) -> Result<ObjectRef, Failure>;

pub(super) fn run(
    task: &ModelTask,
    id: TaskId,
    attempt: super::Attempt,
    context: &mut Context,
    observer: &dyn Observer,
) -> Result<Outcome, Failure> {
    let mut work = || {
        let known = context.model.take().filter(|loaded| loaded.serves(task));
        let open = || {
            Loaded::open(
                &context.base,
                &task.dataset,
                &task.model,
                task.gallery,
                context.threads,
            )
        };
        let loaded = context.model.insert(known.map_or_else(open, Ok)?);
        let put = |name: &str, bytes: Vec<u8>| attempt.put(&context.base, id, name, bytes);
        record::recall(loaded, task)?;
        match &task.step {
            ModelStep::Faster(FasterStep::Record) => {
                record::record(loaded, task, &put, observer).map(|file| Outcome::Exported { file })
            }
            ModelStep::Faster(FasterStep::Teach(format)) => {
                students::teach(loaded, task, *format, false, &put, observer).map(Outcome::Lesson)
            }
            ModelStep::Faster(FasterStep::TeachScaled(format)) => {
                students::teach(loaded, task, *format, true, &put, observer).map(Outcome::Lesson)
            }
            ModelStep::Faster(FasterStep::See(_) | FasterStep::Export { .. }) => {
                Err(super::not_a_trainer().into())
            }
            ModelStep::Faster(FasterStep::Lighten {
                int8,
                float16,
                scaled_jpeg,
            }) => variants::make(loaded, task, *int8, *float16, *scaled_jpeg, &put).map(Outcome::Lightened),
            ModelStep::Faster(FasterStep::Compare {
                steps,
                groups,
                annotated,
                ..
            }) => {
                let rows = steps.iter().map(Row::Step).collect();
                compare(loaded, task, rows, groups.as_ref(), false, annotated, observer)
                    .map(Outcome::Compared)
            }
            ModelStep::Faster(FasterStep::Time { steps, format, .. }) => {
                let costs = price::price(loaded, &Bench::of(loaded), task, steps, *format, observer)?;
                Ok(Outcome::StepTimes {
                    rows: price::without_batches(steps, costs),
                })
            }
            ModelStep::Faster(FasterStep::Price { steps, format, .. }) => {
                let bench = Bench::of(loaded);
                let rows = price::price(loaded, &bench, task, steps, *format, observer)?;
                Ok(Outcome::StepCosts {
                    rows,
                    conditions: bench.conditions(),
                })
            }
            ModelStep::Faster(FasterStep::Measure {
                cascade,
                at_once,
                converted,
                ..
            }) => {
                let at_once = (*at_once).max(1) as usize;
                measure::measure(loaded, task, cascade, at_once, *converted, observer).map(Outcome::Measured)
            }
            ModelStep::Probe(family) => probe::run(loaded, task, *family, observer).map(Outcome::Probed),
            ModelStep::Sketch { storage, images } => {
                let each = images
                    .iter()
                    .map(|&image| sketch::of(loaded, &task.model, *storage, image));
                each.collect::<Result<_, _>>()
                    .map(|rows| Outcome::Sketches { rows })
            }
            ModelStep::Compare {
                storages,
                groups,
                details,
                annotated,
                ..
            } => compare(
                loaded,
                task,
                storages.iter().copied().map(Row::Stored).collect(),
                groups.as_ref(),
                *details,
                annotated,
                observer,
            )
            .map(Outcome::Compared),
            ModelStep::Time { storages, .. } => time(loaded, task, storages, observer),
        }
    };
    work().map_err(super::failure_of)
}

fn compare(
    loaded: &mut Loaded,
    task: &ModelTask,
    compared: Vec<Row>,
    groups: Option<&ObjectRef>,
    details: bool,
    annotated: &[u16],
    observer: &dyn Observer,
) -> anyhow::Result<Compared> {
    let model = &*task.model;
    let (originals, references) = loaded.answered(task.images.clone())?;
    let reader = loss::Reader::new(model, &loaded.gallery()?);
    let before = Vec::from_iter(
        task.images
            .clone()
            .zip(&references)
            .map(|(image, own)| reader.answer(image, own)),
    );
    let has_losses = model.partial_loss().is_some() || details && model.kind.detects();
    let truth = loaded.instances(task.images.clone(), annotated)?;
    let hits = |at: usize, prediction: &Prediction| {
        let truth = truth.get(at)?.clone();
        let mut own = prediction.clone();
        own.undo(Fit::Model(model.resize), originals[at].size, model.size);
        let found = loss::counted(&own, SCORE_MIN.into()).iter().take(DETECTIONS_MAX);
        Some(detection::hits(truth, found.cloned().collect()))
    };
    let mut rows = Vec::new();
    let judge = |predictions: Vec<Prediction>, mut row: Changes| {
        for (at, (image, own)) in task.images.clone().zip(predictions).enumerate() {
            let answer = reader.answer(image, &own);
            let change = reader.change([&references[at], &own], [&before[at], &answer]);
            if change.share > 0.0 {
                row.changed.push((image, answer));
                if task.is_by_class() {
                    let lost = classes::lost([&references[at], &own], model.threshold);
                    row.class_losses.push(lost.into_values().collect());
                }
                row.losses.extend(has_losses.then_some(change.share as f32));
            }
            row.hits.extend(hits(at, &own));
            row.lost += change.lost;
            row.gained += change.gained;
            row.distance += loss::distance(&references[at], &own, model);
        }
        rows.push(row);
    };
    rows::each(loaded, task, &compared, &originals, &references, observer, judge)?;
    let groups = groups
        .map(|groups| loaded.base.get_verified(groups))
        .transpose()?
        .unwrap_or_default();
    let places = task.images.start as usize..task.images.end as usize;
    let is_unsure =
        |own: &Prediction| details && model.answer() == Answer::Class && own.labels(0.5).is_empty();
    let classes = |own: &Vec<Instance>| own.iter().filter(|one| !one.crowd).map(|one| one.class).collect();
    Ok(Compared {
        unsure: task
            .images
            .clone()
            .zip(&references)
            .filter_map(|(image, own)| is_unsure(own).then_some(image))
            .collect(),
        instances: truth.iter().map(classes).collect(),
        hits: references
            .iter()
            .enumerate()
            .filter_map(|(at, own)| hits(at, own))
            .collect(),
        answers: before,
        classes: references
            .iter()
            .filter(|_| task.is_by_class())
            .map(|own| classes::lost([own, own], model.threshold).into_keys().collect())
            .collect(),
        labels: loaded.labels[places.clone()].into(),
        groups: groups
            .as_chunks()
            .0
            .get(places)
            .unwrap_or_default()
            .iter()
            .copied()
            .map(u32::from_le_bytes)
            .collect(),
        bytes: originals.iter().map(|original| original.bytes).sum(),
        objects: references
            .iter()
            .map(|own| loss::counted(own, model.threshold).len() as u32)
            .sum(),
        rows,
    })
}

/// On one thread, from files in memory to pictures of the input's size.
fn time(
    loaded: &mut Loaded,
    task: &ModelTask,
    storages: &[Storage],
    observer: &dyn Observer,
) -> anyhow::Result<Outcome> {
    let originals = loaded.originals(task.images.clone())?;
    let mut stored = Vec::new();
    for &storage in storages {
        let coder = loaded.coder(storage)?;
        let files = match *coder {
            Coder::Source => load_originals(&loaded.base, &loaded.manifest, task.images.clone())?,
            _ => originals
                .par_iter()
                .map(|original| coder.write_for(original, &task.model).map(Into::into))
                .collect::<Result<_, _>>()?,
        };
        stored.push((coder, files));
    }
    let mut rows = vec![Vec::new(); stored.len()];
    for _ in 0..AlternatingTask::ROUNDS {
        stop_if_asked(observer)?;
        for (row, (coder, files)) in rows.iter_mut().zip(&stored) {
            let start = Instant::now();
            for file in files {
                std::hint::black_box(coder.read_quickly(file, &task.model)?);
            }
            row.push(InferenceTime {
                read_us: 0.0,
                decode_us: start.elapsed().as_secs_f64() * 1e6 / files.len() as f64,
                transfer_us: 0.0,
                execute_us: 0.0,
            });
        }
    }
    Ok(Outcome::ProfileAlternating { rows })
}
