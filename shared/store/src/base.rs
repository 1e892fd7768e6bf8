//! The base: a location in an object store. Everything that a build keeps is stored there under keys.
//!
//! Calls block until they are done, so async code must call them inside `spawn_blocking`. Transient errors from a
//! remote base are retried within [`Limits`]; all other errors are returned immediately.

mod again;
pub mod attempts;
mod azure;
pub mod cache;
mod conditions;
mod contact;
mod credentials;
pub mod earlier;
mod errors;
mod explain;
mod folder;
mod google;
pub mod hub;
pub mod lease;
mod limits;
mod listed;
mod meter;
pub mod nets;
pub mod object_version;
mod odd_keys;
mod open;
mod pages;
mod program;
mod proxy;
pub mod reach;
mod read;
mod reason;
mod remote;
mod s3;
mod seen;
mod settings;
mod stream;
mod sweep;
mod transfer;
pub mod unreadable;

use bytes::Bytes;
use cache::Cache;
use folder::Folder;
use futures::TryStreamExt;
use imgcalc_shared::attempt::Reads;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::location::Cloud;
use imgcalc_shared::task::Failure;
use meter::Meter;
use object_store::path::Path;
use object_store::{Error as StoreError, ObjectStore, ObjectStoreExt, PutMode, PutOptions};
use open::{Opened, Remote};
use reason::{Kind, Reason};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

pub use limits::Limits;
pub use listed::ObjectError;
pub use open::without_secret_in_url;
pub use pages::{Page, PageRequest};
pub use seen::{SeenObjects, Tail};
pub use sweep::Object;
pub use sweep::is_unfinished;

/// A handle to a base. Clones share the connection and the read and write counters.
#[derive(Clone, Debug)]
pub struct Base {
    inner: Arc<Inner>,
    /// Set only if the base is remote.
    cache: Option<Arc<Cache>>,
    /// Set only by tests, which are in the data crate.
    #[doc(hidden)]
    pub scheduler: Option<Arc<dyn Scheduler>>,
}

/// Lets a test decide when the user of a handle runs, and when it is killed.
#[doc(hidden)]
pub trait Scheduler: std::fmt::Debug + Send + Sync {
    fn before_request(&self) -> object_store::Result<()>;
    fn pause(&self);
}

#[derive(Debug)]
struct Inner {
    /// The canonical URL, because workers compare bases by URL.
    url: String,
    store: Box<dyn ObjectStore>,
    /// The same location without fsync. Set only for a folder on disk.
    unsynced: Option<Folder>,
    /// Set for stores that use sockets. Disk and memory need no runtime: when called outside one, they do their
    /// work on the calling thread, and profiles rely on that.
    remote: Option<Remote>,
    limits: Limits,
    /// The limits for reads. Disk and memory read whole objects at no extra cost, so their requests can be of any size.
    read_limits: Limits,
    /// Whether the location is known to exist. A store may give the same response for a missing location as for
    /// a missing object.
    place_seen: AtomicBool,
    /// Whether the store was found to support conditional puts.
    conditions_seen: AtomicBool,
    seen: SeenObjects,
    meter: Meter,
}

impl Base {
    /// Opens a folder (created if missing), an `s3://`, `gs://` or `az://` URL (settings from the `AWS_*`, `GOOGLE_*` or
    /// `AZURE_*` environment variables) or `memory://` (empty at first, dropped with its last clone). See
    /// [`imgcalc_program::arguments::base`] for the syntax.
    pub fn open(url: &str) -> Result<Base, Failure> {
        Base::open_with(url, &settings::from_env(), Limits::default())
    }

    /// Like [`Base::open`], but for reading only: a missing folder is an error and is not created.
    pub fn open_existing(url: &str) -> Result<Base, Failure> {
        let limits = Limits::default();
        Base::opened(open::open(url, &settings::from_env(), &limits, false)?, limits)
    }

    /// Like [`Base::open`], with a shell command that replaces the `aws` program for profiles with a role or single
    /// sign-on. It prints the credentials of `$AWS_PROFILE` as a `credential_process` does.
    pub fn open_with_exporter(url: &str, command: &str) -> Result<Base, Failure> {
        let mut settings = settings::from_env();
        settings.push((s3::EXPORTER.into(), command.into()));
        Base::open_with(url, &settings, Limits::default())
    }

    /// Like [`Base::open`], with explicit limits and settings. Each setting has the same name as its environment
    /// variable.
    pub fn open_with(url: &str, settings: &[(String, String)], limits: Limits) -> Result<Base, Failure> {
        Base::opened(open::open(url, settings, &limits, true)?, limits)
    }

    fn opened(opened: Opened, limits: Limits) -> Result<Base, Failure> {
        let Opened {
            url,
            store,
            unsynced,
            remote,
        } = opened;
        let mut read_limits = limits.clone();
        if remote.is_none() {
            read_limits.request_bytes_max = u64::MAX;
        }
        Ok(Base {
            cache: None,
            scheduler: None,
            inner: Arc::new(Inner {
                url,
                store,
                unsynced,
                remote,
                limits,
                read_limits,
                place_seen: AtomicBool::new(false),
                conditions_seen: AtomicBool::new(false),
                seen: SeenObjects::default(),
                meter: Meter::default(),
            }),
        })
    }

    /// Adds a cache on local disk if the base is remote. Otherwise the cache would only copy one
    /// disk to another.
    pub fn with_cache(self, cache: Arc<Cache>) -> Base {
        Base {
            cache: self.is_remote().then_some(cache),
            ..self
        }
    }

    pub fn url(&self) -> &str {
        &self.inner.url
    }

    /// The largest object that [`Base::put_if_absent`] takes.
    pub fn request_bytes_max(&self) -> u64 {
        self.inner.limits.request_bytes_max
    }

    /// URLs of the stores from which this process has had no answer, or only transient errors, for [`Limits::silence_max`].
    /// Such a URL never holds a secret.
    pub fn silent_stores() -> Vec<String> {
        contact::silent_stores()
    }

    /// Everything read so far. The difference between two calls is what was read between them.
    pub fn reads(&self) -> Reads {
        self.inner.meter.reads()
    }

    /// Bytes read so far, excluding those served by a cache.
    pub fn bytes_read(&self) -> u64 {
        self.reads().bytes_read
    }

    pub fn bytes_written(&self) -> u64 {
        self.inner.meter.written()
    }

    /// Writes an object and atomically replaces any existing one: readers see the old object or the new one.
    /// On disk, the object has been synced by the time this returns.
    pub fn put(&self, key: &str, bytes: impl Into<Bytes>) -> Result<ObjectRef, Failure> {
        let bytes: Bytes = bytes.into();
        let object = ObjectRef {
            key: key.to_string(),
            bytes: bytes.len() as u64,
            digest: Digest::of(&bytes),
        };
        self.write(&object, bytes)?;
        Ok(object)
    }

    /// Writes an object unless the key exists. Returns true if the stored object has this content: of several
    /// writers with different contents, exactly one gets true. Only for small objects, because they are sent
    /// in one request.
    pub fn put_if_absent(&self, key: &str, bytes: impl Into<Bytes>) -> Result<bool, Failure> {
        let (path, bytes): (Path, Bytes) = (path(key)?, bytes.into());
        let length = bytes.len() as u64;
        if length > self.inner.limits.request_bytes_max {
            return Err(Failure::application(format!(
                "{key} has {length} bytes, more than the {} that fit in one request: write it with `put` under a unique key",
                self.inner.limits.request_bytes_max
            )));
        }
        let written = self
            .wait(async || self.create(&path, &bytes).await)
            .map_err(|error| self.failed("write", key, error))?;
        if written {
            self.inner.meter.wrote(length);
        }
        Ok(written)
    }

    /// Writes an object that need not survive a power failure.
    pub fn put_temporary(&self, key: &str, bytes: impl Into<Bytes>) -> Result<(), Failure> {
        let (path, bytes): (Path, Bytes) = (path(key)?, bytes.into());
        let unsynced = self
            .inner
            .unsynced
            .as_ref()
            .map(|store| store as &dyn ObjectStore);
        let store = unsynced.unwrap_or(self.store());
        let length = bytes.len() as u64;
        self.wait(async || self.send(store, &path, bytes.clone()).await)
            .map_err(|error| self.failed("write", key, error))?;
        self.inner.meter.wrote(length);
        Ok(())
    }

    /// Writes an object under its digest. If an intact copy was written recently, it is left alone; an older one
    /// might be deleted as unused at any moment, so it is written again.
    pub fn put_content(&self, prefix: &str, bytes: impl Into<Bytes>) -> Result<ObjectRef, Failure> {
        let bytes: Bytes = bytes.into();
        let digest = Digest::of(&bytes);
        let object = ObjectRef {
            key: format!("{prefix}/{digest}"),
            bytes: bytes.len() as u64,
            digest,
        };
        // The object is read and verified, not just looked up, so that writing it again repairs any damage.
        if !self.is_young(&object.key)? || self.get_verified(&object).is_err() {
            self.write(&object, bytes)?;
        }
        Ok(object)
    }

    /// Deletes an object. A missing object is not an error.
    pub fn delete(&self, key: &str) -> Result<(), Failure> {
        let path = path(key)?;
        match self.wait(async || self.store().delete(&path).await) {
            Ok(()) => Ok(()),
            Err(error) if Reason::of(&error).kind == Kind::NoObject => Ok(()),
            Err(error) => Err(self.failed("delete", key, error)),
        }
    }

    fn write(&self, object: &ObjectRef, bytes: Bytes) -> Result<(), Failure> {
        let path = path(&object.key)?;
        self.wait(async || self.send(self.store(), &path, bytes.clone()).await)
            .map_err(|error| self.failed("write", &object.key, error))?;
        self.inner.meter.wrote(object.bytes);
        Ok(())
    }

    async fn send(&self, store: &dyn ObjectStore, path: &Path, bytes: Bytes) -> object_store::Result<()> {
        if self.is_remote() {
            return transfer::write(store, path, bytes, &self.inner.limits).await;
        }
        // Disk and memory transfer whole objects at no extra cost and replace them in one step.
        store.put(path, bytes.into()).await.map(|_| ())
    }

    async fn create(&self, path: &Path, bytes: &Bytes) -> object_store::Result<bool> {
        let mode = PutOptions::from(PutMode::Create);
        let taken = match self.store().put_opts(path, bytes.clone().into(), mode).await {
            Ok(_) => return Ok(true),
            Err(error @ StoreError::AlreadyExists { .. }) => error,
            Err(error) => return Err(error),
        };
        // The existing object may be our own, from a request that was retried because its response was lost.
        match self.store().get(path).await {
            Ok(existing) if existing.meta.size != bytes.len() as u64 => Ok(false),
            Ok(existing) => Ok(existing.bytes().await? == *bytes),
            // Another writer is still writing the object, or it was deleted in the meantime.
            Err(StoreError::NotFound { .. }) => Err(taken),
            Err(error) => Err(error),
        }
    }

    /// Fails if the store reports that the location does not exist.
    fn look_for_place(&self, key: &str) -> Result<(), Failure> {
        if !self.is_remote() || self.inner.place_seen.load(Relaxed) {
            return Ok(());
        }
        let look = async || {
            self.inner.meter.request();
            self.store().list(None).try_next().await
        };
        match self.wait(look) {
            // Without permission to list, a missing location is only noticed when an object is read.
            Err(error) if !matches!(Reason::of(&error).kind, Kind::Refused | Kind::NoObject) => {
                Err(self.failed("read", key, error))
            }
            _ => {
                self.inner.place_seen.store(true, Relaxed);
                Ok(())
            }
        }
    }

    fn store(&self) -> &dyn ObjectStore {
        &*self.inner.store
    }

    fn is_remote(&self) -> bool {
        self.inner.remote.is_some()
    }

    fn cloud(&self) -> Option<Cloud> {
        self.inner.remote.as_ref().map(|remote| remote.cloud)
    }

    fn pause(&self, time: std::time::Duration) {
        if let Some(scheduler) = &self.scheduler {
            return scheduler.pause();
        }
        std::thread::sleep(time);
    }

    fn wait<T, F: Future<Output = object_store::Result<T>>>(
        &self,
        mut operation: impl FnMut() -> F,
    ) -> object_store::Result<T> {
        if let Some(scheduler) = &self.scheduler {
            scheduler.before_request()?;
        }
        match &self.inner.remote {
            Some(Remote {
                runtime, credentials, ..
            }) => runtime.block_on(again::persist(&self.inner.limits, &**credentials, operation)),
            None => futures::executor::block_on(operation()),
        }
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        // A runtime waits for its threads when it is dropped, which is not allowed in async code.
        if let Some(remote) = self.remote.take() {
            remote.runtime.shutdown_background();
        }
    }
}

/// Parses a key. Keys also come from manifests, so a key that points outside the base is refused.
fn path(key: &str) -> Result<Path, Failure> {
    Path::parse(key).map_err(|error| Failure::bad_data(format!("{key:?} is not a valid object key: {error}")))
}

#[cfg(test)]
mod tests;
