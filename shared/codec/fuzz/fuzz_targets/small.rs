//! See the library's `codebook` module.
#![no_main]

libfuzzer_sys::fuzz_target!(init: imgcalc_fuzz::write_seeds("small"), |input: &[u8]| imgcalc_fuzz::check("small", input));
