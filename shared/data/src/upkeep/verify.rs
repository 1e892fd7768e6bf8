//! Checks that all objects of a dataset in a base are intact.

use super::check;
use crate::Lacking;
use crate::dataset::{self, Snapshot, append, columns};
use crate::sources::loaded::Remark;
use crate::sources::unread;
use crate::{Base, Observer};
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::Failure;
use serde::Serialize;

#[derive(Clone, Debug, Serialize)]
pub struct Verified {
    pub name: String,
    pub digest: Digest,
    /// URL of the base.
    pub base: String,
    /// Objects read, including the manifest.
    pub objects: u64,
    pub bytes: u64,
    pub columns: Vec<ColumnsChecked>,
    /// One sentence for each damaged or missing object.
    pub damaged: Vec<String>,
    /// How many of those are columns, which can be made again if there are pixels.
    pub damaged_columns: u64,
    /// One sentence for each object that a newer release wrote. These cannot be checked.
    pub newer: Vec<String>,
    /// Other keys in the folder of the dataset's columns.
    pub unknown: Vec<String>,
    pub version: u32,
    pub images: u64,
    /// Files of the sources that are not in the dataset. [`verify`] counts those of imports; a conversion has its own count.
    pub skipped: u64,
    /// Files that an import has not read, such as videos and hidden images, or of which it has read only the first page. Some of them
    /// may also count as skipped.
    pub unread: u64,
    /// Usable images of the sources that are not in the dataset, such as those beyond a limit. Imports before 0.7.0 did not count them.
    pub not_imported: u64,
    /// Whether only the start of a source's shards was read, so that it has further images.
    pub is_partly_read: bool,
    pub parts: Vec<dataset::Part>,
    /// The formats that the user keeps.
    pub kept: Vec<Format>,
    /// Whether [`Verified::lacking`] gives a reason to keep the source.
    pub needs_originals: bool,
    /// Whether something is damaged that this base alone cannot make again, or cannot be checked.
    #[serde(skip)]
    is_beyond_repair: bool,
    /// Images that a release without records appended after the dataset got one. They are not part of it.
    pub unrecorded: Vec<String>,
}

/// Which columns are checked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    All,
    Recorded,
}

#[derive(Clone, Debug, Serialize)]
pub struct ColumnsChecked {
    /// The densest format that they serve.
    pub stored: Format,
    pub objects: usize,
    pub bytes: u64,
}

/// Reads and checks every object of all parts of a dataset and of their columns. Kept formats must be complete.
pub fn verify(base: &Base, name: &str, observer: &dyn Observer) -> Result<Verified, Failure> {
    snapshot(base, &Snapshot::open(base, name)?, Scope::All, observer)
}

pub(super) fn snapshot(
    base: &Base,
    dataset: &Snapshot,
    scope: Scope,
    observer: &dyn Observer,
) -> Result<Verified, Failure> {
    // Loading a manifest verifies its checksum and its digest.
    let parts = dataset.manifests(base)?;
    let mut unrecorded = Vec::new();
    for name in append::names(base, &dataset.digest())? {
        if dataset
            .record
            .part(&dataset::named_digest(base, &name)?)
            .is_none()
        {
            unrecorded.push(name);
        }
    }
    let notes = |what: &'static str| {
        parts
            .iter()
            .flat_map(|part| &part.notes)
            .filter(move |note| note.what == what)
    };
    let mut verified = Verified {
        name: dataset.name.clone(),
        digest: dataset.digest(),
        base: base.url().to_string(),
        objects: 0,
        bytes: 0,
        columns: Vec::new(),
        damaged: Vec::new(),
        damaged_columns: 0,
        newer: Vec::new(),
        unknown: Vec::new(),
        version: dataset.version,
        images: dataset::count_images(&parts),
        skipped: parts.iter().map(|part| part.skipped_count).sum(),
        unread: (parts.iter().flat_map(|part| &part.notes))
            .filter(|note| note.what == Remark::MorePictures.what() || unread::is_about_files(&note.what))
            .map(|note| note.count)
            .sum(),
        not_imported: notes(crate::import::NOT_IMPORTED).map(|note| note.count).sum(),
        is_partly_read: notes(crate::sources::note::PARTLY_READ).next().is_some(),
        parts: dataset.record.parts.clone(),
        kept: dataset.record.formats.iter().copied().collect(),
        needs_originals: false,
        is_beyond_repair: false,
        unrecorded,
    };
    for part in &parts {
        append::labels_in(&parts[0], part)?;
        verified.add(base, part, dataset.needs_pixels(&part.digest), scope, observer)?;
    }
    Ok(verified.with_skipped(0))
}

impl Verified {
    /// Counts further files that the dataset lacks.
    pub fn with_skipped(mut self, files: u64) -> Verified {
        self.skipped += files;
        self.needs_originals = self.lacking().why_keep().is_some();
        self
    }

    pub fn lacking(&self) -> Lacking {
        Lacking {
            is_damaged: self.is_beyond_repair,
            is_partly_read: self.is_partly_read,
            images: self.not_imported,
            files: self.skipped.max(self.unread),
        }
    }

    fn add(
        &mut self,
        base: &Base,
        part: &Manifest,
        has_pixels: bool,
        scope: Scope,
        observer: &dyn Observer,
    ) -> Result<(), Failure> {
        let (mut stored, unknown) = columns::stored(base, part)?;
        stored.retain(|stored| scope == Scope::All || self.kept.contains(&stored.format));
        let mut all = check::named(part, has_pixels);
        all.extend(check::of_columns(part, &stored));
        let mut found = check::objects(base, part, &all, observer)?;
        for key in self
            .kept
            .iter()
            .flat_map(|&format| columns::missing_keys(part, &stored, format))
        {
            found.objects += 1;
            found.damaged_columns += 1;
            found.damaged.push(format!("there is no {key} in {}", base.url()));
        }
        let repairable = if has_pixels { found.damaged_columns } else { 0 };
        self.is_beyond_repair |= found.damaged.len() as u64 > repairable || !found.newer.is_empty();
        self.objects += found.objects + 1;
        self.bytes += found.bytes + part.to_bytes().len() as u64;
        self.damaged.extend(found.damaged);
        self.damaged_columns += found.damaged_columns;
        self.newer.extend(found.newer);
        self.unknown.extend(unknown);
        for stored in &stored {
            if let Some(columns) = self
                .columns
                .iter_mut()
                .find(|columns| columns.stored == stored.format)
            {
                columns.objects += stored.groups.len();
                columns.bytes += stored.bytes();
            } else {
                self.columns.push(ColumnsChecked {
                    stored: stored.format,
                    objects: stored.groups.len(),
                    bytes: stored.bytes(),
                });
            }
        }
        Ok(())
    }
}
