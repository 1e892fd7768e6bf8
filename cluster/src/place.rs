//! The places where workers can run, and their providers.

use crate::custom::Custom;
use crate::kubernetes::{Kubernetes, PodSpec};
use crate::local::Local;
use crate::slurm::Slurm;
use crate::{ClusterError, Provider};
use std::path::PathBuf;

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
    Kubernetes(PodSpec),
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
            Place::Kubernetes(_) => "kubernetes",
            Place::Custom { .. } => "command",
        }
    }

    /// The hardware class of workers with these threads and devices, if it can be known before one of them runs.
    pub fn hardware_class(
        &self,
        threads: u16,
        devices: u16,
        env: &[(String, String)],
    ) -> Result<Option<String>, ClusterError> {
        match self {
            Place::Local { .. } => {
                crate::program::class_of(&crate::find_program()?, threads, devices, env).map(Some)
            }
            Place::Slurm { .. } | Place::Kubernetes(_) | Place::Custom { .. } => Ok(None),
        }
    }

    /// Creates the provider for this place.
    pub fn provider(self) -> Result<Box<dyn Provider>, ClusterError> {
        match self {
            Place::Local { logs } => Ok(Box::new(Local::new(crate::find_program()?, logs))),
            Place::Slurm { logs, arguments } => {
                let (program, variables) = (crate::find_program()?, std::env::vars_os().collect());
                Ok(Box::new(Slurm::new(program, logs, arguments, variables)))
            }
            Place::Kubernetes(pod) => Ok(Box::new(Kubernetes::new(pod))),
            Place::Custom { program } => Ok(Box::new(Custom::new(program))),
        }
    }
}
