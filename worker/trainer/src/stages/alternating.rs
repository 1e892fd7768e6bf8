//! Measures the inference times of several formats and files in turn, with the code of their own profiles.

use super::access::{FormatSample, scratch::Scratch};
use super::steady::Steady;
use super::{Observer, definition, files, stop_if_asked, train};
use imgcalc_data::{Base, dataset};
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::profile::{Access, InferenceTime, Timing};
use imgcalc_shared::task::{AlternatingTask, Failure, Outcome, Storage};
use imgcalc_worker::stages::sample::{Transformed, as_files, sample};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// Maximum number of forward passes in a round. [`Steady::limit`] usually ends them sooner.
const REPEATS_MAX: usize = 100;

/// Measures access to a batch once more.
type Measurement<'a> = Box<dyn Fn(&mut Steady) -> Result<Access, Failure> + 'a>;

pub(super) fn run(
    base: &Base,
    task: &AlternatingTask,
    threads: u16,
    steady: &mut Steady,
    observer: &dyn Observer,
) -> Result<Outcome, Failure> {
    imgcalc_engine::set_threads(threads.into());
    let manifest = dataset::load_manifest(base, &task.dataset)?;
    let (net, classes) = (definition::of(base, &task.net)?, manifest.classes.len() as u16);
    let prepared = task
        .storages
        .iter()
        .map(|&storage| prepare(base, &manifest, task, storage));
    let prepared: Vec<Measurement> = prepared.collect::<Result<_, _>>()?;
    let mut rows = vec![Vec::new(); prepared.len()];
    for round in 0..AlternatingTask::ROUNDS {
        // The net does the same work on inputs of the same shape. Measuring it twice would only add noise to their ratio.
        let mut executed = BTreeMap::new();
        // Each round starts with another one.
        for at in (0..prepared.len()).map(|at| (at + round) % prepared.len()) {
            stop_if_asked(observer)?;
            let access = prepared[at](steady)?;
            let shape = train::shape(&manifest, task.storages[at].input())?;
            let execute = match executed.entry(shape) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(place) => {
                    let (batch, limit) = (task.batch, steady.limit);
                    let times =
                        imgcalc_engine::execute_times(&net, shape, classes, batch, 1, REPEATS_MAX, limit)?;
                    let micros = times.iter().map(|time| time.as_secs_f64() * 1e6);
                    place.insert(Timing::of(micros.collect(), batch))
                }
            };
            rows[at].push(InferenceTime::median(&access, execute));
        }
    }
    Ok(Outcome::ProfileAlternating { rows })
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
            let sample = files::FilesSample::new(manifest, files);
            let (contents, _) = as_files(base, manifest, files, batch)?;
            Box::new(move |steady| sample.measure(steady, base, batch, contents.clone()))
        }
    })
}
