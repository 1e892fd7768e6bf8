//! Turns the entries of an image into a normalised picture, with its augmentation, and without making any other picture first.
//!
//! All steps are linear, and rows and columns are independent. So the entries are [spread](super::spread) along the rows, and then
//! each tile of the result sums the rows that are in use. Zeros cost nothing, and blocks outside the crop little. As in a build,
//! pixels are neither rounded nor clamped.

use super::View;
use super::axis::Axis;
use super::spread::{COLUMNS, Cells, Row, Spreader, plus};
use crate::{CodecError, Layout, levels_of};
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::training::Normalisation;
use multiversion::multiversion;
use std::f64::consts::PI;

/// Number of rows of a tile. Its sums for one channel fit in the vector registers.
const ROWS: usize = 4;

/// Makes pictures from images of one format.
#[derive(Debug)]
pub struct Renderer {
    spreader: Spreader,
    /// Rows and columns of blocks, and of the result.
    grid: [usize; 2],
    size: [usize; 2],
    side: usize,
    channels: usize,
    /// The inverse transform of a block: pixel × frequency.
    waves: Vec<f32>,
    /// Channel of the result × stored channel, and what is added to each channel of the result.
    colours: [[f32; 3]; 3],
    offsets: [f32; 3],
}

/// The buffers of one [`Renderer`] in one thread.
#[derive(Debug, Default)]
pub struct Canvas {
    across: Axis<COLUMNS>,
    down: Axis<ROWS>,
    cells: Cells,
    /// One row of tiles before their colours are converted: tiles × stored channels.
    strip: Vec<[Row; ROWS]>,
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
            spreader: Spreader::new(layout, format, size.width as usize),
            grid: [layout.grid().height as usize, layout.grid().width as usize],
            size: [size.height as usize, size.width as usize],
            side,
            channels,
            waves: (0..side * side).map(wave).collect(),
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
        canvas.strip.resize(tiles * CHANNELS, Default::default());
        let (strip, Cells { rows, heights, .. }) = (&mut canvas.strip[..], &canvas.cells);
        let (rows, heights, weights) = (&rows[..], &heights[..], &canvas.down.weights[..]);
        for top in (0..height).step_by(ROWS) {
            let pieces = canvas.down.pieces(top / ROWS);
            for (place, sums) in strip.iter_mut().enumerate() {
                let [mut a, mut b, mut c, mut d] = [[0.0; COLUMNS]; ROWS];
                for piece in pieces {
                    let cell = piece.block * tiles * CHANNELS + place;
                    let rows = &rows[cell * side..][..heights[cell].into()];
                    for (Row(row), weights) in rows.iter().zip(&weights[piece.weights..]) {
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
                *sums = [Row(a), Row(b), Row(c), Row(d)];
            }
            // The result is too large for the cache, and consecutive stores reach memory fastest.
            let tiles = strip.as_chunks::<CHANNELS>().0;
            for made in 0..CHANNELS {
                let (offset, colours) = (self.offsets[made], colours[made]);
                let out = &mut out[(made * height + top) * width..][..ROWS.min(height - top) * width];
                for (row, out) in (0..ROWS).zip(out.chunks_exact_mut(width)) {
                    let (whole, rest) = out.as_chunks_mut::<COLUMNS>();
                    for (out, tile) in whole.iter_mut().zip(tiles) {
                        *out = mixed::<CHANNELS, FUSED>(tile, row, offset, colours);
                    }
                    if let Some(tile) = tiles.get(whole.len()) {
                        rest.copy_from_slice(
                            &mixed::<CHANNELS, FUSED>(tile, row, offset, colours)[..rest.len()],
                        );
                    }
                }
            }
        }
    }
}

/// One row of a tile in one channel of the result.
#[inline(always)]
fn mixed<const CHANNELS: usize, const FUSED: bool>(
    tile: &[[Row; ROWS]; CHANNELS],
    row: usize,
    offset: f32,
    weights: [f32; 3],
) -> [f32; COLUMNS] {
    let mut pixels = [offset; COLUMNS];
    for (stored, weight) in tile.iter().zip(weights) {
        pixels = plus::<FUSED>(pixels, weight, &stored[row].0);
    }
    pixels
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
    renderer.spreader.spread::<FUSED>(
        entries,
        view,
        &canvas.down.blocks,
        &canvas.across,
        &mut canvas.cells,
    );
    if channels == 3 {
        renderer.gather::<3, FUSED>(view, canvas, out);
    } else {
        renderer.gather::<1, FUSED>(view, canvas, out);
    }
}
