//! A model's folder in the cache of `huggingface_hub`. Both that library and we read what the other has stored.
//!
//! ```text
//! refs/REVISION            holds a commit
//! snapshots/COMMIT/FILE    a link to the blob
//! blobs/ETAG               the content
//! .no_exist/COMMIT/FILE    empty: the commit has no such file
//! ```

use http::HeaderMap;
use imgcalc_shared::dataset::is_name;
use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

/// Maximum length of a commit or an ETag.
const HASH_BYTES_MAX: usize = 128;

/// What the Hub says about a file. Both values become names of files.
#[derive(Clone, Debug)]
pub(super) struct Version {
    commit: String,
    etag: Option<String>,
}

impl Version {
    pub(super) fn of(headers: &HeaderMap) -> Option<Version> {
        let hash = |name: &str| {
            let value = headers.get(name)?.to_str().ok()?;
            let value = value.trim_start_matches("W/").trim_matches('"');
            let is_plain = value.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
            (is_plain && (1..=HASH_BYTES_MAX).contains(&value.len())).then(|| value.to_string())
        };
        Some(Version {
            commit: hash("x-repo-commit")?,
            etag: hash("x-linked-etag").or_else(|| hash("etag")),
        })
    }
}

/// The place of one file of a model at one revision.
pub(super) struct Entry<'a> {
    folder: PathBuf,
    revision: &'a str,
    file: &'a str,
}

impl<'a> Entry<'a> {
    /// `None` if a name could lead out of the model's folder.
    pub(super) fn new(cache: &Path, model: &str, revision: &'a str, file: &'a str) -> Option<Self> {
        let is_inside = |path: &str| path.split('/').all(is_name);
        (is_inside(revision) && is_inside(file)).then(|| Entry {
            folder: cache.join(format!("models--{}", model.replace('/', "--"))),
            revision,
            file,
        })
    }

    /// Where the file is, if it is cached.
    pub(super) fn path(&self) -> PathBuf {
        self.of_commit("snapshots").join(self.file)
    }

    /// Whether any file of this revision is cached.
    pub(super) fn has_snapshot(&self) -> bool {
        self.of_commit("snapshots").is_dir()
    }

    /// Whether the Hub has once said that there is no such file.
    pub(super) fn is_absent(&self) -> bool {
        self.of_commit(".no_exist").join(self.file).is_file()
    }

    /// Stores the file, or that there is none. Other processes may do the same, and never see a part of a file.
    pub(super) fn store(&self, version: &Version, bytes: Option<&[u8]>) -> io::Result<()> {
        let place = |kind: &str| self.folder.join(kind).join(&version.commit).join(self.file);
        match (bytes, &version.etag) {
            (None, _) => write(&place(".no_exist"), b"")?,
            (Some(bytes), None) => write(&place("snapshots"), bytes)?,
            (Some(bytes), Some(etag)) => {
                let blob = self.folder.join("blobs").join(etag);
                write(&blob, bytes)?;
                let link = place("snapshots");
                fs::create_dir_all(link.with_file_name(""))?;
                let up = "../".repeat(1 + self.file.split('/').count());
                if symlink(format!("{up}blobs/{etag}"), &link).is_err() && !link.exists() {
                    // This file system has no links.
                    fs::rename(blob, link)?;
                }
            }
        }
        if self.revision == version.commit {
            return Ok(());
        }
        write(&self.reference(), version.commit.as_bytes())
    }

    fn reference(&self) -> PathBuf {
        self.folder.join("refs").join(self.revision)
    }

    fn of_commit(&self, kind: &str) -> PathBuf {
        let commit = fs::read_to_string(self.reference()).unwrap_or(self.revision.into());
        self.folder.join(kind).join(commit.trim())
    }
}

fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let folder = path.with_file_name("");
    fs::create_dir_all(&folder)?;
    // Several users may share a cache, so only the umask limits who reads it.
    let mut file = tempfile::Builder::new()
        .permissions(Permissions::from_mode(0o666))
        .tempfile_in(folder)?;
    file.write_all(bytes)?;
    file.as_file().sync_data()?;
    file.persist(path)?;
    Ok(())
}
