//! One version of a dataset.

use super::catalogue::{self, Catalogue};
use super::record::{self, Part, Record};
use super::{load_manifest, named_digest, unless_damaged};
use crate::Base;
use crate::base::earlier;
use imgcalc_shared::dataset::{Manifest, manifest_key, name_key};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::Failure;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// What commands call it now.
    pub name: String,
    /// 0 until a record is stored.
    pub version: u32,
    pub record: Record,
    /// If this is a single appended part, the name of its dataset.
    pub part_of: Option<String>,
}

impl Snapshot {
    /// The latest version of the dataset with this name, or the appended part with it.
    pub fn open(base: &Base, name: &str) -> Result<Snapshot, Failure> {
        if catalogue::is_derived(name) {
            let mut all = Catalogue::read(base)?;
            if let Some(found) = all.find(name).map(Ok).or(all.unreadable.remove(name).map(Err)) {
                return found;
            }
        }
        Snapshot::at(base, name, named_digest(base, name)?)
    }

    /// The latest version of the dataset that begins with these images, even if it has lost its name since.
    pub fn of(base: &Base, first: &Manifest) -> Result<Snapshot, Failure> {
        let name = &first.name;
        if !catalogue::is_derived(name) && is_named(base, name, first.digest)? {
            return Snapshot::at(base, name, first.digest);
        }
        let all = Catalogue::read(base)?;
        let by_name = [name, &catalogue::former_name(name, &first.digest)].map(|name| all.find(name));
        let parts = all
            .datasets
            .iter()
            .filter_map(|one| one.only(|part| part.digest == first.digest));
        let mut candidates = by_name
            .into_iter()
            .flatten()
            .chain(all.datasets.iter().cloned())
            .chain(parts);
        let found = candidates.find(|one| one.digest() == first.digest);
        found.map_or_else(|| Snapshot::at(base, name, first.digest), Ok)
    }

    /// The latest version of the dataset that was imported under this name with this first part. It may not exist yet.
    pub fn at(base: &Base, name: &str, digest: Digest) -> Result<Snapshot, Failure> {
        let keys = base.list(&record::folder(&digest))?;
        let versions = keys.iter().filter_map(|(key, _)| record::parse_key(key));
        let version = versions
            .filter(|(own, ..)| *own == name)
            .map(|(.., version)| version)
            .max();
        let record = if let Some(version) = version {
            Record::load(base, name, digest, version)?
        } else if is_named(base, name, digest)? || keys.is_empty() && base.exists(&manifest_key(&digest))? {
            Record::inferred(base, name, digest)?
        } else {
            Record::new(name, digest)
        };
        Ok(Snapshot {
            name: name.into(),
            version: version.unwrap_or(0),
            record,
            part_of: None,
        })
    }

    /// This or an earlier version.
    pub fn back_to(mut self, base: &Base, version: u32) -> Result<Snapshot, Failure> {
        if version > self.version {
            return Err(Failure::bad_data(format!(
                "{} in {} has no version {version}; its latest is {}",
                self.name,
                base.url(),
                self.version
            )));
        }
        if version < self.version && self.part_of.is_none() {
            let name = &self.record.parts[0].name;
            self.record = if version == 0 {
                Record::inferred(base, name, self.digest())?
            } else {
                Record::load(base, name, self.digest(), version)?
            };
        }
        Ok(Snapshot { version, ..self })
    }

    /// The digest of the first part, which is what builds use.
    pub fn digest(&self) -> Digest {
        self.record.parts[0].digest
    }

    /// Whether a part should have pixels. Without a kept format, missing ones can only be damage.
    pub fn needs_pixels(&self, part: &Digest) -> bool {
        self.record.formats.is_empty() || self.record.part(part).is_some_and(|part| part.has_pixels)
    }

    /// The manifest of each part.
    pub fn manifests(&self, base: &Base) -> Result<Vec<Manifest>, Failure> {
        self.record
            .parts
            .iter()
            .map(|part| self.manifest(base, part))
            .collect()
    }

    pub fn manifest(&self, base: &Base, part: &Part) -> Result<Manifest, Failure> {
        let name = if part.digest == self.digest() {
            &self.name
        } else {
            &part.name
        };
        load_as(base, &part.digest, name)
    }

    /// Fails for a single part, which has no record of its own.
    pub fn whole(self) -> Result<Snapshot, Failure> {
        match &self.part_of {
            None => Ok(self),
            Some(whole) => Err(Failure::bad_data(format!(
                "{} is only a part of the dataset {whole}; name that instead",
                self.name
            ))),
        }
    }

    /// A single appended part.
    pub(super) fn only(&self, is_wanted: impl Fn(&Part) -> bool) -> Option<Snapshot> {
        let part = self.record.parts[1..].iter().find(|part| is_wanted(part))?;
        Some(Snapshot {
            name: part.name.clone(),
            version: self.version,
            record: Record {
                parts: vec![part.clone()],
                formats: self.record.formats.clone(),
                removed: Vec::new(),
            },
            part_of: Some(self.name.clone()),
        })
    }
}

/// A manifest with the name by which it was asked for.
pub(super) fn load_as(base: &Base, digest: &Digest, name: &str) -> Result<Manifest, Failure> {
    let explained = |failure| earlier::explained(base, &manifest_key(digest), failure);
    Ok(Manifest {
        name: name.into(),
        ..load_manifest(base, digest).map_err(explained)?
    })
}

fn is_named(base: &Base, name: &str, digest: Digest) -> Result<bool, Failure> {
    Ok(base.exists(&name_key(name))? && unless_damaged(named_digest(base, name))? == Some(digest))
}
