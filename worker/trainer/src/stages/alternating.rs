//! Measures the inference times of several formats and files in turn.

mod packages;

use super::access::{FormatSample, scratch::Scratch, stored_batch::StoredBatch};
use super::steady::Steady;
use super::{Observer, definition, files, stop_if_asked, train};
use imgcalc_data::Base;
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::profile::{Access, InferenceTime, Timing};
use imgcalc_shared::task::{AlternatingTask, Failure, FinalistTimes, NetRuntime, Outcome, Storage};
use imgcalc_worker::stages::sample::{Transformed, as_files, few_of, sample};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// Maximum number of forward passes in a round. [`Steady::limit`] usually ends them sooner.
const REPEATS_MAX: usize = 100;

/// Measures access to a batch once more.
type Measurement<'a> = Box<dyn Fn(&mut Steady) -> Result<Access, Failure> + 'a>;

pub(super) fn run(
    base: &Base,
    manifest: &Manifest,
    task: &AlternatingTask,
    threads: u16,
    steady: &mut Steady,
    observer: &dyn Observer,
) -> Result<Outcome, Failure> {
    imgcalc_engine::set_threads(threads.into());
    if task.reference_net.is_none() {
        let rows = engine_times(base, manifest, task, steady, observer)?;
        return Ok(Outcome::ProfileAlternating { rows });
    }
    let reference = match task.storages.first() {
        _ if task.is_net_only => None,
        Some(&Storage::Files(reference)) => Some(reference),
        _ => return Err(Failure::application("the reference must be ordinary files")),
    };
    let (runtime, rows, on_source_us) = match packages::times(base, manifest, task, steady, observer)? {
        Some(times) => (NetRuntime::OnnxRuntime, times.rows, times.on_source_us),
        None => (
            NetRuntime::Libtorch,
            engine_times(base, manifest, task, steady, observer)?,
            Vec::new(),
        ),
    };
    let mut unpacked_read_us = 0.0;
    if let Some(reference) = reference {
        let (files, _) = as_files(base, manifest, reference, task.batch)?;
        let (few, images) = few_of(&files, reference, task.batch);
        unpacked_read_us = StoredBatch::unpacked(base, few)?.read_us(steady, images)?;
    }
    Ok(Outcome::ProfileFinalists(FinalistTimes {
        rows,
        runtime,
        unpacked_read_us,
        on_source_us,
    }))
}

/// The order of the rows in a round. Each round starts with another one.
fn turns(round: usize, rows: usize) -> impl Iterator<Item = usize> {
    (0..rows).map(move |at| (at + round) % rows)
}

/// The rows of the task, measured with the code of the profiles.
fn engine_times(
    base: &Base,
    manifest: &Manifest,
    task: &AlternatingTask,
    steady: &mut Steady,
    observer: &dyn Observer,
) -> Result<Vec<Vec<InferenceTime>>, Failure> {
    let classes = manifest.classes.len() as u16;
    let finalist_net = definition::of(base, &task.net)?;
    let other_net = task.reference_net.as_ref().filter(|net| **net != task.net);
    let other_net = other_net.map(|net| definition::of(base, net)).transpose()?;
    let pairs = task.pairs();
    let prepared = pairs
        .iter()
        .filter(|_| !task.is_net_only)
        .map(|&(storage, _)| prepare(base, manifest, task, storage));
    let prepared: Vec<Measurement> = prepared.collect::<Result<_, _>>()?;
    let mut rows = vec![Vec::new(); pairs.len()];
    for round in 0..AlternatingTask::ROUNDS {
        // A net does the same work on inputs of the same shape. Measuring it twice would only add noise to their ratio.
        let mut executed = BTreeMap::new();
        for at in turns(round, pairs.len()) {
            stop_if_asked(observer)?;
            let access = prepared.get(at).map(|measure| measure(steady)).transpose()?;
            let (storage, net) = pairs[at];
            let is_other = *net != task.net;
            let net = other_net.as_ref().filter(|_| is_other).unwrap_or(&finalist_net);
            let shape = train::shape(manifest, storage.input())?;
            let execute = match executed.entry((is_other, shape)) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(place) => {
                    let (batch, limit) = (task.batch, steady.limit);
                    let times =
                        imgcalc_engine::execute_times(net, shape, classes, batch, 1, REPEATS_MAX, limit)?;
                    let micros = times.iter().map(|time| time.as_secs_f64() * 1e6);
                    place.insert(Timing::of(micros.collect(), batch))
                }
            };
            rows[at].push(match access {
                Some(access) => InferenceTime::median(&access, execute),
                None => InferenceTime::of_net(execute.median_us),
            });
        }
    }
    Ok(rows)
}

fn prepare<'a>(
    base: &'a Base,
    manifest: &Manifest,
    task: &AlternatingTask,
    storage: Storage,
) -> Result<Measurement<'a>, Failure> {
    let batch = task.batch;
    Ok(match storage {
        Storage::Format(format) => {
            let pictures = sample(base, manifest, batch)?;
            let sample = FormatSample {
                images: Transformed::new(pictures, format.family(), format.keep())?,
                representation: task.representation,
            };
            Box::new(move |steady| sample.batch(steady, &mut Scratch::new(base), format))
        }
        Storage::Files(files) => {
            let sample = files::FilesSample::new(manifest, files, task.reference_net.is_some());
            let (contents, _) = as_files(base, manifest, files, batch)?;
            Box::new(move |steady| {
                let (few, images) = few_of(&contents, files, batch);
                sample.measure(steady, base, images, few)
            })
        }
    })
}
