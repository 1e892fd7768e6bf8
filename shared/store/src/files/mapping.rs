//! Where the points of an image go when it is scaled, cropped or padded.

use imgcalc_shared::fit::{Placement, Window};
use imgcalc_shared::format::Size;

/// Maximum relative difference between proportions that count as equal.
const RATIO_ERROR_MAX: f64 = 0.02;

/// Positions are shares of the width (axis 0) and of the height (axis 1), so they hold for labels of any resolution.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Mapping {
    /// The upright image, and its result.
    pub from: Size,
    pub to: Size,
    pub scale: [f64; 2],
    shift: [f64; 2],
}

/// Width and height.
pub fn sides(size: Size) -> [f64; 2] {
    [size.width, size.height].map(f64::from)
}

pub fn have_same_proportions(one: [f64; 2], other: [f64; 2]) -> bool {
    (one[0] / one[1] * other[1] / other[0] - 1.0).abs() <= RATIO_ERROR_MAX
}

impl Mapping {
    /// The image is placed in a picture of the size `room`, which is then scaled to `to`.
    pub fn new(from: Size, placement: Placement, room: Size, to: Size) -> Mapping {
        let start = |window: Window, room: Size, axis: usize| {
            f64::from([window.left, window.top][axis]) / sides(room)[axis]
        };
        let length = |window: Window, room: Size, axis: usize| sides(window.size)[axis] / sides(room)[axis];
        let Placement { source, target } = placement;
        let scale = [0, 1].map(|axis| length(target, room, axis) / length(source, from, axis));
        let shift = [0, 1].map(|axis| start(target, room, axis) - start(source, from, axis) * scale[axis]);
        Mapping {
            from,
            to,
            scale,
            shift,
        }
    }

    /// Outside 0 to 1 if the point is cropped away.
    pub fn share(&self, axis: usize, share: f64) -> f64 {
        share * self.scale[axis] + self.shift[axis]
    }

    /// Whether the whole image fills the whole result, so that shares stay as they are.
    pub fn is_whole(&self) -> bool {
        self.scale == [1.0; 2]
    }

    pub fn changes_nothing(&self) -> bool {
        self.is_whole() && self.from == self.to
    }

    pub fn crops(&self) -> bool {
        self.scale.iter().any(|&scale| scale > 1.0)
    }

    pub fn pads(&self) -> bool {
        self.scale.iter().any(|&scale| scale < 1.0)
    }

    /// For each pixel of the result along an axis, the pixel under its centre in a picture with `count` of them. `None` in the padding.
    pub fn nearest(&self, axis: usize, count: u32) -> Vec<Option<usize>> {
        let length = sides(self.to)[axis];
        let under = |pixel: u32| {
            let share = ((f64::from(pixel) + 0.5) / length - self.shift[axis]) / self.scale[axis];
            // A centre that lies on the edge between two pixels takes the second, however it is rounded.
            let found = (share * f64::from(count) + 1e-9) as u32;
            (share >= 0.0 && found < count).then_some(found as usize)
        };
        (0..length as u32).map(under).collect()
    }

    /// The visible part of a box, given by its left, top, right and bottom edge. `None` if it is cropped away.
    pub fn edges(&self, edges: [f64; 4]) -> Option<[f64; 4]> {
        let moved: [f64; 4] = std::array::from_fn(|edge| self.share(edge % 2, edges[edge]));
        if !self.crops() {
            return Some(moved);
        }
        let is_visible = (0..2).all(|axis| moved[axis] < 1.0 && moved[axis + 2] > 0.0);
        is_visible.then(|| moved.map(|edge| edge.clamp(0.0, 1.0)))
    }

    /// `None` if the point is cropped away.
    pub fn point(&self, point: [f64; 2]) -> Option<[f64; 2]> {
        let moved = [0, 1].map(|axis| self.share(axis, point[axis]));
        (!self.crops() || moved.iter().all(|share| (0.0..=1.0).contains(share))).then_some(moved)
    }

    /// The visible part of a polygon, after Sutherland and Hodgman (1974). Empty if it is cropped away.
    pub fn polygon(&self, corners: &[[f64; 2]]) -> Vec<[f64; 2]> {
        let moved = |corner: &[f64; 2]| [0, 1].map(|axis| self.share(axis, corner[axis]));
        let mut corners = Vec::from_iter(corners.iter().map(moved));
        if !self.crops() {
            return corners;
        }
        for (axis, border, inwards) in [(0, 0.0, 1.0), (0, 1.0, -1.0), (1, 0.0, 1.0), (1, 1.0, -1.0)] {
            let is_inside = |corner: &[f64; 2]| (corner[axis] - border) * inwards >= 0.0;
            let mut kept = Vec::new();
            for (from, to) in corners.iter().zip(corners.iter().cycle().skip(1)) {
                kept.extend(is_inside(from).then_some(*from));
                if is_inside(from) != is_inside(to) {
                    let way = (border - from[axis]) / (to[axis] - from[axis]);
                    let mut crossing = [0, 1].map(|axis| from[axis] + way * (to[axis] - from[axis]));
                    crossing[axis] = border;
                    kept.push(crossing);
                }
            }
            corners = kept;
        }
        corners
    }
}
