//! See the library's `contexts` module.
#![no_main]

libfuzzer_sys::fuzz_target!(init: imgcalc_fuzz::write_seeds("contexts"), |input: &[u8]| imgcalc_fuzz::check("contexts", input));
