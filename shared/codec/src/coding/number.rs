//! Variable-length integers, and the zigzag mapping of signed integers to small unsigned ones.

use super::CodingError;
use crate::sealed::Fields;

/// Reads a number of at most 35 bits: seven bits per byte, least significant first. The top bit is set in every byte
/// except the last.
pub(super) fn take(fields: &mut Fields) -> Result<usize, CodingError> {
    let mut number = 0u64;
    for shift in (0..35).step_by(7) {
        let byte = fields.u8()?;
        number |= u64::from(byte & 127) << shift;
        if byte < 128 {
            return usize::try_from(number).map_err(|_| CodingError::Damaged);
        }
    }
    Err(CodingError::Damaged)
}

/// Appends a number in the form that [`take`] reads.
pub(super) fn put(mut number: u32, out: &mut Vec<u8>) {
    while number >= 128 {
        out.push(number as u8 | 128);
        number >>= 7;
    }
    out.push(number as u8);
}

/// Maps 0, −1, 1, −2 … to 0, 1, 2, 3 …
pub(crate) fn zigzag(value: i16) -> u16 {
    ((value << 1) ^ (value >> 15)) as u16
}

pub(crate) fn unzigzag(number: u16) -> i16 {
    (number >> 1) as i16 ^ -((number & 1) as i16)
}
