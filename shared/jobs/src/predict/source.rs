//! Lists the files of a source in the order of their names, in ranges that workers can share. No container is opened.

mod disk;
mod probes;
mod sorter;
mod store;
#[cfg(test)]
mod tests;

use super::columns;
use super::place::{Place, TableFiles};
use crate::pass::listing::{Item, Origin, Root};
use anyhow::Context;
use imgcalc_data::files::local_files;
use imgcalc_data::sources::blob::{Place as Stored, Store};
use imgcalc_data::sources::scan::{self, EMPTY, ENCODED, Entry, FileKind, SAME_NAME, Scan};
use imgcalc_program::printable;
use imgcalc_shared::dataset::Skipped;
use imgcalc_shared::location::Location;
use imgcalc_shared::task::Failure;
use imgcalc_store::base::reach;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::fmt::Display;
use std::path::{Path, PathBuf};

/// Maximum number of ranges into which a source is divided.
const RANGES_MAX: usize = 256;
/// Once so many folders or prefixes are known, their contents are not divided further.
const BRANCHES_ENOUGH: usize = 64;

const UNREADABLE: &str = "cannot read the source";

/// Takes a file, and returns whether to go on.
type Visitor<'a> = &'a mut dyn FnMut(Listed) -> anyhow::Result<bool>;

/// A folder, a prefix in a store, or one file.
pub struct Source {
    pub(crate) root: Root,
    /// The members of a source that is one archive are named without it.
    pub is_file: bool,
    contents: Contents,
    table: TableFiles,
}

enum Contents {
    /// `None` if the file is hidden.
    File(Option<Listed>),
    Folder(disk::Tree),
    Prefix(store::Prefix),
    /// The images in the columns at this URL, of the dataset with this name.
    Converted(String, Option<String>),
}

/// A range of the values of [`Listed::key`]. The default has all.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NameRange {
    /// The range begins after this key.
    pub after: Option<String>,
    /// The range ends with this key.
    pub last: Option<String>,
    /// Whether the source is known to be a large one in a store that lists its keys in order.
    pub is_streamed: bool,
}

#[derive(Debug, thiserror::Error)]
#[error("the store lists its first keys in order, but later ones not")]
pub(super) struct Unordered;

/// A file of a source.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Listed {
    /// Also an object without an extension, until it has been read.
    Image(Item),
    /// An archive or a Parquet file.
    Shard(Item),
    /// It gets a row with an error.
    Unusable(Skipped),
    /// It gets no row.
    Other(String),
    /// A folder of deleted files, snapshots or thumbnails, with its slash. It is not opened.
    Bin(String),
}

impl Listed {
    /// What a listing is sorted by: the name of the row, or what the names of a shard's members start with.
    pub fn key(&self) -> Cow<'_, str> {
        match self {
            Listed::Shard(item) => format!("{}/", item.name).into(),
            Listed::Image(Item { name, .. })
            | Listed::Unusable(Skipped { name, .. })
            | Listed::Other(name)
            | Listed::Bin(name) => name.into(),
        }
    }

    fn of(mut item: Item, kind: FileKind) -> Listed {
        match kind.with_encoded(&item.name) {
            FileKind::Image => {
                // An image is named by its own path, whereas a scan takes a backslash for the end of a folder.
                if let Some(Origin::Path(path)) = item.origin.as_deref() {
                    item.name = printable(path);
                }
                Listed::Image(item)
            }
            FileKind::EmptyImage => Listed::unusable(item.name, EMPTY),
            FileKind::Container => Listed::Shard(item),
            FileKind::Text | FileKind::Other => Listed::Other(item.name),
        }
    }

    fn unusable(name: String, reason: impl Display) -> Listed {
        let reason = reason.to_string();
        Listed::Unusable(Skipped { name, reason })
    }
}

impl super::plain_items::Entry for Listed {
    fn image(&self) -> Option<&Item> {
        if let Listed::Image(item) = self {
            Some(item)
        } else {
            None
        }
    }

    fn of_image(item: Item) -> Listed {
        Listed::Image(item)
    }
}

impl NameRange {
    fn contains(&self, key: &str) -> bool {
        self.after.as_deref().is_none_or(|after| key > after) && !self.ends_before(key)
    }

    fn ends_before(&self, key: &str) -> bool {
        self.last.as_deref().is_some_and(|last| last < key)
    }
}

impl Source {
    /// For a source whose listing has failed with [`Unordered`] before. It is then listed whole, and sorted.
    pub(super) fn unordered(mut self) -> Source {
        self.never_stream();
        self
    }

    pub(super) fn never_stream(&mut self) {
        if let Contents::Prefix(prefix) = &mut self.contents {
            prefix.never_stream();
        }
    }

    /// `source` is an absolute path or a URL. What belongs to the table at `out` is left out.
    pub fn open(source: &str, out: &Place) -> anyhow::Result<Source> {
        let path = Path::new(source);
        let (root, contents) = if let Some(url) = scan::url_of(path) {
            let (base, file) = scan::store::locate(url).context(UNREADABLE)?;
            let store = Store::new(base);
            match store::Prefix::open(store.clone(), file).context(UNREADABLE)? {
                Some(prefix) => (Root::Store(store), Contents::Prefix(prefix)),
                None => single_file(path)?,
            }
        } else {
            reach::check(path).map_err(out_of_reach)?;
            let metadata = path
                .metadata()
                .map_err(|error| out_of_reach(format!("it cannot be read: {error}")))?;
            if metadata.is_dir() {
                let tree = disk::Tree::new(path.into(), local_path(out));
                (Root::Folder(path.into()), Contents::Folder(tree))
            } else {
                single_file(path)?
            }
        };
        Ok(Source {
            is_file: matches!(contents, Contents::File(_)),
            table: out.files_in(&root.place()),
            root,
            contents,
        })
    }

    /// The images that a conversion has made of `source`, which is not looked at.
    pub fn converted(source: &str, columns: &str, name: Option<&str>, out: &Place) -> Source {
        Source {
            root: Root::Folder(source.into()),
            is_file: false,
            contents: Contents::Converted(columns.into(), name.map(String::from)),
            table: out.files_in(columns),
        }
    }

    /// Hands over the files of a range in the order of their keys, until `each` returns false.
    pub fn list(&self, range: &NameRange, each: Visitor<'_>) -> anyhow::Result<()> {
        let mut previous = String::new();
        let mut visit = |mut listed: Listed| {
            if self.is_table(&listed) {
                return Ok(true);
            }
            if matches!(listed, Listed::Image(_) | Listed::Shard(_)) {
                let key = listed.key().into_owned();
                if key == previous {
                    listed = Listed::unusable(key, SAME_NAME);
                } else {
                    previous = key;
                }
            }
            each(listed)
        };
        match &self.contents {
            Contents::File(Some(file)) if range.contains(&file.key()) => visit(file.clone()).map(drop),
            Contents::File(_) => Ok(()),
            Contents::Folder(tree) => tree.list(range, &mut visit),
            Contents::Prefix(prefix) => prefix.list(range, &mut visit),
            Contents::Converted(url, name) => {
                let mut items = Vec::new();
                columns::each_item(url, name.as_deref(), |item| {
                    items.extend(range.contains(&item.name).then_some(item));
                    Ok(true)
                })?;
                items.sort_by(|first, second| first.name.cmp(&second.name));
                items.dedup_by(|later, first| later.name == first.name);
                for item in items {
                    if !each(Listed::Image(item))? {
                        break;
                    }
                }
                Ok(())
            }
        }
    }

    /// Like [`Source::list`] for all files, but the first come after one request. In a store, the order is not certain, and the
    /// files of a large base may be among them.
    pub fn peek(&self, each: Visitor<'_>) -> anyhow::Result<()> {
        match &self.contents {
            Contents::Prefix(prefix) => {
                prefix.peek(&mut |listed| Ok(self.is_table(&listed) || each(listed)?))
            }
            Contents::Converted(url, name) => {
                columns::each_item(url, name.as_deref(), |item| each(Listed::Image(item)))
            }
            Contents::File(_) | Contents::Folder(_) => self.list(&NameRange::default(), each),
        }
    }

    /// From 1 to 256 ranges that cover all later keys, in order. They depend only on the files.
    pub fn divide(&self, after: &str) -> anyhow::Result<Vec<NameRange>> {
        let (mut cuts, is_streamed) = match &self.contents {
            Contents::Folder(tree) => (tree.cuts(after)?, false),
            Contents::Prefix(prefix) if prefix.is_streamed()? => (probes::cuts(prefix, after)?, true),
            Contents::Prefix(_) | Contents::File(_) | Contents::Converted(..) => (Vec::new(), false),
        };
        cuts.retain(|cut| cut.as_str() > after);
        cuts.sort();
        cuts.dedup();
        let ends = evenly_spaced(cuts, RANGES_MAX - 1)
            .into_iter()
            .map(Some)
            .chain([None]);
        let mut start = Some(after.to_string());
        let range = |last: Option<String>| NameRange {
            after: std::mem::replace(&mut start, last.clone()),
            last,
            is_streamed,
        };
        Ok(ends.map(range).collect())
    }

    fn is_table(&self, listed: &Listed) -> bool {
        self.table.contains(&listed.key())
    }
}

/// A link in the source may lead there under another name.
fn local_path(out: &Place) -> Option<PathBuf> {
    let Location::Local(path) = out.location() else {
        return None;
    };
    Some(path.clone())
}

fn single_file(path: &Path) -> anyhow::Result<(Root, Contents)> {
    let scan = Scan::of(path, None).context(UNREADABLE)?;
    let root = Root::of(&scan, path);
    let mut files = [scan.containers, scan.images, scan.texts, scan.other_files]
        .into_iter()
        .flatten();
    let file = files
        .next()
        .map(|file| match file.kind().with_encoded(&file.name) {
            // Downloads are often misnamed.
            FileKind::Other => Listed::Shard(root.item(&file)),
            kind => Listed::of(root.item(&file), kind),
        });
    let skipped = scan.skipped.into_iter().next().map(Listed::Unusable);
    Ok((root, Contents::File(file.or(skipped))))
}

/// The failure for a source that another machine may be able to read.
fn out_of_reach(why: impl Display) -> Failure {
    Failure::storage(format!("{UNREADABLE}: {why}"))
}

fn evenly_spaced<T>(values: Vec<T>, count_max: usize) -> Vec<T> {
    let step = values.len().div_ceil(count_max).max(1);
    values.into_iter().skip(step - 1).step_by(step).collect()
}

pub(super) fn container_of(item: &Item) -> Option<&Item> {
    match item.origin.as_deref()? {
        Origin::Member(container) => Some(container),
        Origin::Path(_) => None,
    }
}

/// The image files in a folder on this machine and below it, and those that cannot be used.
pub fn image_paths(folder: &Path) -> anyhow::Result<(Vec<PathBuf>, Vec<Skipped>)> {
    let scan = Scan::of(folder, None)?;
    let path = |file: Entry| {
        if let Stored::File(path) = file.blob.place {
            Some(path)
        } else {
            None
        }
    };
    let encoded = scan
        .other_files
        .into_iter()
        .filter_map(path)
        .filter(|path| local_files::has_extension(path, &ENCODED));
    Ok((
        scan.images.into_iter().filter_map(path).chain(encoded).collect(),
        scan.skipped,
    ))
}
