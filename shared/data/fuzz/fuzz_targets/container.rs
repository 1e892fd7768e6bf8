//! See the library's function `container`.
#![no_main]

libfuzzer_sys::fuzz_target!(init: imgcalc_data_fuzz::start("container"), |input: &[u8]| imgcalc_data_fuzz::container(input));
