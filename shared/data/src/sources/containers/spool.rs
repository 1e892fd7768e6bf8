//! A temporary file for the images of containers that can only be read from start to end. It has no name, so it disappears
//! with the process.

use crate::sources::blob::{Blob, Place};
use crate::sources::scan::Entry;
use anyhow::{Context, ensure};
use imgcalc_program::printable_path;
use std::io::Read;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};

/// A dry run keeps only this many bytes of images, to look at a few.
const DRY_BYTES_MAX: u64 = 64 << 20;
const CHUNK_BYTES: u64 = 1 << 20;

pub struct Spool {
    folder: PathBuf,
    is_dry: bool,
    /// Made when it is first needed.
    file: Mutex<Option<Arc<Blob>>>,
    end: AtomicU64,
}

impl Spool {
    /// `folder` is that of the base, if it is on this machine.
    pub fn new(folder: Option<PathBuf>, is_dry: bool) -> Spool {
        Spool {
            folder: folder.filter(|_| !is_dry).unwrap_or_else(std::env::temp_dir),
            is_dry,
            file: Mutex::new(None),
            end: AtomicU64::new(0),
        }
    }

    pub(super) fn wants_images(&self) -> bool {
        !self.is_dry || self.end.load(Relaxed) < DRY_BYTES_MAX
    }

    /// The same file where it can be read in any order. One in a store is read once, from start to end.
    pub fn fetch(&self, file: &Entry) -> anyhow::Result<Entry> {
        let mut file = file.clone();
        if file.blob.is_remote() || matches!(file.blob.place, Place::Deflated(..)) {
            file.blob = self.keep(&mut file.blob.stream(), file.blob.bytes)?;
        }
        Ok(file)
    }

    /// Appends the next `bytes` bytes of a stream.
    pub fn keep(&self, from: &mut dyn Read, bytes: u64) -> anyhow::Result<Blob> {
        let failed = || {
            format!(
                "a temporary file in {} cannot be written",
                printable_path(&self.folder)
            )
        };
        let whole = self.whole().with_context(failed)?;
        let Place::Spool(file) = &whole.place else {
            unreachable!("`whole` makes a spool")
        };
        let start = self.end.fetch_add(bytes, Relaxed);
        let mut chunk = Vec::with_capacity(bytes.min(CHUNK_BYTES) as usize);
        for done in (0..bytes).step_by(CHUNK_BYTES as usize) {
            let wanted = CHUNK_BYTES.min(bytes - done);
            chunk.clear();
            from.take(wanted).read_to_end(&mut chunk)?;
            ensure!(chunk.len() as u64 == wanted, "it is truncated; download it again");
            file.write_all_at(&chunk, start + done).with_context(failed)?;
        }
        Ok(Blob::within(&whole, start, bytes))
    }

    fn whole(&self) -> std::io::Result<Arc<Blob>> {
        let mut file = self.file.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(whole) = &*file {
            return Ok(whole.clone());
        }
        let place = Place::Spool(Arc::new(tempfile::tempfile_in(&self.folder)?));
        Ok(file
            .insert(Arc::new(Blob {
                place,
                bytes: u64::MAX,
            }))
            .clone())
    }
}
