//! See the library's `column` module.
#![no_main]

libfuzzer_sys::fuzz_target!(init: imgcalc_fuzz::write_seeds("column"), |input: &[u8]| imgcalc_fuzz::check("column", input));
