//! Finds the images that show the same thing: those that differ only by noise, compression, size, exposure, colour, a slight shift, a mirror or
//! a right angle.
//!
//! ```text
//! thumbnail ─▶ sketch ─▶ a few nearest neighbours ─▶ comparison of their thumbnails ─▶ groups
//! ```
//!
//! Each image takes part in a bounded number of comparisons, however alike the images are. The result depends only on the
//! thumbnails and their order. Groups decide a dataset's split, so a change to any number here changes digests.

mod altered;
mod bars;
mod compare;
mod neighbours;
mod sketch;
#[cfg(test)]
mod tests;

use altered::are_altered_copies;
use compare::{Planes, are_equal_but_for_noise, are_near_duplicates};
use neighbours::{ANY_WAY, UPRIGHT, View};
pub use sketch::Sketch;
use std::collections::VecDeque;
use std::io;

/// The height and width of a thumbnail.
pub const SIDE: usize = 32;
/// An image's own group may fill its list of neighbours. So the search is repeated, with one image of each group.
const ROUNDS_MAX: usize = 4;
/// A group with more images than this, and with more than a quarter of all, may be a chain of different images.
const CHAIN_IMAGES_MAX: usize = 256;
/// The number of its images that are all compared with each other.
const CORE_SAMPLE: usize = 48;

/// A whole image, stretched to [`SIDE`] × [`SIDE`] pixels.
#[derive(Clone)]
pub struct Thumbnail {
    /// Red, green and blue of each pixel, row by row.
    pub samples: [u8; 3 * SIDE * SIDE],
    /// The number of pixels in the image. The more there are, the less of its noise is left.
    pub source_pixels: u64,
}

/// Disjoint sets of the numbers from 0. The lowest number of a set stands for it.
pub struct Sets(Vec<usize>);

impl Sets {
    /// Each number starts in a set of its own.
    pub fn new(numbers: usize) -> Sets {
        Sets((0..numbers).collect())
    }

    /// The lowest number in the set of this one.
    pub fn first(&mut self, mut number: usize) -> usize {
        while self.0[number] != number {
            self.0[number] = self.0[self.0[number]];
            number = self.0[number];
        }
        number
    }

    /// Merges the sets of two numbers.
    pub fn join(&mut self, one: usize, other: usize) {
        let [one, other] = [one, other].map(|number| self.first(number));
        self.0[one.max(other)] = one.min(other);
    }
}

/// The groups of some images.
#[derive(Debug, PartialEq, Eq)]
pub struct Groups {
    /// For each image, the first one of its group.
    pub firsts: Vec<usize>,
    /// Images that differ, but that small steps link into a large part of all. Among them, only noise makes near-duplicates.
    pub chained: Vec<usize>,
}

/// Returns the thumbnail behind a sketch. An error ends the search.
pub type Load<'a> = dyn FnMut(usize) -> io::Result<Thumbnail> + 'a;

/// Groups images. A near-duplicate of any member belongs to a group, so that a burst which drifts stays whole.
pub fn find(sketches: &[Sketch], load: &mut Load<'_>) -> io::Result<Groups> {
    let mut images: Vec<usize> = (0..sketches.len()).collect();
    let upright = link(sketches, &images, UPRIGHT, are_near_duplicates, load)?;
    let altered = link(sketches, &images, ANY_WAY, are_altered_copies, load)?;
    let mut sets = Sets(upright);
    altered
        .iter()
        .enumerate()
        .for_each(|(image, &first)| sets.join(image, first));
    let linked = Vec::from_iter(images.iter().map(|&image| sets.first(image)));
    let mut groups = Groups {
        firsts: linked.clone(),
        chained: Vec::new(),
    };
    let is_large = |group: &&[usize]| group.len() > CHAIN_IMAGES_MAX.max(sketches.len() / 4);
    images.sort_by_key(|&image| linked[image]);
    for group in images
        .chunk_by(|&one, &next| linked[one] == linked[next])
        .filter(is_large)
    {
        if !has_core(group, load)? && !is_sequence(sketches, group) {
            let firsts = link(sketches, group, UPRIGHT, are_equal_but_for_noise, load)?;
            for &image in group {
                groups.firsts[image] = firsts[image];
            }
            groups.chained.extend(group);
        }
    }
    Ok(groups)
}

/// Whether one image is a near-duplicate of most, judging by a sample.
fn has_core(group: &[usize], load: &mut Load<'_>) -> io::Result<bool> {
    let sample = group.iter().step_by(group.len().div_ceil(CORE_SAMPLE));
    let sample: Vec<Planes> = sample
        .map(|&image| Ok(Planes::of(&load(image)?)))
        .collect::<io::Result<_>>()?;
    Ok(sample.iter().any(|one| {
        2 * sample
            .iter()
            .filter(|other| are_near_duplicates(one, other))
            .count()
            > sample.len()
    }))
}

/// Whether the images lie along a line, as the frames of a video do. Those that vary in several ways are few steps apart.
fn is_sequence(sketches: &[Sketch], group: &[usize]) -> bool {
    let mut adjacent = vec![Vec::new(); sketches.len()];
    for [one, other] in neighbours::pairs(sketches, group, UPRIGHT) {
        adjacent[one].push(other);
        adjacent[other].push(one);
    }
    let mut is_reached = vec![false; sketches.len()];
    let mut waiting = VecDeque::from([(group[0], 0)]);
    while let Some((image, steps)) = waiting.pop_front() {
        if steps > group.len().isqrt() {
            return true;
        }
        if !std::mem::replace(&mut is_reached[image], true) {
            waiting.extend(adjacent[image].iter().map(|&next| (next, steps + 1)));
        }
    }
    false
}

/// Merges the groups of these images. Returns the first member of the group of every sketch.
fn link(
    sketches: &[Sketch],
    images: &[usize],
    views: &[View],
    are_alike: fn(&Planes, &Planes) -> bool,
    load: &mut Load<'_>,
) -> io::Result<Vec<usize>> {
    let mut groups = Sets::new(sketches.len());
    let mut images = images.to_vec();
    let mut has_grown = vec![true; sketches.len()];
    for _ in 0..ROUNDS_MAX {
        let mut pairs = neighbours::pairs(sketches, &images, views);
        pairs.retain(|&[one, other]| has_grown[one] || has_grown[other]);
        has_grown.fill(false);
        for [one, other] in pairs {
            if groups.first(one) != groups.first(other)
                && are_alike(&Planes::of(&load(one)?), &Planes::of(&load(other)?))
            {
                groups.join(one, other);
                has_grown[groups.first(one)] = true;
            }
        }
        if !has_grown.contains(&true) {
            break;
        }
        images.retain(|&image| groups.first(image) == image);
    }
    Ok((0..sketches.len()).map(|image| groups.first(image)).collect())
}
