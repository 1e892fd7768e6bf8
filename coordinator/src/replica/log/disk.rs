//! The few file operations that the log needs, abstracted so that it can also run on a simulated disk.

use super::SEGMENT_BYTES;
use imgcalc_data::local_files::{create_folder, sync_folder};
use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

/// A folder of files, shared by all clones. File names contain no path separators.
pub trait Disk: Clone {
    type File: DiskFile;
    /// A guard that keeps the folder locked until it is dropped.
    type Lock;

    /// The path of a file, or of the folder itself if the name is empty; for messages.
    fn path(&self, name: &str) -> PathBuf;
    /// Length of an ordinary segment on this disk.
    fn segment_bytes(&self) -> u64 {
        SEGMENT_BYTES
    }
    /// Locks the folder, either exclusively or shared with other readers; `None` if it is already locked. An
    /// exclusive lock also creates the folder.
    fn lock(&self, exclusive: bool) -> io::Result<Option<Self::Lock>>;
    /// The names of all files; empty if the folder does not exist.
    fn list(&self) -> io::Result<Vec<String>>;
    /// Creates a file of `bytes` zeros with its blocks allocated. Replaces any file with that name.
    fn create(&self, name: &str, bytes: u64) -> io::Result<Self::File>;
    /// Opens an existing file, either read-only or for reading and writing.
    fn open(&self, name: &str, write: bool) -> io::Result<Self::File>;
    /// Renames a file atomically. Replaces any existing file called `to`.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Makes the names in the folder durable, but not the contents of the files.
    fn sync(&self) -> io::Result<()>;
}

pub trait DiskFile {
    /// Length of the file.
    fn bytes(&self) -> io::Result<u64>;
    /// Fills the buffer starting at position `at`, or fails.
    fn read_at(&self, at: u64, buffer: &mut [u8]) -> io::Result<()>;
    /// Writes all bytes starting at position `at`.
    fn write_at(&mut self, at: u64, bytes: &[u8]) -> io::Result<()>;
    /// Makes the contents durable.
    fn sync(&mut self) -> io::Result<()>;
}

/// A folder on a real file system.
#[derive(Debug, Clone)]
pub struct FolderDisk {
    folder: PathBuf,
    segment_bytes: u64,
}

impl FolderDisk {
    /// The folder need not exist yet.
    pub fn at(folder: impl Into<PathBuf>) -> FolderDisk {
        FolderDisk {
            folder: folder.into(),
            segment_bytes: SEGMENT_BYTES,
        }
    }

    /// Deletes the files of the log, and then the folder, unless it holds others.
    pub fn remove_log(&self) -> io::Result<()> {
        if self.folder.is_symlink() {
            return Err(io::Error::other(format!(
                "{} is a symbolic link, through which nothing is deleted",
                self.folder.display()
            )));
        }
        for name in self.list()? {
            if name == LOCK || super::recover::is_own(&name) {
                self.remove(&name)?;
            }
        }
        match std::fs::remove_dir(&self.folder) {
            Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => Ok(()),
            removed => removed,
        }
    }

    /// Sets the length of segments; short ones keep tests fast.
    pub fn with_segment_bytes(self, segment_bytes: u64) -> FolderDisk {
        FolderDisk {
            segment_bytes,
            ..self
        }
    }
}

const LOCK: &str = "lock";
/// Number of bytes written at a time when allocating a file.
const ZEROS_BYTES: usize = 1 << 18;

impl Disk for FolderDisk {
    type File = File;
    type Lock = Option<File>;

    fn path(&self, name: &str) -> PathBuf {
        if name.is_empty() {
            return self.folder.clone();
        }
        self.folder.join(name)
    }

    fn segment_bytes(&self) -> u64 {
        self.segment_bytes
    }

    fn lock(&self, exclusive: bool) -> io::Result<Option<Option<File>>> {
        if exclusive {
            create_folder(&self.folder)?;
        }
        let opened = OpenOptions::new()
            .read(true)
            .write(exclusive)
            .create(exclusive)
            .truncate(false)
            .open(self.path(LOCK));
        let file = match opened {
            // A reader creates no lock file. If there is none, no process holds the lock.
            Err(error) if error.kind() == io::ErrorKind::NotFound && !exclusive => return Ok(Some(None)),
            opened => opened?,
        };
        match if exclusive {
            file.try_lock()
        } else {
            file.try_lock_shared()
        } {
            Ok(()) => Ok(Some(Some(file))),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let folder = match std::fs::read_dir(&self.folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            folder => folder?,
        };
        // A name that is not UTF-8 does not belong to the log.
        folder
            .filter_map(|file| file.map(|file| file.file_name().into_string().ok()).transpose())
            .collect()
    }

    fn create(&self, name: &str, bytes: u64) -> io::Result<File> {
        let mut file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(true)
            .open(self.path(name))?;
        // Write real zeros: blocks that are only reserved would cost a metadata commit when each is first written.
        let zeros = vec![0; ZEROS_BYTES.min(bytes as usize)];
        let mut left = bytes as usize;
        while left > 0 {
            let now = left.min(zeros.len());
            file.write_all(&zeros[..now])?;
            left -= now;
        }
        Ok(file)
    }

    fn open(&self, name: &str, write: bool) -> io::Result<File> {
        OpenOptions::new().read(true).write(write).open(self.path(name))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        std::fs::rename(self.path(from), self.path(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        std::fs::remove_file(self.path(name))
    }

    fn sync(&self) -> io::Result<()> {
        sync_folder(&self.folder)
    }
}

impl DiskFile for File {
    fn bytes(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn read_at(&self, at: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.read_exact_at(buffer, at)
    }

    fn write_at(&mut self, at: u64, bytes: &[u8]) -> io::Result<()> {
        self.write_all_at(bytes, at)
    }

    fn sync(&mut self) -> io::Result<()> {
        // Syncing the data is enough, because it also persists a change in length. The length never changes after the
        // first sync of a new file.
        self.sync_data()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::log::{Log, UNFINISHED};

    #[test]
    fn other_files_outlast_a_log() {
        let folder = tempfile::tempdir().unwrap();
        let disk = FolderDisk::at(folder.path().join("ledger")).with_segment_bytes(1 << 16);
        drop(Log::open(disk.clone()).unwrap());
        let other = format!("thesis{UNFINISHED}");
        disk.create(&other, 1).unwrap();
        drop(Log::open(disk.clone()).unwrap());
        disk.remove_log().unwrap();
        assert_eq!(disk.list().unwrap(), [other.as_str()]);
        disk.remove(&other).unwrap();
        disk.remove_log().unwrap();
        assert!(!disk.path("").exists());
    }
}
