//! Error handling shared by this crate's C++ functions, and the end of a process that has loaded them.

#![allow(unsafe_code)] // reads the error messages from C functions, and calls `_exit`

use crate::EngineError;
use std::ffi::{CStr, c_char, c_int};
use std::io::Write;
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

/// Ends the process without libtorch's static destructors. They unregister every operator, which takes a third as long as loading.
pub fn exit(status: u8) -> ! {
    // SAFETY: this is its declaration in POSIX, and any thread may call it at any time.
    unsafe extern "C" {
        safe fn _exit(status: c_int) -> !;
    }
    let _ = std::io::stdout().flush();
    _exit(status.into())
}
