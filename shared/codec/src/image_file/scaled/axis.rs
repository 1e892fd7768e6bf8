//! The matrix that takes a JPEG file's frequencies along one axis to ours, and the product of a channel with two of them.

use imgcalc_shared::fit::Filter;
use imgcalc_shared::format::Size;
use multiversion::multiversion;
use std::cell::RefCell;
use std::f64::consts::PI;
use std::ops::Range;
use std::rc::Rc;
use std::sync::LazyLock;

use super::Wanted;
use crate::image_file::jpeg::Spectrum;
use crate::resample::{picked, weights};
use crate::round_coefficient;

/// Each of our frequencies uses the fewest of the file's that hold this share of its weights' energy. Packages depend on this number.
const ENERGY_SHARE: f32 = 0.95;
/// Smaller weights are rounding errors.
const WEIGHT_MIN: f32 = 1e-6;
/// Each thread keeps so many matrices. An image needs up to four for each step.
const KEPT_AXES: usize = 128;
const LANES: usize = Spectrum::LANES;

/// For each sample of a JPEG block, the level of each of its eight waves.
static WAVES: LazyLock<[[f32; 8]; 8]> = LazyLock::new(|| {
    std::array::from_fn(|sample| std::array::from_fn(|frequency| wave(8, frequency, sample)))
});

/// What happens along one axis of the upright image. All fields count pixels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Mapping {
    from: u32,
    scaled: u32,
    /// `length` pixels of the scaled image, from `source` on, are copied to `target` among `result` pixels.
    source: u32,
    length: u32,
    target: u32,
    result: u32,
    /// So many of those are picked, and cut into blocks.
    picked: u32,
    block: u16,
    keep: u16,
    filter: Filter,
}

/// Its rows are the kept frequencies of our first block, then those of the second, and so on.
pub(super) struct Axis {
    rows: Vec<Row>,
    taps: Vec<Tap>,
    /// The number of frequencies that it reads of each of the file's blocks.
    pub(super) needed: usize,
    has_border: bool,
}

struct Row {
    taps: Range<usize>,
    /// Its value for a level of 1 everywhere, and for that level only within the image.
    of_all: f32,
    of_image: f32,
}

struct Tap {
    block: u16,
    frequency: u16,
    weight: f32,
}

/// The weights of all eight frequencies in some neighbouring blocks of the file.
struct Weights {
    first: usize,
    blocks: Vec<[f32; 8]>,
}

/// One channel of the result.
pub(super) struct Product<T = f32> {
    values: Vec<T>,
    /// How far apart the rows and the columns of the upright result are.
    strides: [usize; 2],
}

impl Mapping {
    /// Down and across.
    pub(super) fn of(from: Size, wanted: Wanted) -> [Mapping; 2] {
        let resize = wanted.resize;
        let steps = resize.frame.steps(from, resize.via.unwrap_or(wanted.size));
        let source = steps.copied.source;
        let target = steps.copied.target;
        let along = |side: fn(Size) -> u32, source_start: u32, target_start: u32| Mapping {
            from: side(from),
            scaled: side(steps.scaled),
            source: source_start,
            length: side(source.size),
            target: target_start,
            result: side(steps.result),
            picked: side(if wanted.block == 1 {
                steps.result
            } else {
                wanted.size
            }),
            block: wanted.block,
            keep: wanted.keep,
            filter: match resize.filter {
                // These skip pixels, so their result depends on the highest frequencies.
                Filter::Nearest | Filter::OpenCv | Filter::Bilinear | Filter::TorchBilinear => {
                    Filter::Bilinear
                }
                Filter::Bicubic | Filter::TorchBicubic => Filter::Bicubic,
                Filter::Lanczos => Filter::Lanczos,
            },
        };
        [
            along(|size| size.height, source.top, target.top),
            along(|size| size.width, source.left, target.left),
        ]
    }

    /// Those of a pixel of the result; `None` in the border.
    fn weights(self, pixel: u32, sample_side: u32, is_flipped: bool) -> Option<Weights> {
        let copied = pixel.checked_sub(self.target).filter(|&own| own < self.length)?;
        let step = f64::from(self.from) / f64::from(self.scaled);
        let (first, shares) = weights(self.filter, self.source + copied, step, self.from);
        let sample = |upright: usize| {
            let stored = if is_flipped {
                self.from as usize - 1 - upright
            } else {
                upright
            };
            (stored as u32 / sample_side) as usize
        };
        let ends = [first, first + shares.len().checked_sub(1)?].map(|end| sample(end) / 8);
        let mut own = Weights::zeros(ends[0].min(ends[1])..ends[0].max(ends[1]) + 1);
        let waves = &*WAVES;
        for (upright, share) in (first..).zip(shares) {
            let sample = sample(upright);
            add(
                &mut own.blocks[sample / 8 - own.first],
                share as f32,
                &waves[sample % 8],
            );
        }
        Some(own)
    }
}

impl Weights {
    fn zeros(blocks: Range<usize>) -> Weights {
        Weights {
            first: blocks.start,
            blocks: vec![[0.0; 8]; blocks.len()],
        }
    }

    /// The sum of those of some pixels, each times a level.
    fn mixed(pixels: &[Option<Weights>], levels: &[f32]) -> Weights {
        let inside = || pixels.iter().flatten();
        let first = inside().map(|own| own.first).min().unwrap_or(0);
        let end = inside()
            .map(|own| own.first + own.blocks.len())
            .max()
            .unwrap_or(0);
        let mut sum = Weights::zeros(first..end);
        for (own, &level) in pixels.iter().zip(levels) {
            let Some(own) = own else { continue };
            for (sums, weights) in sum.blocks[own.first - first..].iter_mut().zip(&own.blocks) {
                add(sums, level, weights);
            }
        }
        sum
    }
}

impl Axis {
    /// For a channel whose samples cover `sample_side` pixels each. Making it takes about as long as reading a small file.
    pub(super) fn of(mapping: Mapping, sample_side: u32, is_flipped: bool) -> Rc<Axis> {
        type Known = Vec<((Mapping, u32, bool), Rc<Axis>)>;
        thread_local! { static KNOWN: RefCell<Known> = const { RefCell::new(Vec::new()) }; }
        let key = (mapping, sample_side, is_flipped);
        KNOWN.with_borrow_mut(|known| {
            let at = known
                .iter()
                .position(|(other, _)| *other == key)
                .unwrap_or_else(|| {
                    known.truncate(KEPT_AXES - 1);
                    known.push((key, Rc::new(Axis::new(mapping, sample_side, is_flipped))));
                    known.len() - 1
                });
            known[..=at].rotate_right(1);
            Rc::clone(&known[0].1)
        })
    }

    fn new(mapping: Mapping, sample_side: u32, is_flipped: bool) -> Axis {
        let block = usize::from(mapping.block);
        let keep = usize::from(mapping.keep);
        let pixels: Vec<Option<Weights>> = picked(mapping.result, mapping.picked)
            .map(|pixel| mapping.weights(pixel as u32, sample_side, is_flipped))
            .collect();
        let waves: Vec<f32> = (0..keep * block)
            .map(|at| wave(block, at / block, at % block))
            .collect();
        let parts = || {
            let each = pixels.chunks(block);
            each.flat_map(|pixels| waves.chunks(block).map(move |levels| (pixels, levels)))
        };
        let exact: Vec<Weights> = parts()
            .map(|(pixels, levels)| Weights::mixed(pixels, levels))
            .collect();
        // It depends on our frequency alone, and not on the keep.
        let needed: Vec<usize> = (0..keep)
            .map(|frequency| frequencies_needed(exact.iter().skip(frequency).step_by(keep)))
            .collect();
        let mut rows = Vec::new();
        let mut taps = Vec::new();
        for ((own, &needed), (pixels, levels)) in exact.iter().zip(needed.iter().cycle()).zip(parts()) {
            let start = taps.len();
            for (block, weights) in (own.first as u16..).zip(&own.blocks) {
                let kept = (0..)
                    .zip(&weights[..needed])
                    .filter(|(_, weight)| weight.abs() > WEIGHT_MIN);
                taps.extend(kept.map(|(frequency, &weight)| Tap {
                    block,
                    frequency,
                    weight,
                }));
            }
            rows.push(Row {
                taps: start..taps.len(),
                of_all: levels.iter().sum(),
                of_image: pixels
                    .iter()
                    .zip(levels)
                    .filter_map(|(own, level)| own.as_ref().and(Some(level)))
                    .sum(),
            });
        }
        Axis {
            rows,
            taps,
            needed: needed.into_iter().fold(1, usize::max),
            has_border: mapping.length < mapping.result,
        }
    }
}

fn frequencies_needed<'a>(rows: impl Iterator<Item = &'a Weights>) -> usize {
    let mut energies = [0.0; 8];
    for weights in rows.flat_map(|own| &own.blocks) {
        add(&mut energies, 1.0, &weights.map(|weight| weight * weight));
    }
    let of_first = |count: usize| energies[..count].iter().sum::<f32>();
    (1..8)
        .find(|&count| of_first(count) >= ENERGY_SHARE * of_first(8))
        .unwrap_or(8)
}

/// The orthonormal DCT-II.
fn wave(side: usize, frequency: usize, sample: usize) -> f32 {
    let scale = (if frequency == 0 { 1.0 } else { 2.0 } / side as f64).sqrt();
    (scale * (PI * ((2 * sample + 1) * frequency) as f64 / (2 * side) as f64).cos()) as f32
}

#[inline(always)]
fn add<const N: usize, T: Copy + Into<f32>>(sums: &mut [f32; N], weight: f32, values: &[T; N]) {
    for lane in 0..N {
        sums[lane] += weight * values[lane].into();
    }
}

impl Product {
    /// The axes are those of the file. The result has the level `border` where the image does not cover it.
    pub(super) fn of(
        spectrum: &Spectrum,
        down: &Axis,
        across: &Axis,
        border: f32,
        is_transposed: bool,
    ) -> Product {
        let width = spectrum.width;
        let rows = mixed_rows(
            spectrum.values.as_chunks().0,
            width / LANES,
            spectrum.kept[0],
            down,
        );
        let height = down.rows.len().next_multiple_of(LANES);
        let mut columns = vec![0.0_f32; width * height];
        for (y, row) in rows.as_flattened().chunks(width).enumerate() {
            for (column, &value) in columns.chunks_exact_mut(height).zip(row) {
                column[y] = value;
            }
        }
        let mut values = mixed_rows(columns.as_chunks().0, height / LANES, spectrum.kept[1], across);
        if down.has_border || across.has_border {
            for (column, x) in values.as_flattened_mut().chunks_mut(height).zip(&across.rows) {
                for (value, y) in column.iter_mut().zip(&down.rows) {
                    *value += border * (x.of_all * y.of_all - x.of_image * y.of_image);
                }
            }
        }
        Product {
            values: values.into_flattened(),
            strides: if is_transposed { [height, 1] } else { [1, height] },
        }
    }

    pub(super) fn rounded(&self) -> Product<i16> {
        Product {
            values: rounded(&self.values),
            strides: self.strides,
        }
    }
}

impl<T: Copy> Product<T> {
    #[inline(always)]
    pub(super) fn at(&self, row: usize, column: usize) -> T {
        self.values[row * self.strides[0] + column * self.strides[1]]
    }
}

/// The axis times a matrix with `vectors` in a row, and `kept` rows for each block. The order of the sums is the same on all processors.
#[multiversion(targets("x86_64+avx512f+avx512vl+avx512bw+avx2", "x86_64+avx2"))]
fn mixed_rows<T: Copy + Into<f32>>(
    matrix: &[[T; LANES]],
    vectors: usize,
    kept: usize,
    axis: &Axis,
) -> Vec<[f32; LANES]> {
    let mut result = Vec::with_capacity(axis.rows.len() * vectors);
    for row in &axis.rows {
        let taps = &axis.taps[row.taps.clone()];
        let mut first = 0;
        while first < vectors {
            let rest = &matrix[first..];
            first += match vectors - first {
                4.. => mix::<4, T>(rest, vectors, kept, taps, &mut result),
                2.. => mix::<2, T>(rest, vectors, kept, taps, &mut result),
                _ => mix::<1, T>(rest, vectors, kept, taps, &mut result),
            };
        }
    }
    result
}

/// Appends the first `N` vectors of a row of that product, and returns `N`. Their sums do not wait for each other.
#[inline(always)]
fn mix<const N: usize, T: Copy + Into<f32>>(
    matrix: &[[T; LANES]],
    vectors: usize,
    kept: usize,
    taps: &[Tap],
    result: &mut Vec<[f32; LANES]>,
) -> usize {
    let mut sums = [[0.0; LANES]; N];
    for tap in taps {
        let source = usize::from(tap.block) * kept + usize::from(tap.frequency);
        let values = &matrix[source * vectors..][..N];
        for vector in 0..N {
            add(&mut sums[vector], tap.weight, &values[vector]);
        }
    }
    result.extend(sums);
    N
}

#[multiversion(targets("x86_64+avx2"))]
fn rounded(values: &[f32]) -> Vec<i16> {
    let mut all = vec![0; values.len()];
    for (own, &value) in all.iter_mut().zip(values) {
        *own = round_coefficient(value.into());
    }
    all
}
