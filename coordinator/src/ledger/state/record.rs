//! What the ledger knows about one task.

use super::Sharing;
use imgcalc_planning::build::BuildId;
use imgcalc_planning::plan::Ended;
use imgcalc_shared::task::{Failure, FailureClass, Task};
use serde::{Deserialize, Serialize};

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
    /// The result whose objects are gone, while the task runs again to replace it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost: Option<Box<Ended>>,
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
    /// The workers whose GPUs it uses too. Their time counts as its own does.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lenders: Vec<String>,
    /// `None` unless other attempts have run beside it on its GPU.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sharing: Option<Sharing>,
    /// Milliseconds since 1970.
    pub started_at_ms: u64,
    pub failure: Option<Failure>,
    /// Milliseconds since 1970.
    pub failed_at_ms: Option<u64>,
}

impl TaskRecord {
    pub(super) fn new(task: &Task) -> TaskRecord {
        TaskRecord {
            task: task.clone(),
            state: TaskState::Open,
            attempts: Vec::new(),
            forgiven: 0,
            committed: None,
            lost: None,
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
