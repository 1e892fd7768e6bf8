//! The functions of the module `step`, for AVX2. None uses `pdep`, which is slow on older AMD processors.

use super::step::{CHOSEN, LANES, Lanes, Moved};
use super::symbols::{RUN_BITS, RUN_FIRSTS, RUN_WEIGHTS, VALUE_BITS, VALUE_FIRSTS, VALUE_WEIGHTS, WEIGHT};
use bytemuck::cast;
use std::arch::x86_64::*;

#[inline]
#[target_feature(enable = "avx2")]
pub(super) fn moved(cursors: Lanes, slots: [u16; LANES], windows: Lanes, end: u32) -> Moved {
    let all = |number: i32| _mm256_set1_epi32(number);
    let masked = |lanes: __m256i, mask: i32| _mm256_and_si256(lanes, all(mask));
    let low = |bits: __m256i, counts: __m256i| _mm256_andnot_si256(_mm256_sllv_epi32(all(-1), counts), bits);
    let tripled = |lanes: __m256i| _mm256_add_epi32(_mm256_add_epi32(lanes, lanes), lanes);
    // The upper bytes of a lane look up class 0, which is 0 in every table.
    let look_up = |table: [u8; 16], classes: __m256i| _mm256_shuffle_epi8(cast([table; 2]), classes);
    let cursors: __m256i = cast(cursors);
    let slots = _mm256_cvtepu16_epi32(cast(slots));
    let run_classes = _mm256_srli_epi32::<12>(slots);
    let value_classes = masked(_mm256_srli_epi32::<8>(slots), 15);
    let run_bits = look_up(RUN_BITS, run_classes);
    let value_bits = look_up(VALUE_BITS, value_classes);
    let code_bits = _mm256_sub_epi32(masked(slots, 255), _mm256_add_epi32(run_bits, value_bits));
    let plain = _mm256_srlv_epi32(cast(windows), code_bits);
    let runs = _mm256_add_epi32(look_up(RUN_FIRSTS, run_classes), low(plain, run_bits));
    let zigzags = _mm256_add_epi16(
        look_up(VALUE_FIRSTS, value_classes),
        low(_mm256_srlv_epi32(plain, run_bits), value_bits),
    );
    let values = _mm256_xor_si256(
        _mm256_srli_epi16::<1>(zigzags),
        _mm256_srai_epi16::<15>(_mm256_slli_epi16::<15>(zigzags)),
    );
    let places = _mm256_add_epi32(
        _mm256_srli_epi16::<6>(masked(cursors, 0xffff)),
        _mm256_add_epi32(tripled(runs), all(3)),
    );
    let weights = _mm256_sub_epi32(
        look_up(VALUE_WEIGHTS, value_classes),
        look_up(RUN_WEIGHTS, run_classes),
    );
    let sums = _mm256_add_epi32(
        tripled(masked(cursors, 63)),
        _mm256_add_epi32(weights, all(i32::from(WEIGHT) + 2)),
    );
    let low_half = _mm256_or_si256(_mm256_slli_epi32::<6>(places), _mm256_srli_epi32::<2>(sums));
    let has_ended = _mm256_cmpeq_epi32(value_classes, all(0));
    let alive = _mm256_andnot_si256(has_ended, _mm256_cmpgt_epi32(all(end.cast_signed()), places));
    Moved {
        cursors: cast(_mm256_or_si256(masked(cursors, !0xffff), low_half)),
        values: cast(values),
        alive: _mm256_movemask_ps(cast(alive)) as u8,
    }
}

#[inline]
#[target_feature(enable = "avx2")]
pub(super) fn before(cursors: Lanes, end: u32) -> u8 {
    let low_halves = _mm256_and_si256(cast(cursors), _mm256_set1_epi32(0xffff));
    _mm256_movemask_ps(cast(_mm256_cmpgt_epi32(
        _mm256_set1_epi32((end << 6).cast_signed()),
        low_halves,
    ))) as u8
}

#[inline]
#[target_feature(enable = "avx2")]
pub(super) fn chosen(lanes: Lanes, bits: u8) -> Lanes {
    let numbers = _mm_cvtsi64_si128(i64::from_le_bytes(CHOSEN[usize::from(bits)]));
    cast(_mm256_permutevar8x32_epi32(
        cast(lanes),
        _mm256_cvtepu8_epi32(numbers),
    ))
}

#[cfg(test)]
mod tests {
    use super::super::scan::MEANS;
    use super::super::step;
    use super::super::symbols::{exists, plain_bits};
    use super::*;
    use imgcalc_shared::random::Random;
    use multiversion::multiversion;
    use multiversion::target::match_target;

    /// What the vector code gives, or `None` on a processor without it.
    #[multiversion(targets("x86_64+avx2"))]
    #[allow(unused_variables, reason = "only one of the versions uses them")]
    fn all_of(
        cursors: Lanes,
        slots: [u16; LANES],
        windows: Lanes,
        end: u32,
        bits: u8,
    ) -> Option<(Moved, u8, Lanes)> {
        match_target! {
            "x86_64+avx2" => Some((moved(cursors, slots, windows, end), before(cursors, end), chosen(cursors, bits))),
            _ => None,
        }
    }

    #[test]
    fn the_vector_code_agrees_with_the_portable_code() {
        let mut random = Random::new(1, "lanes");
        let mut below = |end: u64| random.below(end) as u32;
        let symbols = Vec::from_iter((0..=u8::MAX).filter(|&symbol| exists(symbol)));
        for _ in 0..100_000 {
            let cursors = [(); LANES].map(|()| below(1 << 32));
            let windows = [(); LANES].map(|()| below(1 << 32));
            let slots = [(); LANES].map(|()| {
                let symbol = symbols[below(symbols.len() as u64) as usize];
                u16::from_be_bytes([symbol, (plain_bits(symbol) + below(10) as u8).min(28)])
            });
            let end = below(u64::from(MEANS) + 1);
            let bits = below(256) as u8;
            let found = all_of(cursors, slots, windows, end, bits);
            assert_eq!(found.is_some(), is_x86_feature_detected!("avx2"));
            let Some((moved, before, chosen)) = found else {
                return;
            };
            let expected = step::moved(cursors, slots, windows, end);
            let defined = |moved: &Moved| {
                let cursors = step::chosen(moved.cursors, moved.alive);
                let alive = moved.alive.count_ones() as usize;
                (
                    moved.alive,
                    cursors[..alive].to_vec(),
                    moved.values.map(|value| value as u16),
                )
            };
            assert_eq!(defined(&moved), defined(&expected));
            assert_eq!(
                (before, chosen),
                (step::before(cursors, end), step::chosen(cursors, bits))
            );
        }
    }
}
