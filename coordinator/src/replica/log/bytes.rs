//! Little-endian numbers at fixed positions, and checksums.

use super::VERSION;
use super::error::{Fault, damaged};
use imgcalc_shared::envelope::higher_version;

/// The number must lie within `bytes`.
pub(super) fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

/// The number must lie within `bytes`.
pub(super) fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

pub(super) fn put_u64(bytes: &mut [u8], at: usize, value: u64) {
    bytes[at..at + 8].copy_from_slice(&value.to_le_bytes());
}

pub(super) fn put_u32(bytes: &mut [u8], at: usize, value: u32) {
    bytes[at..at + 4].copy_from_slice(&value.to_le_bytes());
}

/// xxh3-64.
pub(super) fn checksum(bytes: &[u8]) -> u64 {
    twox_hash::XxHash3_64::oneshot(bytes)
}

/// Splits off the first `count` bytes; `None` if there are fewer.
pub(super) fn take<'a>(rest: &mut &'a [u8], count: usize) -> Option<&'a [u8]> {
    let (taken, left) = rest.split_at_checked(count)?;
    *rest = left;
    Some(taken)
}

/// The output function of splitmix64: turns any number into one that looks random.
pub(super) fn mixed(number: u64) -> u64 {
    let mut z = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// Puts the checksum of a sector into its last 8 bytes.
pub(super) fn seal(sector: &mut [u8]) {
    let at = sector.len() - 8;
    let sum = checksum(&sector[..at]);
    put_u64(sector, at, sum);
}

/// Checks the magic, checksum and version of a sealed sector. These are at the same offsets in every version.
pub(super) fn check_sealed(sector: &[u8], magic: [u8; 8]) -> Result<(), Fault> {
    let at = sector.len() - 8;
    if !sector.starts_with(&magic) || checksum(&sector[..at]) != u64_at(sector, at) {
        return damaged("its head does not match its checksum");
    }
    match u32_at(sector, 8) {
        0 => damaged("it has no version"),
        1..=VERSION => Ok(()),
        version => Err(Fault::OtherRelease(higher_version(version, VERSION))),
    }
}
