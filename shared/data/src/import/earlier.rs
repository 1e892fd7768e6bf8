//! The images of a source that another dataset has already, and the splits that this leaves them.
//!
//! They are recognised as near-duplicates, so neither their names nor their files need to be the same. The source's images are first
//! given the other dataset's shape, because a crop or a border would hide the likeness.

use super::copies::Id;
use super::near_duplicates::{AT_ONCE, sets_of};
use super::thumbnails::Thumbnails;
use crate::dataset;
use crate::observer::{Observer, Step};
use crate::sources::note::note;
use crate::sources::options::{EarlierImages, Role};
use crate::sources::source::{Part, Shape, Source};
use imgcalc_codec::Picture;
use imgcalc_codec::near_duplicates::{SIDE, Sketch, Thumbnail};
use imgcalc_shared::dataset::Note;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Size;
use rayon::ThreadPool;
use rayon::prelude::*;
use std::collections::{BTreeMap, HashMap};

/// The role of each image that has a near-duplicate among the earlier ones. Of several roles, the lowest counts.
#[derive(Default)]
pub(super) struct Roles(BTreeMap<Id, Role>);

impl Roles {
    pub(super) fn find(
        source: &Source,
        images: &[Id],
        earlier: &[EarlierImages],
        readers: &ThreadPool,
        observer: &dyn Observer,
    ) -> anyhow::Result<Roles> {
        let mut roles = Roles::default();
        for other in earlier {
            for (id, role) in matches(source, images, other, readers, observer)? {
                roles.lower(id, role);
            }
        }
        Ok(roles)
    }

    fn lower(&mut self, id: Id, role: Role) {
        let known = self.0.entry(id).or_insert(role);
        *known = role.min(*known);
    }

    /// Gives all members of a named group, or of one of these `groups`, the lowest role among them.
    pub(super) fn spread(&mut self, source: &Source, images: &[Id], groups: &[Vec<Id>]) {
        let mut sets = sets_of(images, groups);
        let mut firsts = HashMap::new();
        for (place, &(part, index)) in images.iter().enumerate() {
            if let Some(group) = source.candidate(part, index).group {
                sets.join(place, *firsts.entry(group).or_insert(place));
            }
        }
        let mut lowest: HashMap<usize, Role> = HashMap::new();
        for (place, id) in images.iter().enumerate() {
            if let Some(&role) = self.0.get(id) {
                let known = lowest.entry(sets.first(place)).or_insert(role);
                *known = role.min(*known);
            }
        }
        for (place, &id) in images.iter().enumerate() {
            if let Some(&role) = lowest.get(&sets.first(place)) {
                self.lower(id, role);
            }
        }
    }

    /// Moves each image to the split of its role. `parts` has the part of the source behind each split. An image cannot leave its
    /// part, so one that the source holds out is left out if its role is lower. Returns what it has done.
    pub(super) fn apply(&self, source: &Source, parts: [Part; 3], splits: &mut [Vec<u32>; 3]) -> Vec<Note> {
        let mut moved = <[Vec<u32>; 3]>::default();
        let mut excluded = Vec::new();
        let mut learned = Vec::new();
        let mut used_before = Vec::new();
        for (split, part) in parts.into_iter().enumerate() {
            for &index in &splits[split] {
                let name = &source.candidate(part, index).name;
                let role = self.0.get(&(part, index));
                let wanted = match role {
                    None => split,
                    Some(Role::Excluded) => {
                        excluded.push(name);
                        continue;
                    }
                    Some(Role::Train) => 0,
                    Some(Role::Validation) => 1,
                    Some(Role::Test) => 2,
                };
                if part == Part::Main {
                    learned.extend((role == Some(&Role::Train)).then_some(name));
                    moved[if parts[wanted] == part { wanted } else { 0 }].push(index);
                } else if wanted < split {
                    used_before.push(name);
                } else {
                    moved[split].push(index);
                }
            }
        }
        *splits = moved;
        let notes = [
            note(
                "images left out, because a validation or test image is a near-duplicate",
                excluded,
            ),
            note(
                "images that the earlier search has learned from, and that stay training images",
                learned,
            ),
            note(
                "validation and test images left out, because the earlier search has used them",
                used_before,
            ),
        ];
        notes.into_iter().flatten().collect()
    }
}

/// The images that are in one group with any of the other dataset's, each with the lowest role in that group.
fn matches(
    source: &Source,
    images: &[Id],
    other: &EarlierImages,
    readers: &ThreadPool,
    observer: &dyn Observer,
) -> anyhow::Result<Vec<(Id, Role)>> {
    let manifest = &other.dataset;
    let shape = Shape {
        size: manifest.size,
        fit: manifest.fit,
        channels: manifest.channels,
    };
    let count = images.len() + other.runs.iter().map(|(run, _)| run.len()).sum::<usize>();
    let mut step = Step::start(observer, "comparing with earlier images", count as u64, 0);
    let mut thumbnails = Thumbnails::new()?;
    let mut roles = Vec::new();
    // Most matches are exact, and a digest finds those far faster than a comparison does.
    let mut equal = HashMap::new();
    for (run, role) in &other.runs {
        for part in manifest.cut(run) {
            step.check()?;
            step.add(part.len() as u64);
            let pictures = dataset::load_pictures(&other.base, manifest, part)?;
            let sketched: Vec<_> = pictures.into_par_iter().filter_map(sketch).collect();
            for (sketch, thumbnail) in sketched {
                thumbnails.push(sketch, &thumbnail)?;
                equal.entry(Digest::of(&thumbnail.samples)).or_insert(roles.len());
                roles.push(*role);
            }
        }
    }
    let mut usable = Vec::new();
    for some in images.chunks(AT_ONCE) {
        step.check()?;
        let sketched = |&(part, index): &Id| {
            let image = source.pixels.load(part, index, shape).ok()?.image;
            Some((
                (part, index),
                sketch(image.picture(shape.size, shape.channels).ok()?)?,
            ))
        };
        let decoded: Vec<_> = readers.install(|| some.par_iter().filter_map(sketched).collect());
        source.check_store()?;
        for (id, (sketch, thumbnail)) in decoded {
            let place = equal.get(&Digest::of(&thumbnail.samples)).copied();
            usable.push((id, place.unwrap_or(thumbnails.count())));
            if place.is_none() {
                thumbnails.push(sketch, &thumbnail)?;
            }
        }
        step.add(some.len() as u64);
    }
    let groups = thumbnails.groups(observer);
    step.check()?;
    let firsts = groups?.firsts;
    // The other dataset's images come first, so a group that has any begins with one.
    for (image, &first) in firsts[..roles.len()].iter().enumerate() {
        roles[first] = roles[first].min(roles[image]);
    }
    let with_role = |(id, place): (Id, usize)| Some((id, *roles.get(firsts[place])?));
    Ok(usable.into_iter().filter_map(with_role).collect())
}

fn sketch(picture: Picture) -> Option<(Sketch, Box<Thumbnail>)> {
    let source_pixels = u64::from(picture.size.height) * u64::from(picture.size.width);
    let small = picture
        .scaled(Size::square(SIDE as u32))
        .ok()?
        .with_channels(3)
        .ok()?;
    let thumbnail = Box::new(Thumbnail {
        samples: small.samples.try_into().ok()?,
        source_pixels,
    });
    Some((Sketch::of(&thumbnail), thumbnail))
}
