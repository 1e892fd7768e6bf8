//! Leaves out the held-out images of a source that are related to images in its earlier splits.

use super::copies::{self, Id};
use super::near_duplicates::NearDuplicates;
use crate::Observer;
use crate::sources::note::note;
use crate::sources::source::{Part, Source};
use anyhow::ensure;
use imgcalc_shared::dataset::Note;
use rayon::ThreadPool;
use std::collections::BTreeSet;

/// The source's own held-out parts, the last one first.
fn held_out(source: &Source) -> impl Iterator<Item = Part> {
    [Part::Test, Part::Validation]
        .into_iter()
        .filter(|&part| source.has(part))
}

/// Whether a part does without so many of its images. One that tests always does. One that only chooses the net would choose worse on
/// a remainder of less than half, and gives no final figure.
fn can_spare(source: &Source, part: Part, seen: usize, all: usize) -> bool {
    source.held_out() == Some(part) || 2 * seen <= all
}

/// Drops the images that have an exact copy or their group in an earlier part. Returns notes on them.
pub(super) fn drop_copies_and_groups(
    source: &Source,
    chosen: &mut [Vec<u32>; 3],
    readers: Option<(&ThreadPool, &dyn Observer)>,
) -> anyhow::Result<Vec<Note>> {
    let mut notes = Vec::new();
    for part in held_out(source) {
        let images = &mut chosen[part as usize];
        let seen = seen_before(source, part, images, readers)?;
        if !can_spare(source, part, seen.len(), images.len()) {
            continue;
        }
        let seen = Vec::from_iter(images.extract_if(.., |index| seen.contains(index)));
        let name = part.name();
        ensure!(
            !images.is_empty(),
            "every {name} image has a copy or its group in another split; add new ones, divide a table anew with --split-column none, or ignore groups with --group-column none"
        );
        notes.extend(note(
            &format!("{name} images left out, because another split has a copy or their group"),
            seen.iter().map(|&index| &source.candidate(part, index).name),
        ));
    }
    Ok(notes)
}

/// Drops the images that have a near-duplicate in an earlier part, unless their group is `divided`.
pub(super) fn drop_near_duplicates(
    source: &Source,
    chosen: &mut [Vec<u32>; 3],
    near_duplicates: &mut NearDuplicates,
    divided: &BTreeSet<Id>,
) {
    for part in held_out(source) {
        let images = &mut chosen[part as usize];
        let mut rest = near_duplicates.clone();
        let seen = rest.leave_out_seen(part, divided);
        if can_spare(source, part, seen.len(), images.len()) {
            images.retain(|index| !seen.contains(index));
            *near_duplicates = rest;
        }
    }
}

/// Earlier images beyond the limit count too, because a model may have learned from them.
fn seen_before(
    source: &Source,
    part: Part,
    images: &[u32],
    readers: Option<(&ThreadPool, &dyn Observer)>,
) -> anyhow::Result<BTreeSet<u32>> {
    let lengths = BTreeSet::from_iter(images.iter().map(|&index| source.candidate(part, index).bytes));
    let mut compared = Vec::from_iter(images.iter().map(|&index| (part, index)));
    let mut groups = BTreeSet::<u32>::new();
    for earlier in Part::ALL.into_iter().filter(|other| *other < part) {
        for (index, candidate) in (0_u32..).zip(&source.candidates[earlier as usize]) {
            groups.extend(candidate.group);
            compared.extend(lengths.contains(&candidate.bytes).then_some((earlier, index)));
        }
    }
    let mut copies = match readers {
        Some((readers, observer)) => copies::find(source, compared, readers, observer)?,
        None => Vec::new(),
    };
    copies.retain(|equal| equal.iter().any(|(own, _)| *own != part));
    let copies = BTreeSet::from_iter(copies.into_iter().flatten());
    let is_seen = |index: &u32| {
        let group = source.candidate(part, *index).group;
        copies.contains(&(part, *index)) || group.is_some_and(|group| groups.contains(&group))
    };
    Ok(images.iter().copied().filter(is_seen).collect())
}
