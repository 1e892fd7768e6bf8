//! The first half of making a picture: each entry adds one wave, already cropped, scaled and flipped, to the row of its vertical
//! frequency. Nothing here branches on an entry, because the processor could not predict it.

use super::axis::Axis;
use super::{Packing, View};
use crate::Layout;
use imgcalc_shared::format::Format;
use std::ops::Range;

/// Number of columns of a tile.
pub(super) const COLUMNS: usize = 16;

#[derive(Clone, Copy, Debug, Default)]
#[repr(align(64))]
pub(super) struct Row(pub(super) [f32; COLUMNS]);

#[derive(Debug)]
pub(super) struct Spreader {
    shift: u32,
    /// Rows and columns of blocks.
    grid: [usize; 2],
    tiles: usize,
    side: usize,
    channels: usize,
    /// The value of a constant that adds 1 to every pixel.
    unit: f32,
    /// In storage order: as they are, and transposed.
    coefficients: [Vec<Coefficient>; 2],
}

#[derive(Clone, Copy, Debug)]
struct Coefficient {
    /// What it adds to [`Wave::row`] and [`Wave::weights`].
    row: u32,
    j: u32,
    step: f32,
    channel: u16,
    /// i + 1.
    height: u16,
}

#[derive(Clone, Copy, Debug, Default)]
struct Block {
    /// What it adds to [`Wave::row`] and [`Wave::weights`].
    row: u32,
    weights: u32,
    /// Number of tiles that it reaches; 0 outside the crop.
    tiles: u16,
    /// For each channel, the largest [`Coefficient::height`] in use.
    heights: [u16; 3],
}

#[derive(Clone, Copy, Debug, Default)]
struct Wave {
    /// Its row among those of the cells, and its weights, both for the first tile that it reaches.
    row: u32,
    weights: u32,
    value: f32,
}

/// A cell is one channel of one tile's columns in one row of blocks. It has a row for each vertical frequency.
#[derive(Debug, Default)]
pub(super) struct Cells {
    pub(super) rows: Vec<Row>,
    /// Number of rows of each cell, up to the last one in use. The others are zero.
    pub(super) heights: Vec<u16>,
    blocks: Vec<Block>,
    waves: Vec<Wave>,
    /// Tile among those that a block reaches × column of blocks × j.
    weights: Vec<Row>,
}

impl Spreader {
    pub(super) fn new(layout: Layout, format: Format, width: usize) -> Spreader {
        let (packing, side) = (Packing::new(layout, format.keep()), format.side());
        let coefficients = |is_transposed: bool| {
            let coefficient = |[channel, i, j]: [u16; 3]| {
                let step = format
                    .quant()
                    .step(format.family(), channel.into(), (i, j))
                    .factor
                    .into();
                let (i, j) = if is_transposed { (j, i) } else { (i, j) };
                Coefficient {
                    row: u32::from(channel) * u32::from(side) + u32::from(i),
                    j: j.into(),
                    step,
                    channel,
                    height: i + 1,
                }
            };
            packing.coefficients().into_iter().map(coefficient).collect()
        };
        Spreader {
            shift: packing.position_bits(),
            grid: [layout.grid().height as usize, layout.grid().width as usize],
            tiles: width.div_ceil(COLUMNS),
            side: side.into(),
            channels: layout.channels().into(),
            unit: format.block().into(),
            coefficients: [false, true].map(coefficients),
        }
    }

    /// Replaces the cells with the waves of the entries in these rows of blocks.
    #[inline(always)]
    pub(super) fn spread<const FUSED: bool>(
        &self,
        entries: &[u32],
        view: &View,
        rows: &Range<usize>,
        across: &Axis<COLUMNS>,
        cells: &mut Cells,
    ) {
        let reach = self.prepare(view, rows, across, cells);
        let count = self.list(entries, view, cells);
        let (tile_rows, tile_weights) = (self.channels * self.side, self.grid[1] * self.side);
        // Waves that reach fewer tiles add zeros to the others.
        for tile in 0..reach {
            let (rows, weights) = (
                &mut cells.rows[tile * tile_rows..],
                &cells.weights[tile * tile_weights..],
            );
            for wave in &cells.waves[..count] {
                let sums = &mut rows[wave.row as usize].0;
                *sums = plus::<FUSED>(*sums, wave.value, &weights[wave.weights as usize].0);
            }
        }
        for block in &cells.blocks {
            let first = (block.row / self.side as u32) as usize;
            for tile in 0..usize::from(block.tiles) {
                let heights = &mut cells.heights[first + tile * self.channels..][..self.channels];
                heights
                    .iter_mut()
                    .zip(block.heights)
                    .for_each(|(height, own)| *height = own.max(*height));
            }
        }
    }

    /// Empties the cells, and places the blocks. Returns the largest number of tiles that a block reaches.
    #[inline(always)]
    fn prepare(&self, view: &View, rows: &Range<usize>, across: &Axis<COLUMNS>, cells: &mut Cells) -> usize {
        let (side, [down, columns]) = (self.side, self.grid);
        for (rows, height) in cells.rows.chunks_exact_mut(side).zip(&mut cells.heights) {
            rows[..std::mem::take(height).into()].fill(Row::default());
        }
        cells.heights.resize((down + 1) * self.tiles * self.channels, 0);
        cells.rows.resize(cells.heights.len() * side, Row::default());
        cells.blocks.clear();
        cells.blocks.resize(down * columns, Block::default());
        cells.weights.clear();
        for column in across.blocks.clone() {
            let pieces = across.pieces(column);
            let (Some(first), Some(last)) = (pieces.first(), pieces.last()) else {
                continue;
            };
            let tiles = last.tile - first.tile + 1;
            cells
                .weights
                .resize(cells.weights.len().max(tiles * columns * side), Row::default());
            for piece in pieces {
                let own = &mut cells.weights[((piece.tile - first.tile) * columns + column) * side..][..side];
                own.iter_mut()
                    .zip(&across.weights[piece.weights..])
                    .for_each(|(own, weights)| own.0 = *weights);
            }
            for row in rows.clone() {
                cells.blocks[if view.is_transposed {
                    column * columns + row
                } else {
                    row * columns + column
                }] = Block {
                    row: ((row * self.tiles + first.tile) * self.channels * side) as u32,
                    weights: (column * side) as u32,
                    tiles: tiles as u16,
                    heights: [0; 3],
                };
            }
        }
        cells.weights.len() / (columns * side)
    }

    /// Lists the waves inside the crop, and returns their number.
    #[inline(always)]
    fn list(&self, entries: &[u32], view: &View, cells: &mut Cells) -> usize {
        let (blocks, coefficients) = (
            &mut cells.blocks[..],
            &self.coefficients[usize::from(view.is_transposed)][..],
        );
        let (shift, length) = (self.shift, blocks.len());
        cells
            .waves
            .resize(cells.waves.len().max(entries.len() + length), Wave::default());
        let (waves, mut count) = (&mut cells.waves[..], 0);
        let mut add = |coefficient: &Coefficient, block: usize, value: f32| {
            let block = &mut blocks[block];
            waves[count] = Wave {
                row: block.row + coefficient.row,
                weights: block.weights + coefficient.j,
                value,
            };
            count += usize::from(block.tiles > 0);
            let height = &mut block.heights[usize::from(coefficient.channel)];
            *height = coefficient.height.max(*height);
        };
        // This divides all numbers of 26 bits exactly, and the product fits in 64 bits.
        let bits = 26 + length.next_power_of_two().ilog2();
        let (mask, inverse) = ((1 << shift) - 1, (1_u64 << bits).div_ceil(length as u64));
        for &entry in entries {
            let position = (entry & mask) as usize;
            let number = ((position as u64 * inverse) >> bits) as usize;
            let coefficient = &coefficients[number];
            add(
                coefficient,
                position - number * length,
                (entry.cast_signed() >> shift) as f32 * coefficient.step,
            );
        }
        if view.contrast != 1.0 || view.brightness != 0.0 {
            // The contrast multiplies everything later. A constant in every block gives back the mean, and adds the brightness.
            let constants = entries.iter().filter(|&entry| ((entry & mask) as usize) < length);
            let sum: i64 = constants
                .map(|entry| i64::from(entry.cast_signed() >> shift))
                .sum();
            let mean = sum as f32 * coefficients[0].step / length as f32;
            let constant = ((1.0 - view.contrast) * mean + view.brightness * self.unit) / view.contrast;
            (0..length).for_each(|block| add(&coefficients[0], block, constant));
        }
        count
    }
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
