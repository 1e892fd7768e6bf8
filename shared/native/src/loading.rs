//! What the libraries that are loaded at run time have in common.

#![allow(unsafe_code)] // calls a C library

use std::ptr::NonNull;

/// Part of every message about a library that is missing or too old.
pub(crate) const NAME_THE_FILE: &str = "or name the library's file in";

/// Whether a decoder has failed for this reason because of the installation, and not because of the file.
pub fn lacks_library(reason: &str) -> bool {
    reason.contains(NAME_THE_FILE)
}

/// Declares the functions once, for the struct `Library` and for loading them.
macro_rules! functions {
    ($($field:ident = $symbol:ident($($argument:ty),*) -> $result:ty;)*) => {
        pub(super) struct Library {
            $($field: unsafe extern "C" fn($($argument),*) -> $result,)*
            _loaded: libloading::Library,
        }

        impl Library {
            fn load(file: &std::ffi::OsStr) -> Result<Library, libloading::Error> {
                // SAFETY: the signatures are those in the library's header, and it stays loaded as long as the pointers exist.
                unsafe {
                    let loaded = libloading::Library::new(file)?;
                    Ok(Library { $($field: *loaded.get(stringify!($symbol))?,)* _loaded: loaded })
                }
            }
        }
    };
}
pub(crate) use functions;

/// An object of a library, with the function that frees it.
pub(crate) struct Owned<T>(pub(crate) *mut T, unsafe extern "C" fn(*mut T));

impl<T> Owned<T> {
    pub(crate) fn new(object: *mut T, free: unsafe extern "C" fn(*mut T)) -> Result<Self, String> {
        let object = NonNull::new(object).ok_or("its codec is out of memory")?;
        Ok(Owned(object.as_ptr(), free))
    }
}

impl<T> Drop for Owned<T> {
    fn drop(&mut self) {
        // SAFETY: this is the object's own function, and it runs once.
        unsafe { (self.1)(self.0) }
    }
}
