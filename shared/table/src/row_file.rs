//! The Parquet files under `answers/`, which hold all that cannot be made again. None is ever changed.
//!
//! ```text
//! answers/ROUND-UNIT-POSITION.parquet   what a worker has answered in some seconds
//! answers/RUN-compact-DIGEST.parquet    rows of a complete section
//! ```
//!
//! A file has one row group. Its metadata holds a sealed [`Header`], which names the model and has a checksum of the pages.

mod encoding;

use super::row::{Row, RowKind};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::predict::Findings;
use imgcalc_shared::task::{Failure, FailureClass};
use imgcalc_store::Base;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub use encoding::{checksums, encode};

pub const ANSWERS: &str = "answers";
/// A file ends once its rows take this much memory. Reusing one answer means reading its whole file.
pub const FILE_BYTES: usize = 4 << 20;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Header {
    /// The identity of the nets whose answers these are.
    pub identity: Digest,
    pub contents: Contents,
    pub note: Option<UnitNote>,
}

/// What can be known of a file without reading its rows.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Contents {
    /// The digest of the source's listing when it was written; `None` for rows of version 0.4.
    pub listing: Option<Digest>,
    /// The lowest and the highest name; `None` without rows.
    pub names: Option<(String, String)>,
    pub has_names_beyond_ascii: bool,
    pub rows: u64,
    /// The number of answers and errors whose files were in the source, and the name of one.
    pub results: u64,
    pub example: Option<String>,
    pub errors: u64,
    /// The highest level in an image of 16 bits.
    pub brightest: Option<u16>,
    /// By the ids of rounds.
    pub sums: BTreeMap<u64, ContentSums>,
}

/// Sums of the checksums of answered images. A proof still covers the same images if those that have gone equal those that have moved.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ContentSums {
    pub in_place: u64,
    pub gone: u64,
    pub moved: u64,
}

/// How far a file takes the unit of a round.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UnitNote {
    /// The number of the unit's images that it covers. Some may have no row.
    pub images: u64,
    pub is_last: bool,
    pub findings: Findings,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RowFile {
    pub key: String,
    pub bytes: u64,
    pub contents: Contents,
}

impl Header {
    pub fn of(identity: Digest, listing: Option<Digest>, rows: &[Row], note: Option<UnitNote>) -> Header {
        // The error of a shard is named without the slash, and so may lie before its section.
        let has_others = rows.iter().any(|row| row.kind != RowKind::Unusable);
        let names = || {
            rows.iter()
                .filter(|row| !has_others || row.kind != RowKind::Unusable)
                .map(|row| &row.name)
        };
        let results = || rows.iter().filter(|row| row.kind.is_result() && !row.is_gone);
        let mut sums = BTreeMap::<u64, ContentSums>::new();
        for row in rows.iter().filter(|row| row.kind == RowKind::Answer) {
            let of_round = sums.entry(row.round).or_default();
            let sum = match (row.is_moved, row.is_gone) {
                (false, false) => &mut of_round.in_place,
                (false, true) => &mut of_round.gone,
                (true, false) => &mut of_round.moved,
                (true, true) => continue,
            };
            *sum = sum.wrapping_add(row.content.map_or(1, |content| content.checksum));
        }
        let contents = Contents {
            listing,
            names: names().min().cloned().zip(names().max().cloned()),
            has_names_beyond_ascii: rows.iter().any(|row| !row.name.is_ascii()),
            rows: rows.len() as u64,
            results: results().count() as u64,
            example: results().map(|row| &row.name).min().cloned(),
            errors: results().filter(|row| row.kind == RowKind::Error).count() as u64,
            brightest: rows.iter().filter_map(|row| Some(row.levels?.0)).max(),
            sums,
        };
        Header {
            identity,
            contents,
            note,
        }
    }

    /// `None` if the file is missing or damaged.
    pub fn read(base: &Base, key: &str, bytes: u64) -> anyhow::Result<Option<Header>> {
        unless_damaged(encoding::header(base, key, bytes))
    }
}

/// Stores rows under a key that has this word and their digest.
pub fn write(
    base: &Base,
    word: &str,
    identity: Digest,
    listing: Option<Digest>,
    rows: &[Row],
) -> anyhow::Result<RowFile> {
    let header = Header::of(identity, listing, rows, None);
    let file = encode(&header, rows)?;
    let digest = Digest::of(&file).to_string();
    let object = base.put(&format!("{ANSWERS}/{word}-{}.parquet", &digest[..24]), file)?;
    Ok(RowFile {
        key: object.key,
        bytes: object.bytes,
        contents: header.contents,
    })
}

/// `None` if the file is missing or damaged.
pub fn read(base: &Base, key: &str) -> anyhow::Result<Option<Vec<Row>>> {
    unless_damaged(encoding::rows(base, key))
}

/// The keys and lengths of all such files, sorted.
pub fn list(base: &Base) -> anyhow::Result<Vec<(String, u64)>> {
    let mut files = base.list(ANSWERS)?;
    files.retain(|(key, _)| key.ends_with(".parquet"));
    Ok(files)
}

/// `None` if an object is missing or damaged. An outage, and an object of a newer release, stay errors.
pub fn unless_damaged<T>(result: anyhow::Result<T>) -> anyhow::Result<Option<T>> {
    let is_damage = |failure: &Failure| failure.class == FailureClass::BadData;
    match result {
        Err(error) if error.downcast_ref().is_some_and(is_damage) => Ok(None),
        result => result.map(Some),
    }
}
