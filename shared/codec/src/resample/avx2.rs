//! Scales as Pillow and PyTorch do, 32 samples at once.
//!
//! ```text
//! 32 rows ─▶ transposed ─▶ scaled across ─▶ transposed back ─▶ the latest rows ─▶ scaled down
//! ```
//!
//! A weight has up to 23 bits, but the instruction that multiplies two samples and adds the products takes 16. So the high and
//! the low bits of the weights have sums of their own.

use super::{Source, Taps};
use bytemuck::cast;
use std::arch::x86_64::*;

const LANES: usize = 32;
/// The side of the squares that are transposed, two at once. Rows must have at least so many samples.
pub(super) const SIDE: usize = 16;
const LOW_BITS: i32 = 8;

/// The high bits of two neighbouring weights, and then their low bits.
type Pair = [[i16; 2]; 2];

/// The same number of pairs for each pixel, and that number.
fn pairs(taps: &Taps) -> (Vec<Pair>, usize) {
    let count = taps
        .spans
        .iter()
        .map(|span| span.len())
        .fold(1, usize::max)
        .div_ceil(2);
    let mut pairs = vec![[[0; 2]; 2]; count * taps.spans.len()];
    for (pairs, (_, weights)) in pairs.chunks_exact_mut(count).zip(taps.each()) {
        for (nth, weight) in weights.iter().enumerate() {
            pairs[nth / 2][0][nth % 2] = (weight >> LOW_BITS) as i16;
            pairs[nth / 2][1][nth % 2] = (weight & ((1 << LOW_BITS) - 1)) as i16;
        }
    }
    (pairs, count)
}

/// Fills `out` with the weighted sums of `rows`, which have its length and follow each other.
#[inline]
#[target_feature(enable = "avx2")]
fn add_rows(rows: &[__m256i], pairs: impl AsRef<[Pair]>, bits: u32, out: &mut [__m256i]) {
    let pairs = pairs.as_ref();
    let length = out.len();
    let rows = &rows[..2 * pairs.len() * length];
    for at in 0..length {
        out[at] = weighted(|row| rows[row * length + at], pairs, bits);
    }
}

/// The weighted sum of two vectors for each pair, as levels.
#[inline]
#[target_feature(enable = "avx2")]
fn weighted(vector: impl Fn(usize) -> __m256i, pairs: &[Pair], bits: u32) -> __m256i {
    let zero = _mm256_setzero_si256();
    let mut highs = [zero; 4];
    let mut lows = [_mm256_set1_epi32(1 << (bits - 1)); 4];
    for (nth, &[high, low]) in pairs.iter().enumerate() {
        let first = vector(2 * nth);
        let second = vector(2 * nth + 1);
        let halves = [
            _mm256_unpacklo_epi8(first, second),
            _mm256_unpackhi_epi8(first, second),
        ];
        let quarters = [
            _mm256_unpacklo_epi8(halves[0], zero),
            _mm256_unpackhi_epi8(halves[0], zero),
            _mm256_unpacklo_epi8(halves[1], zero),
            _mm256_unpackhi_epi8(halves[1], zero),
        ];
        let high = _mm256_set1_epi32(cast(high));
        let low = _mm256_set1_epi32(cast(low));
        for at in 0..4 {
            highs[at] = _mm256_add_epi32(highs[at], _mm256_madd_epi16(quarters[at], high));
            lows[at] = _mm256_add_epi32(lows[at], _mm256_madd_epi16(quarters[at], low));
        }
    }
    let level = |at: usize| {
        let sum = _mm256_add_epi32(_mm256_slli_epi32::<LOW_BITS>(highs[at]), lows[at]);
        _mm256_srav_epi32(sum, _mm256_set1_epi32(bits.cast_signed()))
    };
    _mm256_packus_epi16(
        _mm256_packs_epi32(level(0), level(1)),
        _mm256_packs_epi32(level(2), level(3)),
    )
}

/// Scales transposed rows. `COUNT` is the number of pairs for each pixel, or 0 for any.
#[target_feature(enable = "avx2")]
fn scale_across<const CHANNELS: usize, const COUNT: usize>(
    columns: &[__m256i],
    taps: &Taps,
    pairs: &[Pair],
    out: &mut [__m256i],
) {
    let count = if COUNT > 0 {
        COUNT
    } else {
        pairs.len() / taps.spans.len()
    };
    let left = taps.range().start;
    let columns = columns.as_chunks::<CHANNELS>().0;
    let pixels = out.as_chunks_mut::<CHANNELS>().0;
    for (nth, (span, pixel)) in taps.spans.iter().zip(pixels).enumerate() {
        let pairs = &pairs[nth * count..][..count];
        let columns = &columns[span.start - left..][..2 * count];
        for (channel, sample) in pixel.iter_mut().enumerate() {
            *sample = weighted(|column| columns[column][channel], pairs, taps.bits);
        }
    }
}

/// Transposes the square in each half of the vectors.
#[inline]
#[target_feature(enable = "avx2")]
fn transposed(rows: [__m256i; SIDE]) -> [__m256i; SIDE] {
    let shuffled = |rows: [__m256i; SIDE]| {
        let mut out = rows;
        for at in 0..SIDE / 2 {
            out[2 * at] = _mm256_unpacklo_epi8(rows[at], rows[at + SIDE / 2]);
            out[2 * at + 1] = _mm256_unpackhi_epi8(rows[at], rows[at + SIDE / 2]);
        }
        out
    };
    shuffled(shuffled(shuffled(shuffled(rows))))
}

/// The samples of the result.
#[target_feature(enable = "avx2")]
pub(super) fn convolved(source: &Source<'_>, across: &Taps, down: &Taps) -> Vec<u8> {
    let zero = _mm256_setzero_si256();
    let channels = source.channels;
    let (across_pairs, across_count) = pairs(across);
    let (down_pairs, down_count) = pairs(down);
    let left = across.range().start;
    let source_width = across.range().len() * channels;
    let width = across.spans.len() * channels;
    let vectors = width.div_ceil(LANES);
    // Weights of zero may reach beyond the last column and the last row.
    let mut columns = vec![zero; source_width + 2 * across_count * channels];
    let mut scaled = vec![zero; vectors * LANES];
    let mut rows = vec![zero; (LANES + 4 * down_count) * vectors];
    let mut row = vec![zero; vectors];
    let mut samples = Vec::with_capacity(width * down.spans.len());
    let mut missing = down
        .spans
        .iter()
        .zip(down_pairs.chunks_exact(down_count))
        .peekable();
    // The first source row in `rows`.
    let mut top = down.range().start;
    let bottom = down.range().end;
    for start in down.range().step_by(LANES) {
        let strip: [&[u8]; LANES] =
            std::array::from_fn(|nth| &source.row((start + nth).min(bottom - 1), left)[..source_width]);
        for at in (0..source_width).step_by(SIDE) {
            let at = at.min(source_width - SIDE);
            let half = |row: usize| -> __m128i { bytemuck::pod_read_unaligned(&strip[row][at..at + SIDE]) };
            let mut square = [zero; SIDE];
            for (row, both) in square.iter_mut().enumerate() {
                *both = _mm256_set_m128i(half(row + SIDE), half(row));
            }
            columns[at..at + SIDE].copy_from_slice(&transposed(square));
        }
        // Constant lengths let the compiler unroll the usual cases.
        match (channels, across_count) {
            (3, 2) => scale_across::<3, 2>(&columns, across, &across_pairs, &mut scaled),
            (3, 3) => scale_across::<3, 3>(&columns, across, &across_pairs, &mut scaled),
            (3, _) => scale_across::<3, 0>(&columns, across, &across_pairs, &mut scaled),
            _ => scale_across::<1, 0>(&columns, across, &across_pairs, &mut scaled),
        }
        let halves: &mut [[u8; SIDE]] = bytemuck::cast_slice_mut(&mut rows[(start - top) * vectors..]);
        for (at, square) in scaled.as_chunks::<SIDE>().0.iter().enumerate() {
            for (row, both) in transposed(*square).iter().enumerate() {
                let [upper, lower] = cast::<_, [[u8; SIDE]; 2]>(*both);
                halves[row * 2 * vectors + at] = upper;
                halves[(row + SIDE) * 2 * vectors + at] = lower;
            }
        }
        let end = start + LANES;
        while let Some((span, pairs)) = missing.next_if(|(span, _)| span.end <= end) {
            let first = (span.start - top) * vectors;
            match *pairs {
                [a, b] => add_rows(&rows[first..], [a, b], down.bits, &mut row),
                [a, b, c] => add_rows(&rows[first..], [a, b, c], down.bits, &mut row),
                _ => add_rows(&rows[first..], pairs, down.bits, &mut row),
            }
            samples.extend_from_slice(&bytemuck::cast_slice(&row)[..width]);
        }
        let kept = missing.peek().map_or(end, |(span, _)| span.start.min(end));
        rows.copy_within((kept - top) * vectors..(end - top) * vectors, 0);
        top = kept;
    }
    samples
}
