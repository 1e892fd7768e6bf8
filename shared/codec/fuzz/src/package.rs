//! Packages, which are ONNX files, and the descriptions that they contain.
//!
//! ```text
//! u8   0: the rest is a complete file; 1: the rest is only the description in a package, as JSON
//! ```

use super::input::Input;
use super::memory::{assert_readable, within};
use imgcalc_shared::package::Package;

/// Memory needed to read a package, per byte. The worst case is an empty message: two bytes become a struct in a vector
/// that is being reallocated.
const MEMORY_PER_BYTE: usize = 200;

/// Panics if reading this package reveals a bug.
pub fn check(input: &[u8]) {
    let mut input = Input(input);
    let read = match input.byte() % 2 {
        0 => within(MEMORY_PER_BYTE * input.0.len() + 4096, "a package", || {
            Package::open(input.0).map_err(|error| error.to_string())
        }),
        _ => serde_json::from_slice(input.0)
            .map_err(|error| error.to_string())
            .and_then(|package: Package| package.check().map(|()| package)),
    };
    match read {
        Ok(package) => assert!(package.shape().values() > 0),
        Err(why) => assert_readable(&why),
    }
}
