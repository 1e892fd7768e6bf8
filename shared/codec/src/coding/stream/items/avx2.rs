//! Decodes all eight lanes of a stream at once.

use super::{ItemBuffers, ROOM};
use crate::coding::rans::{Decoder, LANES_MAX};
use crate::coding::words::{SLOT_BITS, SLOTS, WORD_SYMBOLS};
use bytemuck::cast;
use std::arch::x86_64::*;

/// For each set of lanes that need a refill, a shuffle of bytes that hands them the next numbers. An index of 128 gives 0.
static REFILLS: Shuffles = {
    let (mut all, mut at) = ([[0x8080_8080; LANES_MAX]; 256], 0);
    while at < 256 * LANES_MAX {
        let (lanes, lane) = (at / LANES_MAX, at % LANES_MAX);
        if lanes >> lane & 1 == 1 {
            all[lanes][lane] = 0x8080_0100 + 0x0202 * (lanes % (1 << lane)).count_ones();
        }
        at += 1;
    }
    Shuffles(all)
};

#[repr(align(32))]
struct Shuffles([[u32; LANES_MAX]; 256]);

/// Like [`super::fill`], to which it leaves streams with fewer lanes, and the turns near the end of the input.
///
/// Each turn has to wait for the one before. Its items are written a turn late, so that this work fills the wait.
#[target_feature(enable = "avx2,bmi2,popcnt")]
pub(super) fn fill(
    decoder: &mut Decoder<'_>,
    buffers: &mut ItemBuffers,
    ready: (usize, usize),
    target: usize,
) -> (usize, usize) {
    if decoder.lanes < LANES_MAX {
        return ready;
    }
    let (mut states, slot_mask): (__m256i, _) = (cast(decoder.states), _mm256_set1_epi32(SLOTS as i32 - 1));
    let (mut count, mut symbols) = (ready.0, _mm256_set1_epi32(ready.1 as i32));
    let mut input = decoder.input.get(decoder.at..).unwrap_or_default();
    let (before, mut waiting, mut has_begun) = (input.len(), [[0_u8; 4]; LANES_MAX], false);
    let mut write = |turn: &[[u8; 4]; LANES_MAX], mut symbols: __m256i| {
        // Lanes are read faster from memory than from a register.
        for &[word, ..] in std::hint::black_box(turn) {
            let word = &buffers.words[usize::from(word)];
            let items: [u32; WORD_SYMBOLS] = cast(_mm256_add_epi32(cast(word.items), symbols));
            symbols = _mm256_add_epi32(symbols, _mm256_set1_epi32(word.length.cast_signed()));
            buffers.items[count % ROOM..][..WORD_SYMBOLS].copy_from_slice(&items);
            count += word.count;
        }
        symbols
    };
    while (_mm256_cvtsi256_si32(symbols) as usize) < target
        && let Some(&numbers) = input.first_chunk::<LANES_MAX>()
    {
        let pairs: [u64; 4] = cast(states);
        let step = |lane: usize| {
            buffers.slots[(pairs[lane / 2] >> (32 * (lane % 2))) as usize % SLOTS].cast_signed()
        };
        let all = _mm256_setr_epi32(
            step(0),
            step(1),
            step(2),
            step(3),
            step(4),
            step(5),
            step(6),
            step(7),
        );
        let high = _mm256_srli_epi32::<{ SLOT_BITS as i32 }>(states);
        let product = _mm256_mullo_epi32(high, _mm256_srli_epi32::<{ 8 + SLOT_BITS as i32 }>(all));
        let places = _mm256_and_si256(_mm256_srli_epi32::<8>(all), slot_mask);
        let next = _mm256_add_epi32(product, _mm256_add_epi32(high, places));
        let is_short = _mm256_cmpeq_epi32(_mm256_srli_epi32::<16>(next), _mm256_setzero_si256());
        let lanes = _mm256_movemask_ps(_mm256_castsi256_ps(is_short)) as u8;
        let numbers = _mm256_shuffle_epi8(
            _mm256_broadcastsi128_si256(cast(numbers)),
            cast(REFILLS.0[usize::from(lanes)]),
        );
        states = _mm256_or_si256(
            _mm256_blendv_epi8(next, _mm256_slli_epi32::<16>(next), is_short),
            numbers,
        );
        input = &input[lanes.count_ones() as usize..];
        if has_begun {
            symbols = write(&waiting, symbols);
        }
        (waiting, has_begun) = (cast(all), true);
    }
    if has_begun {
        symbols = write(&waiting, symbols);
    }
    decoder.states = cast(states);
    decoder.at += before - input.len();
    (count, _mm256_cvtsi256_si32(symbols) as usize)
}
