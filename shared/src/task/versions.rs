//! The version of each kind of task. It is part of a task's id, so the results of different versions are never confused.

use super::Task;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::OnceLock;

/// The versions that this release runs. Raise one whenever a change to the code of that kind changes its outcomes.
const CURRENT: [(&str, u32); 18] = [
    ("columns", 1),
    ("conversion", 1),
    ("embed", 1),
    ("evaluate", 1),
    ("model", 1),
    ("prediction", 1),
    ("profile_access", 2),
    ("profile_alternating", 1),
    ("score", 1),
    ("sizes", 1),
    ("table", 1),
    ("teach", 1),
    ("profile_execute", 2),
    ("profile_files", 3),
    ("profile_training", 2),
    ("proxies", 2),
    ("supernet", 2),
    ("train", 2),
];

/// The versions of builds and workers that state none. Stored ids depend on this table, so it never changes.
const UNSTATED: [(&str, u32); 9] = [
    ("columns", 1),
    ("embed", 1),
    ("profile_access", 2),
    ("profile_execute", 2),
    ("profile_files", 3),
    ("profile_training", 2),
    ("proxies", 2),
    ("supernet", 2),
    ("train", 2),
];

/// What workers list among their kinds of tasks to say which inputs they read: those of the previous release, and [new](Task::is_new) ones.
const MARKS: [&str; 2] = ["inputs_7", "inputs_8"];

static RUNNING: OnceLock<Versions> = OnceLock::new();

/// A version for each kind of task, by [`super::Task::kind_name`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Versions(pub BTreeMap<String, u32>);

impl Versions {
    /// The versions that this program runs.
    pub fn current() -> &'static Versions {
        RUNNING.get_or_init(Versions::of_this_release)
    }

    /// The versions of a build or a worker that states none.
    pub fn unstated() -> Versions {
        Versions::from_table(&UNSTATED)
    }

    /// Makes this program behave like a later release that has raised the version of one kind. Only tests use it.
    ///
    /// # Panics
    /// If the program has already used its versions.
    #[cfg(debug_assertions)]
    pub fn pretend_raised(kind: &str) {
        let raised = RUNNING.set(Versions::of_this_release().raised(kind));
        raised.expect("the versions have not been used yet");
    }

    /// The version of a kind. A kind that did not exist when these versions were recorded starts at 1.
    pub fn of(&self, kind: &str) -> u32 {
        self.0.get(kind).copied().unwrap_or(1)
    }

    /// Whether a worker with these versions can run this version of a kind.
    pub fn runs(&self, kind: &str, version: u32) -> bool {
        self.0.get(kind) == Some(&version)
    }

    /// Whether a worker with these versions can read this task, and run it at this version.
    pub fn takes(&self, task: &Task, version: u32) -> bool {
        self.runs(task.kind_name(), version) && self.runs(MARKS[usize::from(task.is_new())], 1)
    }

    /// The same versions, without the newer kinds that are still at their first version. [`Versions::of`] implies those,
    /// and earlier coordinators can read a build only if it states no versions.
    pub fn shortest(mut self) -> Versions {
        let is_old = |kind: &str| UNSTATED.iter().any(|(old, _)| *old == kind);
        self.0.retain(|kind, version| *version > 1 || is_old(kind));
        self
    }

    /// The same versions, with the next one for this kind.
    pub fn raised(mut self, kind: &str) -> Versions {
        self.0.insert(kind.into(), self.of(kind) + 1);
        self
    }

    fn of_this_release() -> Versions {
        let mut versions = Versions::from_table(&CURRENT);
        versions.0.extend(MARKS.map(|mark| (mark.into(), 1)));
        versions
    }

    fn from_table(table: &[(&str, u32)]) -> Versions {
        let owned = table.iter().map(|(kind, version)| (kind.to_string(), *version));
        Versions(owned.collect())
    }
}
