//! Reads the files that a listing names. A file that cannot be read fails alone, but an outage fails the work.

use super::source::{container_of, members};
use crate::base::reach;
use crate::files::image_file::FILE_BYTES_MAX;
use crate::pass::listing::{Item, Root};
use crate::sources::blob::{Blob, Place};
use bytes::Bytes;
use std::collections::{HashMap, VecDeque};
use std::io::Read;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

const GONE: &str = "it has left the source";

/// The files in a container by name, or why it cannot be opened.
type Members = Result<HashMap<String, Blob>, String>;

pub(super) struct Files {
    pub(super) root: Root,
    is_file: bool,
    witnesses: Vec<Item>,
    /// The containers that were last asked for, the latest first, and how many are kept.
    opened: Mutex<VecDeque<(Item, Arc<OnceLock<Members>>)>>,
    opened_max: usize,
}

impl Files {
    /// For so many readers, each in its own part of the source.
    pub(super) fn new(root: Root, is_file: bool, witnesses: Vec<Item>, readers: usize) -> Files {
        Files {
            root,
            is_file,
            witnesses,
            opened: Mutex::default(),
            opened_max: readers + 1,
        }
    }

    pub(super) fn check_sight(&self) -> anyhow::Result<()> {
        self.root.check_sight(&self.witnesses)
    }

    /// The whole file as it is now, or why it cannot be read.
    pub(super) fn read(&self, item: &Item) -> anyhow::Result<Result<Bytes, String>> {
        if item.bytes > FILE_BYTES_MAX {
            return Ok(Err(format!(
                "it has {} bytes, but at most {FILE_BYTES_MAX} are allowed",
                item.bytes
            )));
        }
        let read = match (container_of(item), self.root.entry(item).blob.place) {
            (Some(container), _) => self.member(container, &item.name),
            (None, Place::Object(store, key)) => match store.base.get(&key) {
                Err(failure) if store.base.exists(&key)? => return Err(failure.into()),
                read => read.or(Err(GONE.into())),
            },
            (None, Place::File(path)) => {
                let mut bytes = Vec::with_capacity(item.bytes as usize + 1);
                match reach::open(&path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes)) {
                    Ok(_) => Ok(bytes.into()),
                    Err(error) if error.kind() == std::io::ErrorKind::NotFound => Err(GONE.into()),
                    Err(error) => Err(error.to_string()),
                }
            }
            (None, _) => Err(GONE.into()),
        };
        if read.is_err() {
            self.root.store().map_or(Ok(()), |store| store.check())?;
            self.check_sight()?;
        }
        Ok(read)
    }

    fn member(&self, container: &Item, name: &str) -> Result<Bytes, String> {
        let cell = {
            let mut opened = self.opened.lock().unwrap_or_else(PoisonError::into_inner);
            let known = opened
                .iter()
                .position(|(own, _)| own == container)
                .and_then(|at| opened.remove(at));
            opened.push_front(known.unwrap_or_else(|| (container.clone(), Arc::default())));
            opened.truncate(self.opened_max);
            opened[0].1.clone()
        };
        let open = || {
            let entry = self.root.entry(container);
            if let Place::Object(store, key) = &entry.blob.place
                && store
                    .base
                    .head(key)
                    .is_ok_and(|bytes| bytes != Some(container.bytes))
            {
                // Reading it would count as an outage.
                return Err("its container has changed since the source was listed".into());
            }
            let scan = members(&self.root, &entry, self.is_file).map_err(|why| format!("{why:#}"))?;
            // Of two files with one name, the first counts.
            let files = scan.images.into_iter().chain(scan.other_files).rev();
            Ok(files.map(|file| (file.name, file.blob)).collect())
        };
        // On a thread of its own, because a thread of a pool that waits for other threads takes further files meanwhile.
        let apart = || {
            std::thread::scope(|scope| {
                scope
                    .spawn(open)
                    .join()
                    .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            })
        };
        let blob = cell.get_or_init(apart).as_ref()?.get(name).ok_or(GONE)?;
        blob.read(FILE_BYTES_MAX).map(Bytes::from)
    }
}
