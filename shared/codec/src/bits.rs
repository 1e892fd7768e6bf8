//! Fields of a few bits, the lowest bit first.

#[derive(Clone, Debug, Default)]
pub(crate) struct BitWriter {
    bytes: Vec<u8>,
    /// The bits after the last whole four bytes, and their number.
    pending: u64,
    count: u32,
}

impl BitWriter {
    /// `bits` must be below 2^`count`, and `count` at most 32.
    #[inline(always)]
    pub(crate) fn put(&mut self, bits: u32, count: u32) {
        self.pending |= u64::from(bits) << self.count;
        self.count += count;
        if self.count >= 32 {
            self.bytes.extend((self.pending as u32).to_le_bytes());
            self.pending >>= 32;
            self.count -= 32;
        }
    }

    /// The number of bits so far.
    pub(crate) fn length(&self) -> usize {
        8 * self.bytes.len() + self.count as usize
    }

    /// Fills the last byte with zeros.
    pub(crate) fn finish(mut self) -> Vec<u8> {
        self.bytes
            .extend(&self.pending.to_le_bytes()[..self.count.div_ceil(8) as usize]);
        self.bytes
    }
}

#[derive(Clone, Copy)]
pub(crate) struct BitReader<'a> {
    /// The last seven are padding.
    pub(crate) bytes: &'a [u8],
    pub(crate) at: usize,
}

impl BitReader<'_> {
    /// The next 57 bits or more. Beyond the end they are zeros, so a caller checks its place only when it is done.
    #[inline(always)]
    pub(crate) fn peek(&self) -> u64 {
        let Some(word) = self
            .bytes
            .get(self.at / 8..self.at / 8 + 8)
            .and_then(<[u8]>::as_array)
        else {
            std::hint::cold_path();
            return 0;
        };
        u64::from_le_bytes(*word) >> (self.at % 8)
    }

    #[inline(always)]
    pub(crate) fn take(&mut self, count: u32) -> u32 {
        let bits = self.peek() as u32 & ((1 << count) - 1);
        self.at += count as usize;
        bits
    }
}
