//! The inverse transform, the crop, the scaling and the flip along one axis, as one linear map from frequencies to pixels.

use super::Span;
use std::ops::Range;

/// The weights of the frequencies of one block for one tile of `N` pixels of the result.
#[derive(Clone, Copy, Debug)]
pub(super) struct Piece {
    pub(super) block: usize,
    pub(super) tile: usize,
    /// Where the weights of its first frequency are.
    pub(super) weights: usize,
}

#[derive(Debug, Default)]
pub(super) struct Axis<const N: usize> {
    /// What the map was last made for.
    made_for: Option<(Span, [usize; 4], f32)>,
    pieces: Vec<Piece>,
    /// The pieces of each block or tile.
    ranges: Vec<Range<usize>>,
    pub(super) weights: Vec<[f32; N]>,
    /// The blocks that contribute to the result.
    pub(super) blocks: Range<usize>,
}

impl<const N: usize> Axis<N> {
    /// `waves` is the inverse transform of a block, pixel × frequency. The result has `pixels` pixels. Scaling uses a triangular
    /// filter that covers all pixels of the span, as Pillow's bilinear one does.
    #[inline(always)]
    pub(super) fn make(
        &mut self,
        span: Span,
        blocks: usize,
        pixels: usize,
        waves: &[f32],
        side: usize,
        by_block: bool,
    ) {
        let wanted = (span, [blocks, pixels, side, waves.len()], waves[0]);
        if self.made_for.replace(wanted) == Some(wanted) {
            return;
        }
        self.pieces.clear();
        self.weights.clear();
        let block_pixels = (waves.len() / side) as u32;
        let scale = span.length as f32 / pixels as f32;
        let (reach, mut first_of_tile) = (scale.max(1.0), 0);
        for pixel in 0..pixels {
            let (tile, lane) = (pixel / N, pixel % N);
            if lane == 0 {
                first_of_tile = self.pieces.len();
            }
            let centre = (if span.is_flipped {
                pixels - 1 - pixel
            } else {
                pixel
            } as f32
                + 0.5)
                * scale
                - 0.5;
            let taps =
                (centre - reach + 1.0).max(0.0) as i32..((centre + reach) as i32 + 1).min(span.length as i32);
            let weight = |tap: i32| (1.0 - (tap as f32 - centre).abs() / reach).max(0.0);
            let sum: f32 = taps.clone().map(weight).sum();
            for tap in taps {
                let (weight, source) = (weight(tap) / sum, (tap + span.start) as u32);
                let (block, within) = ((source / block_pixels) as usize, (source % block_pixels) as usize);
                if weight == 0.0 || block >= blocks {
                    continue;
                }
                let known = self.pieces[first_of_tile..]
                    .iter()
                    .rev()
                    .find(|piece| piece.block == block);
                let start = known.map_or(self.weights.len(), |piece| piece.weights);
                if start == self.weights.len() {
                    self.pieces.push(Piece {
                        block,
                        tile,
                        weights: start,
                    });
                    self.weights.resize(start + side, [0.0; N]);
                }
                for (weights, wave) in self.weights[start..start + side]
                    .iter_mut()
                    .zip(&waves[within * side..])
                {
                    weights[lane] += weight * wave;
                }
            }
        }
        let key = |piece: &Piece| if by_block { piece.block } else { piece.tile };
        self.pieces
            .sort_unstable_by_key(|piece| (key(piece), piece.weights));
        self.ranges.clear();
        self.ranges
            .resize(if by_block { blocks } else { pixels.div_ceil(N) }, 0..0);
        for (at, piece) in self.pieces.iter().enumerate() {
            let range = &mut self.ranges[key(piece)];
            *range = if range.end == 0 { at } else { range.start }..at + 1;
        }
        let used = self.pieces.iter().map(|piece| piece.block);
        self.blocks = used.clone().min().unwrap_or(0)..used.max().map_or(0, |last| last + 1);
    }

    /// The pieces of a block or a tile, whichever [`Axis::make`] was asked for.
    #[inline(always)]
    pub(super) fn pieces(&self, key: usize) -> &[Piece] {
        &self.pieces[self.ranges[key].clone()]
    }
}
