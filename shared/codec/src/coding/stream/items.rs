//! Decodes only the values of a stream that are not zero. Each word lists its own, so the zeros cost nothing but their words.

#[cfg(target_arch = "x86_64")]
mod avx2;

use super::{GROUP, Stream, other, other_marks};
use crate::coding::CodingError;
use crate::coding::rans::Decoder;
use crate::coding::words::{Dictionary, SLOT_BITS, SLOTS, WORD_SYMBOLS, WORDS_MAX};
use crate::sealed::Fields;
use multiversion::multiversion;
use multiversion::target::match_target;

/// Number of values that are decoded at a time. It is a multiple of every unit.
const PAGE: usize = 4096;
/// A power of two above the number of items in a page and in the two turns that may follow it.
const ROOM: usize = 2 * PAGE;

/// A value in the upper half, and its position in the page in the lower.
#[derive(Clone, Copy, Debug)]
pub(in crate::coding) struct Item(pub(in crate::coding) u32);

impl Item {
    fn new(value: i16, position: usize) -> Item {
        Item(u32::from(value.cast_unsigned()) << 16 | position as u32)
    }

    pub(in crate::coding) fn value(self) -> i16 {
        (self.0 >> 16) as i16
    }

    pub(in crate::coding) fn position(self) -> usize {
        usize::from(self.0 as u16)
    }
}

/// All that the decoder needs of a word, in one cache line.
#[derive(Clone, Copy, Debug, Default)]
#[repr(align(64))]
struct Word {
    /// With positions from the start of the word. `count` of them are in use.
    items: [u32; WORD_SYMBOLS],
    count: usize,
    length: u32,
    slots: u32,
    first: u32,
}

/// The tables are in one place, so that one register reaches them all.
#[derive(Debug)]
pub(in crate::coding) struct ItemBuffers {
    words: [Word; WORDS_MAX],
    /// For each slot, from the top: its word's number of slots less one, its place among those, and in the lowest byte the word.
    slots: [u32; SLOTS],
    items: [u32; ROOM + WORD_SYMBOLS],
    values: [i16; PAGE],
}

impl Default for ItemBuffers {
    fn default() -> Self {
        ItemBuffers {
            words: [Word::default(); WORDS_MAX],
            slots: [0; SLOTS],
            items: [0; ROOM + WORD_SYMBOLS],
            values: [0; PAGE],
        }
    }
}

impl Stream<'_, '_> {
    /// Decodes a whole stream with this many values. `take` gets the position of each page, and its [`Item`]s in order. A value that
    /// is stored apart from the words is an item even if it is zero.
    #[inline(always)]
    pub(in crate::coding) fn items(
        mut self,
        values: usize,
        buffers: &mut ItemBuffers,
        mut take: impl FnMut(usize, &[u32]) -> Result<(), CodingError>,
    ) -> Result<(), CodingError> {
        buffers.list(&self.buffers.dictionary);
        // Items and symbols that have been decoded, from the start of the page.
        let mut ready = (0, 0);
        for start in (0..values).step_by(PAGE) {
            let length = PAGE.min(values - start);
            if self.shift > 0 {
                // These values are large, so few are zero.
                self.read(length, &[0], &mut buffers.values[..length])?;
                let mut count = 0;
                for (position, &value) in buffers.values[..length].iter().enumerate() {
                    buffers.items[count % ROOM] = Item::new(value, position).0;
                    count += usize::from(value != 0);
                }
                take(start, &buffers.items[..count])?;
                continue;
            }
            ready = fill(&mut self.decoder, buffers, ready, length);
            let items = &buffers.items[..ready.0];
            let ahead = items
                .iter()
                .rev()
                .take_while(|&&item| Item(item).position() >= length)
                .count();
            let count = items.len() - ahead;
            if self.has_others {
                put_others(&mut buffers.items, count, &mut self.others)?;
            }
            let items = &mut buffers.items[..ready.0];
            take(start, &items[..count])?;
            items.copy_within(count.., 0);
            items[..ahead].iter_mut().for_each(|item| *item -= length as u32);
            ready = (ahead, ready.1 - length);
        }
        self.finish()
    }
}

/// Replaces each symbol that is not in the alphabet with its value.
#[multiversion(targets("x86_64+avx2+bmi1+bmi2"))]
fn put_others(items: &mut [u32], count: usize, others: &mut Fields<'_>) -> Result<(), CodingError> {
    let (groups, _) = items[..count.next_multiple_of(GROUP)].as_chunks_mut::<GROUP>();
    for (number, group) in groups.iter_mut().enumerate() {
        // Until now, all values are symbols, which fit into a byte.
        let mut marks = other_marks(
            &group.map(|item| Item(item).value() as i8),
            count - number * GROUP,
        );
        while marks != 0 {
            let item = &mut group[marks.trailing_zeros() as usize];
            *item = Item::new(other(others)?, Item(*item).position()).0;
            marks &= marks - 1;
        }
    }
    Ok(())
}

impl ItemBuffers {
    fn list(&mut self, dictionary: &Dictionary) {
        for ((own, word), index) in self
            .words
            .iter_mut()
            .zip(&dictionary.words[..dictionary.count])
            .zip(0..)
        {
            let first = u32::from(word.slots - 1) << (8 + SLOT_BITS) | index;
            for (slot, place) in self.slots[word.first.into()..][..word.slots.into()]
                .iter_mut()
                .zip(0..)
            {
                *slot = first | place << 8;
            }
            let (mut items, mut count) = ([0; WORD_SYMBOLS], 0);
            for (position, &symbol) in word.symbols.iter().enumerate() {
                items[count % WORD_SYMBOLS] = Item::new(symbol.into(), position).0;
                count += usize::from((symbol != 0) & (position < word.length.into()));
            }
            *own = Word {
                items,
                count,
                length: word.length.into(),
                slots: word.slots.into(),
                first: word.first.into(),
            };
        }
    }
}

/// Decodes until there are `target` symbols. Takes and returns the numbers of items and of symbols.
#[multiversion(targets("x86_64+avx2+bmi2+popcnt"))]
fn fill(
    decoder: &mut Decoder<'_>,
    buffers: &mut ItemBuffers,
    ready: (usize, usize),
    target: usize,
) -> (usize, usize) {
    let ready = match_target! {
        "x86_64+avx2+bmi2+popcnt" => avx2::fill(decoder, buffers, ready, target),
        _ => ready,
    };
    let mut count = ready.0;
    let symbols = decoder.words(
        ready.1,
        target,
        #[inline(always)]
        |slot, position| {
            let word = &buffers.words[usize::from(buffers.slots[slot] as u8)];
            let items = word.items.map(|item| item + position as u32);
            buffers.items[count % ROOM..][..WORD_SYMBOLS].copy_from_slice(&items);
            count += word.count;
            (word.slots, word.first, word.length as usize)
        },
    );
    (count, symbols)
}
