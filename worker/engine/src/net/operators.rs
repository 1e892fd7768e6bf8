//! Keeps scripts from the files of a worker. Whoever can write to a base can supply a script.

#![allow(unsafe_code)] // declares a C++ function

use crate::EngineError;
use crate::native::to_result;
use std::ffi::c_char;
use std::sync::Mutex;

// SAFETY: this is its declaration in operators.cpp.
unsafe extern "C" {
    fn imgcalc_remove_file_operators() -> *const c_char;
}

/// From now on, a script that calls `torch.from_file` or `torch.save` cannot be loaded.
pub(super) fn forbid_files() -> Result<(), EngineError> {
    static ALONE: Mutex<()> = Mutex::new(());
    let _alone = ALONE.lock();
    // SAFETY: only one thread at a time reads and changes these lists, and no script is loaded before they are empty.
    to_result(unsafe { imgcalc_remove_file_operators() })
}
