//! Reads the blocks of a sequential scan, mostly two coefficients with each look-up.
//!
//! A look-up has to wait for the one before, because that says where its code starts. So the time depends on their number.

use super::super::tables::Table;
use super::transform::{Blocks, SLOTS};
use crate::image_file::huffman::{Huffman, ends_block};
use memchr::memchr_iter;
use std::hint::select_unpredictable;

/// The number of bits that index the entries of AC and of DC symbols. The tables for brightness and for colour should stay in the fastest cache.
const INDEX_BITS: u32 = 10;
const DC_INDEX_BITS: u32 = 7;
/// The look-ups after each refill, and the most bits that one takes of its 56.
const LOOK_UPS: u32 = 3;
const ENTRY_BITS_MAX: u32 = 56 / LOOK_UPS;
/// The place of a block's last coefficient.
const LAST: usize = 63;
/// The step of the code that ends a block. From any place, it leads past the places 64 to 127, which show damage.
const END: u8 = 128;

/// One or two symbols with their numbers. The last number need only have its first bit in the index.
#[derive(Clone, Copy)]
#[repr(C, align(8))]
pub(in crate::image_file::jpeg) struct Entry {
    /// 0 if the symbol is too long for the table.
    bits: u8,
    /// 64 minus those.
    other_bits: u8,
    /// From the previous coefficient to the last one.
    step: u8,
    /// With a single symbol, these two repeat `bits` and `step`.
    first_bits: u8,
    first_step: u8,
    first_value: i8,
    /// The last coefficient is the sum of this and of all the entry's bits, read as one number.
    offset: i16,
}

impl Entry {
    /// The entry of one symbol for each index of this width, with the number of bits that it needs of that.
    fn singles(codes: &Huffman, width: u32) -> Vec<(Entry, u32)> {
        const LONG: Entry = Entry {
            bits: 0,
            other_bits: 0,
            step: END,
            first_bits: 0,
            first_step: END,
            first_value: 0,
            offset: 0,
        };
        let mut singles = Vec::with_capacity(1 << width);
        while singles.len() < 1 << width {
            let single = Entry::single(codes, (singles.len() as u64) << (64 - width), width);
            let count = single.map_or(1, |(_, needed)| 1 << (width - needed));
            singles.extend(std::iter::repeat_n(single.unwrap_or((LONG, u32::MAX)), count));
        }
        singles
    }

    /// The entry for each index, with a second symbol where that fits.
    fn pairs(codes: &Huffman) -> Vec<Entry> {
        let singles = Entry::singles(codes, INDEX_BITS);
        let mut entries = Vec::with_capacity(1 << INDEX_BITS);
        while let Some(&(first, _)) = singles.get(entries.len()) {
            let spare = INDEX_BITS.saturating_sub(first.bits.into());
            let taken = (entries.len() >> spare) as i16;
            let value = i8::try_from(taken.wrapping_add(first.offset));
            let (Ok(first_value), true) = (value, first.step != END && spare > 0) else {
                entries.push(first);
                continue;
            };
            entries.extend((0..1_usize << spare).map(|rest| {
                let (second, needed) = singles[rest << first.bits];
                let bits = first.bits + second.bits;
                if needed > spare || u32::from(bits) > ENTRY_BITS_MAX {
                    return first;
                }
                Entry {
                    bits,
                    other_bits: 64 - bits,
                    step: first.step + second.step,
                    first_value,
                    offset: second
                        .offset
                        .wrapping_sub(taken.unbounded_shl(second.bits.into())),
                    ..first
                }
            }));
        }
        entries
    }

    /// For the symbol with which these bits start, unless it needs more than `width` of them.
    fn single(codes: &Huffman, next: u64, width: u32) -> Option<(Entry, u32)> {
        let (symbol, length) = codes.code(next)?;
        let size = u32::from(symbol & 15);
        let needed = length + size.min(1);
        let bits = length + size;
        if needed > width || bits > ENTRY_BITS_MAX {
            return None;
        }
        let entry = Entry {
            bits: bits as u8,
            other_bits: 64 - bits as u8,
            step: step(symbol),
            first_bits: bits as u8,
            first_step: step(symbol),
            first_value: 0,
            offset: number(next << length, size).wrapping_sub((next >> (64 - bits)) as i16),
        };
        Some((entry, needed))
    }
}

fn step(symbol: u8) -> u8 {
    if ends_block(symbol) {
        END
    } else {
        1 + (symbol >> 4)
    }
}

/// The number in the highest `size` bits, of which there are at most 15. The lower half of the range represents negative numbers.
#[inline(always)]
fn number(next: u64, size: u32) -> i16 {
    let is_negative = !next.cast_signed() >> 63;
    ((next >> 1 >> (63 - size)) as i64 - (((1 << size) - 1) & is_negative)) as i16
}

/// The codes of one block.
#[derive(Clone, Copy)]
pub(super) struct Codes<'a> {
    pub(super) channel: usize,
    dc: &'a Huffman,
    ac: &'a Huffman,
    differences: &'a [Entry; 1 << DC_INDEX_BITS],
    pairs: &'a [Entry; 1 << INDEX_BITS],
}

impl<'a> Codes<'a> {
    pub(super) fn new(channel: usize, dc: &'a Table, ac: &'a Table) -> Codes<'a> {
        let differences = dc.entries.get_or_init(|| {
            Entry::singles(&dc.codes, DC_INDEX_BITS)
                .into_iter()
                .map(|(entry, _)| entry)
                .collect()
        });
        let pairs = ac.entries.get_or_init(|| Entry::pairs(&ac.codes));
        Codes {
            channel,
            dc: &dc.codes,
            ac: &ac.codes,
            differences: differences.first_chunk().expect("each index has an entry"),
            pairs: pairs.first_chunk().expect("each index has an entry"),
        }
    }
}

/// Reads a scan, one stretch between restart markers after the other. Every method gives `None` if the data is damaged.
pub(super) struct Reader<'a> {
    /// What follows the stretch in the file.
    rest: &'a [u8],
    /// The stretch without the zero after each FF, and then [`Reader::PADDING`] zeros.
    data: Vec<u8>,
    stretches: usize,
    bits: Bits,
    /// The DC coefficient of each channel's previous block.
    previous: [i16; 4],
}

#[derive(Clone, Copy, Default)]
struct Bits {
    /// Most significant first.
    next: u64,
    held: u32,
    /// The first byte that is not held.
    at: u32,
}

impl<'a> Reader<'a> {
    /// A refill reads so far beyond the last bit that was taken.
    const PADDING: usize = 16;

    pub(super) fn new(scan: &'a [u8]) -> Option<Reader<'a>> {
        (scan.len() < 1 << 31).then(|| Reader {
            rest: scan,
            data: Vec::with_capacity(scan.len() + Reader::PADDING),
            stretches: 0,
            bits: Bits::default(),
            previous: [0; 4],
        })
    }

    pub(super) fn begin_stretch(&mut self) -> Option<()> {
        if self.stretches > 0 {
            self.end_stretch()?;
            let start = self.rest.iter().position(|&byte| byte != 0xFF)?;
            let marker = 0xD0 + ((self.stretches - 1) % 8) as u8;
            self.rest = self.rest[start..].strip_prefix(&[marker])?;
        }
        self.stretches += 1;
        self.bits = Bits::default();
        self.previous = [0; 4];
        self.data.clear();
        let mut done = 0;
        for at in memchr_iter(0xFF, self.rest) {
            if *self.rest.get(at + 1)? != 0 {
                self.data.extend_from_slice(&self.rest[done..at]);
                self.data.extend([0; Reader::PADDING]);
                self.rest = &self.rest[at..];
                return Some(());
            }
            self.data.extend_from_slice(&self.rest[done..=at]);
            done = at + 2;
        }
        None
    }

    /// Checks that all bits came from the file.
    pub(super) fn end_stretch(&self) -> Option<()> {
        let taken = 8 * self.bits.at as usize - self.bits.held as usize;
        (taken <= 8 * (self.data.len() - Reader::PADDING)).then_some(())
    }

    /// Reads a block with each of these codes. If it `KEEPS` them, their coefficients go into `blocks`, which must hold zeros.
    #[target_feature(enable = "avx2,bmi1,bmi2,movbe")]
    pub(super) fn read<const KEEPS: bool>(&mut self, each: &[Codes<'_>], blocks: &mut Blocks) -> Option<()> {
        let data = &self.data[..];
        let mut bits = self.bits;
        for (nth, codes) in each.iter().enumerate() {
            let previous = &mut self.previous[codes.channel & 3];
            *previous = previous.wrapping_add(bits.read_dc(data, codes)?);
            let dc = *previous;
            let block = blocks.from(if KEEPS { nth % Blocks::COUNT } else { 0 });
            bits.read_ac::<KEEPS>(data, codes, block)?;
            if KEEPS {
                block[0] = dc;
            }
        }
        self.bits = bits;
        Some(())
    }
}

impl Bits {
    /// Afterwards, at least 56 bits are held.
    #[inline(always)]
    fn refill(&mut self, data: &[u8]) -> Option<()> {
        let word = data.get(self.at as usize..self.at as usize + 8)?.first_chunk()?;
        self.next |= u64::from_be_bytes(*word) >> self.held;
        self.at += (self.held ^ 63) >> 3;
        self.held |= 56;
        Some(())
    }

    #[inline(always)]
    fn skip(&mut self, count: u32) {
        self.next <<= count;
        self.held -= count;
    }

    /// A symbol and its number, which take at most 31 bits.
    #[inline(always)]
    fn symbol(&mut self, codes: &Huffman) -> Option<(u8, i16)> {
        let (symbol, length) = codes.code(self.next)?;
        let size = u32::from(symbol & 15);
        let value = number(self.next << length, size);
        self.skip(length + size);
        Some((symbol, value))
    }

    /// The difference from the previous block's.
    #[inline(always)]
    fn read_dc(&mut self, data: &[u8], codes: &Codes<'_>) -> Option<i16> {
        // Any bits that follow those held are zeros or right, so an entry that fits them is the right one.
        let entry = &codes.differences[(self.next >> (64 - DC_INDEX_BITS)) as usize];
        if u32::from(entry.bits).wrapping_sub(1) >= self.held {
            self.refill(data)?;
            return Some(self.symbol(codes.dc)?.1);
        }
        let taken = self.next.wrapping_shr(entry.other_bits.into()) as i16;
        self.skip(entry.bits.into());
        Some(taken.wrapping_add(entry.offset))
    }

    /// Both values of an entry are stored without asking whether they exist. Those that do not go to the slot of the DC coefficient.
    #[inline(always)]
    fn read_ac<const KEEPS: bool>(
        &mut self,
        data: &[u8],
        codes: &Codes<'_>,
        block: &mut [i16; 256],
    ) -> Option<()> {
        let entries = codes.pairs;
        let mut store = |place: usize, value: i16| {
            if KEEPS {
                block[usize::from(SLOTS[place])] = value;
            }
        };
        let mut place = 0;
        let end = 'block: loop {
            self.refill(data)?;
            for _ in 0..LOOK_UPS {
                let entry = &entries[(self.next >> (64 - INDEX_BITS)) as usize];
                let bits = u32::from(entry.bits);
                let first = place + usize::from(entry.first_step);
                let last = place + usize::from(entry.step);
                let taken = self.next.wrapping_shr(entry.other_bits.into()) as i16;
                store(first, entry.first_value.into());
                store(last, taken.wrapping_add(entry.offset));
                if last < LAST {
                    self.skip(bits);
                    place = last;
                } else if bits > 0 {
                    // After the last coefficient, a second symbol belongs to the next block.
                    let is_full = first >= LAST;
                    self.skip(select_unpredictable(is_full, entry.first_bits.into(), bits));
                    break 'block select_unpredictable(is_full, first, last);
                } else {
                    self.refill(data)?;
                    let (symbol, value) = self.symbol(codes.ac)?;
                    place += usize::from(step(symbol));
                    store(place, value);
                    if place >= LAST {
                        break 'block place;
                    }
                    break;
                }
            }
        };
        (end & 64 == 0).then_some(())
    }
}
