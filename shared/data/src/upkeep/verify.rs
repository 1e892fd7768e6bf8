//! Checks that all objects of a dataset in a base are intact.

use super::check;
use crate::dataset::columns;
use crate::{Base, Observer, dataset};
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
    /// How many of those are columns, which can be made again from the pixels.
    pub damaged_columns: u64,
    /// One sentence for each object that a newer release wrote. These cannot be checked.
    pub newer: Vec<String>,
    /// Other keys in the folder of the dataset's columns.
    pub unknown: Vec<String>,
}

#[derive(Clone, Debug, Serialize)]
pub struct ColumnsChecked {
    /// The densest format that they serve.
    pub stored: Format,
    pub objects: usize,
    pub bytes: u64,
}

/// Reads and checks every object of a dataset and of its columns.
pub fn verify(base: &Base, name: &str, observer: &dyn Observer) -> Result<Verified, Failure> {
    // Loading the manifest verifies its checksum and its digest.
    let manifest = dataset::load_by_name(base, name)?;
    let (stored, unknown) = columns::stored(base, &manifest)?;
    let mut all = check::named(&manifest);
    all.extend(check::of_columns(&manifest, &stored));
    let found = check::objects(base, &manifest, &all, observer)?;
    let columns = stored.iter().map(|stored| ColumnsChecked {
        stored: stored.format,
        objects: stored.groups.len(),
        bytes: stored.bytes(),
    });
    Ok(Verified {
        name: name.to_string(),
        digest: manifest.digest,
        base: base.url().to_string(),
        objects: found.objects + 1,
        bytes: found.bytes + manifest.to_bytes().len() as u64,
        columns: columns.collect(),
        damaged: found.damaged,
        damaged_columns: found.damaged_columns,
        newer: found.newer,
        unknown,
    })
}
