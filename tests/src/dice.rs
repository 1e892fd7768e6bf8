//! Pseudo-random numbers that can be replayed from their seed.

use std::time::{SystemTime, UNIX_EPOCH};

/// Environment variable with the seed of a failed run, to replay it.
pub const SEED_VARIABLE: &str = "IMGCALC_TEST_SEED";

/// The splitmix64 generator.
#[derive(Clone, Debug)]
pub struct Dice {
    /// Pass this to [`Dice::new`] to replay the same numbers.
    pub seed: u64,
    state: u64,
}

impl Dice {
    pub fn new(seed: u64) -> Dice {
        Dice { seed, state: seed }
    }

    /// Starts from the seed in [`SEED_VARIABLE`], or from the clock if it is not set.
    ///
    /// # Panics
    /// If the variable is not a number.
    pub fn thrown() -> Dice {
        match std::env::var(SEED_VARIABLE) {
            Ok(text) => Dice::new(
                text.parse()
                    .unwrap_or_else(|_| panic!("{SEED_VARIABLE}={text} is not a seed")),
            ),
            Err(_) => {
                let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
                Dice::new(u64::from(since.subsec_nanos()) ^ since.as_secs())
            }
        }
    }

    /// The next number, uniform over all values.
    pub fn throw(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.state;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// A number below `end`, which must not be 0.
    pub fn below(&mut self, end: u64) -> u64 {
        self.throw() % end
    }

    /// A number in [0, 1).
    pub fn share(&mut self) -> f64 {
        self.below(1 << 32) as f64 / (1u64 << 32) as f64
    }

    pub fn shuffle<T>(&mut self, list: &mut [T]) {
        for last in (1..list.len()).rev() {
            list.swap(last, self.below(last as u64 + 1) as usize);
        }
    }
}
