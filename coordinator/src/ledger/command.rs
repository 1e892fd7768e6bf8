//! The commands of the ledger. The state machine has no clock, so the leader puts the time into each command.

use super::{Fleet, Reading, State};
use imgcalc_planning::build::{Amendment, Build, BuildId};
use imgcalc_planning::job::Job;
use imgcalc_planning::stored::StoredAnswer;
use imgcalc_planning::versions::Raise;
use imgcalc_shared::task::{Failure, Outcome, Task, TaskId};
use serde::{Deserialize, Serialize};

/// A change to the ledger. Every `at_ms` is in milliseconds since 1970.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "command", rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    /// Submits a build. A paused or cancelled build resumes when it is submitted again.
    Submit {
        build: Box<Build>,
        /// Builds with higher priority get workers first.
        priority: i32,
        /// A random number. Fencing tokens start after the one that came with the ledger's first build.
        tokens_after: u64,
        at_ms: u64,
    },
    /// Submits a prediction or a conversion. It joins the present run of its build, or replaces that run and its tasks.
    SubmitJob {
        job: Box<Job>,
        /// `None` is 0 for a new run, and keeps the priority of a joined one.
        priority: Option<i32>,
        /// As in [`Command::Submit`].
        tokens_after: u64,
        at_ms: u64,
    },
    /// Changes the phase or the priority of a build that has not ended.
    Direct {
        build: BuildId,
        /// `None` keeps the phase.
        wanted: Option<Wanted>,
        /// `None` keeps the priority.
        priority: Option<i32>,
        at_ms: u64,
    },
    /// Extends a build beyond its spec, for example with a larger budget. A build that has ended runs again.
    Amend {
        build: BuildId,
        amendment: Box<Amendment>,
        at_ms: u64,
    },
    /// Gives quarantined tasks a new failure budget, and lets builds that have ended run again.
    Retry {
        tasks: Vec<TaskId>,
        /// Builds that ended without results for these tasks. If `tasks` is empty: builds whose plans have grown since they
        /// ended.
        builds: Vec<BuildId>,
        at_ms: u64,
    },
    /// Stores the answer of a search, or its best net so far.
    Seal { build: BuildId, answer: StoredAnswer },
    /// Ends a build that has nothing left to do.
    Finish {
        build: BuildId,
        ending: Ending,
        /// Number of its tasks, done or quarantined.
        tasks: usize,
        at_ms: u64,
    },
    /// Removes builds that are not running, and the results of tasks that no other build uses. The leader lists these tasks,
    /// because only a plan shows what a build uses.
    Remove {
        builds: Vec<BuildId>,
        tasks: Vec<TaskId>,
        at_ms: u64,
    },
    /// Imports results that were recorded elsewhere.
    Adopt { records: Vec<Record>, at_ms: u64 },
    /// Leases a task to a worker.
    Lease {
        task: Box<Task>,
        /// The build for which the task is leased; other builds may want it too.
        build: BuildId,
        worker: String,
        /// Distinguishes processes that used the worker's name.
        process: u32,
        machine: String,
        /// Number of the worker's request that this lease answers.
        sequence: u64,
        /// The workers whose GPUs it uses too.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        lenders: Vec<String>,
        /// The running tasks with which it shares the worker's GPU.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        beside: Vec<TaskId>,
        at_ms: u64,
    },
    /// Commits the result of an attempt.
    Complete {
        task: TaskId,
        /// Fencing token of the attempt.
        token: u64,
        outcome: Box<Outcome>,
        at_ms: u64,
    },
    /// Ends an attempt without a result. The worker reported the failure, or the leader declared the worker lost.
    Fail {
        task: TaskId,
        /// Fencing token of the attempt.
        token: u64,
        failure: Failure,
        at_ms: u64,
    },
    /// Records what a build has cost so far.
    Meter { build: BuildId, reading: Reading },
    /// Records the machines of pools, and how far the readings cover them.
    Rent { fleet: Fleet },
    /// Moves the ledger to a later format, which every peer can read.
    Upgrade { format: u32 },
    /// Moves a build to a later version of one kind of task.
    Raise { build: BuildId, raise: Raise },
    /// Lets tasks run again because the objects of their results are gone. A build that has ended runs again.
    Redo { build: BuildId, tasks: Vec<TaskId> },
    /// Gives a new base to the builds that use the base `from`.
    Relocate { from: String, to: String },
    /// Makes a copy a ledger of its own: its attempts get tokens, and therefore keys, that the original never uses.
    Fork { tokens_after: u64 },
    /// Adds the builds and tasks of a part of a backup.
    Restore { part: Box<State> },
}

impl Command {
    /// Whether coordinators of the previous release cannot read it.
    pub fn is_new(&self) -> bool {
        match self {
            Command::Submit { build, .. } => build.is_new(),
            Command::Adopt { records, .. } => records.iter().any(|record| record.task.is_new()),
            Command::Lease { beside, .. } => !beside.is_empty(),
            Command::Seal { .. } => true,
            Command::Restore { part } => part.builds().values().any(|state| state.answer.is_some()),
            _ => false,
        }
    }
}

/// The phase that a user requests for a build that has not ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Wanted {
    /// Run, or resume.
    Run,
    /// Stop the running tasks; they resume from their last checkpoint.
    Pause,
    /// Stop the running tasks. The build can still be submitted or resumed again.
    Cancel,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    /// Every task that could be done is done.
    Done,
    /// The build is impossible; the reason names the field of the spec.
    Refused(String),
    /// A prediction or a conversion has no result, for this reason.
    Failed(String),
    /// A prediction or a conversion has spent its budget. A larger one continues it.
    Stopped(String),
}

/// A result that was recorded elsewhere, with its task.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Record {
    pub task: Task,
    pub outcome: Outcome,
}
