//! Recognises the objects of release 87673cb that only `imgcalc migrate` reads, so that they are not called damaged.

use crate::Base;
use imgcalc_codec::Layout;
use imgcalc_codec::sealed::checksum;
use imgcalc_shared::envelope;
use imgcalc_shared::task::{Failure, FailureClass};
use serde::de::IgnoredAny;
use std::collections::BTreeMap;

/// Largest object that is read only to see which release wrote it, in bytes.
const BYTES_MAX: u64 = 1 << 30;

/// Whether that release wrote this object, in a form that has changed since. A checksum must confirm it.
pub fn wrote(object: &[u8]) -> bool {
    let lacks = |what: &str, field: &str| {
        let fields = envelope::open::<BTreeMap<String, IgnoredAny>>(what, 1, object);
        fields.is_ok_and(|fields| !fields.contains_key(field))
    };
    let number = |at: usize| Some(u32::from_le_bytes(*object.get(at..)?.first_chunk()?) as usize);
    let is_sealed = |start: usize, end: usize, stated: usize| {
        Some(checksum(object.get(start..end)?).to_le_bytes() == *object.get(stated..)?.first_chunk()?)
    };
    // Pixels and kept files had version 0.
    let pixels = || {
        let end = 36 + 12 * number(16)?.div_ceil(number(32)?.max(1));
        is_sealed(0, end, end)
    };
    let files = || is_sealed(0, object.len() - 8, object.len() - 8);
    // Columns had today's version, but 24 bytes for each chunk in their footer, not 12.
    let columns = || {
        let end = object.len().checked_sub(28)?;
        let start = end.checked_sub(number(end)?)?;
        let layout = Layout::from_bytes(*object.get(start..)?.first_chunk()?).ok()?;
        let chunks = (number(start + 16)? >> 16) * usize::from(layout.channels());
        Some(
            number(start + 28)? == chunks
                && end - start == 32 + 24 * chunks
                && is_sealed(start, end, end + 4)?,
        )
    };
    lacks("imgcalc-manifest", "notes")
        || lacks("imgcalc-weights-file", "representation")
        || (object.starts_with(b"imgcalc-pixels\0\0") && pixels() == Some(true))
        || (object.starts_with(b"imgcalc-files\0\0\0") && files() == Some(true))
        || (object.starts_with(b"imgcalc-column\x01\0") && columns() == Some(true))
}

/// Fails if that release wrote this object.
pub fn check(name: &str, object: &[u8]) -> Result<(), Failure> {
    if !wrote(object) {
        return Ok(());
    }
    Err(Failure::bad_data(format!(
        "{name} was written by the first release (commit 87673cb); convert its base with `imgcalc migrate --base OLD NEW`"
    )))
}

/// Replaces the failure to read an object, if the reason is that that release wrote it.
pub fn explained(base: &Base, key: &str, failure: Failure) -> Failure {
    let is_small = |bytes: Option<u64>| bytes.is_some_and(|bytes| bytes <= BYTES_MAX);
    if failure.class != FailureClass::BadData || !base.head(key).is_ok_and(is_small) {
        return failure;
    }
    let checked = base
        .get(key)
        .map(|object| check(&format!("{key} in {}", base.url()), &object));
    checked.ok().and_then(Result::err).unwrap_or(failure)
}
