//! Times the steps that a cascade can have, with the code of the predictor.

use imgcalc_data::dataset::load_originals;
use imgcalc_data::files::for_model::{Coder, Original};
use imgcalc_infer::runtime::Device;
use imgcalc_shared::format::Format;
use std::hint::black_box;
use std::sync::Arc;
use std::time::Instant;

use imgcalc_codec::encoded::{self, Head};
use imgcalc_codec::{Layout, Picture, PixelDecoder};
use imgcalc_infer::planes::{self, Prepared};
use imgcalc_shared::model::Model;
use imgcalc_shared::package::Package;
use imgcalc_shared::task::{CascadeStep, ModelTask, StepTime};

use super::{Loaded, variants};
use crate::onnx_runtime;
use crate::stages::{Observer, stop_if_asked};

/// Each time is the median of so many rounds, of which the first is slow.
const ROUNDS: usize = 7;
/// A model on a CPU takes one image at a time, so a few are enough.
const MODEL_IMAGES_ON_CPU: usize = 6;

pub(super) fn time(
    loaded: &Loaded,
    task: &ModelTask,
    steps: &[CascadeStep],
    format: Option<Format>,
    observer: &dyn Observer,
) -> anyhow::Result<Vec<StepTime>> {
    let model = &*task.model;
    let has_gpu = loaded.runtime.device() != Device::Cpu;
    let runtime = onnx_runtime::load(has_gpu, 1)?;
    let sources = &load_originals(&loaded.base, &loaded.manifest, task.images.clone())?;
    let originals = &loaded.decode(task.images.clone())?;
    let files = &converted(originals, format)?;
    let images = originals.len();
    let inputs: &Vec<&Picture> = &originals
        .iter()
        .map(|original| &original.input)
        .take(if has_gpu { images } else { MODEL_IMAGES_ON_CPU })
        .collect();
    let mut timers: Vec<Box<dyn FnMut() -> anyhow::Result<StepTime>>> = Vec::new();
    for step in steps {
        timers.push(match step {
            CascadeStep::Student(file) => {
                let mut net = runtime.open_student(&loaded.base.get_verified(file)?, model)?;
                let planes = transformed(originals, &net.package)?;
                Box::new(move || {
                    Ok(StepTime {
                        source_us: each_us(images, || transformed(originals, &net.package))?,
                        converted_us: each_us(images, || prefixes(files, &net.package))?,
                        net_us: each_us(images, || Ok(net.predict_all(&planes)?))?,
                    })
                })
            }
            CascadeStep::Last(last, _) => {
                let mut session = runtime.open_model(&variants::file(&loaded.base, model, last)?)?;
                Box::new(move || {
                    let variant = model.shrinking(last.shrink);
                    // The other steps have pushed its weights out of the caches.
                    session.predict(&variant, &inputs[..inputs.len().min(1)])?;
                    Ok(StepTime {
                        net_us: each_us(inputs.len(), || Ok(session.predict(&variant, inputs)?))?,
                        source_us: each_us(images, || {
                            sources
                                .iter()
                                .try_for_each(|file| Coder::Source.read(file, model).map(drop))
                        })?,
                        converted_us: each_us(images, || decoded(files, format, model))?,
                    })
                })
            }
        });
    }
    let mut rounds = vec![Vec::new(); steps.len()];
    for _ in 0..ROUNDS {
        for (timer, times) in timers.iter_mut().zip(&mut rounds) {
            stop_if_asked(observer)?;
            times.push(timer()?);
        }
    }
    let medians = |mut times: Vec<StepTime>| {
        let mut median = |of: fn(&StepTime) -> f64| {
            of(times
                .select_nth_unstable_by(ROUNDS / 2, |a, b| of(a).total_cmp(&of(b)))
                .1)
        };
        StepTime {
            source_us: median(|time| time.source_us),
            converted_us: median(|time| time.converted_us),
            net_us: median(|time| time.net_us),
        }
    };
    Ok(rounds.into_iter().map(medians).collect())
}

fn each_us<T>(images: usize, work: impl FnOnce() -> anyhow::Result<T>) -> anyhow::Result<f64> {
    let start = Instant::now();
    black_box(work()?);
    Ok(start.elapsed().as_secs_f64() * 1e6 / images as f64)
}

/// The planes that a student gets of originals.
pub(super) fn transformed(originals: &[Arc<Original>], student: &Package) -> anyhow::Result<Vec<Prepared>> {
    originals
        .iter()
        .map(|original| Ok(planes::of_stored(original.in_format(), student)?))
        .collect()
}

/// The same from converted files.
fn prefixes(files: &[Vec<u8>], student: &Package) -> anyhow::Result<Vec<Prepared>> {
    files
        .iter()
        .map(|file| {
            Ok(planes::of_values(
                &Head::open(file)?.prefix(student.format.keep())?,
                student,
            )?)
        })
        .collect()
}

/// Self-contained files, whose first frequencies can be decoded alone. Empty without a format.
pub(super) fn converted(originals: &[Arc<Original>], format: Option<Format>) -> anyhow::Result<Vec<Vec<u8>>> {
    let files = originals
        .iter()
        .filter_map(|original| Some(encoded::encode(original.in_format(), format?)));
    Ok(files.collect::<Result<_, _>>()?)
}

/// What the model gets of such files.
pub(super) fn decoded(
    files: &[Vec<u8>],
    format: Option<Format>,
    model: &Model,
) -> anyhow::Result<Vec<Picture>> {
    let Some(format) = format else {
        return Ok(Vec::new());
    };
    let decoder = PixelDecoder::new(
        Layout::new(format.family(), model.stored_size(), model.channels)?,
        format,
    )?;
    files
        .iter()
        .map(|file| Ok(planes::picture(&Head::open(file)?.values()?, &decoder, model)?))
        .collect()
}
