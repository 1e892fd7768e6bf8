//! Turns rows of Y, Cb and Cr into pixels, and rounds as libjpeg does.

use super::transform::weighted;
use bytemuck::cast;
use std::arch::x86_64::*;

/// The number of pixels that are converted at once.
pub(super) const LANES: usize = 32;

/// Doubles the width of a row of colour samples. `rows` has the nearer row and the farther. Only their first `width` samples belong
/// to the picture, and `sums` has room for two more than they have.
#[inline]
#[target_feature(enable = "avx2")]
pub(super) fn upsample<'a>(
    rows: impl Iterator<Item = (&'a [u8; LANES], &'a [u8; LANES])>,
    [left_bias, right_bias]: [u16; 2],
    width: usize,
    sums: &mut [u16],
    out: &mut [u16],
) {
    for (sums, (&near, &far)) in sums[1..].as_chunks_mut::<LANES>().0.iter_mut().zip(rows) {
        for at in 0..LANES {
            sums[at] = 3 * u16::from(near[at]) + u16::from(far[at]);
        }
    }
    sums[0] = sums[1];
    sums[width + 1] = sums[width];
    for (((two, left), own), right) in out.iter_mut().zip(&*sums).zip(&sums[1..]).zip(&sums[2..]) {
        let level = |other: u16, bias: u16| own.wrapping_mul(3).wrapping_add(other).wrapping_add(bias) >> 4;
        *two = level(*left, left_bias) | level(*right, right_bias) << 8;
    }
}

/// For each third of 16 pixels and each colour, the shuffle that puts its samples in place. An index of 128 gives 0.
const SPREADS: [[[u8; LANES]; 3]; 3] = {
    let mut spreads = [[[128; LANES]; 3]; 3];
    let mut at = 0;
    while at < 48 {
        spreads[at / 16][at % 3][at % 16] = (at / 3) as u8;
        spreads[at / 16][at % 3][at % 16 + 16] = (at / 3) as u8;
        at += 1;
    }
    spreads
};

#[inline]
#[target_feature(enable = "avx2")]
pub(super) fn convert<'a>(
    luma: impl Iterator<Item = &'a [u8; LANES]>,
    colours: impl Iterator<Item = (&'a [u8; LANES], &'a [u8; LANES])>,
    out: &mut [[[u8; LANES]; 3]],
) {
    let zero = _mm256_setzero_si256();
    for ((out, &luma), (&blue, &red)) in out.iter_mut().zip(luma).zip(colours) {
        let low = |row| _mm256_unpacklo_epi8(cast(row), zero);
        let high = |row| _mm256_unpackhi_epi8(cast(row), zero);
        let low = rgb(low(luma), low(blue), low(red));
        let high = rgb(high(luma), high(blue), high(red));
        let third = |nth: usize| {
            let spread = |colour: usize| {
                let samples = _mm256_packus_epi16(low[colour], high[colour]);
                _mm256_shuffle_epi8(samples, cast(SPREADS[nth][colour]))
            };
            _mm256_or_si256(_mm256_or_si256(spread(0), spread(1)), spread(2))
        };
        let [a, b, c] = [third(0), third(1), third(2)];
        *out = cast([
            _mm256_permute2x128_si256::<0x20>(a, b),
            _mm256_permute2x128_si256::<0x30>(c, a),
            _mm256_permute2x128_si256::<0x31>(b, c),
        ]);
    }
}

/// libjpeg's factors have 16 bits after the point. Those for red and blue give the same levels with 15.
#[inline]
#[target_feature(enable = "avx2")]
fn rgb(luma: __m256i, blue: __m256i, red: __m256i) -> [__m256i; 3] {
    let blue = _mm256_sub_epi16(blue, _mm256_set1_epi16(128));
    let red = _mm256_sub_epi16(red, _mm256_set1_epi16(128));
    let times_one_and = |difference, fraction| {
        let rest = _mm256_mulhrs_epi16(difference, _mm256_set1_epi16(fraction));
        _mm256_add_epi16(_mm256_add_epi16(luma, difference), rest)
    };
    let green = |pairs| _mm256_srai_epi32::<14>(weighted(pairs, -11277, -23401));
    let doubled = _mm256_packs_epi32(
        green(_mm256_unpacklo_epi16(blue, red)),
        green(_mm256_unpackhi_epi16(blue, red)),
    );
    let halved = _mm256_mulhrs_epi16(doubled, _mm256_set1_epi16(1 << 14));
    [
        times_one_and(red, 13173),
        _mm256_add_epi16(luma, halved),
        times_one_and(blue, 25297),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use multiversion::{multiversion, target::match_target};

    #[multiversion(targets("x86_64+avx2"))]
    fn converted(rows: [&[u8]; 3], out: &mut [[[u8; LANES]; 3]]) {
        let [luma, blue, red] = rows.map(|row| row.as_chunks::<LANES>().0.iter());
        match_target! {
            "x86_64+avx2" => convert(luma, blue.zip(red), out),
            _ => panic!("this test needs AVX2 for {:?}", (luma, blue, red, out)),
        }
    }

    #[test]
    fn every_colour_gets_the_levels_of_libjpeg() {
        let reds: Vec<u8> = (0..=255).collect();
        let mut out = [[[0; LANES]; 3]; 256 / LANES];
        for luma in [0, 128, 255] {
            for blue in 0..=255 {
                converted([&[luma; 256], &[blue; 256], &reds], &mut out);
                for (pixel, &red) in out.as_flattened().as_flattened().chunks(3).zip(&reds) {
                    let [cb, cr] = [blue, red].map(|level| i32::from(level) - 128);
                    let sums = [91_881 * cr, -22_554 * cb - 46_802 * cr, 116_130 * cb];
                    let level = |sum: i32| (i32::from(luma) + ((sum + 32_768) >> 16)).clamp(0, 255) as u8;
                    assert_eq!(pixel, sums.map(level), "{luma} {blue} {red}");
                }
            }
        }
    }
}
