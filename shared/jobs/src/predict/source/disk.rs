//! Lists a folder on this machine in the order of its keys.
//!
//! The key of an entry depends on what it is: a folder that can be read sorts with a slash, and one that cannot without. So each
//! entry is sorted under all keys that it may have, and is looked at only when one of them comes up.

use super::sorter::{Sorted, Sorter};
use super::{
    BRANCHES_ENOUGH, Listed, NameRange, RANGES_MAX, UNREADABLE, Visitor, evenly_spaced, out_of_reach,
};
use crate::pass::listing::Root;
use anyhow::ensure;
use imgcalc_data::sources::names::ends_in;
use imgcalc_data::sources::scan::disk::{self, FOLDERS_MAX, FileId, Target, file_id};
use imgcalc_data::sources::scan::{CONTAINERS, is_bin, is_clutter, name_of};
use imgcalc_program::{printable, printable_path};
use imgcalc_shared::task::Failure;
use imgcalc_store::base::reach;
use serde::{Deserialize, Serialize};
use std::ffi::OsStr;
use std::fs::ReadDir;
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::PathBuf;

/// The fewest files of one folder that are worth a range.
const RANGE_FILES_MIN: usize = if cfg!(test) { 4 } else { 50_000 };
/// The most ranges in a folder with more entries than that, because each range reads all its names.
const LARGE_FOLDER_RANGES_MAX: usize = 16;
/// Number of levels of folders that are looked at to divide a source.
const LEVELS_MAX: usize = 8;
/// Folders behind more links than this count towards [`FOLDERS_MAX`], because such links can make a small tree look endless.
const FREE_LINKS_MAX: usize = 2;

pub(super) struct Tree {
    path: PathBuf,
    /// Where the table is written. Only a folder matters.
    written: Option<PathBuf>,
}

#[derive(Clone)]
struct Folder {
    /// Its path below the root.
    path: PathBuf,
    /// The folders from the root down to this one.
    above: Vec<FileId>,
    /// The number of links among those.
    links: usize,
}

/// An entry of a folder, under a key that it may have.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Candidate {
    key: String,
    file_name: Vec<u8>,
    is_regular: bool,
}

enum Child {
    Folder(Folder),
    File(Listed),
}

struct Walk<'a> {
    tree: &'a Tree,
    root: Root,
    written: Option<FileId>,
    range: &'a NameRange,
}

impl Tree {
    pub(super) fn new(path: PathBuf, written: Option<PathBuf>) -> Tree {
        Tree { path, written }
    }

    pub(super) fn list(&self, range: &NameRange, each: Visitor<'_>) -> anyhow::Result<()> {
        let walk = self.walk(range);
        let top = self.top()?;
        let entries = walk.entries(&top)?.map_err(|error| self.unreadable(error))?;
        let mut open = vec![(top, entries)];
        let mut linked_folders = 0;
        loop {
            open.retain(|(_, entries)| entries.peek().is_some());
            // That is the innermost folder, unless a name with a backslash sorts among its files.
            let least = open
                .iter_mut()
                .min_by(|left, right| left.1.peek().cmp(&right.1.peek()));
            let Some((folder, entries)) = least else {
                return Ok(());
            };
            let candidate = entries.pop()?.expect("folders without entries were closed");
            let listed = match walk.child(folder, &candidate) {
                None => continue,
                Some(Child::File(listed)) => listed,
                Some(Child::Folder(child)) => match walk.entries(&child)? {
                    Ok(entries) => {
                        linked_folders += usize::from(child.links > FREE_LINKS_MAX);
                        ensure!(
                            linked_folders <= FOLDERS_MAX,
                            "{UNREADABLE}: links behind other links lead to more than {FOLDERS_MAX} folders, such as {}; remove them",
                            candidate.key
                        );
                        open.push((child, entries));
                        continue;
                    }
                    Err(error) => unreadable_folder(candidate.key, &error),
                },
            };
            if matches!(listed, Listed::Unusable(_)) {
                // A disk that has gone is not the fault of one file.
                self.top()?;
            }
            if range.contains(&listed.key()) && !each(listed)? {
                return Ok(());
            }
        }
    }

    /// Keys at which to divide the files after this key, in any order.
    pub(super) fn cuts(&self, after: &str) -> anyhow::Result<Vec<String>> {
        let range = NameRange {
            after: Some(after.into()),
            ..NameRange::default()
        };
        let walk = self.walk(&range);
        let mut cuts = Vec::new();
        let mut level = vec![self.top()?];
        for _ in 0..LEVELS_MAX {
            for folder in std::mem::take(&mut level) {
                let Ok(entries) = walk.entries(&folder)? else {
                    continue;
                };
                for (candidate, is_cut) in sample(entries)? {
                    if let Some(Child::Folder(child)) = walk.child(&folder, &candidate) {
                        level.push(child);
                    } else if !is_cut {
                        continue;
                    }
                    cuts.push(candidate.key);
                }
            }
            if level.len() >= BRANCHES_ENOUGH {
                break;
            }
        }
        Ok(cuts)
    }

    fn walk<'a>(&'a self, range: &'a NameRange) -> Walk<'a> {
        let written = self.written.as_ref().and_then(|path| path.metadata().ok());
        Walk {
            tree: self,
            root: Root::Folder(self.path.clone()),
            written: written.as_ref().map(file_id),
            range,
        }
    }

    fn top(&self) -> Result<Folder, Failure> {
        let metadata = self.path.metadata().map_err(|error| self.unreadable(error))?;
        Ok(Folder {
            path: PathBuf::new(),
            above: vec![file_id(&metadata)],
            links: 0,
        })
    }

    fn unreadable(&self, error: io::Error) -> Failure {
        out_of_reach(format!("{} cannot be read: {error}", printable_path(&self.path)))
    }
}

impl Walk<'_> {
    fn open(&self, folder: &Folder) -> io::Result<ReadDir> {
        reach::folder(&self.tree.path.join(&folder.path))?.path.read_dir()
    }

    /// The candidates that are in the range or may lead into it, or why the folder cannot be read.
    fn entries(&self, folder: &Folder) -> anyhow::Result<io::Result<Sorted<Candidate>>> {
        let after = self.range.after.as_deref().unwrap_or_default();
        let entries = match self.open(folder) {
            Ok(entries) => entries,
            Err(error) => return Ok(Err(error)),
        };
        let mut sorter = Sorter::new();
        for entry in entries {
            let entry = match entry {
                Ok(entry) => entry,
                Err(error) => return Ok(Err(error)),
            };
            let file_name = entry.file_name();
            let shown = file_name.to_string_lossy();
            if is_clutter(&shown) && !is_bin(&shown) {
                continue;
            }
            let is_regular = entry.file_type().is_ok_and(|kind| kind.is_file());
            let path = folder.path.join(&file_name).into_os_string().into_vec();
            let with_slashes = file_name.as_bytes().contains(&b'\\').then(|| name_of(&path));
            for name in with_slashes.into_iter().chain([printable(&path)]) {
                let as_folder = (!is_regular || ends_in(&name, &CONTAINERS)).then(|| format!("{name}/"));
                for key in as_folder.into_iter().chain([name]) {
                    if self.range.contains(&key) || key.ends_with('/') && after.starts_with(&key) {
                        let file_name = file_name.as_bytes().into();
                        sorter.push(Candidate {
                            key,
                            file_name,
                            is_regular,
                        })?;
                    }
                }
            }
        }
        sorter.finish().map(Ok)
    }

    /// `None` if the entry has another key, or is passed over.
    fn child(&self, folder: &Folder, candidate: &Candidate) -> Option<Child> {
        let below = folder.path.join(OsStr::from_bytes(&candidate.file_name));
        if is_bin(&String::from_utf8_lossy(&candidate.file_name)) {
            let is_folder = candidate.key.ends_with('/');
            return is_folder.then(|| Child::File(Listed::Bin(candidate.key.clone())));
        }
        let path = self.tree.path.join(&below);
        let is_link = !candidate.is_regular && path.is_symlink();
        let target = match is_link.then(|| reach::check(&path)) {
            Some(Err(refusal)) => Target::Unusable(refusal.to_string()),
            Some(Ok(())) | None => Target::of(&path, &folder.above, self.written),
        };
        let listed = match target {
            Target::Base => return None,
            Target::Unusable(reason) => Listed::unusable(printable_path(&below), reason),
            Target::File(metadata) => {
                let entry = disk::entry(name_of(below.as_os_str().as_bytes()), path, &metadata);
                Listed::of(self.root.item(&entry), entry.kind())
            }
            Target::Folder(id) => {
                let name = printable_path(&below);
                let child = Folder {
                    path: below,
                    above: [&folder.above[..], &[id]].concat(),
                    links: folder.links + usize::from(is_link),
                };
                match self.open(&child) {
                    Ok(_) => return (candidate.key == name + "/").then_some(Child::Folder(child)),
                    Err(error) => unreadable_folder(name, &error),
                }
            }
        };
        (listed.key() == candidate.key).then_some(Child::File(listed))
    }
}

/// Evenly spaced entries of a folder, each with whether it ends a range even if it is no folder.
fn sample(mut entries: Sorted<Candidate>) -> anyhow::Result<Vec<(Candidate, bool)>> {
    let mut folders = Vec::new();
    let mut spaced = Vec::new();
    let mut count = 0_usize;
    while let Some(candidate) = entries.pop()? {
        count += 1;
        if count.is_multiple_of(RANGE_FILES_MIN) {
            spaced.push((candidate, true));
        } else if !candidate.is_regular && candidate.key.ends_with('/') && folders.len() < RANGE_FILES_MIN {
            folders.push((candidate, false));
        }
    }
    let folders_max = if spaced.len() > 1 {
        LARGE_FOLDER_RANGES_MAX
    } else {
        RANGES_MAX
    };
    let mut sample = evenly_spaced(spaced, LARGE_FOLDER_RANGES_MAX);
    sample.extend(evenly_spaced(folders, folders_max));
    Ok(sample)
}

fn unreadable_folder(name: String, error: &io::Error) -> Listed {
    Listed::unusable(name, format!("it is a folder that cannot be read: {error}"))
}
