//! Reads one column object with as few requests as possible: one for its tail, which describes everything
//! else, then one range request for each keep.

use super::ahead::Gates;
use super::{Base, Header, check_header, unreadable};
use crate::base::Tail;
use crate::base::object_version::ObjectVersion;
use crate::base::unreadable::Refusal;
use bytes::Bytes;
use imgcalc_codec::column::{ColumnError, Footer};
use imgcalc_shared::task::Failure;
use std::sync::Arc;
use tokio::sync::SemaphorePermit;

/// Maximum number of tries when an object keeps being replaced while it is being read.
const TRIES_MAX: usize = 5;
/// Objects up to this length in bytes are read in one request if all of their columns are needed.
const AT_ONCE_BYTES_MAX: u64 = 64 << 10;

#[derive(Debug)]
pub(super) struct Object<'a> {
    pub(super) base: &'a Base,
    pub(super) key: &'a str,
    /// The header that the object must have.
    pub(super) expected: &'a Header,
}

/// A prefix in memory, and the object's tail, which describes it.
struct Read<'a> {
    version: ObjectVersion,
    tail: Arc<Tail>,
    prefix: Bytes,
    /// Whether everything was read just now, rather than remembered from an earlier read or taken from the cache.
    fresh: bool,
    cached: bool,
    _memory: SemaphorePermit<'a>,
}

impl Object<'_> {
    /// Reads the prefix for `keep` and calls `decode` with it. If remembered or cached bytes do not decode,
    /// everything is read again.
    pub(super) fn decode(
        &self,
        keep: u16,
        gates: &Gates,
        mut decode: impl FnMut(&Footer, &Bytes) -> Result<(), ColumnError>,
    ) -> Result<(), Failure> {
        let mut remember = true;
        loop {
            let read = self.read(keep, gates, remember)?;
            let core = gates.cores.pass(1);
            let decoded = decode(&read.tail.footer, &read.prefix);
            drop(core);
            match decoded {
                Ok(()) => {
                    // Not earlier: a repaired object can have the entity tag of the damaged one.
                    if !read.cached {
                        self.put(&read.version, &read.prefix, &read.tail);
                    }
                    self.base.count_needed(read.prefix.len(), read.cached);
                    return Ok(());
                }
                Err(error) if read.fresh => return Err(self.unreadable(&error)),
                Err(_) => remember = false,
            }
        }
    }

    fn read<'g>(&self, keep: u16, gates: &'g Gates, mut remember: bool) -> Result<Read<'g>, Failure> {
        for _ in 0..TRIES_MAX {
            let remembered = remember.then(|| self.remembered()).flatten();
            let fresh = remembered.is_none();
            let (version, tail, whole) = match remembered {
                Some((version, tail)) => (version, tail, None),
                None => self.read_end(keep)?,
            };
            let bytes = match self.prefix_bytes(&tail.footer, keep) {
                Ok(bytes) => bytes,
                Err(failure) if fresh => return Err(failure),
                Err(_) => {
                    remember = false;
                    continue;
                }
            };
            let _memory = gates.bytes.pass(bytes);
            let cached = remember.then(|| self.cached(&version, bytes)).flatten();
            if let Some(prefix) = cached {
                return Ok(Read {
                    version,
                    tail,
                    prefix,
                    fresh: false,
                    cached: true,
                    _memory,
                });
            }
            let prefix = match whole {
                Some(whole) => Some(whole.slice(..bytes as usize)),
                None => self.base.read_known(self.key, 0..bytes, &version)?,
            };
            if let Some(prefix) = prefix {
                return Ok(Read {
                    version,
                    tail,
                    prefix,
                    fresh,
                    cached: false,
                    _memory,
                });
            }
            // The object has just been replaced.
            remember = false;
        }
        Err(self.unreadable(&"another process keeps replacing them during reads; stop it, then try again"))
    }

    /// The tail of the object as last seen, from memory or from the cache.
    fn remembered(&self) -> Option<(ObjectVersion, Arc<Tail>)> {
        let (version, tail) = self.base.seen().get(self.key)?;
        if let Some(tail) = tail {
            return Some((version, tail));
        }
        let (cache, name) = self.base.cached_as(self.key, &version)?;
        let bytes = cache.find(&name)?.tail().clone();
        let footer = Footer::read(version.length, &bytes).ok()?;
        let tail = Arc::new(Tail { footer, bytes });
        self.base.seen().learn(self.key, version.clone(), tail.clone());
        Some((version, tail))
    }

    /// Reads the current tail of the object. Also returns the whole object if `keep` needs all of it and it
    /// is known to be small.
    fn read_end(&self, keep: u16) -> Result<(ObjectVersion, Arc<Tail>, Option<Bytes>), Failure> {
        let own = self.expected.tail_bytes();
        let listed = self.base.seen().get(self.key);
        let length = listed.map_or(u64::MAX, |(version, _)| version.length);
        let at_once = keep == self.expected.keep && length <= AT_ONCE_BYTES_MAX;
        let wanted = if at_once { length.max(own) } else { own };
        let (bytes, version) = self.base.read_end(self.key, wanted)?;
        let footer = Footer::read(version.length, &bytes).map_err(|error| self.unreadable(&error))?;
        // Copied, so that the columns before it are not kept in memory.
        let own = Bytes::copy_from_slice(&bytes[bytes.len().saturating_sub(own as usize)..]);
        let tail = Arc::new(Tail { footer, bytes: own });
        self.base.seen().learn(self.key, version.clone(), tail.clone());
        let whole = (bytes.len() as u64 == version.length).then_some(bytes);
        Ok((version, tail, whole))
    }

    fn prefix_bytes(&self, footer: &Footer, keep: u16) -> Result<u64, Failure> {
        check_header(self.base, self.key, footer, self.expected)?;
        let range = footer.prefix(keep).map_err(|error| self.unreadable(&error))?;
        Ok(range.end)
    }

    fn cached(&self, version: &ObjectVersion, bytes: u64) -> Option<Bytes> {
        let (cache, name) = self.base.cached_as(self.key, version)?;
        cache.find(&name)?.prefix(bytes)
    }

    fn put(&self, version: &ObjectVersion, prefix: &[u8], tail: &Tail) {
        if let Some((cache, name)) = self.base.cached_as(self.key, version) {
            cache.put(&name, prefix, &tail.bytes);
        }
    }

    fn unreadable(&self, why: &dyn Refusal) -> Failure {
        unreadable(self.base, self.key, why)
    }
}
