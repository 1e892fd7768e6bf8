//! Keeps a folder below its size limit by evicting the least recently used files.

use super::{FINISHED, UNFINISHED, is_own};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, SystemTime};

/// An unfinished file older than this is assumed to have been left behind by a dead process.
const UNFINISHED_MAX: Duration = Duration::from_secs(3600);
/// When the folder is full, an additional 1/16 of the limit is freed, so that the folder need not be scanned
/// for every file.
const FREED_SHARE: u64 = 16;
/// Number of processes that can share a folder without exceeding the limit between two scans: each may fill
/// at most 1/8 of the free space before it scans again.
const SHARED_BY: u64 = 8;

#[derive(Debug)]
pub(super) struct Room {
    folder: PathBuf,
    bytes_max: u64,
    /// Bytes that this process is currently writing.
    pending: AtomicU64,
    /// Bytes that this process may still write before it scans the folder again.
    allowed: Mutex<u64>,
}

/// Space reserved for a file until it has its final name.
#[derive(Debug)]
pub(super) struct Reserved<'a> {
    room: &'a Room,
    bytes: u64,
}

#[derive(Debug)]
struct Found {
    path: PathBuf,
    bytes: u64,
    used: SystemTime,
}

impl Room {
    pub(super) fn new(folder: &Path, bytes_max: u64) -> Room {
        Room {
            folder: folder.to_path_buf(),
            bytes_max,
            pending: AtomicU64::new(0),
            allowed: Mutex::new(0),
        }
    }

    /// Whether a file of this length fits at all.
    pub(super) fn can_hold(&self, bytes: u64) -> bool {
        bytes <= self.bytes_max
    }

    /// Reserves space for a new file of this length, and evicts other files if necessary.
    pub(super) fn reserve(&self, bytes: u64) -> Reserved<'_> {
        let pending = self.pending.fetch_add(bytes, Relaxed) + bytes;
        let reserved = Reserved { room: self, bytes };
        if self.with_allowed(|allowed| match allowed.checked_sub(bytes) {
            Some(left) => {
                *allowed = left;
                true
            }
            None => false,
        }) {
            return reserved;
        }
        let kept = self.evict(pending);
        let free = self.bytes_max.saturating_sub(kept.saturating_add(pending));
        self.with_allowed(|allowed| *allowed = free / SHARED_BY);
        reserved
    }

    /// Removes files until `needed` more bytes fit. Returns the total size of the remaining files.
    fn evict(&self, needed: u64) -> u64 {
        let mut found = self.look();
        let mut total: u64 = found.iter().map(|file| file.bytes).sum();
        if total.saturating_add(needed) <= self.bytes_max {
            return total;
        }
        let kept_max = self.bytes_max - self.bytes_max / FREED_SHARE;
        found.sort_unstable_by_key(|file| file.used);
        for file in found {
            if total.saturating_add(needed) <= kept_max {
                break;
            }
            // If the file is already gone, another process evicted it.
            let _ = fs::remove_file(&file.path);
            total -= file.bytes;
        }
        total
    }

    /// Lists finished files and removes abandoned unfinished ones.
    fn look(&self) -> Vec<Found> {
        let mut found = Vec::new();
        // A folder that cannot be read cannot be written either, and the failed write is reported.
        for entry in fs::read_dir(&self.folder).into_iter().flatten().flatten() {
            let path = entry.path();
            let (Some(extension), Ok(meta)) = (path.extension(), entry.metadata()) else {
                continue;
            };
            if !meta.is_file() || !entry.file_name().to_str().is_some_and(is_own) {
                continue;
            }
            let used = meta.modified().unwrap_or(SystemTime::UNIX_EPOCH);
            if extension == UNFINISHED && used.elapsed().is_ok_and(|age| age > UNFINISHED_MAX) {
                let _ = fs::remove_file(&path);
            } else if extension == FINISHED {
                let bytes = meta.len();
                found.push(Found { path, bytes, used });
            }
        }
        found
    }

    fn with_allowed<T>(&self, action: impl FnOnce(&mut u64) -> T) -> T {
        action(&mut self.allowed.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Drop for Reserved<'_> {
    fn drop(&mut self) {
        self.room.pending.fetch_sub(self.bytes, Relaxed);
    }
}
