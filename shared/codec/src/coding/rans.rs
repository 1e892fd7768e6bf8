//! The entropy coder for words: range asymmetric numeral systems (Duda, arXiv:1311.2540) with 32-bit states
//! that are refilled 16 bits at a time. Successive words use different states, so that a processor can work on
//! them in parallel.

use super::CodingError;
use super::words::{Dictionary, SLOT_BITS, SLOTS, WORD_SYMBOLS};

pub(super) const LANES_MAX: usize = 8;
/// Lower bound of a state between words.
const STATE_MIN: u32 = 1 << 16;

/// Encodes words, given in decoding order, as the initial states and the 16-bit numbers with which the
/// decoder refills them.
pub(super) fn encode(words: &[u8], dictionary: &Dictionary, lanes: usize) -> (Vec<u32>, Vec<u16>) {
    let mut states = vec![STATE_MIN; lanes];
    let mut taken = Vec::with_capacity(words.len() / 2);
    for (at, &word) in words.iter().enumerate().rev() {
        let word = dictionary.words[usize::from(word)];
        let slots = u32::from(word.slots);
        let state = &mut states[at % lanes];
        if u64::from(*state) >= u64::from(slots) << (32 - SLOT_BITS) {
            taken.push(*state as u16);
            *state >>= 16;
        }
        *state = ((*state / slots) << SLOT_BITS) + *state % slots + u32::from(word.first);
    }
    taken.reverse();
    (states, taken)
}

#[derive(Clone, Debug)]
pub(super) struct Decoder<'a> {
    pub(super) states: [u32; LANES_MAX],
    pub(super) lanes: usize,
    /// The numbers that refill the states. `at` is the index of the next one.
    pub(super) input: &'a [[u8; 2]],
    pub(super) at: usize,
}

impl<'a> Decoder<'a> {
    /// The number of states is the number of lanes: 1, 2, 4 or 8.
    pub(super) fn new(states: &[u32], input: &'a [[u8; 2]]) -> Result<Self, CodingError> {
        let mut all = [STATE_MIN; LANES_MAX];
        let lanes = states.len();
        if !matches!(lanes, 1 | 2 | 4 | 8) || states.iter().any(|&state| state < STATE_MIN) {
            return Err(CodingError::Damaged);
        }
        all[..lanes].copy_from_slice(states);
        Ok(Decoder {
            states: all,
            lanes,
            input,
            at: 0,
        })
    }

    /// Maximum number of symbols that one turn of all lanes writes, including those after the end of its last word.
    pub(super) fn slack(&self) -> usize {
        self.lanes * WORD_SYMBOLS
    }

    /// Decodes whole turns into `out[from..]` until at least `target` is reached, and returns the end position.
    /// That position is below `target` + [`Decoder::slack`], and `out` must be at least that long.
    pub(super) fn fill(
        &mut self,
        dictionary: &Dictionary,
        out: &mut [i8],
        from: usize,
        target: usize,
    ) -> usize {
        let (words, slots) = (&*dictionary.words, &*dictionary.slots);
        self.words(from, target, |slot, position| {
            let word = &words[usize::from(slots[slot])];
            out[position..position + WORD_SYMBOLS].copy_from_slice(&word.symbols);
            (word.slots.into(), word.first.into(), word.length.into())
        })
    }

    /// Like [`Decoder::fill`], but `take` writes each word. It gets a slot of the word and the position of its first symbol, and
    /// returns the word's number of slots, its first slot and its length.
    #[inline(always)]
    pub(super) fn words(
        &mut self,
        from: usize,
        target: usize,
        take: impl FnMut(usize, usize) -> (u32, u32, usize),
    ) -> usize {
        match self.lanes {
            8 => self.turns::<8>(from, target, take),
            4 => self.turns::<4>(from, target, take),
            2 => self.turns::<2>(from, target, take),
            _ => self.turns::<1>(from, target, take),
        }
    }

    /// Whether all input was consumed and the states have returned to the encoder's initial state.
    pub(super) fn is_at_end(&self) -> bool {
        self.at == self.input.len() && self.states[..self.lanes].iter().all(|&state| state == STATE_MIN)
    }

    #[inline(always)]
    fn turns<const LANES: usize>(
        &mut self,
        from: usize,
        target: usize,
        mut take: impl FnMut(usize, usize) -> (u32, u32, usize),
    ) -> usize {
        let Some(&(mut states)) = self.states.first_chunk::<LANES>() else {
            return from;
        };
        let mut position = from;
        let mut at = self.at;
        while position < target {
            // Reads past the end of the input return zeros, so a damaged stream yields wrong symbols but
            // never causes an out-of-bounds access.
            let mut last = [[0; 2]; LANES];
            let window = match self.input.get(at..).and_then(|rest| rest.first_chunk::<LANES>()) {
                Some(window) => window,
                None => {
                    let rest = self.input.get(at..).unwrap_or_default();
                    last[..rest.len()].copy_from_slice(rest);
                    &last
                }
            };
            let mut taken = 0;
            for state in &mut states {
                let slot = *state as usize % SLOTS;
                let (slots, first, length) = take(slot, position);
                position += length;
                let next = slots * (*state >> SLOT_BITS) + (slot as u32 - first);
                let refilled = next << 16 | u32::from(u16::from_le_bytes(window[taken % LANES]));
                let short = next < STATE_MIN;
                *state = if short { refilled } else { next };
                taken += usize::from(short);
            }
            at += taken;
        }
        self.at = at;
        self.states[..LANES].copy_from_slice(&states);
        position
    }
}
