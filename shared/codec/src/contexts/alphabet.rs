//! The alphabets, as tables for asymmetric numeral systems (tANS: Duda, arXiv:1311.2540).
//!
//! Symbols share 512 slots by their likelihood. The slots that are left belong to an escape, after which any symbol follows
//! as plain bits. So an alphabet can code what its sample did not have.

use super::activity::LEVELS;
use super::plan::QUAD;
use crate::bits::BitReader;
use crate::coding::CodingError;
use std::sync::OnceLock;

pub(super) const SLOT_BITS: u32 = 9;
const SLOTS: usize = 1 << SLOT_BITS;
/// Successive symbols use different states, so that a processor can look them up in parallel.
pub(super) const STATES: usize = 4;
/// Where the alphabets for each purpose start. Those for quads of n cells start at n · [`LEVELS`].
pub(super) const GOING_ON: usize = 0;
pub(super) const MEANS: usize = (1 + QUAD) * LEVELS;
pub(super) const LARGE: usize = MEANS + LEVELS;
pub(super) const ALPHABETS: usize = LARGE + QUAD * LEVELS / 2;
/// Numbers below this are their own symbols.
const DIRECT: u32 = 32;
/// Marks the slots of an escape, and those of numbers whose low bits follow.
const ESCAPE: u32 = 1 << 16;
const LONG: u32 = 1 << 17;
const BASE_SHIFT: u32 = u32::BITS - SLOT_BITS;

/// For each slot, from the top: the base of the next state, the marks, the symbol (8 bits), and how many bits are added to the
/// base (8 bits). In place of its symbol, an escape has the number of plain bits.
pub(super) type Table = [u32; SLOTS];

/// The reverse of a table.
#[derive(Clone, Debug)]
pub(super) struct Codes {
    of_symbols: [Code; 256],
    /// The slots of one symbol after the other.
    slots: [u16; SLOTS],
}

#[derive(Clone, Copy, Debug, Default)]
struct Code {
    first: u16,
    share: u16,
    /// The most bits that a state takes.
    most: u8,
    /// 0 unless the symbol needs the escape.
    plain: u8,
}

#[derive(Clone, Debug)]
pub(super) struct Alphabets {
    /// The number of slots of each symbol of each alphabet.
    pub(super) shares: Vec<i16>,
    pub(super) tables: Vec<Table>,
    codes: OnceLock<Vec<Codes>>,
}

/// The base 2 logarithm of the number of symbols.
fn width(alphabet: usize) -> u8 {
    match alphabet / LEVELS {
        0 => 1,
        cells @ 1..=QUAD => 2 * cells as u8,
        _ => 6,
    }
}

/// The alphabet for the rest of a large magnitude, counted from [`LARGE`]. `sum` is that of the quad's magnitudes up to 3.
#[inline(always)]
pub(super) const fn of_large(sum: u32, level: u8) -> usize {
    (sum as usize / 3).saturating_sub(1) * LEVELS / 2 + level as usize / 2
}

/// The symbol for a number, and how many of its lowest bits follow that.
#[inline(always)]
pub(super) fn symbol_of(number: u32) -> (u8, u32) {
    if number < DIRECT {
        return (number as u8, 0);
    }
    let low = number.ilog2() - 1;
    ((DIRECT - 10 + 2 * low + (number >> low)) as u8, low)
}

/// Calls `visit` with each slot in order, its symbol, and how many slots of that symbol came before. The escape is the last symbol.
fn spread(shares: &[u16], mut visit: impl FnMut(usize, usize, u16)) {
    let owners = Vec::from_iter(
        shares
            .iter()
            .enumerate()
            .flat_map(|(symbol, &share)| std::iter::repeat_n(symbol, share.into())),
    );
    let mut seen = vec![0; shares.len()];
    for slot in 0..SLOTS {
        let symbol = owners[usize::from((slot as u16).reverse_bits() >> (16 - SLOT_BITS))];
        visit(slot, symbol, seen[symbol]);
        seen[symbol] += 1;
    }
}

/// The shares of each alphabet with that of its escape; `None` if they leave nothing for it.
fn with_escapes(mut all: &[i16]) -> impl Iterator<Item = Option<Vec<u16>>> {
    (0..ALPHABETS).map(move |alphabet| {
        let mut shares = Vec::from_iter(
            all.split_off(..1 << width(alphabet))?
                .iter()
                .map(|share| share.cast_unsigned()),
        );
        let spare = shares
            .iter()
            .try_fold(SLOTS as u16 - 1, |left, &share| left.checked_sub(share))?;
        shares.push(spare + 1);
        Some(shares)
    })
}

/// The shares that suit these counts. A symbol that is not worth a slot gets none.
fn shares_for(counts: &[u32]) -> Vec<i16> {
    let total: u64 = counts.iter().copied().map(u64::from).sum();
    let least = (total / (3 * SLOTS as u64)).max(2);
    let mut counts = Vec::from_iter(
        counts
            .iter()
            .map(|&count| u64::from(count))
            .map(|count| if count >= least { count } else { 0 }),
    );
    counts.push(total + 1 - counts.iter().sum::<u64>());
    // Sainte-Laguë's method, after one slot for each.
    let claim = |symbol: usize, share: i16| ((counts[symbol] << 16) / (2 * share as u64 + 1), symbol);
    let mut shares = Vec::from_iter(counts.iter().map(|&count| i16::from(count > 0)));
    let mut claims = std::collections::BinaryHeap::from_iter(
        (0..counts.len())
            .filter(|&symbol| counts[symbol] > 0)
            .map(|symbol| claim(symbol, 1)),
    );
    for _ in claims.len()..SLOTS {
        let mut best = claims.peek_mut().expect("the escape has a claim");
        shares[best.1] += 1;
        *best = claim(best.1, shares[best.1]);
    }
    shares.pop();
    shares
}

impl Alphabets {
    /// The number of symbols in all alphabets.
    pub(super) fn symbols() -> usize {
        (0..ALPHABETS).map(|alphabet| 1 << width(alphabet)).sum()
    }

    pub(super) fn new(shares: Vec<i16>) -> Result<Alphabets, CodingError> {
        let mut tables = vec![[0; SLOTS]; ALPHABETS];
        for (alphabet, (table, shares)) in tables.iter_mut().zip(with_escapes(&shares)).enumerate() {
            let shares = shares.ok_or(CodingError::Damaged)?;
            spread(&shares, |slot, symbol, nth| {
                let number = u32::from(shares[symbol] + nth);
                let bits = SLOT_BITS - number.ilog2();
                let is_escape = symbol + 1 == shares.len();
                let long = if alphabet >= MEANS && symbol as u32 >= DIRECT {
                    LONG
                } else {
                    0
                };
                let symbol = if is_escape {
                    ESCAPE | symbol.ilog2() << 8
                } else {
                    (symbol as u32) << 8
                };
                table[slot] = number << bits << BASE_SHIFT | long | symbol | bits;
            });
        }
        Ok(Alphabets {
            shares,
            tables,
            codes: OnceLock::new(),
        })
    }

    /// From how often each symbol of each alphabet occurred.
    pub(super) fn fit(counts: &[[u32; 256]]) -> Alphabets {
        let shares = counts
            .iter()
            .enumerate()
            .flat_map(|(alphabet, counts)| shares_for(&counts[..1 << width(alphabet)]));
        Alphabets::new(shares.collect()).expect("every escape has a slot")
    }

    pub(super) fn codes(&self) -> &[Codes] {
        self.codes.get_or_init(|| {
            with_escapes(&self.shares)
                .flatten()
                .map(|shares| Codes::new(&shares))
                .collect()
        })
    }
}

impl Codes {
    fn new(shares: &[u16]) -> Codes {
        let firsts = Vec::from_iter(
            shares
                .iter()
                .scan(0, |sum, share| Some(std::mem::replace(sum, *sum + share))),
        );
        let escape = shares.len() - 1;
        let code = |symbol: usize, plain: u32| Code {
            first: firsts[symbol],
            share: shares[symbol],
            most: (SLOT_BITS - shares[symbol].ilog2()) as u8,
            plain: plain as u8,
        };
        let mut slots = [0; SLOTS];
        spread(shares, |slot, symbol, nth| {
            slots[usize::from(firsts[symbol] + nth)] = slot as u16
        });
        let of_symbols = std::array::from_fn(|symbol| {
            if symbol < escape && shares[symbol] > 0 {
                code(symbol, 0)
            } else {
                code(escape, escape.ilog2())
            }
        });
        Codes { of_symbols, slots }
    }

    /// Moves a state back to before a symbol. Returns the bits that a reader takes for that symbol, and their number.
    #[inline(always)]
    pub(super) fn put(&self, state: &mut u32, symbol: u8) -> (u32, u32) {
        let code = self.of_symbols[usize::from(symbol)];
        let number = *state + SLOTS as u32;
        let count = u32::from(code.most) - u32::from(number >> code.most < code.share.into());
        *state = self.slots
            [(u32::from(code.first) + (number >> count) - u32::from(code.share)) as usize % SLOTS]
            .into();
        let plain = u32::from(symbol) & ((1 << code.plain) - 1);
        (
            number & ((1 << count) - 1) | plain << count,
            count + u32::from(code.plain),
        )
    }
}

#[derive(Clone, Copy)]
pub(super) struct Reader<'a> {
    pub(super) bits: BitReader<'a>,
    pub(super) states: [u32; STATES],
}

impl Reader<'_> {
    /// Reads a symbol, or a number if the alphabet is for those.
    #[inline(always)]
    pub(super) fn one(&mut self, slots: &[u32], alphabet: usize) -> u16 {
        self.next(slots, alphabet, &mut self.bits.peek())
    }

    /// Reads one for each input. It works on a copy of itself, which stays in registers.
    #[inline(always)]
    pub(super) fn each<T: Copy>(
        &mut self,
        tables: &[Table],
        inputs: &[T],
        alphabet: impl Fn(T) -> usize,
        out: &mut [u16],
    ) {
        let slots = tables.as_flattened();
        let mut own = *self;
        let (turns, rest) = inputs.as_chunks::<STATES>();
        let out = out[..inputs.len()].as_chunks_mut::<STATES>();
        for (turn, out) in turns.iter().zip(out.0) {
            let mut ahead = own.bits.peek();
            // The compiler would not unroll a loop.
            out[0] = own.next(slots, alphabet(turn[0]), &mut ahead);
            out[1] = own.next(slots, alphabet(turn[1]), &mut ahead);
            out[2] = own.next(slots, alphabet(turn[2]), &mut ahead);
            out[3] = own.next(slots, alphabet(turn[3]), &mut ahead);
        }
        for (&input, out) in rest.iter().zip(out.1) {
            *out = own.one(slots, alphabet(input));
        }
        *self = own;
    }

    #[inline(always)]
    fn next(&mut self, slots: &[u32], alphabet: usize, ahead: &mut u64) -> u16 {
        let [first, second, third, fourth] = self.states;
        let slot = slots[alphabet * SLOTS + first as usize];
        let count = slot % 32;
        self.states = [
            second,
            third,
            fourth,
            (slot >> BASE_SHIFT) + (*ahead as u32 & ((1 << count) - 1)),
        ];
        *ahead >>= count;
        self.bits.at += count as usize;
        let mut symbol = slot >> 8 & 255;
        if slot & (ESCAPE | LONG) != 0 {
            std::hint::cold_path();
            if slot & ESCAPE != 0 {
                symbol = self.bits.take(symbol);
            }
            if slot & LONG != 0 && symbol >= DIRECT {
                let low = (symbol - DIRECT) / 2 + 4;
                symbol = (2 + symbol % 2) << low | self.bits.take(low);
            }
            *ahead = self.bits.peek();
        }
        symbol as u16
    }

    /// Whether the states are those that a writer starts from.
    pub(super) fn has_ended(&self) -> bool {
        self.states == [0; STATES]
    }
}
