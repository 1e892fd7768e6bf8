//! See the function `picture` in the module `targets`.
#![no_main]

libfuzzer_sys::fuzz_target!(init: imgcalc_host_fuzz::write_seeds("picture"), |input: &[u8]| imgcalc_host_fuzz::check("picture", input));
