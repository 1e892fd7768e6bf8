//! Finds images with the same content.
//!
//! An import reads every file once, to decode it. To find copies without reading everything a second time,
//! files are compared by length, then by a few bytes, and only those that still match are read in full.

use crate::observer::{Observer, Step};
use crate::sources::source::{Part, Source};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::Failure;
use rayon::ThreadPool;
use rayon::prelude::*;
use std::collections::BTreeMap;

/// Number of images that are compared before the observer is asked whether to stop.
const AT_ONCE: usize = 4096;

/// A candidate: its part, and its index in that part.
pub(super) type Id = (Part, u32);

/// Finds the groups of two or more identical images among `images`. Each group keeps the order of `images`.
pub(super) fn find(
    source: &Source,
    images: Vec<Id>,
    readers: &ThreadPool,
    observer: &dyn Observer,
) -> Result<Vec<Vec<Id>>, Failure> {
    let mut of_length: BTreeMap<u64, Vec<Id>> = BTreeMap::new();
    for (part, index) in images {
        let length = source.candidate(part, index).bytes;
        of_length.entry(length).or_default().push((part, index));
    }
    let groups: Vec<Vec<Id>> = of_length.into_values().filter(|group| group.len() > 1).collect();
    let groups = refine(groups, readers, observer, |(part, index)| {
        source.pixels.sample(part, index)
    })?;
    refine(groups, readers, observer, |(part, index)| {
        source.pixels.content(part, index)
    })
}

/// Divides groups into smaller ones with equal digests. Drops images that have no digest or a unique one.
fn refine(
    groups: Vec<Vec<Id>>,
    readers: &ThreadPool,
    observer: &dyn Observer,
    digest: impl Fn(Id) -> Option<Digest> + Sync,
) -> Result<Vec<Vec<Id>>, Failure> {
    let images = groups.iter().map(|group| group.len() as u64).sum();
    let mut step = Step::start(observer, "comparing images", images, 0);
    let members = groups.iter().enumerate();
    let members: Vec<(usize, Id)> = members
        .flat_map(|(group, ids)| ids.iter().map(move |id| (group, *id)))
        .collect();
    // A sorted list takes a third of the memory of a map, which matters with millions of images.
    let mut all: Vec<((usize, Digest), Id)> = Vec::with_capacity(members.len());
    for members in members.chunks(AT_ONCE) {
        step.check()?;
        let digests: Vec<Option<Digest>> =
            readers.install(|| members.par_iter().map(|(_, id)| digest(*id)).collect());
        for ((group, id), digest) in members.iter().zip(digests) {
            if let Some(digest) = digest {
                all.push(((*group, digest), *id));
            }
        }
        step.add(members.len() as u64);
    }
    all.sort_by_key(|(key, _)| *key);
    let equal = all.chunk_by(|a, b| a.0 == b.0).filter(|group| group.len() > 1);
    Ok(equal
        .map(|group| group.iter().map(|(_, id)| *id).collect())
        .collect())
}
