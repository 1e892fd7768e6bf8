//! Workers that cannot do a job, mostly because they do not reach its places.
//!
//! A client has named those places, so such a worker stays free for all other builds. It tries the job again after a pause, unless
//! its operator has not allowed the place. The job fails once no worker is left for it. A new leader lets all workers try again.

use super::core::Core;
use super::request::WorkerId;
use crate::ledger::Attempt;
use crate::view::{Scope, Trouble};
use imgcalc_planning::build::BuildId;
use imgcalc_planning::job::TaskRole;
use imgcalc_shared::task::FailureClass;
use std::collections::BTreeMap;

/// A worker pauses for a quarter of the time for which it has been failing, within these bounds, in ms.
const PAUSE_MS_MIN: u64 = 2_000;
const PAUSE_MS_MAX: u64 = 600_000;
/// An outage counts as over if the worker has not tried for this long after its pause, in ms.
const UNTRIED_MS_MAX: u64 = 600_000;
/// Part of a worker's refusal of a place that its operator has not allowed.
const NOT_ALLOWED: &str = "is outside the places that this worker may reach";

/// By job, and then by the name of the worker.
#[derive(Debug, Default)]
pub(super) struct Outages(BTreeMap<BuildId, BTreeMap<String, Outage>>);

/// The failures of one process since its last success.
#[derive(Debug)]
struct Outage {
    process: u32,
    first_ms: u64,
    last_ms: u64,
    is_forbidden: bool,
    message: String,
}

impl Outage {
    fn lasted_ms(&self) -> u64 {
        self.last_ms.saturating_sub(self.first_ms)
    }

    /// When the worker may try again.
    fn until_ms(&self) -> u64 {
        if self.is_forbidden {
            return u64::MAX;
        }
        self.last_ms + (self.lasted_ms() / 4).clamp(PAUSE_MS_MIN, PAUSE_MS_MAX)
    }
}

impl Outages {
    /// Records the failure of an attempt, if another worker or a later attempt may do better.
    pub(super) fn failed(&mut self, role: TaskRole, attempt: &Attempt, now_ms: u64) {
        let Some(failure) = &attempt.failure else {
            return;
        };
        let is_outage = match failure.class {
            FailureClass::Storage | FailureClass::Machine => true,
            FailureClass::OutOfMemory => role != TaskRole::Answering,
            FailureClass::Preempted
            | FailureClass::WorkerLost
            | FailureClass::BadData
            | FailureClass::Application
            | FailureClass::Numeric => false,
        };
        if !is_outage {
            return;
        }
        let of_job = self.0.entry(attempt.build.clone()).or_default();
        let earlier = of_job.get(&attempt.worker).filter(|earlier| {
            let untried_ms = attempt.started_at_ms.saturating_sub(earlier.until_ms());
            earlier.process == attempt.process && untried_ms < UNTRIED_MS_MAX && role != TaskRole::Optional
        });
        let outage = Outage {
            process: attempt.process,
            first_ms: earlier.map_or(now_ms, |earlier| earlier.first_ms),
            last_ms: now_ms,
            is_forbidden: failure.message.contains(NOT_ALLOWED),
            message: failure.message.clone(),
        };
        of_job.insert(attempt.worker.clone(), outage);
    }

    /// Ends the outage of a worker that has finished a task or an image.
    pub(super) fn succeeded(&mut self, job: &BuildId, worker: &str) {
        if let Some(of_job) = self.0.get_mut(job) {
            of_job.remove(worker);
        }
    }

    pub(super) fn forget(&mut self, job: &BuildId) {
        self.0.remove(job);
    }

    /// Whether any worker has an outage in this build.
    pub(super) fn concern(&self, job: &BuildId) -> bool {
        self.0.get(job).is_some_and(|of_job| !of_job.is_empty())
    }

    /// Whether a worker must not get a task of this build at present.
    pub(super) fn keeps_from(&self, job: &BuildId, worker: &WorkerId, now_ms: u64) -> bool {
        self.of(job, worker)
            .is_some_and(|outage| now_ms < outage.until_ms())
    }

    /// The latest failure, in words.
    pub(super) fn latest(&self, job: &BuildId) -> Option<String> {
        let (worker, outage) = self.0.get(job)?.iter().max_by_key(|(_, outage)| outage.last_ms)?;
        Some(format!("it failed on worker {worker}: {}", outage.message))
    }

    fn of(&self, job: &BuildId, worker: &WorkerId) -> Option<&Outage> {
        self.0
            .get(job)?
            .get(&worker.name)
            .filter(|outage| outage.process == worker.process)
    }
}

impl Core {
    /// Why a job must fail, if no worker is left for it and none is expected.
    pub(super) fn lasting_outage(&self, id: &BuildId, now_ms: u64) -> Option<String> {
        let outages = self.outages.0.get(id)?;
        let successful = &self.tallies.get(id)?.successful_workers;
        // A place that nobody has ever reached is probably wrong.
        let patience = if successful.is_empty() {
            self.terms.lease + self.terms.grace
        } else {
            self.terms.orphan
        };
        let mut is_proved = false;
        for (name, known) in &self.workers.known {
            if self.runs_job(&known.facts, id) {
                let outage = self.outages.of(id, &known.facts.id)?;
                if !outage.is_forbidden && u128::from(outage.lasted_ms()) < patience.as_millis() {
                    return None;
                }
                // If all workers that could do the job are gone, it waits for them.
                is_proved |= successful.is_empty() || successful.contains(name);
            }
        }
        let has_untried_pool = self
            .pools
            .views(now_ms)
            .iter()
            .any(|pool| pool.paused.is_none() && !outages.keys().any(|name| pool.owns(name)));
        let is_at_work = self
            .attempts_of(id)
            .any(|held| self.outages.of(id, &held.worker).is_none());
        let is_lasting = is_proved && !has_untried_pool && !is_at_work && self.knows_all_workers(now_ms);
        self.outages.latest(id).filter(|_| is_lasting)
    }

    /// The outages of a worker, as scalers understand them.
    pub(super) fn job_troubles(&self, worker: &str) -> Vec<Trouble> {
        let trouble = |id: &BuildId| {
            let outage = self.outages.of(id, &self.workers.known.get(worker)?.facts.id)?;
            Some(Trouble {
                scope: Scope::Base(self.state.job(id)?.run().base.clone()),
                only_models: false,
                what: outage.message.clone(),
                since_ms: outage.first_ms,
                until_ms: outage.until_ms(),
            })
        };
        self.outages
            .0
            .keys()
            .filter(|id| self.is_running(id))
            .filter_map(trouble)
            .collect()
    }
}
