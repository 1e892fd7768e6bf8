//! Proposes the pairs that are worth comparing, with a forest of random projection trees.
//!
//! A tree halves its images along the difference between two of them. What all images share, such as a background, cancels in that
//! difference, and the halves are equal even if all images are.

use super::sketch::{Point, Sketch};
use imgcalc_shared::random::Random;

const TREES: usize = 12;
const LEAF_IMAGES_MAX: usize = 64;
/// For each view of a sketch.
const NEIGHBOURS: usize = 4;

/// The squared distances and numbers of an image's nearest neighbours so far, in ascending order.
type Nearest = [(i32, usize); NEIGHBOURS];
const VACANT: (i32, usize) = (i32::MAX, 0);

pub(super) type View = fn(&Sketch) -> &Point;
/// The views in which near-duplicates are close, and the one for altered copies.
pub(super) const UPRIGHT: &[View] = &[|sketch| &sketch.layout, |sketch| &sketch.spectrum];
pub(super) const ANY_WAY: &[View] = &[|sketch| &sketch.unturned];

/// Each of these images with its nearest ones among them. The closest pairs come first.
pub(super) fn pairs(sketches: &[Sketch], images: &[usize], views: &[View]) -> Vec<[usize; 2]> {
    let mut random = Random::new(images.len() as u64, "near-duplicates");
    let mut order = images.to_vec();
    let mut pairs = Vec::new();
    for view in views {
        let points: Vec<&Point> = sketches.iter().map(view).collect();
        let mut nearest = vec![[VACANT; NEIGHBOURS]; points.len()];
        for _ in 0..TREES {
            descend(&points, &mut order, &mut random, &mut nearest);
        }
        for (one, nearest) in nearest.iter().enumerate() {
            let others = nearest.iter().filter(|other| **other != VACANT);
            pairs.extend(others.map(|&(_, other)| [one.min(other), one.max(other)]));
        }
    }
    pairs.sort_unstable();
    pairs.dedup();
    pairs.sort_by_cached_key(|&[one, other]| sketches[one].layout.squared_distance(&sketches[other].layout));
    pairs
}

fn descend(points: &[&Point], images: &mut [usize], random: &mut Random, nearest: &mut [Nearest]) {
    if images.len() <= LEAF_IMAGES_MAX {
        for (at, &one) in images.iter().enumerate() {
            for &other in &images[..at] {
                let distance = points[one].squared_distance(points[other]);
                offer(&mut nearest[one], (distance, other));
                offer(&mut nearest[other], (distance, one));
            }
        }
        return;
    }
    let mut any = || points[images[random.below(images.len() as u64) as usize]];
    let direction = any().minus(any());
    // Random ties let each tree cut equal images differently.
    images.sort_by_cached_key(|&image| (points[image].dot(&direction), random.next()));
    let (low, high) = images.split_at_mut(images.len() / 2);
    descend(points, low, random, nearest);
    descend(points, high, random, nearest);
}

fn offer(nearest: &mut Nearest, neighbour: (i32, usize)) {
    if neighbour < nearest[NEIGHBOURS - 1] && !nearest.contains(&neighbour) {
        nearest[NEIGHBOURS - 1] = neighbour;
        nearest.sort_unstable();
    }
}
