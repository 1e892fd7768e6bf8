//! Measures the cost of reading: bytes needed, bytes transferred for them, requests, and bytes served by a
//! cache. Also counts the bytes written.

use imgcalc_shared::attempt::Reads;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Counters that any number of threads may update.
#[derive(Debug, Default)]
pub(super) struct Meter {
    needed: AtomicU64,
    read: AtomicU64,
    requests: AtomicU64,
    cached: AtomicU64,
    written: AtomicU64,
}

impl Meter {
    pub(super) fn reads(&self) -> Reads {
        Reads {
            bytes_needed: self.needed.load(Relaxed),
            bytes_read: self.read.load(Relaxed),
            requests: self.requests.load(Relaxed),
            bytes_cached: self.cached.load(Relaxed),
        }
    }

    pub(super) fn written(&self) -> u64 {
        self.written.load(Relaxed)
    }

    /// Counts a read request.
    pub(super) fn request(&self) {
        self.requests.fetch_add(1, Relaxed);
    }

    pub(super) fn needed(&self, bytes: usize) {
        self.needed.fetch_add(bytes as u64, Relaxed);
    }

    pub(super) fn read(&self, bytes: usize) {
        self.read.fetch_add(bytes as u64, Relaxed);
    }

    pub(super) fn cached(&self, bytes: usize) {
        self.cached.fetch_add(bytes as u64, Relaxed);
    }

    pub(super) fn wrote(&self, bytes: u64) {
        self.written.fetch_add(bytes, Relaxed);
    }
}
