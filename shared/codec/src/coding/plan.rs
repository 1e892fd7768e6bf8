//! The encoder side of a dictionary: finds the alphabet and the threshold that code a stream in the fewest bits.

use super::words::{Alphabet, CODE_MAX, Dictionary, OTHER, SLOT_BITS, WORDS_MAX, likelihood};

/// Cost in bits of decoding a word, in addition to its size: one look-up, however short the word is.
const WORD_COST: f64 = 0.05;
/// Cost in bits of a symbol outside the alphabet, in addition to its word.
const OTHER_COST: f64 = 8.0;
/// Symbols that occur less than once in this many are left out of the alphabet. Both limits are tried.
const RARE: [u32; 2] = [64, 512];
/// Thresholds to try: a node is split if its likelihood is at least this many 65,536ths.
const THRESHOLDS: [u16; 5] = [16_384, 6_144, 3_072, 1_536, 512];

/// How to code a stream.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) alphabet: Alphabet,
    pub(super) threshold: u16,
    pub(super) dictionary: Dictionary,
}

impl Plan {
    /// Finds the best plan for symbols with these counts. The index is the symbol as an unsigned byte.
    pub(super) fn best(counts: &[u32; 256]) -> Plan {
        let mut best: Option<(f64, Plan)> = None;
        let mut dictionary = Dictionary::default();
        let mut before = None;
        for rare in RARE {
            let alphabet = alphabet(counts, rare);
            if before.as_ref() == Some(&alphabet) {
                continue;
            }
            for threshold in THRESHOLDS {
                // Smaller thresholds would create even more words.
                let Ok(likelihoods) = dictionary.grow(&alphabet, threshold) else {
                    break;
                };
                let cost = cost(&dictionary, &likelihoods);
                if best.as_ref().is_none_or(|(least, _)| cost < *least) {
                    let plan = Plan {
                        alphabet: alphabet.clone(),
                        threshold,
                        dictionary: dictionary.clone(),
                    };
                    best = Some((cost, plan));
                }
            }
            before = Some(alphabet);
        }
        best.map(|(_, plan)| plan)
            .expect("the largest threshold never creates too many words")
    }

    /// The index of the word that takes the fewest bits.
    pub(super) fn likeliest(&self) -> u8 {
        let words = &self.dictionary.words[..self.dictionary.count];
        (0..words.len()).max_by_key(|&at| words[at].slots).unwrap_or(0) as u8
    }
}

/// All symbols that are not rare, and [`OTHER`] if any are left out.
fn alphabet(counts: &[u32; 256], rare: u32) -> Alphabet {
    let total: u32 = counts.iter().sum();
    let most = counts[1..128]
        .iter()
        .chain(&counts[129..])
        .chain(&counts[..1])
        .max()
        .copied()
        .unwrap_or(0);
    let mut known = 0;
    let mut symbols = Vec::new();
    for symbol in -127..=127i8 {
        let count = counts[usize::from(symbol as u8)];
        if count > 0 && (u64::from(count) * u64::from(rare) >= u64::from(total) || count == most) {
            symbols.push((symbol, code(count, total)));
            known += count;
        }
    }
    if symbols.is_empty() {
        symbols.push((0, CODE_MAX));
    }
    if known < total {
        symbols.insert(0, (OTHER, code(total - known, total)));
    }
    symbols
}

/// The code whose likelihood is closest to `count / total`, on a logarithmic scale.
fn code(count: u32, total: u32) -> u8 {
    let share = ((u64::from(count) << 16) / u64::from(total.max(1))) as u32;
    let distance = |code: &u8| {
        let likelihood = likelihood(*code);
        if likelihood > share {
            likelihood * 64 / share.max(1)
        } else {
            share * 64 / likelihood.max(1)
        }
    };
    (0..=CODE_MAX).min_by_key(distance).unwrap_or(CODE_MAX)
}

/// Mean cost of a symbol in bits, including the penalties for slow decoding.
fn cost(dictionary: &Dictionary, likelihoods: &[u32; WORDS_MAX]) -> f64 {
    let (mut bits, mut symbols) = (0.0, 0.0);
    for (word, &likelihood) in dictionary.words[..dictionary.count].iter().zip(likelihoods) {
        let likelihood = f64::from(likelihood);
        let length = usize::from(word.length);
        bits += likelihood * (f64::from(SLOT_BITS) - f64::from(word.slots).log2() + WORD_COST);
        if word.symbols[length - 1] == OTHER {
            bits += likelihood * OTHER_COST;
        }
        symbols += likelihood * length as f64;
    }
    bits / symbols
}

/// The words of a dictionary as a tree, which is traversed symbol by symbol.
#[derive(Debug)]
pub(super) struct Tree {
    /// Position of each symbol within a node. The index is the symbol as an unsigned byte.
    places: [u8; 256],
    width: usize,
    /// For each node and symbol, either the next node or a word ([`Tree::WORD`] plus its index).
    next: Vec<u16>,
}

impl Tree {
    const WORD: u16 = 1 << 15;

    pub(super) fn of(plan: &Plan) -> Tree {
        let symbols = &plan.alphabet;
        // Unknown symbols map to the position of `OTHER`, which comes first if it is in the alphabet.
        let mut places = [0; 256];
        for (place, &(symbol, _)) in symbols.iter().enumerate() {
            places[usize::from(symbol as u8)] = place as u8;
        }
        let width = symbols.len();
        let mut next = vec![0; width];
        for (number, word) in plan.dictionary.words[..plan.dictionary.count].iter().enumerate() {
            let length = usize::from(word.length);
            let mut node = 0;
            for (depth, &symbol) in word.symbols[..length].iter().enumerate() {
                let at = node * width + usize::from(places[usize::from(symbol as u8)]);
                if depth + 1 == length {
                    next[at] = Tree::WORD | number as u16;
                } else {
                    if next[at] == 0 {
                        next[at] = (next.len() / width) as u16;
                        next.resize(next.len() + width, 0);
                    }
                    node = usize::from(next[at]);
                }
            }
        }
        Tree { places, width, next }
    }

    /// Follows the edge for a symbol and returns the next node. At the end of a word, appends the word and
    /// returns to the root, 0.
    pub(super) fn step(&self, node: u16, symbol: i8, words: &mut Vec<u8>) -> u16 {
        let next =
            self.next[usize::from(node) * self.width + usize::from(self.places[usize::from(symbol as u8)])];
        if next & Tree::WORD == 0 {
            return next;
        }
        words.push(next as u8);
        0
    }
}
