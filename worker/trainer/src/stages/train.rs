//! Trains a net on the coefficients of a format, or on pixels.

pub(super) mod checkpoints;
mod companions;
pub(super) mod head;
mod held;
mod images;
mod keys;
pub(super) mod lessons;
mod stream;
pub(super) mod teaching;

use super::{Attempt, Context, Observer, Progress};
use bytes::Bytes;
use imgcalc_data::{Base, nets};
use imgcalc_engine::{Course, Definition, Feeds, Init, Position, Team, Wish};
use imgcalc_shared::detection::GUESSED_MAP;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::{Failure, FailureClass, Outcome, Start, TaskId, TrainTask, Trained};
use imgcalc_shared::training::{Hyper, Tuning};
use std::time::Instant;

use checkpoints::Checkpoints;
pub(crate) use companions::Silent;
pub use companions::accompany;
pub use images::WINDOW_BYTES;
pub(crate) use images::blocks;
pub(super) use images::{ImageCache, picked, row_groups, runs, shape};
pub(super) use stream::Shared;

/// The batch size is not halved below this: normalisation layers need at least this many images.
const BATCH_MIN: u32 = 4;

pub(super) fn run(
    task: &TrainTask,
    id: TaskId,
    attempt: Attempt,
    context: &mut Context,
    observer: &mut dyn Observer,
) -> Result<Outcome, Failure> {
    let TrainTask {
        net,
        hyper,
        start,
        threads,
        range,
        ..
    } = task;
    let begin = Instant::now();
    // The task sets the number of threads, because floating-point sums depend on it.
    imgcalc_engine::set_threads((*threads).into());
    let (mut feeds, read) = context.feeds_of(task)?;
    let checkpoints = Checkpoints::new(context.base.clone(), id, attempt.token, context.cadence);
    let until = range.map_or(hyper.epochs, |range| range.until);
    let mut watch = Watch::new(observer, checkpoints, until);
    let net = context.definition(net)?;
    let is_large = context.images.is_large();
    let first = || first_weights(&context.base, start, attempt);
    // A net whose head is not one linear layer has no features, and is trained as a whole.
    let features = task.lessons.iter().flat_map(|lessons| &lessons.features);
    let features = features
        .filter(|file| file.bytes > 0)
        .map(|file| context.base.get_verified(file));
    let features: Vec<Bytes> = features.collect::<Result<_, _>>()?;
    let mut mirrors = None;
    let trained = with_fitting_batch(hyper, &mut context.images, &mut watch, |hyper, watch| {
        match hyper.tuning {
            Some(Tuning::Head) => {
                let classes = feeds.classes;
                let learn = |examples| head::fit_labels(examples, classes);
                return Ok(imgcalc_engine::fit_head_to_labels(
                    &net,
                    hyper,
                    &mut feeds,
                    first()?.init(),
                    learn,
                    watch,
                )?);
            }
            Some(Tuning::Mirrors) => {
                let (trained, losses) =
                    imgcalc_engine::test_mirrors(&net, hyper, &mut feeds, first()?.init(), watch)?;
                mirrors = Some(losses.into());
                return Ok(trained);
            }
            Some(Tuning::Steps(_)) | None => {}
        }
        if let Some(lessons) = task.lessons.as_ref().filter(|_| !features.is_empty()) {
            return Ok(imgcalc_engine::fit_head(
                &net,
                hyper,
                &mut feeds,
                first()?.bytes(),
                &features,
                |examples| head::fit(examples, lessons),
            )?);
        }
        let batch = feeds.train.len().min(hyper.batch_size as usize);
        let devices = companions::useful(context.devices, batch, imgcalc_engine::device_name() == "cuda");
        let mut train = |team: Option<&Team>| {
            let course = Course {
                hyper,
                leg: *range,
                team,
            };
            train_at(&net, course, &mut feeds, first, watch)
        };
        if devices == 1 {
            return train(None);
        }
        let task = TrainTask {
            hyper: hyper.clone(),
            ..task.clone()
        };
        companions::with(task, devices, is_large, |team| train(Some(team)))
    });
    let (trained, batch_halved_to) = trained.map_err(|failure| read.failure().unwrap_or(failure))?;
    let key = keys::weights(id, attempt.token, &Digest::of(&trained.weights));
    // Checkpoints stay until the result is committed, because a lost result can be recovered from them.
    let weights = context.base.put(&key, trained.weights)?;
    let state = trained.state.map(|state| {
        let key = keys::state(id, attempt.token, &Digest::of(&state));
        context.base.put(&key, state)
    });
    let sizes = feeds.validation.class_sizes();
    if held::is_on_gpu() {
        let images_per_second = trained.image_seconds.map(|seconds| seconds.recip().round());
        tracing::info!(task = id.0.short(), images_per_second, "the training has ended");
    }
    Ok(Outcome::Train(Trained {
        weights,
        loss: trained.loss,
        accuracy: trained.accuracy,
        test_accuracy: trained.test_accuracy,
        top5_accuracy: trained.top5_accuracy,
        guessing: match trained.detected {
            None => hyper.measure.guessing(&sizes),
            Some(_) => GUESSED_MAP,
        },
        effective_images: (!hyper.measure.is_plain()).then(|| hyper.measure.effective_images(&sizes)),
        detected: trained.detected.map(Box::new),
        curve: trained.curve,
        bytes_read: read.bytes_read(),
        seconds: begin.elapsed().as_secs_f64(),
        batch_halved_to,
        state: state.transpose()?,
        image_seconds: trained.image_seconds,
        mirrors,
    }))
}

/// Runs a training. If memory runs out, retries without the images cached from earlier trainings, and then with half
/// the batch size if that size is automatic. Also returns the batch size if it was reduced.
pub(super) fn with_fitting_batch<T>(
    hyper: &Hyper,
    images: &mut ImageCache,
    watch: &mut Watch,
    mut train: impl FnMut(&Hyper, &mut Watch) -> Result<T, Failure>,
) -> Result<(T, Option<u32>), Failure> {
    let whole = hyper.batch_size;
    let mut hyper = hyper.clone();
    loop {
        match super::caught(|| train(&hyper, watch)) {
            // The task starts again and reads its images in windows or waits for the GPU, which does not change its result.
            Err(failure)
                if failure.class == FailureClass::OutOfMemory
                    && (images.is_large() || images.is_contended) =>
            {
                return Err(failure);
            }
            // Images from earlier trainings may occupy up to half of the memory.
            Err(failure) if failure.class == FailureClass::OutOfMemory && images.clear() => {
                tracing::info!(
                    "trying again without the images from earlier trainings: {}",
                    failure.message
                );
            }
            Err(failure)
                if failure.class == FailureClass::OutOfMemory
                    && hyper.batch_auto
                    && hyper.batch_size >= 2 * BATCH_MIN =>
            {
                hyper.halve_batch();
                tracing::warn!(
                    batch = hyper.batch_size,
                    "halving the batch size: {}",
                    failure.message
                );
            }
            result => {
                let halved = (hyper.batch_size < whole).then_some(hyper.batch_size);
                return result.map(|trained| (trained, halved));
            }
        }
    }
}

/// Trains from the newest intact checkpoint, or from the beginning with the weights that `first` returns.
fn train_at(
    net: &Definition,
    course: Course,
    feeds: &mut Feeds,
    first: impl Fn() -> Result<First, Failure>,
    watch: &mut Watch,
) -> Result<imgcalc_engine::Trained, Failure> {
    let found = watch.checkpoints.furthest_first()?;
    let resumed =
        found.resume(|bytes| imgcalc_engine::train(net, course, feeds, Init::Scratch, Some(bytes), watch))?;
    if let Some(trained) = resumed {
        return Ok(trained);
    }
    Ok(imgcalc_engine::train(
        net,
        course,
        feeds,
        first()?.init(),
        None,
        watch,
    )?)
}

/// The starting point of a training, with the bytes it needs.
pub(super) enum First {
    Scratch,
    Weights(Bytes),
    File(Bytes),
    State(Bytes),
}

impl First {
    pub(super) fn bytes(&self) -> Option<&[u8]> {
        match self {
            First::Scratch => None,
            First::Weights(bytes) | First::File(bytes) | First::State(bytes) => Some(bytes),
        }
    }

    fn init(&self) -> Init<'_> {
        match self {
            First::Scratch => Init::Scratch,
            First::Weights(bytes) => Init::Weights(bytes),
            First::File(bytes) => Init::File(bytes),
            First::State(bytes) => Init::State(bytes),
        }
    }
}

pub(super) fn first_weights(base: &Base, start: &Start, attempt: Attempt) -> Result<First, Failure> {
    match (start, attempt.weights) {
        (Start::Scratch, _) => Ok(First::Scratch),
        (Start::File(digest), _) => nets::load_weights(base, digest).map(First::File),
        (Start::Weights(_), Some(object)) => base.get_verified(object).map(First::Weights),
        (Start::State(_), Some(object)) => base.get_verified(object).map(First::State),
        (Start::State(from), None) => Err(Failure::application(format!(
            "the training continues from the state of task {from}, but the assignment does not say where that is"
        ))),
        (Start::Weights(from), None) => Err(Failure::application(format!(
            "the training starts from the weights of task {from}, but the assignment does not say where they are"
        ))),
    }
}

/// Connects the engine to the observer, and writes checkpoints.
pub(super) struct Watch<'a> {
    observer: &'a mut dyn Observer,
    pub(super) checkpoints: Checkpoints,
    /// The task ends after this epoch, counted over the whole training.
    until: u32,
    has_progress: bool,
}

impl<'a> Watch<'a> {
    pub(super) fn new(observer: &'a mut dyn Observer, checkpoints: Checkpoints, until: u32) -> Self {
        Watch {
            observer,
            checkpoints,
            until,
            has_progress: false,
        }
    }
}

impl imgcalc_engine::Observer for Watch<'_> {
    fn progress(&mut self, progress: &Progress) {
        tracing::debug!(
            epoch = progress.epoch,
            step = progress.step,
            steps = progress.steps,
            images_per_second = progress.images_per_second,
            device_free_bytes = imgcalc_engine::device_memory().map(|memory| memory.free_bytes),
            "training"
        );
        if !std::mem::replace(&mut self.has_progress, true) && held::is_on_gpu() {
            tracing::info!(task = self.checkpoints.task.0.short(), "the training has begun");
        }
        self.observer.progress(progress);
    }

    fn note(&mut self, text: &str) {
        tracing::info!("{text}");
    }

    fn wish(&self, position: Position) -> Wish {
        if self.observer.should_stop() {
            return match self.observer.wants_checkpoint() {
                true => Wish::CheckpointAndStop,
                false => Wish::Stop,
            };
        }
        // The last checkpoint is always written, so that a finished training is not repeated if its result is lost
        // with the worker.
        match position.epoch == self.until || self.checkpoints.is_due(position) {
            true => Wish::Checkpoint,
            false => Wish::Continue,
        }
    }

    fn checkpoint(&mut self, position: Position, bytes: Vec<u8>) -> Result<(), String> {
        let written = self.checkpoints.write(position, bytes);
        written.map_err(|failure| failure.message)
    }
}
