//! Reads the Huffman codes of JPEG files.

/// Codes up to this length are looked up in one step. Longer ones are rare.
const QUICK_BITS: usize = 9;

/// A table of Huffman codes.
pub struct Huffman {
    /// Indexed by the next bits: symbol and length of the code that they start with. The length is 0 if the code is longer.
    quick: [(u8, u8); 1 << QUICK_BITS],
    /// For each code length: the first number above all codes of that length, and the difference between a symbol's
    /// position and its code.
    lengths: [(u32, i32); 17],
    symbols: Vec<u8>,
}

impl Huffman {
    /// `counts` holds the number of codes of each length, from 1 to 16 bits.
    pub fn new(counts: &[u8; 16], symbols: &[u8]) -> Option<Huffman> {
        let mut table = Huffman {
            quick: [(0, 0); 1 << QUICK_BITS],
            lengths: [(0, 0); 17],
            symbols: symbols.to_vec(),
        };
        let (mut code, mut position) = (0_u32, 0);
        for (length, &count) in (1..).zip(counts) {
            table.lengths[length].1 = position as i32 - code as i32;
            for _ in 0..count {
                if length <= QUICK_BITS {
                    let unused = QUICK_BITS - length;
                    let first = (code as usize) << unused;
                    let entries = table.quick.get_mut(first..first + (1 << unused))?;
                    entries.fill((*symbols.get(position)?, length as u8));
                }
                code += 1;
                position += 1;
            }
            table.lengths[length].0 = code;
            code <<= 1;
        }
        Some(table)
    }

    /// The tables of ITU-T T.81, annex K.3, which frames of Motion JPEG use without stating them. Places 0 to 3 are for DC
    /// coefficients, and 4 to 7 for the others.
    pub(super) fn standard(place: usize) -> Option<Huffman> {
        let (counts, first): ([u8; 16], &[u8]) = match place {
            0 => ([0, 1, 5, 1, 1, 1, 1, 1, 1, 0, 0, 0, 0, 0, 0, 0], &[]),
            1 => ([0, 3, 1, 1, 1, 1, 1, 1, 1, 1, 1, 0, 0, 0, 0, 0], &[]),
            4 => (
                [0, 2, 1, 3, 3, 2, 4, 3, 5, 5, 4, 4, 0, 0, 1, 125],
                &[
                    0x01, 0x02, 0x03, 0x00, 0x04, 0x11, 0x05, 0x12, 0x21, 0x31, 0x41, 0x06, 0x13, 0x51, 0x61,
                    0x07, 0x22, 0x71, 0x14, 0x32, 0x81, 0x91, 0xA1, 0x08, 0x23, 0x42, 0xB1, 0xC1, 0x15, 0x52,
                    0xD1, 0xF0, 0x24, 0x33, 0x62, 0x72, 0x82,
                ],
            ),
            5 => (
                [0, 2, 1, 2, 4, 4, 3, 4, 7, 5, 4, 4, 0, 1, 2, 119],
                &[
                    0x00, 0x01, 0x02, 0x03, 0x11, 0x04, 0x05, 0x21, 0x31, 0x06, 0x12, 0x41, 0x51, 0x07, 0x61,
                    0x71, 0x13, 0x22, 0x32, 0x81, 0x08, 0x14, 0x42, 0x91, 0xA1, 0xB1, 0xC1, 0x09, 0x23, 0x33,
                    0x52, 0xF0, 0x15, 0x62, 0x72, 0xD1, 0x0A, 0x16, 0x24, 0x34, 0xE1, 0x25, 0xF1,
                ],
            ),
            _ => return None,
        };
        // The other symbols follow in ascending order.
        let exists = |symbol: &u8| {
            if place < 4 {
                *symbol < 12
            } else {
                matches!(symbol & 15, 1..=10)
            }
        };
        let others = (0..=u8::MAX).filter(|symbol| exists(symbol) && !first.contains(symbol));
        let symbols: Vec<u8> = first.iter().copied().chain(others).collect();
        Huffman::new(&counts, &symbols)
    }
}

/// The bits of a scan.
pub struct Bits<'a> {
    rest: &'a [u8],
    /// The next bits, most significant first.
    next: u64,
    held: u32,
    /// Number of zeros that were added after the end of the scan.
    invented: u32,
}

impl<'a> Bits<'a> {
    /// They end at the first marker. Zeros follow them.
    pub fn new(rest: &'a [u8]) -> Bits<'a> {
        Bits {
            rest,
            next: 0,
            held: 0,
            invented: 0,
        }
    }

    /// Reads ahead until at least 32 bits are buffered, enough for a code and the number after it.
    #[inline]
    fn fill(&mut self) {
        if self.held >= 32 {
            return;
        }
        if let Some((bytes, rest)) = self.rest.split_first_chunk::<4>()
            && !bytes.contains(&0xFF)
        {
            self.next |= u64::from(u32::from_be_bytes(*bytes)) << (32 - self.held);
            (self.held, self.rest) = (self.held + 32, rest);
            return;
        }
        while self.held <= 56 {
            let (byte, rest) = match self.rest {
                [0xFF, 0, rest @ ..] => (0xFF, rest),
                // A marker ends the scan.
                [0xFF, ..] | [] => {
                    self.invented += 8;
                    (0, self.rest)
                }
                [byte, rest @ ..] => (*byte, rest),
            };
            self.next |= u64::from(byte) << (56 - self.held);
            (self.held, self.rest) = (self.held + 8, rest);
        }
    }

    #[inline]
    fn skip(&mut self, count: u32) {
        self.next <<= count;
        self.held -= count;
    }

    /// Reads at most 16 bits after a symbol.
    #[inline]
    pub fn take(&mut self, count: u32) -> u32 {
        let bits = self.next.unbounded_shr(64 - count);
        self.skip(count);
        bits as u32
    }

    /// Passes over any number of bits.
    #[inline]
    pub(super) fn pass(&mut self, mut count: u32) {
        while count > 0 {
            self.fill();
            self.skip(count.min(32));
            count = count.saturating_sub(32);
        }
    }

    /// `None` if the table has no such code.
    #[inline(always)]
    pub fn symbol(&mut self, table: &Huffman) -> Option<u8> {
        self.fill();
        let (symbol, length) = table.quick[(self.next >> (64 - QUICK_BITS)) as usize];
        if length > 0 {
            self.skip(length.into());
            return Some(symbol);
        }
        let code = |length: usize| (self.next >> (64 - length)) as u32;
        let length = (QUICK_BITS + 1..=16).find(|&length| code(length) < table.lengths[length].0)?;
        let position = code(length) as i32 + table.lengths[length].1;
        self.skip(length as u32);
        table.symbols.get(usize::try_from(position).ok()?).copied()
    }

    /// Reads a number of `length` bits (at most 15). The lower half of the range represents negative numbers.
    #[inline]
    pub fn number(&mut self, length: u8) -> i32 {
        if length == 0 {
            return 0;
        }
        let number = (self.next >> (64 - length)) as i32;
        self.skip(length.into());
        match number >> (length - 1) {
            0 => number - (1 << length) + 1,
            _ => number,
        }
    }

    /// Whether all bits that were read came from the file.
    pub fn are_complete(&self) -> bool {
        self.invented <= self.held
    }
}
