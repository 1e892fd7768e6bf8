//! The progress of a prediction or a conversion, for `imgcalc status` and the page.

use crate::control::NOT_RUNNING;
use crate::progress::{Cost, worker_warnings};
use crate::status::refusal;
use crate::units::{grouped, time_left};
use imgcalc_coordinator::ledger::{BuildPhase, Ending};
use imgcalc_coordinator::view::{FailedAttempt, JobView, RunningAttempt, TaskAttempts};
use imgcalc_planning::build::BuildId;
use imgcalc_planning::job::JobKind;
use imgcalc_program::printable;
use serde::Serialize;

/// The field names are part of the public interface.
#[derive(Serialize)]
pub struct JobStatus {
    pub build: BuildId,
    pub kind: JobKind,
    pub state: String,
    /// Why it has failed or stopped.
    pub reason: Option<String>,
    /// As for a search: why it cannot be done, and why it has ended without a result.
    refused: Option<String>,
    missing: Vec<String>,
    source: String,
    out: String,
    pub step: String,
    pub images: u64,
    /// `None` until all images are counted.
    pub images_total: Option<u64>,
    errors: u64,
    images_per_second: Option<f64>,
    tasks_done: usize,
    /// Without those of later steps.
    tasks_expected: usize,
    #[serde(flatten)]
    cost: Cost,
    priority: i32,
    /// The number of running attempts, of which `running` has the first.
    workers: usize,
    pub running: Vec<RunningAttempt>,
    /// The number of failed attempts, of which `failures` has the latest.
    failed_attempts: usize,
    pub failures: Vec<FailedAttempt>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attempts: Option<Vec<TaskAttempts>>,
    pub waits_for: Option<String>,
    pub worker_warnings: Vec<String>,
    /// Whether a coordinator is running.
    coordinator: bool,
    /// Names the coordinators that do not answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group_warning: Option<String>,
    #[serde(skip)]
    phase: BuildPhase,
}

impl JobStatus {
    pub fn new(view: &JobView, has_coordinator: bool) -> JobStatus {
        let is_running = has_coordinator && view.phase == BuildPhase::Running;
        JobStatus {
            build: view.id.clone(),
            kind: view.job.kind(),
            state: view.phase.to_string(),
            reason: view.phase.reason().map(String::from),
            refused: refusal(&view.phase).map(String::from),
            missing: view.phase.reason().into_iter().map(String::from).collect(),
            source: view.job.source().into(),
            out: view.job.out().into(),
            step: match view.phase {
                BuildPhase::Ended {
                    ending: Ending::Done, ..
                } => "finished".into(),
                _ => view.progress.step.clone(),
            },
            images: view.progress.images,
            images_total: view.progress.images_total,
            errors: view.progress.errors,
            images_per_second: view.images_per_second,
            tasks_done: view.tasks_done,
            tasks_expected: view.tasks,
            cost: Cost {
                worker_seconds_spent: view.spending.seconds,
                device_seconds: view.spending.seconds,
                worker_seconds_left: None,
                worker_seconds_total: None,
                seconds_left: view
                    .seconds_left
                    .filter(|_| is_running && view.warnings.silent_store.is_none()),
                money_total: None,
                spending: view.spending,
            },
            priority: view.priority,
            workers: view.workers,
            running: view.running.clone(),
            failed_attempts: view.failed_attempts,
            failures: view.failures.clone(),
            attempts: None,
            waits_for: view.waits_for.clone().filter(|_| is_running),
            worker_warnings: worker_warnings(&view.warnings),
            coordinator: has_coordinator,
            group_warning: None,
            phase: view.phase.clone(),
        }
    }

    /// Its places, progress and spending, with a label for each line.
    pub fn facts(&self) -> Vec<(&'static str, String)> {
        let out_label = match self.kind {
            JobKind::Prediction => "table",
            JobKind::Conversion => "result",
        };
        let mut images = self.image_count();
        if self.phase != BuildPhase::Running && self.tasks_done > 0 && self.tasks_done < self.tasks_expected {
            images += ", and any that interrupted tasks have saved";
        }
        let mut facts = vec![
            ("source", printable(&self.source)),
            (out_label, printable(&self.out)),
            ("step", printable(&self.step)),
            ("images", images),
            ("errors", grouped(self.errors)),
        ];
        facts.extend(
            self.rate()
                .map(|rate| ("rate", format!("{rate} images a second"))),
        );
        facts.extend(
            self.cost
                .seconds_left
                .map(|seconds| ("time left", format!("about {}", time_left(seconds)))),
        );
        let mut tasks = format!("{}/{}", self.tasks_done, self.tasks_expected);
        if self.workers > 0 {
            tasks += &format!(", {} running", self.workers);
        }
        if self.failed_attempts > 0 {
            tasks += &format!("; failed attempts: {}", self.failed_attempts);
        }
        facts.push(("tasks", tasks));
        facts.extend(self.cost.facts());
        if self.phase == BuildPhase::Running && !self.coordinator {
            facts.push(("warning", NOT_RUNNING.into()));
        }
        facts
    }

    /// Its progress in one line.
    pub fn line(&self) -> String {
        let mut line = format!("{}: {} images", printable(&self.step), self.image_count());
        if self.errors > 0 {
            line += &format!(", {} with an error", grouped(self.errors));
        }
        line.extend(self.rate().map(|rate| format!(", {rate} a second")));
        line.extend(
            self.cost
                .seconds_left
                .map(|seconds| format!(", about {} left", time_left(seconds))),
        );
        line
    }

    fn image_count(&self) -> String {
        match self.images_total {
            Some(total) => format!("{} of {}", grouped(self.images), grouped(total)),
            None => grouped(self.images),
        }
    }

    fn rate(&self) -> Option<String> {
        let rate = self.images_per_second?;
        Some(if rate < 10.0 {
            format!("{rate:.2}")
        } else {
            grouped(rate.round() as u64)
        })
    }
}
