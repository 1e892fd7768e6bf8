//! The effects of a command.

use imgcalc_planning::build::BuildId;
use imgcalc_shared::task::TaskId;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The build is in the ledger and is running, unless it is already done.
    Submitted {
        build: BuildId,
        /// Whether it was in the ledger before.
        known: bool,
    },
    /// The phase or the priority of the build is as requested.
    Directed {
        build: BuildId,
    },
    /// The amendment is part of the build.
    Amended {
        build: BuildId,
        /// Whether the build already covered the amendment, so that nothing changed.
        known: bool,
    },
    /// The task has a new failure budget and can be leased again.
    Retried {
        task: TaskId,
    },
    Finished {
        build: BuildId,
    },
    /// The builds and these tasks are no longer in the ledger.
    Removed {
        builds: Vec<BuildId>,
        tasks: Vec<TaskId>,
    },
    /// The task is leased under this token.
    Leased {
        task: TaskId,
        token: u64,
    },
    /// The result is in the ledger.
    Committed {
        task: TaskId,
    },
    /// The task already had a result, which is kept.
    AlreadyCommitted {
        task: TaskId,
    },
    /// The attempt failed and the task can be leased again.
    Reopened {
        task: TaskId,
        /// Fencing token of the failed attempt.
        token: u64,
    },
    /// The task used up a failure budget and gets no more attempts.
    Quarantined {
        task: TaskId,
    },
    /// The answer of a search is stored.
    Sealed,
    /// The account of a build has a new reading.
    Metered,
    /// The ledger has changed in a way that may concern any build.
    Changed,
    /// The command is invalid and changed nothing.
    Refused {
        reason: String,
    },
}
