//! Stores all images of a dataset in a format, and copies what a loader needs of it.

use super::{make_all, objects_of, read_whole, stored, stored_for};
use crate::dataset::sizes::{self, ColumnsSizes};
use crate::observer::{Observer, Step};
use crate::{Base, dataset};
use imgcalc_codec::column::{Header, key_of};
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::Failure;
use std::collections::BTreeSet;

/// Makes the missing columns of these formats for all images, and returns their sizes.
pub fn make_whole(
    base: &Base,
    manifest: &Manifest,
    wanted: &[Format],
    observer: &dyn Observer,
) -> Result<Vec<ColumnsSizes>, Failure> {
    let wanted = Vec::from_iter(BTreeSet::from_iter(wanted.iter().copied()));
    if wanted.is_empty() {
        return Ok(Vec::new());
    }
    let objects = objects_of(manifest, manifest.splits.into());
    // Each image counts once per format.
    let all = wanted.len() as u64 * u64::from(manifest.splits.total());
    let mut step = Step::start(observer, "making columns of images", all, 0);
    make_all(
        base,
        manifest,
        &wanted,
        &objects,
        &|| observer.should_stop(),
        |made| step.add(made.images.into()),
    )?;
    sizes_of(base, manifest, &wanted)
}

/// The sizes of the columns that are stored as these formats.
pub fn sizes_of(base: &Base, manifest: &Manifest, formats: &[Format]) -> Result<Vec<ColumnsSizes>, Failure> {
    let (stored, _) = stored(base, manifest)?;
    let ours = stored.iter().filter(|stored| formats.contains(&stored.format));
    ours.map(|stored| sizes::of(base, manifest, stored)).collect()
}

/// The formats in which all images of a dataset are stored.
pub fn whole_formats(base: &Base, manifest: &Manifest) -> Result<Vec<Format>, Failure> {
    let (stored, _) = stored(base, manifest)?;
    let objects = objects_of(manifest, manifest.splits.into());
    let is_whole = |stored: &&super::Stored| {
        let there = BTreeSet::from_iter(
            stored
                .groups
                .iter()
                .map(|group| (group.images.start, group.images.end)),
        );
        objects
            .iter()
            .all(|images| there.contains(&(images.start, images.end)))
    };
    Ok(stored
        .iter()
        .filter(is_whole)
        .map(|stored| stored.format)
        .collect())
}

/// Copies the columns of these formats to another base, with the labels, but without the pixels. The name comes last, and columns
/// that are already there are not copied again.
pub fn copy(
    from: &Base,
    to: &Base,
    manifest: &Manifest,
    formats: &[Format],
    observer: &dyn Observer,
) -> Result<(), Failure> {
    to.check_conditions()?;
    let before = dataset::name_now(to, &manifest.name)?;
    let mut step = Step::start(
        observer,
        "copying columns of images",
        formats.len() as u64 * u64::from(manifest.splits.total()),
        0,
    );
    for &format in formats {
        let choice = stored_for(from, manifest, format, manifest.splits.into())?;
        for images in choice.objects.values().flatten() {
            step.check()?;
            let (key, header) = (
                key_of(manifest, choice.stored, images),
                Header::of(manifest, choice.stored, images),
            );
            if super::intact(to, &key, &header)?.is_none() {
                let (footer, object) = read_whole(from, &key, &header)?;
                if let Some(fault) = footer.faults(&object).first() {
                    return Err(super::unreadable(from, &key, fault));
                }
                to.put(&key, object)?;
            }
            step.add(images.len() as u64);
        }
    }
    let annotations = manifest.annotations.iter().map(|annotations| &annotations.object);
    for object in annotations.chain(&manifest.names).chain([&manifest.labels]) {
        to.put(&object.key, from.get_verified(object)?)?;
    }
    dataset::publish(to, manifest, before.as_ref())
}
