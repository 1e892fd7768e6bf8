//! Reads the files that a listing names. A file that cannot be read fails alone, but an outage fails the work.

use super::shard::{Member, Shard, ShardEnd, Storage};
use super::source::container_of;
use crate::pass::listing::{Item, Root};
use bytes::Bytes;
use imgcalc_data::Base;
use imgcalc_data::files::image_file::FILE_BYTES_MAX;
use imgcalc_data::sources::blob::{Blob, check_length};
use imgcalc_data::sources::scan::{self, SIGNATURE_BYTES};
use imgcalc_shared::task::Failure;
use imgcalc_store::base::object_version::ObjectVersion;
use imgcalc_store::base::{ObjectError, reach};
use std::collections::{HashMap, VecDeque};
use std::ffi::OsStr;
use std::io::{self, Read};
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

const GONE: &str = "it has left the source";

/// Number of containers that stay open while nobody reads them.
const IDLE_CONTAINERS_MAX: usize = 4;
/// A larger object without an extension is read only if it starts like an image.
const UNSEEN_BYTES_MAX: u64 = 16 << 20;

pub(super) struct Files {
    pub(super) root: Root,
    storage: Storage,
    pub(super) is_file: bool,
    witnesses: Vec<Item>,
    /// The containers that were last asked for, the latest first.
    opened: Mutex<VecDeque<Arc<OpenContainer>>>,
    /// Held while a container is opened, so that many readers do not unpack many at once.
    opening: Mutex<()>,
}

struct OpenContainer {
    shard: Arc<Shard>,
    /// Its files by name, or why it cannot be opened.
    index: OnceLock<Result<HashMap<String, Blob>, String>>,
}

/// The objects of a source in a store.
pub(super) struct Objects {
    pub(super) base: Base,
    /// The keys of objects that show whether the store works: the one that was read last, and others from all over the source.
    last_read: Mutex<Option<String>>,
    witnesses: Vec<String>,
}

impl Files {
    /// `witnesses` are loose files or shards from all over the source. If none can be read, the source counts as out of reach.
    pub(super) fn new(root: Root, is_file: bool, witnesses: Vec<Item>) -> Files {
        let storage = match &root {
            Root::Folder(folder) => Storage::Folder(folder.clone()),
            Root::Store(store) => Storage::Store(Arc::new(Objects {
                base: store.base.clone(),
                last_read: Mutex::default(),
                witnesses: witnesses
                    .iter()
                    .filter(|item| item.bytes > 0)
                    .map(key_of)
                    .collect(),
            })),
        };
        Files {
            root,
            storage,
            is_file,
            witnesses,
            opened: Mutex::default(),
            opening: Mutex::default(),
        }
    }

    pub(super) fn check_sight(&self) -> anyhow::Result<()> {
        self.root.check_sight(&self.witnesses)
    }

    /// The whole file as it is now, or why it cannot be read. `offset` is [`Member::offset`]. Of a large object for which
    /// [`is_no_image`] holds, only the start is returned.
    pub(super) fn read(&self, item: &Item, offset: Option<u64>) -> anyhow::Result<Result<Bytes, String>> {
        if let Storage::Store(objects) = &self.storage
            && item.bytes > UNSEEN_BYTES_MAX
            && is_listed_unread(item)
            && let Ok((start, _)) = objects.read(item, Some(0..SIGNATURE_BYTES))?
            && is_no_image(item, &start)
        {
            return Ok(Ok(start));
        }
        if let Err(why) = check_length(item.bytes, FILE_BYTES_MAX) {
            return Ok(Err(why));
        }
        let read = match (container_of(item), offset, &self.storage) {
            (Some(container), Some(offset), _) => {
                let shard = self.shard(container);
                let read = shard.entry().blob.part(offset..offset.saturating_add(item.bytes));
                shard.check()?;
                read.map(Bytes::from).map_err(why_unreadable)
            }
            (Some(container), None, _) => self.read_by_name(container, &item.name)?,
            (None, _, Storage::Store(objects)) => objects.read(item, None)?.map(|(bytes, _)| bytes),
            (None, _, Storage::Folder(folder)) => read_file(folder, item).map_err(why_unreadable),
        };
        if let Err(why) = &read {
            self.check_sight_after(why)?;
        }
        Ok(read)
    }

    /// Reads a shard once, and hands over each of its images, always in the same order. `wants_bytes` may be asked early, and more
    /// than once for a name. An error is an outage, or that of `each`.
    pub(super) fn stream(
        &self,
        shard: &Item,
        wants_bytes: &dyn Fn(&str) -> bool,
        each: &mut dyn FnMut(Member) -> anyhow::Result<()>,
    ) -> anyhow::Result<ShardEnd> {
        let end = self.shard(shard).stream(wants_bytes, each)?;
        if let Some(broken) = end
            .unusable
            .iter()
            .find(|file| end.is_passing && file.name == shard.name)
        {
            self.check_sight_after(&broken.reason)?;
        }
        Ok(end)
    }

    /// Fails if a file could not be read because the whole source is away. A store has been checked for all other reasons.
    fn check_sight_after(&self, reason: &str) -> anyhow::Result<()> {
        if matches!(self.storage, Storage::Folder(_)) || reason.ends_with(GONE) {
            self.check_sight()?;
        }
        Ok(())
    }

    fn shard(&self, item: &Item) -> Arc<Shard> {
        Shard::new(item.clone(), self.storage.clone(), self.is_file)
    }

    fn read_by_name(&self, container: &Item, name: &str) -> anyhow::Result<Result<Bytes, String>> {
        let container = self.container(container);
        let index = container.index.get_or_init(|| {
            let _turn = lock(&self.opening);
            container.shard.index().map_err(|why| format!("{why:#}"))
        });
        let sight = index
            .as_ref()
            .err()
            .map_or(Ok(()), |why| self.check_sight_after(why));
        let read =
            || -> Result<Vec<u8>, String> { index.as_ref()?.get(name).ok_or(GONE)?.read(FILE_BYTES_MAX) };
        let read = read();
        if let Err(outage) = container.shard.check().map_err(anyhow::Error::from).and(sight) {
            lock(&self.opened).retain(|other| !Arc::ptr_eq(other, &container));
            return Err(outage);
        }
        Ok(read.map(Bytes::from))
    }

    fn container(&self, item: &Item) -> Arc<OpenContainer> {
        let mut opened = lock(&self.opened);
        let position = opened.iter().position(|container| container.shard.item == *item);
        let container = position
            .and_then(|position| opened.remove(position))
            .unwrap_or_else(|| {
                Arc::new(OpenContainer {
                    shard: self.shard(item),
                    index: OnceLock::new(),
                })
            });
        opened.push_front(container.clone());
        let mut idle = 0;
        opened.retain(|container| {
            let is_idle = Arc::strong_count(container) == 1;
            idle += usize::from(is_idle);
            !is_idle || idle <= IDLE_CONTAINERS_MAX
        });
        container
    }
}

impl Objects {
    /// An object or a range of it, or why only this object cannot be read.
    pub(super) fn read(
        &self,
        item: &Item,
        range: Option<Range<u64>>,
    ) -> Result<Result<(Bytes, ObjectVersion), String>, Failure> {
        let key = key_of(item);
        let witnesses = || {
            lock(&self.last_read)
                .iter()
                .chain(&self.witnesses)
                .cloned()
                .collect()
        };
        let read = self.base.get_listed(&key, range, &witnesses)?;
        if read.as_ref().is_ok_and(|(bytes, _)| !bytes.is_empty()) {
            *lock(&self.last_read) = Some(key);
        }
        Ok(read.map_err(|error| match error {
            ObjectError::Missing => GONE.into(),
            ObjectError::Unreadable(why) => why,
        }))
    }
}

/// Whether a file was listed as an image only because it has no extension, and these bytes of it show that it is none.
pub(super) fn is_no_image(item: &Item, file: &[u8]) -> bool {
    is_listed_unread(item) && !scan::starts_like_image(file)
}

fn is_listed_unread(item: &Item) -> bool {
    container_of(item).is_none() && !scan::has_extension(&scan::name_of(item.path()))
}

pub(super) fn why_unreadable(error: io::Error) -> String {
    if error.kind() == io::ErrorKind::NotFound {
        GONE.into()
    } else {
        error.to_string()
    }
}

fn read_file(folder: &Path, item: &Item) -> io::Result<Bytes> {
    let file = reach::open(&folder.join(OsStr::from_bytes(item.path())))?;
    let mut bytes = Vec::with_capacity(item.bytes as usize + 1);
    file.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(bytes.into())
}

fn key_of(item: &Item) -> String {
    String::from_utf8_lossy(item.path()).into()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
