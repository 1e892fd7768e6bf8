//! See the library's function `table`.
#![no_main]

libfuzzer_sys::fuzz_target!(init: imgcalc_data_fuzz::start("table"), |input: &[u8]| imgcalc_data_fuzz::table(input));
