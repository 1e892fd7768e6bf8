//! The replicated state machine.

mod builds;
mod check;

use super::{Command, Effect, Ending, Record};
use imgcalc_planning::build::{Build, BuildId};
use imgcalc_planning::plan::{Ended, Results};
use imgcalc_planning::search::MachineTime;
use imgcalc_shared::task::{Failure, FailureClass, Outcome, Task, TaskId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// Number of failures of a class after which a task is quarantined; `None` means no limit.
///
/// Pre-emption and problems with a worker's machine or its access to the base are never the task's
/// fault. A lost worker seldom is, but a task that kills every runner must be stopped at some point. A numeric
/// failure is deterministic, so a second attempt would fail the same way.
pub fn budget(class: FailureClass) -> Option<usize> {
    match class {
        FailureClass::Preempted | FailureClass::Storage | FailureClass::Machine => None,
        FailureClass::WorkerLost => Some(20),
        FailureClass::Numeric => Some(1),
        FailureClass::OutOfMemory | FailureClass::BadData | FailureClass::Application => Some(3),
    }
}

/// Whether failures of one class, given by the names of their workers, use up the budget of the class. Data counts as
/// damaged once two workers report it; a single worker may just have a bad copy.
fn is_spent(class: FailureClass, workers: &[&str]) -> bool {
    let confirmed = class == FailureClass::BadData && workers.iter().any(|worker| *worker != workers[0]);
    confirmed || budget(class).is_some_and(|budget| workers.len() >= budget)
}

/// The state after all commands in the log so far.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct State {
    /// The tokens of this ledger are above this random number. Several ledgers may use one base; this way, the
    /// same task has attempts with different tokens, and therefore different keys, in each of them.
    tokens_after: u64,
    /// Fencing token of the last attempt.
    token: u64,
    /// Number of tasks that have ended so far; it also numbers them in the order in which they end.
    ended: u64,
    builds: BTreeMap<BuildId, BuildState>,
    /// Copies of the state share the records that have not changed since.
    tasks: BTreeMap<TaskId, Arc<TaskRecord>>,
    /// See [`State::worked_ms`].
    worked_ms: BTreeMap<String, u64>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BuildState {
    pub build: Build,
    pub phase: BuildPhase,
    /// Time of the first submission, in milliseconds since 1970.
    pub submitted_at_ms: u64,
    /// Builds with higher priority get workers first.
    pub priority: i32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BuildPhase {
    /// Its tasks are leased as workers ask for work.
    Running,
    /// Gets no workers until it is resumed.
    Paused,
    /// Gets no workers until it is resumed or submitted again.
    Cancelled,
    Ended {
        ending: Ending,
        /// Number of its tasks, done or quarantined.
        tasks: usize,
        /// Milliseconds since 1970.
        at_ms: u64,
    },
}

/// A task that was leased at least once, or whose result was adopted.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TaskRecord {
    pub task: Task,
    pub state: TaskState,
    /// In order of their tokens.
    pub attempts: Vec<Attempt>,
    /// This many attempts, counted from the first, no longer count against the failure budgets.
    pub forgiven: usize,
    /// Token of the attempt whose result was committed; `None` for an adopted result.
    pub committed: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TaskState {
    Open,
    /// Leased to the last attempt.
    Leased,
    /// Done if it has an outcome, otherwise quarantined. A quarantined task still accepts a late result.
    Ended(Box<Ended>),
}

/// One lease of a task to one worker.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Attempt {
    /// Fencing token; it increases across all attempts at all tasks.
    pub token: u64,
    pub worker: String,
    /// Distinguishes processes that used the worker's name.
    pub process: u32,
    pub machine: String,
    /// The build for which the task was leased.
    pub build: BuildId,
    /// Number of the worker's request that the lease answered; 0 if the worker does not number its requests.
    pub sequence: u64,
    /// Milliseconds since 1970.
    pub started_at_ms: u64,
    pub failure: Option<Failure>,
    /// Milliseconds since 1970.
    pub failed_at_ms: Option<u64>,
}

impl TaskRecord {
    fn new(task: &Task) -> TaskRecord {
        TaskRecord {
            task: task.clone(),
            state: TaskState::Open,
            attempts: Vec::new(),
            forgiven: 0,
            committed: None,
        }
    }

    /// `None` while the task is open or leased.
    pub fn ended(&self) -> Option<&Ended> {
        match &self.state {
            TaskState::Ended(ended) => Some(ended),
            TaskState::Open | TaskState::Leased => None,
        }
    }

    /// Fencing token of the current lease.
    pub fn lease(&self) -> Option<u64> {
        match self.state {
            TaskState::Leased => self.attempts.last().map(|attempt| attempt.token),
            TaskState::Open | TaskState::Ended(_) => None,
        }
    }

    /// The workers of all attempts that count towards the budget of a class, oldest first.
    pub fn workers_failed(&self, class: FailureClass) -> Vec<&str> {
        let counted = self.attempts.iter().skip(self.forgiven);
        let of_class = counted.filter(|attempt| {
            let failure = attempt.failure.as_ref();
            failure.is_some_and(|failure| failure.class == class)
        });
        of_class.map(|attempt| attempt.worker.as_str()).collect()
    }

    /// Whether it used up a failure budget and has no result.
    pub fn is_quarantined(&self) -> bool {
        self.ended().is_some_and(|ended| ended.outcome.is_none())
    }

    pub fn is_done(&self) -> bool {
        self.ended().is_some_and(|ended| ended.outcome.is_some())
    }
}

impl Results for State {
    fn ended(&self, task: &TaskId) -> Option<&Ended> {
        self.tasks.get(task)?.ended()
    }
}

impl State {
    /// How long each worker has spent on tasks, in ms, including tasks that were removed. An attempt counts when it ends.
    pub fn worked_ms(&self) -> &BTreeMap<String, u64> {
        &self.worked_ms
    }

    /// When an attempt last started or ended, in milliseconds since 1970; 0 if there was none.
    pub fn last_ms(&self) -> u64 {
        let last = |record: &Arc<TaskRecord>| {
            let took = record.ended().and_then(|ended| ended.took.as_ref());
            let spans = took.into_iter().flat_map(|(_, took)| &took.spans);
            let attempts = record.attempts.iter();
            let attempts = attempts.map(|attempt| attempt.failed_at_ms.unwrap_or(attempt.started_at_ms));
            spans.map(|(_, until)| *until).chain(attempts).max()
        };
        self.tasks.values().filter_map(last).max().unwrap_or(0)
    }

    pub fn builds(&self) -> &BTreeMap<BuildId, BuildState> {
        &self.builds
    }

    /// The fencing tokens that this ledger has given to attempts.
    pub fn tokens(&self) -> RangeInclusive<u64> {
        self.tokens_after + 1..=self.token
    }

    /// Every task that was leased or adopted.
    pub fn tasks(&self) -> &BTreeMap<TaskId, Arc<TaskRecord>> {
        &self.tasks
    }

    /// Whether a task is neither leased nor ended.
    pub fn is_free(&self, task: &TaskId) -> bool {
        let record = self.tasks.get(task);
        record.is_none_or(|record| record.state == TaskState::Open)
    }

    /// Applies one command. The same commands in the same order give the same state and effects on every peer.
    pub fn apply(&mut self, command: &Command) -> Vec<Effect> {
        match command {
            Command::Submit {
                build,
                priority,
                tokens_after,
                at_ms,
            } => {
                if self.token == 0 {
                    (self.tokens_after, self.token) = (*tokens_after, *tokens_after);
                }
                vec![self.submit(build, *priority, *at_ms)]
            }
            Command::Direct {
                build,
                wanted,
                priority,
                ..
            } => vec![self.direct(build, *wanted, *priority)],
            Command::Amend { build, amendment, .. } => vec![self.amend(build, amendment)],
            Command::Retry { tasks, builds, .. } => {
                let mut effects: Vec<Effect> = tasks.iter().map(|task| self.retry(*task)).collect();
                let is_retried = |effect: &Effect| matches!(effect, Effect::Retried { .. });
                if tasks.is_empty() || effects.iter().any(is_retried) {
                    effects.extend(self.reopen(builds));
                }
                effects
            }
            Command::Finish {
                build,
                ending,
                tasks,
                at_ms,
            } => vec![self.finish(build, ending, *tasks, *at_ms)],
            Command::Remove { builds, tasks, at_ms } => vec![self.remove(builds, tasks, *at_ms)],
            Command::Adopt { records, .. } => records.iter().map(|record| self.adopt(record)).collect(),
            Command::Lease {
                task,
                build,
                worker,
                process,
                machine,
                sequence,
                at_ms,
            } => {
                let attempt = Attempt {
                    token: self.token + 1,
                    worker: worker.clone(),
                    process: *process,
                    machine: machine.clone(),
                    build: build.clone(),
                    sequence: *sequence,
                    started_at_ms: *at_ms,
                    failure: None,
                    failed_at_ms: None,
                };
                vec![self.lease(task, attempt)]
            }
            Command::Complete {
                task,
                token,
                outcome,
                at_ms,
            } => vec![self.complete(*task, *token, outcome, *at_ms)],
            Command::Fail {
                task,
                token,
                failure,
                at_ms,
            } => vec![self.fail(*task, *token, failure, *at_ms)],
        }
    }

    fn retry(&mut self, id: TaskId) -> Effect {
        match self.tasks.get_mut(&id).map(Arc::make_mut) {
            Some(record) if record.is_quarantined() => {
                record.state = TaskState::Open;
                record.forgiven = record.attempts.len();
                Effect::Retried { task: id }
            }
            Some(record) => refused(format!("{} is not quarantined", record.task)),
            None => refused(format!("task {id} was never leased")),
        }
    }

    fn adopt(&mut self, recorded: &Record) -> Effect {
        let Record { task, outcome } = recorded;
        let id = task.id();
        if self.outcome(&id).is_some() {
            return Effect::AlreadyCommitted { task: id };
        }
        if !task.is_profile() {
            return refused(format!(
                "{task} is not a profile; only recorded profiles are adopted"
            ));
        }
        if !task.accepts(outcome) {
            return refused(format!("the recorded result of {task} does not match the task"));
        }
        if self.tasks.get(&id).is_some_and(|record| record.lease().is_some()) {
            return refused(format!("{task} is being measured"));
        }
        self.tasks
            .entry(id)
            .or_insert_with(|| Arc::new(TaskRecord::new(task)));
        self.end(id, None, Some(outcome));
        Effect::Committed { task: id }
    }

    fn lease(&mut self, task: &Task, attempt: Attempt) -> Effect {
        let id = task.id();
        if self.outcome(&id).is_some() {
            return Effect::AlreadyCommitted { task: id };
        }
        let build = &attempt.build;
        let is_running = |state: &BuildState| state.phase == BuildPhase::Running;
        if !self.builds.get(build).is_some_and(is_running) {
            return refused(format!("build {build} is not running"));
        }
        let record = self
            .tasks
            .entry(id)
            .or_insert_with(|| Arc::new(TaskRecord::new(task)));
        let record = Arc::make_mut(record);
        if record.state != TaskState::Open {
            return refused(format!("{task} is leased or quarantined"));
        }
        let token = attempt.token;
        self.token = token;
        record.state = TaskState::Leased;
        record.attempts.push(attempt);
        Effect::Leased { task: id, token }
    }

    /// Accepts a result from any attempt, even one that lost its lease: the task is the same, so the result
    /// saves doing the work again. It never replaces a committed result.
    fn complete(&mut self, id: TaskId, token: u64, outcome: &Outcome, at_ms: u64) -> Effect {
        let Some(record) = self.tasks.get_mut(&id).map(Arc::make_mut) else {
            return refused(format!("task {id} was never leased"));
        };
        if record.is_done() {
            return Effect::AlreadyCommitted { task: id };
        }
        if !record.attempts.iter().any(|attempt| attempt.token == token) {
            return refused(format!("no attempt at {} has token {token}", record.task));
        }
        if !record.task.accepts(outcome) {
            return refused(format!("the result does not match {}", record.task));
        }
        record.committed = Some(token);
        charge(&mut self.worked_ms, record, at_ms);
        self.end(id, Some((token, at_ms)), Some(outcome));
        Effect::Committed { task: id }
    }

    /// Ends a task. `by` is the token of the attempt that ended it and the time, or `None` for an adopted
    /// result. Without an outcome the task is quarantined.
    fn end(&mut self, id: TaskId, by: Option<(u64, u64)>, outcome: Option<&Outcome>) {
        self.ended += 1;
        if let Some(record) = self.tasks.get_mut(&id).map(Arc::make_mut) {
            let ended = Ended {
                order: self.ended,
                took: by.and_then(|(token, at_ms)| took(&record.attempts, token, at_ms)),
                outcome: outcome.cloned(),
            };
            record.state = TaskState::Ended(Box::new(ended));
        }
    }

    fn fail(&mut self, id: TaskId, token: u64, failure: &Failure, at_ms: u64) -> Effect {
        let record = self.tasks.get_mut(&id).map(Arc::make_mut);
        let Some(record) = record.filter(|record| record.lease() == Some(token)) else {
            return refused(format!("token {token} does not hold task {id}"));
        };
        if let Some(attempt) = record.attempts.last_mut() {
            attempt.failure = Some(failure.clone());
            attempt.failed_at_ms = Some(at_ms);
        }
        charge(&mut self.worked_ms, record, at_ms);
        record.state = TaskState::Open;
        if is_spent(failure.class, &record.workers_failed(failure.class)) {
            self.end(id, Some((token, at_ms)), None);
            return Effect::Quarantined { task: id };
        }
        Effect::Reopened { task: id, token }
    }
}

/// Adds the duration of a task's running attempt, which is ending now, to its worker's total.
fn charge(worked_ms: &mut BTreeMap<String, u64>, record: &TaskRecord, at_ms: u64) {
    if let (TaskState::Leased, Some(attempt)) = (&record.state, record.attempts.last()) {
        let took_ms = at_ms.saturating_sub(attempt.started_at_ms);
        *worked_ms.entry(attempt.worker.clone()).or_default() += took_ms;
    }
}

/// The time that a task took, over all attempts for the same build as the attempt with this token. Attempts
/// for other builds are not included.
fn took(attempts: &[Attempt], token: u64, until_ms: u64) -> Option<(BuildId, MachineTime)> {
    let last = attempts.iter().find(|attempt| attempt.token == token)?;
    let of_build = attempts.iter().filter(|attempt| attempt.build == last.build);
    let spans = of_build.filter_map(|attempt| {
        let until = match attempt.token == token {
            true => until_ms,
            false => attempt.failed_at_ms?,
        };
        Some((attempt.started_at_ms, until))
    });
    let spans = spans.collect();
    Some((last.build.clone(), MachineTime { spans }))
}

fn refused(reason: String) -> Effect {
    Effect::Refused { reason }
}
