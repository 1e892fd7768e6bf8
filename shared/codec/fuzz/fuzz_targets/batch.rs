//! See the library's `batch` module.
#![no_main]

libfuzzer_sys::fuzz_target!(init: imgcalc_fuzz::write_seeds("batch"), |input: &[u8]| imgcalc_fuzz::check("batch", input));
