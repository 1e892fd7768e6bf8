//! Sizes of stored columns for each keep.

use crate::Base;
use crate::dataset::columns::Stored;
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::Failure;
use serde::Serialize;

/// Sizes of the columns that are stored as one format.
#[derive(Clone, Debug, Serialize)]
pub struct ColumnsSizes {
    /// The densest format that they serve.
    pub stored: Format,
    pub objects: u64,
    pub images: u64,
    /// Total length of the objects, including their footers.
    pub bytes: u64,
    /// For keeps 1, 2, 4, 8 and so on, up to the stored one.
    pub keeps: Vec<KeepSize>,
}

/// What has to be read for one keep.
#[derive(Clone, Debug, Serialize)]
pub struct KeepSize {
    pub keep: u16,
    pub bytes: u64,
    pub bytes_per_image: f64,
    /// As a fraction of the total size of the source files.
    pub of_source: f64,
}

pub fn of(base: &Base, manifest: &Manifest, stored: &Stored) -> Result<ColumnsSizes, Failure> {
    let source_bytes = manifest.source_bytes.max(1) as f64;
    let images = stored.images();
    let prefixes = stored.prefix_bytes(base, manifest)?;
    let keeps = shown(stored.format.keep()).map(|keep| {
        let bytes = prefixes[usize::from(keep) - 1];
        KeepSize {
            keep,
            bytes,
            bytes_per_image: bytes as f64 / images.max(1) as f64,
            of_source: bytes as f64 / source_bytes,
        }
    });
    Ok(ColumnsSizes {
        stored: stored.format,
        objects: stored.groups.len() as u64,
        images,
        bytes: stored.bytes(),
        keeps: keeps.collect(),
    })
}

/// The powers of two below the stored keep, then the stored keep.
fn shown(stored: u16) -> impl Iterator<Item = u16> {
    (0..16)
        .map(|power| 1u16 << power)
        .take_while(move |&keep| keep < stored)
        .chain([stored])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_keep_is_always_shown_once() {
        assert_eq!(shown(1).collect::<Vec<_>>(), [1]);
        assert_eq!(shown(8).collect::<Vec<_>>(), [1, 2, 4, 8]);
        assert_eq!(shown(11).collect::<Vec<_>>(), [1, 2, 4, 8, 11]);
    }
}
