//! Trains several nets together with shared weights, and scores each net using its subset of them.

use super::train::checkpoints::Checkpoints;
use super::train::{Watch, with_fitting_batch};
use super::{Attempt, Context, Observer};
use imgcalc_engine::Feeds;
use imgcalc_shared::task::{EpochPoint, Failure, Outcome, Supernet, SupernetTask, TaskId};
use imgcalc_shared::training::{Hyper, Net};
use std::time::Instant;

/// Runs a [`SupernetTask`]. The weights are not kept: the best nets are trained on their own afterwards.
pub(super) fn run(
    task: &SupernetTask,
    id: TaskId,
    attempt: Attempt,
    context: &mut Context,
    observer: &mut dyn Observer,
) -> Result<Outcome, Failure> {
    let SupernetTask {
        dataset,
        images,
        input,
        nets,
        hyper,
        threads,
    } = task;
    let begin = Instant::now();
    // The task sets the number of threads, because floating-point sums depend on it.
    imgcalc_engine::set_threads((*threads).into());
    let (mut feeds, read) = context.feeds(dataset, *images, *input, hyper.window_mib)?;
    let checkpoints = Checkpoints::new(context.base.clone(), id, attempt.token, context.cadence);
    let mut watch = Watch::new(observer, checkpoints, hyper.epochs);
    let found = with_fitting_batch(hyper, &mut context.images, &mut watch, |hyper, watch| {
        train_at(nets, hyper, &mut feeds, watch)
    });
    let ((accuracies, curve), batch_halved_to) =
        found.map_err(|failure| read.failure().unwrap_or(failure))?;
    Ok(Outcome::Supernet(Supernet {
        accuracies,
        curve,
        bytes_read: read.bytes_read(),
        seconds: begin.elapsed().as_secs_f64(),
        batch_halved_to,
    }))
}

/// Continues from the newest intact checkpoint, or starts from the beginning.
fn train_at(
    nets: &[Net],
    hyper: &Hyper,
    feeds: &mut Feeds,
    watch: &mut Watch,
) -> Result<(Vec<f64>, Vec<EpochPoint>), Failure> {
    let found = watch.checkpoints.furthest_first()?;
    let resumed =
        found.resume(|bytes| imgcalc_engine::research::supernet(nets, hyper, feeds, Some(bytes), watch))?;
    match resumed {
        Some(trained) => Ok(trained),
        None => Ok(imgcalc_engine::research::supernet(
            nets, hyper, feeds, None, watch,
        )?),
    }
}
