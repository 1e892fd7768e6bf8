//! The input to a plan: how tasks ended.

use crate::build::BuildId;
use crate::search::MachineTime;
use crate::versions::BuildVersions;
use imgcalc_shared::task::{Outcome, Task, TaskId, Trained};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// How a task ended: with a result or with a permanent failure.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Ended {
    /// Increases with every task that ends. Searches read results in this order.
    pub order: u64,
    /// The build that the task ran for, and the time it took; `None` if the result was adopted from
    /// elsewhere.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub took: Option<(BuildId, MachineTime)>,
    /// The result; `None` if the task failed permanently.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<Outcome>,
}

/// Access to all tasks that have ended, in any build.
pub trait Results {
    /// How a task ended; `None` if it has not.
    fn ended(&self, task: &TaskId) -> Option<&Ended>;

    /// Whether the objects of a task's result are gone, so that it must run again. Its result counts until then.
    fn is_lost(&self, _task: &TaskId) -> bool {
        false
    }

    /// The version of a task in a build with these versions.
    fn version_of(&self, task: &Task, versions: &BuildVersions) -> u32 {
        versions.version(task, |id| Some(self.ended(id)?.order))
    }

    /// The id of a task in a build with these versions.
    fn id_of(&self, task: &Task, versions: &BuildVersions) -> TaskId {
        task.id_at(self.version_of(task, versions))
    }

    fn outcome(&self, task: &TaskId) -> Option<&Outcome> {
        self.ended(task)?.outcome.as_ref()
    }

    /// The result of a training; `None` for any other task.
    fn trained(&self, task: &TaskId) -> Option<&Trained> {
        self.outcome(task)?.trained()
    }
}

impl Results for BTreeMap<TaskId, Ended> {
    fn ended(&self, task: &TaskId) -> Option<&Ended> {
        self.get(task)
    }
}

impl Ended {
    /// The time it took, if it ran for this build. Results from other builds cost nothing.
    pub fn took_for(&self, build: &BuildId) -> Option<&MachineTime> {
        let (owner, took) = self.took.as_ref()?;
        (owner == build).then_some(took)
    }
}
