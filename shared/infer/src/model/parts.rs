//! Masks, key points and turned boxes, and how alike two of them are.

use imgcalc_shared::detection::{Detection, Edges, MASK_SIDE, Mask};
use imgcalc_shared::format::Size;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// The spread of a key point, as a share of its object's side. COCO's are from 0.05 to 0.21.
const POINT_SPREAD: f32 = 0.1;

/// What a model says about an object besides its box.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Part {
    /// Key points, or the corners of a turned box: x and y as shares of the image, and a score.
    pub points: Vec<[f32; 3]>,
    shape: Shape,
    /// Of the picture that the shape refers to.
    size: Size,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Shape {
    /// Runs of pixels, which are numbered row by row.
    Mask(Vec<Range<usize>>),
    Points,
    /// Centre and sides in pixels, and the angle.
    Turned([f32; 5]),
}

impl Part {
    /// From a probability for each pixel. The object gets a coarse copy of the mask.
    pub(super) fn of_pixels(object: &mut Detection, shares: &[f32], [height, width]: [usize; 2]) -> Part {
        let size = Size {
            height: height as u32,
            width: width as u32,
        };
        Part::of_mask(object, (0..shares.len()).filter(|&at| shares[at] >= 0.5), size)
    }

    /// The same from the weights of some prototypes. Their sum is enlarged bilinearly, and cut to the box.
    pub(super) fn of_prototypes(
        object: &mut Detection,
        weights: &[f32],
        prototypes: &[f32],
        [height, width]: [usize; 2],
        size: Size,
    ) -> Part {
        // Each pixel of the box along one axis, with the two cells that it lies between, and the share of the second.
        let taps = |axis: usize, pixels: u32, cells: usize| -> Vec<(usize, [usize; 2], f32)> {
            let edge = |at: usize| (object.edges.clipped().0[at] * pixels as f32).ceil() as usize;
            let tap = |pixel: usize| {
                let at = ((pixel as f32 + 0.5) * cells as f32 / pixels as f32 - 0.5).max(0.0);
                (pixel, [at as usize, (at as usize + 1).min(cells - 1)], at.fract())
            };
            (edge(axis)..edge(axis + 2)).map(tap).collect()
        };
        let columns = taps(0, size.width, width);
        let rows = taps(1, size.height, height);
        let mut sums = vec![f32::NAN; height * width];
        let mut sum = |cell: usize| {
            if sums[cell].is_nan() {
                sums[cell] = (0..weights.len())
                    .map(|at| weights[at] * prototypes[at * height * width + cell])
                    .sum();
            }
            sums[cell]
        };
        let mut inside = Vec::new();
        for (row, [above, below], down) in rows {
            for &(column, [left, right], across) in &columns {
                let mut line =
                    |row: usize| sum(row * width + left) * (1.0 - across) + sum(row * width + right) * across;
                if line(above) * (1.0 - down) + line(below) * down > 0.0 {
                    inside.push(row * size.width as usize + column);
                }
            }
        }
        Part::of_mask(object, inside.into_iter(), size)
    }

    fn of_mask(object: &mut Detection, inside: impl Iterator<Item = usize>, size: Size) -> Part {
        let mut runs: Vec<Range<usize>> = Vec::new();
        for pixel in inside {
            match runs.last_mut() {
                Some(run) if run.end == pixel => run.end += 1,
                _ => runs.push(pixel..pixel + 1),
            }
        }
        object.edges = object.edges.clipped();
        let cells: [[usize; 2]; MASK_SIDE] = std::array::from_fn(|at| {
            let [x, y] = object.edges.cell(MASK_SIDE, at, at);
            [
                (x * size.width as f32) as usize,
                (y * size.height as f32) as usize,
            ]
        });
        let width = size.width as usize;
        object.mask = Some(Mask(cells.map(|[_, row]| {
            let start = row * width;
            let below =
                |pixel: usize| (1_u64 << cells.partition_point(|[column, _]| start + column < pixel)) - 1;
            let rest = &runs[runs.partition_point(|run| run.end <= start)..];
            let own = rest.iter().take_while(|run| run.start < start + width);
            own.fold(0, |bits, run| bits | (below(run.end) - below(run.start)) as u32)
        })));
        Part {
            points: Vec::new(),
            shape: Shape::Mask(runs),
            size,
        }
    }

    /// Each point has `each` values, and starts with its position in pixels.
    pub(super) fn of_points(values: &[f32], each: usize, size: Size) -> Part {
        let point = |own: &[f32]| {
            [
                own[0] / size.width as f32,
                own[1] / size.height as f32,
                own.get(2).copied().unwrap_or(1.0),
            ]
        };
        Part {
            points: values.chunks_exact(each).map(point).collect(),
            shape: Shape::Points,
            size,
        }
    }

    /// The object gets the upright box around it.
    pub(super) fn of_turned(object: &mut Detection, turned: [f32; 5], size: Size) -> Part {
        let [x, y, width, height, angle] = turned;
        let (sin, cos) = angle.sin_cos();
        let corners =
            [[0.5, 0.5], [0.5, -0.5], [-0.5, -0.5], [-0.5, 0.5]].map(|[along, across]: [f32; 2]| {
                [
                    x + along * width * cos - across * height * sin,
                    y + along * width * sin + across * height * cos,
                ]
            });
        let part = Part::of_points(corners.as_flattened(), 2, size);
        object.edges = Edges(std::array::from_fn(|edge| {
            let all = part.points.iter().map(|point| point[edge % 2]);
            all.fold(f32::NAN, if edge < 2 { f32::min } else { f32::max })
        }));
        Part {
            shape: Shape::Turned(turned),
            ..part
        }
    }

    /// A mask's size and its pixels, row by row. It covers the model's whole input.
    pub fn bitmap(&self) -> Option<(Size, Vec<bool>)> {
        let Shape::Mask(runs) = &self.shape else {
            return None;
        };
        let mut pixels = vec![false; self.size.height as usize * self.size.width as usize];
        for run in runs {
            pixels.get_mut(run.clone())?.fill(true);
        }
        Some((self.size, pixels))
    }

    /// Whether it is a mask without a pixel.
    pub(super) fn is_empty(&self) -> bool {
        self.shape == Shape::Mask(Vec::new())
    }

    /// From 0 to 1, for the parts of these two objects.
    pub fn similarity(&self, other: &Part, [own, theirs]: [&Detection; 2]) -> f32 {
        let boxes = own.edges.overlap(theirs.edges);
        match (&self.shape, &other.shape) {
            _ if boxes == 0.0 || self.is_empty() && other.is_empty() => boxes,
            (Shape::Mask(a), Shape::Mask(b)) if self.size == other.size => run_overlap(a, b),
            (Shape::Mask(_), _) => own.mask_overlap(theirs),
            (&Shape::Turned(a), &Shape::Turned([x, y, width, height, angle])) => {
                let across = self.size.width as f32 / other.size.width as f32;
                let down = self.size.height as f32 / other.size.height as f32;
                turned_overlap(a, [x * across, y * down, width * across, height * down, angle])
            }
            (Shape::Points | Shape::Turned(_), _) => {
                let aspect = self.size.width as f32 / self.size.height as f32;
                let variance = own.edges.area() * POINT_SPREAD.powi(2);
                let near = self.points.iter().zip(&other.points).map(|(a, b)| {
                    let square = (a[0] - b[0]).powi(2) * aspect + (a[1] - b[1]).powi(2) / aspect;
                    (-square / (2.0 * variance)).exp()
                });
                boxes.min(near.sum::<f32>() / self.points.len() as f32)
            }
        }
    }
}

fn run_overlap(mut one: &[Range<usize>], mut other: &[Range<usize>]) -> f32 {
    let all: usize = one.iter().chain(other).map(Range::len).sum();
    let mut both = 0;
    while let ([a, ..], [b, ..]) = (one, other) {
        both += a.end.min(b.end).saturating_sub(a.start.max(b.start));
        if a.end < b.end {
            one = &one[1..];
        } else {
            other = &other[1..];
        }
    }
    both as f32 / (all - both) as f32
}

/// One minus Hellinger's distance between the Gaussians of two boxes (Llerena et al., "Gaussian Bounding Boxes and Probabilistic
/// Intersection-over-Union for Object Detection", 2021).
pub(super) fn turned_overlap(one: [f32; 5], other: [f32; 5]) -> f32 {
    // The sum of both covariance matrices.
    let [mut xx, mut yy, mut xy] = [0.0_f32; 3];
    for [_, _, width, height, angle] in [one, other] {
        let (sin, cos) = angle.sin_cos();
        xx += ((width * cos).powi(2) + (height * sin).powi(2)) / 12.0;
        yy += ((width * sin).powi(2) + (height * cos).powi(2)) / 12.0;
        xy += (width * width - height * height) * sin * cos / 12.0;
    }
    let determinant = (xx * yy - xy * xy).max(f32::MIN_POSITIVE);
    let [x, y] = [one[0] - other[0], one[1] - other[1]];
    let apart = (yy * x * x + xx * y * y - 2.0 * xy * x * y) / (4.0 * determinant);
    let shapes = (one[2] * one[3] * other[2] * other[3]).abs() / (36.0 * determinant);
    1.0 - (1.0 - shapes.sqrt() * (-apart).exp()).max(0.0).sqrt()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::f32::consts::FRAC_PI_2;

    fn similarity(part: impl Fn(&mut Detection, bool) -> Part) -> f32 {
        let mut object = Detection {
            class: 0,
            score: 1.0,
            edges: Edges::WHOLE,
            mask: None,
        };
        let [own, other] = [false, true].map(|is_other| part(&mut object, is_other));
        own.similarity(&other, [&object; 2])
    }

    #[test]
    fn objects_in_one_box_differ_by_their_masks_points_and_angles() {
        let size = Size::square(8);
        // The left half, and the upper half.
        let prototypes = [1.0, -1.0, 1.0, -1.0, 1.0, 1.0, -1.0, -1.0];
        let masks = similarity(|object, is_other| {
            let part = Part::of_prototypes(
                object,
                &[!is_other, is_other].map(f32::from),
                &prototypes,
                [2, 2],
                size,
            );
            assert_eq!(
                object.mask,
                Some(Mask::of(|row, column| if is_other {
                    row < 16
                } else {
                    column < 16
                }))
            );
            part
        });
        let points = similarity(|_, is_other| Part::of_points(&[0.8 * f32::from(is_other), 0.0], 2, size));
        let angles = similarity(|object, is_other| {
            Part::of_turned(
                object,
                [4.0, 4.0, 4.0, 2.0, FRAC_PI_2 * f32::from(is_other)],
                size,
            )
        });
        for (found, expected) in [
            (masks, 1.0 / 3.0),
            (points, (-0.5_f32).exp()),
            (angles, 1.0 - 0.2_f32.sqrt()),
        ] {
            assert!((found - expected).abs() < 1e-4, "{found}, not {expected}");
        }
    }
}
