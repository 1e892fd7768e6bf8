//! The versions of tasks that a build uses. They are stored with the build, so no release changes the ids of its tasks.
//!
//! When no worker runs a version any more, the leader raises it. Tasks that had ended by then keep their ids, and so
//! their results. All other tasks of that kind get the new version.

use imgcalc_shared::task::{Task, TaskId, Versions};
use serde::{Deserialize, Serialize};

/// See the module documentation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BuildVersions {
    /// The versions of tasks that have not ended.
    pub now: Versions,
    /// Oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub raises: Vec<Raise>,
}

/// A build's move to a later version of one kind of task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Raise {
    pub kind: String,
    pub from: u32,
    pub to: u32,
    /// Order of the last task that had ended before the raise.
    pub after: u64,
    /// Descriptions of the tasks that had begun. Their checkpoints are of no use to the later version.
    pub restarted: Vec<String>,
}

impl Default for BuildVersions {
    /// The versions of a build that states none.
    fn default() -> Self {
        BuildVersions::new(Versions::unstated())
    }
}

impl BuildVersions {
    pub fn new(now: Versions) -> BuildVersions {
        let (now, raises) = (now.shortest(), Vec::new());
        BuildVersions { now, raises }
    }

    pub fn is_unstated(&self) -> bool {
        *self == BuildVersions::default()
    }

    pub fn raise(&mut self, raise: Raise) {
        self.now.0.insert(raise.kind.clone(), raise.to);
        self.raises.push(raise);
    }

    /// The version of a task. `order` returns the position of a task among those that have ended.
    pub fn version(&self, task: &Task, order: impl Fn(&TaskId) -> Option<u64>) -> u32 {
        let kind = task.kind_name();
        let had_ended = |raise: &&Raise| {
            raise.kind == kind && order(&task.id_at(raise.from)).is_some_and(|order| order <= raise.after)
        };
        let earlier = self.raises.iter().find(had_ended);
        earlier.map_or_else(|| self.now.of(kind), |raise| raise.from)
    }
}

impl std::fmt::Display for Raise {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Raise { kind, from, to, .. } = self;
        write!(
            f,
            "no worker runs version {from} of `{kind}` tasks, so the rest use version {to}; all results are kept, and "
        )?;
        if self.restarted.is_empty() {
            return write!(f, "nothing is redone");
        }
        write!(
            f,
            "these start again, because version {to} cannot continue the work of version {from}: {}",
            self.restarted.join("; ")
        )
    }
}

/// The planner that a stored build or confirmation began with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Rules {
    V0_4,
    /// That of version 0.5.0 and later. Only the migration tells these apart.
    V0_5,
}
