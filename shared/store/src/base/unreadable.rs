//! Failures for stored objects that cannot be read: they are damaged, or a newer release wrote them.

use crate::Base;
use imgcalc_codec::column::ColumnError;
use imgcalc_codec::encoded::EncodedError;
use imgcalc_codec::sealed::BadBytes;
use imgcalc_shared::envelope::{BadEnvelope, NEWER};
use imgcalc_shared::task::{Failure, FailureClass};
use std::fmt::Display;

/// Why a reader refuses an object. A plain sentence describes damage.
pub trait Refusal: Display {
    fn is_newer(&self) -> bool {
        false
    }
}

impl Refusal for &str {}

impl Refusal for String {}

impl Refusal for BadEnvelope {
    fn is_newer(&self) -> bool {
        BadEnvelope::is_newer(self)
    }
}

impl Refusal for BadBytes {
    fn is_newer(&self) -> bool {
        BadBytes::is_newer(self)
    }
}

impl Refusal for ColumnError {
    fn is_newer(&self) -> bool {
        ColumnError::is_newer(self)
    }
}

impl Refusal for EncodedError {
    fn is_newer(&self) -> bool {
        EncodedError::is_newer(self)
    }
}

/// The failure for an object, such as `the manifest KEY in URL`. `verb` is `is` or `are`.
///
/// An object of a newer release is a failure of storage: this worker cannot read the base, but another one may, so it
/// does not count against the task.
pub fn failure(subject: impl Display, verb: &str, why: &dyn Refusal) -> Failure {
    if why.is_newer() {
        Failure::storage(format!("{subject} cannot be read: {why}"))
    } else {
        Failure::bad_data(format!("{subject} {verb} damaged: {why}"))
    }
}

/// Whether this is the [`failure`] for an object of a newer release.
pub fn is_newer(failure: &Failure) -> bool {
    failure.class == FailureClass::Storage && failure.message.contains(NEWER)
}

/// Fails if a newer release wrote the object under this key, which is about to be replaced.
pub fn check_replaceable<T>(
    base: &Base,
    key: &str,
    open: impl Fn(&[u8]) -> Result<T, BadEnvelope>,
) -> Result<(), Failure> {
    if !base.exists(key)? {
        return Ok(());
    }
    match open(&base.get(key)?) {
        Err(error) if error.is_newer() => Err(Failure::storage(format!(
            "{key} in {} cannot be replaced: {error}",
            base.url()
        ))),
        _ => Ok(()),
    }
}
