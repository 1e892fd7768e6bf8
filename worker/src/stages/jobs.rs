//! The tasks of predictions and conversions. Each names its own places, so it needs no base of the worker.

use super::predict::{self, Resources};
use super::{Observer, Stage, convert, stage_of};
use imgcalc_shared::task::{ConversionTask, Failure, Outcome, PredictionTask, Task};

#[derive(Clone, Copy)]
pub(crate) enum JobTask<'a> {
    Prediction(&'a PredictionTask),
    Conversion(&'a ConversionTask),
}

/// What is kept between such tasks.
#[derive(Default)]
pub(crate) struct JobContext {
    prediction: predict::Opened,
    conversion: Option<convert::Opened>,
}

impl JobTask<'_> {
    /// `None` for the tasks of a search.
    pub(crate) fn of(task: &Task) -> Option<JobTask<'_>> {
        if let Stage::Job(task) = stage_of(task) {
            Some(task)
        } else {
            None
        }
    }
}

impl JobContext {
    pub(crate) fn run(
        &mut self,
        task: JobTask,
        token: u64,
        resources: Resources,
        observer: &mut dyn Observer,
    ) -> Result<Outcome, Failure> {
        match task {
            JobTask::Prediction(task) => {
                predict::step(task, token, resources, &mut self.prediction, observer)
            }
            JobTask::Conversion(task) => {
                convert::step(task, &mut self.conversion, observer).map(|found| Outcome::Conversion { found })
            }
        }
    }
}
