//! Recognises readings of a source that are possible but implausible.

use crate::sources::names::{components, folder_of, is_number, plain, split_of, words};
use crate::sources::note::{listed, shown};
use std::collections::{BTreeMap, BTreeSet, HashSet};

const IMAGES: [&str; 5] = ["images", "image", "img", "imgs", "jpegimages"];
const MASKS: [&str; 12] = [
    "masks",
    "mask",
    "annotations",
    "annotation",
    "labels",
    "segmentations",
    "segmentation",
    "segmentationclass",
    "segmentationobject",
    "groundtruth",
    "gt",
    "trimaps",
];
const PARTS: [&str; 14] = [
    "part", "batch", "shard", "chunk", "fold", "folder", "images", "image", "img", "data", "set", "subset",
    "vol", "disk",
];
/// Fewer images than this say nothing by having a class each.
const IMAGES_MIN: usize = 10;

/// The folders of masks or annotations that lie beside a folder of images.
pub(super) fn mask_folders<'a>(folders: impl Iterator<Item = &'a str>) -> BTreeSet<&'a str> {
    let ancestors = |folder: &'a str| {
        std::iter::successors(Some(folder), |&folder| {
            folder.rsplit_once('/').map(|(above, _)| above)
        })
    };
    let all = BTreeSet::from_iter(folders.flat_map(ancestors));
    let is = |folder: &str, known: &[&str]| {
        components(folder)
            .last()
            .is_some_and(|name| known.contains(&&*plain(name)))
    };
    let homes = HashSet::<&str>::from_iter(
        all.iter()
            .filter(|folder| is(folder, &IMAGES))
            .map(|folder| folder_of(folder)),
    );
    all.into_iter()
        .filter(|folder| is(folder, &MASKS) && homes.contains(folder_of(folder)))
        .collect()
}

/// Whether folders only number the parts of a download, as `images_part_1` and `images_part_2` do.
pub(super) fn are_parts(names: &BTreeSet<&str>) -> bool {
    let pattern = |name: &&str| {
        let (numbers, rest): (Vec<_>, Vec<_>) = words(name).into_iter().partition(|word| is_number(word));
        rest.last()
            .filter(|word| !numbers.is_empty() && PARTS.contains(&&***word))
            .cloned()
            .map(|_| rest)
    };
    let patterns = BTreeSet::from_iter(names.iter().map(pattern));
    names.len() > 1 && patterns.len() == 1 && !patterns.contains(&None)
}

/// Why these folders, given with their subfolders, are hardly classes.
pub(super) fn about_folders(classes: &BTreeMap<&str, BTreeSet<&str>>) -> Option<String> {
    let names = BTreeSet::from_iter(classes.keys().copied());
    if are_parts(&names) {
        return Some(format!(
            "the folders {} look like parts of one collection, not like classes",
            listed(names)
        ));
    }
    let (split, inside) = classes
        .iter()
        .find(|(name, inside)| split_of(name).is_some() && inside.len() > 1)?;
    let why = format!(
        "{split} looks like a split with the classes {}, but the folders beside it do not",
        listed(inside)
    );
    (classes.len() <= 3).then_some(why)
}

/// The subfolders that all these classes have, if they have several and no others.
pub(super) fn common_subfolders<'a>(
    classes: &'a BTreeMap<&str, BTreeSet<&'a str>>,
) -> Option<&'a BTreeSet<&'a str>> {
    let first = classes.values().next().filter(|first| first.len() > 1)?;
    let are_splits = first.iter().any(|name| split_of(name).is_some());
    (!are_splits && classes.values().all(|inside| inside == first)).then_some(first)
}

pub(super) fn about_count(classes: usize, images: usize) -> Option<String> {
    (images >= IMAGES_MIN && 5 * classes > 4 * images)
        .then(|| format!("there are {classes} classes for {images} images, so these are hardly classes"))
}

/// A cell that looks like several labels, and whether that is nearly certain. Each of its parts occurs in another cell too.
pub(super) fn about_cells(classes: &BTreeSet<&str>) -> Option<(String, bool)> {
    let found = [&['|', ';', ','][..], &[' ']].into_iter().find_map(|separators| {
        let trim = |part: &'_ str| part.trim_matches([' ', '[', ']', '\'', '"']).to_string();
        let parts = |class: &&str| {
            BTreeSet::from_iter(class.split(separators).map(trim).filter(|part| !part.is_empty()))
        };
        let cells = Vec::from_iter(classes.iter().map(parts));
        let mut counts: BTreeMap<&String, usize> = BTreeMap::new();
        cells
            .iter()
            .flatten()
            .for_each(|part| *counts.entry(part).or_default() += 1);
        let sets = HashSet::<&BTreeSet<String>>::from_iter(&cells);
        classes
            .iter()
            .zip(&cells)
            .filter(|(_, cell)| (2..50).contains(&cell.len()))
            .filter_map(|(class, cell)| {
                let is_alone = |part: &String| sets.contains(&BTreeSet::from([part.clone()]));
                let has_shorter = cell.iter().any(|part| {
                    sets.contains(
                        &cell
                            .iter()
                            .filter(|other| *other != part)
                            .cloned()
                            .collect::<BTreeSet<_>>(),
                    )
                });
                let is_list = class.contains('|') || class.starts_with('[');
                let is_sure =
                    cell.iter().all(is_alone) || is_list && cell.iter().any(|part| counts[part] > 1);
                (is_sure || is_list || has_shorter && cell.iter().all(|part| counts[part] > 1))
                    .then_some((is_sure, *class))
            })
            .max_by_key(|(is_sure, _)| *is_sure)
    });
    let (is_sure, class) = found?;
    Some((
        format!(
            "the class {:?} looks like several labels in one cell, but an image can have only one class",
            shown(class)
        ),
        is_sure,
    ))
}
