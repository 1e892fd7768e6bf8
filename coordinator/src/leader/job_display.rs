//! What only the leader knows about a job: its running tasks, its rate, and what it waits for.

use super::core::Core;
use super::request::LeaderError;
use crate::view::{JobTally, JobView};
use imgcalc_planning::build::BuildId;
use imgcalc_shared::attempt::Progress;

/// Maximum number of running attempts in a view.
const RUNNING_MAX: usize = 32;

impl Core {
    pub(super) fn job_view(
        &mut self,
        id: &BuildId,
        with_results: bool,
        now_ms: u64,
    ) -> Result<JobView, LeaderError> {
        let missing = || LeaderError::Refused(format!("there is no prediction or conversion {id}"));
        let job = self.state.job(id).ok_or_else(missing)?;
        let spending = self.recorded_spending(id);
        let tally = self
            .tallies
            .entry(id.clone())
            .or_insert_with(|| JobTally::of(&self.state, id, job));
        let mut view = tally
            .view(&self.state, id, spending, with_results)
            .ok_or_else(missing)?;
        view.warnings = self.warnings(id);
        view.running = self.running(id, now_ms);
        view.workers = view.running.len();
        if self.is_running(id) {
            self.add_reports(&mut view);
            view.waits_for = self.waits_for(id, now_ms);
        }
        view.running.truncate(RUNNING_MAX);
        Ok(view)
    }

    /// Adds the images of running tasks, the rate and the time left.
    fn add_reports(&self, view: &mut JobView) {
        // A report with epochs comes from the training of a student. The others count images in `step`, and errors in `loss`.
        let reports = view.running.iter().filter_map(|attempt| attempt.progress);
        let reports: Vec<Progress> = reports.filter(|report| report.epochs == 0).collect();
        for report in &reports {
            view.progress.add_images(report.step, report.loss as u64);
        }
        let progress = &view.progress;
        let task_images = positive(progress.step_images as f64 / view.step_tasks_done as f64);
        // Short tasks end before their first report.
        let ended_rate = || {
            let agenda = self.agendas.get(&view.id)?;
            Some(task_images? / agenda.pace().expected(agenda.tasks().first()?)?.as_secs_f64())
        };
        let worker_rate =
            positive_mean(reports.iter().map(|report| report.images_per_second)).or_else(ended_rate);
        view.images_per_second = worker_rate.and_then(|rate| positive(rate * view.workers as f64));
        let images_left = match progress.images_total {
            Some(total) => Some(total.saturating_sub(progress.images) as f64),
            None => {
                let open_tasks = (view.tasks - view.tasks_done) as f64;
                let reported: f64 = reports.iter().map(|report| report.step as f64).sum();
                let expected =
                    task_images.or_else(|| positive_mean(reports.iter().map(|report| report.steps as f64)));
                expected.map(|images| images * open_tasks - reported)
            }
        };
        view.seconds_left = images_left
            .zip(view.images_per_second)
            .and_then(|(images, rate)| positive(images / rate));
    }

    fn waits_for(&self, id: &BuildId, now_ms: u64) -> Option<String> {
        if self.workers.held.count_of(id) > 0 || !self.agendas.contains_key(id) {
            return None;
        }
        if self.workers.known.is_empty() {
            return Some("waiting for a worker".into());
        }
        let workers = self.workers.known.values().map(|known| &known.facts);
        let mut able: Vec<_> = workers.filter(|facts| self.runs_job(facts, id)).collect();
        if able.is_empty() {
            return Some(
                "waiting for a worker of this release; `imgcalc workers` shows those to upgrade".into(),
            );
        }
        able.retain(|facts| !self.outages.keeps_from(id, &facts.id, now_ms));
        if able.is_empty() {
            return Some(format!(
                "waiting for a worker that can do it; {}",
                self.outages.latest(id)?
            ));
        }
        let are_busy = able
            .iter()
            .all(|facts| self.workers.held.of_process(&facts.id).next().is_some());
        are_busy.then(|| "waiting for workers that are busy with other builds".into())
    }
}

fn positive(value: f64) -> Option<f64> {
    (value.is_finite() && value > 0.0).then_some(value)
}

/// The mean of the values that are known; the others are 0.
fn positive_mean(values: impl Iterator<Item = f64>) -> Option<f64> {
    let known: Vec<f64> = values.filter_map(positive).collect();
    positive(known.iter().sum::<f64>() / known.len() as f64)
}
