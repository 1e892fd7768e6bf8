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

    /// The symbol and the length of the code that these bits start with, from the highest on.
    #[inline(always)]
    pub(super) fn code(&self, bits: u64) -> Option<(u8, u32)> {
        let (symbol, length) = self.quick[(bits >> (64 - QUICK_BITS)) as usize];
        if length > 0 {
            return Some((symbol, length.into()));
        }
        self.long_code(bits)
    }

    #[cold]
    fn long_code(&self, bits: u64) -> Option<(u8, u32)> {
        let code = |length: usize| (bits >> (64 - length)) as u32;
        let length = (QUICK_BITS + 1..=16).find(|&length| code(length) < self.lengths[length].0)?;
        let position = code(length) as i32 + self.lengths[length].1;
        Some((*self.symbols.get(usize::try_from(position).ok()?)?, length as u32))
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

/// Passes over several AC coefficients of a sequential scan with one look-up. Most of a file consists of such coefficients.
pub(super) struct Skips {
    /// Indexed by the next bits: the number of bits to pass, and of coefficients. [`Skips::ENDS`] is added if the block then ends.
    entries: Vec<[u8; 2]>,
    /// Leaves the index of a word.
    shift: u32,
}

impl Skips {
    const ENDS: u32 = 128;

    /// It is indexed by `width` bits, at most 12. A larger table saves look-ups, but takes longer to fill.
    pub(super) fn new(table: &Huffman, width: u32) -> Skips {
        let shift = 64 - width;
        let entry = |index: u64| {
            let mut bits = 0;
            let mut coefficients = 0;
            while bits < width
                && coefficients < 48
                && let Some((symbol, length)) = table.code(index << shift << bits)
                && bits + length <= width
            {
                bits += length + u32::from(symbol & 15);
                coefficients += if ends_block(symbol) {
                    Skips::ENDS
                } else {
                    1 + u32::from(symbol >> 4)
                };
            }
            // No block has room for 64 more, so a longer code is read alone.
            [bits as u8, if bits == 0 { 64 } else { coefficients as u8 }]
        };
        Skips {
            entries: (0..1 << width).map(entry).collect(),
            shift,
        }
    }
}

/// Whether an AC symbol of a sequential scan says that only zeros follow.
pub(super) fn ends_block(symbol: u8) -> bool {
    symbol & 15 == 0 && symbol != 0xF0
}

/// The bits of a scan.
#[derive(Clone, Copy)]
pub struct Bits<'a> {
    rest: &'a [u8],
    /// The next bits, most significant first. After those that are held come zeros, or the first bits of `rest`.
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

    /// Reads ahead until at least 56 bits are held, enough for two codes and the numbers after them. It does so even if enough are
    /// held, because a processor cannot predict that.
    #[inline(always)]
    fn fill(&mut self) {
        const ONES: u64 = u64::MAX / 255;
        if let Some(word) = self.rest.first_chunk().copied().map(u64::from_be_bytes)
            // No byte is FF.
            && (!word).wrapping_sub(ONES) & word & (ONES << 7) == 0
        {
            self.next |= word >> self.held;
            self.rest = &self.rest[(!self.held >> 3 & 7) as usize..];
            self.held |= 56;
            return;
        }
        *self = self.filled_by_byte();
    }

    /// It takes a copy, so that the caller's fields can stay in registers.
    #[cold]
    #[inline(never)]
    fn filled_by_byte(mut self) -> Bits<'a> {
        while self.held < 56 {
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
            self.held += 8;
            self.rest = rest;
        }
        self
    }

    #[inline(always)]
    fn skip(&mut self, count: u32) {
        self.next <<= count;
        self.held -= count;
    }

    /// Reads at most 16 bits after a symbol.
    #[inline(always)]
    pub fn take(&mut self, count: u32) -> u32 {
        let bits = self.next.unbounded_shr(64 - count);
        self.skip(count);
        bits as u32
    }

    /// Reads a bit that follows no symbol.
    #[inline(always)]
    pub(super) fn bit(&mut self) -> i32 {
        self.fill();
        self.take(1) as i32
    }

    /// Passes over any number of bits.
    #[inline(always)]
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
        let (symbol, length) = table.code(self.next)?;
        self.skip(length);
        Some(symbol)
    }

    /// Reads a number of `length` bits (at most 15). The lower half of the range represents negative numbers.
    #[inline(always)]
    pub fn number(&mut self, length: u8) -> i32 {
        let is_negative = !self.next.cast_signed() >> 63;
        self.take(length.into()) as i32 - (((1 << length) - 1) & is_negative as i32)
    }

    /// Passes over the rest of a block in a sequential scan, from the coefficient `at` on.
    #[inline(always)]
    pub(super) fn pass_block(&mut self, table: &Huffman, skips: &Skips, mut at: u32) -> Option<()> {
        'block: while at < 64 {
            self.fill();
            for _ in 0..2 {
                let [bits, coefficients] = skips.entries[(self.next >> skips.shift) as usize];
                let after = at + u32::from(coefficients);
                if after < 64 {
                    self.skip(bits.into());
                    at = after;
                } else if after.wrapping_sub(Skips::ENDS) < 64 {
                    self.skip(bits.into());
                    break 'block;
                } else {
                    // The code is long, or the entry may reach into the next block.
                    let symbol = self.symbol(table)?;
                    if ends_block(symbol) {
                        break 'block;
                    }
                    self.skip((symbol & 15).into());
                    at += 1 + u32::from(symbol >> 4);
                    break;
                }
            }
        }
        Some(())
    }

    /// Whether all bits that were read came from the file.
    pub fn are_complete(&self) -> bool {
        self.invented <= self.held
    }
}
