//! Lists a whole base, and deletes objects unless they have been rewritten since the listing.

use super::reason::{Kind, Reason};
use super::{Base, path};
use futures::{StreamExt, TryStreamExt, stream};
use imgcalc_program::now_ms;
use imgcalc_shared::task::Failure;
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStoreExt};
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

/// Number of objects that are deleted at the same time.
const AT_ONCE: usize = 16;
/// Number of objects that are retried together if the connection is lost.
const STEP: usize = 1000;
/// An object older than this may be about to be deleted as unused, so any process that needs it rewrites it.
const YOUNG: Duration = Duration::from_secs(3600);

/// An object in the listing of a base.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object {
    pub key: String,
    pub bytes: u64,
    /// Time of the last write according to the store, in milliseconds since 1970.
    pub modified_ms: u64,
}

impl Base {
    /// Every object, sorted by key. In a folder on disk, this includes unfinished writes.
    pub fn objects(&self) -> Result<Vec<Object>, Failure> {
        let mut objects = self.objects_in(None)?;
        if let Some(root) = self.folder() {
            unfinished(&root, &root, &mut objects);
        }
        objects.sort_unstable_by(|one, other| one.key.cmp(&other.key));
        Ok(objects)
    }

    pub(super) fn objects_in(&self, folder: Option<&str>) -> Result<Vec<Object>, Failure> {
        let prefix = folder.map(path).transpose()?;
        let list = async || {
            self.inner.meter.request();
            self.store().list(prefix.as_ref()).try_collect().await
        };
        let found: Vec<ObjectMeta> = self
            .wait(list)
            .map_err(|error| self.failed("list", folder.unwrap_or("/"), error))?;
        let object = |meta: ObjectMeta| Object {
            modified_ms: modified_ms(&meta),
            bytes: meta.size,
            key: meta.location.into(),
        };
        Ok(found.into_iter().map(object).collect())
    }

    /// Deletes objects in order, several at a time, except those that have been rewritten since they were listed, and those
    /// behind a link.
    pub fn sweep(&self, objects: &[&Object]) -> Result<(), Failure> {
        let root = self.folder();
        let (files, objects): (Vec<&Object>, Vec<&Object>) = objects
            .iter()
            .filter(|object| !self.is_linked(&object.key))
            .partition(|object| root.is_some() && is_unfinished(&object.key));
        for file in files
            .iter()
            .filter_map(|file| Some(root.as_ref()?.join(&file.key)))
        {
            // Another process may have finished or deleted it.
            let _ = std::fs::remove_file(file);
        }
        for step in objects.chunks(STEP) {
            let paths = step.iter().map(|object| path(&object.key));
            let paths = paths.collect::<Result<Vec<Path>, Failure>>()?;
            let sweep = async || {
                let each = paths.iter().zip(step);
                let each = each.map(|(path, object)| self.delete_unchanged(path, object));
                stream::iter(each).buffered(AT_ONCE).try_collect::<()>().await
            };
            self.wait(sweep)
                .map_err(|error| self.failed("delete", &step[0].key, error))?;
        }
        Ok(())
    }

    /// The folder of a base on disk.
    pub fn folder(&self) -> Option<PathBuf> {
        let any = self
            .inner
            .unsynced
            .as_ref()?
            .path_to_filesystem(&Path::from("any"));
        Some(any.ok()?.parent()?.to_path_buf())
    }

    /// Whether an object, or a folder between the base and it, is a symbolic link. It may then belong to another base.
    pub fn is_linked(&self, key: &str) -> bool {
        self.folder().is_some_and(|mut path| {
            key.split('/').any(|name| {
                path.push(name);
                path.is_symlink()
            })
        })
    }

    async fn delete_unchanged(&self, path: &Path, object: &Object) -> object_store::Result<()> {
        let deleted = match self.store().head(path).await {
            // A store may truncate the time to whole seconds here, but not in listings.
            Ok(meta) if modified_ms(&meta) > object.modified_ms => Ok(()),
            Ok(_) => self.store().delete(path).await,
            Err(error) => Err(error),
        };
        match deleted {
            Err(error) if Reason::of(&error).kind != Kind::NoObject => Err(error),
            _ => Ok(()),
        }
    }

    /// Whether an object exists and was written too recently to be deleted as unused.
    pub(super) fn is_young(&self, key: &str) -> Result<bool, Failure> {
        let path = path(key)?;
        let look = async || {
            self.inner.meter.request();
            self.store().head(&path).await
        };
        match self.wait(look) {
            Ok(meta) => Ok(modified_ms(&meta) + YOUNG.as_millis() as u64 > now_ms()),
            Err(error) if Reason::of(&error).kind == Kind::NoObject => Ok(false),
            Err(error) => Err(self.failed("read", key, error)),
        }
    }
}

/// Whether a key belongs to a file that `LocalFileSystem` has not finished writing: `<key>#<number>`. Such a file remains
/// if the process is killed, and the store does not list it.
pub fn is_unfinished(key: &str) -> bool {
    let number = key.rsplit_once('#').map(|(_, number)| number);
    number.is_some_and(|number| !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit()))
}

/// Adds the unfinished files below a folder. Files that disappear during the scan are skipped.
fn unfinished(root: &std::path::Path, folder: &std::path::Path, objects: &mut Vec<Object>) {
    for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        let path = entry.path();
        let Ok(facts) = entry.metadata() else {
            continue;
        };
        let key = path.strip_prefix(root).unwrap_or(&path).display().to_string();
        if facts.is_dir() {
            unfinished(root, &path, objects);
        } else if is_unfinished(&key) {
            let modified = facts
                .modified()
                .ok()
                .and_then(|time| time.duration_since(UNIX_EPOCH).ok());
            objects.push(Object {
                key,
                bytes: facts.len(),
                modified_ms: modified.map_or(u64::MAX, |since| since.as_millis() as u64),
            });
        }
    }
}

fn modified_ms(meta: &ObjectMeta) -> u64 {
    meta.last_modified.timestamp_millis().max(0) as u64
}
