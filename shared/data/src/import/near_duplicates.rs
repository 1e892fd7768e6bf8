//! The near-duplicates among the images of an import.
//!
//! The split depends on them, so all images are decoded once before it is made.

use super::copies::Id;
use super::thumbnails::Thumbnails;
use crate::dataset::pixels::Image;
use crate::files::image_file;
use crate::observer::{Observer, Step};
use crate::sources::note::note;
use crate::sources::source::{Part, Shape, Source};
use imgcalc_codec::near_duplicates::{SIDE, Sets, Sketch, Thumbnail};
use imgcalc_shared::dataset::Note;
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::Size;
use rayon::ThreadPool;
use rayon::prelude::*;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Number of images that are decoded before the observer is asked whether to stop.
pub(super) const AT_ONCE: usize = 256;

const CHAINED: &str = "images that small steps link with each other, but that count as different; if they are frames of videos, name \
                       those with --group-column";
const INSEPARABLE: &str = "too few different images to fill the splits, so all count as one group and nothing can be proved; add other \
                           images. The near-duplicates";

#[derive(Clone, Default)]
pub(super) struct NearDuplicates {
    /// Each has two or more images, in the order in which they were given.
    pub(super) groups: Vec<Vec<Id>>,
    /// Whether the split divides the groups, because they are too few.
    pub(super) are_inseparable: bool,
    /// The images that could not be decoded, and so fill no split.
    pub(super) unusable: BTreeSet<Id>,
    /// See [`imgcalc_codec::near_duplicates::Groups::chained`].
    chained: Vec<Id>,
    /// Each image that was left out, with its near-duplicate in an earlier part.
    left_out: Vec<[Id; 2]>,
}

impl NearDuplicates {
    /// `images` are sorted by part. `copies` are the groups of identical files among them.
    pub(super) fn find(
        source: &Source,
        images: &[Id],
        copies: &[Vec<Id>],
        readers: &ThreadPool,
        observer: &dyn Observer,
    ) -> anyhow::Result<NearDuplicates> {
        let mut step = Step::start(observer, "looking for near-duplicates", images.len() as u64, 0);
        let mut thumbnails = Thumbnails::new()?;
        let mut usable = Vec::new();
        for some in images.chunks(AT_ONCE) {
            step.check()?;
            let sketched = |&id: &Id| thumbnail(source, id).map(|small| (id, Sketch::of(&small), small));
            let decoded: Vec<_> = readers.install(|| some.par_iter().filter_map(sketched).collect());
            source.check_store()?;
            for (id, sketch, small) in decoded {
                thumbnails.push(sketch, &small)?;
                usable.push(id);
            }
            step.add(some.len() as u64);
        }
        let found = thumbnails.groups(observer);
        step.check()?;
        let found = found?;

        let mut sets = sets_of(&usable, copies);
        for (image, &first) in found.firsts.iter().enumerate() {
            sets.join(image, first);
        }
        let mut groups: BTreeMap<usize, Vec<Id>> = BTreeMap::new();
        for (image, &id) in usable.iter().enumerate() {
            groups.entry(sets.first(image)).or_default().push(id);
        }
        Ok(NearDuplicates {
            groups: groups.into_values().filter(|group| group.len() > 1).collect(),
            unusable: &BTreeSet::from_iter(images.iter().copied())
                - &BTreeSet::from_iter(usable.iter().copied()),
            chained: found.chained.iter().map(|&image| usable[image]).collect(),
            ..NearDuplicates::default()
        })
    }

    /// Whether the import is the same as if nobody had looked.
    pub(super) fn change_nothing(&self) -> bool {
        self.groups.is_empty() && self.left_out.is_empty() && self.chained.is_empty()
    }

    /// Takes out the images of a held-out part that have a near-duplicate in an earlier one, unless their group is `divided`.
    /// Returns their indices.
    pub(super) fn leave_out_seen(&mut self, held_out: Part, divided: &BTreeSet<Id>) -> BTreeSet<u32> {
        for group in self
            .groups
            .iter_mut()
            .filter(|group| group[0].0 != held_out && !divided.contains(&group[0]))
        {
            let first = group[0];
            let seen = group.extract_if(.., |(part, _)| *part == held_out);
            self.left_out.extend(seen.map(|id| [id, first]));
        }
        self.groups.retain(|group| group.len() > 1);
        self.left_out_of(held_out).map(|[(_, index), _]| index).collect()
    }

    fn left_out_of(&self, part: Part) -> impl Iterator<Item = [Id; 2]> {
        self.left_out
            .iter()
            .copied()
            .filter(move |[own, _]| own.0 == part)
    }

    /// Changes the numbers of these images' groups, so that near-duplicates share theirs.
    pub(super) fn merge_into(&self, images: &[Id], numbers: &mut [u32]) {
        if self.are_inseparable {
            numbers.fill(0);
        }
        let mut sets = sets_of(images, &self.groups);
        let mut firsts = HashMap::new();
        for (image, &number) in numbers.iter().enumerate() {
            sets.join(image, *firsts.entry(number).or_insert(image));
        }
        for image in 0..numbers.len() {
            numbers[image] = numbers[sets.first(image)];
        }
    }

    pub(super) fn notes(&self, source: &Source) -> Vec<Note> {
        let name = |(part, index): Id| &source.candidate(part, index).name;
        let named = |[own, first]: [Id; 2]| format!("{} ≈ {}", name(own), name(first));
        let pairs = self
            .groups
            .iter()
            .flat_map(|group| group[1..].iter().map(|&id| [id, group[0]]));
        let left_out = |part: Part| {
            let what = format!(
                "{} images left out, because another split has a near-duplicate",
                part.name()
            );
            note(&what, self.left_out_of(part).map(named))
        };
        let notes = [
            note(
                &Note::about_near_duplicates(self.groups.len(), !source.groups.is_empty()),
                pairs.clone().map(named),
            ),
            left_out(Part::Validation),
            left_out(Part::Test),
            note(CHAINED, self.chained.iter().copied().map(name)),
            note(INSEPARABLE, pairs.filter(|_| self.are_inseparable).map(named)),
        ];
        notes.into_iter().flatten().collect()
    }
}

/// Whether a note is one of this module's warnings.
pub(super) fn is_warning(note: &Note) -> bool {
    [CHAINED, INSEPARABLE].contains(&note.what.as_str())
}

/// The groups as sets of places in `images`. Members that have no place are ignored.
pub(super) fn sets_of(images: &[Id], groups: &[Vec<Id>]) -> Sets {
    let places: HashMap<Id, usize> = images.iter().copied().zip(0..).collect();
    let mut sets = Sets::new(images.len());
    for group in groups {
        let mut first = None;
        for &place in group.iter().filter_map(|id| places.get(id)) {
            sets.join(place, *first.get_or_insert(place));
        }
    }
    sets
}

/// `None` for an unusable image, which the import reports later.
fn thumbnail(source: &Source, (part, index): Id) -> Option<Box<Thumbnail>> {
    let shape = Shape {
        size: Size::square(SIDE as u32),
        fit: Fit::Stretch,
        channels: 3,
    };
    let (samples, size) = if let Some(file) = source.pixels.file(part, index) {
        let decoded = image_file::decode(&file, Some(shape.size), Some(shape.channels)).ok()?;
        (decoded.picture.samples, decoded.source_size)
    } else {
        // IDX images have no files of their own.
        let loaded = source.pixels.load(part, index, shape).ok()?;
        let Image::Pixels(samples) = loaded.image else {
            return None;
        };
        (samples, loaded.source_size)
    };
    Some(Box::new(Thumbnail {
        samples: samples.try_into().ok()?,
        source_pixels: u64::from(size.height) * u64::from(size.width),
    }))
}
