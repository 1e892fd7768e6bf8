//! A cache on local disk for data that many tasks read from remote bases: prefixes of column objects, and whole
//! objects such as pixels.
//!
//! A file is named after the version of its original, so a rewritten object gets a new file. Files are
//! verified when they are read. Any number of processes may share the folder: a file appears under its name
//! only when it is complete, and if one disappears, the base is read instead. Cache errors never fail
//! a task.

mod copy;
mod room;

use crate::base::object_version::ObjectVersion;
use crate::files::shape::{is_digest, is_hex, is_number};
use copy::Fault;
use imgcalc_shared::digest::Digest;
use room::Room;
use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::SystemTime;

pub(crate) use copy::Copy;

/// Extensions of finished files and of those that are still being written.
const FINISHED: &str = "cached";
const UNFINISHED: &str = "part";
/// Starts the name of the file that tests whether the folder can be written.
const PROBE: &str = "probe";

/// Why a folder cannot be used as a cache.
#[derive(Debug, thiserror::Error)]
#[error(
    "the cache folder {} cannot be used: {error}; choose one on a local disk that this user can write to",
    .folder.display()
)]
pub struct CacheError {
    folder: PathBuf,
    error: io::Error,
}

/// A folder of copies with a limited total size.
#[derive(Debug)]
pub struct Cache {
    folder: PathBuf,
    room: Room,
    /// A random number in the names of unfinished files, so that no two processes write the same one. Process
    /// ids are not enough: in two containers they may be equal.
    mark: u64,
    count: AtomicU64,
    given_up: AtomicBool,
    damage_reported: AtomicBool,
}

/// Name of a copy: a hash of the version of its original.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Name(Digest);

impl Name {
    /// Names the copy of an object's prefix. `None` if the store provides no entity tag.
    pub(crate) fn of_object(base: &str, key: &str, version: &ObjectVersion) -> Option<Name> {
        let tag = version.tag.as_ref()?;
        Some(Name(Digest::of_value(&(base, key, version.length, tag))))
    }

    /// Names the copy of a whole object with this content, wherever the object is stored.
    pub(crate) fn of_content(digest: &Digest, bytes: u64) -> Name {
        Name(Digest::of_value(&(digest, bytes)))
    }
}

impl Cache {
    /// Opens a folder, creating it if necessary, and checks that it is writable. The total size may exceed
    /// `bytes_max` by the size of the files that other processes are currently writing.
    pub fn open(folder: &Path, bytes_max: u64) -> Result<Cache, CacheError> {
        let cache = Cache {
            folder: folder.to_path_buf(),
            room: Room::new(folder, bytes_max),
            mark: RandomState::new().hash_one(std::process::id()),
            count: AtomicU64::new(0),
            given_up: AtomicBool::new(false),
            damage_reported: AtomicBool::new(false),
        };
        let probe = cache.unfinished(PROBE);
        let tried = fs::create_dir_all(folder)
            .and_then(|()| fs::write(&probe, b"imgcalc"))
            .and_then(|()| fs::remove_file(&probe));
        match tried {
            Ok(()) => Ok(cache),
            Err(error) => Err(CacheError {
                folder: folder.to_path_buf(),
                error,
            }),
        }
    }

    /// The copy with this name, if it exists and its head is intact.
    pub(crate) fn find(&self, name: &Name) -> Option<Copy<'_>> {
        // The file never existed or was evicted. Either way, the base has the object.
        let file = File::open(self.finished(name)).ok()?;
        // If this fails, the file is merely evicted sooner.
        let _ = file.set_modified(SystemTime::now());
        match Copy::open(self, name, file) {
            Ok(copy) => Some(copy),
            // A newer release shares the folder, and its copy is left to it.
            Err(fault) if fault.is_newer() => None,
            Err(fault) => self.damaged(name, &fault),
        }
    }

    /// Stores the beginning of an object and its last bytes, unless there is already a copy of at least that
    /// length, or one from a newer release.
    pub(crate) fn put(&self, name: &Name, prefix: &[u8], tail: &[u8]) {
        if self.given_up.load(Relaxed) {
            return;
        }
        let head = copy::head(&name.0, prefix, tail);
        let bytes = (head.len() + prefix.len()) as u64;
        // Do not evict useful files for one that will not be kept.
        if !self.room.can_hold(bytes) || self.holds(name, prefix.len() as u64) {
            return;
        }
        let reserved = self.room.reserve(bytes);
        let part = self.unfinished(&name.0.to_string());
        let written = write(&part, &head, prefix).and_then(|()| fs::rename(&part, self.finished(name)));
        drop(reserved);
        if let Err(error) = written {
            let _ = fs::remove_file(&part);
            self.give_up(&error);
        }
    }

    fn holds(&self, name: &Name, prefix_bytes: u64) -> bool {
        let Ok(file) = File::open(self.finished(name)) else {
            return false;
        };
        let copy = Copy::open(self, name, file);
        copy.map_or_else(
            |fault| fault.is_newer(),
            |copy| copy.prefix_bytes() >= prefix_bytes,
        )
    }

    fn damaged<T>(&self, name: &Name, fault: &Fault) -> Option<T> {
        let _ = fs::remove_file(self.finished(name));
        if !self.damage_reported.swap(true, Relaxed) {
            let folder = self.folder.display();
            tracing::warn!(
                "a file in the cache {folder} is damaged ({fault}), so the base is read instead; further damaged files are \
                 replaced silently"
            );
        }
        None
    }

    fn give_up(&self, error: &io::Error) {
        if !self.given_up.swap(true, Relaxed) {
            let folder = self.folder.display();
            tracing::warn!(
                "the cache {folder} cannot be written to, so nothing more will be added to it: {error}"
            );
        }
    }

    fn finished(&self, name: &Name) -> PathBuf {
        self.folder.join(format!("{}.{FINISHED}", name.0))
    }

    fn unfinished(&self, name: &str) -> PathBuf {
        let (mark, count) = (self.mark, self.count.fetch_add(1, Relaxed));
        self.folder.join(format!("{name}-{mark:x}-{count}.{UNFINISHED}"))
    }
}

/// Whether a cache writes files with such a name. The user may keep others in its folder.
fn is_own(file: &str) -> bool {
    match file.split_once('.') {
        Some((name, FINISHED)) => is_digest(name),
        Some((stem, UNFINISHED)) => matches!(
            Vec::from_iter(stem.split('-'))[..],
            [name, mark, count] if (name == PROBE || is_digest(name)) && is_hex(mark, 1..=16) && is_number(count, 1)
        ),
        _ => false,
    }
}

fn write(path: &Path, head: &[u8], prefix: &[u8]) -> io::Result<()> {
    // Not synced: after a power failure, the checksums reveal incomplete files.
    let mut file = File::create_new(path)?;
    file.write_all(head)?;
    file.write_all(prefix)
}

#[cfg(test)]
mod tests;
