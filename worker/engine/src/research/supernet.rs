//! Trains several nets with shared weights together, and scores each with its subset of the weights.
//!
//! This trains the net that contains all the others, plus additional nets in every step (see
//! [`crate::train::sandwich`]); the curve is the largest net's. Afterwards, every net gets its own running statistics from
//! a few training images without augmentation, and is scored on the validation images. Scores are not part of
//! a checkpoint: a run that resumes from the end of the training computes them again.

use crate::data::Feeds;
use crate::train::course::steps;
use crate::train::run::checkpoint;
use crate::train::{Course, Observer, Run, Wish};
use crate::{EngineError, device, evaluate};
use imgcalc_shared::net::Shares;
use imgcalc_shared::task::EpochPoint;
use imgcalc_shared::training::{Hyper, Net};
use tch::{Kind, Tensor};

/// Number of training images used to measure the running statistics. Yu and Huang (see [`crate::train::sandwich`]) found
/// this many to be enough (section 3.3).
const MEASURED_IMAGES: u64 = 1024;

/// Trains nets that have the same name with shared weights and scores each. Returns the accuracy of each net on the
/// validation images, and the curve of the net that contains all the others. With `resume`, the training
/// continues from a checkpoint of the same training. On a CPU with the same number of threads, the result is
/// then bit-identical to an uninterrupted run.
pub fn supernet(
    nets: &[Net],
    hyper: &Hyper,
    feeds: &mut Feeds,
    resume: Option<&[u8]>,
    observer: &mut dyn Observer,
) -> Result<(Vec<f64>, Vec<EpochPoint>), EngineError> {
    let shares = Shares::of(nets)?;
    let course = Course::from(hyper);
    course.check(feeds)?;
    let _frees = device::FreesMemory;
    let mut run = Run::sharing(shares, course, feeds)?;
    match resume {
        Some(bytes) => checkpoint::restore(bytes, &mut run)?,
        None => run.network.fill_from_seed(hyper.seed)?,
    }
    while run.position().epoch < course.until() {
        run.epoch(feeds, observer)?;
    }
    run.obey(observer)?;
    let accuracies = score(nets, &run, feeds, observer)?;
    Ok((accuracies, run.curve))
}

fn score(
    nets: &[Net],
    run: &Run,
    feeds: &mut Feeds,
    observer: &mut dyn Observer,
) -> Result<Vec<f64>, EngineError> {
    let (position, shape) = (run.position(), feeds.train.shape());
    let measured = measured(run, feeds)?;
    let mut accuracies = Vec::with_capacity(nets.len());
    for net in nets {
        observer.progress(&run.progress());
        if matches!(observer.wish(position), Wish::CheckpointAndStop | Wish::Stop) {
            return Err(EngineError::Stopped);
        }
        let mut network = run.network.cut(net, shape, feeds.classes)?;
        let standardised = |values: &Tensor| run.input.prepare(values.f_to_kind(Kind::Float)?);
        network.measure_statistics(measured.iter().map(standardised))?;
        let (window_bytes, measure) = (feeds.window_bytes, run.course.hyper.measure);
        let (accuracy, _) = evaluate::accuracies(
            &network,
            &run.input,
            &mut feeds.validation,
            window_bytes,
            measure,
            None,
        )?;
        accuracies.push(accuracy);
    }
    Ok(accuracies)
}

/// The first images of the epoch after the final one, in batches. The training itself never reaches this epoch.
fn measured(run: &Run, feeds: &mut Feeds) -> Result<Vec<Tensor>, EngineError> {
    let hyper = run.course.hyper;
    let images = run.len().min(MEASURED_IMAGES);
    let count = steps(images, hyper.batch_size.into());
    let mut epoch = feeds
        .train
        .epoch(hyper.seed, hyper.epochs.saturating_add(1), feeds.window_bytes, 0)?;
    let batch = |nth: u64| Ok(epoch.batch(images * nth / count..images * (nth + 1) / count)?.0);
    (0..count).map(batch).collect()
}
