//! Follows the plan of a prediction on this machine, without a coordinator. Nets run in child processes, and all else in this one.

use super::child::{Crash, WorkerProcess};
use super::device::Device;
use super::signals::Signals;
use crate::show::image_progress::Display;
use crate::show::output::Exit;
use anyhow::{bail, ensure};
use futures::future::try_join_all;
use imgcalc_data::{Observer, Progress};
use imgcalc_jobs::predict::Run;
use imgcalc_planning::job::JobState;
use imgcalc_planning::job::prediction::{Prediction, Published};
use imgcalc_planning::plan::Ended;
use imgcalc_program::{note, printable};
use imgcalc_shared::attempt;
use imgcalc_shared::predict::Stage;
use imgcalc_shared::task::{Activity, Outcome, PredictionOutcome, PredictionStep, RoundChoice, Task};
use rustix::time::{ClockId, clock_gettime};
use std::collections::BTreeMap;
use tokio::task::block_in_place;

/// One process has all cores or GPUs.
const TASKS_MAX: u32 = 1;
/// Number of crashes without a further row at which a run fails. It takes about four to single out an image that causes them.
const CRASHES_MAX: u32 = 300;

struct LocalRun<'a> {
    run: Run,
    device: &'a Device,
    signals: &'a Signals,
    /// It keeps its nets between rounds.
    worker: Option<WorkerProcess>,
    activity: Activity,
    /// The number of rows that the present round gives, if that is known.
    round_rows: Option<u64>,
    /// The CPU time of this process at the end of its last step.
    counted_seconds: f64,
}

pub(super) struct StepObserver<'a> {
    pub(super) display: Display,
    pub(super) signals: &'a Signals,
}

pub(super) async fn run(
    prediction: &Prediction,
    device: &Device,
    signals: &Signals,
) -> anyhow::Result<Published> {
    let mut local = LocalRun {
        counted_seconds: cpu_seconds(),
        run: block_in_place(|| Run::open(&prediction.run))?,
        device,
        signals,
        worker: None,
        activity: Activity::Answer,
        round_rows: None,
    };
    let published = local.follow(prediction).await;
    local.end_worker().await;
    published.map_err(|error| {
        if signals.should_stop() {
            Exit::INTERRUPTED.into()
        } else {
            error
        }
    })
}

/// The CPU time of this process, without its children.
pub(super) fn cpu_seconds() -> f64 {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

impl LocalRun<'_> {
    async fn follow(&mut self, prediction: &Prediction) -> anyhow::Result<Published> {
        let mut results = BTreeMap::new();
        loop {
            let ended = |task: &Task| results.get(&task.id());
            if let Some(published) = prediction.published(&ended, TASKS_MAX) {
                return Ok(published);
            }
            let plan = prediction.plan(&ended, TASKS_MAX);
            if let JobState::Failed(reason) = plan.state {
                bail!(reason);
            }
            ensure!(!self.signals.should_stop(), Exit::INTERRUPTED);
            let tasks = &plan.tasks[results.len()..];
            for (task, outcome) in tasks.iter().zip(self.step(tasks).await?) {
                let order = results.len() as u64;
                results.insert(
                    task.id(),
                    Ended {
                        order,
                        took: None,
                        outcome,
                    },
                );
            }
        }
    }

    /// Runs the tasks of one step. A training or a fit that has failed has no outcome.
    async fn step(&mut self, tasks: &[Task]) -> anyhow::Result<Vec<Option<Outcome>>> {
        let [.., task @ Task::Prediction(last)] = tasks else {
            bail!("the plan has no next step");
        };
        let is_training = |task: &&Task| matches!(task, Task::Prediction(task) if matches!(task.step, PredictionStep::Learn { .. }));
        let signals = self.signals;
        let device = self.device;
        let trainings = try_join_all(
            tasks
                .iter()
                .filter(is_training)
                .map(|task| train(task, device, signals)),
        );
        let outcome = match &last.step {
            PredictionStep::Learn { .. } => {
                note!("{}", Activity::Learn.in_words());
                return trainings.await;
            }
            PredictionStep::Answer { .. } => {
                let (mut outcomes, answered) = tokio::try_join!(trainings, self.answer(task))?;
                outcomes.push(Some(answered));
                return Ok(outcomes);
            }
            PredictionStep::Fit { .. } => return Ok(vec![self.fit(task).await?]),
            step => {
                // It needs the memory of the nets.
                if matches!(step, PredictionStep::Write { .. }) {
                    self.end_worker().await;
                }
                block_in_place(|| self.without_nets(step))?
            }
        };
        Ok(vec![Some(outcome)])
    }

    async fn fit(&mut self, task: &Task) -> anyhow::Result<Option<Outcome>> {
        let mut worker = self
            .worker
            .take()
            .map_or_else(|| WorkerProcess::for_answers(self.device), Ok)?;
        let outcome = worker.run(task, self.signals, |_| {}).await;
        self.worker = outcome.is_ok().then_some(worker);
        unless_failed(outcome)
    }

    fn without_nets(&mut self, step: &PredictionStep) -> anyhow::Result<Outcome> {
        if let PredictionStep::Draw { round, .. } = step
            && let RoundChoice::Planned {
                stage: Stage::Model { why },
                ..
            } = &**round
            && !why.is_empty()
        {
            note!("the model answers the rest, because {}", printable(why));
        }
        let observer = StepObserver {
            display: Display::new(),
            signals: self.signals,
        };
        let found = self.run.step(step, &observer)?;
        if let PredictionOutcome::Drawn {
            images,
            shards,
            activity,
            ..
        } = found
        {
            let answers_all = !matches!(activity, Activity::Census | Activity::FindUnsure | Activity::See);
            self.activity = activity;
            self.round_rows = (answers_all && shards == 0).then_some(images);
        }
        let before = std::mem::replace(&mut self.counted_seconds, cpu_seconds());
        Ok(Outcome::Prediction {
            found,
            seconds: self.counted_seconds - before,
        })
    }

    async fn answer(&mut self, task: &Task) -> anyhow::Result<Outcome> {
        let display = Display::new();
        let mut rows = 0;
        let mut crashes: u32 = 0;
        loop {
            let mut worker = self
                .worker
                .take()
                .map_or_else(|| WorkerProcess::for_answers(self.device), Ok)?;
            let show = |progress: attempt::Progress| {
                if progress.step > rows {
                    rows = progress.step;
                    crashes = crashes.min(1);
                }
                let all = self.round_rows.unwrap_or(progress.steps).max(rows);
                display.progress(Progress {
                    step: self.activity.in_words(),
                    done: rows,
                    all,
                    resumed: 0,
                });
            };
            match worker.run(task, self.signals, show).await {
                Ok(outcome) => {
                    self.worker = Some(worker);
                    return Ok(outcome);
                }
                Err(error) if error.is::<Exit>() => return Err(error),
                Err(error) if error.is::<Crash>() && crashes < CRASHES_MAX => {
                    if crashes == 0 {
                        note!(
                            "warning: {error}; it is started again, and any image that causes this gets an error row"
                        );
                    }
                    crashes += 1;
                }
                Err(error) => bail!("{error:#}; what is done is kept, and the same command continues"),
            }
        }
    }

    async fn end_worker(&mut self) {
        if let Some(worker) = self.worker.take() {
            worker.end().await;
        }
    }
}

async fn train(task: &Task, device: &Device, signals: &Signals) -> anyhow::Result<Option<Outcome>> {
    let mut trainer = WorkerProcess::for_training(device)?;
    let outcome = trainer.run(task, signals, |_| {}).await;
    trainer.end().await;
    unless_failed(outcome)
}

/// The run goes on without a student that could not learn.
fn unless_failed(outcome: anyhow::Result<Outcome>) -> anyhow::Result<Option<Outcome>> {
    match outcome {
        Err(error) if !error.is::<Exit>() => {
            note!("warning: a student was not trained: {error:#}");
            Ok(None)
        }
        outcome => outcome.map(Some),
    }
}

impl Observer for StepObserver<'_> {
    fn progress(&self, progress: Progress) {
        self.display.progress(progress);
    }

    fn should_stop(&self) -> bool {
        self.signals.should_stop()
    }
}
