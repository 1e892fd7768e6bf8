//! The record of a dataset: its parts, the formats that the user keeps, and whether pixels stand behind them.
//!
//! ```text
//! datasets/names/pets                          the digest of the first part
//! datasets/DIGEST/manifest                     one part: the images of one import or append. It never changes
//! datasets/DIGEST/records/pets/0000000003      version 3 of the record. The highest version counts
//! ```
//!
//! A version is written only if it does not exist, so of two writers one wins, and the other starts again from that version.

use super::{append, columns, load_manifest, named_digest, unless_damaged};
use crate::Base;
use crate::base::unreadable;
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::envelope::{self, BadEnvelope};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::Failure;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const WHAT: &str = "imgcalc-dataset-record";
const VERSION: u32 = 1;
/// The folder in which conversions note what they have done.
pub const CONVERSIONS: &str = "datasets/conversions";

/// Releases without records take this object for the note of a newer build, so their `gc` keeps datasets that have no name.
pub const GUARD: &str = "builds/dataset-records";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Record {
    /// The imported images, and then the appended ones. Never empty.
    pub parts: Vec<Part>,
    /// All images are stored in each of these.
    pub formats: BTreeSet<Format>,
    /// Parts that were removed by name. Copies follow that, and their names are not used again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removed: Vec<Part>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Part {
    /// What commands call it, such as `pets.more-0123456789ab-1`.
    pub name: String,
    pub digest: Digest,
    /// Without pixels, its columns cannot be made again.
    pub has_pixels: bool,
}

impl Record {
    /// The record of a dataset of which nothing is stored yet.
    pub(super) fn new(name: &str, digest: Digest) -> Record {
        Record {
            parts: vec![Part {
                name: name.into(),
                digest,
                has_pixels: false,
            }],
            formats: BTreeSet::new(),
            removed: Vec::new(),
        }
    }

    /// Version 0: what the objects say about a dataset that a release without records stored. They do not say which formats
    /// the user wants, so all complete ones count as kept.
    pub(super) fn inferred(base: &Base, name: &str, digest: Digest) -> Result<Record, Failure> {
        let mut record = Record::new(name, digest);
        for name in append::names(base, &digest)? {
            record.parts.push(Part {
                digest: named_digest(base, &name)?,
                name,
                has_pixels: false,
            });
        }
        for (number, part) in record.parts.iter_mut().enumerate() {
            // Whoever reads the part reports the damage.
            let Some(manifest) = unless_damaged(load_manifest(base, &part.digest))? else {
                continue;
            };
            part.has_pixels = has_any_pixels(base, &manifest)?;
            if part.has_pixels {
                let whole = columns::whole_formats(base, &manifest)?.into_iter();
                record.formats = whole
                    .filter(|format| number == 0 || record.formats.contains(format))
                    .collect();
            } else if number == 0 {
                // In a copy, an incomplete format is a damaged one.
                let (stored, _) = columns::stored(base, &manifest)?;
                record.formats = stored.iter().map(|stored| stored.format).collect();
            }
        }
        Ok(record)
    }

    pub(super) fn load(base: &Base, name: &str, digest: Digest, version: u32) -> Result<Record, Failure> {
        let key = key(name, &digest, version);
        let opened = envelope::open(WHAT, VERSION, &base.get(&key)?).and_then(|record: Record| {
            if record
                .parts
                .first()
                .is_some_and(|first| first.name == name && first.digest == digest)
            {
                return Ok(record);
            }
            Err(BadEnvelope::Content("it belongs to another dataset".into()))
        });
        opened.map_err(|why| {
            let mut failure = unreadable::failure(format!("the record {key} in {}", base.url()), "is", &why);
            if !why.is_newer() {
                failure.message += "; restore it from a backup, or delete that object to go back one version";
            }
            failure
        })
    }

    /// Returns false if another writer has taken this version.
    pub fn store(&self, base: &Base, version: u32) -> Result<bool, Failure> {
        let first = &self.parts[0];
        base.put_if_absent(
            &key(&first.name, &first.digest, version),
            envelope::seal_densely(WHAT, VERSION, self),
        )
    }

    pub fn part(&self, digest: &Digest) -> Option<&Part> {
        self.parts.iter().find(|part| part.digest == *digest)
    }

    /// Adds a part under the next name, unless it is there already.
    pub fn add(&mut self, digest: Digest) -> &mut Part {
        let known = self.parts.iter().position(|part| part.digest == digest);
        let position = known.unwrap_or(self.parts.len());
        if known.is_none() {
            let numbers = self.parts[1..]
                .iter()
                .chain(&self.removed)
                .filter_map(|part| append::number(&part.name));
            let name = append::name(&self.parts[0], numbers.max().unwrap_or(0) + 1);
            self.parts.push(Part {
                name,
                digest,
                has_pixels: false,
            });
        }
        &mut self.parts[position]
    }

    /// Takes appended parts out.
    pub fn remove(&mut self, is_removed: impl Fn(&Part) -> bool) {
        self.removed
            .extend(self.parts.extract_if(1.., |part| is_removed(part)));
    }
}

pub(super) fn write_guard(base: &Base) -> Result<(), Failure> {
    let why = "datasets in this base have records";
    base.put(GUARD, envelope::seal("imgcalc-build-note", 2, &why))
        .map(drop)
}

/// Tells a copy from a base that has lost some of its pixels.
fn has_any_pixels(base: &Base, manifest: &Manifest) -> Result<bool, Failure> {
    let some = [
        manifest.images.first(),
        manifest.images.last(),
        manifest.jpeg_files.as_ref(),
    ];
    for object in some.into_iter().flatten() {
        if base.exists(&object.key)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The folder with the records of all datasets that begin with this part.
pub(super) fn folder(digest: &Digest) -> String {
    format!("datasets/{digest}/records")
}

fn key(name: &str, digest: &Digest, version: u32) -> String {
    format!("{}/{name}/{version:010}", folder(digest))
}

/// The name, the first part and the version in the key of a record.
pub fn parse_key(text: &str) -> Option<(&str, Digest, u32)> {
    let (digest, rest) = text.strip_prefix("datasets/")?.split_once("/records/")?;
    let (name, version) = rest.split_once('/')?;
    let digest = digest.parse().ok()?;
    let version = version.parse().ok()?;
    (key(name, &digest, version) == text).then_some((name, digest, version))
}
