//! What a worker does: one function for each kind of task. Those that need libtorch are in the trainer.
//!
//! A stage takes a task and returns an outcome or a [`Failure`]. It knows nothing about leases or
//! coordinators. It reports its progress to an [`Observer`].

pub mod ahead;
mod checkpoints;
pub mod clocks;
mod columns;
mod convert;
pub(crate) mod jobs;
mod model;
pub mod predict;
pub mod probabilities;
pub mod recorded;
pub mod sample;
pub mod sizes;

use crate::runner::{Options, Stages};
use bytes::Bytes;
use imgcalc_data::{Base, attempts};
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::{
    ColumnsTask, Failure, FailureClass, FasterStep, ModelStep, ModelTask, Outcome, PredictionStep, SizesTask,
    Task, TaskId,
};
use jobs::JobTask;

pub use checkpoints::{Cadence, tidy};
pub use imgcalc_shared::attempt::Progress;
pub use model::{drop_in, pairs, student_values};

/// What does a task.
enum Stage<'a> {
    Columns(&'a ColumnsTask),
    /// Only stored ledgers have such tasks.
    Obsolete,
    Job(JobTask<'a>),
    Sizes(&'a SizesTask),
    Model(&'a ModelTask),
    Trainer,
}

fn stage_of(task: &Task) -> Stage<'_> {
    match task {
        Task::Columns(task) => Stage::Columns(task),
        Task::Convert(_) => Stage::Obsolete,
        Task::Prediction(task) => Stage::Job(JobTask::Prediction(task)),
        Task::Conversion(task) => Stage::Job(JobTask::Conversion(task)),
        Task::Sizes(task) => Stage::Sizes(task),
        Task::Model(task) => match task.step {
            ModelStep::Probe(_)
            | ModelStep::Sketch { .. }
            | ModelStep::Compare { .. }
            | ModelStep::Time { .. }
            | ModelStep::Faster(
                FasterStep::Teach(_)
                | FasterStep::TeachScaled(_)
                | FasterStep::Record
                | FasterStep::Price { .. }
                | FasterStep::Measure { .. }
                | FasterStep::Lighten { .. }
                | FasterStep::Compare { .. }
                | FasterStep::Time { .. },
            ) => Stage::Model(task),
            ModelStep::Faster(FasterStep::See(_) | FasterStep::Export { .. }) => Stage::Trainer,
        },
        Task::ProfileAccess(_)
        | Task::ProfileAlternating(_)
        | Task::ProfileExecute(_)
        | Task::ProfileFiles(_)
        | Task::ProfileTraining(_)
        | Task::Proxies(_)
        | Task::Supernet(_)
        | Task::Train(_)
        | Task::Embed(_)
        | Task::Evaluate(_)
        | Task::Teach(_)
        | Task::Score(_)
        | Task::Table(_) => Stage::Trainer,
    }
}

pub(crate) fn needs_trainer(task: &Task) -> bool {
    matches!(stage_of(task), Stage::Trainer)
        || matches!(task, Task::Prediction(task) if matches!(task.step, PredictionStep::Learn { .. }))
}

/// Whether the task runs nets on the images of a prediction.
pub(crate) fn answers_images(task: &Task) -> bool {
    matches!(task, Task::Prediction(task) if matches!(task.step, PredictionStep::Answer { .. }))
}

fn not_a_trainer() -> Failure {
    Failure::machine("this task needs imgcalc-trainer, but the runner was started without it")
}

/// What is kept between tasks.
#[derive(Debug)]
pub struct Context {
    base: Base,
    threads: u16,
    /// The model of the most recent task, if that had one.
    model: Option<model::Loaded>,
}

impl Context {
    pub fn new(base: Base, threads: u16) -> Self {
        Context {
            base,
            threads,
            model: None,
        }
    }

    /// Frees what was kept for other kinds of tasks than this one.
    pub fn make_room_for(&mut self, task: &Task) {
        if !matches!(task, Task::Model(_)) {
            self.model = None;
        }
    }
}

impl Stages for Context {
    fn open(options: &Options) -> Result<Self, Failure> {
        Ok(Context::new(options.open_base()?, options.threads))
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
        self.make_room_for(task);
        match stage_of(task) {
            Stage::Columns(task) => columns::run(&self.base, task, observer),
            Stage::Obsolete | Stage::Job(_) => {
                Err(Failure::application(format!("{task} does not belong to a base")))
            }
            Stage::Sizes(task) => sizes::run(&self.base, task, observer),
            Stage::Model(of_model) => model::run(of_model, task.id(), attempt, self, observer),
            Stage::Trainer => Err(not_a_trainer()),
        }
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
    /// Stores an object of this attempt at `task`, under a name that starts with this word.
    pub fn put(self, base: &Base, task: TaskId, name: &str, bytes: Vec<u8>) -> Result<ObjectRef, Failure> {
        let name = format!("{name}-{}", Digest::of(&bytes));
        base.put(&attempts::key(task, self.token, &name), bytes)
    }

    /// The weights of the training `from`, which the task runs but does not train.
    pub fn weights_of(self, base: &Base, from: TaskId) -> Result<Bytes, Failure> {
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

/// Ignores the progress, and never stops a task.
impl Observer for () {
    fn progress(&mut self, _: &Progress) {}

    fn should_stop(&self) -> bool {
        false
    }
}

/// Fails as pre-empted if the observer requests a stop.
pub fn stop_if_asked(observer: &dyn Observer) -> Result<(), Failure> {
    match observer.should_stop() {
        true => Err(Failure::new(FailureClass::Preempted, "stopped on request")),
        false => Ok(()),
    }
}

/// An error without a class counts against the task.
pub fn failure_of(error: anyhow::Error) -> Failure {
    error
        .downcast()
        .unwrap_or_else(|error| Failure::application(format!("{error:#}")))
}
