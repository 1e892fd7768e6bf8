//! A symbol is 16 · a class of runs + a class of values. Plain bits say which run and which value of those classes.

/// For each class of runs: its first run, its plain bits, and what it takes off a block's activity.
pub(super) const RUN_FIRSTS: [u8; 16] = [0, 1, 2, 3, 4, 6, 8, 12, 16, 24, 32, 48, 64, 128, 0, 0];
pub(super) const RUN_BITS: [u8; 16] = [0, 0, 0, 0, 1, 1, 2, 2, 3, 3, 4, 4, 6, 8, 0, 0];
pub(super) const RUN_WEIGHTS: [u8; 16] = [0, 6, 10, 13, 15, 18, 20, 24, 26, 30, 33, 36, 36, 36, 0, 0];
const RUN_CLASSES: u8 = 14;
/// The same for the zigzags of values, which add to the activity. Class 0 has only the value 0.
pub(super) const VALUE_FIRSTS: [u8; 16] = [0, 1, 3, 5, 7, 9, 13, 17, 25, 33, 49, 65, 129, 255, 255, 255];
pub(super) const VALUE_BITS: [u8; 16] = [0, 1, 1, 1, 1, 2, 2, 3, 3, 4, 4, 6, 7, 8, 10, 16];
pub(super) const VALUE_WEIGHTS: [u8; 16] = [0, 0, 10, 15, 18, 21, 24, 26, 27, 27, 27, 27, 27, 27, 27, 27];
/// The weight of a symbol with both classes 0.
pub(super) const WEIGHT: u8 = 36;

/// The block has no further value. In ring 0, the prediction is right.
pub(super) const END: u8 = 0;
/// Its plain bits are a symbol that has no code. It is the highest symbol.
pub(super) const ESCAPE: u8 = 240;
/// A symbol with more plain bits has no code, so that a reader can take two symbols from 56 bits.
const PLAIN_BITS_MAX: u8 = 19;

/// Whether it stands for a value, or for the end.
pub(super) fn exists(symbol: u8) -> bool {
    symbol == END || !symbol.is_multiple_of(16) && symbol / 16 < RUN_CLASSES
}

pub(super) fn can_have_code(symbol: u8) -> bool {
    symbol == ESCAPE || exists(symbol) && plain_bits(symbol) <= PLAIN_BITS_MAX
}

#[inline(always)]
pub(super) fn plain_bits(symbol: u8) -> u8 {
    RUN_BITS[usize::from(symbol / 16)] + VALUE_BITS[usize::from(symbol % 16)]
}

/// What the activity of a block moves towards after this symbol, from 0 to 63.
#[inline(always)]
pub(super) fn weight(symbol: u8) -> u8 {
    WEIGHT + VALUE_WEIGHTS[usize::from(symbol % 16)] - RUN_WEIGHTS[usize::from(symbol / 16)]
}

/// The first class of each number.
const fn classes<const N: usize>(firsts: &[u8; 16], bits: &[u8; 16]) -> [u8; N] {
    let mut classes = [0; N];
    let mut number = 1;
    while number < N {
        let before = classes[number - 1] as usize;
        classes[number] = before as u8 + (number >= firsts[before] as usize + (1 << bits[before])) as u8;
        number += 1;
    }
    classes
}

static CLASS_OF_RUN: [u8; 129] = classes(&RUN_FIRSTS, &RUN_BITS);
static CLASS_OF_ZIGZAG: [u8; 1280] = classes(&VALUE_FIRSTS, &VALUE_BITS);

/// A symbol as a reader finds it.
#[derive(Clone, Copy)]
pub(super) struct Token {
    /// 256 · the symbol + the number of the bits of `window` that belong to it.
    pub(super) slot: u16,
    /// Those bits end with its plain bits: first those of the run, and then those of the value.
    pub(super) window: u32,
}

impl Token {
    /// The value 0 needs the run 0. The window holds only the plain bits.
    #[inline(always)]
    pub(super) fn of(run: usize, value: i16) -> Token {
        let zigzag = usize::from(((value << 1) ^ (value >> 15)).cast_unsigned());
        let run_class = CLASS_OF_RUN[run.min(CLASS_OF_RUN.len() - 1)] % 16;
        let value_class = CLASS_OF_ZIGZAG[zigzag.min(CLASS_OF_ZIGZAG.len() - 1)] % 16;
        let symbol = 16 * run_class + value_class;
        let of_run = run - usize::from(RUN_FIRSTS[usize::from(run_class)]);
        let of_value = zigzag - usize::from(VALUE_FIRSTS[usize::from(value_class)]);
        Token {
            slot: u16::from_be_bytes([symbol, plain_bits(symbol)]),
            window: (of_run | of_value << RUN_BITS[usize::from(run_class)]) as u32,
        }
    }

    #[inline(always)]
    pub(super) fn symbol(self) -> u8 {
        self.slot.to_be_bytes()[0]
    }

    #[inline(always)]
    pub(super) fn run_and_value(self) -> (u32, i16) {
        let [symbol, length] = self.slot.to_be_bytes();
        let run_class = usize::from(symbol / 16);
        let value_class = usize::from(symbol % 16);
        let plain = self.window >> (length - plain_bits(symbol));
        let low = |bits: u32, count: u8| bits & ((1 << count) - 1);
        let run = u32::from(RUN_FIRSTS[run_class]) + low(plain, RUN_BITS[run_class]);
        let zigzag = (u32::from(VALUE_FIRSTS[value_class])
            + low(plain >> RUN_BITS[run_class], VALUE_BITS[value_class])) as u16;
        (run, (zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_run_and_every_value_has_a_token() {
        let values = (i16::MIN..=i16::MAX).filter(|&value| value != 0);
        for (run, value) in (0..super::super::scan::CELLS_MAX).cycle().zip(values) {
            let token = Token::of(run, value);
            assert!(exists(token.symbol()) && token.window >> plain_bits(token.symbol()) == 0);
            assert_eq!(token.run_and_value(), (run as u32, value));
        }
    }
}
