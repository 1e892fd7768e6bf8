//! What a worker does: one function for each kind of task.
//!
//! A stage takes a task and returns an outcome or a [`Failure`]. It knows nothing about leases or
//! coordinators. It reports its progress to an [`Observer`].

mod access;
mod ahead;
mod alternating;
mod columns;
mod convert;
pub(crate) mod definition;
mod design;
mod embed;
pub(crate) mod evaluate;
mod execute;
pub(crate) mod files;
mod model;
mod proxies;
mod sizes;
mod steady;
mod steps;
pub(crate) mod stored;
mod supernet;
pub(crate) mod train;

use bytes::Bytes;
use imgcalc_data::{Base, dataset};
use imgcalc_engine::{Definition, Feeds};
use imgcalc_shared::dataset::{Manifest, ObjectRef, Subset};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::{Failure, FailureClass, Input, Outcome, Task, TaskId, TrainTask};
use imgcalc_shared::training::Net;
use std::sync::Arc;
use std::time::Duration;
use steady::Steady;

pub use imgcalc_shared::attempt::Progress;
pub use model::{drop_in, pairs};
pub use steady::MEASURE_LIMIT;
pub(crate) use train::Silent;
pub use train::{Cadence, accompany, tidy};

/// Settings and loaded images that are kept between tasks.
#[derive(Debug)]
pub struct Context {
    base: Base,
    threads: u16,
    devices: u16,
    cadence: Cadence,
    /// The dataset of the most recent training, with its labels. The next one usually needs them too.
    dataset: Option<(Manifest, Vec<u16>)>,
    images: train::ImageCache,
    steady: Steady,
    window_bytes: u64,
    /// The model of the most recent task that had one.
    model: Option<model::Loaded>,
}

impl Context {
    /// For tasks whose data is in `base`. Profiles use `threads` threads; each training sets its own
    /// number. Trainings write checkpoints at this cadence.
    pub fn new(base: Base, threads: u16, cadence: Cadence) -> Self {
        Context {
            base,
            threads,
            devices: 1,
            cadence,
            dataset: None,
            images: train::ImageCache::default(),
            steady: Steady::default(),
            window_bytes: train::WINDOW_BYTES,
            model: None,
        }
    }

    /// The same context for trainings on up to this many devices. Its process must be a runner, because each additional
    /// device gets a process with the same arguments.
    pub fn with_devices(self, devices: u16) -> Self {
        Context { devices, ..self }
    }

    /// The same context with a different time limit for each measurement of a profile, instead of [`MEASURE_LIMIT`].
    pub fn with_measure_limit(mut self, limit: Duration) -> Self {
        self.steady.limit = limit;
        self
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
        let (mut feeds, shared) =
            self.feeds(&task.dataset, task.images, task.input, task.hyper.window_mib)?;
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
        let known = self.dataset.take();
        let known = match known.filter(|(manifest, _)| manifest.digest == *dataset) {
            Some(known) => known,
            None => {
                let manifest = dataset::load_manifest(&self.base, dataset)?;
                let labels = dataset::load_labels(&self.base, &manifest)?;
                (manifest, labels)
            }
        };
        let known = &*self.dataset.insert(known);
        let window_bytes = window_mib.map_or(self.window_bytes, |mib| u64::from(mib) << 20);
        let (mut feeds, shared) = self
            .images
            .feeds(&self.base, known, images, input, window_bytes)?;
        if let Some(instances) = dataset::load_instances(&self.base, &known.0)? {
            let splits = [&mut feeds.train, &mut feeds.validation]
                .into_iter()
                .chain(&mut feeds.test);
            for (feed, range) in splits.zip(known.0.subset(images)) {
                feed.annotate(&instances[range.start as usize..range.end as usize]);
            }
        }
        Ok((feeds, shared))
    }
}

/// One attempt at a task.
#[derive(Clone, Copy, Debug)]
pub struct Attempt<'a> {
    /// Fencing token. Everything that the attempt writes, except shared content, is stored under it.
    pub token: u64,
    /// If the task starts from another one: the weights of that task, or its state if this task continues it.
    pub weights: Option<&'a ObjectRef>,
}

impl Attempt<'_> {
    /// The weights of the training `from`, which the task runs but does not train.
    fn weights_of(self, base: &Base, from: TaskId) -> Result<Bytes, Failure> {
        let missing = || {
            Failure::application(format!(
                "the assignment does not say where the weights of task {from} are"
            ))
        };
        base.get_verified(self.weights.ok_or_else(missing)?)
    }
}

/// Receives the progress of a task, and can stop it.
pub trait Observer {
    /// Called from time to time.
    fn progress(&mut self, progress: &Progress);
    /// Called often. Once it returns true, the task soon fails as pre-empted.
    fn should_stop(&self) -> bool;
    /// Whether a training that is stopped must write a checkpoint first.
    fn wants_checkpoint(&self) -> bool {
        false
    }
}

/// Fails as pre-empted if the observer requests a stop.
fn stop_if_asked(observer: &dyn Observer) -> Result<(), Failure> {
    match observer.should_stop() {
        true => Err(Failure::new(FailureClass::Preempted, "stopped on request")),
        false => Ok(()),
    }
}

pub fn run(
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
    if !matches!(task, Task::Model(_)) {
        context.model = None;
    }
    match task {
        Task::Columns(task) => columns::run(&context.base, task, observer),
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
        Task::Score(task) => design::score(&context.base, task, attempt, observer),
        Task::Table(task) => design::learn(&context.base, task, attempt, observer),
        Task::Model(task) => model::run(task, id, attempt, context, observer),
        Task::Convert(task) => convert::run(&context.base, task, observer),
        Task::Sizes(task) => sizes::run(&context.base, task, observer),
        Task::ProfileAlternating(task) => alternating::run(
            &context.base,
            task,
            context.threads,
            &mut context.steady,
            observer,
        ),
    }
}
