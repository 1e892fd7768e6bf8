//! The replicated state machine.

mod account;
mod answers;
mod builds;
mod check;
mod fleet;
mod jobs;
mod maintenance;
mod record;
mod sharing;

pub use account::{Account, Reading};
pub use answers::plan_of;
pub use fleet::{Fleet, Machine, RentedPool};
pub use record::{Attempt, TaskRecord, TaskState};
pub use sharing::Sharing;

use super::{Command, Decision, Effect, Ending, FIRST_FORMAT, Logged, Record};
use imgcalc_planning::any_build::AnyBuild;
use imgcalc_planning::build::{Build, BuildId};
use imgcalc_planning::plan::{Ended, Results};
use imgcalc_planning::search::MachineTime;
use imgcalc_planning::stored::StoredAnswer;
use imgcalc_shared::task::{Failure, Outcome, Task, TaskId, Versions};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// The state after all commands in the log so far.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct State {
    /// See [`State::format`]; `None` is the first format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    format: Option<u32>,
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
    #[serde(default, skip_serializing_if = "Fleet::is_unused")]
    fleet: Fleet,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BuildState {
    pub build: AnyBuild,
    pub phase: BuildPhase,
    /// Time of the first submission, in milliseconds since 1970.
    pub submitted_at_ms: u64,
    /// That of the latest one, if there were several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resubmitted_at_ms: Option<u64>,
    /// Builds with higher priority get workers first.
    pub priority: i32,
    /// See [`State::account`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    account: Option<Account>,
    /// `None` for a job, and for a search from before version 0.7.0 until it is migrated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answer: Option<StoredAnswer>,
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

impl BuildPhase {
    /// Why the build has ended without a result.
    pub fn reason(&self) -> Option<&str> {
        let BuildPhase::Ended { ending, .. } = self else {
            return None;
        };
        match ending {
            Ending::Done => None,
            Ending::Refused(reason) | Ending::Failed(reason) | Ending::Stopped(reason) => Some(reason),
        }
    }

    /// Whether a job has spent its budget.
    pub fn is_stopped(&self) -> bool {
        matches!(
            self,
            BuildPhase::Ended {
                ending: Ending::Stopped(_),
                ..
            }
        )
    }
}

impl Results for State {
    fn ended(&self, task: &TaskId) -> Option<&Ended> {
        let record = self.tasks.get(task)?;
        record.ended().or(record.lost.as_deref())
    }

    fn is_lost(&self, task: &TaskId) -> bool {
        self.tasks.get(task).is_some_and(|record| record.lost.is_some())
    }
}

impl State {
    /// The format in which its commands and snapshots are written.
    pub fn format(&self) -> u32 {
        self.format.unwrap_or(FIRST_FORMAT)
    }

    /// How long each worker has spent on tasks, in ms, including tasks that were removed. An attempt counts when it ends.
    pub fn worked_ms(&self) -> &BTreeMap<String, u64> {
        &self.worked_ms
    }

    /// When an attempt last started or ended or was known to run, in milliseconds since 1970; 0 if there was none.
    pub fn last_ms(&self) -> u64 {
        let last = |record: &Arc<TaskRecord>| {
            let took = record.ended().and_then(|ended| ended.took.as_ref());
            let spans = took.into_iter().flat_map(|(_, took)| &took.spans);
            let attempts = record.attempts.iter();
            let attempts = attempts.map(|attempt| attempt.failed_at_ms.unwrap_or(attempt.started_at_ms));
            spans.map(|(_, until)| *until).chain(attempts).max()
        };
        let readings = self
            .builds
            .values()
            .filter_map(|state| Some(state.account?.reading.at_ms));
        self.tasks
            .values()
            .filter_map(last)
            .chain(readings)
            .max()
            .unwrap_or(0)
    }

    pub fn builds(&self) -> &BTreeMap<BuildId, BuildState> {
        &self.builds
    }

    /// A build, if it is a search.
    pub fn search(&self, id: &BuildId) -> Option<&Build> {
        self.builds.get(id)?.build.search()
    }

    pub fn searches(&self) -> impl Iterator<Item = (&BuildId, &Build)> {
        self.builds
            .iter()
            .filter_map(|(id, state)| Some((id, state.build.search()?)))
    }

    /// Order of the last task that has ended.
    pub fn last_order(&self) -> u64 {
        self.ended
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

    /// Decides on a command as this release does, and replays it.
    pub fn apply(&mut self, command: &Command) -> Vec<Effect> {
        match self.decide(command.clone(), Versions::current()) {
            Ok(logged) => self.replay(&logged),
            Err(reason) => vec![refused(reason)],
        }
    }

    /// Applies one command of the log. The same commands in the same order give the same state and effects on every
    /// peer, whichever release it runs.
    pub fn replay(&mut self, logged: &Logged) -> Vec<Effect> {
        let Logged { command, decision } = logged;
        let decision = decision.clone().unwrap_or_else(|| self.implied(command));
        let effect = match (command, decision) {
            (
                Command::Submit {
                    build,
                    priority,
                    tokens_after,
                    at_ms,
                },
                Decision::Submit { build: id },
            ) => {
                self.start_tokens(*tokens_after);
                self.submit(id, build, *priority, *at_ms)
            }
            (
                Command::SubmitJob {
                    job,
                    priority,
                    tokens_after,
                    at_ms,
                },
                Decision::SubmitJob { build, joins },
            ) => {
                self.start_tokens(*tokens_after);
                self.submit_job(build, job, joins, *priority, *at_ms)
            }
            (
                Command::Submit {
                    build,
                    priority,
                    at_ms,
                    ..
                },
                Decision::Resubmit { build: id, confirm },
            ) => {
                let effect = self.submit(id.clone(), build, *priority, *at_ms);
                self.renew(&id, confirm, *at_ms);
                effect
            }
            (
                Command::Direct {
                    build,
                    wanted,
                    priority,
                    ..
                },
                _,
            ) => self.direct(build, *wanted, *priority),
            (Command::Amend { build, amendment, .. }, Decision::Amend { known }) => {
                self.amend(build, amendment, known)
            }
            (Command::Retry { tasks, builds, .. }, _) => {
                let mut effects: Vec<Effect> = tasks.iter().map(|task| self.retry(*task)).collect();
                let is_retried = |effect: &Effect| matches!(effect, Effect::Retried { .. });
                if tasks.is_empty() || effects.iter().any(is_retried) {
                    effects.extend(self.reopen(builds));
                    for id in builds {
                        self.await_answer(id);
                        self.break_seal(id);
                    }
                }
                return effects;
            }
            (
                Command::Finish {
                    build,
                    ending,
                    tasks,
                    at_ms,
                },
                _,
            ) => self.finish(build, ending, *tasks, *at_ms),
            (Command::Seal { build, answer }, _) => self.seal(build, answer),
            (Command::Remove { builds, tasks, at_ms }, _) => self.remove(builds, tasks, *at_ms),
            (Command::Adopt { records, .. }, Decision::Adopt { tasks }) => {
                let adopt = |(id, record)| self.adopt(id, record);
                return tasks.into_iter().zip(records).map(adopt).collect();
            }
            (
                Command::Lease {
                    task,
                    build,
                    worker,
                    process,
                    machine,
                    sequence,
                    lenders,
                    beside,
                    at_ms,
                },
                Decision::Lease { task: id, token },
            ) => {
                let attempt = Attempt {
                    token,
                    worker: worker.clone(),
                    process: *process,
                    machine: machine.clone(),
                    build: build.clone(),
                    sequence: *sequence,
                    lenders: lenders.clone(),
                    sharing: Sharing::new(beside, *at_ms),
                    started_at_ms: *at_ms,
                    failure: None,
                    failed_at_ms: None,
                };
                self.lease(id, task, attempt)
            }
            (
                Command::Complete {
                    task,
                    token,
                    outcome,
                    at_ms,
                },
                _,
            ) => self.complete(*task, *token, outcome, *at_ms),
            (
                Command::Fail {
                    task,
                    token,
                    failure,
                    at_ms,
                },
                Decision::Fail { quarantines },
            ) => self.fail(*task, *token, failure, quarantines, *at_ms),
            (Command::Meter { build, reading }, _) => self.meter(build, *reading),
            (Command::Rent { fleet }, _) => self.rent(fleet),
            (Command::Upgrade { format }, _) => self.upgrade(*format),
            (Command::Raise { build, raise }, _) => self.raise(build, raise),
            (Command::Redo { build, tasks }, _) => self.redo(build, tasks),
            (Command::Relocate { from, to }, _) => self.relocate(from, to),
            (Command::Fork { tokens_after }, _) => self.fork(*tokens_after),
            (Command::Restore { part }, _) => self.restore(part),
            (
                Command::Submit { .. }
                | Command::SubmitJob { .. }
                | Command::Amend { .. }
                | Command::Adopt { .. }
                | Command::Lease { .. }
                | Command::Fail { .. },
                other,
            ) => refused(format!("the decision {other:?} belongs to another command")),
        };
        vec![effect]
    }

    fn start_tokens(&mut self, tokens_after: u64) {
        if self.token == 0 {
            self.tokens_after = tokens_after;
            self.token = tokens_after;
        }
    }

    fn is_done(&self, task: &TaskId) -> bool {
        self.tasks.get(task).is_some_and(|record| record.is_done())
    }

    fn retry(&mut self, id: TaskId) -> Effect {
        match self.tasks.get_mut(&id).map(Arc::make_mut) {
            Some(record) if record.is_quarantined() => {
                record.state = TaskState::Open;
                record.forgiven = record.attempts.len();
                self.break_seals_on(&id);
                Effect::Retried { task: id }
            }
            Some(record) => refused(format!("{} is not abandoned", record.task)),
            None => refused(format!("task {id} was never leased")),
        }
    }

    fn adopt(&mut self, id: TaskId, recorded: &Record) -> Effect {
        let Record { task, outcome } = recorded;
        if self.is_done(&id) {
            return Effect::AlreadyCommitted { task: id };
        }
        if self.tasks.get(&id).is_some_and(|record| record.lease().is_some()) {
            return refused(format!("{task} is being measured"));
        }
        self.tasks
            .entry(id)
            .or_insert_with(|| Arc::new(TaskRecord::new(task)));
        self.end(id, None, Some(outcome));
        self.break_seals_on(&id);
        Effect::Committed { task: id }
    }

    fn lease(&mut self, id: TaskId, task: &Task, attempt: Attempt) -> Effect {
        if self.is_done(&id) {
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
            return refused(format!("{task} is leased or abandoned"));
        }
        let (token, at_ms) = (attempt.token, attempt.started_at_ms);
        self.token = token;
        record.state = TaskState::Leased;
        record.attempts.push(attempt);
        self.tell_neighbours(&id, at_ms, |beside| beside.push(id));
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
        let Some(at) = record.attempts.iter().position(|attempt| attempt.token == token) else {
            return refused(format!("no attempt at {} has token {token}", record.task));
        };
        // A repeated message must not bring back the result that is being replaced.
        if record.lost.is_some() && at < record.forgiven {
            return Effect::AlreadyCommitted { task: id };
        }
        record.committed = Some(token);
        let changes_answers = record.is_quarantined()
            || record
                .lost
                .as_ref()
                .is_some_and(|lost| !has_same_objects(lost, outcome));
        let attempt = record.attempts[at].clone();
        self.charge(&id, at_ms);
        self.charge_late(&attempt, at_ms);
        if changes_answers {
            self.break_seals_on(&id);
        }
        if let Some(record) = self.tasks.get_mut(&id).map(Arc::make_mut)
            && let Some(mut ended) = record.lost.take()
        {
            // It keeps its order and its time, because searches have based their decisions on them.
            ended.outcome = Some(outcome.clone());
            record.state = TaskState::Ended(ended);
            return Effect::Committed { task: id };
        }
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

    fn fail(&mut self, id: TaskId, token: u64, failure: &Failure, quarantines: bool, at_ms: u64) -> Effect {
        if self.tasks.get(&id).and_then(|record| record.lease()) == Some(token) {
            self.charge(&id, at_ms);
        }
        let record = self.tasks.get_mut(&id).map(Arc::make_mut);
        let Some(record) = record.filter(|record| record.lease() == Some(token)) else {
            return refused(format!("token {token} does not hold task {id}"));
        };
        if let Some(attempt) = record.attempts.last_mut() {
            attempt.failure = Some(failure.clone());
            attempt.failed_at_ms = Some(at_ms);
        }
        record.state = TaskState::Open;
        if quarantines {
            match record.lost.take() {
                // The result still counts, although its objects cannot be made again.
                Some(ended) => record.state = TaskState::Ended(ended),
                None => self.end(id, Some((token, at_ms)), None),
            }
            return Effect::Quarantined { task: id };
        }
        Effect::Reopened { task: id, token }
    }
}

/// The time that a task took, over all attempts for the same build as the attempt with this token. Attempts
/// for other builds are not included.
fn took(attempts: &[Attempt], token: u64, until_ms: u64) -> Option<(BuildId, MachineTime)> {
    let last = attempts.iter().find(|attempt| attempt.token == token)?;
    let of_build = attempts.iter().filter(|attempt| attempt.build == last.build);
    let (mut lent_ms, mut shared_ms) = (0, 0);
    let spans = of_build.filter_map(|attempt| {
        let until = match attempt.token == token {
            true => until_ms,
            false => attempt.failed_at_ms?,
        };
        lent_ms += attempt.lenders.len() as u64 * until.saturating_sub(attempt.started_at_ms);
        shared_ms += attempt.shared_ms(until);
        Some((attempt.started_at_ms, until))
    });
    let spans = spans.collect();
    Some((
        last.build.clone(),
        MachineTime {
            spans,
            lent_ms,
            shared_ms,
        },
    ))
}

/// Whether a repeated task has written the same bytes as before.
fn has_same_objects(lost: &Ended, outcome: &Outcome) -> bool {
    let digests =
        |outcome: &Outcome| Vec::from_iter(outcome.objects().into_iter().map(|(_, object)| object.digest));
    lost.outcome.as_ref().map(digests) == Some(digests(outcome))
}

fn refused(reason: String) -> Effect {
    Effect::Refused { reason }
}
