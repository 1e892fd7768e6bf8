//! A registered worker, as the leader describes it to scalers and users.

use imgcalc_shared::attempt::Reads;
use imgcalc_shared::task::{TaskId, Versions};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct WorkerView {
    pub name: String,
    /// Random number that changes when the worker restarts.
    pub process: u32,
    pub machine: String,
    /// Hardware class; `None` until the worker has registered with a new leader.
    pub hardware: Option<String>,
    /// The only base that it works on; `None` means any.
    pub base: Option<String>,
    /// Description of the task that it holds; `None` if it is idle.
    pub task: Option<String>,
    /// Whether its reports on that task are overdue, so that it may be dead. Only an overview says so.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_silent: bool,
    /// Whether it must shut down.
    pub draining: bool,
    /// What its attempts have read since it registered with this leader.
    pub reads: Reads,
    /// Problems that prevent it from getting some or all tasks.
    pub troubles: Vec<Trouble>,
    /// The version that it runs of each kind of task; `None` until it has registered with a new leader.
    #[serde(default)]
    pub versions: Option<Versions>,
    /// Which tasks of running builds it cannot run, and why.
    #[serde(default)]
    pub left_out: Vec<String>,
}

/// Something that is wrong with a worker or its machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trouble {
    pub scope: Scope,
    /// Limits the scope to tasks with a model. Earlier scalers and clients could not read another [`Scope`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_models: bool,
    /// The last failure, or why the machine gets no work.
    pub what: String,
    /// Time when this trouble began, in milliseconds since 1970.
    pub since_ms: u64,
    /// The worker gets none of these tasks before this time, in milliseconds since 1970.
    pub until_ms: u64,
}

/// The tasks that a [`Trouble`] concerns.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scope {
    All,
    /// Tasks whose data is in the base with this URL.
    Base(String),
    Task(TaskId),
}

impl WorkerView {
    /// A worker without a task, for tests.
    pub fn idle(name: &str) -> WorkerView {
        WorkerView {
            name: name.into(),
            process: 1,
            machine: "h".into(),
            hardware: None,
            base: None,
            task: None,
            is_silent: false,
            draining: false,
            reads: Default::default(),
            troubles: Vec::new(),
            versions: None,
            left_out: Vec::new(),
        }
    }

    /// Whether it can get any task at this time despite its troubles. If bases are given, only their tasks are considered.
    pub fn can_work(&self, bases: &[&str], now_ms: u64) -> bool {
        let mut troubles = self.troubles.iter();
        let is_kept_from = |base: &&str| {
            let mut troubles = self.troubles.iter();
            troubles.any(|trouble| trouble.keeps_from_base(base, now_ms))
        };
        match bases {
            [] => !troubles.any(|trouble| trouble.keeps_from_all(now_ms)),
            bases => !bases.iter().all(is_kept_from),
        }
    }
}

impl Trouble {
    /// Whether the worker gets no tasks at all at this time.
    pub fn keeps_from_all(&self, now_ms: u64) -> bool {
        self.scope == Scope::All && !self.only_models && now_ms < self.until_ms
    }

    /// Whether the worker cannot be counted on for this base's tasks at this time.
    pub fn keeps_from_base(&self, base: &str, now_ms: u64) -> bool {
        let concerns = match &self.scope {
            Scope::All => true,
            Scope::Base(url) => url == base,
            Scope::Task(_) => false,
        };
        concerns && now_ms < self.until_ms
    }

    /// Whether it concerns a task whose data is in this base.
    pub fn concerns(&self, task: &TaskId, base: &str, has_model: bool) -> bool {
        match &self.scope {
            Scope::All => has_model || !self.only_models,
            Scope::Base(url) => url == base,
            Scope::Task(id) => id == task,
        }
    }
}
