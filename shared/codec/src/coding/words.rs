//! The words of a stream: short sequences of symbols, so that one look-up decodes many values.
//!
//! A dictionary is a complete tree over the symbols of an alphabet (Tunstall, Synthesis of Noiseless
//! Compression Codes, 1967). Every node whose likelihood reaches a threshold has one child per symbol, and
//! the leaves are the words. Any sequence of symbols therefore splits into words in exactly one way. Only the
//! likelihoods of the symbols and the threshold are stored; encoder and decoder build the same tree from
//! them, using only integers.

use super::CodingError;

/// Maximum length of a word in symbols.
pub(super) const WORD_SYMBOLS: usize = 8;
/// Maximum number of words in a dictionary: a word's index must fit in one byte.
pub(super) const WORDS_MAX: usize = 256;
/// Base-2 logarithm of the number of slots, which the words of a dictionary share in proportion to their likelihood.
pub(super) const SLOT_BITS: u32 = 12;
pub(super) const SLOTS: usize = 1 << SLOT_BITS;
/// Stands for every symbol that is not in the alphabet, and always ends its word. The actual value is stored separately.
pub(super) const OTHER: i8 = i8::MIN;
const ONE: u32 = 1 << 24;

/// Symbols in ascending order with their likelihood codes. [`OTHER`] is the lowest symbol.
pub(super) type Alphabet = Vec<(i8, u8)>;

#[derive(Clone, Copy, Debug, Default)]
#[repr(align(16))]
pub(super) struct Word {
    /// Symbols of the word. Entries beyond `length` are unused.
    pub(super) symbols: [i8; WORD_SYMBOLS],
    pub(super) slots: u16,
    pub(super) first: u16,
    pub(super) length: u8,
}

#[derive(Clone, Debug)]
pub(super) struct Dictionary {
    pub(super) words: Box<[Word; WORDS_MAX]>,
    pub(super) count: usize,
    /// Index of the word that owns each slot.
    pub(super) slots: Box<[u8; SLOTS]>,
}

impl Default for Dictionary {
    fn default() -> Self {
        Dictionary {
            words: Box::new([Word::default(); WORDS_MAX]),
            count: 0,
            slots: Box::new([0; SLOTS]),
        }
    }
}

/// Likelihood of code c in 65,536ths, 2^(−c/8), before all likelihoods are normalised to sum to 1.
pub(super) fn likelihood(code: u8) -> u32 {
    // round(65536 · 2^(−f/8)) for f = 0…7
    const EIGHTHS: [u32; 8] = [65_536, 60_097, 55_109, 50_535, 46_341, 42_495, 38_968, 35_734];
    EIGHTHS[usize::from(code % 8)] >> (code / 8)
}

/// The largest code, which stands for a likelihood of about 1 in 65,536.
pub(super) const CODE_MAX: u8 = 127;

impl Dictionary {
    /// Builds the tree by splitting all nodes whose likelihood is at least `threshold` / 65,536. Returns the
    /// likelihood of each word in units of 2⁻²⁴.
    pub(super) fn grow(
        &mut self,
        alphabet: &[(i8, u8)],
        threshold: u16,
    ) -> Result<[u32; WORDS_MAX], CodingError> {
        let possible = alphabet.iter().all(|&(_, code)| code <= CODE_MAX);
        if alphabet.is_empty() || alphabet.len() > WORDS_MAX || !possible {
            return Err(CodingError::Damaged);
        }
        let total: u32 = alphabet.iter().map(|&(_, code)| likelihood(code)).sum();
        let mut shares = [(0i8, 0u32); WORDS_MAX];
        for (share, &(symbol, code)) in shares.iter_mut().zip(alphabet) {
            let scaled = (u64::from(likelihood(code)) << 16) / u64::from(total);
            *share = (symbol, scaled as u32);
        }
        let shares = &shares[..alphabet.len()];
        self.count = 0;
        let threshold = u32::from(threshold) << 8;
        let mut likelihoods = [0u32; WORDS_MAX];
        self.divide([0; WORD_SYMBOLS], 0, ONE, shares, threshold, &mut likelihoods)?;
        self.share_out(&likelihoods)?;
        Ok(likelihoods)
    }

    fn divide(
        &mut self,
        mut symbols: [i8; WORD_SYMBOLS],
        length: usize,
        likelihood: u32,
        shares: &[(i8, u32)],
        threshold: u32,
        likelihoods: &mut [u32; WORDS_MAX],
    ) -> Result<(), CodingError> {
        for &(symbol, share) in shares {
            let child = ((u64::from(likelihood) * u64::from(share)) >> 16) as u32;
            symbols[length] = symbol;
            if symbol != OTHER && length + 1 < WORD_SYMBOLS && child >= threshold {
                self.divide(symbols, length + 1, child, shares, threshold, likelihoods)?;
                continue;
            }
            if self.count == WORDS_MAX {
                return Err(CodingError::Damaged);
            }
            likelihoods[self.count] = child;
            self.words[self.count] = Word {
                symbols,
                length: length as u8 + 1,
                ..Word::default()
            };
            self.count += 1;
        }
        Ok(())
    }

    /// Assigns slots to words in proportion to their likelihood, at least one each. The largest word absorbs
    /// the rounding error.
    fn share_out(&mut self, likelihoods: &[u32; WORDS_MAX]) -> Result<(), CodingError> {
        const SHIFT: u32 = 24 - SLOT_BITS;
        let mut sum = 0;
        let mut largest = 0;
        let mut counts = [0i32; WORDS_MAX];
        for (at, &likelihood) in likelihoods[..self.count].iter().enumerate() {
            let slots = ((likelihood + (1 << (SHIFT - 1))) >> SHIFT).max(1) as i32;
            counts[at] = slots;
            sum += slots;
            if slots > counts[largest] {
                largest = at;
            }
        }
        counts[largest] += SLOTS as i32 - sum;
        if counts[largest] < 1 {
            return Err(CodingError::Damaged);
        }
        let mut first = 0;
        for (at, (word, &slots)) in self.words.iter_mut().zip(&counts[..self.count]).enumerate() {
            let slots = slots as usize;
            word.slots = slots as u16;
            word.first = first as u16;
            self.slots[first..first + slots].fill(at as u8);
            first += slots;
        }
        Ok(())
    }
}
