//! Lists the files of a source, and sorts them by kind. Links are followed, and hidden files are ignored.

pub mod disk;
pub mod stamp;
pub mod store;

use super::blob::{Blob, Place, Store};
use super::budget::Budget;
use super::names::{ends_in, last, without_extension};
use super::source::Part;
use crate::files::image_file;
use crate::files::metadata::Metadata;
use anyhow::ensure;
use imgcalc_program::printable;
use imgcalc_shared::dataset::Skipped;
use imgcalc_shared::format::Size;
use std::path::Path;
use std::sync::Arc;

pub use disk::changed;
pub use store::NoObjects;

/// Maximum number of files in a source, including the members and rows of its containers.
pub(crate) const FILES_MAX: usize = 50_000_000;

/// Extensions of the files that hold other files.
pub const CONTAINERS: [&str; 8] = ["zip", "tar", "tgz", "tar.gz", "tar.zst", "tzst", "parquet", "pq"];

/// Extensions of the files that may hold labels.
pub(crate) const TEXTS: [&str; 14] = [
    "csv", "tsv", "tab", "txt", "lst", "list", "json", "jsonl", "ndjson", "cls", "csv.gz", "tsv.gz",
    "jsonl.gz", "txt.gz",
];

/// Files and folders that operating systems and other programs leave alongside images, in lower case.
const CLUTTER: [&str; 12] = [
    ".cache",
    ".ds_store",
    ".fseventsd",
    ".git",
    ".ipynb_checkpoints",
    ".spotlight-v100",
    ".svn",
    "__macosx",
    "system volume information",
    "lost+found",
    "thumbs.db",
    "desktop.ini",
];

/// The folders in which Synology, QNAP, NetApp, Samba, ZFS, Syncthing and others keep deleted files, snapshots and thumbnails.
const BINS: [&str; 19] = [
    "#recycle",
    "#snapshot",
    "$recycle.bin",
    ".@__thumb",
    ".recycle",
    ".snapshot",
    ".snapshots",
    ".stversions",
    ".zfs",
    "@__thumb",
    "@eadir",
    "@recently-snapshot",
    "@recycle",
    "@sharebin",
    "@sharesnap",
    "@transcode",
    "network trash folder",
    "recycler",
    "~snapshot",
];

/// What a conversion puts in the name of a result that another has replaced, and the name of its table of times and places.
pub const REPLACED: &str = ".replaced-";
pub const CAPTURES: &str = "imgcalc-captures.ndjson";

/// The extension of the files that `imgcalc encode` writes. They get answers, but are not imported.
pub const ENCODED: [&str; 1] = ["ic"];

/// Number of bytes at the start of a file that tell whether it is an image.
pub const SIGNATURE_BYTES: u64 = 32;

/// Reasons for which a file is skipped.
pub const EMPTY: &str = "it is empty";
pub const SAME_NAME: &str = "another file has the same name; rename one";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// It is named like an image or starts like one. If it is unusable, the decoder reports why.
    Image,
    EmptyImage,
    Container,
    Text,
    Other,
}

/// A file of a source, or of one of its containers.
#[derive(Clone)]
pub struct Entry {
    /// Its path below the source, which may lead through a container.
    pub name: String,
    /// Its path if all containers were unpacked, where that differs.
    pub unpacked: Option<String>,
    /// The split that the name of its container stands for.
    pub part: Option<Part>,
    pub blob: Blob,
    /// Differs after the file has been changed.
    pub changed: i128,
}

#[derive(Clone, Default)]
pub struct Scan {
    /// Files that may be images, folder by folder.
    pub images: Vec<Entry>,
    /// Files that may hold labels.
    pub texts: Vec<Entry>,
    /// Zip, tar and Parquet files that have not been opened.
    pub containers: Vec<Entry>,
    /// Paths of all other files.
    pub others: Vec<String>,
    pub other_files: Vec<Entry>,
    /// Names of the topmost folders without images.
    pub empty: Vec<String>,
    /// Files and links that cannot be used, with the reasons.
    pub skipped: Vec<Skipped>,
    /// The hidden files, if they were asked for. No import reads them.
    pub hidden: Option<Vec<Entry>>,
    /// With those, the names of what [`is_residue`] holds for.
    pub residue: Vec<String>,
    /// Hidden images and folders, if hidden files are not wanted.
    pub overlooked: Vec<String>,
    /// Names that contain backslashes.
    pub backslashes: Vec<String>,
    /// The paths of the links on this machine that were followed.
    pub links: Vec<std::path::PathBuf>,
    /// Whether the source is one file, whose name then says nothing about its contents.
    pub is_file: bool,
    /// Whether a container that has been opened consists of several archives.
    pub has_joined_archives: bool,
    pub store: Option<Arc<Store>>,
    pub budget: Arc<Budget>,
}

impl Entry {
    pub fn new(name: String, blob: Blob, changed: i128) -> Entry {
        Entry {
            name,
            unpacked: None,
            part: None,
            blob,
            changed,
        }
    }

    pub fn path(&self) -> &str {
        self.unpacked.as_ref().unwrap_or(&self.name)
    }

    pub fn kind(&self) -> FileKind {
        let start = || self.blob.start(SIGNATURE_BYTES).ok();
        FileKind::of(&self.name, self.blob.bytes, self.blob.is_remote(), start)
    }

    /// The size of its upright picture, from as few bytes as possible.
    pub fn image_size(&self) -> Option<Size> {
        let start = self.blob.start(1 << 17).ok()?;
        let is_enough = start.starts_with(b"\xff\xd8") || start.starts_with(b"\x89PNG");
        let size = is_enough.then(|| Metadata::of(&start).size()).flatten();
        size.or_else(|| Metadata::of(&self.blob.read(image_file::FILE_BYTES_MAX).ok()?).size())
    }
}

impl Scan {
    /// Lists a folder, a file, or a place in an object store. Bases are passed over, and so is the folder `written`.
    pub fn of(source: &Path, written: Option<&Path>) -> anyhow::Result<Scan> {
        Scan::default().list(source, written)
    }

    /// Like [`Scan::of`], but nothing is passed over without being named.
    pub fn with_hidden(source: &Path, written: Option<&Path>) -> anyhow::Result<Scan> {
        let empty = Scan {
            hidden: Some(Vec::new()),
            ..Scan::default()
        };
        empty.list(source, written)
    }

    fn list(self, source: &Path, written: Option<&Path>) -> anyhow::Result<Scan> {
        match url_of(source) {
            Some(url) => store::list(url, self),
            None => disk::list(source, written, self),
        }
    }

    /// A file on this machine, under the name that it has among `known` if it is one of them.
    pub fn file(path: &Path, known: &[Entry]) -> Option<Entry> {
        crate::base::reach::check(path).ok()?;
        let (metadata, whole) = (std::fs::metadata(path).ok()?, path.canonicalize().ok()?);
        let is_it = |entry: &&Entry| matches!(&entry.blob.place, Place::File(own) if own.canonicalize().is_ok_and(|own| own == whole));
        let name = printable(path.file_name()?.as_encoded_bytes());
        let outside = metadata
            .is_file()
            .then(|| disk::entry(name, path.into(), &metadata));
        known.iter().find(is_it).cloned().or(outside)
    }

    pub fn add(&mut self, entry: Entry) -> anyhow::Result<()> {
        ensure!(
            self.images.len() + self.texts.len() + self.others.len() + self.skipped.len() < FILES_MAX,
            "it holds more than {FILES_MAX} files; import a part of it"
        );
        match entry.kind() {
            FileKind::Container => self.containers.push(entry),
            FileKind::Text => self.texts.push(entry),
            FileKind::Other => {
                self.others.push(entry.path().into());
                self.other_files.push(entry);
            }
            FileKind::EmptyImage => self.skip(entry.name, EMPTY),
            FileKind::Image => self.images.push(entry),
        }
        Ok(())
    }

    /// Adds a file for whose path [`is_clutter`] holds.
    pub(crate) fn hide(&mut self, entry: Entry) {
        match &mut self.hidden {
            Some(_) if entry.name.split('/').any(is_residue) => self.residue.push(entry.name),
            Some(hidden) => hidden.push(entry),
            None => self.overlook(&entry.name, false),
        }
    }

    /// Notes a hidden file or folder that may hold images of the user's.
    pub(crate) fn overlook(&mut self, path: &str, is_folder: bool) {
        let is_hidden = path.split('/').any(|name| name.starts_with('.'));
        if is_hidden
            && !path.split('/').any(is_residue)
            && (is_folder || ends_in(path, &image_file::EXTENSIONS))
        {
            self.overlooked.push(printable(path));
        }
    }

    fn pass_over_base(&mut self, name: String) {
        if self.hidden.is_some() {
            self.skip(
                name,
                "it is a base, or leads to the result; move it out of the source",
            );
        }
    }

    /// Sets the budget by the size of the containers alone.
    pub fn allow_for_containers(&mut self) {
        self.budget = Arc::new(Budget::new(
            self.containers.iter().map(|file| file.blob.bytes).sum(),
        ));
    }

    pub fn skip(&mut self, name: String, reason: impl Into<String>) {
        let reason = reason.into();
        self.skipped.push(Skipped { name, reason });
    }

    /// Like [`name_of`], and notes any backslashes.
    pub(crate) fn name_of(&mut self, path: &[u8]) -> String {
        let (_, file) = split_path(path);
        if file.contains(&b'\\') {
            self.backslashes.push(printable(file));
        }
        name_of(path)
    }

    /// Fails if the object store of the source has failed.
    pub(crate) fn check_store(&self) -> anyhow::Result<()> {
        self.store.as_ref().map_or(Ok(()), |store| store.check())
    }
}

/// Whether a component of a path is hidden, or was left by an operating system.
pub fn is_clutter(name: &str) -> bool {
    let is_replaced = name
        .rsplit_once(REPLACED)
        .is_some_and(|(_, sum)| sum.len() == 16 && u64::from_str_radix(sum, 16).is_ok());
    name.starts_with('.') || is_residue(name) || is_replaced || name.ends_with(CAPTURES)
}

/// Whether it is certainly no part of a dataset: the thumbnails, caches and records of other programs, and of a conversion.
pub fn is_residue(name: &str) -> bool {
    ["._", ".imgcalc."].iter().any(|start| name.starts_with(start))
        || CLUTTER.iter().any(|clutter| clutter.eq_ignore_ascii_case(name))
        || is_bin(name)
}

/// Whether a folder of this name holds copies of images: deleted ones, snapshots or thumbnails.
pub fn is_bin(name: &str) -> bool {
    [".Trash", "@GMT-"].iter().any(|start| name.starts_with(start))
        || BINS.iter().any(|bin| bin.eq_ignore_ascii_case(name))
}

/// The start of a path, with its slash, if the first hidden folder on the way is a bin.
pub fn bin_above(path: &str) -> Option<&str> {
    let mut folders = path.match_indices('/').map(|(slash, _)| &path[..slash]);
    let hidden = folders.find(|folder| is_clutter(last(folder)))?;
    is_bin(last(hidden)).then(|| &path[..=hidden.len()])
}

/// The URL of a source that is in a store.
pub fn url_of(source: &Path) -> Option<&str> {
    source
        .to_str()
        .filter(|text| text.contains("://") && !source.exists())
}

/// The name of a file with this path. A backslash in its last component separates folders: Windows creates archives
/// that way, and some programs then unpack `cat\1.jpg` as a single file name.
pub fn name_of(path: &[u8]) -> String {
    let (folder, file) = split_path(path);
    let slashes = file.iter().map(|&byte| if byte == b'\\' { b'/' } else { byte });
    printable(Vec::from_iter(folder.iter().copied().chain(slashes)))
}

/// The folder with its slash, and the last component.
fn split_path(path: &[u8]) -> (&[u8], &[u8]) {
    path.split_at(memchr::memrchr(b'/', path).map_or(0, |slash| slash + 1))
}

pub fn has_extension(name: &str) -> bool {
    without_extension(last(name)) != last(name)
}

pub fn starts_like_image(file: &[u8]) -> bool {
    let start = &file[..file.len().min(SIGNATURE_BYTES as usize)];
    image::guess_format(start).is_ok() || image_file::is_heic(start)
}

impl FileKind {
    /// `start` is asked for the first [`SIGNATURE_BYTES`] if the name does not decide. A file without them may be an image.
    pub fn of(name: &str, bytes: u64, is_remote: bool, start: impl FnOnce() -> Option<Vec<u8>>) -> FileKind {
        let image = if bytes == 0 {
            FileKind::EmptyImage
        } else {
            FileKind::Image
        };
        // Each look into a store takes a request.
        let may_look = || !is_remote || !has_extension(name);
        if ends_in(name, &image_file::EXTENSIONS) {
            image
        } else if ends_in(name, &CONTAINERS) {
            FileKind::Container
        } else if ends_in(name, &TEXTS) {
            FileKind::Text
        } else if may_look() && start().is_none_or(|start| starts_like_image(&start)) {
            image
        } else {
            FileKind::Other
        }
    }

    /// The kind of a file with this name where [`ENCODED`] files count as images.
    pub fn with_encoded(self, name: &str) -> FileKind {
        if self == FileKind::Other && ends_in(name, &ENCODED) {
            FileKind::Image
        } else {
            self
        }
    }
}
