//! One budget of memory and one of unpacked bytes for a whole source, so that a small file cannot exhaust the machine.
//!
//! Readers ask before they allocate, with an estimate. Images are not counted: only a few are decoded at a time.

use crate::memory;
use anyhow::bail;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Lists and labels may take this multiple of the source's size in memory, plus [`MEMORY_MIB`].
const MEMORY_GROWTH: u64 = 64;
const MEMORY_MIB: u64 = 256;
/// Containers may unpack to this multiple of the source's size, plus 1 GiB.
const UNPACKED_GROWTH: u64 = 100;

/// The memory of a file in the list, of a row, and of a cell, each without its text.
pub(crate) const FILE_BYTES: u64 = 400;
pub(crate) const ROW_BYTES: u64 = 160;
pub(crate) const CELL_BYTES: u64 = 8;

#[derive(Default)]
pub struct Budget {
    source_bytes: u64,
    memory: AtomicU64,
    unpacked: AtomicU64,
    /// The first refusal. It ends the import, because a table must not be passed over for want of memory.
    refusal: OnceLock<String>,
}

impl Budget {
    pub fn new(source_bytes: u64) -> Budget {
        Budget {
            source_bytes,
            ..Budget::default()
        }
    }

    pub(crate) fn memory_left(&self) -> u64 {
        self.memory_of_source()
            .min(memory::allowed())
            .saturating_sub(self.memory_used())
    }

    pub(crate) fn memory_used(&self) -> u64 {
        self.memory.load(Relaxed)
    }

    /// Gives back all that was taken since [`Budget::memory_used`] returned this. No other thread may be reading the source.
    pub(crate) fn release_to(&self, used: u64) {
        self.memory.store(used, Relaxed);
    }

    /// For memory that the file `name` needs only briefly.
    pub(crate) fn check_memory(&self, name: &str, bytes: u64) -> anyhow::Result<()> {
        if bytes > self.memory_left() {
            let limit = if self.memory_of_source() <= memory::allowed() {
                format!(
                    "{MEMORY_MIB} MiB plus {MEMORY_GROWTH} times the size of the source; if you trust the file, unpack it yourself"
                )
            } else {
                format!(
                    "{} MiB on this machine; import a part of the source, and append the rest",
                    memory::allowed() >> 20
                )
            };
            let _ = self.refusal.set(format!(
                "with {name}, the lists and labels of the source would exceed their limit of memory, which is {limit}. If the file is \
                 not needed, move it out of the source"
            ));
        }
        self.check()
    }

    pub(crate) fn take_memory(&self, name: &str, bytes: u64) -> anyhow::Result<()> {
        self.check_memory(name, bytes)?;
        self.memory.fetch_add(bytes, Relaxed);
        Ok(())
    }

    /// For bytes that are unpacked, whether or not they go to a temporary file.
    pub fn take_unpacked(&self, name: &str, bytes: u64) -> anyhow::Result<()> {
        let limit = self
            .source_bytes
            .saturating_mul(UNPACKED_GROWTH)
            .saturating_add(1 << 30);
        if self.unpacked.fetch_add(bytes, Relaxed).saturating_add(bytes) > limit {
            let _ = self.refusal.set(format!(
                "with {name}, the source unpacks to more than its limit, which is 1 GiB plus {UNPACKED_GROWTH} times its size; if you \
                 trust it, unpack it yourself"
            ));
        }
        self.check()
    }

    /// Fails if anything has been refused.
    pub(crate) fn check(&self) -> anyhow::Result<()> {
        if let Some(refusal) = self.refusal.get() {
            bail!("{refusal}");
        }
        Ok(())
    }

    fn memory_of_source(&self) -> u64 {
        self.source_bytes
            .saturating_mul(MEMORY_GROWTH)
            .saturating_add(MEMORY_MIB << 20)
    }
}
