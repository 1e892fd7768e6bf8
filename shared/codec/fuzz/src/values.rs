//! Encodes and decodes arbitrary values. The encoder must support all of them.
//!
//! ```text
//! u8   values per row - 1 (bits 0-3), rows per plane - 1 (bits 4-7)
//! u8   type of the values (bits 0-1): 16 bits, 8 bits, 8 bits followed by a repeat count, 4 bits; left shift
//!      (bits 2-5); repeat count for the whole sequence (bits 6-7): 1, 2, 16, 128
//! …    the values
//! ```

use super::input::Input;
use super::run::{assert_round_trip, shape};

/// Few enough to process several thousand inputs per second.
const VALUES_MAX: usize = 1_500;
/// Limit for sequences with the most repetitions: more values than the encoder samples to choose a coding.
const VALUES_MANY: usize = 17_000;

/// Panics unless these values survive encoding and decoding.
pub fn check(input: &[u8]) {
    let mut input = Input(input);
    let shape = shape(input.byte());
    let how = input.byte();
    let bytes = input.0;
    let small = |byte: u8| i16::from(byte as i8);
    let mut values: Vec<i16> = match how & 3 {
        0 => bytes
            .as_chunks()
            .0
            .iter()
            .map(|&pair| i16::from_le_bytes(pair))
            .collect(),
        1 => bytes.iter().map(|&byte| small(byte)).collect(),
        2 => {
            let pairs = bytes.as_chunks::<2>().0.iter();
            pairs
                .flat_map(|&[value, count]| std::iter::repeat_n(small(value), usize::from(count)))
                .collect()
        }
        _ => bytes
            .iter()
            .flat_map(|&byte| [small(byte) >> 4, small(byte << 4) >> 4])
            .collect(),
    };
    for value in &mut values {
        *value <<= how >> 2 & 15;
    }
    let (times, most) = match how >> 6 {
        0 => (1, VALUES_MAX),
        1 => (2, VALUES_MAX),
        2 => (16, VALUES_MAX),
        _ => (128, VALUES_MANY),
    };
    let all: Vec<i16> = std::iter::repeat_n(values, times).flatten().take(most).collect();
    assert_round_trip(&all, shape);
}
