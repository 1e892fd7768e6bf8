//! Running attempts, indexed by fencing token, worker, task and build.

use super::request::WorkerId;
use crate::ledger::TaskRecord;
use imgcalc_planning::build::BuildId;
use imgcalc_shared::attempt::{Progress, Reads};
use imgcalc_shared::task::TaskId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

#[derive(Debug)]
pub(super) struct Held {
    pub(super) task: TaskId,
    pub(super) what: String,
    pub(super) profile: bool,
    pub(super) worker: WorkerId,
    /// The workers whose GPUs it uses too.
    pub(super) lenders: Vec<String>,
    pub(super) machine: String,
    pub(super) build: BuildId,
    /// Number of the worker's request that the lease answered.
    pub(super) sequence: u64,
    pub(super) started_at_ms: u64,
    /// When it was last known to run. Unlike `heard_at_ms`, this does not move while no report can arrive.
    pub(super) alive_at_ms: u64,
    pub(super) heard_at_ms: u64,
    pub(super) progress: Option<Progress>,
    pub(super) curve: Vec<(u32, f64)>,
    pub(super) reads: Reads,
    pub(super) silent_store: Option<String>,
}

#[derive(Debug, Default)]
pub(super) struct HeldAttempts {
    by_token: BTreeMap<u64, Held>,
    of_worker: BTreeMap<String, BTreeSet<u64>>,
    of_lender: BTreeMap<String, BTreeSet<u64>>,
    of_task: BTreeMap<TaskId, BTreeSet<u64>>,
    of_build: BTreeMap<BuildId, usize>,
}

impl Held {
    /// The running attempt at a task, with its token; `None` if the task is not leased.
    pub(super) fn of(task: TaskId, record: &TaskRecord, heard_at_ms: u64) -> Option<(u64, Held)> {
        let (token, attempt) = (record.lease()?, record.attempts.last()?);
        let held = Held {
            task,
            what: record.task.to_string(),
            profile: record.task.is_profile(),
            worker: WorkerId {
                name: attempt.worker.clone(),
                process: attempt.process,
            },
            lenders: attempt.lenders.clone(),
            machine: attempt.machine.clone(),
            build: attempt.build.clone(),
            sequence: attempt.sequence,
            started_at_ms: attempt.started_at_ms,
            alive_at_ms: attempt.started_at_ms,
            heard_at_ms,
            progress: None,
            curve: Vec::new(),
            reads: Reads::default(),
            silent_store: None,
        };
        Some((token, held))
    }

    /// How long it has been running.
    pub(super) fn so_far(&self, now_ms: u64) -> Duration {
        Duration::from_millis(now_ms.saturating_sub(self.started_at_ms))
    }
}

impl HeldAttempts {
    pub(super) fn insert(&mut self, token: u64, held: Held) {
        self.remove(token);
        self.of_worker
            .entry(held.worker.name.clone())
            .or_default()
            .insert(token);
        for lender in &held.lenders {
            self.of_lender.entry(lender.clone()).or_default().insert(token);
        }
        self.of_task.entry(held.task).or_default().insert(token);
        *self.of_build.entry(held.build.clone()).or_default() += 1;
        self.by_token.insert(token, held);
    }

    pub(super) fn remove(&mut self, token: u64) -> Option<Held> {
        let held = self.by_token.remove(&token)?;
        forget(&mut self.of_worker, &held.worker.name, token);
        for lender in &held.lenders {
            forget(&mut self.of_lender, lender, token);
        }
        forget(&mut self.of_task, &held.task, token);
        if let Some(count) = self.of_build.get_mut(&held.build) {
            *count -= 1;
            if *count == 0 {
                self.of_build.remove(&held.build);
            }
        }
        Some(held)
    }

    pub(super) fn get_mut(&mut self, token: u64) -> Option<&mut Held> {
        self.by_token.get_mut(&token)
    }

    /// Records how much an attempt has read, if it is still running.
    pub(super) fn note_reads(&mut self, token: u64, reads: Reads) {
        if let Some(held) = self.by_token.get_mut(&token) {
            held.reads = reads;
        }
    }

    /// In order of their tokens, oldest first.
    pub(super) fn iter(&self) -> impl Iterator<Item = (u64, &Held)> {
        self.by_token.iter().map(|(token, held)| (*token, held))
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (u64, &mut Held)> {
        self.by_token.iter_mut().map(|(token, held)| (*token, held))
    }

    /// Names of the workers that hold attempts.
    pub(super) fn workers(&self) -> impl Iterator<Item = &String> {
        self.of_worker.keys()
    }

    /// Attempts of all processes with this name, oldest first.
    pub(super) fn of_worker(&self, worker: &str) -> impl Iterator<Item = (u64, &Held)> {
        let tokens = self.of_worker.get(worker).into_iter().flatten();
        tokens.map(|token| (*token, &self.by_token[token]))
    }

    /// The attempt that uses the GPU of this other worker.
    pub(super) fn borrowing_from(&self, lender: &str) -> Option<&Held> {
        Some(&self.by_token[self.of_lender.get(lender)?.first()?])
    }

    /// Attempts of one process, oldest first.
    pub(super) fn of_process(&self, worker: &WorkerId) -> impl Iterator<Item = (u64, &Held)> {
        self.of_worker(&worker.name)
            .filter(move |(_, held)| held.worker == *worker)
    }

    /// Tokens of the attempts at a task.
    pub(super) fn of_task(&self, task: &TaskId) -> impl Iterator<Item = u64> {
        self.of_task.get(task).into_iter().flatten().copied()
    }

    /// Number of running attempts for a build.
    pub(super) fn count_of(&self, build: &BuildId) -> usize {
        self.of_build.get(build).copied().unwrap_or(0)
    }
}

fn forget<K: Ord>(tokens: &mut BTreeMap<K, BTreeSet<u64>>, key: &K, token: u64) {
    if let Some(of_key) = tokens.get_mut(key) {
        of_key.remove(&token);
        if of_key.is_empty() {
            tokens.remove(key);
        }
    }
}
