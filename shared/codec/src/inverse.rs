//! Reconstruction of a picture from values, for display.

use super::{CodecError, Layout, Picture, colour};
use imgcalc_shared::format::Quantisation;
use ndarray::{Array2, Array3, ArrayView3};
use rustdct::{DctPlanner, TransformType2And3};
use std::sync::Arc;

/// Inverse transform for one family, with the planned DCT and its buffers.
pub(super) struct Inverse {
    layout: Layout,
    dct: Arc<dyn TransformType2And3<f64>>,
    /// Factors that make the DCT orthonormal, indexed by frequency.
    scale: Vec<f64>,
    /// One block of pixels, rows × columns.
    pixels: Array2<f64>,
    /// One block of frequencies. (i, j) is stored at [j, i], so that the first pass transforms contiguous memory.
    frequencies: Array2<f64>,
    scratch: Vec<f64>,
}

impl Inverse {
    pub(super) fn new(layout: Layout) -> Inverse {
        let side = usize::from(layout.family().block);
        let dct = DctPlanner::new().plan_dct3(side);
        let scale = (0..side)
            // √(1 / side) and √(2 / side). The library's DCT-III halves the first coefficient.
            .map(|frequency| if frequency == 0 { 4.0 } else { 2.0 } / side as f64)
            .map(f64::sqrt)
            .collect();
        Inverse {
            layout,
            scale,
            pixels: Array2::zeros((side, side)),
            frequencies: Array2::zeros((side, side)),
            scratch: vec![0.0; dct.get_scratch_len()],
            dct,
        }
    }

    /// Reconstructs the picture for display. Rows and columns that were not stored repeat their neighbour.
    pub(super) fn picture(
        &mut self,
        values: &[i16],
        keep: u16,
        quant: Quantisation,
    ) -> Result<Picture, CodecError> {
        self.layout.format(keep, quant)?;
        if values.len() != self.layout.values(keep) {
            return Err(CodecError::Count {
                expected: self.layout.values(keep),
                found: values.len(),
            });
        }
        let (family, blocks) = (self.layout.family(), self.layout.blocks());
        let side = usize::from(family.block);
        let sampled = self.layout.family().sampling.sampled(self.layout.size());
        let channels = usize::from(self.layout.channels());
        let mut planes = Array3::zeros((channels, sampled.height as usize, sampled.width as usize));
        for (channel, mut plane) in (0u16..).zip(planes.outer_iter_mut()) {
            // For each frequency: where its values start, its place in a block, and its step.
            let mut steps = Vec::new();
            for diagonal in 0..keep {
                let start = self.layout.run_start(diagonal, channel);
                for (nth, cell) in family.cells(diagonal).enumerate() {
                    let (i, j) = family.frequencies(cell);
                    let factor = quant.step(family, channel.into(), cell).factor;
                    steps.push((start + nth * blocks, [j, i].map(usize::from), f64::from(factor)));
                }
            }
            for (at, mut pixels) in plane.exact_chunks_mut((side, side)).into_iter().enumerate() {
                self.frequencies.fill(0.0);
                for &(start, place, factor) in &steps {
                    self.frequencies[place] = f64::from(values[start + at]) * factor;
                }
                self.inverse();
                pixels.assign(&self.pixels);
            }
        }
        Ok(self.upsampled(planes.view()))
    }

    fn upsampled(&self, planes: ArrayView3<f64>) -> Picture {
        let (size, channels) = (self.layout.size(), self.layout.channels());
        let sampling = self.layout.family().sampling;
        let pixel_samples = usize::from(channels);
        let row_samples = size.width as usize * pixel_samples;
        let mut samples = vec![0; size.height as usize * row_samples];
        let (_, height, width) = planes.dim();
        let levels = planes.as_slice().expect("new planes are contiguous");
        let shift = sampling.column_step().ilog2();
        for (row, pixels) in samples.chunks_exact_mut(row_samples).enumerate() {
            let row = row / sampling.row_step() as usize;
            let [luma, blue, red] =
                [0, 1, 2].map(|channel| &levels[(channel % pixel_samples * height + row) * width..][..width]);
            for (column, pixel) in pixels.chunks_exact_mut(pixel_samples).enumerate() {
                let at = column >> shift;
                if channels == 3 {
                    pixel.copy_from_slice(&colour::rgb_of([luma[at], blue[at], red[at]]));
                } else {
                    pixel[0] = colour::sample_of(luma[at]);
                }
            }
        }
        Picture {
            size,
            channels,
            samples,
        }
    }

    /// Transforms `frequencies` to `pixels`. Overwrites `frequencies`.
    fn inverse(&mut self) {
        for (j, column) in rows_mut(&mut self.frequencies).enumerate() {
            if column.iter().all(|level| *level == 0.0) {
                continue;
            }
            for (i, level) in column.iter_mut().enumerate() {
                *level *= self.scale[i] * self.scale[j];
            }
            self.dct.process_dct3_with_scratch(column, &mut self.scratch);
        }
        for (i, row) in rows_mut(&mut self.pixels).enumerate() {
            for (pixel, level) in row.iter_mut().zip(self.frequencies.column(i)) {
                *pixel = *level;
            }
            self.dct.process_dct3_with_scratch(row, &mut self.scratch);
        }
    }
}

/// The rows of a matrix as slices, as the DCT requires.
fn rows_mut(matrix: &mut Array2<f64>) -> impl Iterator<Item = &mut [f64]> {
    let width = matrix.ncols();
    let all = matrix.as_slice_mut().expect("a new matrix is contiguous");
    all.chunks_exact_mut(width)
}
