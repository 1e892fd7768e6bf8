//! The two loops that the compiler does not vectorise well. Their portable versions have the same names.

use super::activity::{CONSTANT, LEVELS};
use super::decode::{GROUP, Group};
use super::plan::{FEATURES, LANES};
use bytemuck::cast;
use std::arch::x86_64::*;

#[inline]
#[target_feature(enable = "avx2")]
pub(super) fn levels(features: &[&[u8]; FEATURES], weights: &[i16; FEATURES + 1], out: &mut [u8]) {
    let out = out.as_chunks_mut::<LANES>().0;
    let of = |nth: usize, group: usize| cast(features[nth].as_chunks::<LANES>().0[group]);
    let level = |sum: __m256i| {
        let line = |shifted: __m256i, plus: i16| _mm256_add_epi16(shifted, _mm256_set1_epi16(plus));
        let low = _mm256_min_epi16(_mm256_srli_epi16::<7>(sum), line(_mm256_srli_epi16::<8>(sum), 1));
        let high = _mm256_min_epi16(
            line(_mm256_srli_epi16::<9>(sum), 3),
            line(_mm256_srli_epi16::<10>(sum), 5),
        );
        _mm256_min_epi16(low, high)
    };
    for (group, out) in out.iter_mut().enumerate() {
        let mut low = _mm256_set1_epi16(weights[FEATURES] * CONSTANT.cast_signed());
        let mut high = low;
        for pair in 0..FEATURES / 2 {
            let one = of(2 * pair, group);
            let other = of(2 * pair + 1, group);
            let both = _mm256_set1_epi16(weights[2 * pair] | weights[2 * pair + 1] << 8);
            low = _mm256_adds_epi16(low, _mm256_maddubs_epi16(_mm256_unpacklo_epi8(one, other), both));
            high = _mm256_adds_epi16(high, _mm256_maddubs_epi16(_mm256_unpackhi_epi8(one, other), both));
        }
        *out = cast(_mm256_min_epu8(
            _mm256_packus_epi16(level(low), level(high)),
            _mm256_set1_epi8(LEVELS as i8 - 1),
        ));
    }
}

#[inline]
#[target_feature(enable = "avx2")]
pub(super) fn signed(items: [u32; GROUP], signs: u32, start: usize, blocks: usize) -> Group {
    let items: __m256i = cast(items);
    let masked = |lanes: __m256i, mask: i32| _mm256_and_si256(lanes, _mm256_set1_epi32(mask));
    let cells = _mm256_mullo_epi16(
        masked(_mm256_srli_epi32::<14>(items), 3),
        _mm256_set1_epi32(blocks as i32),
    );
    let magnitudes = _mm256_mullo_epi16(
        _mm256_srli_epi32::<30>(items),
        masked(_mm256_srli_epi32::<16>(items), 255),
    );
    // Each lane gets its bit at the top, above one that keeps it from being zero.
    let signs = _mm256_sllv_epi32(
        _mm256_set1_epi32((2 * signs + 1).cast_signed()),
        _mm256_setr_epi32(30, 29, 28, 27, 26, 25, 24, 23),
    );
    let values = _mm256_sign_epi32(magnitudes, signs);
    Group {
        positions: cast(_mm256_add_epi32(
            _mm256_add_epi32(cells, masked(items, 0x3fff)),
            _mm256_set1_epi32(start as i32),
        )),
        values: cast(_mm_packs_epi32(
            _mm256_castsi256_si128(values),
            _mm256_extracti128_si256::<1>(values),
        )),
        large: _mm256_movemask_ps(cast(_mm256_and_si256(items, _mm256_slli_epi32::<1>(items)))) as u8,
    }
}
