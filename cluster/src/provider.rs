//! The interface shared by all providers, which start, list and stop workers.

use crate::ClusterError;
use crate::custom::Custom;
use crate::kubernetes::Kubernetes;
use crate::local::Local;
use crate::slurm::Slurm;
use std::path::PathBuf;
use std::time::Duration;

/// Workers that have ended stay listed for this long, unless the cluster has its own retention period.
pub(crate) const KEPT: Duration = Duration::from_secs(600);

/// A place where workers can run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    /// This machine. Workers are child processes that never outlive this program.
    Local {
        /// Folder for the log files, one `<name>.log` per worker. It is created if necessary.
        logs: PathBuf,
    },
    /// Nodes of a Slurm cluster. Workers are batch jobs, which outlive this program.
    Slurm {
        /// Folder for the log files, one `<name>.log` per worker. Nodes must be able to write to it.
        logs: PathBuf,
        /// Arguments for `sbatch`, such as `--partition=gpu`.
        arguments: Vec<String>,
    },
    /// Nodes of a Kubernetes cluster. Workers are Jobs, which outlive this program.
    Kubernetes {
        /// Name of the `PodTemplate` from which their pods are created.
        template: String,
        /// `None` means `kubectl`'s current namespace.
        namespace: Option<String>,
    },
    /// Wherever the user's program starts workers. They outlive this program.
    Custom {
        /// The program and its first arguments.
        program: Vec<String>,
    },
}

impl Place {
    /// A one-word name for this place.
    pub fn name(&self) -> &'static str {
        match self {
            Place::Local { .. } => "local",
            Place::Slurm { .. } => "slurm",
            Place::Kubernetes { .. } => "kubernetes",
            Place::Custom { .. } => "command",
        }
    }

    /// Creates the provider for this place.
    pub fn provider(self) -> Result<Box<dyn Provider>, ClusterError> {
        match self {
            Place::Local { logs } => Ok(Box::new(Local::new(crate::find_program()?, logs))),
            Place::Slurm { logs, arguments } => {
                Ok(Box::new(Slurm::new(crate::find_program()?, logs, arguments)))
            }
            Place::Kubernetes { template, namespace } => Ok(Box::new(Kubernetes::new(template, namespace))),
            Place::Custom { program } => Ok(Box::new(Custom::new(program))),
        }
    }
}

/// Settings for starting a worker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Worker {
    /// Unique among the workers of its coordinators, which know the worker by this name.
    pub name: String,
    /// Addresses of the coordinators as host:port, separated by commas.
    pub coordinators: String,
    /// Maximum number of threads.
    pub threads: u16,
    /// Additional arguments for the worker program.
    pub arguments: Vec<String>,
}

impl Worker {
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
        own.into_iter()
            .map(String::from)
            .chain(self.arguments.iter().cloned())
            .collect()
    }
}

/// Status of a worker that was started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    pub name: String,
    pub state: WorkerState,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WorkerState {
    /// Waiting for a machine. The text is the reason, or empty if the provider gives none.
    Queued(String),
    Running,
    /// How the worker ended, with the location of its log.
    Ended(String),
    /// The machine was pre-empted or failed; the worker is not at fault.
    Preempted,
}

/// Starts, lists and stops workers at one place.
///
/// A call may run a program and take about a second, but it never waits for a worker: a worker may be queued
/// for hours, and it may take a while to stop. Only [`Provider::list`] shows what happened to it.
pub trait Provider: Send {
    /// Requests a worker. Only [`Place::Local`] allows the name of a worker that has ended to be reused.
    fn start(&mut self, worker: &Worker) -> Result<(), ClusterError>;

    /// Lists all workers that are running or waiting for a machine, and those that ended recently. A cloud's list may
    /// lag, but a worker that remains unlisted has ended. After an error, the state of all workers is unknown.
    fn list(&mut self) -> Result<Vec<Listed>, ClusterError>;

    /// Cancels a worker that is waiting for a machine, or asks a running one to stop. Does nothing if it has
    /// already ended.
    fn stop(&mut self, name: &str) -> Result<(), ClusterError>;

    /// Cancels a worker that was listed as queued.
    fn withdraw(&mut self, name: &str) -> Result<(), ClusterError>;

    /// Shows what starting this worker would do, and how the cluster would respond. Starts nothing.
    fn preview(&self, worker: &Worker) -> Result<String, ClusterError>;
}

#[cfg(test)]
pub(crate) mod tests;
