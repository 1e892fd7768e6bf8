//! See the library's `codebook` module.
#![no_main]

libfuzzer_sys::fuzz_target!(init: imgcalc_fuzz::write_seeds("codebook"), |input: &[u8]| imgcalc_fuzz::check("codebook", input));
