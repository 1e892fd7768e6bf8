//! Running attempts: what workers report about them, and how they end.

use super::core::Core;
use super::held::Held;
use super::request::{Directive, ProgressUpdate, WorkerId};
use crate::ledger::{Command, Effect};
use imgcalc_planning::job::TaskRole;
use imgcalc_shared::attempt::Verdict;
use imgcalc_shared::task::{ColumnsMade, Failure, FailureClass, Outcome, TaskId};

/// Initial backoff for a failed task, in ms. It doubles with every further failure of the same class.
const BACKOFF_MS: u64 = 1_000;
const BACKOFF_MS_MAX: u64 = 60_000;
/// A task can be leased again immediately if it has lost no more than this many workers.
const LOST_MAX: usize = 3;

impl Core {
    pub(super) fn progress(&mut self, update: ProgressUpdate, now_ms: u64) -> Directive {
        let unknown_worker = !self.heard(&update.worker, now_ms);
        let drain = self.workers.has_name(&update.worker) && self.workers.is_draining(&update.worker.name);
        let held = self.workers.held.get_mut(update.token);
        let Some(held) = held.filter(|held| held.task == update.task) else {
            return Directive {
                stop: Some("the task is no longer leased to this attempt".into()),
                drain,
                unknown_worker,
            };
        };
        held.heard_at_ms = now_ms;
        held.alive_at_ms = now_ms;
        held.reads = update.reads;
        held.silent_store = update.warnings.silent_store;
        if let Some(why) = update.warnings.cpu_fallback {
            self.cpu_fallbacks
                .entry(held.build.clone())
                .or_insert_with(|| format!("on worker {}, {why}", held.worker.name));
        }
        if !update.log.is_empty() {
            self.logbook.write(&held.build, &held.worker.name, &update.log);
        }
        // The first report may only repeat what earlier attempts have done.
        if held
            .progress
            .zip(update.progress)
            .is_some_and(|(before, now)| before.step > 0 && now.step > before.step)
        {
            self.outages.succeeded(&held.build, &held.worker.name);
        }
        held.progress = update.progress;
        if let Some(now) = update.progress
            && let Some(accuracy) = now.accuracy
            && now.epoch > held.curve.last().map_or(0, |(epoch, _)| *epoch)
        {
            held.curve.push((now.epoch, accuracy));
            let epochs = format!("epoch {}/{}", now.epoch, now.epochs);
            let line = format!(
                "{}: {epochs} loss {:.4} accuracy {accuracy:.4}",
                held.what, now.loss
            );
            self.logbook.write(&held.build, &held.worker.name, &line);
        }
        Directive {
            stop: (!self.is_wanted(update.task)).then(|| "no running build wants the task".into()),
            drain,
            unknown_worker,
        }
    }

    pub(super) fn complete(
        &mut self,
        task: TaskId,
        token: u64,
        outcome: Box<Outcome>,
        now_ms: u64,
    ) -> Verdict {
        let held = self.take_held(token);
        let words = outcome_words(&outcome);
        match self.propose(Command::Complete {
            task,
            token,
            outcome,
            at_ms: now_ms,
        }) {
            Effect::Committed { .. } => {
                self.note_job_result(task, token);
                // All other attempts at this task are now void.
                let others: Vec<u64> = self.workers.held.of_task(&task).collect();
                for token in others {
                    self.take_held(token);
                }
                if let Some(held) = held {
                    self.exclusions.completed(&self.state, &held, now_ms);
                    let family = self.state.tasks()[&task].task.family();
                    self.workers.finished(&held, family, now_ms);
                    let line = format!("{}: done{words}", held.what);
                    self.logbook.write(&held.build, &held.worker.name, &line);
                }
                Verdict::Committed
            }
            Effect::AlreadyCommitted { .. } => Verdict::AlreadyCommitted,
            Effect::Refused { reason } => {
                // The worker will send no more reports, so end the attempt here if it still holds the lease.
                let failure = Failure::application(format!("the result was refused: {reason}"));
                if let Some(held) = &held {
                    let line = format!("{}: {failure}", held.what);
                    self.logbook.write(&held.build, &held.worker.name, &line);
                }
                self.fail(task, token, failure, now_ms);
                Verdict::Refused(reason)
            }
            other => Verdict::Refused(format!("unexpected {other:?}")),
        }
    }

    pub(super) fn fail(&mut self, task: TaskId, token: u64, failure: Failure, now_ms: u64) {
        let held = self.take_held(token);
        // A budget does not pay for the time that it takes to notice a dead worker.
        let paid = held.as_ref().filter(|held| self.has_budget(&held.build));
        let at_ms = paid.map_or(now_ms, |held| self.ran_until_ms(held, now_ms));
        let effect = self.propose(Command::Fail {
            task,
            token,
            failure: failure.clone(),
            at_ms,
        });
        let given_up = matches!(effect, Effect::Quarantined { .. });
        if given_up || matches!(effect, Effect::Reopened { .. }) {
            self.start_backoff(task, failure.class, now_ms);
            self.note_job_failure(task, now_ms);
        }
        if let Some(held) = held {
            let end = if given_up { "; abandoned" } else { "" };
            let line = format!("{}: {failure}{end}", held.what);
            self.logbook.write(&held.build, &held.worker.name, &line);
        }
    }

    /// After a failed attempt, keeps the task from being leased again too soon, or to the same worker.
    fn start_backoff(&mut self, task: TaskId, class: FailureClass, now_ms: u64) {
        let record = &self.state.tasks()[&task];
        let failures = record.workers_failed(class).len();
        let counted = match class {
            _ if TaskRole::of(&record.task) == Some(TaskRole::Answering) => 0,
            // The task is not to blame, so it can be leased again immediately.
            FailureClass::Preempted | FailureClass::Storage | FailureClass::Machine => 0,
            FailureClass::WorkerLost => failures.saturating_sub(LOST_MAX),
            FailureClass::OutOfMemory
            | FailureClass::Numeric
            | FailureClass::BadData
            | FailureClass::Application => failures,
        };
        if counted > 0 {
            let pause = BACKOFF_MS.saturating_mul(1 << (counted - 1).min(16));
            self.not_before_ms
                .insert(task, now_ms + pause.min(BACKOFF_MS_MAX));
        }
        if let Some(attempt) = record.attempts.last() {
            self.exclusions.failed(&self.state, task, attempt);
        }
    }

    /// Removes a running attempt. Its reads still count towards its worker's total.
    pub(super) fn take_held(&mut self, token: u64) -> Option<Held> {
        let held = self.workers.held.remove(token)?;
        self.workers.charge(&held.worker.name, held.reads);
        Some(held)
    }

    /// Ends the attempts that a worker got for its earlier requests. A worker asks for work only when it is
    /// idle, so the leases never reached it.
    pub(super) fn never_arrived(&mut self, worker: &WorkerId, sequence: u64, now_ms: u64) {
        let of_worker = self.workers.held.of_process(worker);
        let earlier = of_worker.filter(|(_, held)| held.sequence < sequence);
        let lost: Vec<(u64, TaskId)> = earlier.map(|(token, held)| (token, held.task)).collect();
        let why = "the worker asked for other work, so it does not have this task";
        self.fail_these(lost, &Failure::new(FailureClass::Preempted, why), now_ms);
    }

    /// Ends every attempt for which `which` is true.
    pub(super) fn fail_all(&mut self, which: impl Fn(&Held) -> bool, failure: &Failure, now_ms: u64) {
        let held = self.workers.held.iter().filter(|(_, held)| which(held));
        let lost: Vec<(u64, TaskId)> = held.map(|(token, held)| (token, held.task)).collect();
        self.fail_these(lost, failure, now_ms);
    }

    pub(super) fn fail_these(&mut self, attempts: Vec<(u64, TaskId)>, failure: &Failure, now_ms: u64) {
        for (token, task) in attempts {
            self.fail(task, token, failure.clone(), now_ms);
        }
    }

    /// The base that an attempt for a search reads and writes; also known for attempts that have ended.
    pub(super) fn base_of(&self, task: TaskId, token: u64) -> Option<String> {
        let mut attempts = self.state.tasks().get(&task)?.attempts.iter();
        let attempt = attempts.find(|attempt| attempt.token == token)?;
        Some(self.state.search(&attempt.build)?.base.clone())
    }
}

fn outcome_words(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Train(trained) => format!(", accuracy {:.4}", trained.accuracy),
        Outcome::Columns(ColumnsMade { objects, bytes }) => {
            format!(", {objects} objects, {bytes} bytes in total")
        }
        _ => String::new(),
    }
}
