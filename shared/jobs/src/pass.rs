//! A resumable pass over a source, which any number of processes can share. Conversions are such passes, and so were the tables of release 0.4.0.
//!
//! ```text
//! PREFIX.claim                  what it is a pass of, which never changes
//! PREFIX.3.plan, PREFIX.3.done  for each round
//! PREFIX.3/STEP/17              the note of a unit, written when that is done
//! ```
//!
//! Everything that a worker writes follows from what is stored here, and the first writer of a
//! key wins. So a process may be killed, or do the work of another.

pub(crate) mod listing;

use anyhow::Context;
use imgcalc_data::Base;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::envelope;
use imgcalc_shared::task::ConvertStep;
use imgcalc_store::base::unreadable;
use rayon::prelude::*;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::io::Read;

const WHAT: &str = "imgcalc-conversion";
/// Version 1 had no receipts. Its readers must not go on with a conversion that has them.
const VERSION: u32 = 2;
/// Stands in for a value that does not fit into one request, and names the object that holds it.
const LARGE: &str = "imgcalc-large-value";
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
/// A value unpacks to at most this multiple of its size.
const GROWTH_MAX: u64 = 10_000;

pub(crate) struct State {
    pub(crate) out: Base,
    pub(crate) prefix: String,
    pub(crate) round: u32,
}

pub(crate) fn seal<T: Serialize>(value: &T) -> Vec<u8> {
    envelope::seal_densely(WHAT, VERSION, value)
}

/// Sealed, and compressed with Zstandard.
pub(crate) fn pack<T: Serialize>(value: &T) -> anyhow::Result<Vec<u8>> {
    Ok(zstd::bulk::compress(&seal(value), 1)?)
}

/// The contents of a Zstandard frame.
pub(crate) fn unpacked(frame: &[u8]) -> std::io::Result<Vec<u8>> {
    let mut contents = Vec::new();
    let most = GROWTH_MAX * frame.len() as u64;
    zstd::Decoder::with_buffer(frame)?
        .take(most)
        .read_to_end(&mut contents)?;
    if frame.is_empty() || contents.len() as u64 == most {
        return Err(std::io::ErrorKind::InvalidData.into());
    }
    Ok(contents)
}

/// Opens what [`seal`] or [`pack`] has made. `key` is for the error.
pub(crate) fn open<T: DeserializeOwned>(out: &Base, key: &str, stored: &[u8]) -> anyhow::Result<T> {
    // The envelope notices what is missing.
    let unpacked = stored
        .starts_with(&ZSTD_MAGIC)
        .then(|| unpacked(stored).unwrap_or_default());
    let bytes = unpacked.as_deref().unwrap_or(stored);
    Ok(envelope::open_long(WHAT, VERSION, bytes)
        .map_err(|why| unreadable::failure(format!("{key} in {}", out.url()), "is", &why))?)
}

pub(crate) fn read<T: DeserializeOwned>(out: &Base, key: &str) -> anyhow::Result<T> {
    let bytes = out.get(key)?;
    match envelope::open::<ObjectRef>(LARGE, 1, &bytes) {
        Ok(object) => open(out, key, &out.get_verified(&object)?),
        Err(_) => open(out, key, &bytes),
    }
}

pub(crate) fn load<T: DeserializeOwned>(out: &Base, key: &str) -> anyhow::Result<Option<T>> {
    out.exists(key)?.then(|| read(out, key)).transpose()
}

/// The first writer wins.
pub(crate) fn store<T: Serialize>(out: &Base, key: &str, value: &T) -> anyhow::Result<()> {
    store_bytes(out, key, seal(value))
}

/// The same for what [`seal`] or [`pack`] has made.
pub(crate) fn store_bytes(out: &Base, key: &str, mut bytes: Vec<u8>) -> anyhow::Result<()> {
    if bytes.len() as u64 > out.request_bytes_max() {
        let object = out.put(&format!("{key}.{}", Digest::of(&bytes).short()), bytes)?;
        bytes = envelope::seal_densely(LARGE, 1, &object);
    }
    out.put_if_absent(key, bytes)?;
    Ok(())
}

impl State {
    pub(crate) fn claim_key(&self) -> String {
        format!("{}.claim", self.prefix)
    }

    pub(crate) fn key(&self, end: &str) -> String {
        format!("{}.{}{end}", self.prefix, self.round)
    }

    /// The key of something in the round's folder.
    pub(crate) fn working(&self, name: &str) -> String {
        self.key(&format!("/{name}"))
    }

    pub(crate) fn note_key(&self, step: ConvertStep, nth: usize) -> String {
        self.working(&format!("{step}/{nth}"))
    }

    pub(crate) fn note(&self, step: ConvertStep, nth: usize, note: &impl Serialize) -> anyhow::Result<()> {
        store(&self.out, &self.note_key(step, nth), note)
    }

    pub(crate) fn note_of<T: DeserializeOwned>(&self, step: ConvertStep, nth: usize) -> anyhow::Result<T> {
        read(&self.out, &self.note_key(step, nth))
    }

    pub(crate) fn noted(&self, step: ConvertStep) -> anyhow::Result<BTreeSet<usize>> {
        Ok(self
            .out
            .names(&self.working(&step.to_string()))?
            .iter()
            .filter_map(|name| name.parse().ok())
            .collect())
    }

    /// Whoever owns the folders can delete what workers write there under another user.
    pub(crate) fn make_folders(&self, names: &[&str]) {
        for root in self.out.folder().iter() {
            for name in [""].iter().chain(names) {
                let folder = root.join(self.working(name));
                // Otherwise, the workers make them.
                let _ = std::fs::create_dir(&folder)
                    .and_then(|()| std::fs::set_permissions(&folder, root.metadata()?.permissions()));
            }
        }
    }

    pub(crate) fn delete(&self, folder: &str) -> anyhow::Result<()> {
        let Some(local) = self.out.folder() else {
            return Ok(self
                .out
                .list(folder)?
                .par_iter()
                .try_for_each(|(key, _)| self.out.delete(key))?);
        };
        match std::fs::remove_dir_all(local.join(folder)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(error).with_context(|| format!("cannot delete {folder} in {}", self.out.url()))
            }
            _ => Ok(()),
        }
    }
}
