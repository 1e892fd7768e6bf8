//! Lists a folder or a file on this machine.

use super::{Entry, Scan, is_clutter, is_residue};
use crate::base::reach;
use crate::files::local_files::all_entries;
use crate::sources::blob::{Blob, Place};
use anyhow::{Context, ensure};
use imgcalc_program::{printable, printable_path};
use imgcalc_shared::digest::Digest;
use std::fs::Metadata;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Maximum number of folders. Links can make a small tree look endless.
pub const FOLDERS_MAX: usize = 1_000_000;

/// Identifies a file or folder, whatever path leads to it.
pub type FileId = (u64, u64);

/// What an entry of a folder leads to.
pub enum Target {
    Folder(FileId),
    /// A base, or the folder that is being written.
    Base,
    File(Metadata),
    Unusable(String),
}

impl Target {
    /// `above` has the folders from the root down to that of the entry.
    pub fn of(path: &Path, above: &[FileId], written: Option<FileId>) -> Target {
        match std::fs::metadata(path) {
            Ok(metadata) if metadata.is_dir() => {
                let file_id = file_id(&metadata);
                if above.contains(&file_id) {
                    Target::Unusable("it is a link to a folder that holds it".into())
                } else if written == Some(file_id) || is_base(path) {
                    Target::Base
                } else {
                    Target::Folder(file_id)
                }
            }
            Ok(metadata) if metadata.is_file() => Target::File(metadata),
            // Reading a pipe or a device would block forever.
            Ok(_) => Target::Unusable("it is not a regular file".into()),
            Err(error) => Target::Unusable(why_unreadable(path, &error)),
        }
    }
}

struct Walk<'a> {
    root: &'a Path,
    /// The base that the import writes to.
    written: Option<FileId>,
    /// The folders from the root down to the current one.
    above: Vec<FileId>,
    folders: usize,
    scan: Scan,
}

pub(super) fn list(root: &Path, written: Option<&Path>, empty: Scan) -> anyhow::Result<Scan> {
    reach::check(root)?;
    let metadata = std::fs::metadata(root).context("it cannot be read")?;
    if !metadata.is_dir() {
        ensure!(metadata.is_file(), "it is neither a folder nor a regular file");
        let name = printable(root.file_name().unwrap_or_default().as_encoded_bytes());
        let containers = vec![entry(name, root.into(), &metadata)];
        return Ok(Scan {
            containers,
            is_file: true,
            ..empty
        });
    }
    let written = written.and_then(|path| std::fs::metadata(path).ok());
    let mut walk = Walk {
        root,
        written: written.as_ref().map(file_id),
        above: vec![file_id(&metadata)],
        folders: 0,
        scan: empty,
    };
    walk.enter(root, false)?;
    Ok(walk.scan)
}

impl Walk<'_> {
    fn enter(&mut self, folder: &Path, is_hidden: bool) -> anyhow::Result<()> {
        self.folders += 1;
        ensure!(
            self.folders <= FOLDERS_MAX,
            "it holds more than {FOLDERS_MAX} folders, counting those that links lead to"
        );
        let filled = |scan: &Scan| scan.images.len() + scan.containers.len();
        let (before, empty) = (filled(&self.scan), self.scan.empty.len());
        for found in all_entries(folder)? {
            let path = found.path();
            if !is_hidden && found.file_name().as_encoded_bytes().starts_with(b"..\\") {
                self.skip(&path, "its name leads out of its folder; rename it".into());
                continue;
            }
            let is_hidden = is_hidden || is_clutter(&found.file_name().to_string_lossy());
            if is_hidden && self.scan.hidden.is_none() {
                self.scan
                    .overlook(&printable_path(below(self.root, &path)), path.is_dir());
                continue;
            } else if is_hidden && is_residue(&found.file_name().to_string_lossy()) {
                self.scan.residue.push(printable_path(below(self.root, &path)));
                continue;
            }
            if !found.file_type().is_ok_and(|kind| kind.is_file()) {
                reach::check(&path)?;
                self.scan.links.extend(path.is_symlink().then(|| path.clone()));
            }
            match Target::of(&path, &self.above, self.written) {
                Target::Folder(file_id) => {
                    self.above.push(file_id);
                    self.enter(&path, is_hidden)?;
                    self.above.pop();
                }
                Target::Base => self.scan.pass_over_base(printable_path(below(self.root, &path))),
                Target::File(metadata) => {
                    let name = self
                        .scan
                        .name_of(below(self.root, &path).as_os_str().as_encoded_bytes());
                    if is_hidden {
                        self.scan.hide(entry(name, path, &metadata));
                    } else {
                        self.scan.add(entry(name, path, &metadata))?;
                    }
                }
                Target::Unusable(reason) => self.skip(&path, reason),
            }
        }
        if filled(&self.scan) == before && folder != self.root {
            self.scan.empty.truncate(empty);
            self.scan.empty.push(printable_path(below(self.root, folder)));
        }
        Ok(())
    }

    fn skip(&mut self, path: &Path, reason: String) {
        self.scan.skip(printable_path(below(self.root, path)), reason);
    }
}

fn below<'a>(root: &Path, path: &'a Path) -> &'a Path {
    path.strip_prefix(root).unwrap_or(path)
}

pub fn entry(name: String, path: PathBuf, metadata: &Metadata) -> Entry {
    let blob = Blob {
        place: Place::File(path),
        bytes: metadata.len(),
    };
    Entry::new(name, blob, changed(metadata))
}

/// Whether a folder is a base, whatever its name.
fn is_base(folder: &Path) -> bool {
    let Ok(objects) = std::fs::read_dir(folder.join(crate::dataset::CONTENT)) else {
        return false;
    };
    let mut names = objects.flatten().map(|object| object.file_name()).take(16);
    names.any(|name| name.to_string_lossy().parse::<Digest>().is_ok())
}

fn why_unreadable(path: &Path, error: &std::io::Error) -> String {
    let Ok(target) = std::fs::read_link(path) else {
        return error.to_string();
    };
    let target = printable_path(&target);
    match error.kind() {
        ErrorKind::NotFound => format!("it is a link to {target}, which does not exist"),
        _ => format!("it is a link to {target}: {error}"),
    }
}

pub fn file_id(metadata: &Metadata) -> FileId {
    (metadata.dev(), metadata.ino())
}

/// Modification time of a file, in nanoseconds since 1970.
pub fn changed(metadata: &Metadata) -> i128 {
    i128::from(metadata.mtime()) * 1_000_000_000 + i128::from(metadata.mtime_nsec())
}
