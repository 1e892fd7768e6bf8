//! The interface shared by all providers, which start, list and stop workers.

use crate::ClusterError;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// Workers that have ended stay listed for this long, unless the cluster has its own retention period.
pub(crate) const KEPT: Duration = Duration::from_secs(600);

/// Reads a number of seconds as milliseconds.
pub(crate) fn ms_of(seconds: &str) -> Option<u64> {
    let time = Duration::try_from_secs_f64(seconds.parse().ok()?).ok()?;
    time.as_millis().try_into().ok()
}

/// Settings for starting a worker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Worker {
    /// Unique among the workers of its coordinators, which know the worker by this name.
    pub name: String,
    /// Addresses of the coordinators as host:port, separated by commas.
    pub coordinators: String,
    /// Maximum number of threads.
    pub threads: u16,
    /// Additional arguments for the worker program.
    pub arguments: Vec<String>,
    /// Environment variables for the worker program.
    pub env: BTreeMap<String, String>,
    /// CPUs to request from a cluster, unless the user's own settings request some.
    pub cpus: Option<u32>,
    /// A folder of credentials on this machine, which the provider must bring to the worker.
    pub credentials: Option<PathBuf>,
}

impl Worker {
    /// Variables that the worker program gets unless the user sets them.
    pub(crate) fn default_env(&self) -> [(&'static str, String); 2] {
        [
            // Idle threads would otherwise spin and take CPU time from others.
            ("OMP_WAIT_POLICY", "PASSIVE".into()),
            ("OMP_NUM_THREADS", self.threads.to_string()),
        ]
    }

    /// All arguments for the worker program.
    pub(crate) fn all_arguments(&self) -> Vec<String> {
        let threads = self.threads.to_string();
        let own = [
            "--coordinators",
            &self.coordinators,
            "--threads",
            &threads,
            "--name",
            &self.name,
        ];
        let credentials = self
            .credentials
            .iter()
            .map(|folder| format!("--credentials={}", folder.display()));
        own.into_iter()
            .map(String::from)
            .chain(self.arguments.iter().cloned())
            .chain(credentials)
            .collect()
    }
}

/// Status of a worker that was started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    pub name: String,
    pub state: WorkerState,
    /// When it got its machine, or when it ended if it has, in milliseconds since 1970. `None` if the provider does not say.
    pub since_ms: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WorkerState {
    /// Waiting for a machine. The text is the reason, or empty if the provider gives none.
    Queued(String),
    /// It has a machine, which is billed, but the worker has not been started yet. The text is as for a queued one.
    SettingUp(String),
    Running,
    /// How the worker ended, with the location of its log.
    Ended(String),
    /// The machine was pre-empted or failed; the worker is not at fault.
    Preempted,
}

impl WorkerState {
    pub fn has_ended(&self) -> bool {
        matches!(self, WorkerState::Ended(_) | WorkerState::Preempted)
    }

    /// What the worker is waiting for, if it has not been started yet.
    pub fn waits_for(&self) -> Option<&str> {
        match self {
            WorkerState::Queued(why) | WorkerState::SettingUp(why) => Some(why),
            WorkerState::Running | WorkerState::Ended(_) | WorkerState::Preempted => None,
        }
    }
}

/// Starts, lists and stops workers at one place.
///
/// A call may run a program and take about a second, but it never waits for a worker: a worker may be queued
/// for hours, and it may take a while to stop. Only [`Provider::list`] shows what happened to it.
pub trait Provider: Send {
    /// Requests a worker. Only [`crate::Place::Local`] allows the name of a worker that has ended to be reused.
    fn start(&mut self, worker: &Worker) -> Result<(), ClusterError>;

    /// Lists all workers that are running or waiting for a machine, and those that ended recently. A cloud's list may
    /// lag, but a worker that remains unlisted has ended. After an error, the state of all workers is unknown.
    fn list(&mut self) -> Result<Vec<Listed>, ClusterError>;

    /// Like [`Provider::list`], but a provider whose lists are costly may repeat an answer that is younger than `age`.
    fn list_within(&mut self, _age: Duration) -> Result<Vec<Listed>, ClusterError> {
        self.list()
    }

    /// How old the answer of the latest [`Provider::list_within`] is by now, if it may have been a repeated one.
    fn list_age(&self) -> Option<Duration> {
        None
    }

    /// Cancels a worker that is waiting for a machine, or asks a running one to stop. Does nothing if it has
    /// already ended.
    fn stop(&mut self, name: &str) -> Result<(), ClusterError>;

    /// Ends a worker that does not respond. Clusters do that by themselves some time after [`Provider::stop`].
    fn kill(&mut self, name: &str) -> Result<(), ClusterError> {
        self.stop(name)
    }

    /// Cancels a worker that was listed as queued or as setting up.
    fn withdraw(&mut self, name: &str) -> Result<(), ClusterError>;

    /// Deletes what the cluster keeps of a worker that has ended.
    fn forget(&mut self, _name: &str) -> Result<(), ClusterError> {
        Ok(())
    }

    /// Shows what starting this worker would do, and how the cluster would respond. Starts nothing.
    fn preview(&self, worker: &Worker) -> Result<String, ClusterError>;
}

#[cfg(test)]
pub(crate) mod tests;
