//! Turns the entries of an image into a normalised picture, with its augmentation, and without making any other picture first.
//!
//! All steps are linear, and rows and columns are independent. So the values are [spread](super::spread) along the rows, and then
//! each tile of the result sums the rows that are in use. One row of blocks is done at a time, so that it stays in the cache. As in a
//! build, floats are neither rounded nor clamped.

use super::axis::Axis;
use super::spread::{Blocks, COLUMNS, Cells, ROWS, Row, Spreader, add, plus};
use super::{Packing, View};
use crate::round::nearest;
use crate::staged::staged;
use crate::{CodecError, Layout, levels_of};
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::training::Normalisation;
use multiversion::multiversion;
use std::f64::consts::PI;

/// Leaves pixels in the range from 0 to 255.
const LEVELS: Normalisation = Normalisation {
    mean: [0.0; 3],
    std: [1.0 / 255.0; 3],
};

/// A number in a finished picture.
trait Sample: Copy {
    fn of(level: f32) -> Self;
}

impl Sample for f32 {
    #[inline(always)]
    fn of(level: f32) -> f32 {
        level
    }
}

impl Sample for u8 {
    #[inline(always)]
    fn of(level: f32) -> u8 {
        nearest(level).clamp(0, 255) as u8
    }
}

#[derive(Clone, Copy, Debug)]
struct Colours {
    /// Channel of the result × stored channel.
    weights: [[f32; 3]; 3],
    /// What is added to each channel of the result.
    offsets: [f32; 3],
}

impl Colours {
    fn new(normalisation: Normalisation, channels: usize) -> Colours {
        let by_channel = |values: [f64; 3]| {
            if channels == 3 {
                values
            } else {
                [values.iter().sum::<f64>() / 3.0; 3]
            }
        };
        let mean = by_channel(normalisation.mean);
        let std = by_channel(normalisation.std);
        let levels = [[1.0, 0.0, 0.0], [0.0, 1.0, 0.0], [0.0, 0.0, 1.0]].map(levels_of);
        Colours {
            weights: [0, 1, 2].map(|made| levels.map(|levels| (levels[made] / (255.0 * std[made])) as f32)),
            offsets: [0, 1, 2].map(|made| ((128.0 / 255.0 - mean[made]) / std[made]) as f32),
        }
    }
}

/// The inverse transform of a block to this many pixels: pixel × frequency.
fn waves(format: Format, pixels: u16) -> Vec<f32> {
    let wave = |pixel: u16, frequency: u16| {
        let scale = if frequency == 0 { 1.0 } else { 2.0 } / f64::from(format.block());
        ((PI * f64::from(frequency) * f64::from(2 * pixel + 1) / f64::from(2 * pixels)).cos() * scale.sqrt())
            as f32
    };
    (0..pixels)
        .flat_map(|pixel| (0..format.side()).map(move |frequency| wave(pixel, frequency)))
        .collect()
}

/// Makes pictures from images of one format.
#[derive(Clone, Debug)]
pub struct Renderer {
    packing: Packing,
    spreader: Spreader,
    /// Rows and columns of blocks, and of the result.
    grid: [usize; 2],
    size: [usize; 2],
    side: usize,
    channels: usize,
    waves: Vec<f32>,
    colours: Colours,
}

/// The buffers of a [`Renderer`] in one thread.
#[derive(Debug, Default)]
pub struct Canvas {
    across: Axis<COLUMNS>,
    down: Axis<ROWS>,
    blocks: Blocks,
    /// As many rows of blocks as a tile needs.
    cells: Vec<Cells>,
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
        Ok(Renderer {
            packing: Packing::new(layout, format.keep()),
            spreader: Spreader::new(layout, format, size.width as usize),
            grid: [layout.grid().height as usize, layout.grid().width as usize],
            size: [size.height as usize, size.width as usize],
            side,
            channels,
            waves: waves(format, format.side()),
            colours: Colours::new(normalisation, channels),
        })
    }

    /// For pictures with all the pixels of the layout, also if the keep is below the side of a block.
    pub(crate) fn of_full_size(layout: Layout, format: Format) -> Result<Renderer, CodecError> {
        Ok(Renderer {
            waves: waves(format, format.block()),
            ..Renderer::new(layout, format, layout.size(), LEVELS)?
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
        self.unpack(entries, self.zeros(canvas));
        self.finish(self.colours, view, canvas, out);
    }

    /// Like [`Renderer::render`], but writes 8-bit pixels, which are rounded and clamped instead of normalised.
    pub fn render_bytes(&self, entries: &[u32], view: &View, canvas: &mut Canvas, out: &mut [u8]) {
        self.unpack(entries, self.zeros(canvas));
        self.finish_bytes(view, canvas, out);
    }

    /// Where the values of the next image go, in storage order.
    pub(crate) fn zeros<'c>(&self, canvas: &'c mut Canvas) -> &'c mut [i16] {
        canvas.blocks.values.resize(self.packing.values() + COLUMNS, 0);
        &mut canvas.blocks.values[..self.packing.values()]
    }

    /// Writes the picture of the values that have replaced the [zeros](Renderer::zeros).
    pub(crate) fn finish_bytes(&self, view: &View, canvas: &mut Canvas, out: &mut [u8]) {
        self.finish(Colours::new(LEVELS, self.channels), view, canvas, out);
    }

    fn unpack(&self, entries: &[u32], values: &mut [i16]) {
        let shift = self.packing.position_bits();
        let load = |entry: u32, _| {
            (
                (entry & ((1 << shift) - 1)) as usize,
                (entry.cast_signed() >> shift) as i16,
            )
        };
        staged(entries, entries, load, |(position, value)| {
            values[position] = values[position].wrapping_add(value)
        });
    }

    fn finish<T: Sample>(&self, colours: Colours, view: &View, canvas: &mut Canvas, out: &mut [T]) {
        assert_eq!(out.len(), self.values());
        render(self, colours, view, canvas, out);
        let [rows, columns] = view
            .cutout
            .clone()
            .map(|range| range.start as usize..range.end as usize);
        for (plane, grey) in out
            .chunks_exact_mut(self.size[0] * self.size[1])
            .zip(colours.offsets.map(T::of))
        {
            rows.clone()
                .for_each(|row| plane[row * self.size[1]..][columns.clone()].fill(grey));
        }
    }

    /// Sums the cells for each tile, converts its colours and writes it.
    #[inline(always)]
    fn gather<T: Sample, const CHANNELS: usize, const FUSED: bool>(
        &self,
        Colours { weights, offsets }: Colours,
        view: &View,
        canvas: &mut Canvas,
        out: &mut [T],
    ) {
        let [height, width] = self.size;
        let gains = [
            view.contrast,
            view.contrast * view.chroma,
            view.contrast * view.chroma,
        ];
        let colours = weights.map(|row| [row[0] * gains[0], row[1] * gains[1], row[2] * gains[2]]);
        let tiles = width.div_ceil(COLUMNS);
        canvas.strip.resize(tiles * CHANNELS, Default::default());
        for top in (0..height).step_by(ROWS) {
            sum_tiles(&self.spreader, top / ROWS, canvas);
            // The result is too large for the cache, and consecutive stores reach memory fastest.
            let tiles = canvas.strip.as_chunks::<CHANNELS>().0;
            for made in 0..CHANNELS {
                let (offset, colours) = (offsets[made], colours[made]);
                let out = &mut out[(made * height + top) * width..][..ROWS.min(height - top) * width];
                for (row, out) in (0..ROWS).zip(out.chunks_exact_mut(width)) {
                    let (whole, rest) = out.as_chunks_mut::<COLUMNS>();
                    for (out, tile) in whole.iter_mut().zip(tiles) {
                        *out = mixed::<T, CHANNELS, FUSED>(tile, row, offset, colours);
                    }
                    if let Some(tile) = tiles.get(whole.len()) {
                        rest.copy_from_slice(
                            &mixed::<T, CHANNELS, FUSED>(tile, row, offset, colours)[..rest.len()],
                        );
                    }
                }
            }
        }
    }
}

/// One row of a tile in one channel of the result.
#[inline(always)]
fn mixed<T: Sample, const CHANNELS: usize, const FUSED: bool>(
    tile: &[[Row; ROWS]; CHANNELS],
    row: usize,
    offset: f32,
    weights: [f32; 3],
) -> [T; COLUMNS] {
    let mut pixels = [offset; COLUMNS];
    for (stored, weight) in tile.iter().zip(weights) {
        pixels = plus::<FUSED>(pixels, weight, &stored[row].0);
    }
    let mut samples = [T::of(0.0); COLUMNS];
    for (sample, pixel) in samples.iter_mut().zip(pixels) {
        *sample = T::of(pixel);
    }
    samples
}

/// Fills the strip with this row of tiles.
#[multiversion(targets("x86_64+avx512f+avx512vl+avx512bw+avx2+bmi2+fma", "x86_64+avx2+bmi2+fma"))]
fn sum_tiles(spreader: &Spreader, row: usize, canvas: &mut Canvas) {
    const FUSED: bool =
        multiversion::target::target_cfg_f!(any(target_feature = "fma", target_arch = "aarch64"));
    let Canvas {
        across,
        down,
        blocks,
        cells,
        strip,
    } = canvas;
    let pieces = down.pieces(row);
    if pieces.is_empty() {
        strip.fill(Default::default());
    }
    let held = cells.len();
    for (nth, piece) in pieces.iter().enumerate() {
        let cells = &mut cells[piece.block % held];
        if cells.of != Some(piece.block) {
            spreader.spread::<FUSED>(piece.block, across, blocks, cells);
        }
        let weights = &down.weights[piece.weights..];
        for ((out, bands), &height) in strip
            .iter_mut()
            .zip(cells.bands.chunks_exact(spreader.bands))
            .zip(&cells.heights)
        {
            let mut sums = if nth > 0 { *out } else { Default::default() };
            for (Row(row), &weights) in bands.as_flattened()[..height].iter().zip(weights) {
                add::<FUSED>(&mut sums, weights, row);
            }
            *out = sums;
        }
    }
}

#[multiversion(targets("x86_64+avx512f+avx512vl+avx512bw+avx2+bmi2+fma", "x86_64+avx2+bmi2+fma"))]
fn render<T: Sample>(renderer: &Renderer, colours: Colours, view: &View, canvas: &mut Canvas, out: &mut [T]) {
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
    let held = (0..size[0].div_ceil(ROWS))
        .map(|row| canvas.down.pieces(row).len())
        .fold(1, usize::max);
    canvas.cells.resize_with(held, Cells::default);
    canvas.cells.iter_mut().for_each(|cells| cells.of = None);
    renderer.spreader.begin(view, &mut canvas.blocks);
    if channels == 3 {
        renderer.gather::<T, 3, FUSED>(colours, view, canvas, out);
    } else {
        renderer.gather::<T, 1, FUSED>(colours, view, canvas, out);
    }
    renderer.spreader.end(&mut canvas.blocks);
}
