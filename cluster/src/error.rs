//! Errors that can occur when starting workers.

use std::io;
use std::path::PathBuf;

/// Why workers cannot be started.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// The worker program was not found.
    #[error(
        "there is no imgcalc-worker next to {} or in PATH; build it with `make setup` and \
         `cargo build --release -p imgcalc-worker`, or set {variable} to its path",
        .beside.display(), variable = crate::PROGRAM_VARIABLE
    )]
    NoProgram {
        /// The program that searched for it.
        beside: PathBuf,
    },
    /// The environment variable points to a file that does not exist.
    #[error("{variable} points to {}, which is not a file", .path.display(), variable = crate::PROGRAM_VARIABLE)]
    BadVariable {
        /// Value of the variable.
        path: PathBuf,
    },
    /// The worker program could not be started.
    #[error("cannot start {}: {error}", .program.display())]
    Start { program: PathBuf, error: io::Error },
    /// A cluster command failed.
    #[error("`{command}` failed: {reason}")]
    Command {
        command: String,
        /// Exit status, with the error output.
        reason: String,
    },
    /// Credentials cannot be brought to a pod.
    #[error("its pods cannot be given credentials: {reason}")]
    Credentials { reason: String },
    /// A worker's log file could not be written.
    #[error("cannot write the log {}: {error}", .path.display())]
    Log {
        /// The log file.
        path: PathBuf,
        error: io::Error,
    },
    /// The worker program did not report its hardware class.
    #[error("`{} hardware` printed no hardware class: {reason}", .program.display())]
    Hardware {
        program: PathBuf,
        /// Exit status, with the last line of its error output.
        reason: String,
    },
}
