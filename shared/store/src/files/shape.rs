//! The pieces of the names that this program writes. A file is deleted only if its whole name has such a shape.

use imgcalc_shared::dataset::is_name;
use std::ops::RangeBounds;

/// Whether this is a number, padded with zeros to `width` digits.
pub fn is_number(text: &str, width: usize) -> bool {
    text.parse::<u64>()
        .is_ok_and(|number| format!("{number:0width$}") == text)
}

pub fn is_hex(text: &str, digits: impl RangeBounds<usize>) -> bool {
    digits.contains(&text.len()) && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

pub fn is_digest(text: &str) -> bool {
    is_hex(text, 64..=64)
}

pub fn is_build_id(text: &str) -> bool {
    text.rsplit_once('-')
        .is_some_and(|(name, hash)| is_name(name) && is_hex(hash, 8..=8))
}

pub fn is_row_group(text: &str) -> bool {
    text.strip_prefix("rg-")
        .is_some_and(|number| is_number(number, 5))
}
