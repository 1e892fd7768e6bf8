//! Stores all images of a dataset in a format, and copies what a loader needs of it.

use super::{Stored, make_all, objects_of, read_whole, stored, stored_for};
use crate::dataset::Snapshot;
use crate::dataset::sizes::{self, ColumnsSizes};
use crate::observer::{Observer, Step};
use crate::{Base, dataset};
use imgcalc_codec::column::{Header, key_of};
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::Failure;
use std::collections::{BTreeSet, HashSet};
use std::ops::Range;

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
    let formats = stored.iter().map(|stored| stored.format);
    Ok(formats
        .filter(|&format| missing_keys(manifest, &stored, format).is_empty())
        .collect())
}

/// The objects that are lacking for all images to be stored in a format.
pub fn missing_keys(manifest: &Manifest, stored: &[Stored], format: Format) -> Vec<String> {
    let groups = stored
        .iter()
        .filter(|stored| stored.format == format)
        .flat_map(|stored| &stored.groups);
    let there: HashSet<&Range<u32>> = groups.map(|group| &group.images).collect();
    let objects = objects_of(manifest, manifest.splits.into());
    let missing = objects.iter().filter(|images| !there.contains(images));
    missing.map(|images| key_of(manifest, format, images)).collect()
}

/// These formats, from the one with the most bytes down.
pub fn by_detail(
    base: &Base,
    manifest: &Manifest,
    formats: &BTreeSet<Format>,
) -> Result<Vec<Format>, Failure> {
    let (stored, _) = stored(base, manifest)?;
    let bytes = |format: Format| {
        stored
            .iter()
            .find(|stored| stored.format == format)
            .map(|stored| stored.bytes() * 1024 / stored.images().max(1))
    };
    let mut formats: Vec<Format> = formats.iter().copied().collect();
    formats.sort_by_key(|&format| std::cmp::Reverse(bytes(format)));
    Ok(formats)
}

/// The values of all images of a row group, image by image in storage order.
pub fn load_values(
    base: &Base,
    manifest: &Manifest,
    stored: Format,
    images: &Range<u32>,
) -> Result<Vec<i16>, Failure> {
    let key = key_of(manifest, stored, images);
    let (footer, object) = read_whole(base, &key, &Header::of(manifest, stored, images))?;
    footer
        .decode(&object, stored.keep(), stored.quant())
        .map_err(|error| super::unreadable(base, &key, &error))
}

/// Formats as a message names them.
pub fn listed<'f>(formats: impl IntoIterator<Item = &'f Format>) -> String {
    let names: Vec<String> = formats.into_iter().map(Format::to_string).collect();
    if names.is_empty() {
        "none".into()
    } else {
        names.join(", ")
    }
}

/// Calls [`dataset::copy`] for the dataset that these images belong to, with the stored columns that serve these formats.
pub fn copy(
    from: &Base,
    to: &Base,
    manifest: &Manifest,
    formats: &[Format],
    observer: &dyn Observer,
) -> Result<(), Failure> {
    let mut original = Snapshot::of(from, manifest)?;
    if let Some(whole) = &original.part_of {
        original = Snapshot::open(from, whole)?;
    }
    let serving = |&format| Ok(stored_for(from, manifest, format, manifest.splits.into())?.stored);
    let stored = formats.iter().map(serving).collect::<Result<Vec<_>, Failure>>()?;
    dataset::copy(from, to, &original, &stored, observer).map(drop)
}

/// Copies the labels of a part, and those of its columns that are not there already.
pub(crate) fn copy_objects(
    from: &Base,
    to: &Base,
    manifest: &Manifest,
    formats: &[Format],
    observer: &dyn Observer,
) -> Result<(), Failure> {
    let mut step = Step::start(
        observer,
        "copying columns of images",
        formats.len() as u64 * u64::from(manifest.splits.total()),
        0,
    );
    for &format in formats {
        for images in &objects_of(manifest, manifest.splits.into()) {
            step.check()?;
            let key = key_of(manifest, format, images);
            let header = Header::of(manifest, format, images);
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
    for object in dataset::label_objects(manifest) {
        to.put(&object.key, from.get_verified(object)?)?;
    }
    Ok(())
}
