//! Replaces and deletes the files of a table, but only those that a run has written. These keys in the hidden folder say which:
//!
//! ```text
//! files/{main,spare}/NAME.record      two copies of a file's record
//! files/partial/                      the versions of the partial table
//! written                             the one record of release 0.4.0, which is only read
//! ```
//!
//! A version is recorded before it is put in place, so a kill leaves no unknown file.

mod draft;
mod partial;

pub(super) use draft::Draft;

use super::place::{Kind, Place, file_in_words};
use super::write::FileSummary;
use crate::pass;
use anyhow::{Context, anyhow};
use draft::Checksum;
use imgcalc_data::sources::source::readers;
use imgcalc_data::{Base, dataset};
use imgcalc_shared::digest::Digest;
use imgcalc_store::base::object_version::ObjectVersion;
use rayon::prelude::*;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;

const FOLDER: &str = "files";
const COPIES: [&str; 2] = ["files/main", "files/spare"];
const RELEASED: &str = "written";
/// Bytes that are read at a time to check a file.
const PIECE_BYTES: u64 = 8 << 20;
/// The number of earlier versions that a record keeps. The upload of a replaced worker may arrive late.
const VERSIONS_KEPT: usize = 4;

#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Record {
    /// The versions that runs have written, or were about to. The latest is first.
    versions: Vec<Checksum>,
    /// Set once the latest is in place.
    finished: Option<FinishedFile>,
    /// Whether a copy of this record is damaged, missing or behind.
    #[serde(skip)]
    needs_repair: bool,
}

#[derive(PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct FinishedFile {
    /// The digest of all that it was written from.
    contents: Digest,
    /// Its entity tag. On a disk, that is made of its inode, time and length.
    stamp: Option<String>,
    summary: FileSummary,
}

pub(super) struct Records<'a> {
    place: &'a Place,
    base: &'a Base,
    /// The folder with the table's files.
    folder: Base,
    /// The names, lengths and CRCs under [`RELEASED`].
    released: Vec<(String, u64, u32)>,
}

impl Record {
    /// The checksum of a file that still has the recorded stamp.
    fn by_stamp(&self, file: &ObjectVersion) -> Option<Checksum> {
        let latest = *self.versions.first()?;
        let stamp = &self.finished.as_ref()?.stamp;
        (stamp.is_some() && *stamp == file.tag && latest.0 == file.length).then_some(latest)
    }
}

impl<'a> Records<'a> {
    pub(super) fn open(place: &'a Place, base: &'a Base) -> anyhow::Result<Records<'a>> {
        Ok(Records {
            place,
            base,
            folder: Base::open_existing(&place.folder().to_string())?,
            released: load_intact(base, RELEASED)?.unwrap_or_default(),
        })
    }

    pub(super) fn exist_in(base: &Base) -> anyhow::Result<bool> {
        Ok(base.exists(RELEASED)? || !base.list(FOLDER)?.is_empty())
    }

    /// Refuses a file that contradicts its record.
    pub(super) fn check_all(&self) -> anyhow::Result<()> {
        let names = Vec::from_iter(self.names()?);
        let check = |name: &str| {
            let record = self.load(name)?;
            if !record.versions.is_empty()
                && let Some(file) = self.folder.version(name)?
                && record.by_stamp(&file).is_none()
                && self.identify(name, &file, &record.versions)?.is_none()
            {
                return Err(self.refusal(name, &record));
            }
            Ok(())
        };
        self.for_each(&names, check).map(drop)
    }

    /// Whether a file is intact, and was written from these contents. It is read only if its stamp has changed.
    pub(super) fn is_current(&self, name: &str, contents: Digest) -> anyhow::Result<bool> {
        let mut record = self.load(name)?;
        let Some(file) = self.folder.version(name)? else {
            return Ok(false);
        };
        let has_stamp = record.by_stamp(&file).is_some();
        let Some(finished) = record
            .finished
            .as_mut()
            .filter(|finished| finished.contents == contents)
        else {
            return Ok(false);
        };
        let latest = record.versions.get(..1).unwrap_or_default();
        if !has_stamp && self.identify(name, &file, latest)?.is_none() {
            return Ok(false);
        }
        if !has_stamp || record.needs_repair {
            finished.stamp = file.tag;
            self.save(name, &record)?;
        }
        Ok(true)
    }

    /// Puts a draft in its place. A file that equals it is left alone, and counts as ours from then on.
    pub(super) fn replace(
        &self,
        name: &str,
        draft: Draft,
        contents: Digest,
        summary: FileSummary,
        fence: &dyn Fn() -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let mut record = self.load(name)?;
        let new = draft.checksum();
        let old = self.replaceable(name, &record, Some(new))?;
        record
            .versions
            .retain(|version| *version != new && Some(*version) != old);
        record.versions.truncate(VERSIONS_KEPT);
        record.versions = [new].into_iter().chain(old).chain(record.versions).collect();
        record.finished = None;
        fence()?;
        if old != Some(new) {
            self.save(name, &record)?;
            draft.publish(&self.folder, name, fence)?;
        }
        let stamp = self.folder.version(name)?.and_then(|file| file.tag);
        record.finished = Some(FinishedFile {
            contents,
            stamp,
            summary,
        });
        self.save(name, &record)
    }

    /// The summaries of files, all of which must have been written.
    pub(super) fn summaries(&self, names: &[String]) -> anyhow::Result<Vec<FileSummary>> {
        self.for_each(names, |name| {
            let exists = self.folder.exists(name)?;
            let finished = self.load(name)?.finished.filter(|_| exists).with_context(|| {
                format!(
                    "{} or its record has gone since it was written; the same command writes it again",
                    file_in_words(self.place.folder(), name)
                )
            })?;
            Ok(finished.summary)
        })
    }

    /// Deletes drafts, the partial table, and all but the first `parts` parts.
    pub(super) fn tidy(&self, parts: u32, fence: &dyn Fn() -> anyhow::Result<()>) -> anyhow::Result<()> {
        let mut surplus = self.names()?;
        for name in (0..parts).flat_map(|part| self.place.part_names(part)) {
            surplus.remove(&name);
        }
        if self.place.kind == Kind::Parts {
            // Readers would also take a part whose record is lost.
            surplus.extend(self.place.part_names(parts));
        }
        fence()?;
        for name in surplus {
            if self.replaceable(&name, &self.load(&name)?, None)?.is_some() {
                fence()?;
                self.folder.delete(&name)?;
                for copy in COPIES {
                    self.base.delete(&format!("{copy}/{name}.record"))?;
                }
            }
        }
        draft::delete_drafts(self.base, Duration::ZERO);
        self.delete_partial()
    }

    /// The files that the table may have. A hidden folder that was copied by hand also has records of another table.
    fn names(&self) -> anyhow::Result<BTreeSet<String>> {
        if self.place.kind != Kind::Parts {
            return Ok(self.place.part_names(0).into_iter().collect());
        }
        let mut names: BTreeSet<String> = self.released.iter().map(|(name, ..)| name.clone()).collect();
        for copy in COPIES {
            names.extend(
                self.base
                    .names(copy)?
                    .iter()
                    .filter_map(|key| key.strip_suffix(".record"))
                    .map(String::from),
            );
        }
        names.retain(|name| name.starts_with("part-") && !name.contains('/'));
        Ok(names)
    }

    fn for_each<T: Send>(
        &self,
        names: &[String],
        work: impl Fn(&str) -> anyhow::Result<T> + Sync,
    ) -> anyhow::Result<Vec<T>> {
        if self.place.kind == Kind::Parts && self.base.folder().is_none() {
            readers(true)?.install(|| names.par_iter().map(|name| work(name)).collect())
        } else {
            names.iter().map(|name| work(name)).collect()
        }
    }

    /// A record without versions if nothing is known of the file.
    fn load(&self, name: &str) -> anyhow::Result<Record> {
        let [main, spare] =
            COPIES.map(|copy| load_intact::<Record>(self.base, &format!("{copy}/{name}.record")));
        let main = main?;
        let spare = spare?;
        let needs_repair = main != spare;
        let mut record = main.or(spare).unwrap_or_default();
        record.needs_repair = needs_repair;
        for (_, bytes, crc) in self.released.iter().filter(|(written, ..)| written == name) {
            if !record.versions.contains(&(*bytes, *crc)) {
                record.versions.push((*bytes, *crc));
            }
        }
        Ok(record)
    }

    fn save(&self, name: &str, record: &Record) -> anyhow::Result<()> {
        for copy in COPIES {
            self.base
                .put(&format!("{copy}/{name}.record"), pass::seal(record))?;
        }
        Ok(())
    }

    /// The checksum of a file that is about to go, if it exists. Fails unless it is recorded, or equals its successor.
    fn replaceable(
        &self,
        name: &str,
        record: &Record,
        successor: Option<Checksum>,
    ) -> anyhow::Result<Option<Checksum>> {
        let Some(file) = self.folder.version(name)? else {
            return Ok(None);
        };
        // On a disk, an edit can keep the stamp.
        if let Some(checksum) = record.by_stamp(&file).filter(|_| self.folder.folder().is_none()) {
            return Ok(Some(checksum));
        }
        let known = [&record.versions[..], successor.as_slice()].concat();
        let found = self.identify(name, &file, &known)?;
        found.map(Some).ok_or_else(|| self.refusal(name, record))
    }

    /// Which of these versions a file is. It is read only if one has its length.
    fn identify(
        &self,
        name: &str,
        file: &ObjectVersion,
        known: &[Checksum],
    ) -> anyhow::Result<Option<Checksum>> {
        if known.iter().all(|(bytes, _)| *bytes != file.length) {
            return Ok(None);
        }
        let found = (file.length, self.crc_of(name, file.length)?);
        Ok(known.contains(&found).then_some(found))
    }

    fn crc_of(&self, name: &str, bytes: u64) -> anyhow::Result<u32> {
        let mut crc = flate2::Crc::new();
        for start in (0..bytes).step_by(PIECE_BYTES as usize) {
            crc.update(
                &self
                    .folder
                    .get_range(name, start..bytes.min(start + PIECE_BYTES))?,
            );
        }
        Ok(crc.sum())
    }

    fn refusal(&self, name: &str, record: &Record) -> anyhow::Error {
        if record.versions.is_empty() {
            return self.place.foreign_file(name);
        }
        anyhow!(
            "{} has been changed since it was written, so it is not replaced; move it away, and the same command writes it again",
            file_in_words(self.place.folder(), name)
        )
    }
}

/// `None` if the value is missing or damaged. An outage and the data of a newer release are errors.
fn load_intact<T: DeserializeOwned>(base: &Base, key: &str) -> anyhow::Result<Option<T>> {
    match pass::load(base, key) {
        Err(error) if error.downcast_ref().is_some_and(dataset::is_damage) => Ok(None),
        loaded => loaded,
    }
}
