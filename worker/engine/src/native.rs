//! Error handling shared by this crate's C++ functions.

#![allow(unsafe_code)] // reads the error messages from C functions

use crate::EngineError;
use std::ffi::{CStr, c_char};
use tch::TchError;

/// The result of a C++ function that returns an error message, or null on success.
pub(crate) fn to_result(reason: *const c_char) -> Result<(), EngineError> {
    Ok(to_text(reason).map_err(TchError::Torch)?)
}

/// Like [`to_result`], with the message as it is.
pub(crate) fn to_text(reason: *const c_char) -> Result<(), String> {
    if reason.is_null() {
        return Ok(());
    }
    // SAFETY: the text lives until this thread's next call.
    Err(unsafe { CStr::from_ptr(reason) }.to_string_lossy().into_owned())
}
