//! Submits, plans and ends predictions and conversions. A job is planned again only when a step is over or a task is abandoned.

#[cfg(test)]
mod tests;

use super::agenda::Agenda;
use super::core::Core;
use super::request::{LeaderError, WorkerFacts};
use crate::ledger::{BuildPhase, Command, Effect, Ending, TaskRecord};
use crate::view::JobTally;
use imgcalc_planning::budget::{Grant, Limit, Spending};
use imgcalc_planning::build::{Amendment, BuildId};
use imgcalc_planning::job::{Job, JobState, TaskRole};
use imgcalc_planning::plan::{Planned, Results};
use imgcalc_planning::versions::BuildVersions;
use imgcalc_shared::task::TaskId;
use std::collections::BTreeSet;

/// The largest share of a budget that is kept for the time that workers take to stop.
const STOPPING_SHARE_MAX: f64 = 0.1;

impl Core {
    /// Returns the id of the build, and whether the job has joined its present run.
    pub(super) fn submit_job(
        &mut self,
        mut job: Box<Job>,
        priority: Option<i32>,
        tokens_after: u64,
        now_ms: u64,
    ) -> Result<(BuildId, bool), LeaderError> {
        let id = job.id();
        let joins = self.state.joins(&job);
        // A new run would spend without any limit.
        if let Some(earlier) = self.state.builds().get(&id)
            && earlier.phase.is_stopped()
            && !joins
            && earlier.build.job().is_some_and(|stored| stored.asks_same(&job))
        {
            let why = earlier.phase.reason().unwrap_or_default();
            return Err(LeaderError::Refused(format!("build {id} has stopped: {why}")));
        }
        let grant = |limit| {
            if joins {
                self.grant_budget(&id, None, limit, now_ms)
            } else {
                self.first_grant(&id, limit, now_ms)
            }
        };
        let budget = job.limit().map(grant).transpose()?;
        job.budget = budget;
        job.versions = BuildVersions::new(self.versions.clone());
        let earlier: Vec<TaskId> = self.state.job_tasks(&id).map(|(task, _)| task).collect();
        let command = Command::SubmitJob {
            job,
            priority,
            tokens_after,
            at_ms: now_ms,
        };
        if let Effect::Refused { reason } = self.propose(command) {
            return Err(LeaderError::Refused(reason));
        }
        if !joins {
            earlier.iter().for_each(|task| self.forget(task));
            self.cpu_fallbacks.remove(&id);
        }
        let words = if joins { "submitted again" } else { "submitted" };
        self.logbook.write(&id, "coordinator", words);
        if let Some(raise) = budget.map(Amendment::Grant)
            && !self.state.builds()[&id].build.covers(&raise)
        {
            self.amend(id.clone(), raise, now_ms)?;
        }
        Ok((id, joins))
    }

    /// The budget of a new run, which does not pay for earlier ones.
    fn first_grant(&self, id: &BuildId, limit: Limit, now_ms: u64) -> Result<Grant, LeaderError> {
        let unspent = Spending {
            price: self.spending(id, now_ms).price,
            ..Spending::default()
        };
        unspent
            .grant(limit, self.state.last_order())
            .map_err(LeaderError::Refused)
    }

    /// Gives a job the agenda of its present step, or ends it.
    pub(super) fn replan_job(&mut self, id: &BuildId, now_ms: u64) {
        let Some(job) = self.state.job(id) else {
            return;
        };
        let plan = job.plan(&self.state);
        let step = job.step_tasks(&plan, &self.state);
        let tally = JobTally::of_plan(&self.state, id, &plan, &step);
        let abandoned = self
            .missing_results(id)
            .find_map(|(_, record)| last_failure(record));
        let ending = match (abandoned, plan.state) {
            (_, JobState::Done) => Some(Ending::Done),
            (Some(reason), _) | (None, JobState::Failed(reason)) => Some(Ending::Failed(reason)),
            (None, JobState::Running) => None,
        };
        if let Some(ending) = ending.filter(|_| self.is_running(id)) {
            self.finish(id, ending, tally.counts().0, now_ms);
        } else {
            let agenda = Agenda::of_tasks(step, tally.counts(), &self.state, |task| self.state.is_free(task));
            self.agendas.insert(id.clone(), agenda);
        }
        self.tallies.insert(id.clone(), tally);
    }

    /// The abandoned tasks that a job cannot do without.
    fn missing_results(&self, id: &BuildId) -> impl Iterator<Item = (TaskId, &TaskRecord)> {
        self.state.job_tasks(id).filter(|(_, record)| {
            record.is_quarantined() && TaskRole::of(&record.task) != Some(TaskRole::Optional)
        })
    }

    /// Whether the release of a worker runs the tasks of a planned job.
    pub(super) fn runs_job(&self, worker: &WorkerFacts, id: &BuildId) -> bool {
        let versions = &self.state.builds()[id].build.versions().now;
        let first = self.agendas.get(id).and_then(|agenda| agenda.tasks().first());
        first.is_some_and(|Planned { task, .. }| worker.versions.takes(task, versions.of(task.kind_name())))
    }

    /// A ready task of a job for each of these workers that may take one.
    pub(super) fn ready_of_job(
        &self,
        id: &BuildId,
        workers: &BTreeSet<String>,
        now_ms: u64,
    ) -> Vec<&Planned> {
        let workers = workers.iter().map(|name| &self.workers.known[name].facts);
        let able = workers
            .filter(|facts| self.runs_job(facts, id) && !self.outages.keeps_from(id, &facts.id, now_ms));
        let ready = self.agendas[id].ready().into_iter().flatten();
        let due = ready.filter(|planned| self.is_due(&planned.id, now_ms));
        due.zip(able).map(|(planned, _)| planned).collect()
    }

    /// Counts a result that has just been committed, if it belongs to a job.
    pub(super) fn note_job_result(&mut self, task: TaskId, token: u64) {
        let mut attempts = self.state.tasks()[&task].attempts.iter();
        let Some(attempt) = attempts.find(|attempt| attempt.token == token) else {
            return;
        };
        let id = &attempt.build;
        self.outages.succeeded(id, &attempt.worker);
        if !self.agendas.contains_key(id) {
            self.tallies.remove(id);
        } else if let Some((tally, outcome)) = self.tallies.get_mut(id).zip(self.state.outcome(&task)) {
            tally.add_result(outcome, &attempt.worker);
        }
    }

    /// Counts the attempt at a task that has just failed, if it belongs to a job.
    pub(super) fn note_job_failure(&mut self, task: TaskId, now_ms: u64) {
        let record = &self.state.tasks()[&task];
        let Some((role, attempt)) = TaskRole::of(&record.task).zip(record.attempts.last()) else {
            return;
        };
        if let Some(tally) = self.tallies.get_mut(&attempt.build) {
            tally.add_failure(&record.task, attempt);
        }
        if !record.is_quarantined() {
            self.outages.failed(role, attempt, now_ms);
        }
    }

    /// Ends the jobs that have spent their budgets, and those that no worker can do.
    pub(super) fn end_jobs_early(&mut self, now_ms: u64) {
        let mut endings = Vec::new();
        for (id, agenda) in self.running_agendas() {
            let stopped = self.spent_budget(id, now_ms).map(Ending::Stopped);
            let ending = stopped.or_else(|| self.lasting_outage(id, now_ms).map(Ending::Failed));
            endings.extend(ending.map(|ending| (id.clone(), ending, agenda.counts().0)));
        }
        for (id, ending, tasks) in endings {
            self.finish(&id, ending, tasks, now_ms);
        }
    }

    /// Why a job must stop now to stay within its budget.
    fn spent_budget(&self, id: &BuildId, now_ms: u64) -> Option<String> {
        let grant = self.state.job(id)?.budget?;
        let stopping_seconds = self.workers.held.count_of(id) as f64 * self.terms.heartbeat.as_secs_f64();
        let reserve = stopping_seconds.min(STOPPING_SHARE_MAX * grant.seconds);
        (self.spending(id, now_ms).seconds_left()? <= reserve).then(|| {
            format!(
                "its budget of {} is spent, and finished work is kept; continue with `imgcalc extend {id} --budget …`, or run \
                 the command again with a larger --budget",
                grant.limit
            )
        })
    }

    /// Continues a run that has failed. Returns the number of tasks that can be attempted again.
    pub(super) fn retry_job(
        &mut self,
        id: &BuildId,
        prefix: Option<&str>,
        now_ms: u64,
    ) -> Result<usize, LeaderError> {
        let phase = &self.state.builds()[id].phase;
        if !matches!(
            phase,
            BuildPhase::Ended {
                ending: Ending::Failed(_),
                ..
            }
        ) {
            return Err(LeaderError::Refused(format!(
                "build {id} is {phase} and has not failed, so there is nothing to retry"
            )));
        }
        if prefix.is_some_and(|prefix| !prefix.is_empty()) {
            return Err(LeaderError::Refused(format!(
                "build {id} needs all its tasks; retry it without --task"
            )));
        }
        let tasks = self.missing_results(id).map(|(task, _)| task).collect();
        self.propose_all(Command::Retry {
            tasks,
            builds: vec![id.clone()],
            at_ms: now_ms,
        });
        self.logbook.write(id, "coordinator", "continues");
        self.replan_job(id, now_ms);
        let (ended, all) = self.tallies[id].counts();
        Ok(all - ended)
    }
}

fn last_failure(record: &TaskRecord) -> Option<String> {
    let attempt = record.attempts.last()?;
    let message = &attempt.failure.as_ref()?.message;
    Some(format!(
        "the task “{}” failed on worker {}: {message}",
        record.task, attempt.worker
    ))
}
