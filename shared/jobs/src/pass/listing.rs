//! The files of a source as they are stored for workers, which then need not list it.

use imgcalc_data::Base;
use imgcalc_data::sources::blob::{Blob, Place, Store};
use imgcalc_data::sources::scan::{Entry, Scan};
use imgcalc_shared::dataset::Skipped;
use imgcalc_shared::task::Failure;
use imgcalc_store::base::reach;
use serde::{Deserialize, Serialize};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A worker sees a source if it finds any of so many files.
pub(crate) const WITNESSES: usize = 8;

/// A file as it was listed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Item {
    pub name: String,
    pub bytes: u64,
    /// Its time of modification, or a hash of its tag in a store.
    pub(crate) changed: i64,
    /// Stands for its inode, if a table must tell it from another file with the same length and time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) inode: Option<u64>,
    /// Where it is, unless its name says that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) origin: Option<Box<Origin>>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Origin {
    /// Its path below the root, which is not printable.
    Path(Vec<u8>),
    /// In this archive or Parquet file.
    Member(Item),
}

/// What the paths of a source's files start from.
#[derive(Clone)]
pub(crate) enum Root {
    Folder(PathBuf),
    Store(Arc<Store>),
}

/// A [`Scan`] with hidden files, before any container is opened.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Listing {
    root: String,
    is_file: bool,
    /// Images, texts, containers, other files and hidden ones.
    files: [Vec<Item>; 5],
    empty: Vec<String>,
    skipped: Vec<Skipped>,
    residue: Vec<String>,
    backslashes: Vec<String>,
    links: Vec<Vec<u8>>,
}

impl Item {
    /// Its path below the root, or its key in a store.
    pub(crate) fn path(&self) -> &[u8] {
        match self.origin.as_deref() {
            Some(Origin::Path(path)) => path,
            Some(Origin::Member(_)) | None => self.name.as_bytes(),
        }
    }
}

impl Root {
    /// That of a scan of this source.
    pub(crate) fn of(scan: &Scan, source: &Path) -> Root {
        match &scan.store {
            Some(store) => Root::Store(store.clone()),
            None => Root::Folder(source.parent().filter(|_| scan.is_file).unwrap_or(source).into()),
        }
    }

    /// From [`Root::place`].
    pub(crate) fn open(place: &str) -> anyhow::Result<Root> {
        if place.starts_with('/') {
            return Ok(Root::Folder(place.into()));
        }
        Ok(Root::Store(Store::new(Base::open_existing(place)?)))
    }

    pub(crate) fn place(&self) -> String {
        match self {
            Root::Folder(path) => path.to_string_lossy().into(),
            Root::Store(store) => store.base.url().into(),
        }
    }

    pub(crate) fn store(&self) -> Option<Arc<Store>> {
        match self {
            Root::Folder(_) => None,
            Root::Store(store) => Some(store.clone()),
        }
    }

    /// For a file that is in no container.
    pub(crate) fn item(&self, entry: &Entry) -> Item {
        let path = match (&entry.blob.place, self) {
            (Place::File(path), Root::Folder(root)) => {
                path.strip_prefix(root).unwrap_or(path).as_os_str().as_bytes()
            }
            (Place::Object(_, key), _) => key.as_bytes(),
            _ => entry.name.as_bytes(),
        };
        Item {
            inode: None,
            name: entry.name.clone(),
            bytes: entry.blob.bytes,
            changed: entry.changed as i64,
            origin: (path != entry.name.as_bytes()).then(|| Origin::Path(path.into()).into()),
        }
    }

    /// The reverse of [`Root::item`].
    pub(crate) fn entry(&self, item: &Item) -> Entry {
        let path = item.path();
        let place = match self {
            Root::Folder(root) => Place::File(root.join(OsStr::from_bytes(path))),
            Root::Store(store) => Place::Object(store.clone(), String::from_utf8_lossy(path).into()),
        };
        let bytes = item.bytes;
        Entry::new(item.name.clone(), Blob { place, bytes }, item.changed.into())
    }

    /// Fails unless this process finds one of these files. A disk that is not mounted must not pass for deleted files.
    pub(crate) fn check_sight(&self, witnesses: &[Item]) -> anyhow::Result<()> {
        // One object that the store fails on must not hide the others.
        if let Root::Store(store) = self
            && witnesses
                .iter()
                .any(|item| store.base.is_in_sight(&String::from_utf8_lossy(item.path())))
        {
            return Ok(());
        }
        let mut refusal = None;
        for item in witnesses {
            let exists = match self.entry(item).blob.place {
                Place::File(path) => reach::check(&path).map(|()| path.exists()),
                Place::Object(store, key) => Ok(store.base.exists(&key)?),
                _ => Ok(true),
            };
            match exists {
                Ok(true) => return Ok(()),
                Ok(false) => {}
                Err(why) => refusal = refusal.or(Some(why)),
            }
        }
        let message = match refusal {
            Some(why) => why.to_string(),
            None if witnesses.is_empty() => return Ok(()),
            None => format!(
                "cannot read the source: this machine does not find its files in {}",
                self.place()
            ),
        };
        Err(Failure::storage(message).into())
    }
}

impl Listing {
    pub(crate) fn of(scan: &Scan, source: &Path) -> Listing {
        let root = Root::of(scan, source);
        let hidden = scan.hidden.as_deref().unwrap_or_default();
        Listing {
            root: root.place(),
            is_file: scan.is_file,
            files: [
                &scan.images,
                &scan.texts,
                &scan.containers,
                &scan.other_files,
                hidden,
            ]
            .map(|entries: &[Entry]| entries.iter().map(|entry| root.item(entry)).collect()),
            empty: scan.empty.clone(),
            skipped: scan.skipped.clone(),
            residue: scan.residue.clone(),
            backslashes: scan.backslashes.clone(),
            links: scan
                .links
                .iter()
                .map(|link| link.as_os_str().as_bytes().into())
                .collect(),
        }
    }

    /// Fails where a listing by this process would.
    pub(crate) fn into_scan(self) -> anyhow::Result<Scan> {
        let check_reach = |path: &Path| reach::check(path).map_err(|why| Failure::storage(why.to_string()));
        let root = Root::open(&self.root)?;
        if let Root::Folder(folder) = &root
            && !self.is_file
        {
            check_reach(folder)?;
        }
        let witnesses: Vec<Item> = self.files.iter().flatten().take(WITNESSES).cloned().collect();
        root.check_sight(&witnesses)?;
        for link in &self.links {
            check_reach(OsStr::from_bytes(link).as_ref())?;
        }
        let [images, texts, containers, other_files, hidden] = self.files.map(|items| {
            items
                .into_iter()
                .map(|item| root.entry(&item))
                .collect::<Vec<_>>()
        });
        Ok(Scan {
            others: other_files.iter().map(|file| file.name.clone()).collect(),
            images,
            texts,
            containers,
            other_files,
            hidden: Some(hidden),
            empty: self.empty,
            skipped: self.skipped,
            residue: self.residue,
            backslashes: self.backslashes,
            is_file: self.is_file,
            store: root.store(),
            ..Scan::default()
        })
    }
}
