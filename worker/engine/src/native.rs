//! Error handling shared by this crate's C++ functions.

#![allow(unsafe_code)] // reads the error messages from C functions

use crate::EngineError;
use std::ffi::{CStr, c_char};
use tch::TchError;

/// The result of a C++ function that returns an error message, or null on success.
pub(crate) fn to_result(reason: *const c_char) -> Result<(), EngineError> {
    if reason.is_null() {
        return Ok(());
    }
    // SAFETY: the text lives until this thread's next call.
    let reason = unsafe { CStr::from_ptr(reason) };
    Err(TchError::Torch(reason.to_string_lossy().into_owned()).into())
}
