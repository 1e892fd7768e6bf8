//! One function for each kind of task that needs the engine. The others are passed on to [`imgcalc_worker::stages`].

mod access;
mod alternating;
pub(crate) mod definition;
mod design;
mod embed;
pub(crate) mod evaluate;
mod execute;
mod files;
mod learn;
mod proxies;
mod side_by_side;
mod steady;
mod steps;
pub(crate) mod stored;
mod student;
mod supernet;
mod teach;
pub(crate) mod train;

use imgcalc_data::{Base, dataset};
use imgcalc_engine::{Definition, EngineError, Feeds};
use imgcalc_shared::dataset::{Manifest, Subset};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::{
    Failure, FailureClass, FasterStep, Input, ModelStep, ModelTask, Outcome, Task, TrainTask,
};
use imgcalc_shared::training::Net;
use imgcalc_worker::runner::{Options, Stages};
use imgcalc_worker::stages::predict::Learn;
use imgcalc_worker::stages::{failure_of, stop_if_asked, student_values};
use std::sync::Arc;
use steady::Steady;

pub use imgcalc_worker::stages::{Attempt, Cadence, Observer, Progress, tidy};
pub(crate) use train::Silent;
pub use train::accompany;

/// Settings and loaded images that are kept between tasks.
#[derive(Debug)]
pub struct Context {
    base: Base,
    threads: u16,
    /// More than 1 only in a runner, because each additional device gets a process with the same arguments.
    devices: u16,
    cadence: Cadence,
    /// The dataset of the most recent training or timing, with its labels. The next one usually needs them too.
    dataset: Option<(Manifest, Vec<u16>)>,
    images: train::ImageCache,
    steady: Steady,
    window_bytes: u64,
    /// Whether other threads run tasks on the same GPU.
    has_seat: bool,
    /// For the tasks that need no engine.
    worker: imgcalc_worker::stages::Context,
}

impl Context {
    /// For tasks whose data is in `base`. Profiles use `threads` threads; each training sets its own
    /// number. Trainings write checkpoints at this cadence.
    pub fn new(base: Base, threads: u16, cadence: Cadence) -> Self {
        Context {
            worker: imgcalc_worker::stages::Context::new(base.clone(), threads),
            base,
            threads,
            devices: 1,
            cadence,
            dataset: None,
            images: train::ImageCache::default(),
            steady: Steady::default(),
            window_bytes: train::WINDOW_BYTES,
            has_seat: false,
        }
    }

    /// The same context with a different window size. Only for tests and measurements, because the window affects
    /// the results of trainings.
    pub fn with_window_bytes(self, window_bytes: u64) -> Self {
        Context { window_bytes, ..self }
    }

    pub fn base(&self) -> &Base {
        &self.base
    }

    /// A net for the classes of the most recent feeds.
    fn definition(&self, net: &Net) -> Result<Definition, Failure> {
        let classes = self
            .dataset
            .iter()
            .flat_map(|(manifest, _)| manifest.classes.clone());
        Ok(definition::of(&self.base, net)?.for_classes(classes.collect()))
    }

    /// Like [`Context::feeds`], with the task's mix.
    fn feeds_of(&mut self, task: &TrainTask) -> Result<(Feeds, Arc<train::Shared>), Failure> {
        if let (Some(lessons), Input::Format(format)) = (&task.lessons, task.input) {
            // The classes of an earlier training must not shape the student's head.
            self.dataset = None;
            self.images.clear();
            return train::lessons::feeds(&self.base, lessons, format, self.window_bytes);
        }
        let joined = task
            .hyper
            .tuning_steps()
            .map_or(0, |piece| piece.validation_images);
        if let Some(teaching) = &task.teaching {
            // Only the other splits are taken from these.
            let images = Subset {
                train: 1,
                ..task.images
            };
            self.images.clear_on_cpu();
            let (mut feeds, shared) = self.feeds(&task.dataset, images, task.input, task.hyper.window_mib)?;
            let known = known_dataset(&mut self.dataset, &self.base, &task.dataset)?;
            feeds.train = train::teaching::feed(
                &self.base,
                known,
                (task, teaching),
                joined,
                feeds.window_bytes,
                (&mut self.images, &shared),
            )?;
            return Ok((feeds, shared));
        }
        let (mut feeds, shared) = self.feeds_with(
            &task.dataset,
            (task.images, joined),
            task.input,
            task.hyper.window_mib,
        )?;
        if let Some((manifest, _)) = self.dataset.as_ref().filter(|_| !task.mix.is_empty()) {
            feeds.train.mix = Some(Arc::new(stored::mix(manifest, &task.mix)?));
        }
        Ok((feeds, shared))
    }

    /// The images of a training, and what their readers report.
    fn feeds(
        &mut self,
        dataset: &Digest,
        images: Subset,
        input: Input,
        window_mib: Option<u32>,
    ) -> Result<(Feeds, Arc<train::Shared>), Failure> {
        self.feeds_with(dataset, (images, 0), input, window_mib)
    }

    /// The same, where the first `joined` validation images of the subset's run are training images too.
    fn feeds_with(
        &mut self,
        dataset: &Digest,
        (images, joined): (Subset, u32),
        input: Input,
        window_mib: Option<u32>,
    ) -> Result<(Feeds, Arc<train::Shared>), Failure> {
        let known = known_dataset(&mut self.dataset, &self.base, dataset)?;
        let window_bytes = window_mib.map_or(self.window_bytes, |mib| u64::from(mib) << 20);
        let (mut feeds, shared) =
            self.images
                .feeds(&self.base, known, (images, joined), input, window_bytes)?;
        if let Some(instances) = dataset::load_instances(&self.base, &known.0)? {
            let splits = [&mut feeds.train, &mut feeds.validation]
                .into_iter()
                .chain(&mut feeds.test);
            for (feed, runs) in splits.zip(train::runs(&known.0, images, joined)) {
                feed.annotate(&train::picked(&instances, &runs));
            }
        }
        Ok((feeds, shared))
    }
}

/// A dataset's manifest and labels, which are read only if another one is `kept`.
fn known_dataset<'a>(
    kept: &'a mut Option<(Manifest, Vec<u16>)>,
    base: &Base,
    dataset: &Digest,
) -> Result<&'a (Manifest, Vec<u16>), Failure> {
    let known = match kept.take().filter(|(manifest, _)| manifest.digest == *dataset) {
        Some(known) => known,
        None => {
            let manifest = dataset::load_manifest(base, dataset)?;
            let labels = dataset::load_labels(base, &manifest)?;
            (manifest, labels)
        }
    };
    Ok(kept.insert(known))
}

impl Stages for Context {
    const LEARN: Option<Learn> = Some(learn::learn);

    fn open(options: &Options) -> Result<Self, Failure> {
        let mut context = Context::new(options.open_base()?, options.threads, options.cadence);
        context.devices = options.devices;
        context.steady.limit = options.measure_limit;
        context.images = train::ImageCache::of_process();
        Ok(context)
    }

    fn open_seat(options: &Options) -> Result<Self, Failure> {
        Ok(Context {
            has_seat: true,
            ..Context::open(options)?
        })
    }

    fn base(&self) -> &Base {
        &self.base
    }

    fn run(
        &mut self,
        task: &Task,
        attempt: Attempt,
        observer: &mut dyn Observer,
    ) -> Result<Outcome, Failure> {
        run(task, attempt, self, observer)
    }

    /// Some of tch's functions panic instead of returning libtorch's error.
    fn failure_of_panic(message: &str) -> Option<Failure> {
        EngineError::of_resources(message, message.lines().next().unwrap_or_default()).map(Failure::from)
    }
}

/// Turns a panic for lack of memory into a failure, so that the caller can try again.
fn caught<T>(work: impl FnOnce() -> Result<T, Failure>) -> Result<T, Failure> {
    imgcalc_worker::runner::guarded(work).unwrap_or_else(|message| {
        match Context::failure_of_panic(&message) {
            Some(failure) => Err(failure),
            None => std::panic::resume_unwind(Box::new(message)),
        }
    })
}

pub fn run(
    task: &Task,
    attempt: Attempt,
    context: &mut Context,
    observer: &mut dyn Observer,
) -> Result<Outcome, Failure> {
    if context.has_seat {
        side_by_side::run(task, attempt, context, observer)
    } else {
        run_alone(task, attempt, context, observer)
    }
}

fn run_alone(
    task: &Task,
    attempt: Attempt,
    context: &mut Context,
    observer: &mut dyn Observer,
) -> Result<Outcome, Failure> {
    let result = run_once(task, attempt, context, observer);
    let is_short = result
        .as_ref()
        .is_err_and(|failure| failure.class == FailureClass::OutOfMemory);
    if is_short && context.images.is_large() {
        context.images.use_windows();
        tracing::info!("the GPU is out of memory; trying again with one window of images at a time");
        return run_once(task, attempt, context, observer);
    }
    result
}

fn run_once(
    task: &Task,
    attempt: Attempt,
    context: &mut Context,
    observer: &mut dyn Observer,
) -> Result<Outcome, Failure> {
    let id = task.id();
    context.worker.make_room_for(task);
    match task {
        Task::ProfileAccess(task) => access::run(
            &context.base,
            task,
            context.threads,
            &mut context.steady,
            observer,
        ),
        Task::ProfileExecute(task) => {
            let net = definition::of(&context.base, &task.net)?;
            execute::run(&net, task, context.threads, &mut context.steady, observer)
        }
        Task::ProfileFiles(task) => files::run(
            &context.base,
            task,
            context.threads,
            &mut context.steady,
            observer,
        ),
        Task::ProfileTraining(task) => steps::run(&context.base, task, &mut context.steady, observer),
        Task::Proxies(task) => proxies::run(task, context, observer),
        Task::Supernet(task) => supernet::run(task, id, attempt, context, observer),
        Task::Train(task) => train::run(task, id, attempt, context, observer),
        Task::Embed(task) => embed::run(task, id, attempt, context, observer),
        Task::Evaluate(task) => evaluate::run(&context.base, task, attempt, observer),
        Task::Teach(task) => teach::run(&context.base, task, id, attempt, observer),
        Task::Score(task) => design::score(&context.base, task, attempt, observer),
        Task::Table(task) => design::learn(&context.base, task, attempt, observer),
        Task::Model(
            task @ ModelTask {
                step:
                    ModelStep::Faster(FasterStep::Export {
                        net,
                        classes,
                        training,
                        weights,
                        format,
                    }),
                ..
            },
        ) => {
            let package = student::package(&task.model, task.dataset, *classes, *training, *format);
            let bytes = student::export(&context.base, &package, net, weights).map_err(failure_of)?;
            let file = attempt.put(&context.base, id, "student", bytes)?;
            Ok(Outcome::Exported { file })
        }
        Task::Model(
            task @ ModelTask {
                step: ModelStep::Faster(FasterStep::See(backbone)),
                ..
            },
        ) => {
            imgcalc_engine::set_threads(context.threads.into());
            let package = student::package(&task.model, task.dataset, 1, id, backbone.format);
            let values = student_values(&context.base, task, backbone.format);
            let bytes = values
                .and_then(|values| student::features(&context.base, &package, backbone, &values))
                .map_err(failure_of)?;
            let file = attempt.put(&context.base, id, "features", bytes)?;
            Ok(Outcome::Exported { file })
        }
        Task::ProfileAlternating(task) => alternating::run(
            &context.base,
            &known_dataset(&mut context.dataset, &context.base, &task.dataset)?.0,
            task,
            context.threads,
            &mut context.steady,
            observer,
        ),
        Task::Columns(_)
        | Task::Convert(_)
        | Task::Sizes(_)
        | Task::Model(_)
        | Task::Prediction(_)
        | Task::Conversion(_) => context.worker.run(task, attempt, observer),
    }
}
