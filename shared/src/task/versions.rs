//! The version of each kind of task. It is part of a task's id, so the results of different versions are never confused.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::OnceLock;

/// The versions that this release runs. Raise one whenever a change to the code of that kind changes its outcomes.
const CURRENT: [(&str, u32); 9] = [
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

static RUNNING: OnceLock<Versions> = OnceLock::new();

/// A version for each kind of task, by [`super::Task::kind_name`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Versions(pub BTreeMap<String, u32>);

impl Versions {
    /// The versions that this program runs.
    pub fn current() -> &'static Versions {
        RUNNING.get_or_init(|| Versions::from_table(&CURRENT))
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
        let raised = RUNNING.set(Versions::from_table(&CURRENT).raised(kind));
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

    /// The same versions, with the next one for this kind.
    pub fn raised(mut self, kind: &str) -> Versions {
        self.0.insert(kind.into(), self.of(kind) + 1);
        self
    }

    fn from_table(table: &[(&str, u32)]) -> Versions {
        let owned = table.iter().map(|(kind, version)| (kind.to_string(), *version));
        Versions(owned.collect())
    }
}
