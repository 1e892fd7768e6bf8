//! Lists the columns of a dataset in a base, and their lengths.

use super::unreadable;
use crate::base::Base;
use bytes::Bytes;
use imgcalc_codec::column::{self, Footer, Header};
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::Failure;
use std::collections::BTreeMap;
use std::ops::Range;

/// The columns that were made for one format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    /// The densest format that they serve.
    pub format: Format,
    /// The existing full or partial row groups, in order. A build on a subset of the images needs only some of them.
    pub groups: Vec<StoredGroup>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredGroup {
    /// All images in the row group, or those that a build needed.
    pub images: Range<u32>,
    pub key: String,
    pub bytes: u64,
}

/// All columns of a dataset by stored format, and the keys in their folder that do not belong to columns.
pub fn stored(base: &Base, manifest: &Manifest) -> Result<(Vec<Stored>, Vec<String>), Failure> {
    let mut found: BTreeMap<Format, Vec<StoredGroup>> = BTreeMap::new();
    let mut strange = Vec::new();
    for (key, bytes) in base.list(&column::folder(&manifest.digest))? {
        match column::parse_key(manifest, &key) {
            Some((format, images)) => {
                let group = StoredGroup { images, key, bytes };
                found.entry(format).or_default().push(group);
            }
            None => strange.push(key),
        }
    }
    let stored = found
        .into_iter()
        .map(|(format, groups)| Stored { format, groups });
    Ok((stored.collect(), strange))
}

/// Reads the last `tail_bytes` of a column object, which contain its footer. Returns the footer, those bytes, and
/// where they start.
pub fn read_footer(
    base: &Base,
    key: &str,
    length: u64,
    tail_bytes: u64,
) -> Result<(Footer, Bytes, u64), Failure> {
    let start = length.saturating_sub(tail_bytes);
    let tail = base.get_range(key, start..length)?;
    let footer = match Footer::read(length, &tail) {
        // Only the whole object shows whether its version is newer or altered.
        Err(error) if error.is_newer() && start > 0 => Footer::read(length, &base.get(key)?),
        footer => footer,
    };
    let footer = footer.map_err(|error| unreadable(base, key, &error))?;
    Ok((footer, tail, start))
}

impl Stored {
    /// The header that the object of a row group must have.
    pub fn header(&self, manifest: &Manifest, group: &StoredGroup) -> Header {
        Header::of(manifest, self.format, &group.images)
    }

    pub fn images(&self) -> u64 {
        self.groups.iter().map(|group| group.images.len() as u64).sum()
    }

    pub fn bytes(&self) -> u64 {
        self.groups.iter().map(|group| group.bytes).sum()
    }

    /// Bytes to read for each keep, starting at 1, summed over all row groups. Reads their footers.
    pub fn prefix_bytes(&self, base: &Base, manifest: &Manifest) -> Result<Vec<u64>, Failure> {
        let mut sums = vec![0; self.format.keep().into()];
        for group in &self.groups {
            let tail_bytes = self.header(manifest, group).tail_bytes();
            let (footer, ..) = read_footer(base, &group.key, group.bytes, tail_bytes)?;
            for (sum, bytes) in sums.iter_mut().zip(prefixes(&footer)) {
                *sum += bytes;
            }
        }
        Ok(sums)
    }
}

/// The length of the prefix in bytes for each keep, starting at 1.
fn prefixes(footer: &Footer) -> impl Iterator<Item = u64> {
    (1..=footer.header().keep).map(|keep| footer.prefix(keep).map_or(0, |range| range.end))
}
