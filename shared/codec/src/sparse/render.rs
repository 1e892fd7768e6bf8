//! Turns the entries of an image into a normalised picture, with its augmentation, and without making any other picture first.
//!
//! All steps are linear, and rows and columns are independent. So each entry adds one wave, already cropped, scaled and flipped, to
//! the row of its vertical frequency. Then each tile of the result sums the rows that are in use. Zeros and blocks outside the crop
//! cost nothing. As in a build, pixels are neither rounded nor clamped.

use super::axis::Axis;
use super::{Packing, View};
use crate::{CodecError, Layout, levels_of};
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::training::Normalisation;
use multiversion::multiversion;
use std::f64::consts::PI;

/// Columns and rows of a tile. Its sums for one channel fit in the vector registers.
const COLUMNS: usize = 16;
const ROWS: usize = 4;

#[derive(Clone, Copy, Debug, Default)]
#[repr(align(64))]
struct Row([f32; COLUMNS]);

/// Makes pictures from images of one format.
#[derive(Debug)]
pub struct Renderer {
    packing: Packing,
    /// Rows and columns of blocks, and of the result.
    grid: [usize; 2],
    size: [usize; 2],
    side: usize,
    channels: usize,
    /// The inverse transform of a block: pixel × frequency.
    waves: Vec<f32>,
    /// The quantisation step: channel × i × j.
    steps: Vec<f32>,
    /// Channel of the result × stored channel, and what is added to each channel of the result.
    colours: [[f32; 3]; 3],
    offsets: [f32; 3],
}

/// The buffers of one [`Renderer`] in one thread.
#[derive(Debug, Default)]
pub struct Canvas {
    across: Axis<COLUMNS>,
    down: Axis<ROWS>,
    /// A cell is one channel of one tile's columns in one row of blocks. It has a row for each vertical frequency, and these are zero
    /// between images.
    cells: Vec<Row>,
    /// Number of rows of each cell, up to the last one in use.
    heights: Vec<u16>,
    /// One row of tiles of the result: channels × rows × tiles.
    strip: Vec<[f32; COLUMNS]>,
}

impl Renderer {
    /// For images of this layout, and results of this size. The shape of the format must not be mirrored.
    pub fn new(
        layout: Layout,
        format: Format,
        size: Size,
        normalisation: Normalisation,
    ) -> Result<Renderer, CodecError> {
        let format = layout.format(format.keep(), format.quant())?;
        crate::picture::check_size(size)?;
        let (side, channels) = (usize::from(format.side()), usize::from(layout.channels()));
        let wave = |at: usize| {
            let (pixel, frequency) = ((at / side) as f64, (at % side) as f64);
            let scale = if frequency == 0.0 { 1.0 } else { 2.0 } / f64::from(format.block());
            ((PI * frequency * (2.0 * pixel + 1.0) / (2 * side) as f64).cos() * scale.sqrt()) as f32
        };
        let step = |at: usize| {
            let cell = ((at / side % side) as u16, (at % side) as u16);
            f32::from(
                format
                    .quant()
                    .step(format.family(), at / (side * side), cell)
                    .factor,
            )
        };
        let by_channel = |values: [f64; 3]| {
            if channels == 3 {
                values
            } else {
                [values.iter().sum::<f64>() / 3.0; 3]
            }
        };
        let (mean, std) = (by_channel(normalisation.mean), by_channel(normalisation.std));
        let levels = [[1.0, 0.0, 0.0], [0.0, 1.0, 0.0], [0.0, 0.0, 1.0]].map(levels_of);
        Ok(Renderer {
            packing: Packing::new(layout, format.keep()),
            grid: [layout.grid().height as usize, layout.grid().width as usize],
            size: [size.height as usize, size.width as usize],
            side,
            channels,
            waves: (0..side * side).map(wave).collect(),
            steps: (0..channels * side * side).map(step).collect(),
            colours: [0, 1, 2].map(|made| levels.map(|levels| (levels[made] / (255.0 * std[made])) as f32)),
            offsets: [0, 1, 2].map(|made| ((128.0 / 255.0 - mean[made]) / std[made]) as f32),
        })
    }

    /// Number of values in a picture.
    pub fn values(&self) -> usize {
        self.channels * self.size[0] * self.size[1]
    }

    /// Writes a picture, as channels × rows × columns.
    ///
    /// # Panics
    /// If `out` does not have [`Renderer::values`] values, or if the entries are not those of such an image.
    pub fn render(&self, entries: &[u32], view: &View, canvas: &mut Canvas, out: &mut [f32]) {
        assert_eq!(out.len(), self.values());
        render(self, entries, view, canvas, out);
        let [rows, columns] = view
            .cutout
            .clone()
            .map(|range| range.start as usize..range.end as usize);
        for (plane, grey) in out
            .chunks_exact_mut(self.size[0] * self.size[1])
            .zip(self.offsets)
        {
            rows.clone()
                .for_each(|row| plane[row * self.size[1]..][columns.clone()].fill(grey));
        }
    }

    /// Adds the waves of all entries to the cells.
    #[inline(always)]
    fn spread<const FUSED: bool>(&self, entries: &[u32], view: &View, canvas: &mut Canvas) {
        let side = self.side;
        let mut constants = 0.0;
        for &entry in entries {
            let ([j, i, column, row, channel], value) = self.packing.unpack(entry);
            let value = value as f32 * self.steps[(channel * side + i) * side + j];
            constants += if channel | i | j == 0 { value } else { 0.0 };
            self.add::<FUSED>(
                canvas,
                if view.is_transposed {
                    [i, j, row, column, channel]
                } else {
                    [j, i, column, row, channel]
                },
                value,
            );
        }
        if view.contrast != 1.0 || view.brightness != 0.0 {
            // The contrast multiplies everything later. A constant in every block gives back the mean, and adds the brightness.
            let mean = constants / (self.grid[0] * self.grid[1]) as f32;
            let constant =
                ((1.0 - view.contrast) * mean + view.brightness / self.waves[0].powi(2)) / view.contrast;
            for block in 0..self.grid[0] * self.grid[1] {
                self.add::<FUSED>(
                    canvas,
                    [0, 0, block % self.grid[1], block / self.grid[1], 0],
                    constant,
                );
            }
        }
    }

    #[inline(always)]
    fn add<const FUSED: bool>(
        &self,
        canvas: &mut Canvas,
        [j, i, column, row, channel]: [usize; 5],
        value: f32,
    ) {
        if !canvas.down.blocks.contains(&row) {
            return;
        }
        for piece in canvas.across.pieces(column) {
            let cell = (row * self.size[1].div_ceil(COLUMNS) + piece.tile) * self.channels + channel;
            let sums = &mut canvas.cells[cell * self.side + i].0;
            *sums = plus::<FUSED>(*sums, value, &canvas.across.weights[piece.weights + j]);
            canvas.heights[cell] = canvas.heights[cell].max(i as u16 + 1);
        }
    }

    /// Sums the cells for each tile, converts its colours and writes it.
    #[inline(always)]
    fn gather<const CHANNELS: usize, const FUSED: bool>(
        &self,
        view: &View,
        canvas: &mut Canvas,
        out: &mut [f32],
    ) {
        let (side, [height, width]) = (self.side, self.size);
        let gains = [
            view.contrast,
            view.contrast * view.chroma,
            view.contrast * view.chroma,
        ];
        let colours = self
            .colours
            .map(|row| [row[0] * gains[0], row[1] * gains[1], row[2] * gains[2]]);
        let tiles = width.div_ceil(COLUMNS);
        canvas.strip.resize(CHANNELS * ROWS * tiles, [0.0; COLUMNS]);
        for top in (0..height).step_by(ROWS) {
            let pieces = canvas.down.pieces(top / ROWS);
            for tile in 0..tiles {
                let mut stored = [[[0.0; COLUMNS]; ROWS]; CHANNELS];
                for (channel, stored) in stored.iter_mut().enumerate() {
                    let [mut a, mut b, mut c, mut d] = [[0.0; COLUMNS]; ROWS];
                    for piece in pieces {
                        let cell = (piece.block * tiles + tile) * CHANNELS + channel;
                        let rows = &canvas.cells[cell * side..][..canvas.heights[cell].into()];
                        for (Row(row), weights) in rows.iter().zip(&canvas.down.weights[piece.weights..]) {
                            (a, b) = (
                                plus::<FUSED>(a, weights[0], row),
                                plus::<FUSED>(b, weights[1], row),
                            );
                            (c, d) = (
                                plus::<FUSED>(c, weights[2], row),
                                plus::<FUSED>(d, weights[3], row),
                            );
                        }
                    }
                    *stored = [a, b, c, d];
                }
                for (made, colours) in colours.iter().enumerate().take(CHANNELS) {
                    for row in 0..ROWS {
                        let mut pixels = [self.offsets[made]; COLUMNS];
                        for (stored, &weight) in stored.iter().zip(colours) {
                            pixels = plus::<FUSED>(pixels, weight, &stored[row]);
                        }
                        canvas.strip[(made * ROWS + row) * tiles + tile] = pixels;
                    }
                }
            }
            // The result is too large for the cache, and long copies reach memory faster than single vectors do.
            for (made, strip) in canvas
                .strip
                .as_flattened()
                .chunks_exact(ROWS * tiles * COLUMNS)
                .enumerate()
            {
                let out = &mut out[(made * height + top) * width..][..ROWS.min(height - top) * width];
                if width == tiles * COLUMNS {
                    out.copy_from_slice(&strip[..out.len()]);
                    continue;
                }
                for (out, row) in out
                    .chunks_exact_mut(width)
                    .zip(strip.chunks_exact(tiles * COLUMNS))
                {
                    out.copy_from_slice(&row[..width]);
                }
            }
        }
    }
}

/// Without an instruction for it, a fused multiplication and addition would be a slow call.
#[inline(always)]
fn plus<const FUSED: bool>(mut sums: [f32; COLUMNS], factor: f32, values: &[f32; COLUMNS]) -> [f32; COLUMNS] {
    for (sum, value) in sums.iter_mut().zip(values) {
        *sum = if FUSED {
            factor.mul_add(*value, *sum)
        } else {
            *sum + factor * value
        };
    }
    sums
}

#[multiversion(targets("x86_64+avx512f+avx512vl+avx512bw+avx2+bmi2+fma", "x86_64+avx2+bmi2+fma"))]
fn render(renderer: &Renderer, entries: &[u32], view: &View, canvas: &mut Canvas, out: &mut [f32]) {
    const FUSED: bool =
        multiversion::target::target_cfg_f!(any(target_feature = "fma", target_arch = "aarch64"));
    let Renderer {
        grid,
        size,
        side,
        channels,
        ref waves,
        ..
    } = *renderer;
    canvas
        .down
        .make(view.spans[0], grid[0], size[0], waves, side, false);
    canvas
        .across
        .make(view.spans[1], grid[1], size[1], waves, side, true);
    canvas
        .heights
        .resize(grid[0] * size[1].div_ceil(COLUMNS) * channels, 0);
    canvas.cells.resize(canvas.heights.len() * side, Row::default());
    renderer.spread::<FUSED>(entries, view, canvas);
    if channels == 3 {
        renderer.gather::<3, FUSED>(view, canvas, out);
    } else {
        renderer.gather::<1, FUSED>(view, canvas, out);
    }
    for (rows, height) in canvas.cells.chunks_exact_mut(side).zip(&mut canvas.heights) {
        rows[..std::mem::take(height).into()].fill(Row::default());
    }
}
