//! Groups that hold much of a source, such as the empty frames of one camera.
//!
//! In one split, such a group would be missing from a model's test, or outweigh all others there. So its images are divided at
//! random like single ones, and are stored with the number [`DIVIDED_GROUP`].

use super::copies::Id;
use super::near_duplicates::sets_of;
use crate::Base;
use crate::sources::note::note;
use crate::sources::source::{Part, Source};
use imgcalc_shared::dataset::{DIVIDED_GROUP, Manifest, Note};
use std::collections::{BTreeMap, BTreeSet};

/// A large group has at least so many images, one in so many of all, and more than this multiple of the median group's.
const IMAGES_MIN: usize = 10;
const ONE_IN: usize = 50;
const TIMES_MEDIAN: usize = 4;

/// The images of all large groups among these.
pub(super) fn find(source: &Source, images: &[Id], near_duplicates: &[Vec<Id>]) -> BTreeSet<Id> {
    let mut named = vec![Vec::new(); source.groups.len()];
    for &(part, index) in images {
        if let Some(group) = source.candidate(part, index).group {
            named[group as usize].push((part, index));
        }
    }
    let mut sets = sets_of(images, &[&named, near_duplicates].concat());
    let mut groups: BTreeMap<usize, Vec<Id>> = BTreeMap::new();
    for (place, &id) in images.iter().enumerate() {
        groups.entry(sets.first(place)).or_default().push(id);
    }
    let least = size_min(groups.values().map(Vec::len).collect());
    // A group that the source itself keeps in one split stays whole.
    let sides = [Part::Main, source.held_out().unwrap_or(Part::Main)];
    let is_divisible = |group: &[Id]| {
        sides
            .iter()
            .all(|side| group.iter().any(|(part, _)| part == side))
    };
    let large = groups
        .into_values()
        .filter(|group| group.len() >= least && is_divisible(group));
    large.flatten().collect()
}

pub(super) fn described(source: &Source, images: &BTreeSet<Id>) -> Option<Note> {
    note(
        "images of very large groups, which are divided among the splits so that the test covers them",
        images
            .iter()
            .map(|&(part, index)| &source.candidate(part, index).name),
    )
}

/// Whether a stored dataset has a large group in one piece, as versions before 0.5.0 left it.
pub(super) fn are_undivided(base: &Base, manifest: &Manifest) -> anyhow::Result<bool> {
    let Some(groups) = &manifest.groups else {
        return Ok(false);
    };
    let mut sizes: BTreeMap<u32, usize> = BTreeMap::new();
    for &number in base.get_verified(groups)?.as_chunks().0 {
        *sizes.entry(u32::from_le_bytes(number)).or_default() += 1;
    }
    let least = size_min(sizes.values().copied().collect());
    Ok(!sizes.contains_key(&DIVIDED_GROUP) && sizes.values().any(|size| *size >= least))
}

/// The size from which a group is large, given the sizes of all.
fn size_min(mut sizes: Vec<usize>) -> usize {
    sizes.sort_unstable();
    let median = sizes.get(sizes.len() / 2).copied().unwrap_or(0);
    let images: usize = sizes.iter().sum();
    IMAGES_MIN.max(images / ONE_IN).max(TIMES_MEDIAN * median + 1)
}
