//! The first half of making a picture, for one row of blocks: each value adds one wave, already cropped, scaled and flipped, to the
//! row of its vertical frequency. A band is [`ROWS`] such rows, and its columns without any value are skipped.

use super::axis::Axis;
use crate::Layout;
use imgcalc_shared::format::Format;
use multiversion::multiversion;
use wide::{CmpEq, i8x16, i16x16};

/// Number of columns of a tile, and of values that are converted to floats at a time.
pub(super) const COLUMNS: usize = 16;
/// Number of rows of a tile, and of vertical frequencies in a band. Their sums fit in the vector registers.
pub(super) const ROWS: usize = 4;
/// Number of columns whose marks are looked at together, wherever they start in a byte.
const MARKED: usize = 56;

#[derive(Clone, Copy, Debug, Default)]
#[repr(align(64))]
pub(super) struct Row(pub(super) [f32; COLUMNS]);

#[derive(Clone, Debug)]
pub(super) struct Spreader {
    /// Of a plane, in values.
    height: usize,
    width: usize,
    side: usize,
    /// For each channel.
    pub(super) bands: usize,
    channels: usize,
    /// By channel, band and [`COLUMNS`] columns: as they are, and transposed. They are 0 beyond a block's rows and a plane's columns.
    steps: [Vec<[Row; ROWS]>; 2],
}

/// One band of a row of blocks.
#[derive(Debug, Default)]
pub(super) struct Band {
    /// By [`COLUMNS`] columns.
    floats: Vec<[Row; ROWS]>,
    /// A bit for each column that has a value, and then padding.
    marks: Vec<[u8; 2]>,
}

/// A cell is one channel of one tile's columns in one row of blocks. It has a row for each vertical frequency.
#[derive(Debug, Default)]
pub(super) struct Cells {
    /// The row of blocks that they hold.
    pub(super) of: Option<usize>,
    /// By tile, channel and band.
    pub(super) bands: Vec<[Row; ROWS]>,
    /// Number of bands of each cell, up to the last one in use.
    pub(super) heights: Vec<u8>,
}

/// The values of an image, and what an augmentation does to them.
#[derive(Clone, Copy)]
pub(super) struct Source<'a> {
    /// They are followed by [`COLUMNS`] more values.
    pub(super) planes: &'a [i16],
    pub(super) is_transposed: bool,
    /// What is added to the first coefficient of each block of the first channel.
    pub(super) constant: f32,
}

impl Spreader {
    pub(super) fn new(layout: Layout, format: Format) -> Spreader {
        let side = usize::from(format.side());
        let plane = layout.plane(format.keep());
        let width = plane.width as usize;
        let channels = usize::from(layout.channels());
        let bands = side.div_ceil(ROWS);
        let groups = width.div_ceil(COLUMNS);
        let steps = |is_transposed: bool| {
            let step = |channel: usize, i: usize, column: usize| {
                let cell = (i as u16, (column % side) as u16);
                let cell = if is_transposed { (cell.1, cell.0) } else { cell };
                if i < side && column < width {
                    format.quant().step(format.family(), channel, cell).factor.into()
                } else {
                    0.0
                }
            };
            let of_group = |nth: usize| {
                let band = nth / groups;
                std::array::from_fn(|row| {
                    Row(std::array::from_fn(|lane| {
                        step(
                            band / bands,
                            band % bands * ROWS + row,
                            nth % groups * COLUMNS + lane,
                        )
                    }))
                })
            };
            (0..channels * bands * groups).map(of_group).collect()
        };
        Spreader {
            height: plane.height as usize,
            width,
            side,
            bands,
            channels,
            steps: [false, true].map(steps),
        }
    }

    pub(super) fn values(&self) -> usize {
        self.channels * self.height * self.width
    }

    /// The mean of the first channel's first coefficients.
    pub(super) fn mean(&self, planes: &[i16]) -> f32 {
        let rows = planes[..self.height * self.width]
            .chunks_exact(self.width)
            .step_by(self.side);
        let sum: i64 = rows
            .flat_map(|row| row.iter().step_by(self.side))
            .copied()
            .map(i64::from)
            .sum();
        sum as f32 * self.steps[0][0][0].0[0] / (self.height / self.side * (self.width / self.side)) as f32
    }

    /// The planes must be square.
    pub(super) fn transpose(&self, planes: &mut [i16]) {
        for plane in planes
            .chunks_exact_mut(self.height * self.width)
            .take(self.channels)
        {
            for row in 0..self.height {
                (0..row).for_each(|column| plane.swap(row * self.width + column, column * self.width + row));
            }
        }
    }

    /// Fills `out` with one band of a channel, as far as these columns need. Returns whether it has any value.
    #[inline(always)]
    fn convert(
        &self,
        source: Source,
        [channel, row, band]: [usize; 3],
        columns: &std::ops::Range<usize>,
        out: &mut Band,
    ) -> bool {
        let groups = self.width.div_ceil(COLUMNS);
        let used = columns.start / COLUMNS..columns.end.div_ceil(COLUMNS);
        // A row beyond the block repeats its last one, and has no steps.
        let [first, second, third, fourth]: [&[[i16; COLUMNS]]; ROWS] = std::array::from_fn(|nth| {
            let start = (channel * self.height + row * self.side + (band * ROWS + nth).min(self.side - 1))
                * self.width;
            &source.planes[start..].as_chunks().0[used.clone()]
        });
        let steps = &self.steps[usize::from(source.is_transposed)][(channel * self.bands + band) * groups..]
            [used.clone()];
        let has_constant = channel + band == 0 && source.constant != 0.0;
        let rows = || {
            first
                .iter()
                .zip(second)
                .zip(third)
                .zip(fourth)
                .map(|(((first, second), third), fourth)| [first, second, third, fourth])
        };
        let mut any = 0;
        for (rows, marks) in rows().zip(&mut out.marks[used.clone()]) {
            let all = i16x16::from(*rows[0])
                | i16x16::from(*rows[1])
                | i16x16::from(*rows[2])
                | i16x16::from(*rows[3]);
            let bits = !(i8x16::from_i16x16_saturate(all).cmp_eq(i8x16::ZERO).move_mask() as u16);
            *marks = bits.to_le_bytes();
            any |= bits;
        }
        if any == 0 && !has_constant {
            return false;
        }
        for ((rows, steps), floats) in rows().zip(steps).zip(&mut out.floats[used]) {
            for nth in 0..ROWS {
                let mut row = steps[nth].0;
                for (float, &value) in row.iter_mut().zip(rows[nth]) {
                    *float *= f32::from(value);
                }
                floats[nth].0 = row;
            }
        }
        if has_constant {
            for column in columns.clone().step_by(self.side) {
                out.floats[column / COLUMNS][0].0[column % COLUMNS] += source.constant;
                out.marks.as_flattened_mut()[column / 8] |= 1 << (column % 8);
            }
        }
        true
    }
}

/// Replaces the cells with those of this row of blocks.
#[multiversion(targets(
    "x86_64+avx512f+avx512vl+avx512bw+avx2+bmi1+bmi2+fma",
    "x86_64+avx2+bmi1+bmi2+fma"
))]
pub(super) fn spread(
    spreader: &Spreader,
    source: Source,
    row: usize,
    across: &Axis<COLUMNS>,
    buffer: &mut Band,
    cells: &mut Cells,
) {
    const FUSED: bool =
        multiversion::target::target_cfg_f!(any(target_feature = "fma", target_arch = "aarch64"));
    let Spreader {
        side,
        bands,
        channels,
        width,
        ..
    } = *spreader;
    buffer.floats.resize(width.div_ceil(COLUMNS), Default::default());
    buffer.marks.resize(width.div_ceil(COLUMNS) + 4, [0; 2]);
    cells.of = Some(row);
    cells.heights.clear();
    cells.heights.resize(across.tiles.len() * channels, 0);
    cells
        .bands
        .resize(cells.heights.len() * bands, Default::default());
    let columns = side * across.blocks.start..side * across.blocks.end;
    for channel in 0..channels {
        // From the last band, so that a cell's height is known before its empty bands are met.
        let mut has_any = false;
        for band in (0..bands).rev() {
            has_any |= spreader.convert(source, [channel, row, band], &columns, buffer);
            if !has_any {
                continue;
            }
            let marks = buffer.marks.as_flattened();
            let floats = &buffer.floats[..];
            let outs = cells
                .bands
                .chunks_exact_mut(channels * bands)
                .zip(cells.heights.chunks_exact_mut(channels));
            for (tile, (out, heights)) in across.tiles.iter().zip(outs) {
                let first = side * tile.blocks.start;
                let waves = &across.weights[tile.weights..][..side * tile.blocks.len()];
                let mut sums = [Row::default(); ROWS];
                let mut is_used = false;
                for (nth, waves) in waves.chunks(MARKED).enumerate() {
                    let start = first + nth * MARKED;
                    let word = marks[start / 8..].first_chunk().expect("the marks are padded");
                    let mut bits = (u64::from_le_bytes(*word) >> (start % 8)) & ((1 << waves.len()) - 1);
                    is_used |= bits != 0;
                    while bits != 0 {
                        let at = bits.trailing_zeros() as usize;
                        bits &= bits.wrapping_sub(1);
                        let column = start.wrapping_add(at);
                        let values = &floats[column / COLUMNS];
                        let lane = column % COLUMNS;
                        add::<FUSED>(
                            &mut sums,
                            [
                                values[0].0[lane],
                                values[1].0[lane],
                                values[2].0[lane],
                                values[3].0[lane],
                            ],
                            &waves[at],
                        );
                    }
                }
                out[channel * bands + band] = sums;
                heights[channel] = heights[channel].max(u8::from(is_used) * (band as u8 + 1));
            }
        }
    }
}

/// Adds a multiple of the values to each of the sums.
#[inline(always)]
pub(super) fn add<const FUSED: bool>(sums: &mut [Row; ROWS], factors: [f32; ROWS], values: &[f32; COLUMNS]) {
    // In a loop, the sums would not stay in registers.
    sums[0].0 = plus::<FUSED, _>(sums[0].0, factors[0], values);
    sums[1].0 = plus::<FUSED, _>(sums[1].0, factors[1], values);
    sums[2].0 = plus::<FUSED, _>(sums[2].0, factors[2], values);
    sums[3].0 = plus::<FUSED, _>(sums[3].0, factors[3], values);
}

/// Without an instruction for it, a fused multiplication and addition would be a slow call.
#[inline(always)]
pub(super) fn plus<const FUSED: bool, const N: usize>(
    mut sums: [f32; N],
    factor: f32,
    values: &[f32; N],
) -> [f32; N] {
    for (sum, value) in sums.iter_mut().zip(values) {
        *sum = if FUSED {
            factor.mul_add(*value, *sum)
        } else {
            *sum + factor * value
        };
    }
    sums
}
