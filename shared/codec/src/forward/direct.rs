//! The transform as two products with the DCT matrix. It works for every block size and shape.

use crate::Layout;
use crate::planes::Planes;
use multiversion::multiversion;
use std::f64::consts::PI;

/// Transform for one family.
pub(crate) struct Direct {
    pub(super) layout: Layout,
    /// Weight of each row of pixels in each row of cells, indexed by pixel and then by cell.
    vertical: Vec<f64>,
    /// The same for columns.
    horizontal: Vec<f64>,
}

impl Direct {
    pub(super) fn new(layout: Layout) -> Direct {
        let family = layout.family();
        let side = usize::from(family.block);
        let weight = |pixel: usize, frequency: u16| {
            let scale = (if frequency == 0 { 1.0 } else { 2.0 } / side as f64).sqrt();
            // The cosine repeats every 4 × `side` steps. Reducing the integer modulo this period is exact.
            let steps = (2 * pixel + 1) * usize::from(frequency) % (4 * side);
            scale * (PI * steps as f64 / (2 * side) as f64).cos()
        };
        let (vertical, horizontal) = (0..side * side)
            .map(|at| {
                let (pixel, cell) = (at / side, (at % side) as u16);
                let (i, j) = family.frequencies((cell, cell));
                (weight(pixel, i), weight(pixel, j))
            })
            .unzip();
        Direct {
            layout,
            vertical,
            horizontal,
        }
    }

    /// See [`super::Forward::coefficients`].
    pub(super) fn fill<T>(&self, planes: &Planes, keep: u16, values: &mut [T], finish: impl Fn(f64) -> T) {
        let (layout, family) = (self.layout, self.layout.family());
        let (side, cells) = (usize::from(family.block), keep.min(family.block));
        let (across, blocks) = (layout.grid().width as usize, layout.blocks());
        let (mut row, mut coefficients) = (vec![0.0; side * across], vec![0.0; usize::from(cells)]);
        for (channel, plane) in (0u16..).zip(planes.channels()) {
            for i in 0..cells {
                // Rings grow with j, so the kept cells of a row come first.
                let rings = (0..cells)
                    .map(|j| family.ring_of((i, j)))
                    .take_while(|&(ring, _)| ring < keep);
                let starts: Vec<usize> = rings
                    .map(|(ring, nth)| layout.run_start(ring, channel) + usize::from(nth) * blocks)
                    .collect();
                if starts.is_empty() {
                    break;
                }
                let weights: Vec<f64> = self.vertical[usize::from(i)..]
                    .iter()
                    .step_by(side)
                    .copied()
                    .collect();
                for (u, strip) in plane.chunks_exact(side * side * across).enumerate() {
                    weighted_sum(strip, &weights, &mut row);
                    for (v, pixels) in row.chunks_exact(side).enumerate() {
                        weighted_sum(&self.horizontal, pixels, &mut coefficients[..starts.len()]);
                        for (start, &coefficient) in starts.iter().zip(&coefficients) {
                            values[start + u * across + v] = finish(coefficient);
                        }
                    }
                }
            }
        }
    }
}

/// Sums the rows of a matrix, which has one row per weight, in as many columns as `sums` has. The order of the
/// additions is the same at any vector width.
#[multiversion(targets("x86_64+avx2"))]
fn weighted_sum(matrix: &[f64], weights: &[f64], sums: &mut [f64]) {
    sums.fill(0.0);
    for (row, weight) in matrix.chunks_exact(matrix.len() / weights.len()).zip(weights) {
        for (sum, value) in sums.iter_mut().zip(row) {
            *sum += weight * value;
        }
    }
}
