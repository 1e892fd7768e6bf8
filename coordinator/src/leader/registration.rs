//! How workers come and go. Each name belongs to one process.
//!
//! A worker keeps its name when it is restarted. Its new process may register before the old one is known to
//! be gone, and two running workers may have been given the same name. In both cases the new process waits. If the old
//! one is heard from in the meantime, the new one is refused; otherwise it takes over.

use super::core::Core;
use super::request::{LeaderError, Reply, WorkReply, WorkerFacts, WorkerId};
use super::workers::Claim;
use imgcalc_shared::task::{Failure, FailureClass, TaskId};
use std::time::Duration;

/// A process that is silent for this many heartbeats loses its name to a new process.
const SILENT_HEARTBEATS: u32 = 3;

impl Core {
    pub(super) fn register(&mut self, facts: WorkerFacts, reply: Reply<()>, now_ms: u64) {
        self.heard(&facts.id, now_ms);
        let name = facts.id.name.clone();
        let waiting = self.workers.claims.get(&name);
        if let Some(claim) = waiting.filter(|claim| claim.facts.id != facts.id && !claim.reply.is_closed()) {
            let machine = claim.facts.machine.to_string();
            return self.reply(reply, Err(LeaderError::NameTaken { name, machine }));
        }
        // The same process may ask again because the answer is taking too long.
        let earlier = self.workers.claims.remove(&name);
        let earlier = earlier.filter(|claim| claim.facts.id == facts.id);
        if self.workers.rival(&facts.id).is_none() {
            self.welcome(facts, now_ms);
            return self.reply(reply, Ok(()));
        }
        let patience_ms = (SILENT_HEARTBEATS * self.terms.heartbeat).as_millis() as u64;
        let until_ms = earlier.map_or(now_ms + patience_ms, |claim| claim.until_ms);
        // An idle worker asks again immediately, which shows that it is still running.
        if let Some(question) = self.workers.take_question(&name) {
            let _ = question.reply.send(Ok(WorkReply::Nothing));
        }
        let claim = Claim {
            facts,
            reply,
            until_ms,
        };
        self.workers.claims.insert(name, claim);
    }

    /// Registers a process, which from now on is the only one with its name.
    ///
    /// If its predecessor ran on the same machine, the predecessor has exited: otherwise, it would have been heard from
    /// too. A predecessor on another machine may merely be cut off, so it keeps its tasks until their leases expire.
    fn welcome(&mut self, facts: WorkerFacts, now_ms: u64) {
        let id = facts.id.clone();
        if !self.workers.has_name(&id) {
            self.workers.drain(&id.name, false);
        }
        self.exclusions.troubles.restarted(&id);
        let failure = Failure::new(FailureClass::WorkerLost, "the worker exited and was restarted");
        let of_name = self.workers.held.of_worker(&id.name);
        let ended = of_name.filter(|(_, held)| held.worker != id && *held.machine == *facts.machine);
        let lost: Vec<(u64, TaskId)> = ended.map(|(token, held)| (token, held.task)).collect();
        self.fail_these(lost, &failure, now_ms);
        self.workers.register(facts, now_ms);
    }

    /// Records a worker's message. Returns whether this process is registered.
    pub(super) fn heard(&mut self, worker: &WorkerId, now_ms: u64) -> bool {
        let claim = self.workers.claims.get(&worker.name);
        if claim.is_some_and(|claim| claim.facts.id != *worker)
            && self.workers.has_name(worker)
            && let Some(claim) = self.workers.claims.remove(&worker.name)
        {
            let machine = self.workers.rival(&claim.facts.id).unwrap_or_default();
            let name = worker.name.clone();
            self.reply(claim.reply, Err(LeaderError::NameTaken { name, machine }));
        }
        self.workers.heard(worker, now_ms)
    }

    /// Gives names to the processes that have waited long enough. `missed_ms` is the time in which no message
    /// could arrive.
    pub(super) fn settle_claims(&mut self, missed_ms: u64, now_ms: u64) {
        for claim in self.workers.claims.values_mut() {
            claim.until_ms = claim.until_ms.saturating_add(missed_ms);
        }
        let claims = self.workers.claims.iter();
        let due = claims
            .filter(|(_, claim)| claim.until_ms <= now_ms || self.workers.rival(&claim.facts.id).is_none());
        let due: Vec<String> = due.map(|(name, _)| name.clone()).collect();
        for name in due {
            if let Some(claim) = self.workers.claims.remove(&name)
                && !claim.reply.is_closed()
            {
                self.welcome(claim.facts, now_ms);
                self.reply(claim.reply, Ok(()));
            }
        }
    }

    /// Holds a worker's request until work is available.
    pub(super) fn ask_for_work(
        &mut self,
        worker: &WorkerId,
        wait: Duration,
        sequence: u64,
        reply: Reply<WorkReply>,
        now_ms: u64,
    ) {
        if !self.heard(worker, now_ms) {
            return self.reply(reply, Ok(WorkReply::UnknownWorker));
        }
        self.never_arrived(worker, sequence, now_ms);
        let until_ms = now_ms.saturating_add(wait.as_millis() as u64);
        self.workers
            .ask(&worker.name, reply, sequence, [now_ms, until_ms]);
    }

    /// Forgets a worker that signs off, and gives its tasks to others.
    pub(super) fn leave(&mut self, worker: &WorkerId, now_ms: u64) {
        let failure = Failure::new(FailureClass::Preempted, "the worker left");
        self.fail_all(|held| held.worker == *worker, &failure, now_ms);
        if self.workers.heard(worker, now_ms) {
            self.hear_leaving(&worker.name, now_ms);
            self.workers.forget(&worker.name);
        }
    }

    /// Forgets workers that are certainly gone, and gives their tasks to others.
    pub(super) fn gone(&mut self, worker: Option<&str>, failure: &Failure, now_ms: u64) {
        match worker {
            Some(worker) => {
                self.fail_all(|held| held.worker.name == worker, failure, now_ms);
                self.workers.forget(worker);
            }
            // All of them exited along with an earlier coordinator. Its last command is their last sign of life, and the
            // time since then must not count as work.
            None => {
                self.fail_all(|_| true, failure, self.state.last_ms());
                self.workers.forget_all();
            }
        }
    }
}
