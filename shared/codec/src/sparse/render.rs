//! Turns the values of an image into a normalised picture, with its augmentation, and without making any other picture first.
//!
//! All steps are linear, and rows and columns are independent. So the values are [spread](super::spread) along the rows, and then
//! each tile of the result sums the rows that are in use. One row of blocks is done at a time, so that it stays in the cache. As in a
//! build, floats are neither rounded nor clamped.

use super::axis::{Axis, Shape, Tile};
use super::spread::{Band, COLUMNS, Cells, ROWS, Row, Source, Spreader, add, plus, spread};
use super::{Packing, View};
use crate::round::nearest;
use crate::staged::staged;
use crate::{CodecError, Layout, levels_of};
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::training::Normalisation;
use multiversion::multiversion;
use std::f64::consts::PI;
use std::sync::OnceLock;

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
    /// What each channel of the result is multiplied by, and what is then added.
    scales: [f32; 3],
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
        Colours {
            scales: std.map(|std| (1.0 / (255.0 * std)) as f32),
            offsets: [0, 1, 2].map(|made| ((128.0 / 255.0 - mean[made]) / std[made]) as f32),
        }
    }
}

/// The inverse transform of a block to this many pixels: pixel × frequency. Zeros fill the last band.
fn waves(format: Format, pixels: u16) -> Vec<f32> {
    let wave = |pixel: u16, frequency: u16| {
        let scale = if frequency == 0 { 1.0 } else { 2.0 } / f64::from(format.block());
        ((PI * f64::from(frequency) * f64::from(2 * pixel + 1) / f64::from(2 * pixels)).cos() * scale.sqrt())
            as f32
    };
    (0..pixels)
        .flat_map(|pixel| {
            (0..format.side().next_multiple_of(ROWS as u16)).map(move |frequency| {
                if frequency < format.side() {
                    wave(pixel, frequency)
                } else {
                    0.0
                }
            })
        })
        .collect()
}

/// Makes pictures from images of one format.
#[derive(Clone, Debug)]
pub struct Renderer {
    packing: Packing,
    /// See [`Packing::places`].
    places: OnceLock<Vec<u32>>,
    spreader: Spreader,
    /// Rows and columns of blocks, and of the result.
    grid: [usize; 2],
    size: [usize; 2],
    side: usize,
    channels: usize,
    /// The value of a constant that adds 1 to every pixel.
    unit: f32,
    waves: Vec<f32>,
    colours: Colours,
}

/// The buffers of a [`Renderer`] in one thread.
#[derive(Debug, Default)]
pub struct Canvas {
    across: Axis<COLUMNS>,
    down: Axis<ROWS>,
    /// Those of the image, and padding.
    planes: Vec<i16>,
    band: Band,
    /// As many rows of blocks as a tile needs.
    cells: Vec<Cells>,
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
            places: OnceLock::new(),
            spreader: Spreader::new(layout, format),
            grid: [layout.grid().height as usize, layout.grid().width as usize],
            size: [size.height as usize, size.width as usize],
            side,
            channels,
            unit: format.block().into(),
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

    /// Zeros for the planes of the next image.
    pub fn planes<'c>(&self, canvas: &'c mut Canvas) -> &'c mut [i16] {
        canvas.planes.clear();
        canvas.planes.resize(self.spreader.values() + COLUMNS, 0);
        &mut canvas.planes[..self.spreader.values()]
    }

    /// Adds entries to the planes of their image.
    ///
    /// # Panics
    /// If they are not those of such an image.
    pub fn unpack(&self, entries: &[u32], planes: &mut [i16]) {
        let shift = self.packing.position_bits();
        let places = self.places.get_or_init(|| self.packing.places());
        let load = |entry: u32, _| {
            (
                places[(entry & ((1 << shift) - 1)) as usize] as usize,
                (entry.cast_signed() >> shift) as i16,
            )
        };
        staged(entries, entries, load, |(place, value)| {
            planes[place] = planes[place].wrapping_add(value)
        });
    }

    /// Writes the picture of the [planes](Renderer::planes), as channels × rows × columns.
    ///
    /// # Panics
    /// If `out` does not have [`Renderer::values`] values.
    pub fn render(&self, view: &View, canvas: &mut Canvas, out: &mut [f32]) {
        self.finish(self.colours, view, canvas, out);
    }

    /// Like [`Renderer::render`], but writes 8-bit pixels, which are rounded and clamped instead of normalised.
    pub fn render_bytes(&self, view: &View, canvas: &mut Canvas, out: &mut [u8]) {
        self.finish(Colours::new(LEVELS, self.channels), view, canvas, out);
    }

    fn finish<T: Sample>(&self, colours: Colours, view: &View, canvas: &mut Canvas, out: &mut [T]) {
        assert_eq!(out.len(), self.values());
        if view.is_transposed {
            self.spreader.transpose(&mut canvas.planes);
        }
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
}

/// What turns the sums of Y, Cb and Cr into the channels of the result.
#[derive(Clone, Copy)]
struct Mixture {
    /// Of Cr in red, of Cb and Cr in green, and of Cb in blue.
    chroma: [f32; 4],
    colours: Colours,
}

/// The rows of blocks that one row of tiles sums.
#[derive(Clone, Copy)]
struct Summed<'a> {
    cells: &'a [Cells],
    /// The place of each among those, and the weights of its bands.
    parts: &'a [(usize, &'a [[[f32; ROWS]; ROWS]])],
}

#[inline(always)]
fn sum_cell<const FUSED: bool>(summed: Summed, cell: usize) -> [Row; ROWS] {
    let mut sums = [Row::default(); ROWS];
    for (place, weights) in summed.parts {
        let cells = &summed.cells[*place];
        let bands = &cells.bands[cell.wrapping_mul(weights.len())..];
        for (rows, weights) in bands.iter().zip(*weights).take(cells.heights[cell].into()) {
            add::<FUSED>(&mut sums, weights[0], &rows[0].0);
            add::<FUSED>(&mut sums, weights[1], &rows[1].0);
            add::<FUSED>(&mut sums, weights[2], &rows[2].0);
            add::<FUSED>(&mut sums, weights[3], &rows[3].0);
        }
    }
    sums
}

#[inline(always)]
fn put<T: Sample, const FUSED: bool>(
    strip: &mut [T],
    at: usize,
    levels: &[f32; COLUMNS],
    colours: &Colours,
    channel: usize,
) {
    let pixels = plus::<FUSED, _>(
        [colours.offsets[channel]; COLUMNS],
        colours.scales[channel],
        levels,
    );
    let mut samples = [T::of(0.0); COLUMNS];
    for (sample, pixel) in samples.iter_mut().zip(pixels) {
        *sample = T::of(pixel);
    }
    strip[at..at.wrapping_add(COLUMNS)].copy_from_slice(&samples);
}

/// Writes one row of tiles. Each channel has [`ROWS`] rows; those that a grey picture lacks are empty.
#[multiversion(targets(
    "x86_64+avx512f+avx512vl+avx512bw+avx2+bmi1+bmi2+fma",
    "x86_64+avx2+bmi1+bmi2+fma"
))]
fn sum_tiles<T: Sample>(summed: Summed, mixture: &Mixture, tiles: &[Tile], strips: [&mut [T]; 3]) {
    const FUSED: bool =
        multiversion::target::target_cfg_f!(any(target_feature = "fma", target_arch = "aarch64"));
    let Mixture { chroma, colours } = mixture;
    let [red, green, blue] = strips;
    let width = red.len() / ROWS;
    if green.is_empty() {
        for (nth, tile) in tiles.iter().enumerate() {
            for (row, Row(luma)) in sum_cell::<FUSED>(summed, nth).iter().enumerate() {
                put::<T, FUSED>(red, row * width + tile.start, luma, colours, 0);
            }
        }
        return;
    }
    let green = &mut green[..red.len()];
    let blue = &mut blue[..red.len()];
    for (nth, tile) in tiles.iter().enumerate() {
        let luma = sum_cell::<FUSED>(summed, 3 * nth);
        let cb = sum_cell::<FUSED>(summed, 3 * nth + 1);
        let cr = sum_cell::<FUSED>(summed, 3 * nth + 2);
        // In a loop, the sums would not stay in registers.
        macro_rules! mix {
            ($($row:literal)*) => {$(
                let at = $row * width + tile.start;
                let with_cb = plus::<FUSED, _>(luma[$row].0, chroma[1], &cb[$row].0);
                put::<T, FUSED>(red, at, &plus::<FUSED, _>(luma[$row].0, chroma[0], &cr[$row].0), colours, 0);
                put::<T, FUSED>(green, at, &plus::<FUSED, _>(with_cb, chroma[2], &cr[$row].0), colours, 1);
                put::<T, FUSED>(blue, at, &plus::<FUSED, _>(luma[$row].0, chroma[3], &cb[$row].0), colours, 2);
            )*};
        }
        mix!(0 1 2 3);
    }
}

#[multiversion(targets(
    "x86_64+avx512f+avx512vl+avx512bw+avx2+bmi1+bmi2+fma",
    "x86_64+avx2+bmi1+bmi2+fma"
))]
fn make_axes(renderer: &Renderer, view: &View, down: &mut Axis<ROWS>, across: &mut Axis<COLUMNS>) {
    const FUSED: bool =
        multiversion::target::target_cfg_f!(any(target_feature = "fma", target_arch = "aarch64"));
    let Renderer { grid, size, side, .. } = *renderer;
    let shape = |axis: usize, stride: usize| Shape {
        blocks: grid[axis],
        pixels: size[axis],
        side,
        stride,
    };
    down.make::<FUSED>(
        view.spans[0],
        shape(0, side.next_multiple_of(ROWS)),
        &renderer.waves,
    );
    across.make::<FUSED>(view.spans[1], shape(1, side), &renderer.waves);
}

fn render<T: Sample>(
    renderer: &Renderer,
    mut colours: Colours,
    view: &View,
    canvas: &mut Canvas,
    out: &mut [T],
) {
    let Canvas {
        across,
        down,
        planes,
        band,
        cells,
    } = canvas;
    let spreader = &renderer.spreader;
    let [height, width] = renderer.size;
    make_axes(renderer, view, down, across);
    let held = down
        .tiles
        .iter()
        .map(|tile| tile.blocks.len())
        .fold(1, usize::max);
    cells.resize_with(held, Cells::default);
    cells.iter_mut().for_each(|cells| cells.of = None);
    // The contrast multiplies everything later. A constant in every block gives back the mean, and adds the brightness.
    let lost = if view.contrast == 1.0 {
        0.0
    } else {
        (1.0 - view.contrast) * spreader.mean(planes)
    };
    let source = Source {
        planes,
        is_transposed: view.is_transposed,
        constant: (lost + view.brightness * renderer.unit) / view.contrast,
    };
    colours.scales = colours.scales.map(|scale| scale * view.contrast);
    let [of_cb, of_cr] = [[0.0, 1.0, 0.0], [0.0, 0.0, 1.0]].map(levels_of);
    let mixture = Mixture {
        chroma: [of_cr[0], of_cb[1], of_cr[1], of_cb[2]].map(|share| share as f32 * view.chroma),
        colours,
    };
    let mut summed = Vec::new();
    for tile in &down.tiles {
        for block in tile.blocks.clone() {
            if cells[block % held].of != Some(block) {
                spread(spreader, source, block, across, band, &mut cells[block % held]);
            }
        }
        let weights = down.weights[tile.weights..]
            .as_chunks::<ROWS>()
            .0
            .chunks(spreader.bands);
        summed.clear();
        summed.extend(tile.blocks.clone().map(|block| block % held).zip(weights));
        let summed = Summed {
            cells,
            parts: &summed,
        };
        let planes = out.chunks_exact_mut(height * width);
        if height >= ROWS && width >= COLUMNS {
            let mut strips = planes.map(|plane| &mut plane[tile.start * width..][..ROWS * width]);
            sum_tiles(
                summed,
                &mixture,
                &across.tiles,
                [(); 3].map(|()| strips.next().unwrap_or_default()),
            );
            continue;
        }
        // The picture is smaller than a tile.
        let room = width.max(COLUMNS);
        let mut made = vec![T::of(0.0); renderer.channels * ROWS * room];
        let mut strips = made.chunks_exact_mut(ROWS * room);
        sum_tiles(
            summed,
            &mixture,
            &across.tiles,
            [(); 3].map(|()| strips.next().unwrap_or_default()),
        );
        for (plane, strip) in planes.zip(made.chunks_exact(ROWS * room)) {
            for (out, row) in plane[tile.start * width..]
                .chunks_exact_mut(width)
                .zip(strip.chunks_exact(room))
            {
                out.copy_from_slice(&row[..width]);
            }
        }
    }
}
