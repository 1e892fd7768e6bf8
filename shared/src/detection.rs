//! Detection and segmentation: the objects that images show, and what a detector finds.
//!
//! All positions are shares of an image's width and height. They therefore hold for the image at any size, and for the
//! planes of every format.

mod anchors;
mod mask;
mod placed;
mod precision;
pub mod rules;

pub use anchors::{Anchors, BoxStatistics};
pub use mask::{MASK_SIDE, Mask};
pub use precision::{
    Bootstrap, DETECTIONS_MAX, Hit, MeanPrecision, RESAMPLES, Ranked, bootstrap, hits, mean_precision,
};

use serde::{Deserialize, Serialize};

/// Number of validation images whose detections are kept in the outcome of a training.
pub const EXAMPLES: usize = 4;
/// Maximum number of detections that are kept for each of these images.
pub const EXAMPLE_DETECTIONS_MAX: usize = 10;
/// A detector has learned nothing unless its mAP is above this, because random boxes hit an object now and then.
pub const GUESSED_MAP: f64 = 0.01;

/// A box: its left, top, right and bottom edge, each from 0 to 1.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Edges(pub [f32; 4]);

/// One annotated object in an image.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Instance {
    /// Index into the dataset's classes.
    pub class: u16,
    /// The box around it.
    pub edges: Edges,
    /// Whether it is a region with many objects of its class. Detections in it count as neither right nor wrong.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub crowd: bool,
    /// The part of the box that it covers, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mask: Option<Mask>,
}

/// One object that a detector has found in an image.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Detection {
    /// Index into the dataset's classes.
    pub class: u16,
    /// The detector's confidence, 0 to 1.
    pub score: f32,
    /// The box around it.
    pub edges: Edges,
    /// The part of the box that it covers, if the detector finds masks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mask: Option<Mask>,
}

/// How a trained detector performs on the validation images.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Detected {
    /// Measured on all validation images.
    pub map: MeanPrecision,
    /// The most confident detections in the first [`EXAMPLES`] images, without masks.
    pub examples: Vec<Vec<Detection>>,
}

impl Edges {
    /// The box around the whole image.
    pub const WHOLE: Edges = Edges([0.0, 0.0, 1.0, 1.0]);

    /// Width and height.
    pub fn sides(self) -> [f32; 2] {
        let Edges([left, top, right, bottom]) = self;
        [right - left, bottom - top]
    }

    /// Share of the image that the box covers.
    pub fn area(self) -> f32 {
        let [width, height] = self.sides();
        width * height
    }

    /// Share of the image that both boxes cover.
    pub fn intersection(self, other: Edges) -> f32 {
        let (Edges(one), Edges(other)) = (self, other);
        let side = |axis: usize| (one[axis + 2].min(other[axis + 2]) - one[axis].max(other[axis])).max(0.0);
        side(0) * side(1)
    }

    /// Intersection over union (IoU): 0 for separate boxes, 1 for equal ones.
    pub fn overlap(self, other: Edges) -> f32 {
        let both = self.intersection(other);
        both / (self.area() + other.area() - both).max(f32::MIN_POSITIVE)
    }

    /// The part of the box that is inside the image.
    pub fn clipped(self) -> Edges {
        Edges(self.0.map(|edge| edge.clamp(0.0, 1.0)))
    }

    /// Whether the box is inside the image and is not empty.
    pub fn is_valid(self) -> bool {
        self == self.clipped() && self.sides().iter().all(|&side| side > 0.0)
    }

    /// Centre of a cell, as x and y, when the box is divided into `side` × `side` cells.
    pub fn cell(self, side: usize, row: usize, column: usize) -> [f32; 2] {
        let along =
            |axis: usize, at: usize| self.0[axis] + self.sides()[axis] * (at as f32 + 0.5) / side as f32;
        [along(0, column), along(1, row)]
    }
}

impl Instance {
    /// The same object in an image that is flipped vertically, horizontally or both.
    pub fn flipped(&self, [vertical, horizontal]: [bool; 2]) -> Instance {
        let Edges(mut edges) = self.edges;
        for (axis, flipped) in [horizontal, vertical].into_iter().enumerate() {
            if flipped {
                (edges[axis], edges[axis + 2]) = (1.0 - edges[axis + 2], 1.0 - edges[axis]);
            }
        }
        Instance {
            edges: Edges(edges),
            mask: self.mask.map(|mask| mask.flipped(vertical, horizontal)),
            ..*self
        }
    }

    /// Whether it covers the point at x and y. Without a mask, it covers its whole box.
    pub fn covers(&self, point: [f32; 2]) -> bool {
        let [x, y] = [0, 1].map(|axis| (point[axis] - self.edges.0[axis]) / self.edges.sides()[axis]);
        let cell = |share: f32| ((share * MASK_SIDE as f32) as usize).min(MASK_SIDE - 1);
        let is_inside = (0.0..1.0).contains(&x) && (0.0..1.0).contains(&y);
        is_inside && self.mask.is_none_or(|mask| mask.has(cell(y), cell(x)))
    }
}

impl Detected {
    /// Whether all numbers are in range, and the examples are small enough for the replicated log.
    pub fn is_possible(&self) -> bool {
        let is_small = |found: &Vec<Detection>| {
            found.len() <= EXAMPLE_DETECTIONS_MAX
                && found
                    .iter()
                    .all(|one| one.mask.is_none() && one.edges.is_valid() && (0.0..=1.0).contains(&one.score))
        };
        let mut shares = self.map.all().into_iter().flatten();
        shares.all(|share| (0.0..=1.0).contains(&share))
            && self.examples.len() <= EXAMPLES
            && self.examples.iter().all(is_small)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flipped_instance_covers_the_flipped_points() {
        let instance = Instance {
            class: 0,
            edges: Edges([0.125, 0.25, 0.625, 0.5]),
            crowd: false,
            mask: Some(Mask::of(|row, column| 2 * row < column)),
        };
        for flips @ [vertical, horizontal] in [[false, true], [true, false], [true, true]] {
            let (flipped, mut covered) = (instance.flipped(flips), 0);
            for at in 0..256 * 256 {
                let [x, y] = Edges::WHOLE.cell(256, at / 256, at % 256);
                let moved =
                    [(x, horizontal), (y, vertical)].map(|(at, flip)| if flip { 1.0 - at } else { at });
                assert_eq!(
                    instance.covers([x, y]),
                    flipped.covers(moved),
                    "{flips:?} at {x} {y}"
                );
                covered += usize::from(flipped.covers(moved));
            }
            // A quarter of a box of 128 × 64 points.
            assert_eq!(covered, 2048);
        }
    }
}
