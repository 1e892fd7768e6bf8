//! Lists the images of a source, also those in archives and Parquet files.

use crate::files::local_files;
use crate::observer::{Observer, Step};
use crate::pass::listing::{Item, Origin, Root, WITNESSES};
use crate::sources::blob::Place as Stored;
use crate::sources::containers::{self, Spool};
use crate::sources::names::ends_in;
use crate::sources::options::Options;
use crate::sources::scan::{Entry, Scan};
use anyhow::{Context, ensure};
use imgcalc_codec::sealed::checksum;
use imgcalc_program::printable;
use imgcalc_shared::dataset::Skipped;
use imgcalc_shared::digest::Digest;
use rayon::prelude::*;
use std::path::{Path, PathBuf};

use super::Place;

/// That of the files that `imgcalc encode` writes.
const ENCODED: [&str; 1] = ["ic"];
const TAR_BLOCK: u64 = 512;

/// All that gets a row.
pub struct Images {
    /// An absolute path, or a URL.
    pub source: String,
    /// Differs once any file has been added, changed or deleted. A table adds its white.
    pub digest: Digest,
    /// The number of files that are no images, and the name of one.
    pub passed_over: (usize, Option<String>),
    pub(super) root: Root,
    pub(super) is_file: bool,
    /// Both are sorted by name. No two items have the same.
    pub(super) items: Vec<Item>,
    pub(super) unusable: Vec<Skipped>,
}

impl Images {
    /// What belongs to the table at `out` is left out.
    pub fn list(source: &str, out: &Place, observer: &dyn Observer) -> anyhow::Result<Images> {
        let path = Path::new(source);
        let mut scan = Scan::of(path, out.local_folder().as_deref()).context("cannot read the source")?;
        let root = Root::of(&scan, path);
        if scan.is_file {
            for file in std::mem::take(&mut scan.containers) {
                scan.add(file)?;
            }
            // Downloads are often misnamed.
            scan.containers.extend(
                scan.other_files
                    .extract_if(.., |file| !ends_in(&file.name, &ENCODED)),
            );
        }
        let own = out.below(&root.place());
        scan.containers.retain(|file| {
            !own.as_ref()
                .is_some_and(|own| Path::new(&file.name).starts_with(own))
        });
        let containers = std::mem::take(&mut scan.containers);
        let mut images = Images {
            source: source.into(),
            digest: Digest::of(b""),
            passed_over: (0, None),
            is_file: scan.is_file,
            items: Vec::new(),
            unusable: Vec::new(),
            root: root.clone(),
        };
        images.take(scan, |file| loose(root.item(file)));
        let mut progress = Step::start(observer, "listing containers", containers.len() as u64, 0);
        for some in containers.chunks(rayon::current_num_threads()) {
            let opened: Vec<_> = some
                .par_iter()
                .map(|file| members(&root, file, images.is_file))
                .collect();
            root.store().map_or(Ok(()), |store| store.check())?;
            for (container, members) in some.iter().zip(opened) {
                let member = |file: &Entry| Item {
                    origin: Some(Origin::Member(root.item(container)).into()),
                    ..root.item(file)
                };
                if members.is_ok() && is_cut_tar(container) {
                    images.unusable.push(Skipped {
                        name: container.name.clone(),
                        reason: "it is truncated, so some of its images may be missing".into(),
                    });
                }
                match members {
                    Ok(scan) => images.take(scan, member),
                    Err(why) => images.unusable.push(Skipped {
                        name: container.name.clone(),
                        reason: format!("{why:#}"),
                    }),
                }
            }
            progress.add(some.len() as u64);
        }
        images.sort();
        if let ([], [only]) = (&images.items[..], &images.unusable[..]) {
            ensure!(
                only.reason.starts_with(&only.name),
                "{} cannot be used: {}",
                only.name,
                only.reason
            );
            anyhow::bail!("{}", only.reason);
        }
        ensure!(!images.items.is_empty(), "the source holds no image files");
        Ok(images)
    }

    /// The number of rows.
    pub fn count(&self) -> usize {
        self.items.len() + self.unusable.len()
    }

    /// Files by which a worker can tell that it sees the source.
    pub(super) fn witnesses(&self) -> Vec<Item> {
        let spread = self
            .items
            .iter()
            .step_by(self.items.len().div_ceil(WITNESSES).max(1));
        spread
            .map(|item| container_of(item).unwrap_or(item).clone())
            .collect()
    }

    pub(super) fn position(&self, name: &str) -> Option<usize> {
        self.items
            .binary_search_by(|item| item.name.as_str().cmp(name))
            .ok()
    }

    /// Whether a file of this name gets a row, with an answer or an error.
    pub(super) fn has_row(&self, name: &str) -> bool {
        self.position(name).is_some()
            || self
                .unusable
                .binary_search_by(|file| file.name.as_str().cmp(name))
                .is_ok()
    }

    fn take(&mut self, mut scan: Scan, item: impl Fn(&Entry) -> Item) {
        let encoded = scan
            .other_files
            .extract_if(.., |file| ends_in(&file.name, &ENCODED));
        self.items
            .extend(scan.images.into_iter().chain(encoded).map(|file| item(&file)));
        self.unusable.extend(scan.skipped);
        let mut others = scan.other_files.into_iter().chain(scan.texts);
        let (count, example) = &mut self.passed_over;
        *count += others.size_hint().0;
        *example = example.take().or(others.next().map(|file| file.name));
    }

    fn sort(&mut self) {
        self.items.par_sort_by(|one, other| one.name.cmp(&other.name));
        self.items.dedup_by(|later, first| {
            let is_same = later.name == first.name;
            self.unusable.extend(is_same.then(|| Skipped {
                name: later.name.clone(),
                reason: "another file has the same name; rename one".into(),
            }));
            is_same
        });
        self.unusable.sort_by(|one, other| one.name.cmp(&other.name));
        let stamp = |item: &Item| [checksum(item.name.as_bytes()), item.bytes, item.changed as u64];
        let parts = self.items.par_chunks(4096).map(|some| {
            let bytes: Vec<u8> = some.iter().flat_map(stamp).flat_map(u64::to_le_bytes).collect();
            checksum(&bytes)
        });
        self.digest = Digest::of_value(&parts.collect::<Vec<u64>>());
    }
}

/// Named by its own path. A scan takes a backslash in it for the end of a folder.
fn loose(mut item: Item) -> Item {
    if let Some(Origin::Path(path)) = item.origin.as_deref() {
        item.name = printable(path);
    }
    item
}

/// A tar file ends with blocks of zeros. Without them, its reader cannot tell whether more members were to come.
fn is_cut_tar(file: &Entry) -> bool {
    let bytes = file.blob.bytes;
    let end = || file.blob.part(bytes.saturating_sub(TAR_BLOCK)..bytes);
    ends_in(&file.name, &["tar"])
        && file
            .blob
            .start(TAR_BLOCK)
            .is_ok_and(|start| start.get(257..262) == Some(b"ustar"))
        && end().is_ok_and(|end| end.iter().any(|&byte| byte != 0))
}

pub(super) fn container_of(item: &Item) -> Option<&Item> {
    match item.origin.as_deref()? {
        Origin::Member(container) => Some(container),
        Origin::Path(_) => None,
    }
}

/// What one container holds. `is_alone` says whether it is the whole source.
pub(super) fn members(root: &Root, container: &Entry, is_alone: bool) -> anyhow::Result<Scan> {
    let mut scan = Scan {
        containers: vec![container.clone()],
        is_file: is_alone,
        store: root.store(),
        ..Scan::default()
    };
    scan.allow_for_containers();
    let mut options = Options::default();
    options.labels.none = true;
    containers::open(
        &mut scan,
        &Spool::new(None, false),
        &options,
        &(),
        &mut Default::default(),
    )?;
    Ok(scan)
}

/// The image files in a folder on this machine and below it, and those that cannot be used.
pub fn image_paths(folder: &Path) -> anyhow::Result<(Vec<PathBuf>, Vec<Skipped>)> {
    let scan = Scan::of(folder, None)?;
    let path = |file: Entry| {
        if let Stored::File(path) = file.blob.place {
            Some(path)
        } else {
            None
        }
    };
    let encoded = scan
        .other_files
        .into_iter()
        .filter_map(path)
        .filter(|path| local_files::has_extension(path, &ENCODED));
    Ok((
        scan.images.into_iter().filter_map(path).chain(encoded).collect(),
        scan.skipped,
    ))
}
