//! Chooses the objects from which a format is read.

use super::parse_key;
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::format::{Format, Quantisation};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

/// A set of objects, all stored in the same format, that can serve the requested format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Choice {
    /// The format in which they are stored.
    pub stored: Format,
    /// The images in each object, by row group. The requested images of one row group may span several objects.
    pub objects: BTreeMap<u32, Vec<Range<u32>>>,
    /// How many of the requested images they hold, counted up to the first one that is missing.
    pub images: u64,
}

impl Choice {
    /// Of the objects with these keys, chooses those that cover the most images in these ranges. If several stored
    /// formats tie, prefers the most compact: first one with divided values, then the one with the smallest keep.
    pub fn new<'a>(
        manifest: &Manifest,
        keys: impl IntoIterator<Item = &'a str>,
        format: Format,
        images: &[Range<u32>],
    ) -> Option<Choice> {
        let mut available: BTreeMap<Format, BTreeMap<u32, Vec<Range<u32>>>> = BTreeMap::new();
        for (stored, object) in keys.into_iter().filter_map(|key| parse_key(manifest, key)) {
            if stored.serves(format) {
                let group = object.start / manifest.row_group;
                let groups = available.entry(stored).or_default();
                groups.entry(group).or_default().push(object);
            }
        }
        let choices = available.into_iter().map(|(stored, available)| {
            let mut choice = Choice {
                stored,
                objects: BTreeMap::new(),
                images: 0,
            };
            for run in images.iter().flat_map(|images| manifest.cut(images)) {
                if !choice.add(manifest, &available, &run) {
                    break;
                }
            }
            choice
        });
        choices.max_by_key(|choice| {
            let divided = choice.stored.quant().division() != Quantisation::NONE;
            (
                choice.images,
                divided,
                Reverse(choice.stored.keeps().iter().sum::<u16>()),
            )
        })
    }

    /// The object that holds these images, which must all be in one row group.
    pub fn object(&self, manifest: &Manifest, images: &Range<u32>) -> Option<&Range<u32>> {
        let objects = self.objects.get(&(images.start / manifest.row_group))?;
        objects
            .iter()
            .find(|object| object.start <= images.start && images.end <= object.end)
    }

    /// Adds the object that holds the most images from the start of a run (the shortest object, if there is a tie). Returns
    /// whether it holds the whole run.
    fn add(
        &mut self,
        manifest: &Manifest,
        available: &BTreeMap<u32, Vec<Range<u32>>>,
        run: &Range<u32>,
    ) -> bool {
        let group = run.start / manifest.row_group;
        let objects = available.get(&group).into_iter().flatten();
        let best = objects
            .filter(|object| object.contains(&run.start))
            .max_by_key(|object| (object.end.min(run.end), Reverse(object.len())));
        let Some(best) = best else {
            return false;
        };
        let chosen = self.objects.entry(group).or_default();
        if !chosen.contains(best) {
            chosen.push(best.clone());
        }
        let end = best.end.min(run.end);
        self.images += u64::from(end - run.start);
        end == run.end
    }
}

#[cfg(test)]
#[allow(clippy::single_range_in_vec_init)] // The single-range lists are intentional.
mod tests {
    use super::*;
    use crate::column::key_of;
    use crate::column::tests::manifest;

    #[test]
    fn the_shortest_objects_that_hold_all_images_are_chosen() {
        let manifest = manifest(50, 16);
        let (sparse, dense, undivided) = ("1x1-b8-k3-q50", "1x1-b8-k8-q50", "1x1-b8-k8-q1");
        let available = [
            (sparse, vec![0..16, 16..25]),
            (dense, vec![0..16, 16..28, 16..32, 32..40, 40..45]),
            (undivided, vec![0..16, 16..32, 32..48, 48..50]),
        ];
        let keys = |stored: &[(&str, Vec<Range<u32>>)]| -> Vec<String> {
            let keys = stored.iter().flat_map(|(stored, objects)| {
                let stored = stored.parse().unwrap();
                objects.iter().map(move |object| (stored, object))
            });
            keys.map(|(stored, object)| key_of(&manifest, stored, object))
                .collect()
        };
        let chosen = |available: &[(&str, Vec<Range<u32>>)], format: &str, images: &[Range<u32>]| {
            let keys = keys(available);
            let choice = Choice::new(
                &manifest,
                keys.iter().map(String::as_str),
                format.parse().unwrap(),
                images,
            )?;
            let objects: Vec<Range<u32>> = choice.objects.values().flatten().cloned().collect();
            Some((choice.stored.to_string(), objects, choice.images))
        };
        let found = |stored: &str, objects: &[Range<u32>], images| {
            Some((stored.to_string(), objects.to_vec(), images))
        };
        for (images, expected) in [
            (vec![0..25], found(sparse, &[0..16, 16..25], 25)),
            (vec![0..26, 40..45], found(dense, &[0..16, 16..28, 40..45], 31)),
            (vec![0..30, 33..34], found(dense, &[0..16, 16..32, 32..40], 31)),
            (
                vec![0..30, 33..34, 41..44],
                found(dense, &[0..16, 16..32, 32..40, 40..45], 34),
            ),
            // No object with divided values holds both image 39 and image 40.
            (
                vec![0..30, 33..41],
                found(undivided, &[0..16, 16..32, 32..48], 38),
            ),
            (
                vec![0..30, 30..50],
                found(undivided, &[0..16, 16..32, 32..48, 48..50], 50),
            ),
        ] {
            assert_eq!(chosen(&available, sparse, &images), expected, "{images:?}");
        }
        // Images are counted up to the first one that is missing.
        assert_eq!(
            chosen(&available[..1], sparse, &[0..40, 48..50]),
            found(sparse, &[0..16, 16..25], 25)
        );
        assert_eq!(chosen(&available, "1x1-b8-k9-q50", &[0..1]), None);
    }
}
