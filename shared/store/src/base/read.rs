//! Reads from a base.

use super::reason::Reason;
use super::seen::SeenObjects;
use super::{Base, again, path, transfer};
use crate::base::cache::{Cache, Name};
use crate::base::object_version::ObjectVersion;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::Failure;
use object_store::path::Path;
use object_store::{Error as StoreError, GetOptions, GetRange, ObjectMeta, ObjectStoreExt};
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;

/// Number of objects that [`Base::get_all`] requests at the same time.
const OBJECTS_AT_ONCE: usize = 64;

impl Base {
    pub fn get(&self, key: &str) -> Result<Bytes, Failure> {
        self.read(key, None)?.map_err(unexpected_length)
    }

    /// Reads whole objects, and returns them in this order. A remote store gets the requests in parallel. Disk and memory are
    /// read on the calling thread.
    pub fn get_all(&self, keys: &[String]) -> Result<Vec<Bytes>, Failure> {
        let inner = &*self.inner;
        let Some(remote) = &inner.remote else {
            return keys.iter().map(|key| self.get(key)).collect();
        };
        let reads = keys.iter().map(|key| async move {
            let path = path(key)?;
            let read = || transfer::read(self.store(), &path, None, &inner.read_limits, &inner.meter);
            Ok::<_, Failure>(again::persist(&inner.limits, &*remote.credentials, read).await)
        });
        let mut answers = std::pin::pin!(stream::iter(reads).buffered(OBJECTS_AT_ONCE));
        let mut all = Vec::with_capacity(keys.len());
        while let Some(answer) = remote.runtime.block_on(answers.next()) {
            let answer = answer?.map_err(|error| self.failed("read", &keys[all.len()], error))?;
            let bytes = answer.map_err(unexpected_length)?;
            inner.meter.needed(bytes.len());
            all.push(bytes);
        }
        Ok(all)
    }

    /// Reads the byte range `range` of an object. Fails if the object is shorter.
    pub fn get_range(&self, key: &str, range: Range<u64>) -> Result<Bytes, Failure> {
        if range.is_empty() {
            return Ok(Bytes::new());
        }
        let path = path(key)?;
        let bytes = self
            .wait(async || self.range(&path, range.clone(), None).await)
            .map_err(|error| self.failed_range(key, range.clone(), error))?;
        // For a range that extends beyond the end, a store returns only the bytes that exist.
        if bytes.len() as u64 != range.end - range.start {
            return Err(self.truncated(key, self.size(key)?, range.end));
        }
        self.inner.meter.needed(bytes.len());
        Ok(bytes)
    }

    /// Reads a whole object and checks its length and digest against the recorded ones.
    pub fn get_verified(&self, object: &ObjectRef) -> Result<Bytes, Failure> {
        let damaged =
            |what: String| Failure::bad_data(format!("{} in {} is damaged: {what}", object.key, self.url()));
        // If the length is wrong, nothing is read or allocated.
        let bytes = self
            .read(&object.key, Some(object.bytes))?
            .map_err(|bytes| damaged(format!("it has {bytes} bytes, but {} are recorded", object.bytes)))?;
        if Digest::of(&bytes) != object.digest {
            return Err(damaged("its content does not match the recorded digest".into()));
        }
        Ok(bytes)
    }

    /// Like [`Base::get_verified`], for objects that many tasks read: served from the cache if possible,
    /// otherwise added to it.
    pub fn get_shared(&self, object: &ObjectRef) -> Result<Bytes, Failure> {
        let Some(cache) = self.cache.as_deref() else {
            return self.get_verified(object);
        };
        let name = Name::of_content(&object.digest, object.bytes);
        if let Some(bytes) = cache.find(&name).and_then(|copy| copy.prefix(object.bytes)) {
            self.count_needed(bytes.len(), true);
            return Ok(bytes);
        }
        let bytes = self.get_verified(object)?;
        cache.put(&name, &bytes, &[]);
        Ok(bytes)
    }

    /// Reads the last `bytes` bytes of an object (all of it if it is shorter) and its version.
    pub fn read_end(&self, key: &str, bytes: u64) -> Result<(Bytes, ObjectVersion), Failure> {
        let path = path(key)?;
        self.wait(async || transfer::read_end(self.store(), &path, bytes, &self.inner.meter).await)
            .map_err(|error| self.failed_range(key, 0..1, error))
    }

    /// Reads the byte range `range` of an object if it still has this version. `None` if the object has changed.
    pub fn read_known(
        &self,
        key: &str,
        range: Range<u64>,
        version: &ObjectVersion,
    ) -> Result<Option<Bytes>, Failure> {
        let path = path(key)?;
        let read = async || match self.range(&path, range.clone(), version.tag.clone()).await {
            Ok(bytes) => Ok(Some(bytes)),
            Err(StoreError::Precondition { .. }) => Ok(None),
            Err(error) => Err(error),
        };
        let bytes = self
            .wait(read)
            .map_err(|error| self.failed_range(key, range.clone(), error))?;
        Ok(bytes.filter(|bytes| bytes.len() as u64 == range.end - range.start))
    }

    pub fn exists(&self, key: &str) -> Result<bool, Failure> {
        Ok(self.head(key)?.is_some())
    }

    /// The length of an object in bytes, or `None` if it does not exist.
    pub fn head(&self, key: &str) -> Result<Option<u64>, Failure> {
        Ok(self.version(key)?.map(|version| version.length))
    }

    pub fn version(&self, key: &str) -> Result<Option<ObjectVersion>, Failure> {
        let path = path(key)?;
        let look = async || {
            self.inner.meter.request();
            match self.store().head(&path).await {
                Err(error) if Reason::of(&error).unexplained => {
                    let options = GetOptions {
                        range: Some(GetRange::Bounded(0..1)),
                        ..GetOptions::default()
                    };
                    self.inner.meter.request();
                    self.store().get_opts(&path, options).await.map(|got| got.meta)
                }
                result => result,
            }
        };
        match self.wait(look) {
            Ok(meta) => {
                self.inner.place_seen.store(true, Relaxed);
                Ok(Some(ObjectVersion {
                    length: meta.size,
                    tag: meta.e_tag,
                }))
            }
            Err(StoreError::NotFound { .. }) => self.look_for_place(key).map(|()| None),
            Err(error) => Err(self.failed("read", key, error)),
        }
    }

    pub fn size(&self, key: &str) -> Result<u64, Failure> {
        self.head(key)?.ok_or_else(|| self.missing(key))
    }

    /// Keys and lengths of the objects under a folder, sorted by key.
    pub fn list(&self, prefix: &str) -> Result<Vec<(String, u64)>, Failure> {
        let objects = self.list_versions(prefix)?.into_iter();
        Ok(objects.map(|(key, version)| (key, version.length)).collect())
    }

    /// Keys of the objects under a folder, sorted and without the folder prefix.
    pub fn names(&self, folder: &str) -> Result<Vec<String>, Failure> {
        let keys = self.list(folder)?;
        let name = |key: &str| key.strip_prefix(folder)?.strip_prefix('/').map(str::to_string);
        Ok(keys.iter().filter_map(|(key, _)| name(key)).collect())
    }

    /// Keys and versions of the objects under a folder, sorted by key.
    pub fn list_versions(&self, prefix: &str) -> Result<Vec<(String, ObjectVersion)>, Failure> {
        let path = path(prefix)?;
        let list = async || {
            self.inner.meter.request();
            self.store().list(Some(&path)).try_collect().await
        };
        let found: Vec<ObjectMeta> = self
            .wait(list)
            .map_err(|error| self.failed("list", prefix, error))?;
        let object = |meta: ObjectMeta| (meta.location.to_string(), self.listed_version(meta));
        let mut keys: Vec<(String, ObjectVersion)> = found.into_iter().map(object).collect();
        keys.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        Ok(keys)
    }

    /// What is known about objects from earlier reads.
    pub fn seen(&self) -> &SeenObjects {
        &self.inner.seen
    }

    /// The cache and the name of this object's copy there. `None` without a cache, or if the store gives no
    /// entity tag.
    pub(crate) fn cached_as(&self, key: &str, version: &ObjectVersion) -> Option<(&Cache, Name)> {
        let cache = self.cache.as_deref()?;
        Some((cache, Name::of_object(self.url(), key, version)?))
    }

    /// Counts bytes that a caller needed and got from [`Base::read_end`], [`Base::read_known`] or the cache.
    pub fn count_needed(&self, bytes: usize, cached: bool) {
        self.inner.meter.needed(bytes);
        if cached {
            self.inner.meter.cached(bytes);
        }
    }

    /// Reads a whole object. If its length is not `expected`, returns the actual length instead.
    fn read(&self, key: &str, expected: Option<u64>) -> Result<Result<Bytes, u64>, Failure> {
        let path = path(key)?;
        let (limits, meter) = (&self.inner.read_limits, &self.inner.meter);
        let read = self
            .wait(async || transfer::read(self.store(), &path, expected, limits, meter).await)
            .map_err(|error| self.failed("read", key, error))?;
        if let Ok(bytes) = &read {
            meter.needed(bytes.len());
        }
        Ok(read)
    }

    async fn range(
        &self,
        path: &Path,
        range: Range<u64>,
        tag: Option<String>,
    ) -> object_store::Result<Bytes> {
        let (limits, meter) = (&self.inner.read_limits, &self.inner.meter);
        transfer::read_range(self.store(), path, range, tag, limits, meter).await
    }
}

fn unexpected_length(_: u64) -> Failure {
    Failure::application("a read without an expected length reported a length mismatch")
}
