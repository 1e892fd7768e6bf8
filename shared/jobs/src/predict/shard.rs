//! Reads an archive or a Parquet file of a source, as long as it is the one that was listed.

use super::files::{Objects, why_unreadable};
use crate::pass::listing::{Item, Origin};
use bytes::Bytes;
use imgcalc_data::sources::blob::{Blob, Pieces, Place};
use imgcalc_data::sources::containers::{self, Spool, stream};
use imgcalc_data::sources::options::Options;
use imgcalc_data::sources::scan::{self, Entry, Scan, stamp};
use imgcalc_shared::task::Failure;
use imgcalc_store::base::object_version::ObjectVersion;
use imgcalc_store::base::{PageRequest, reach};
use std::collections::HashMap;
use std::ffi::OsStr;
use std::io;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

pub(super) use stream::ShardEnd;

const CHANGED: &str = "the archive or Parquet file has changed since the source was listed";

/// An image in a shard.
pub(super) struct Member {
    pub(super) item: Item,
    /// Where the shard holds its plain bytes, if it does.
    pub(super) offset: Option<u64>,
    /// Its bytes or why they cannot be used; `None` if they were not wanted.
    pub(super) file: Option<Result<Bytes, String>>,
}

/// What the files of a source are read from.
#[derive(Clone)]
pub(super) enum Storage {
    Folder(PathBuf),
    Store(Arc<Objects>),
}

pub(super) struct Shard {
    pub(super) item: Item,
    storage: Storage,
    /// Whether it is the whole source.
    is_alone: bool,
    /// The readers of containers pass on only the text of an error.
    outage: OnceLock<Failure>,
}

impl Shard {
    pub(super) fn new(item: Item, storage: Storage, is_alone: bool) -> Arc<Shard> {
        let outage = OnceLock::new();
        Arc::new(Shard {
            item,
            storage,
            is_alone,
            outage,
        })
    }

    /// Fails if a read has found that the whole store does not work.
    pub(super) fn check(&self) -> Result<(), Failure> {
        self.outage.get().cloned().map_or(Ok(()), Err)
    }

    pub(super) fn entry(self: &Arc<Self>) -> Entry {
        let blob = Blob {
            place: Place::Pieces(self.clone()),
            bytes: self.item.bytes,
        };
        Entry::new(self.item.name.clone(), blob, self.item.changed.into())
    }

    pub(super) fn stream(
        self: &Arc<Self>,
        wants_bytes: &dyn Fn(&str) -> bool,
        each: &mut dyn FnMut(Member) -> anyhow::Result<()>,
    ) -> anyhow::Result<ShardEnd> {
        let end = stream::images(&self.entry(), self.is_alone, wants_bytes, &mut |image| {
            each(Member {
                item: Item {
                    inode: None,
                    name: image.name,
                    bytes: image.bytes,
                    changed: self.item.changed,
                    origin: Some(Origin::Member(self.item.clone()).into()),
                },
                offset: image.offset,
                file: image.file,
            })
        })?;
        self.check()?;
        Ok(end)
    }

    /// Its files by name, to be read in any order. Compressed tar files and Parquet files are unpacked to a temporary file.
    pub(super) fn index(self: &Arc<Self>) -> anyhow::Result<HashMap<String, Blob>> {
        if let Ok(scan) = scan_of(self.entry(), self.is_alone) {
            // Of two files with one name, the first counts.
            let files = scan.images.into_iter().chain(scan.other_files).rev();
            return Ok(files.map(|file| (file.name, file.blob)).collect());
        }
        // A broken shard still has the images before the damage.
        let spool = Spool::new(None, false);
        let mut files = HashMap::new();
        let end = self.stream(&|_| true, &mut |member| {
            if let Some(Ok(file)) = member.file {
                files.insert(member.item.name, spool.keep(&mut &file[..], member.item.bytes)?);
            }
            Ok(())
        })?;
        match end
            .unusable
            .into_iter()
            .find(|file| end.is_passing && file.name == self.item.name)
        {
            Some(shard) => Err(anyhow::Error::msg(shard.reason)),
            None => Ok(files),
        }
    }

    fn read_file(&self, folder: &Path, range: Range<u64>) -> io::Result<Bytes> {
        let file = reach::open(&folder.join(OsStr::from_bytes(self.item.path())))?;
        let mut bytes = vec![0; (range.end - range.start) as usize];
        let read = file.read_exact_at(&mut bytes, range.start);
        let metadata = file.metadata()?;
        if metadata.len() != self.item.bytes || scan::changed(&metadata) as i64 != self.item.changed {
            return Err(io::Error::other(CHANGED));
        }
        read.map(|()| bytes.into())
    }

    fn read_object(&self, objects: &Objects, range: Range<u64>) -> Result<Result<Bytes, String>, Failure> {
        self.check()?;
        let length = range.end - range.start;
        Ok(match objects.read(&self.item, Some(range))? {
            Ok((bytes, version))
                if bytes.len() as u64 == length && self.is_unchanged(objects, &version)? =>
            {
                Ok(bytes)
            }
            Ok(_) => Err(CHANGED.into()),
            Err(why) => Err(why),
        })
    }

    fn is_unchanged(&self, objects: &Objects, version: &ObjectVersion) -> Result<bool, Failure> {
        if version.length != self.item.bytes {
            return Ok(false);
        }
        let is_listed = |tag: Option<&str>| stamp::of_tag(tag) as i64 == self.item.changed;
        // Some stores list no tags, or other ones than they send with an object.
        let tag = version.tag.as_deref();
        if tag.is_none()
            || [tag, tag.map(|tag| tag.trim_matches('"')), None]
                .into_iter()
                .any(is_listed)
        {
            return Ok(true);
        }
        let key = String::from_utf8_lossy(self.item.path());
        let page = objects.base.list_page(PageRequest {
            prefix: &key,
            objects_max: Some(1),
            ..PageRequest::default()
        })?;
        Ok(page
            .objects
            .iter()
            .any(|(listed, version)| *listed == key && is_listed(version.tag.as_deref())))
    }
}

impl Pieces for Shard {
    fn piece(&self, range: Range<u64>) -> io::Result<Bytes> {
        let read = match &self.storage {
            Storage::Folder(folder) => self.read_file(folder, range).map_err(why_unreadable),
            Storage::Store(objects) => self
                .read_object(objects, range)
                .unwrap_or_else(|failure| Err(self.outage.get_or_init(|| failure).to_string())),
        };
        read.map_err(io::Error::other)
    }

    fn is_remote(&self) -> bool {
        matches!(self.storage, Storage::Store(_))
    }
}

/// What one container holds. `is_alone` says whether it is the whole source.
pub(super) fn scan_of(container: Entry, is_alone: bool) -> anyhow::Result<Scan> {
    let mut scan = Scan {
        containers: vec![container],
        is_file: is_alone,
        ..Scan::default()
    };
    scan.allow_for_containers();
    let mut options = Options::default();
    options.labels.none = true;
    containers::open(
        &mut scan,
        &Spool::new(None, false),
        &options,
        &(),
        &mut Default::default(),
    )?;
    Ok(scan)
}
