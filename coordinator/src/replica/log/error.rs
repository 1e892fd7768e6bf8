//! Why the log cannot be opened, read or written.

use super::ENTRY_BYTES_MAX;
use imgcalc_shared::envelope::BadEnvelope;
use std::io;
use std::path::PathBuf;

#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// Another process has the log open.
    #[error("the ledger {path} is open in another process")]
    Busy { path: PathBuf },
    /// The file is truncated or altered. It is not repaired, because that could lose acknowledged entries.
    #[error(
        "{path} is damaged: {what}; restore the ledger from a backup with `imgcalc restore` or, in a group, \
         start this peer with an empty directory and --rejoin; its files were left as they were"
    )]
    Damaged { path: PathBuf, what: String },
    /// The file is intact, but from a newer release.
    #[error("{path} cannot be read: {}", imgcalc_shared::envelope::newer(.what))]
    OtherRelease {
        path: PathBuf,
        /// What this release cannot read.
        what: String,
    },
    /// The disk is full.
    #[error(
        "the disk is full, so {path} cannot grow; free some space and restart; nothing acknowledged \
         is lost"
    )]
    Full { path: PathBuf },
    /// The entry is too long. Nothing was written.
    #[error("a ledger entry of {bytes} bytes exceeds the limit of {ENTRY_BYTES_MAX}")]
    TooLong { bytes: usize },
    /// The index would leave a gap, or change what a snapshot covers. Nothing was written.
    #[error("index {index} is out of place in the ledger {path}: it must be from {lowest} to {highest}")]
    OutOfPlace {
        path: PathBuf,
        index: u64,
        /// The lowest valid index.
        lowest: u64,
        /// The highest valid index.
        highest: u64,
    },
    /// An earlier write failed. The contents of the disk are unknown until the log is reopened.
    #[error("the ledger {path} cannot be written after an earlier error; restart the coordinator")]
    Failed { path: PathBuf },
    /// The files belong to another user.
    #[error("this user has no access to {path}; ask its owner for access, or use another --data-dir")]
    Denied { path: PathBuf },
    /// Any other disk error.
    #[error("{path} cannot be used: {what}")]
    Disk { path: PathBuf, what: String },
}

impl LogError {
    /// Converts an error in the contents of the file at `path`.
    pub(in crate::replica) fn unopened(path: PathBuf, error: BadEnvelope) -> LogError {
        match error {
            BadEnvelope::Newer { sign } => LogError::OtherRelease { path, what: sign },
            error => LogError::Damaged {
                path,
                what: error.to_string(),
            },
        }
    }

    /// Converts an I/O error on the file at `path`.
    pub(in crate::replica) fn of(path: PathBuf, error: io::Error) -> LogError {
        match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => LogError::Full { path },
            io::ErrorKind::PermissionDenied => LogError::Denied { path },
            _ => LogError::Disk {
                path,
                what: error.to_string(),
            },
        }
    }
}

/// What is wrong with the bytes of a file; the caller adds the path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Fault {
    Damaged(String),
    OtherRelease(String),
}

impl Fault {
    pub(super) fn at(self, path: PathBuf) -> LogError {
        match self {
            Fault::Damaged(what) => LogError::Damaged { path, what },
            Fault::OtherRelease(what) => LogError::OtherRelease { path, what },
        }
    }
}

pub(super) fn damaged<T>(what: impl Into<String>) -> Result<T, Fault> {
    Err(Fault::Damaged(what.into()))
}
