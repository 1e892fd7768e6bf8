//! A binary arithmetic coder with fixed probabilities. Counting, writing and reading have one interface, so that the
//! model is written only once.

/// A probability p stands for (2p + 1) / 2⁹, the chance of a 1.
const BITS: u32 = 9;
/// A decoder reads this many bytes more than its encoder wrote. They count as zeros.
const READ_AHEAD: usize = 3;

pub(super) trait Coder {
    /// Whether it ignores the bits that it is given.
    const READS: bool = false;

    /// Codes a bit and returns it. Without a context, both values are equally likely.
    fn bit(&mut self, context: Option<usize>, bit: bool) -> bool;
}

/// The zeros and ones in each context.
pub(super) struct Counter(Vec<[u64; 2]>);

pub(super) struct Encoder<'a> {
    range: Range<'a>,
    bytes: Vec<u8>,
}

pub(super) struct Decoder<'a> {
    range: Range<'a>,
    bytes: &'a [u8],
    read: usize,
    /// The last four bytes read, a number within the range.
    code: u32,
}

/// The numbers from `low` to `high` stand for the bits so far. Between two bits, their first bytes differ.
struct Range<'a> {
    probabilities: &'a [u8],
    low: u32,
    high: u32,
}

impl<'a> Range<'a> {
    fn new(probabilities: &'a [u8]) -> Self {
        Range {
            probabilities,
            low: 0,
            high: u32::MAX,
        }
    }

    /// Keeps the part that stands for a bit. `choose` gets the last number that stands for a 1, and returns the bit.
    fn narrow(&mut self, context: Option<usize>, choose: impl FnOnce(u32) -> bool) -> bool {
        let chance = context.map_or(1 << (BITS - 1), |at| 2 * u64::from(self.probabilities[at]) + 1);
        let middle = self.low + ((u64::from(self.high - self.low) * chance) >> BITS) as u32;
        let bit = choose(middle);
        if bit {
            self.high = middle;
        } else {
            self.low = middle + 1;
        }
        bit
    }

    /// Removes the first byte, if all numbers share it.
    fn shift(&mut self) -> Option<u8> {
        let first = (self.low >> 24 == self.high >> 24).then_some((self.low >> 24) as u8)?;
        (self.low, self.high) = (self.low << 8, self.high << 8 | 0xff);
        Some(first)
    }
}

impl Counter {
    pub(super) fn new(contexts: usize) -> Counter {
        Counter(vec![[0; 2]; contexts])
    }

    /// The Krichevsky–Trofimov estimate for each context.
    pub(super) fn probabilities(&self) -> Vec<u8> {
        let estimate = |&[zeros, ones]: &[u64; 2]| (128 * (2 * ones + 1) / (zeros + ones + 1)) as u8;
        self.0.iter().map(estimate).collect()
    }
}

impl Coder for Counter {
    fn bit(&mut self, context: Option<usize>, bit: bool) -> bool {
        if let Some(at) = context {
            self.0[at][usize::from(bit)] += 1;
        }
        bit
    }
}

impl<'a> Encoder<'a> {
    /// It appends to `bytes`.
    pub(super) fn new(probabilities: &'a [u8], bytes: Vec<u8>) -> Self {
        let range = Range::new(probabilities);
        Encoder { range, bytes }
    }

    pub(super) fn finish(mut self) -> Vec<u8> {
        // Followed by zeros, this byte is within the range.
        self.bytes.push((self.range.high >> 24) as u8);
        self.bytes
    }
}

impl Coder for Encoder<'_> {
    fn bit(&mut self, context: Option<usize>, bit: bool) -> bool {
        self.range.narrow(context, |_| bit);
        while let Some(byte) = self.range.shift() {
            self.bytes.push(byte);
        }
        bit
    }
}

impl<'a> Decoder<'a> {
    pub(super) fn new(probabilities: &'a [u8], bytes: &'a [u8]) -> Self {
        let mut decoder = Decoder {
            range: Range::new(probabilities),
            bytes,
            read: 0,
            code: 0,
        };
        (0..=READ_AHEAD).for_each(|_| decoder.next());
        decoder
    }

    /// Whether an encoder would have written as many bytes for the bits so far.
    pub(super) fn is_at_end(&self) -> bool {
        self.read == self.bytes.len() + READ_AHEAD
    }

    fn next(&mut self) {
        self.code = self.code << 8 | u32::from(self.bytes.get(self.read).copied().unwrap_or(0));
        self.read += 1;
    }
}

impl Coder for Decoder<'_> {
    const READS: bool = true;

    fn bit(&mut self, context: Option<usize>, _: bool) -> bool {
        let bit = self.range.narrow(context, |middle| self.code <= middle);
        while self.range.shift().is_some() {
            self.next();
        }
        bit
    }
}
