//! Sizes of a dataset's columns, by format and keep, or by anti-diagonal.

mod diagonals;

use crate::dataset::columns;
use crate::dataset::sizes::{self, ColumnsSizes};
use crate::{Base, Observer, dataset};
pub use diagonals::Diagonal;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::{Family, Format};
use imgcalc_shared::task::Failure;
use serde::Serialize;

/// Which columns to report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Selection {
    All,
    Family(Family),
    /// The columns stored in this format. They are decoded to analyse each anti-diagonal.
    Diagonals(Format),
}

#[derive(Clone, Debug, Serialize)]
pub struct Stats {
    pub name: String,
    pub digest: Digest,
    pub images: u32,
    /// Size of the stored pixels.
    pub pixel_bytes: u64,
    /// Size of the source files.
    pub source_bytes: u64,
    pub columns: Vec<ColumnsSizes>,
    /// Only for [`Selection::Diagonals`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub diagonals: Option<Vec<Diagonal>>,
}

pub fn stats(
    base: &Base,
    name: &str,
    selection: Selection,
    observer: &dyn Observer,
) -> Result<Stats, Failure> {
    let manifest = dataset::load_by_name(base, name)?;
    let (stored, _) = columns::stored(base, &manifest)?;
    let selected = |format: Format| match selection {
        Selection::All => true,
        Selection::Family(family) => format.family() == family,
        Selection::Diagonals(columns) => format == columns,
    };
    let shown = stored.iter().filter(|stored| selected(stored.format));
    let sizes = shown.map(|stored| sizes::of(base, &manifest, stored));
    let diagonals = match selection {
        Selection::All | Selection::Family(_) => None,
        Selection::Diagonals(format) => {
            let found = stored.iter().find(|stored| stored.format == format);
            let found = found.ok_or_else(|| {
                let known: Vec<String> = stored.iter().map(|stored| stored.format.to_string()).collect();
                let known = if known.is_empty() {
                    "none".into()
                } else {
                    known.join(", ")
                };
                let url = base.url();
                Failure::bad_data(format!(
                    "there are no columns {format} of {name} in {url}; stored columns: {known}"
                ))
            })?;
            Some(diagonals::of(base, &manifest, found, observer)?)
        }
    };
    let has_pixels = dataset::Snapshot::of(base, &manifest)?.needs_pixels(&manifest.digest);
    Ok(Stats {
        name: name.to_string(),
        digest: manifest.digest,
        images: manifest.splits.total(),
        pixel_bytes: manifest
            .images
            .iter()
            .filter(|_| has_pixels)
            .map(|object| object.bytes)
            .sum(),
        source_bytes: manifest.source_bytes,
        columns: sizes.collect::<Result<_, _>>()?,
        diagonals,
    })
}
