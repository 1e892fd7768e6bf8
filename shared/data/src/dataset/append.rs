//! Images that are appended to a dataset.
//!
//! A dataset never changes, because the results of builds refer to its digest. So appended images are a dataset of their own, whose
//! name says which one it continues: `pets.more-0123456789ab-1`. Loaders read them together.

use crate::{Base, dataset};
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::task::Failure;

/// Number of characters of a dataset's name that are repeated in the names of appended ones.
const NAME_CHARS: usize = 36;

fn mark(dataset: &Manifest) -> String {
    format!(".more-{}-", &dataset.digest.to_string()[..12])
}

/// The numbers and names of the datasets that continue this one, in order.
fn names(base: &Base, dataset: &Manifest) -> Result<Vec<(u32, String)>, Failure> {
    let mark = mark(dataset);
    let numbered = |name: String| Some((name.rsplit_once(&mark)?.1.parse().ok()?, name));
    let mut names = Vec::from_iter(dataset::names(base)?.into_iter().filter_map(numbered));
    names.sort_unstable();
    Ok(names)
}

/// Whether this is the name of appended images.
pub(crate) fn is_appended(name: &str) -> bool {
    let numbers = name
        .rsplit_once(".more-")
        .and_then(|(_, rest)| rest.split_once('-'));
    numbers.is_some_and(|(digest, number)| digest.len() == 12 && number.parse::<u32>().is_ok())
}

/// The dataset, and then all that were appended to it.
pub fn with_appended(base: &Base, dataset: &Manifest) -> Result<Vec<Manifest>, Failure> {
    let appended = names(base, dataset)?
        .into_iter()
        .map(|(_, name)| dataset::load_by_name(base, &name));
    std::iter::once(Ok(dataset.clone())).chain(appended).collect()
}

/// The name for these images: the next one, unless they were appended before.
pub(crate) fn name_for(base: &Base, dataset: &Manifest, more: &Manifest) -> Result<String, Failure> {
    if let Some(known) = with_appended(base, dataset)?
        .into_iter()
        .find(|known| known.digest == more.digest)
    {
        return Ok(known.name);
    }
    let number = names(base, dataset)?.last().map_or(1, |(last, _)| last + 1);
    Ok(format!(
        "{}{}{number}",
        &dataset.name[..dataset.name.len().min(NAME_CHARS)],
        mark(dataset)
    ))
}

/// The label in `dataset` of each class of `more`. Fails if `more` cannot continue it.
pub(crate) fn labels_in(dataset: &Manifest, more: &Manifest) -> Result<Vec<u16>, Failure> {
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

pub(crate) fn labels_of(dataset: &Manifest, classes: &[String]) -> Result<Vec<u16>, Failure> {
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
