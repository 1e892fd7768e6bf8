//! See the library's `package` module.
#![no_main]

libfuzzer_sys::fuzz_target!(init: imgcalc_fuzz::write_seeds("package"), |input: &[u8]| imgcalc_fuzz::check("package", input));
