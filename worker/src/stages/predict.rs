//! Does the steps of a prediction. The data crate lists, reads and stores; this module runs the nets for it.

mod fit;
mod frozen;
mod kept;
mod lane;
mod opinions;
mod predictors;
mod rivals;
mod students;
mod variants;
mod watcher;

pub use students::try_student;

use super::recorded::Times;
use super::{Observer, failure_of, not_a_trainer};
use anyhow::Context;
use imgcalc_data::Base;
use imgcalc_jobs::predict::{RoundFacts, Run};
use imgcalc_shared::model::Model;
use imgcalc_shared::predict::{Course, Findings, Learned};
use imgcalc_shared::task::{Failure, JobRun, Outcome, PredictionOutcome, PredictionStep, PredictionTask};
use predictors::Predictors;
use rivals::OpenRivals;
use std::sync::Arc;
use watcher::{AnswerWatcher, Meter, StopRequests};

/// Trains a student. Only the trainer has this function.
pub type Learn = fn(Training, &mut dyn Observer) -> anyhow::Result<Learned>;

/// All that the training of a student needs.
#[derive(Debug)]
pub struct Training<'a> {
    /// The base of the table.
    pub base: &'a Base,
    pub model: &'a Model,
    pub course: &'a Course,
    /// The place of the course in its round.
    pub place: usize,
    pub token: u64,
}

/// What a process can use.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Resources {
    pub(crate) threads: u16,
    pub(crate) gpus: usize,
    pub(crate) learn: Option<Learn>,
}

/// What the next task of a prediction usually needs again.
#[derive(Default)]
pub(super) struct Opened {
    run: Option<Run>,
    predictors: Option<Arc<Predictors>>,
    rivals: OpenRivals,
    /// The id of the latest round whose crew this process has joined.
    joined_round: Option<u64>,
    meter: Meter,
}

pub(super) fn step(
    task: &PredictionTask,
    token: u64,
    resources: Resources,
    opened: &mut Opened,
    observer: &mut dyn Observer,
) -> Result<Outcome, Failure> {
    let known = opened.run.take().filter(|run| run.is(&task.run));
    let run = known.map_or_else(|| open(&task.run), Ok)?;
    let found = opened
        .work(&run, &task.step, token, resources, observer)
        .map_err(failure_of)?;
    opened.run = Some(run);
    let seconds = opened.meter.lap();
    opened.meter.count_gpus(0);
    Ok(Outcome::Prediction { found, seconds })
}

/// The client has stored the request, so a worker that cannot open it sees something else in its places.
fn open(run: &JobRun) -> Result<Run, Failure> {
    Run::open(run).map_err(|error| {
        error
            .downcast()
            .unwrap_or_else(|error| Failure::storage(format!("{error:#}")))
    })
}

impl Opened {
    fn work(
        &mut self,
        run: &Run,
        step: &PredictionStep,
        token: u64,
        resources: Resources,
        observer: &mut dyn Observer,
    ) -> anyhow::Result<PredictionOutcome> {
        let meter = &self.meter;
        match *step {
            PredictionStep::Answer { turn, portion } => {
                // This tells the agent that the runner has started well, whatever an image may do to it.
                observer.progress(&watcher::progress(0, 0, 0.0));
                let nets = &run.request().nets;
                if self
                    .predictors
                    .take_if(|predictors| predictors.nets != *nets)
                    .is_some()
                {
                    self.rivals = OpenRivals::default();
                }
                let open_lanes = |facts: &RoundFacts| {
                    let known = self.predictors.take();
                    let predictors = known
                        .map_or_else(|| Predictors::open(run.base(), nets, resources).map(Arc::new), Ok)?;
                    meter.count_gpus(predictors.pace.gpus);
                    let predictors = self.predictors.insert(predictors);
                    let rivals = self.rivals.of(facts, run.base(), predictors, resources)?;
                    let is_new = self.joined_round.replace(facts.id) != Some(facts.id);
                    lane::open_all(
                        predictors,
                        rivals,
                        run.base(),
                        facts,
                        is_new && !facts.is_taken_over,
                    )
                };
                run.answer(
                    turn,
                    portion,
                    open_lanes,
                    &mut AnswerWatcher::new(observer, meter),
                )
            }
            PredictionStep::Learn { turn, course: place } => {
                let learn = resources.learn.ok_or_else(not_a_trainer)?;
                if let Some(course) = &run.course(turn, place)? {
                    meter.count_gpus(resources.gpus.min(1));
                    let training = Training {
                        base: run.base(),
                        model: run
                            .request()
                            .package
                            .model
                            .as_ref()
                            .context("only a model has students")?,
                        course,
                        place: place as usize,
                        token,
                    };
                    let mut learned = learn(training, observer)?;
                    if let Some(times) = Times::recorded()? {
                        times.replace_in_course(course, &mut learned);
                    }
                    let findings = Findings {
                        students: vec![learned],
                        seconds: meter.lap(),
                        ..Findings::default()
                    };
                    run.note_course(turn, place, findings)?;
                }
                Ok(PredictionOutcome::Done)
            }
            PredictionStep::Fit { turn } => {
                if let Some(pool) = run.pool(turn)? {
                    let features = self.rivals.features(run.base(), pool.frozen, pool.white)?;
                    let mut head = fit::head(run.base(), &run.request().package, &pool, &features)?;
                    if Times::recorded()?.is_some() {
                        head.elapsed = 0.0;
                    }
                    let findings = Findings {
                        head: Some(head),
                        seconds: meter.lap(),
                        ..Findings::default()
                    };
                    run.note_course(turn, 0, findings)?;
                }
                Ok(PredictionOutcome::Done)
            }
            PredictionStep::Open
            | PredictionStep::List { .. }
            | PredictionStep::Collect { .. }
            | PredictionStep::Check { .. }
            | PredictionStep::Count { .. }
            | PredictionStep::Draw { .. }
            | PredictionStep::Write { .. }
            | PredictionStep::Publish { .. } => run.step(step, &StopRequests(observer)),
        }
    }
}
