//! A prediction or a conversion as users see it. Without its results, the view does not grow with tasks or workers.

use super::{RunningAttempt, TaskAttempts};
use crate::ledger::{Attempt, BuildPhase, State};
use imgcalc_planning::budget::Spending;
use imgcalc_planning::build::BuildId;
use imgcalc_planning::job::{Job, JobKind, JobPlan, JobProgress};
use imgcalc_planning::plan::{Ended, Planned, Results};
use imgcalc_shared::attempt::Warnings;
use imgcalc_shared::task::{Failure, FailureClass, Outcome, Task, TaskId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of failed attempts in a view.
const FAILURES_MAX: usize = 10;

/// The latest run of a job.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct JobView {
    pub id: BuildId,
    pub job: Job,
    pub phase: BuildPhase,
    /// When this run was submitted, in milliseconds since 1970.
    pub submitted_at_ms: u64,
    pub priority: i32,
    /// Its images and errors include those of running tasks.
    pub progress: JobProgress,
    pub tasks_done: usize,
    /// The number of tasks up to the end of the present step.
    pub tasks: usize,
    pub step_tasks_done: usize,
    /// Of all workers together; `None` while none works on images.
    pub images_per_second: Option<f64>,
    /// Until all images have a result, at that rate.
    pub seconds_left: Option<f64>,
    /// The number of running attempts.
    pub workers: usize,
    /// The oldest of them.
    pub running: Vec<RunningAttempt>,
    /// Without those that were only stopped.
    pub failed_attempts: usize,
    /// The latest of them, oldest first.
    pub failures: Vec<FailedAttempt>,
    /// Why a running job makes no progress.
    pub waits_for: Option<String>,
    pub warnings: Warnings,
    pub spending: Spending,
    /// How its tasks have ended, if that was asked for.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub results: BTreeMap<TaskId, Ended>,
    /// The tasks that were leased, oldest first, in a view with results.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub attempts: Vec<TaskAttempts>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FailedAttempt {
    /// Description of the task.
    pub what: String,
    pub worker: String,
    pub failure: Failure,
    /// Milliseconds since 1970.
    pub at_ms: u64,
}

/// What a list of builds says about a job, besides its source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobSummary {
    pub kind: JobKind,
    pub out: String,
}

/// The sums over the tasks of a run. The leader updates them with each result, so that a view needs no plan.
#[derive(Debug)]
pub(crate) struct JobTally {
    progress: JobProgress,
    tasks: usize,
    open_tasks: usize,
    failed_attempts: usize,
    failures: Vec<FailedAttempt>,
    /// The names of the workers that have finished a task.
    pub(crate) successful_workers: BTreeSet<String>,
}

impl JobSummary {
    pub(super) fn of(job: &Job) -> JobSummary {
        JobSummary {
            kind: job.kind(),
            out: job.out().into(),
        }
    }
}

impl JobView {
    /// The view of a job in the ledger. Only a live coordinator knows about workers and their rate.
    pub fn of(state: &State, id: &BuildId, with_results: bool) -> Option<JobView> {
        JobTally::of(state, id, state.job(id)?).view(state, id, state.spending(id), with_results)
    }

    /// How a task has ended, in a view with results.
    pub fn ended(&self, task: &Task) -> Option<&Ended> {
        self.results.get(&self.results.id_of(task, &self.job.versions))
    }
}

impl JobTally {
    pub(crate) fn of(state: &State, id: &BuildId, job: &Job) -> JobTally {
        let plan = job.plan(state);
        JobTally::of_plan(state, id, &plan, &job.step_tasks(&plan, state))
    }

    /// `step` holds the tasks of the plan's last step.
    pub(crate) fn of_plan(state: &State, id: &BuildId, plan: &JobPlan, step: &[Planned]) -> JobTally {
        let mut tally = JobTally {
            progress: plan.progress.clone(),
            tasks: plan.tasks.len(),
            open_tasks: step.iter().filter(|planned| !planned.has_ended()).count(),
            failed_attempts: 0,
            failures: Vec::new(),
            successful_workers: BTreeSet::new(),
        };
        for (_, record) in state.job_tasks(id) {
            for attempt in &record.attempts {
                tally.add_failure(&record.task, attempt);
                if record.committed == Some(attempt.token) {
                    tally.successful_workers.insert(attempt.worker.clone());
                }
            }
        }
        tally
    }

    /// Number of ended tasks, and of all that are known.
    pub(crate) fn counts(&self) -> (usize, usize) {
        (self.tasks - self.open_tasks, self.tasks)
    }

    /// Counts the result of an open task.
    pub(crate) fn add_result(&mut self, outcome: &Outcome, worker: &str) {
        self.open_tasks = self.open_tasks.saturating_sub(1);
        self.progress.add(outcome);
        self.successful_workers.insert(worker.into());
    }

    /// Counts an attempt, if it has failed.
    pub(crate) fn add_failure(&mut self, task: &Task, attempt: &Attempt) {
        let failure = attempt
            .failure
            .as_ref()
            .filter(|failure| failure.class != FailureClass::Preempted);
        let Some((failure, at_ms)) = failure.zip(attempt.failed_at_ms) else {
            return;
        };
        self.failed_attempts += 1;
        self.failures.push(FailedAttempt {
            what: task.to_string(),
            worker: attempt.worker.clone(),
            failure: failure.clone(),
            at_ms,
        });
        self.failures.sort_by_key(|failed| failed.at_ms);
        if self.failures.len() > FAILURES_MAX {
            self.failures.remove(0);
        }
    }

    /// The view without what only a live coordinator knows.
    pub(crate) fn view(
        &self,
        state: &State,
        id: &BuildId,
        spending: Spending,
        with_results: bool,
    ) -> Option<JobView> {
        let build = state.builds().get(id)?;
        let mut results = BTreeMap::new();
        let mut attempts = Vec::new();
        if with_results {
            attempts.extend(
                state
                    .job_tasks(id)
                    .map(|(task, record)| TaskAttempts::of(task, record)),
            );
            attempts.sort_by_key(|task| task.attempts.first().map(|attempt| attempt.token));
            results.extend(
                state
                    .job_tasks(id)
                    .filter_map(|(task, record)| Some((task, record.ended()?.clone()))),
            );
        }
        Some(JobView {
            id: id.clone(),
            job: build.build.job()?.clone(),
            phase: build.phase.clone(),
            submitted_at_ms: build.submitted_at_ms,
            priority: build.priority,
            progress: self.progress.clone(),
            tasks_done: self.counts().0,
            tasks: self.tasks,
            step_tasks_done: self.progress.step_tasks - self.open_tasks,
            images_per_second: None,
            seconds_left: None,
            workers: 0,
            running: Vec::new(),
            failed_attempts: self.failed_attempts,
            failures: self.failures.clone(),
            waits_for: None,
            warnings: Warnings::default(),
            spending,
            results,
            attempts,
        })
    }
}
