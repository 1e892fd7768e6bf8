//! A folder as an object store. `LocalFileSystem` follows every link, so a process with a [`Reach`] opens files itself.

use super::reach::{Pinned, Reach};
use async_trait::async_trait;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt, future};
use object_store::local::LocalFileSystem;
use object_store::path::Path as Key;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore, PutMode,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result, UploadPart,
};
use std::fmt;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

/// Maximum number of tries to start a file. Other writers may have its temporary name, or remove its empty folder.
const TRIES_MAX: u32 = 1000;

#[derive(Clone, Debug)]
pub(super) struct Folder {
    files: LocalFileSystem,
    /// The whole file system, to read pinned files.
    all: LocalFileSystem,
    syncs: bool,
    reach: Option<&'static Reach>,
}

/// A file that is written as `<name>#<number>`, as `LocalFileSystem` does.
#[derive(Debug)]
struct Staged {
    file: Option<File>,
    /// Both paths lead through the pinned folder.
    temporary: Option<PathBuf>,
    target: PathBuf,
    folder: Pinned,
    syncs: bool,
}

impl Folder {
    pub(super) fn open(path: &Path, reach: Option<&'static Reach>) -> Result<Folder> {
        Ok(Folder {
            files: LocalFileSystem::new_with_prefix(path)?.with_automatic_cleanup(true),
            all: LocalFileSystem::new(),
            syncs: false,
            reach,
        })
    }

    pub(super) fn with_fsync(self, syncs: bool) -> Folder {
        Folder {
            files: self.files.with_fsync(syncs),
            syncs,
            ..self
        }
    }

    pub(super) fn path_to_filesystem(&self, key: &Key) -> Result<PathBuf> {
        self.files.path_to_filesystem(key)
    }

    fn stage(&self, reach: &Reach, key: &Key) -> Result<Staged> {
        let path = self.path_to_filesystem(key)?;
        let start = |number: u32| {
            let (folder, target) = self.make_parent(reach, &path)?;
            let temporary = PathBuf::from(format!("{}#{number}", target.display()));
            io::Result::Ok(Staged {
                file: Some(File::create_new(&temporary)?),
                temporary: Some(temporary),
                target,
                folder,
                syncs: self.syncs,
            })
        };
        let is_race =
            |error: &io::Error| matches!(error.kind(), ErrorKind::AlreadyExists | ErrorKind::NotFound);
        let staged = (1..TRIES_MAX)
            .map(start)
            .find(|staged| !staged.as_ref().is_err_and(is_race));
        staged.unwrap_or_else(|| start(TRIES_MAX)).map_err(failed)
    }

    /// Like [`pin_parent`], but creates missing folders.
    fn make_parent(&self, reach: &Reach, path: &Path) -> io::Result<(Pinned, PathBuf)> {
        match (pin_parent(reach, path), path.parent()) {
            (Err(error), Some(parent)) if error.kind() == ErrorKind::NotFound => {
                let (above, missing) = self.make_parent(reach, parent)?;
                fs::create_dir(missing)?;
                if self.syncs {
                    sync(&above)?;
                }
                pin_parent(reach, path)
            }
            (pinned, _) => pinned,
        }
    }

    /// Also removes the folders that become empty.
    fn remove(&self, reach: &Reach, key: Key) -> Result<Key> {
        let path = self.path_to_filesystem(&key)?;
        let (folder, file) = pin_parent(reach, &path).map_err(failed_at(&key))?;
        fs::remove_file(file).map_err(failed_at(&key))?;
        if self.syncs {
            sync(&folder).map_err(failed)?;
        }
        for above in path.ancestors().take(key.parts().count()).skip(1) {
            if pin_parent(reach, above)
                .and_then(|(_open, above)| fs::remove_dir(above))
                .is_err()
            {
                break;
            }
        }
        Ok(key)
    }

    fn check(&self, key: &Key) -> Result<()> {
        self.reach.map_or(Ok(()), |reach| {
            reach.check(&self.path_to_filesystem(key)?).map_err(failed)
        })
    }

    /// Refuses an operation that has no form which stays within a reach.
    fn unlimited(&self) -> Result<&LocalFileSystem> {
        self.reach
            .map_or(Ok(&self.files), |_| Err(failed(ErrorKind::Unsupported.into())))
    }
}

#[async_trait]
impl ObjectStore for Folder {
    async fn put_opts(&self, key: &Key, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        let Some(reach) = self.reach else {
            return self.files.put_opts(key, payload, options).await;
        };
        let mut staged = self.stage(reach, key)?;
        staged.put_part(payload).await?;
        staged.publish(options.mode).map_err(failed_at(key))
    }

    async fn put_multipart_opts(
        &self,
        key: &Key,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        match self.reach {
            Some(reach) => Ok(Box::new(self.stage(reach, key)?)),
            None => self.files.put_multipart_opts(key, options).await,
        }
    }

    async fn get_opts(&self, key: &Key, options: GetOptions) -> Result<GetResult> {
        let Some(reach) = self.reach else {
            return self.files.get_opts(key, options).await;
        };
        let pinned = reach
            .pin(&self.path_to_filesystem(key)?)
            .map_err(failed_at(key))?;
        let mut result = self
            .all
            .get_opts(&Key::from_absolute_path(pinned.path())?, options)
            .await?;
        result.meta.location = key.clone();
        Ok(result)
    }

    fn delete_stream(&self, keys: BoxStream<'static, Result<Key>>) -> BoxStream<'static, Result<Key>> {
        let Some(reach) = self.reach else {
            return self.files.delete_stream(keys);
        };
        let folder = self.clone();
        keys.map(move |key| folder.remove(reach, key?)).boxed()
    }

    fn list(&self, prefix: Option<&Key>) -> BoxStream<'static, Result<ObjectMeta>> {
        let below_root = prefix.filter(|prefix| prefix.filename().is_some());
        if let Some(Err(error)) = below_root.map(|prefix| self.check(prefix)) {
            return stream::iter([Err(error)]).boxed();
        }
        let folder = self.clone();
        let objects = self.files.list(prefix);
        objects
            .map(move |object| object.and_then(|object| folder.check(&object.location).map(|()| object)))
            .boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Key>) -> Result<ListResult> {
        self.unlimited()?.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Key, to: &Key, options: CopyOptions) -> Result<()> {
        self.unlimited()?.copy_opts(from, to, options).await
    }
}

impl fmt::Display for Folder {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.files.fmt(formatter)
    }
}

impl Staged {
    /// Neither way follows a link that has the file's name.
    fn publish(&mut self, mode: PutMode) -> io::Result<PutResult> {
        let temporary = self.temporary.as_ref().ok_or(ErrorKind::InvalidInput)?;
        let file = self.file.take().ok_or(ErrorKind::InvalidInput)?;
        if self.syncs {
            file.sync_all()?;
        }
        // Some file systems store a file only when it is closed.
        drop(file);
        match mode {
            PutMode::Overwrite => {
                fs::rename(temporary, &self.target)?;
                self.temporary = None;
            }
            PutMode::Create => fs::hard_link(temporary, &self.target)?,
            PutMode::Update(_) => return Err(ErrorKind::Unsupported.into()),
        }
        if self.syncs {
            sync(&self.folder)?;
        }
        Ok(PutResult {
            e_tag: None,
            version: None,
            extensions: Default::default(),
        })
    }
}

#[async_trait]
impl MultipartUpload for Staged {
    fn put_part(&mut self, part: PutPayload) -> UploadPart {
        let written = part.iter().try_for_each(|bytes| {
            self.file
                .as_ref()
                .ok_or(ErrorKind::InvalidInput)?
                .write_all(bytes)
        });
        future::ready(written.map_err(failed)).boxed()
    }

    async fn complete(&mut self) -> Result<PutResult> {
        self.publish(PutMode::Overwrite).map_err(failed)
    }

    async fn abort(&mut self) -> Result<()> {
        self.temporary
            .take()
            .map_or(Ok(()), fs::remove_file)
            .map_err(failed)
    }
}

impl Drop for Staged {
    fn drop(&mut self) {
        if let Some(temporary) = &self.temporary {
            // If it remains, it is an unfinished write like that of a killed process.
            let _ = fs::remove_file(temporary);
        }
    }
}

/// The folder of a path, and the path by way of it.
fn pin_parent(reach: &Reach, path: &Path) -> io::Result<(Pinned, PathBuf)> {
    let (parent, name) = path
        .parent()
        .zip(path.file_name())
        .ok_or(ErrorKind::InvalidInput)?;
    let folder = reach.pin(parent)?;
    let path = folder.path().join(name);
    Ok((folder, path))
}

fn sync(folder: &Pinned) -> io::Result<()> {
    File::open(folder.path())?.sync_all()
}

fn failed(error: io::Error) -> Error {
    Error::Generic {
        store: "folder",
        source: error.into(),
    }
}

/// Like [`failed`], where it matters whether the object exists.
fn failed_at(key: &Key) -> impl Fn(io::Error) -> Error {
    move |error| {
        let path = key.to_string();
        match error.kind() {
            ErrorKind::NotFound => Error::NotFound {
                path,
                source: error.into(),
            },
            ErrorKind::AlreadyExists => Error::AlreadyExists {
                path,
                source: error.into(),
            },
            _ => failed(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::open::Opened;
    use crate::{Base, Limits};
    use std::os::unix::fs::symlink;

    #[test]
    fn a_limited_folder_is_a_whole_store_but_follows_no_link_out_of_it() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        fs::create_dir(path("base")).unwrap();
        fs::create_dir(path("private")).unwrap();
        fs::write(path("private/diary"), "mine").unwrap();
        let url = path("base").display().to_string();
        let reach = Reach::of(std::slice::from_ref(&url))
            .unwrap()
            .with_links_followed();
        let reach = &*Box::leak(Box::new(reach));
        let folder = Folder::open(&path("base"), Some(reach)).unwrap();
        let opened = Opened {
            url,
            store: Box::new(folder.clone().with_fsync(true)),
            unsynced: Some(folder.clone()),
            remote: None,
        };
        let base = Base::opened(opened, Limits::default()).unwrap();
        base.check_conditions().unwrap();
        base.put("a/b/c", "first").unwrap();
        base.put_temporary("a/b/c", "second").unwrap();
        assert_eq!(base.get_range("a/b/c", 1..4).unwrap(), "eco");
        assert_eq!(base.list("").unwrap(), [("a/b/c".into(), 6)]);
        base.delete("a/b/c").unwrap();
        base.delete("a/b/c").unwrap();
        assert!(!base.exists("a/b/c").unwrap());
        assert_eq!(fs::read_dir(path("base")).unwrap().count(), 0);

        // The folder becomes a link in the middle of a write.
        let mut staged = folder.stage(reach, &"out/diary".into()).unwrap();
        fs::rename(path("base/out"), path("base/moved")).unwrap();
        symlink("../private", path("base/out")).unwrap();
        staged.publish(PutMode::Overwrite).unwrap();
        assert!(!base.list("").unwrap_err().message.contains("diary"));
        symlink("../private/diary", path("base/file")).unwrap();
        for failure in [
            base.get("file").err(),
            base.get("out/diary").err(),
            base.exists("out/missing").err(),
            base.list("out").err(),
            base.put("out/diary", "x").err(),
            base.put_temporary("out/new/file", "x").err(),
            base.put_if_absent("out/new", "x").err(),
            base.delete("out/diary").err(),
        ] {
            assert!(failure.unwrap().message.ends_with("--allow"));
        }
        base.put("file", "x").unwrap();
        assert_eq!(fs::read(path("private/diary")).unwrap(), b"mine");
        assert_eq!(fs::read_dir(path("private")).unwrap().count(), 1);
    }
}
