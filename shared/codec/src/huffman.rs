//! The fast coder of columns. `HUFFMAN.md` defines the bits.
//!
//! ```text
//! ring 0        the mean of each block, as its difference from a prediction
//! other rings   for each value that is not zero, one symbol: the run of zeros up to the block's next value, and that value
//! ```
//!
//! Zeros cost no time, because each symbol leads straight to the next value. The blocks take turns, so vectors work on many
//! at once. A symbol's code depends on its cell and on the symbols before it in the same block.

#[cfg(target_arch = "x86_64")]
mod avx2;
mod decode;
mod encode;
mod fit;
mod scan;
mod step;
mod symbols;
mod targets;
mod walk;

pub(crate) use encode::Encoder;
pub(crate) use targets::{Sink, Targets};
pub(crate) use walk::Lists;

use crate::Layout;
use crate::coding::{self, CodingError};
use crate::sealed::Fields;
use scan::CELLS_MAX;
use symbols::{ESCAPE, can_have_code, plain_bits};

const TABLES_MAX: usize = 32;
/// The longest code. All tables together then fit into the fastest cache.
const CODE_BITS: u32 = 9;
const SLOTS: usize = 1 << CODE_BITS;
/// The number of a block fits into 16 bits.
const BLOCKS_MAX: usize = 1 << 16;
/// With fewer blocks in an image, the lengths of its rings take too many of its bytes.
const BLOCKS_MIN: usize = 16;
/// Fewer blocks in all images together do not pay for storing the tables.
const SAMPLE_BLOCKS_MIN: usize = 4_000;

/// For each symbol, 0 if it has no code, or else [`CODE_BITS`] + 1 minus the length of its code.
type Ranks = [u8; 256];

/// All that the writer and the readers of some images share.
#[derive(Debug)]
pub(crate) struct Model {
    layout: Layout,
    keep: u16,
    tables: Vec<Ranks>,
    /// The table of each context.
    choices: Vec<u8>,
    lookup: Lookup,
}

/// Its arrays have room for any index, which then needs no check. Most of their pages are never touched.
#[derive(Debug)]
struct Lookup {
    /// By the low 16 bits of a cursor, 1 + its table. That of a filler is 0.
    rows: Box<[u8; 1 << 16]>,
    /// By row and next bits, the [slot](symbols::Token::slot).
    slots: Box<Slots>,
}

type Slots = [[u16; SLOTS]; 1 << 8];

fn filled<T: Clone, const N: usize>(value: T) -> Box<[T; N]> {
    vec![value; N].try_into().ok().expect("it has that length")
}

/// The symbols of a table with their codes and the lengths of those. The first bit of a code is its lowest.
fn codes(ranks: &Ranks) -> impl Iterator<Item = (u8, u32, u32)> {
    let mut symbols = Vec::from_iter((0..=u8::MAX).filter(|&symbol| ranks[usize::from(symbol)] > 0));
    symbols.sort_by_key(|&symbol| std::cmp::Reverse(ranks[usize::from(symbol)]));
    let mut taken = 0_u32;
    symbols.into_iter().map(move |symbol| {
        let spare_bits = u32::from(ranks[usize::from(symbol)]) - 1;
        let code = taken.reverse_bits() >> (u32::BITS - CODE_BITS);
        taken += 1 << spare_bits;
        (symbol, code, CODE_BITS - spare_bits)
    })
}

fn is_complete(ranks: &Ranks) -> bool {
    let slots = ranks.iter().map(|&rank| (1 << rank) / 2);
    let is_allowed = |(symbol, &rank): (u8, &u8)| rank == 0 || can_have_code(symbol);
    slots.sum::<usize>() == SLOTS
        && ranks[usize::from(ESCAPE)] > 0
        && (0..=u8::MAX).zip(ranks).all(is_allowed)
}

impl Model {
    fn can_code(layout: Layout, keep: u16) -> bool {
        (BLOCKS_MIN..=BLOCKS_MAX).contains(&layout.blocks())
            && layout.family().kept(keep) as usize <= CELLS_MAX
    }

    /// Whether a model is worth making for this many images.
    pub(crate) fn suits(layout: Layout, keep: u16, images: usize) -> bool {
        Model::can_code(layout, keep) && layout.blocks() * images >= SAMPLE_BLOCKS_MIN
    }

    /// The tables must be complete, and the choices must be among them.
    fn new(layout: Layout, keep: u16, tables: Vec<Ranks>, choices: Vec<u8>) -> Model {
        let mut lookup = Lookup {
            rows: filled(0),
            slots: filled([0; SLOTS]),
        };
        for (context, cursors) in scan::contexts(layout, keep) {
            lookup.rows[cursors].fill(1 + choices[context]);
        }
        for (ranks, slots) in tables.iter().zip(&mut lookup.slots[1..]) {
            for (symbol, code, length) in codes(ranks) {
                for slot in slots[code as usize..].iter_mut().step_by(1 << length) {
                    *slot = u16::from_be_bytes([symbol, length as u8 + plain_bits(symbol)]);
                }
            }
        }
        Model {
            layout,
            keep,
            tables,
            choices,
            lookup,
        }
    }

    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        out.push(self.tables.len() as u8);
        for field in [self.tables.as_flattened(), &self.choices] {
            coding::put_field(&Vec::from_iter(field.iter().copied().map(i16::from)), out);
        }
    }

    pub(crate) fn take(fields: &mut Fields, layout: Layout, keep: u16) -> Result<Model, CodingError> {
        let count = usize::from(fields.bytes(1)?[0]);
        if !Model::can_code(layout, keep) || !(1..=TABLES_MAX).contains(&count) {
            return Err(CodingError::Damaged);
        }
        let mut field = |length: usize, below: usize| {
            let checked = |number: i16| {
                u8::try_from(number)
                    .ok()
                    .filter(|&number| usize::from(number) < below)
            };
            let numbers = coding::take_field(fields, length)?.into_iter().map(checked);
            numbers.collect::<Option<Vec<u8>>>().ok_or(CodingError::Damaged)
        };
        let tables: Vec<Ranks> = field(256 * count, CODE_BITS as usize + 2)?.as_chunks().0.into();
        let choices = field(scan::context_count(layout, keep), count)?;
        if !tables.iter().all(is_complete) {
            return Err(CodingError::Damaged);
        }
        Ok(Model::new(layout, keep, tables, choices))
    }
}
