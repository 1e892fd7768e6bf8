//! What the leader decides about a command before it enters the log: whether it is valid, ids and tokens, and whether a
//! task is given up. These rules may change from one release to the next, so replay never applies them.
//!
//! Entries in the first format hold no decisions. [`State::implied`] supplies them, by rules that never change.

use super::{Command, Record, State, TaskRecord};
use imgcalc_planning::build::BuildId;
use imgcalc_planning::confirm::Confirm;
use imgcalc_planning::job::TaskRole;
use imgcalc_planning::plan::Results;
use imgcalc_shared::task::{FailureClass, TaskId, Versions};
use serde::{Deserialize, Serialize};

/// The highest format of the ledger that this release reads. It is the version of log entries, snapshots and backups.
/// A group uses a format once all of its peers read it.
pub const FORMAT: u32 = 8;
/// The format of the previous release. Every peer of a group must read it.
pub const PREVIOUS_FORMAT: u32 = 7;
/// The format of a new ledger, until its first [`Command::Upgrade`].
pub const FIRST_FORMAT: u32 = 1;

/// A command as the log holds it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Logged {
    pub command: Command,
    /// `None` in the first format.
    pub decision: Option<Decision>,
}

/// See the module documentation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Decision {
    /// The command itself says everything.
    Plain,
    Submit {
        build: BuildId,
    },
    /// A known build is asked for again. It gets `confirm` if another confirmation has replaced that of its spec.
    Resubmit {
        build: BuildId,
        confirm: Option<Box<Confirm>>,
    },
    /// `joins` says whether the present run continues.
    SubmitJob {
        build: BuildId,
        joins: bool,
    },
    /// `known` says whether the build already covers the amendment.
    Amend {
        known: bool,
    },
    /// The id of each record.
    Adopt {
        tasks: Vec<TaskId>,
    },
    Lease {
        task: TaskId,
        token: u64,
    },
    Fail {
        quarantines: bool,
    },
}

/// Number of failures of a class after which a task is quarantined; `None` means no limit.
///
/// Pre-emption and problems with a worker's machine or its access to the base are never the task's
/// fault. A lost worker seldom is, but a task that kills every runner must be stopped at some point. A numeric
/// failure is deterministic, so a second attempt would fail the same way.
///
/// Entries in the first format imply these numbers. Other budgets must apply to later formats only.
fn budget(class: FailureClass) -> Option<usize> {
    match class {
        FailureClass::Preempted | FailureClass::Storage | FailureClass::Machine => None,
        FailureClass::WorkerLost => Some(20),
        FailureClass::Numeric => Some(1),
        FailureClass::OutOfMemory | FailureClass::BadData | FailureClass::Application => Some(3),
    }
}

/// The same for the task of a job. The leader decides when a job gives up on places that no worker reaches.
fn job_budget(role: TaskRole, class: FailureClass) -> Option<usize> {
    match (role, class) {
        (_, FailureClass::BadData | FailureClass::Application | FailureClass::Numeric) => Some(1),
        (TaskRole::Answering, FailureClass::WorkerLost | FailureClass::OutOfMemory) => Some(300),
        (TaskRole::Optional, FailureClass::WorkerLost) => Some(6),
        (TaskRole::Optional, FailureClass::Storage | FailureClass::Machine) => Some(3),
        _ => budget(class),
    }
}

/// Whether a failure of the running attempt uses up the budget of its class. Data counts as damaged once two workers
/// report it; a single worker may just have a bad copy.
fn spends_budget(record: &TaskRecord, class: FailureClass) -> bool {
    let mut workers = record.workers_failed(class);
    workers.extend(record.attempts.last().map(|attempt| attempt.worker.as_str()));
    let confirmed = class == FailureClass::BadData && workers.iter().any(|worker| *worker != workers[0]);
    let budget = TaskRole::of(&record.task).map_or(budget(class), |role| job_budget(role, class));
    confirmed || budget.is_some_and(|budget| workers.len() >= budget)
}

impl State {
    /// Decides on a command, or says why it is refused. Adopted results get `versions`.
    pub fn decide(&self, command: Command, versions: &Versions) -> Result<Logged, String> {
        if let Some(why) = self.objection(&command) {
            return Err(why);
        }
        let decision = self
            .resubmission(&command)
            .or_else(|| Some(self.derive(&command, versions)));
        Ok(Logged { command, decision })
    }

    /// The decision on a command in the first format. Only valid commands were logged, so nothing is checked.
    pub(super) fn implied(&self, command: &Command) -> Decision {
        self.derive(command, &Versions::unstated())
    }

    fn resubmission(&self, command: &Command) -> Option<Decision> {
        let Command::Submit { build: fresh, .. } = command else {
            return None;
        };
        let id = fresh.id();
        let stored = self.search(&id)?;
        Some(Decision::Resubmit {
            build: id,
            confirm: stored.confirmation_again(fresh).map(Box::new),
        })
    }

    fn derive(&self, command: &Command, versions: &Versions) -> Decision {
        match command {
            Command::Submit { build, .. } => Decision::Submit { build: build.id() },
            Command::SubmitJob { job, .. } => Decision::SubmitJob {
                build: job.id(),
                joins: self.joins(job),
            },
            Command::Amend { build, amendment, .. } => {
                let state = self.builds().get(build);
                let known = state.is_some_and(|state| state.build.covers(amendment));
                Decision::Amend { known }
            }
            Command::Adopt { records, .. } => {
                let id = |Record { task, .. }: &Record| task.id_at(versions.of(task.kind_name()));
                let tasks = records.iter().map(id).collect();
                Decision::Adopt { tasks }
            }
            Command::Lease { task, build, .. } => Decision::Lease {
                task: match self.builds().get(build) {
                    Some(state) => self.id_of(task, state.build.versions()),
                    None => task.id_at(versions.of(task.kind_name())),
                },
                token: self.tokens().end() + 1,
            },
            Command::Fail { task, failure, .. } => {
                let record = self.tasks().get(task);
                let quarantines = record.is_some_and(|record| spends_budget(record, failure.class));
                Decision::Fail { quarantines }
            }
            Command::Direct { .. }
            | Command::Retry { .. }
            | Command::Seal { .. }
            | Command::Finish { .. }
            | Command::Remove { .. }
            | Command::Complete { .. }
            | Command::Meter { .. }
            | Command::Rent { .. }
            | Command::Upgrade { .. }
            | Command::Raise { .. }
            | Command::Redo { .. }
            | Command::Relocate { .. }
            | Command::Fork { .. }
            | Command::Restore { .. } => Decision::Plain,
        }
    }

    /// Why this release does not accept a command. Replay refuses those that do not fit the state.
    fn objection(&self, command: &Command) -> Option<String> {
        match command {
            _ if command.is_new() && self.format() < FORMAT => Some(
                "not every coordinator of the group can read this request yet; upgrade or remove the older ones, which \
                 `imgcalc peers list` shows"
                    .into(),
            ),
            Command::Amend { amendment, .. } if amendment.is_obsolete() => {
                Some("this request is from an imgcalc that is older than version 0.5.0; upgrade it".into())
            }
            Command::Amend { build, amendment, .. } => self.builds().get(build)?.build.unfit(amendment),
            Command::SubmitJob { job, .. } => self.conflict(job),
            Command::Redo { build, .. } => Some(self.job(build)?.not_a_search()),
            Command::Adopt { records, .. } => records.iter().find_map(|Record { task, outcome }| {
                if !task.is_profile() {
                    return Some(format!("{task} is not a profile; only recorded profiles are adopted"));
                }
                (!task.accepts(outcome)).then(|| format!("the recorded result of {task} does not match the task"))
            }),
            Command::Complete { task, outcome, .. } => {
                let record = self.tasks().get(task).filter(|record| !record.is_done())?;
                // The later steps of a job follow from the results so far, which therefore must not change.
                if record.is_quarantined() && TaskRole::of(&record.task).is_some() {
                    return Some(format!("{} was abandoned", record.task));
                }
                (!record.task.accepts(outcome)).then(|| format!("the result does not match {}", record.task))
            }
            _ => None,
        }
    }
}
