//! Lists a prefix in a store in the order of its keys, without reading any object.
//!
//! A small source is listed whole and then sorted, and so is one whose first keys come in another order. A large one is streamed
//! through a window, in which shards move to their places, and the objects that stand for folders meet their contents.

use super::sorter::Sorter;
use super::{Listed, NameRange, UNREADABLE, Unordered, Visitor};
use crate::pass::listing::{Item, Origin};
use anyhow::{Context, ensure};
use imgcalc_data::dataset::CONTENT;
use imgcalc_data::sources::blob::Store;
use imgcalc_data::sources::names::{ends_in, folder_of};
use imgcalc_data::sources::scan::store::base_of;
use imgcalc_data::sources::scan::{CONTAINERS, FileKind, NoObjects, bin_above, is_clutter, name_of, stamp};
use imgcalc_shared::task::Failure;
use imgcalc_store::base::object_version::ObjectVersion;
use imgcalc_store::base::{Page, PageRequest};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

/// A source with more objects than this is streamed, if they come in order.
const SORTED_OBJECTS_MAX: usize = if cfg!(test) { 100 } else { 100_000 };
/// Number of objects by which the listing of a streamed source is ahead.
const WINDOW_OBJECTS: usize = if cfg!(test) { 20 } else { 1000 };
/// Number of keys that are looked at to recognise a base.
const BASE_KEYS: usize = 16;

pub(super) struct Prefix {
    store: Arc<Store>,
    /// Empty, or the name of a folder in the store with its slash.
    folder: String,
    is_streamed: OnceLock<bool>,
}

/// An object, or the news that a key is that of a folder. The news sorts just before the object with that key.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Record {
    /// See [`Listed::key`].
    sort_key: String,
    key: String,
    /// The length and stamp of an object.
    version: Option<(u64, i64)>,
}

/// Turns objects into records, and sorted records into files. It leaves out hidden files, bases and folders.
#[derive(Default)]
struct Filter {
    is_streamed: bool,
    bases: BTreeSet<String>,
    /// The folder of the last object that came in, and the last folder that came out.
    folder_in: String,
    folder_out: String,
    /// The last bin that came in.
    bin_in: String,
}

impl Prefix {
    /// `file` is the name of a source that is named like a file. Returns `None` if it is one.
    pub(super) fn open(store: Arc<Store>, file: Option<String>) -> anyhow::Result<Option<Prefix>> {
        let prefix = Prefix {
            store,
            folder: file.as_ref().map_or(String::new(), |name| format!("{name}/")),
            is_streamed: OnceLock::new(),
        };
        // Spark and Dask write folders that are named like files.
        if let Some(name) = file {
            let has_one = |page: Page| page.objects.len() <= 1 && page.next.is_none();
            if prefix.store.base.head(&name)? > Some(0) || has_one(prefix.page(None, Some(2))?) {
                return Ok(None);
            }
        }
        Ok(Some(prefix))
    }

    pub(super) fn never_stream(&mut self) {
        self.is_streamed = false.into();
    }

    pub(super) fn is_streamed(&self) -> anyhow::Result<bool> {
        match self.is_streamed.get() {
            Some(&is_streamed) => Ok(is_streamed),
            None => Ok(self.survey()?.1),
        }
    }

    pub(super) fn list(&self, range: &NameRange, each: Visitor<'_>) -> anyhow::Result<()> {
        let (start, is_streamed) = if range.is_streamed {
            (self.page(range.after.as_deref().map(offset_for), None)?, true)
        } else {
            self.survey()?
        };
        if is_streamed {
            return self.stream(start, range, each);
        }
        let mut filter = Filter::default();
        let mut sorter = Sorter::new();
        let mut next = Some(start);
        while let Some(page) = next {
            for record in filter.records(page.objects, range) {
                sorter.push(record)?;
            }
            next = self.next_page(page.next)?;
        }
        let mut sorted = sorter.finish()?;
        while let Some(record) = sorted.pop()?
            && filter.hand_over(record, each)?
        {}
        Ok(())
    }

    pub(super) fn peek(&self, each: Visitor<'_>) -> anyhow::Result<()> {
        let mut filter = Filter::default();
        let mut next = Some(self.first_page()?);
        while let Some(page) = next {
            for record in BTreeSet::from_iter(filter.records(page.objects, &NameRange::default())) {
                if !filter.hand_over(record, each)? {
                    return Ok(());
                }
            }
            next = self.next_page(page.next)?;
        }
        Ok(())
    }

    /// The first objects, and whether the source is to be streamed.
    fn survey(&self) -> anyhow::Result<(Page, bool)> {
        let mut start = self.first_page()?;
        while start.objects.len() < SORTED_OBJECTS_MAX
            && let Some(page) = self.next_page(start.next.take())?
        {
            start.objects.extend(page.objects);
            start.next = page.next;
        }
        let is_streamed = start.next.is_some() && filled_keys(&start).is_sorted();
        Ok((start, *self.is_streamed.get_or_init(|| is_streamed)))
    }

    fn stream(&self, start: Page, range: &NameRange, each: Visitor<'_>) -> anyhow::Result<()> {
        let mut filter = Filter {
            is_streamed: true,
            ..Filter::default()
        };
        let after = range.after.as_deref().unwrap_or_default();
        let mut window = BTreeSet::new();
        let mut probed = Vec::new();
        // The greatest key that has come in, and the last sort key that has gone out.
        let mut newest = String::new();
        let mut done = String::new();
        let mut has_reached_last = false;
        let mut beyond_range = 0;
        let mut next = Some(start);
        while let Some(page) = next {
            for (key, version) in &page.objects {
                if *key > newest {
                    newest.clone_from(key);
                } else {
                    check_late(key, version)?;
                }
                // Some stores sort folder by folder. The ranges must meet in that order too, so that one of them notices it.
                has_reached_last |= range
                    .last
                    .as_ref()
                    .is_some_and(|last| key.split('/').ge(last.split('/')));
                beyond_range += usize::from(has_reached_last && range.ends_before(key));
            }
            window.extend(
                filter
                    .records(page.objects, range)
                    .into_iter()
                    .filter(|record| record.sort_key >= done),
            );
            let token = page.next.filter(|_| beyond_range < WINDOW_OBJECTS);
            while let Some(first) = window.first()
                && (token.is_none() || window.len() > WINDOW_OBJECTS && first.sort_key < newest)
            {
                let record = window.pop_first().expect("it has a first record");
                // The keys that show a folder to be a base may lie outside what has been listed.
                probed.retain(|folder: &String| record.key.starts_with(folder));
                for folder in folders_above(&record.key)
                    .filter(|folder| after.starts_with(folder) || newest.starts_with(folder))
                {
                    if !probed.iter().any(|known| known == folder) {
                        probed.push(folder.into());
                        filter.bases.extend(self.is_base(folder)?.then(|| folder.into()));
                    }
                }
                done.clone_from(&record.sort_key);
                if !filter.hand_over(record, each)? {
                    return Ok(());
                }
            }
            next = self.next_page(token)?;
        }
        Ok(())
    }

    fn is_base(&self, folder: &str) -> Result<bool, Failure> {
        let page = self.store.base.list_page(PageRequest {
            prefix: &format!("{folder}{CONTENT}/"),
            objects_max: Some(BASE_KEYS),
            ..PageRequest::default()
        })?;
        Ok(page.objects.iter().any(|(key, _)| base_of(key) == Some(folder)))
    }

    fn first_page(&self) -> anyhow::Result<Page> {
        let page = self.page(None, None).context(UNREADABLE)?;
        if page.objects.is_empty() && page.next.is_none() {
            return Err(NoObjects).context(UNREADABLE);
        }
        Ok(page)
    }

    pub(super) fn page(&self, after: Option<&str>, objects_max: Option<usize>) -> Result<Page, Failure> {
        self.store.base.list_page(PageRequest {
            prefix: &self.folder,
            after,
            objects_max,
            token: None,
        })
    }

    fn next_page(&self, token: Option<String>) -> Result<Option<Page>, Failure> {
        let request = PageRequest {
            prefix: &self.folder,
            token: token.as_deref(),
            ..PageRequest::default()
        };
        request
            .token
            .map(|_| self.store.base.list_page(request))
            .transpose()
    }
}

impl Filter {
    fn records(&mut self, objects: Vec<(String, ObjectVersion)>, range: &NameRange) -> Vec<Record> {
        let mut records = Vec::new();
        for (key, version) in objects {
            self.bases.extend(base_of(&key).map(String::from));
            if folder_of(&key) != self.folder_in {
                self.folder_in = folder_of(&key).into();
                records.push(self.record(self.folder_in.clone(), None));
            }
            if !is_hidden(&key) {
                let stamp = stamp::of_tag(version.tag.as_deref()) as i64;
                records.push(self.record(key, Some((version.length, stamp))));
            } else if let Some(bin) = bin_above(&key).filter(|bin| *bin != self.bin_in) {
                self.bin_in = bin.into();
                records.push(self.record(bin.into(), Some((0, 0))));
            }
        }
        records.retain(|record| range.contains(&record.sort_key));
        records
    }

    fn record(&self, key: String, version: Option<(u64, i64)>) -> Record {
        let sort_key = self.listed(&key, version.unwrap_or_default()).key().into();
        Record {
            sort_key,
            key,
            version,
        }
    }

    /// Returns whether to go on.
    fn hand_over(&mut self, record: Record, each: Visitor<'_>) -> anyhow::Result<bool> {
        let Some(version) = record.version else {
            self.folder_out = record.key;
            return Ok(true);
        };
        // Consoles make an empty object for each folder.
        if record.key == self.folder_out
            || folders_above(&record.key).any(|folder| self.bases.contains(folder))
        {
            return Ok(true);
        }
        each(self.listed(&record.key, version))
    }

    fn listed(&self, key: &str, (bytes, changed): (u64, i64)) -> Listed {
        if bin_above(key) == Some(key) {
            return Listed::Bin(key.into());
        }
        let name = name_of(key.as_bytes());
        let kind = kind_of(&name, bytes);
        // Another name than the key could sort into a range that has long been listed.
        let name = if self.is_streamed { key.into() } else { name };
        let origin = (name != key).then(|| Origin::Path(key.into()).into());
        Listed::of(
            Item {
                inode: None,
                name,
                bytes,
                changed,
                origin,
            },
            kind,
        )
    }
}

/// Without a read, only the start of an empty object is known.
fn kind_of(name: &str, bytes: u64) -> FileKind {
    FileKind::of(name, bytes, true, || (bytes == 0).then(Vec::new)).with_encoded(name)
}

fn is_hidden(key: &str) -> bool {
    key.split('/').any(is_clutter)
}

/// An empty object may stand for a folder, whose key was sorted with a slash.
fn filled_keys(page: &Page) -> impl Iterator<Item = &String> {
    page.objects
        .iter()
        .filter(|(_, version)| version.length > 0)
        .map(|(key, _)| key)
}

/// Fails if an object that comes after a greater key may hold images.
fn check_late(key: &str, version: &ObjectVersion) -> anyhow::Result<()> {
    let has_images = matches!(
        kind_of(key, version.length),
        FileKind::Image | FileKind::Container
    );
    ensure!(version.length == 0 || !has_images || is_hidden(key), Unordered);
    Ok(())
}

/// Each with its slash.
fn folders_above(key: &str) -> impl Iterator<Item = &str> {
    key.match_indices('/').map(|(slash, _)| &key[..=slash])
}

/// Where the store must start for a range that begins after this sort key. The shard `a.tar` sorts after `a.tar.idx`.
fn offset_for(after: &str) -> &str {
    let mut ends = after
        .match_indices(|letter: char| letter < '/')
        .map(|(end, _)| end)
        .chain([after.len()]);
    ends.find(|&end| ends_in(&after[..end], &CONTAINERS))
        .map_or(after, |end| &after[..end - 1])
}
