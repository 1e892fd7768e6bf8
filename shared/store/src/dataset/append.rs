//! Images that are appended to a dataset.
//!
//! The results of builds refer to the digest of the imported images, so those never change. Appended images are further parts in the
//! dataset's record, with names such as `pets.more-0123456789ab-1`. Loaders read all parts together.

use super::{Part, Snapshot};
use crate::{Base, dataset};
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::Failure;

/// Number of characters of a dataset's name that are repeated in the names of its parts.
const NAME_CHARS: usize = 36;

fn mark(first: &Digest) -> String {
    format!(".more-{}-", first.short())
}

pub(super) fn name(first: &Part, number: u32) -> String {
    format!("{:.NAME_CHARS$}{}{number}", first.name, mark(&first.digest))
}

/// The number in the name of an appended part.
pub(super) fn number(name: &str) -> Option<u32> {
    let (digest, number) = name.rsplit_once(".more-")?.1.split_once('-')?;
    number.parse().ok().filter(|_| digest.len() == 12)
}

/// The name objects with which releases without records appended to a dataset, in order.
pub fn names(base: &Base, first: &Digest) -> Result<Vec<String>, Failure> {
    let mark = mark(first);
    let mut names = dataset::names(base)?;
    names.retain(|name| number(name).is_some_and(|number| name.ends_with(&format!("{mark}{number}"))));
    names.sort_by_key(|name| number(name));
    Ok(names)
}

/// Whether this is the name of appended images.
pub fn is_appended(name: &str) -> bool {
    number(name).is_some()
}

/// The dataset, and then all that were appended to it.
pub fn with_appended(base: &Base, dataset: &Manifest) -> Result<Vec<Manifest>, Failure> {
    Snapshot::of(base, dataset)?.manifests(base)
}

/// The label in `dataset` of each class of `more`. Fails if `more` cannot continue it.
pub fn labels_in(dataset: &Manifest, more: &Manifest) -> Result<Vec<u16>, Failure> {
    let shape = |manifest: &Manifest| (manifest.size, manifest.channels, manifest.annotations.is_some());
    if shape(dataset) != shape(more) {
        let why = format!(
            "the images differ from those of {} in size, in channels, or in having boxes",
            dataset.name
        );
        return Err(Failure::bad_data(why));
    }
    labels_of(dataset, &more.classes)
}

pub fn labels_of(dataset: &Manifest, classes: &[String]) -> Result<Vec<u16>, Failure> {
    let labels = std::collections::HashMap::<&String, u16>::from_iter(dataset.classes.iter().zip(0..));
    let label = |class: &String| {
        let why = || {
            format!(
                "{} has no class {class:?}, and nets that were trained on it have no output for one; import all images anew",
                dataset.name
            )
        };
        labels.get(class).copied().ok_or_else(|| Failure::bad_data(why()))
    };
    classes.iter().map(label).collect()
}
