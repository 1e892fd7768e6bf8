//! Finds the files of a source. Links are followed, and hidden files are ignored.

use crate::image_file;
use crate::local_files::{entries, has_extension};
use anyhow::ensure;
use imgcalc_program::printable;
use imgcalc_shared::dataset::Skipped;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{File, Metadata};
use std::io::{ErrorKind, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Maximum number of folders. Links can make a small tree look endless.
const FOLDERS_MAX: usize = 1_000_000;

/// Files and folders that operating systems and other programs leave alongside images, in lower case.
const CLUTTER: [&str; 8] = [
    "__macosx",
    "@eadir",
    "#recycle",
    "$recycle.bin",
    "system volume information",
    "lost+found",
    "thumbs.db",
    "desktop.ini",
];

/// A regular file, or a link to one.
pub(super) struct Found {
    /// The components of its path, joined by `/`.
    pub(super) name: String,
    pub(super) path: PathBuf,
    pub(super) bytes: u64,
    /// Modification time, in nanoseconds since 1970.
    pub(super) changed: i128,
}

#[derive(Default)]
pub(super) struct Scan {
    /// Files that may be images, folder by folder.
    pub(super) images: Vec<Found>,
    /// CSV and TSV files.
    pub(super) tables: Vec<Found>,
    /// Names of all other files.
    pub(super) others: Vec<String>,
    /// Names of the topmost folders without images.
    pub(super) empty: Vec<String>,
    /// Files and links that cannot be used, with the reasons.
    pub(super) skipped: Vec<Skipped>,
    /// Names that contain backslashes.
    pub(super) backslashes: Vec<String>,
    folders: usize,
}

/// Identifies a file or folder, whatever path leads to it.
type FileId = (u64, u64);

impl Scan {
    /// Searches `root`, except for bases and the folder `written`.
    pub(super) fn of(root: &Path, written: Option<&Path>) -> anyhow::Result<Scan> {
        let written = written.and_then(|path| std::fs::metadata(path).ok());
        let mut scan = Scan::default();
        let scope = Scope {
            root,
            written: written.as_ref().map(file_id),
        };
        scan.enter(&scope, root, &mut vec![file_id(&std::fs::metadata(root)?)])?;
        Ok(scan)
    }

    /// Searches a folder. `above` holds the folders from the root down to this one.
    fn enter(&mut self, scope: &Scope, folder: &Path, above: &mut Vec<FileId>) -> anyhow::Result<()> {
        self.folders += 1;
        ensure!(
            self.folders <= FOLDERS_MAX,
            "it holds more than {FOLDERS_MAX} folders, counting those that links lead to"
        );
        let (images, empty) = (self.images.len(), self.empty.len());
        for entry in entries(folder)? {
            let path = entry.path();
            if is_clutter(&entry.file_name()) {
                continue;
            }
            match std::fs::metadata(&path) {
                Ok(metadata) if metadata.is_dir() => {
                    let file_id = file_id(&metadata);
                    if above.contains(&file_id) {
                        self.skip(scope, &path, "it is a link to a folder that holds it".into());
                    } else if scope.written != Some(file_id) && !is_base(&path) {
                        above.push(file_id);
                        self.enter(scope, &path, above)?;
                        above.pop();
                    }
                }
                Ok(metadata) if metadata.is_file() => self.add(scope, path, &metadata),
                // Reading a pipe or a device would block forever.
                Ok(_) => self.skip(scope, &path, "it is not a regular file".into()),
                Err(error) => self.skip(scope, &path, why_unreadable(&path, &error)),
            }
        }
        if self.images.len() == images && folder != scope.root {
            self.empty.truncate(empty);
            self.empty.push(scope.name(folder));
        }
        Ok(())
    }

    fn add(&mut self, scope: &Scope, path: PathBuf, metadata: &Metadata) {
        let name = scope.name(&path);
        let last = path.file_name().unwrap_or_default().as_encoded_bytes();
        if last.contains(&b'\\') {
            self.backslashes.push(printable(last));
        }
        let is_table = has_extension(&path, &["csv", "tsv"]);
        if !is_table && !may_be_image(&path) {
            self.others.push(name);
            return;
        }
        if metadata.len() == 0 {
            self.skip(scope, &path, "it is empty".into());
            return;
        }
        let found = Found {
            name,
            bytes: metadata.len(),
            changed: changed(metadata),
            path,
        };
        if is_table {
            self.tables.push(found);
        } else {
            self.images.push(found);
        }
    }

    fn skip(&mut self, scope: &Scope, path: &Path, reason: String) {
        let name = scope.name(path);
        self.skipped.push(Skipped { name, reason });
    }
}

struct Scope<'a> {
    root: &'a Path,
    /// The base that the import writes to.
    written: Option<FileId>,
}

impl Scope<'_> {
    /// The name of a file below the root. A backslash separates folders: Windows creates archives that way, and
    /// some programs then unpack `cat\1.jpg` as a single file name.
    fn name(&self, path: &Path) -> String {
        let below = path.strip_prefix(self.root).unwrap_or(path);
        let name = below.as_os_str().as_encoded_bytes();
        let slashes = |byte: &u8| if *byte == b'\\' { b'/' } else { *byte };
        printable(Vec::from_iter(name.iter().map(slashes)))
    }
}

fn is_clutter(name: &OsStr) -> bool {
    name.to_str()
        .is_some_and(|name| CLUTTER.contains(&name.to_lowercase().as_str()))
}

/// Whether a folder is a base, whatever its name.
fn is_base(folder: &Path) -> bool {
    let datasets = folder.join("datasets");
    datasets.join("objects").is_dir() || datasets.join("names").is_dir()
}

/// Whether a file is named like an image or starts like one. If such a file is unusable, the decoder reports why.
fn may_be_image(path: &Path) -> bool {
    if has_extension(path, &image_file::EXTENSIONS) {
        return true;
    }
    let mut start = Vec::new();
    let read = File::open(path).and_then(|file| file.take(32).read_to_end(&mut start));
    read.is_err() || image::guess_format(&start).is_ok()
}

fn why_unreadable(path: &Path, error: &std::io::Error) -> String {
    let Ok(target) = std::fs::read_link(path) else {
        return error.to_string();
    };
    let target = printable(target.as_os_str().as_encoded_bytes());
    match error.kind() {
        ErrorKind::NotFound => format!("it is a link to {target}, which does not exist"),
        _ => format!("it is a link to {target}: {error}"),
    }
}

fn file_id(metadata: &Metadata) -> FileId {
    (metadata.dev(), metadata.ino())
}

/// Modification time of a file, in nanoseconds since 1970.
pub(super) fn changed(metadata: &Metadata) -> i128 {
    i128::from(metadata.mtime()) * 1_000_000_000 + i128::from(metadata.mtime_nsec())
}

/// The names that differ from another one only in case or in Unicode normalisation.
pub(super) fn look_alikes<'n>(names: &[&'n str]) -> Vec<&'n str> {
    let folded: Vec<String> = names.iter().map(|name| folded(name)).collect();
    let (mut seen, mut twice) = (BTreeSet::new(), BTreeSet::new());
    for name in &folded {
        if !seen.insert(name) {
            twice.insert(name);
        }
    }
    let pairs = names.iter().zip(&folded);
    pairs
        .filter(|(_, folded)| twice.contains(folded))
        .map(|(name, _)| *name)
        .collect()
}

/// A form of a name for comparisons that ignore case and Unicode normalisation.
pub(super) fn folded(name: &str) -> String {
    icu_normalizer::ComposingNormalizerBorrowed::new_nfc()
        .normalize(&name.to_lowercase())
        .into_owned()
}
