//! The ordinary files of a result. None is overwritten or deleted before its contents are safe under another name.
//!
//! A folder is written without `object_store`, which refuses names such as `take#2`, leaves half-written files beside the others,
//! and cannot set a mode or a time.

use super::receipt::Stamp;
use anyhow::{Context, ensure};
use imgcalc_data::Base;
use imgcalc_data::sources::blob::{Blob, Place, Store};
use imgcalc_data::sources::names::{folder_of, joined, last};
use imgcalc_data::sources::scan::{REPLACED, changed};
use imgcalc_program::printable_path;
use imgcalc_store::base::reach;
use std::collections::HashMap;
use std::fs::{Metadata, Permissions};
use std::hash::Hasher;
use std::io::{self, BufReader, ErrorKind, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use twox_hash::XxHash3_64;

const CHUNK_BYTES: u64 = 1 << 20;

pub(super) struct Target {
    store: Arc<Store>,
    /// Of the files in the base; empty unless it holds columns.
    prefix: String,
    /// Set on a disk: the folder of the files, and that of the unfinished ones.
    folders: Option<[PathBuf; 2]>,
    /// The length and the time of each file, when this value was made. Times in a store are 0.
    pub(super) listed: HashMap<String, (u64, i64)>,
    /// How a disk spells the folders whose names have escapes.
    spellings: Mutex<HashMap<String, PathBuf>>,
}

/// Computes a checksum on the way, and fails at the end unless that is the expected one.
struct Summed {
    inner: Box<dyn Read + Send>,
    sum: XxHash3_64,
    expected: Option<u64>,
}

impl Read for Summed {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        self.sum.write(&buffer[..count]);
        if count == 0 && !buffer.is_empty() && self.expected.is_some_and(|sum| sum != self.sum.finish()) {
            return Err(io::Error::other("it has changed in the meantime"));
        }
        Ok(count)
    }
}

fn summed(blob: &Blob, expected: Option<u64>) -> BufReader<Summed> {
    let inner = Summed {
        inner: blob.stream(),
        sum: XxHash3_64::new(),
        expected,
    };
    BufReader::with_capacity(blob.bytes.clamp(1, CHUNK_BYTES) as usize, inner)
}

pub(super) fn checksum(blob: &Blob) -> io::Result<u64> {
    let mut stream = summed(blob, None);
    io::copy(&mut stream, &mut io::sink())?;
    Ok(stream.get_ref().sum.finish())
}

/// No loader takes a file with this name for an image or a label.
pub(super) fn replaced_name(name: &str, checksum: u64) -> String {
    // File systems allow 255 bytes.
    let file = &last(name)[..last(name).floor_char_boundary(220)];
    format!("{}{REPLACED}{checksum:016x}", joined([folder_of(name), file]))
}

impl Target {
    /// `unfinished` is the key of a folder that may be deleted at any time.
    pub(super) fn open(out: &Base, prefix: String, unfinished: &str) -> anyhow::Result<Target> {
        let folders = out
            .folder()
            .map(|root| [root.join(&prefix), root.join(unfinished)]);
        let (mut listed, mut spellings) = (HashMap::new(), HashMap::new());
        if let Some([root, _]) = &folders {
            reach::check(root)?;
            list(root, Path::new(""), &mut listed, &mut spellings)
                .with_context(|| format!("cannot list {}", out.url()))?;
        } else {
            let own = |(key, bytes): (String, u64)| {
                (key[prefix.len()..].trim_start_matches('/').into(), (bytes, 0))
            };
            listed.extend(out.list(&prefix)?.into_iter().map(own));
        }
        let store = Store {
            base: out.clone(),
            outage: Default::default(),
        };
        Ok(Target {
            store: store.into(),
            prefix,
            folders,
            listed,
            spellings: spellings.into(),
        })
    }

    /// Gives the folder of a result the very name that it has in the source, which may not be printable UTF-8.
    pub(super) fn spell_like(&self, name: &str, source: &Blob) {
        let folder = folder_of(name);
        if let Place::File(path) = &source.place
            && folder.contains('\\')
            && let Some(root) = path.ancestors().nth(name.split('/').count())
            && let Ok(own) = path.with_file_name("").strip_prefix(root)
            && printable_path(own) == folder
        {
            self.spellings().entry(folder.into()).or_insert(own.into());
        }
    }

    fn spellings(&self) -> MutexGuard<'_, HashMap<String, PathBuf>> {
        self.spellings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The folder on the disk that holds a file.
    fn folder(&self, root: &Path, name: &str) -> PathBuf {
        let folder = folder_of(name);
        root.join(
            self.spellings()
                .get(folder)
                .map_or(Path::new(folder), PathBuf::as_path),
        )
    }

    /// Whether the result of a file gets escapes in its path.
    pub(super) fn renames(&self, name: &str, source: &Blob) -> bool {
        let keeps_folders = self.folders.is_some() && matches!(source.place, Place::File(_));
        if keeps_folders { last(name) } else { name }.contains('\\')
    }

    /// Its key in the base.
    pub(super) fn key(&self, name: &str) -> String {
        joined([&*self.prefix, name])
    }

    /// A file as it was listed.
    pub(super) fn blob(&self, name: &str) -> Option<Blob> {
        Some(self.with_length(name, self.listed.get(name)?.0))
    }

    fn with_length(&self, name: &str, bytes: u64) -> Blob {
        let place = match &self.folders {
            Some([root, _]) => Place::File(self.folder(root, name).join(last(name))),
            None => Place::Object(self.store.clone(), self.key(name)),
        };
        Blob { place, bytes }
    }

    /// A file as it is now. A store is asked only about those that it has listed.
    fn current(&self, name: &str) -> anyhow::Result<Option<Blob>> {
        let bytes = match &self.folders {
            Some([root, _]) => unless_absent(self.folder(root, name).join(last(name)).symlink_metadata())?
                .map(|file| file.len()),
            None if self.listed.contains_key(name) => self.store.base.head(&self.key(name))?,
            None => None,
        };
        Ok(bytes.map(|bytes| self.with_length(name, bytes)))
    }

    /// Whether a result seems to be as it was written.
    pub(super) fn has(&self, result: &Stamp) -> bool {
        self.listed.get(&result.name).is_some_and(|&(bytes, changed)| {
            let is_same =
                |sum: u64| checksum(&self.with_length(&result.name, bytes)).is_ok_and(|now| now == sum);
            bytes == result.bytes && (changed == result.changed || result.checksum.is_none_or(is_same))
        })
    }

    /// Writes a file with the mode and the time of `like`. One with other contents is set aside first.
    pub(super) fn put(&self, name: &str, blob: &Blob, like: Option<&Metadata>) -> anyhow::Result<Stamp> {
        let put = || {
            self.set_aside(name, || checksum(blob).ok())?;
            self.write(name, blob, like, None)
        };
        put().with_context(|| format!("cannot write {} in {}", self.key(name), self.store.base.url()))
    }

    /// Frees a name. The file is set aside, unless its successor has the same checksum.
    pub(super) fn retire(&self, name: &str, successor: Option<u64>) -> anyhow::Result<()> {
        // The name comes from a record, which may say anything.
        if !self.listed.contains_key(name) {
            return Ok(());
        }
        self.set_aside(name, || successor)?;
        match &self.folders {
            Some([root, _]) => {
                let folder = reach::folder(&self.folder(root, name));
                unless_absent(folder.and_then(|folder| std::fs::remove_file(folder.path.join(last(name)))))?;
            }
            None => self.store.base.delete(&self.key(name))?,
        }
        Ok(())
    }

    /// The new name follows from the contents, so processes that do this at once cannot lose them.
    fn set_aside(&self, name: &str, successor: impl Fn() -> Option<u64>) -> anyhow::Result<()> {
        let attempt = || -> anyhow::Result<()> {
            if let Some(old) = self.current(name)?.filter(|old| old.bytes > 0)
                && let sum = checksum(&old)?
                && Some(sum) != successor()
            {
                self.write(
                    &replaced_name(name, sum),
                    &old,
                    old.metadata().as_ref(),
                    Some(sum),
                )?;
            }
            Ok(())
        };
        // The first attempt fails if another process has just replaced the file.
        attempt().or_else(|_| attempt())
    }

    /// Replaces a file in one step. With an `expected` checksum, the file is also durable.
    pub(super) fn write(
        &self,
        name: &str,
        blob: &Blob,
        like: Option<&Metadata>,
        expected: Option<u64>,
    ) -> anyhow::Result<Stamp> {
        ensure!(
            !name.starts_with('/') && !name.split('/').any(|part| part == ".."),
            "it leads out of the result"
        );
        let mut stream = summed(blob, expected);
        let mut time = 0;
        if let Some([root, unfinished]) = &self.folders {
            let mode = like.map_or(0o666, |like| like.permissions().mode() & 0o777 | 0o600);
            let start = |folder: reach::Folder| {
                let file = tempfile::Builder::new()
                    .permissions(Permissions::from_mode(mode))
                    .tempfile_in(&folder.path)?;
                io::Result::Ok((folder, file))
            };
            // Nearly all files find their folders, so those are made only after a failure.
            let (_unfinished, mut file) = reach::folder(unfinished)
                .and_then(start)
                .or_else(|_| start(reach::make_folder(unfinished)?))?;
            io::copy(&mut stream, &mut file)?;
            // Some network drives refuse this.
            let _ = like.map(|like| file.as_file().set_modified(like.modified()?));
            time = changed(&file.as_file().metadata()?) as i64;
            if expected.is_some() {
                file.as_file().sync_all()?;
            }
            let publish = |folder: reach::Folder| {
                std::fs::rename(file.path(), folder.path.join(last(name))).map(|()| folder)
            };
            let path = self.folder(root, name);
            let folder = reach::folder(&path)
                .and_then(publish)
                .or_else(|_| publish(reach::make_folder(&path)?))?;
            file.disable_cleanup(true);
            if expected.is_some() {
                imgcalc_data::local_files::sync_folder(&folder.path)?;
            }
        } else {
            self.store
                .base
                .put_stream(&self.key(name), &mut stream, blob.bytes)?;
        }
        Ok(Stamp {
            name: name.into(),
            bytes: blob.bytes,
            changed: time,
            checksum: Some(stream.get_ref().sum.finish()),
        })
    }

    /// One wait for the disk instead of one for each file.
    pub(super) fn sync(&self) -> io::Result<()> {
        if let Some([root, _]) = &self.folders {
            #[cfg(target_os = "linux")]
            rustix::fs::syncfs(reach::open(root)?)?;
            #[cfg(not(target_os = "linux"))]
            std::fs::File::open(root).map(|_| rustix::fs::sync())?;
        }
        Ok(())
    }

    /// Fails if the store has failed, which says nothing about its files.
    pub(super) fn check_store(&self) -> anyhow::Result<()> {
        self.store.check()
    }
}

fn unless_absent<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

fn list(
    root: &Path,
    spelling: &Path,
    listed: &mut HashMap<String, (u64, i64)>,
    spellings: &mut HashMap<String, PathBuf>,
) -> anyhow::Result<()> {
    let folder = &*printable_path(spelling);
    if folder.contains('\\') {
        spellings.insert(folder.into(), spelling.into());
    }
    for entry in unless_absent(std::fs::read_dir(root.join(spelling)))?
        .into_iter()
        .flatten()
    {
        let entry = entry?;
        let name = joined([folder, &entry.file_name().to_string_lossy()]);
        let Some(metadata) = unless_absent(entry.metadata())? else {
            continue;
        };
        // It could lead into the source, or make the result depend on it.
        ensure!(
            !metadata.is_symlink(),
            "{} is a link; remove it from the result",
            printable_path(&entry.path())
        );
        if metadata.is_file() {
            listed.insert(name, (metadata.len(), changed(&metadata) as i64));
        } else if metadata.is_dir() && !imgcalc_data::sources::scan::is_residue(last(&name)) {
            list(root, &spelling.join(entry.file_name()), listed, spellings)?;
        }
    }
    Ok(())
}
