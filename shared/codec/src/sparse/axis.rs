//! The inverse transform, the crop, the scaling and the flip along one axis, as one linear map from frequencies to pixels.

use super::Span;
use super::spread::{ROWS, plus};
use std::ops::Range;

/// What contributes to `N` pixels of the result. Tiles may overlap, and the later one is right.
#[derive(Clone, Debug, Default)]
pub(super) struct Tile {
    /// The first of those pixels. All are within the result, unless that has fewer.
    pub(super) start: usize,
    pub(super) blocks: Range<usize>,
    /// Where the weights of their frequencies start.
    pub(super) weights: usize,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Shape {
    pub(super) blocks: usize,
    /// Of the result.
    pub(super) pixels: usize,
    /// The number of a block's frequencies, and the room that their weights take.
    pub(super) side: usize,
    pub(super) stride: usize,
}

#[derive(Debug, Default)]
pub(super) struct Axis<const N: usize> {
    /// What the map was last made for.
    made_for: Option<(Span, Shape, usize, f32)>,
    pub(super) tiles: Vec<Tile>,
    pub(super) weights: Vec<[f32; N]>,
    /// The blocks that contribute to the result.
    pub(super) blocks: Range<usize>,
    /// The weights of a tile for each pixel of the span that it covers.
    taps: Vec<[f32; N]>,
}

impl<const N: usize> Axis<N> {
    /// `waves` is the inverse transform of a block, pixel × frequency, with whole bands. Scaling uses a triangular filter that covers all pixels of the
    /// span, as Pillow's bilinear one does.
    #[inline(always)]
    pub(super) fn make<const FUSED: bool>(&mut self, span: Span, shape: Shape, waves: &[f32]) {
        let wanted = (span, shape, waves.len(), waves[0]);
        if self.made_for.replace(wanted) == Some(wanted) {
            return;
        }
        let Shape {
            blocks,
            pixels,
            side,
            stride,
        } = shape;
        self.tiles.clear();
        self.weights.clear();
        let stride_of_waves = side.next_multiple_of(ROWS);
        let block_pixels = waves.len() / stride_of_waves;
        let scale = span.length as f32 / pixels as f32;
        let reach = scale.max(1.0);
        let flipped = |pixel: usize| if span.is_flipped { pixels - 1 - pixel } else { pixel } as i32;
        let mut done = 0;
        while done < pixels {
            let first = done.min(pixels.saturating_sub(N));
            // Without scaling, a tile that ends with its block does half the work of one that reaches into the next.
            let within = (span.start + flipped(first)).rem_euclid(block_pixels as i32) as usize;
            let rest = if span.is_flipped {
                within + 1
            } else {
                block_pixels - within
            };
            let ends_early = scale == 1.0 && first + N < pixels && (N / 2 + 1..N).contains(&rest);
            done = first + if ends_early { rest } else { N.min(pixels) };
            let centres: [f32; N] = std::array::from_fn(|lane| {
                (flipped((first + lane).min(done - 1)) as f32 + 0.5) * scale - 0.5
            });
            let low = (centres[0].min(centres[N - 1]) - reach + 1.0).max(0.0) as i32;
            let high = ((centres[0].max(centres[N - 1]) + reach).ceil() as i32).min(span.length as i32);
            let mut sums = [0.0; N];
            self.taps.clear();
            for tap in low..high {
                let mut weights = [0.0; N];
                for lane in 0..N {
                    weights[lane] = (1.0 - (tap as f32 - centres[lane]).abs() / reach).max(0.0);
                    sums[lane] += weights[lane];
                }
                self.taps.push(weights);
            }
            for tap in &mut self.taps {
                for lane in 0..N {
                    tap[lane] /= sums[lane];
                }
            }
            let [start, end] =
                [low, high].map(|tap| (tap + span.start).clamp(0, (blocks * block_pixels) as i32) as usize);
            let tile = Tile {
                start: first,
                blocks: if start < end {
                    start / block_pixels..end.div_ceil(block_pixels)
                } else {
                    0..0
                },
                weights: self.weights.len(),
            };
            self.weights
                .resize(tile.weights + tile.blocks.len() * stride, [0.0; N]);
            for (block, out) in tile
                .blocks
                .clone()
                .zip(self.weights[tile.weights..].chunks_exact_mut(stride))
            {
                let offset = block * block_pixels;
                let covered = start.max(offset)..end.min(offset + block_pixels);
                let taps = &self.taps[(covered.start as i32 - span.start - low) as usize..][..covered.len()];
                let waves = &waves[(covered.start - offset) * stride_of_waves..];
                for (band, out) in out.chunks_mut(ROWS).enumerate() {
                    let mut sums = [[0.0; N]; ROWS];
                    for (pixel, tap) in taps.iter().enumerate() {
                        let waves = &waves[pixel * stride_of_waves + band * ROWS..][..ROWS];
                        sums[0] = plus::<FUSED, N>(sums[0], waves[0], tap);
                        sums[1] = plus::<FUSED, N>(sums[1], waves[1], tap);
                        sums[2] = plus::<FUSED, N>(sums[2], waves[2], tap);
                        sums[3] = plus::<FUSED, N>(sums[3], waves[3], tap);
                    }
                    match out.as_mut_array() {
                        Some(whole) => *whole = sums,
                        None => out.copy_from_slice(&sums[..out.len()]),
                    }
                }
            }
            self.tiles.push(tile);
        }
        let used = || {
            self.tiles
                .iter()
                .map(|tile| &tile.blocks)
                .filter(|blocks| !blocks.is_empty())
        };
        self.blocks = used().map(|blocks| blocks.start).min().unwrap_or(0)
            ..used().map(|blocks| blocks.end).max().unwrap_or(0);
    }
}
