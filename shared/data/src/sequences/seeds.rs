//! The seeds of random tests, which the environment can change.

use std::ops::Range;

/// The seeds that the environment asks for, by default this many.
pub(crate) fn seeds(count: u64) -> Range<u64> {
    let number = |name: &str| {
        std::env::var(name)
            .ok()
            .map(|text| text.parse::<u64>().expect(name))
    };
    let from = number("IMGCALC_TEST_SEED").unwrap_or(2);
    from..from + number("IMGCALC_SIMULATE_SEEDS").unwrap_or(count)
}
