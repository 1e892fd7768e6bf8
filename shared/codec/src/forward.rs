//! Two-dimensional transform of all blocks of an image for one family.

mod direct;

use super::Layout;
use super::dct::Dct;
use super::planes::Planes;
use super::row::{LANES, Row};
use direct::Direct;
use imgcalc_shared::format::BlockShape;
use multiversion::multiversion;
use std::f64::consts::FRAC_1_SQRT_2;

/// Transform for one family.
pub(super) enum Forward {
    Folded(Folded),
    Direct(Direct),
}

impl Forward {
    pub(super) fn new(layout: Layout) -> Forward {
        let family = layout.family();
        let can_fold = family.block.is_power_of_two() && usize::from(family.block) >= LANES;
        match can_fold && family.shape == BlockShape::UpperLeft {
            true => Forward::Folded(Folded::new(layout)),
            false => Forward::Direct(Direct::new(layout)),
        }
    }

    pub(super) fn layout(&self) -> Layout {
        match self {
            Forward::Folded(folded) => folded.layout,
            Forward::Direct(direct) => direct.layout,
        }
    }

    /// Computes the coefficients for a keep in storage order and applies `finish` to each. The planes
    /// must have the family's sampling, and the keep must be valid for the family.
    pub(super) fn coefficients<T: Copy + Default>(
        &mut self,
        planes: &Planes,
        keep: u16,
        finish: impl Fn(f64) -> T + Copy,
    ) -> Vec<T> {
        assert_eq!(planes.sampling(), self.layout().family().sampling);
        let mut values = vec![T::default(); self.layout().values(keep)];
        match self {
            Forward::Folded(folded) => transform(folded, planes, keep, &mut values, finish),
            Forward::Direct(direct) => direct.fill(planes, keep, &mut values, finish),
        }
        values
    }
}

/// The fast transform, for the upper-left triangle of blocks whose side is a power of two from 8.
///
/// It processes one row of blocks at a time. The first pass transforms columns; its lanes are neighbouring
/// columns of pixels. The result is transposed. The second pass transforms rows; its lanes are the blocks and
/// the vertical frequencies i. Only coefficients that are kept are computed: k rows in the first pass, and
/// k − i coefficients of row i in the second.
pub(super) struct Folded {
    layout: Layout,
    dct: Dct,
    /// Input and output for one step of a pass.
    tile: Vec<Row>,
    /// Result of the first pass, indexed by column within the block, vertical frequency and block.
    turned: Vec<f64>,
}

impl Folded {
    fn new(layout: Layout) -> Folded {
        let side = usize::from(layout.family().block);
        Folded {
            layout,
            dct: Dct::new(side),
            tile: vec![Row::default(); side],
            turned: Vec::new(),
        }
    }

    /// For each anti-diagonal, the position at which the values of a coefficient (0, j) would start.
    fn places(&self, channel: u16, keep: u16) -> Vec<usize> {
        let block = self.layout.family().block;
        (0..keep)
            .map(|diagonal| {
                let first = usize::from(diagonal.saturating_sub(block - 1));
                self.layout.run_start(diagonal, channel) - first * self.layout.blocks()
            })
            .collect()
    }

    /// Number of lanes for a row of blocks, rounded up to a divisor or a multiple of [`LANES`].
    fn lanes_of_blocks(&self) -> usize {
        let across = self.layout.grid().width as usize;
        if across < LANES {
            across.next_power_of_two()
        } else {
            across.next_multiple_of(LANES)
        }
    }

    /// First pass over a row of blocks.
    #[inline(always)]
    fn columns(&mut self, strip: &[f64], keep: u16) {
        let side = self.tile.len();
        let kept = usize::from(keep).min(side);
        let lanes = self.lanes_of_blocks();
        let width = strip.len() / side;
        let turned_width = (kept * lanes).next_multiple_of(LANES);
        self.turned.resize(side * turned_width, 0.0);
        let unit = 2.0 / side as f64;
        for start in (0..width).step_by(LANES) {
            let (block, column) = (start / side, start % side);
            for (row, pixels) in self.tile.iter_mut().zip(strip.chunks_exact(width)) {
                row.0.copy_from_slice(&pixels[start..start + LANES]);
            }
            self.dct.forward(&mut self.tile, kept);
            for (i, &place) in self.dct.places().iter().enumerate().take(kept) {
                let scale = if i == 0 { unit * FRAC_1_SQRT_2 } else { unit };
                let target = &mut self.turned[column * turned_width + i * lanes + block..];
                for (level, target) in self.tile[place]
                    .0
                    .iter()
                    .zip(target.iter_mut().step_by(turned_width))
                {
                    *target = level * scale;
                }
            }
        }
    }

    /// Second pass over a row of blocks. `first` is the index of its first block within the image.
    #[inline(always)]
    fn rows<T: Copy + Default>(
        &mut self,
        places: &[usize],
        first: usize,
        values: &mut [T],
        finish: impl Fn(f64) -> T + Copy,
    ) {
        let (side, keep) = (self.tile.len(), places.len());
        let lanes = self.lanes_of_blocks();
        let turned_width = self.turned.len() / side;
        for start in (0..turned_width).step_by(LANES) {
            let (i, v) = (start / lanes, start % lanes);
            for (row, turned) in self.tile.iter_mut().zip(self.turned.chunks_exact(turned_width)) {
                row.0.copy_from_slice(&turned[start..start + LANES]);
            }
            let kept = (keep - i).min(side);
            self.dct.forward(&mut self.tile, kept);
            let target = Target {
                places: &places[i..],
                rows: side - i,
                blocks: self.layout.blocks(),
                start: i * self.layout.blocks() + first + v,
                length: self.layout.grid().width as usize - v,
            };
            for (j, &place) in self.dct.places().iter().enumerate().take(kept) {
                let scale = if j == 0 { FRAC_1_SQRT_2 } else { 1.0 };
                let mut finished = [T::default(); LANES];
                for (finished, level) in finished.iter_mut().zip(&self.tile[place].0) {
                    *finished = finish(level * scale);
                }
                match lanes {
                    1 => target.scatter::<T, 1>(j, &finished, values),
                    2 => target.scatter::<T, 2>(j, &finished, values),
                    4 => target.scatter::<T, 4>(j, &finished, values),
                    _ => target.scatter::<T, LANES>(j, &finished, values),
                }
            }
        }
    }
}

/// Destination of the coefficients of a tile.
struct Target<'a> {
    /// Position of each anti-diagonal, starting with the one in which the tile's first row begins.
    places: &'a [usize],
    /// Number of frequency rows from the tile's first row onwards.
    rows: usize,
    /// Number of blocks per channel: the distance between two rows of an anti-diagonal.
    blocks: usize,
    /// Offset of the tile's first row and block.
    start: usize,
    /// Number of blocks left in the current row of blocks.
    length: usize,
}

impl Target<'_> {
    /// Writes the coefficients (i, j) of `GROUP` blocks at a time, in ascending order of i.
    #[inline(always)]
    fn scatter<T: Copy, const GROUP: usize>(&self, j: usize, finished: &[T; LANES], values: &mut [T]) {
        let (groups, _) = finished.as_chunks::<GROUP>();
        for (nth, (group, place)) in groups.iter().zip(&self.places[j..]).enumerate().take(self.rows) {
            let values = &mut values[place + nth * self.blocks + self.start..];
            match values.first_chunk_mut::<GROUP>() {
                Some(values) if self.length >= GROUP => *values = *group,
                _ => values[..self.length].copy_from_slice(&group[..self.length]),
            }
        }
    }
}

/// Transforms a whole image. The AVX2 version takes about 0.75 times as long as the portable one; AVX-512
/// would not be faster.
#[multiversion(targets("x86_64+avx2"))]
fn transform<T: Copy + Default, F: Fn(f64) -> T + Copy>(
    forward: &mut Folded,
    planes: &Planes,
    keep: u16,
    values: &mut [T],
    finish: F,
) {
    let side = forward.tile.len();
    let across = forward.layout.grid().width as usize;
    for (channel, plane) in (0u16..).zip(planes.channels()) {
        let places = forward.places(channel, keep);
        for (u, strip) in plane.chunks_exact(side * side * across).enumerate() {
            forward.columns(strip, keep);
            forward.rows(&places, u * across, values, finish);
        }
    }
}
