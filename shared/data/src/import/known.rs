//! Finds the images of a source that a part of a dataset has already: those with the same file name and the same content.
//!
//! The name alone would not do, because cameras use theirs again. It only chooses the images that are decoded. Contents are compared
//! as pixels or, if the part has none, as the values of its most detailed format.

use super::Job;
use super::copies::Id;
use crate::dataset::{self, Snapshot, columns};
use crate::observer::Step;
use crate::sources::names::{identity, last};
use crate::sources::source::Part;
use imgcalc_codec::Transform;
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::Failure;
use rayon::prelude::*;
use std::collections::{HashMap, HashSet};
use std::ops::Range;

/// Number of images that are decoded before the observer is asked whether to stop.
const AT_ONCE: usize = 1024;

#[derive(Default)]
pub(super) struct Known {
    pub(super) same: Vec<Id>,
    /// The part has these only in another class.
    pub(super) relabelled: Vec<Id>,
}

pub(super) fn find(job: &Job<'_>, dataset: &Snapshot, part: &Manifest) -> Result<Known, Failure> {
    let Job { base, source, .. } = *job;
    // If the part has no names, all count as equal.
    let names = dataset::load_image_names(base, part)?;
    let stored_name = |image: u32| names.as_ref().map(|names| last(identity(&names[image as usize])));
    let source_name = |(part, index): Id| {
        names
            .as_ref()
            .map(|_| last(identity(&source.candidate(part, index).name)))
    };
    let stored_names: HashSet<_> = (0..part.splits.total()).map(stored_name).collect();
    let ids = |part: Part| (0..source.candidates[part as usize].len() as u32).map(move |index| (part, index));
    let all = Part::ALL.into_iter().flat_map(ids);
    let suspects: Vec<Id> = all
        .filter(|&id| stored_names.contains(&source_name(id)))
        .collect();
    let mut known = Known::default();
    if suspects.is_empty() {
        return Ok(known);
    }
    let format = if dataset.needs_pixels(&part.digest) {
        None
    } else {
        columns::by_detail(base, part, &dataset.record.formats)?
            .first()
            .copied()
    };
    let wanted: HashSet<_> = suspects.iter().map(|&id| source_name(id)).collect();
    let labels = dataset::load_labels(base, part)?;
    let total = u64::from(part.splits.total()) + suspects.len() as u64;
    let mut step = Step::start(job.observer, "looking for known images", total, 0);
    let mut classes: HashMap<_, Vec<&String>> = HashMap::new();
    for images in part.cut(&(0..part.splits.total())) {
        step.check()?;
        if images.clone().any(|image| wanted.contains(&stored_name(image))) {
            for (image, content) in images.clone().zip(stored_contents(job, part, &images, format)?) {
                let class = &part.classes[usize::from(labels[image as usize])];
                classes
                    .entry((stored_name(image), content))
                    .or_default()
                    .push(class);
            }
        }
        step.add(images.len() as u64);
    }
    let pixels = &source.pixels;
    let shape = job.shape;
    let content = |&(part, index): &Id| {
        let image = pixels.load(part, index, shape).ok()?.image;
        let picture = image.picture(shape.size, shape.channels).ok()?;
        let Some(format) = format else {
            return Some(Digest::of(&picture.samples));
        };
        let mut transform = Transform::new(format.family(), shape.size, shape.channels).ok()?;
        Some(digest_of(&transform.values(&picture, format).ok()?))
    };
    for some in suspects.chunks(AT_ONCE) {
        step.check()?;
        let contents: Vec<Option<Digest>> = job.readers.install(|| some.par_iter().map(content).collect());
        source.check_store()?;
        for (&id, content) in some.iter().zip(contents) {
            let Some(classes) = content.and_then(|content| classes.get(&(source_name(id), content))) else {
                continue;
            };
            let label = usize::from(source.candidate(id.0, id.1).label);
            if part.annotations.is_some() || classes.contains(&&source.classes[label]) {
                known.same.push(id);
            } else {
                known.relabelled.push(id);
            }
        }
        step.add(some.len() as u64);
    }
    Ok(known)
}

fn stored_contents(
    job: &Job<'_>,
    part: &Manifest,
    images: &Range<u32>,
    format: Option<Format>,
) -> Result<Vec<Digest>, Failure> {
    if let Some(format) = format {
        let values = columns::load_values(job.base, part, format, images)?;
        return Ok(values
            .chunks(values.len() / images.len())
            .map(digest_of)
            .collect());
    }
    let pixels = dataset::load_part(job.base, part, images)?;
    Ok(pixels
        .chunks(pixels.len() / images.len())
        .map(Digest::of)
        .collect())
}

fn digest_of(values: &[i16]) -> Digest {
    let bytes: Vec<u8> = values.iter().flat_map(|value| value.to_le_bytes()).collect();
    Digest::of(&bytes)
}
