//! The first half of making a picture, for one row of blocks: each value adds one wave, already cropped, scaled and flipped, to the
//! row of its vertical frequency. The zeros beyond a block's last values are skipped.

use super::axis::Axis;
use super::{Packing, View};
use crate::Layout;
use imgcalc_shared::format::Format;
use multiversion::multiversion;
use wide::{CmpEq, i16x16};

/// Number of columns of a tile, and of blocks that are converted to floats at a time.
pub(super) const COLUMNS: usize = 16;
/// Number of rows of a tile, and of vertical frequencies in a band. Their sums fit in the vector registers.
pub(super) const ROWS: usize = 4;

#[derive(Clone, Copy, Debug, Default)]
#[repr(align(64))]
pub(super) struct Row(pub(super) [f32; COLUMNS]);

#[derive(Clone, Debug)]
pub(super) struct Spreader {
    blocks: usize,
    /// Number of blocks and of tiles in a row.
    width: usize,
    tiles: usize,
    side: usize,
    /// For each channel.
    pub(super) bands: usize,
    channels: usize,
    /// The value of a constant that adds 1 to every pixel.
    unit: f32,
    /// In storage order: as they are, and transposed.
    coefficients: [Vec<Coefficient>; 2],
}

#[derive(Clone, Copy, Debug)]
struct Coefficient {
    /// Where its values start, and its places in [`Blocks::floats`] and [`Blocks::extents`].
    start: u32,
    place: u32,
    band: u32,
    step: f32,
    /// i + 1 and j + 1.
    extent: [i16; 2],
}

/// The values of an image, and [`COLUMNS`] consecutive blocks of it as floats.
#[derive(Debug, Default)]
pub(super) struct Blocks {
    /// In storage order, with padding. All are zero between two images, and so are the floats.
    pub(super) values: Vec<i16>,
    /// The coefficients that are not zero in every block.
    used: Vec<Coefficient>,
    /// What is added to the first coefficient.
    constant: f32,
    first: Option<usize>,
    /// Channel × band × j.
    floats: Vec<[Row; ROWS]>,
    /// Channel × band: for each block, the largest [`Coefficient::extent`] in use.
    extents: Vec<[[i16; COLUMNS]; 2]>,
}

/// A cell is one channel of one tile's columns in one row of blocks. It has a row for each vertical frequency.
#[derive(Debug, Default)]
pub(super) struct Cells {
    /// The row of blocks that they hold.
    pub(super) of: Option<usize>,
    pub(super) bands: Vec<[Row; ROWS]>,
    /// Number of rows of each cell, up to the last one in use.
    pub(super) heights: Vec<usize>,
}

impl Spreader {
    pub(super) fn new(layout: Layout, format: Format, width: usize) -> Spreader {
        let side = usize::from(format.side());
        let bands = side.div_ceil(ROWS);
        let cells = Packing::new(layout, format.keep()).coefficients();
        let coefficients = |is_transposed: bool| {
            let coefficient = |(nth, &[channel, i, j]): (usize, &[u16; 3])| {
                let step = format
                    .quant()
                    .step(format.family(), channel.into(), (i, j))
                    .factor
                    .into();
                let [i, j] = if is_transposed { [j, i] } else { [i, j] }.map(usize::from);
                let band = usize::from(channel) * bands + i / ROWS;
                Coefficient {
                    start: (nth * layout.blocks()) as u32,
                    place: ((band * side + j) * ROWS + i % ROWS) as u32,
                    band: band as u32,
                    step,
                    extent: [i as i16 + 1, j as i16 + 1],
                }
            };
            cells.iter().enumerate().map(coefficient).collect()
        };
        Spreader {
            blocks: layout.blocks(),
            width: layout.grid().width as usize,
            tiles: width.div_ceil(COLUMNS),
            side,
            bands,
            channels: layout.channels().into(),
            unit: format.block().into(),
            coefficients: [false, true].map(coefficients),
        }
    }

    /// Call it once the values are there.
    #[inline(always)]
    pub(super) fn begin(&self, view: &View, blocks: &mut Blocks) {
        let coefficients = &self.coefficients[usize::from(view.is_transposed)];
        blocks.first = None;
        blocks
            .extents
            .resize(self.channels * self.bands, Default::default());
        blocks
            .floats
            .resize(blocks.extents.len() * self.side, Default::default());
        for (coefficient, plane) in coefficients
            .iter()
            .zip(blocks.values.chunks_exact_mut(self.blocks))
        {
            if coefficient.start > 0 && plane.iter().fold(0, |all, value| all | value) == 0 {
                continue;
            }
            blocks.used.push(*coefficient);
            if view.is_transposed {
                for row in 0..self.width {
                    (0..row)
                        .for_each(|column| plane.swap(row * self.width + column, column * self.width + row));
                }
            }
        }
        // The contrast multiplies everything later. A constant in every block gives back the mean, and adds the brightness.
        let sum: i64 = blocks.values[..self.blocks].iter().copied().map(i64::from).sum();
        let mean = sum as f32 * coefficients[0].step / self.blocks as f32;
        blocks.constant = ((1.0 - view.contrast) * mean + view.brightness * self.unit) / view.contrast;
    }

    /// Leaves zeros for the next image.
    #[inline(always)]
    pub(super) fn end(&self, blocks: &mut Blocks) {
        for coefficient in blocks.used.drain(..) {
            blocks.values[coefficient.start as usize..][..self.blocks].fill(0);
            blocks.floats.as_flattened_mut()[coefficient.place as usize] = Row::default();
        }
    }

    /// Replaces the cells with those of this row of blocks.
    #[inline(always)]
    pub(super) fn spread<const FUSED: bool>(
        &self,
        row: usize,
        across: &Axis<COLUMNS>,
        blocks: &mut Blocks,
        cells: &mut Cells,
    ) {
        let Spreader {
            side,
            bands,
            channels,
            ..
        } = *self;
        cells.of = Some(row);
        cells.heights.clear();
        cells.heights.resize(self.tiles * channels, 0);
        cells
            .bands
            .resize(cells.heights.len() * bands, Default::default());
        for column in across.blocks.clone() {
            let lane = blocks.lane(row * self.width + column, bands) % COLUMNS;
            for channel in 0..channels {
                let extents = &blocks.extents[channel * bands..][..bands];
                let floats = &blocks.floats[channel * bands * side..];
                let height = extents[0][0][lane] as usize;
                for piece in across.pieces(column) {
                    let cell = piece.tile * channels + channel;
                    let before = cells.heights[cell];
                    cells.heights[cell] = before.max(height);
                    let waves = &across.weights[piece.weights..][..side];
                    for (band, (out, extents)) in cells.bands[cell * bands..][..height.div_ceil(ROWS)]
                        .iter_mut()
                        .zip(extents)
                        .enumerate()
                    {
                        let mut sums = if band * ROWS < before {
                            *out
                        } else {
                            Default::default()
                        };
                        for (values, wave) in floats[band * side..][..extents[1][lane] as usize]
                            .iter()
                            .zip(waves)
                        {
                            add::<FUSED>(
                                &mut sums,
                                [
                                    values[0].0[lane],
                                    values[1].0[lane],
                                    values[2].0[lane],
                                    values[3].0[lane],
                                ],
                                wave,
                            );
                        }
                        *out = sums;
                    }
                }
            }
        }
    }
}

impl Blocks {
    /// The lane of a block among the floats, which are made first if they do not have it.
    #[inline(always)]
    fn lane(&mut self, block: usize, bands: usize) -> usize {
        if let Some(lane @ 0..COLUMNS) = self.first.and_then(|first| block.checked_sub(first)) {
            return lane;
        }
        self.first = Some(block);
        self.extents.fill(Default::default());
        self.extents[0] = [[1; COLUMNS]; 2];
        convert(
            &self.values[block..],
            &self.used,
            self.floats.as_flattened_mut(),
            &mut self.extents,
        );
        self.floats[0][0]
            .0
            .iter_mut()
            .for_each(|mean| *mean += self.constant);
        // The first band of a channel gets the height of all.
        for extents in self.extents.chunks_exact_mut(bands) {
            extents[0][0] = extents
                .iter()
                .fold(i16x16::ZERO, |most, own| most.max(own[0].into()))
                .to_array();
        }
        0
    }
}

#[multiversion(targets("x86_64+avx2"))]
fn convert(values: &[i16], used: &[Coefficient], floats: &mut [Row], extents: &mut [[[i16; COLUMNS]; 2]]) {
    for &Coefficient {
        start,
        place,
        band,
        step,
        extent,
    } in used
    {
        let values = *values[start as usize..]
            .first_chunk::<COLUMNS>()
            .expect("the values are padded");
        let are_zero = i16x16::from(values).cmp_eq(i16x16::ZERO);
        for (most, own) in extents[band as usize].iter_mut().zip(extent) {
            *most = i16x16::from(*most).max(are_zero | i16x16::splat(own)).to_array();
        }
        for (float, value) in floats[place as usize].0.iter_mut().zip(values) {
            *float = f32::from(value) * step;
        }
    }
}

/// Adds a multiple of the values to each of the sums.
#[inline(always)]
pub(super) fn add<const FUSED: bool>(sums: &mut [Row; ROWS], factors: [f32; ROWS], values: &[f32; COLUMNS]) {
    // In a loop, the sums would not stay in registers.
    sums[0].0 = plus::<FUSED>(sums[0].0, factors[0], values);
    sums[1].0 = plus::<FUSED>(sums[1].0, factors[1], values);
    sums[2].0 = plus::<FUSED>(sums[2].0, factors[2], values);
    sums[3].0 = plus::<FUSED>(sums[3].0, factors[3], values);
}

/// Without an instruction for it, a fused multiplication and addition would be a slow call.
#[inline(always)]
pub(super) fn plus<const FUSED: bool>(
    mut sums: [f32; COLUMNS],
    factor: f32,
    values: &[f32; COLUMNS],
) -> [f32; COLUMNS] {
    for (sum, value) in sums.iter_mut().zip(values) {
        *sum = if FUSED {
            factor.mul_add(*value, *sum)
        } else {
            *sum + factor * value
        };
    }
    sums
}
