//! The inverse DCT, with the results of libjpeg's accurate integer method.
//!
//! That method rounds only after each of its two passes, so a pass is a product with a matrix of integers. One instruction
//! multiplies two frequencies and adds the products, so a block stores such pairs side by side.

use super::super::coefficients::zigzag;
use bytemuck::cast;
use std::arch::x86_64::*;

/// The place of each frequency along an axis. The pairs are (0, 4), (2, 6), (1, 3) and (5, 7).
const PLACES: [usize; 8] = [0, 4, 2, 5, 1, 6, 3, 7];

/// The slot in a block for each place in zigzag order. Places beyond the block, which a step of a byte can reach, have slot 0.
pub(super) static SLOTS: [u8; 64 + 256] = {
    let mut slots = [0; 64 + 256];
    let mut at = 0;
    while at < 64 {
        let row = PLACES[at / 8];
        let column = PLACES[at % 8];
        slots[zigzag(at / 8, at % 8)] = (row / 2 * 16 + column * 2 + row % 2) as u8;
        at += 1;
    }
    slots
};

/// The weights of the frequencies 1, 3, 5 and 7 in the first four samples, with 13 bits after the point.
const ODD: [[i16; 4]; 4] = [
    [11363, 9633, 6437, 2260],
    [9633, -2259, -11362, -6436],
    [6437, -11362, 2261, 9633],
    [2260, -6436, 9633, -11363],
];

/// The coefficients of some blocks, between their codes and their transform. Three more leave room for [`Blocks::from`].
#[repr(align(64))]
pub(super) struct Blocks(pub(super) [[i16; 64]; Blocks::COUNT + 3]);

impl Blocks {
    pub(super) const COUNT: usize = 32;

    /// Starts with this block. Any byte can index it without a check.
    #[inline(always)]
    pub(super) fn from(&mut self, nth: usize) -> &mut [i16; 256] {
        let slots = self.0[nth..].as_flattened_mut().first_chunk_mut();
        slots.expect("there are not more blocks than their count")
    }
}

/// Two weights for each pair of frequencies.
#[inline]
#[target_feature(enable = "avx2")]
pub(super) fn weighted(pairs: __m256i, first: i16, second: i16) -> __m256i {
    _mm256_madd_epi16(pairs, cast([[first, second]; 8]))
}

/// Eight transforms of one axis. `added` goes into each sum before it is shifted.
#[inline]
#[target_feature(enable = "avx2")]
fn pass<const SHIFT: i32>(pairs: [__m256i; 4], added: i32) -> [__m256i; 8] {
    let add = |a, b| _mm256_add_epi32(a, b);
    let sub = |a, b| _mm256_sub_epi32(a, b);
    let added = _mm256_set1_epi32(added);
    let sum = add(weighted(pairs[0], 8192, 8192), added);
    let difference = add(weighted(pairs[0], 8192, -8192), added);
    let outer = weighted(pairs[1], 10703, 4433);
    let inner = weighted(pairs[1], 4433, -10704);
    let even = [
        add(sum, outer),
        add(difference, inner),
        sub(difference, inner),
        sub(sum, outer),
    ];
    let mut samples = [added; 8];
    for at in 0..4 {
        let [a, b, c, d] = ODD[at];
        let odd = add(weighted(pairs[2], a, b), weighted(pairs[3], c, d));
        samples[at] = _mm256_srai_epi32::<SHIFT>(add(even[at], odd));
        samples[7 - at] = _mm256_srai_epi32::<SHIFT>(sub(even[at], odd));
    }
    samples
}

/// The rows of a block's samples. `None` for coefficients that no picture has, at which libjpeg's sums of 16 bits might overflow.
#[inline]
#[target_feature(enable = "avx2")]
pub(super) fn samples(block: &[i16; 64], steps: &[i16; 64]) -> Option<[[u8; 8]; 8]> {
    let mut pairs: [__m256i; 4] = cast(*block);
    let steps: [__m256i; 4] = cast(*steps);
    for at in 0..4 {
        pairs[at] = _mm256_mullo_epi16(pairs[at], steps[at]);
    }
    let rows = pass::<11>(pairs, 1 << 10);
    let mut magnitudes = _mm256_setzero_si256();
    for at in 0..4 {
        pairs[at] = _mm256_packs_epi32(rows[2 * at], rows[2 * at + 1]);
        magnitudes = _mm256_or_si256(magnitudes, _mm256_abs_epi16(pairs[at]));
    }
    if _mm256_testz_si256(magnitudes, _mm256_set1_epi16(-1 << 14)) == 0 {
        return None;
    }
    let [a, b, c, d]: [__m256; 4] = cast(pairs);
    let [top_even, bottom_even, top_odd, bottom_odd]: [__m256i; 4] = cast([
        _mm256_shuffle_ps::<0x88>(a, b),
        _mm256_shuffle_ps::<0x88>(c, d),
        _mm256_shuffle_ps::<0xDD>(a, b),
        _mm256_shuffle_ps::<0xDD>(c, d),
    ]);
    let pairs = [
        _mm256_permute2x128_si256::<0x20>(top_even, bottom_even),
        _mm256_permute2x128_si256::<0x20>(top_odd, bottom_odd),
        _mm256_permute2x128_si256::<0x31>(top_even, bottom_even),
        _mm256_permute2x128_si256::<0x31>(top_odd, bottom_odd),
    ];
    let columns = pass::<18>(pairs, (1 << 17) + (128 << 18));
    let four_columns = |first: usize| {
        let bytes = _mm256_packus_epi16(
            _mm256_packs_epi32(columns[first], columns[first + 1]),
            _mm256_packs_epi32(columns[first + 2], columns[first + 3]),
        );
        let by_rows: [u8; 16] = [0, 4, 8, 12, 1, 5, 9, 13, 2, 6, 10, 14, 3, 7, 11, 15];
        _mm256_shuffle_epi8(bytes, cast([by_rows; 2]))
    };
    let left = four_columns(0);
    let right = four_columns(4);
    // Without the barrier, the compiler takes each row out with shuffles of its own.
    let [r0, r1, r4, r5, r2, r3, r6, r7]: [[u8; 8]; 8] = cast(std::hint::black_box([
        _mm256_unpacklo_epi32(left, right),
        _mm256_unpackhi_epi32(left, right),
    ]));
    Some([r0, r1, r2, r3, r4, r5, r6, r7])
}
