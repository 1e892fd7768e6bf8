//! The workers that a leader knows, and what each holds. All of it is soft state that a new leader learns again.

use super::held::{Held, HeldAttempts};
use super::request::{LeaderError, Reply, WorkReply, WorkerFacts, WorkerId};
use imgcalc_planning::build::BuildId;
use imgcalc_shared::attempt::Reads;
use imgcalc_shared::format::Family;
use imgcalc_shared::task::TaskId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// How long a training waits for the worker that just finished its parent to ask for work again, in ms. That
/// takes one round trip; another worker would need longer to start a runner and to load columns and weights.
const RETURN_MS: u64 = 500;

/// How long a worker keeps asking before it may be told to shut down, in ms. Its last result may lead to new tasks.
pub(super) const IDLE_MS_MIN: u64 = 2_000;

/// Minimum time that a new worker stays registered, in ms. If its scaler never saw it, it would count as a failed start.
pub(super) const REGISTERED_MS_MIN: u64 = 10_000;

/// How long the other workers of a machine may take to register after its first one, in ms.
const ARRIVAL_MS: u64 = 15_000;

/// A worker that holds nothing is forgotten after this many ms without a message.
const SILENT_MS_MAX: u64 = 60_000;

#[derive(Debug, Default)]
pub(super) struct Workers {
    pub(super) known: BTreeMap<String, KnownWorker>,
    /// Workers with an open request for work.
    asking: BTreeSet<String>,
    /// Workers that have just finished a task and will probably ask for work soon.
    returning: BTreeSet<String>,
    /// All known workers by machine.
    of_machine: BTreeMap<Arc<str>, BTreeSet<String>>,
    pub(super) held: HeldAttempts,
    /// Processes that want a name held by another process.
    pub(super) claims: BTreeMap<String, Claim>,
    /// Workers that must shut down.
    draining: BTreeSet<String>,
    /// Token of the last attempt leased for each build. The build with the lowest token was served longest ago.
    served: BTreeMap<BuildId, u64>,
}

#[derive(Debug)]
pub(super) struct KnownWorker {
    pub(super) facts: WorkerFacts,
    registered_at_ms: u64,
    pub(super) heard_at_ms: u64,
    /// Its open request for work.
    pub(super) asking: Option<Question>,
    /// Start of the period in which it has been asking for work without getting any.
    idle_since_ms: Option<u64>,
    /// Its last finished task, whose data its runner may still hold.
    pub(super) finished: Option<Finished>,
    /// What its ended attempts have read.
    reads: Reads,
}

/// A process that wants a name held by another process.
#[derive(Debug)]
pub(super) struct Claim {
    pub(super) facts: WorkerFacts,
    pub(super) reply: Reply<()>,
    /// When this process gets the name, unless the other one is heard from first.
    pub(super) until_ms: u64,
}

/// A worker's open request for work.
#[derive(Debug)]
pub(super) struct Question {
    pub(super) reply: Reply<WorkReply>,
    pub(super) sequence: u64,
    /// Deadline for answering the worker.
    pub(super) until_ms: u64,
}

#[derive(Debug)]
pub(super) struct Finished {
    pub(super) task: TaskId,
    pub(super) build: BuildId,
    /// Family of the columns that it read or made.
    pub(super) family: Option<Family>,
    pub(super) at_ms: u64,
}

impl KnownWorker {
    /// Whether other workers of its machine may still be about to register.
    pub(super) fn is_new(&self, now_ms: u64) -> bool {
        self.registered_at_ms.abs_diff(now_ms) < ARRIVAL_MS
    }

    /// When its process was last known to exist. The connection of an idle worker closes when it exits.
    pub(super) fn alive_at_ms(&self, now_ms: u64) -> u64 {
        let is_connected = self
            .asking
            .as_ref()
            .is_some_and(|question| !question.reply.is_closed());
        if is_connected {
            now_ms
        } else {
            self.heard_at_ms.min(now_ms)
        }
    }

    /// Whether it has just finished a task and will probably ask for work soon.
    pub(super) fn returns(&self, now_ms: u64) -> bool {
        let finished = self.finished.as_ref();
        self.asking.is_none() && finished.is_some_and(|finished| now_ms < finished.at_ms + RETURN_MS)
    }
}

impl Workers {
    pub(super) fn register(&mut self, facts: WorkerFacts, now_ms: u64) {
        let known = KnownWorker {
            facts,
            registered_at_ms: now_ms,
            heard_at_ms: now_ms,
            asking: None,
            idle_since_ms: None,
            finished: None,
            reads: Reads::default(),
        };
        let name = known.facts.id.name.clone();
        self.forget(&name);
        let on_machine = self.of_machine.entry(known.facts.machine.clone()).or_default();
        on_machine.insert(name.clone());
        self.known.insert(name, known);
    }

    /// Forgets a worker, but not the attempts that it holds.
    pub(super) fn forget(&mut self, worker: &str) {
        let Some(known) = self.known.remove(worker) else {
            return;
        };
        self.asking.remove(worker);
        self.returning.remove(worker);
        if let Some(on_machine) = self.of_machine.get_mut(&known.facts.machine) {
            on_machine.remove(worker);
            if on_machine.is_empty() {
                self.of_machine.remove(&known.facts.machine);
            }
        }
    }

    pub(super) fn forget_all(&mut self) {
        let names: Vec<String> = self.known.keys().cloned().collect();
        names.iter().for_each(|name| self.forget(name));
    }

    /// Whether any worker is waiting for work.
    pub(super) fn any_waits(&self) -> bool {
        !self.asking.is_empty()
    }

    /// Workers that are waiting for work or will probably ask for it soon.
    pub(super) fn candidates(&mut self, now_ms: u64) -> BTreeSet<String> {
        let known = &self.known;
        self.returning
            .retain(|name| known.get(name).is_some_and(|known| known.returns(now_ms)));
        &self.asking | &self.returning
    }

    /// All workers on the machines of the given workers.
    pub(super) fn neighbours(&self, workers: &BTreeSet<String>) -> BTreeSet<&String> {
        let known = workers.iter().filter_map(|name| self.known.get(name));
        let on_machines = known.filter_map(|known| self.of_machine.get(&known.facts.machine));
        on_machines.flatten().collect()
    }

    /// Records the time of a worker's message. Returns whether this process is registered.
    pub(super) fn heard(&mut self, worker: &WorkerId, now_ms: u64) -> bool {
        let known = self.known.get_mut(&worker.name);
        let known = known.filter(|known| known.facts.id == *worker);
        known.map(|known| known.heard_at_ms = now_ms).is_some()
    }

    /// Machine of another process that uses the same name and may still be running.
    pub(super) fn rival(&self, worker: &WorkerId) -> Option<String> {
        let mut held = self.held.of_worker(&worker.name);
        if let Some((_, held)) = held.find(|(_, held)| held.worker != *worker) {
            return Some(held.machine.clone());
        }
        let known = self.known.get(&worker.name)?;
        // The connection of an idle worker closes when its process exits.
        let question = known.asking.as_ref();
        let gone = question.is_some_and(|question| question.reply.is_closed());
        (known.facts.id != *worker && !gone).then(|| known.facts.machine.to_string())
    }

    pub(super) fn is_registered(&self, worker: &WorkerId) -> bool {
        let known = self.known.get(&worker.name);
        known.is_some_and(|known| known.facts.id == *worker)
    }

    /// Whether this process owns its name: it is registered, or it holds an attempt.
    pub(super) fn has_name(&self, worker: &WorkerId) -> bool {
        self.is_registered(worker) || self.held.of_process(worker).next().is_some()
    }

    /// Keeps a request for work until [`Workers::take_question`] or [`Workers::expire_questions`] answers it.
    pub(super) fn ask(
        &mut self,
        worker: &str,
        reply: Reply<WorkReply>,
        sequence: u64,
        [now_ms, until_ms]: [u64; 2],
    ) {
        if self.draining.contains(worker) {
            return drop(reply.send(Ok(WorkReply::Drain)));
        }
        match self.known.get_mut(worker) {
            Some(known) => {
                known.idle_since_ms.get_or_insert(now_ms);
                known.asking = Some(Question {
                    reply,
                    sequence,
                    until_ms,
                });
                self.asking.insert(worker.into());
                self.returning.remove(worker);
            }
            None => drop(reply.send(Ok(WorkReply::UnknownWorker))),
        }
    }

    /// Takes the open request of a worker in order to answer it.
    pub(super) fn take_question(&mut self, worker: &str) -> Option<Question> {
        self.asking.remove(worker);
        self.known.get_mut(worker)?.asking.take()
    }

    /// The workers that are waiting for work: temporary ones that may be told to shut down, and all others. `stays` gives the
    /// least idle time of each.
    pub(super) fn idle(&self, now_ms: u64, stays: impl Fn(&str) -> Duration) -> (Vec<String>, Vec<String>) {
        let may_end = |known: &KnownWorker| {
            let idle_ms = IDLE_MS_MIN.max(stays(&known.facts.id.name).as_millis() as u64);
            known.facts.temporary
                && known.registered_at_ms + REGISTERED_MS_MIN <= now_ms
                && known.idle_since_ms.is_some_and(|since| since + idle_ms <= now_ms)
        };
        let asking = self
            .asking
            .iter()
            .filter(|name| self.held.borrowing_from(name).is_none())
            .cloned();
        asking.partition(|name| self.known.get(name).is_some_and(may_end))
    }

    /// Whether a worker is registered, or holds an attempt granted by an earlier leader.
    fn exists(&self, worker: &str) -> bool {
        self.known.contains_key(worker) || self.held.of_worker(worker).next().is_some()
    }

    /// Tells a worker to shut down, or withdraws the request. Returns whether the worker exists.
    pub(super) fn drain(&mut self, worker: &str, drain: bool) -> bool {
        if !drain {
            self.draining.remove(worker);
            return self.exists(worker);
        }
        if !self.exists(worker) {
            return false;
        }
        self.draining.insert(worker.into());
        if let Some(question) = self.take_question(worker) {
            let _ = question.reply.send(Ok(WorkReply::Drain));
        }
        true
    }

    /// Whether a worker must shut down.
    pub(super) fn is_draining(&self, worker: &str) -> bool {
        self.draining.contains(worker)
    }

    /// Answers requests that have waited long enough, and forgets silent workers.
    pub(super) fn expire_questions(&mut self, now_ms: u64) {
        let overdue = |question: &Question| question.until_ms <= now_ms || question.reply.is_closed();
        let (mut due, mut silent) = (Vec::new(), Vec::new());
        for (name, known) in &self.known {
            match &known.asking {
                Some(question) if overdue(question) => due.push(name.clone()),
                Some(_) => {}
                None if known.heard_at_ms + SILENT_MS_MAX > now_ms => {}
                None if self.held.of_worker(name).next().is_some() => {}
                None => silent.push(name.clone()),
            }
        }
        for name in due {
            if let Some(question) = self.take_question(&name) {
                let reply = self
                    .held
                    .borrowing_from(&name)
                    .map_or(WorkReply::Nothing, |_| WorkReply::Lending);
                let _ = question.reply.send(Ok(reply));
            }
        }
        silent.iter().for_each(|name| self.forget(name));
        let mut draining = std::mem::take(&mut self.draining);
        draining.retain(|name| self.exists(name));
        self.draining = draining;
    }

    /// Answers every waiting worker with an error: this peer no longer leads.
    pub(super) fn abandon(&mut self, error: &LeaderError) {
        for known in self.known.values_mut() {
            if let Some(question) = known.asking.take() {
                let _ = question.reply.send(Err(error.clone()));
            }
        }
        for claim in std::mem::take(&mut self.claims).into_values() {
            let _ = claim.reply.send(Err(error.clone()));
        }
    }

    /// Records what a worker finished: the tasks that follow run best on the same worker.
    pub(super) fn finished(&mut self, held: &Held, family: Option<Family>, now_ms: u64) {
        if let Some(known) = self.known.get_mut(&held.worker.name) {
            known.finished = Some(Finished {
                task: held.task,
                build: held.build.clone(),
                family,
                at_ms: now_ms,
            });
            self.returning.insert(held.worker.name.clone());
        }
    }

    /// Adds what an ended attempt has read.
    pub(super) fn charge(&mut self, worker: &str, reads: Reads) {
        if let Some(known) = self.known.get_mut(worker) {
            known.reads += reads;
        }
    }

    /// What all attempts of a worker have read, ended and running.
    pub(super) fn reads(&self, worker: &str) -> Reads {
        let ended = self.known.get(worker).map(|known| known.reads);
        let mut sum = ended.unwrap_or_default();
        for (_, held) in self.held.of_worker(worker) {
            sum += held.reads;
        }
        sum
    }

    /// Records that a worker got an attempt for a build.
    pub(super) fn serve(&mut self, worker: &str, build: &BuildId, token: u64) {
        self.served.insert(build.clone(), token);
        if let Some(known) = self.known.get_mut(worker) {
            known.idle_since_ms = None;
        }
    }

    /// Token of the last attempt leased for a build, so a higher number is more recent;
    /// 0 if this leader leased none.
    pub(super) fn served(&self, build: &BuildId) -> u64 {
        self.served.get(build).copied().unwrap_or(0)
    }
}
