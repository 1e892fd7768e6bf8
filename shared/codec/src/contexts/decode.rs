//! Reads the values of an image that are not zero.
//!
//! ```text
//! item, 32 bits, from the top   magnitude up to 3 (2) │ first alphabet if it is large (6) │ multiplier (8) │ cell (2) │ block (14)
//! ```

use super::activity::{self, Activity, LEVELS};
use super::alphabet::{self, GOING_ON, LARGE, MEANS, Reader, SLOT_BITS, STATES, Table};
use super::plan::{QUAD, Step};
use super::{BLOCKS_MAX, Model, means};
use crate::bits::BitReader;
use crate::coding::{CodingError, unzigzag};
use crate::staged::staged;
use multiversion::multiversion;
use multiversion::target::match_target;
use std::ops::Range;

/// Number of items that get their signs at a time.
pub(super) const GROUP: usize = 8;
/// Buffers of a fixed length need no checks of their bounds.
const ITEMS: usize = QUAD * BLOCKS_MAX + GROUP;

/// What a symbol says of a quad.
#[derive(Clone, Copy)]
#[repr(align(32))]
pub(super) struct Quad {
    /// One for each value that is not zero.
    pub(super) items: [u32; QUAD],
    pub(super) count: u32,
    sum: u8,
}

pub(super) static QUADS: [Quad; 256] = {
    let mut quads = [Quad {
        items: [0; QUAD],
        count: 0,
        sum: 0,
    }; 256];
    let mut at = 0;
    while at < 256 * 4 {
        let symbol = at / 4;
        let cell = at % 4;
        let magnitude = symbol >> (2 * cell) & 3;
        let sum = symbol % 4 + symbol / 4 % 4 + symbol / 16 % 4 + symbol / 64;
        let quad = &mut quads[symbol as usize];
        if magnitude > 0 {
            quad.items[quad.count as usize] =
                magnitude << 30 | (alphabet::of_large(sum, 0) as u32) << 24 | cell << 14;
            quad.count += 1;
            quad.sum = sum as u8;
        }
        at += 1;
    }
    quads
};

/// For each byte, the numbers of its bits that are set.
static SET_BITS: [[u16; GROUP]; 256] = {
    let mut all = [[0; GROUP]; 256];
    let mut at = 0;
    while at < 256 * GROUP {
        let byte = at / GROUP;
        let bit = at % GROUP;
        all[byte][(byte % (1 << bit)).count_ones() as usize] = bit as u16;
        at += 1;
    }
    all
};

#[derive(Clone, Copy)]
pub(super) struct Item(pub(super) u32);

impl Item {
    #[inline(always)]
    pub(super) fn block(self) -> usize {
        self.0 as usize % BLOCKS_MAX
    }

    /// Its place among the values of its quad.
    #[inline(always)]
    pub(super) fn offset(self, blocks: usize) -> u32 {
        (self.0 >> 14 & 3) * blocks as u32 + self.block() as u32
    }

    #[inline(always)]
    fn multiplier(self) -> u32 {
        self.0 >> 16 & 255
    }

    #[inline(always)]
    pub(super) fn is_large(self) -> bool {
        self.0 >> 30 == 3
    }

    /// The alphabet for the rest of a large magnitude.
    #[inline(always)]
    pub(super) fn alphabet(self, level: u8) -> usize {
        LARGE + (self.0 >> 24 & 63) as usize + alphabet::of_large(0, level)
    }
}

/// Buffers for decoding, and the latest image.
#[derive(Debug, Default)]
pub(crate) struct Decoder {
    /// The bytes of all its rings, and where the bits of each are among them.
    bytes: Vec<u8>,
    rings: Vec<Range<usize>>,
    /// For each channel, the blocks that go on, as items.
    blocks: [Vec<u32>; 3],
    found: Found,
}

#[derive(Debug, Default)]
struct Found {
    activity: Activity,
    symbols: Vec<u16>,
    /// Those of the current quad, and which of them are large.
    items: Vec<u32>,
    large: Vec<u16>,
    /// The first `length` are in use.
    positions: Vec<u32>,
    values: Vec<i16>,
    length: usize,
}

impl Decoder {
    /// Decodes the first rings of an image, given where their bits are in `bytes`.
    pub(crate) fn read_rings(
        &mut self,
        model: &Model,
        bytes: &[u8],
        rings: impl Iterator<Item = Range<usize>>,
    ) -> Result<(), CodingError> {
        self.bytes.clear();
        self.rings.clear();
        // The rings lie far apart. Copying them first lets the waits for memory overlap.
        for bits in rings {
            let start = 8 * self.bytes.len() + bits.start % 8;
            self.rings.push(start..start + bits.len());
            self.bytes.extend(
                bytes
                    .get(bits.start / 8..bits.end.div_ceil(8))
                    .ok_or(CodingError::Damaged)?,
            );
        }
        let keep = self.rings.len();
        read(self, model, keep).map(drop)
    }

    /// Decodes an image whose rings follow each other, and fill these bytes.
    pub(crate) fn read_whole(&mut self, model: &Model, bytes: &[u8]) -> Result<(), CodingError> {
        bytes.clone_into(&mut self.bytes);
        self.rings.clear();
        let bits = read(self, model, model.predictor.plan.rings())?;
        (bits.div_ceil(8) == bytes.len())
            .then_some(())
            .ok_or(CodingError::Damaged)
    }

    /// Positions in storage order, and their values. All other values are zero.
    pub(crate) fn found(&self) -> (&[u32], &[i16]) {
        (
            &self.found.positions[..self.found.length],
            &self.found.values[..self.found.length],
        )
    }

    /// Writes all values in storage order.
    pub(crate) fn fill(&self, out: &mut [i16]) {
        let (positions, values) = self.found();
        out.fill(0);
        for (&position, &value) in positions.iter().zip(values) {
            out[position as usize] = value;
        }
    }
}

/// Returns where the last ring ends.
#[multiversion(targets("x86_64+avx2+bmi1+bmi2+lzcnt+popcnt"))]
fn read(decoder: &mut Decoder, model: &Model, keep: usize) -> Result<usize, CodingError> {
    let Decoder {
        bytes,
        rings,
        blocks,
        found,
    } = decoder;
    let plan = &model.predictor.plan;
    bytes.extend([0; 7]);
    for blocks in &mut *blocks {
        blocks.clear();
        blocks.extend(
            (0..plan.blocks as u32)
                .zip(&model.multipliers)
                .map(|(block, &multiplier)| u32::from(multiplier) << 16 | block),
        );
    }
    let mut reader = Reader {
        bits: BitReader { bytes, at: 0 },
        states: [0; STATES],
    };
    for ring in 0..keep {
        reader.bits.at = rings.get(ring).map_or(reader.bits.at, |bits| bits.start);
        if ring == 0 {
            reader.states = [(); STATES].map(|()| reader.bits.take(SLOT_BITS));
            found.means(model, &mut reader);
        } else {
            found.ring(model, ring, blocks, &mut reader);
        }
        if rings.get(ring).is_some_and(|bits| bits.end != reader.bits.at) {
            return Err(CodingError::Damaged);
        }
    }
    (keep < plan.rings() || reader.has_ended())
        .then_some(reader.bits.at)
        .ok_or(CodingError::Damaged)
}

#[inline(always)]
pub(super) fn covering(blocks: &[u32]) -> Option<Range<usize>> {
    Some(activity::covering(
        Item(*blocks.first()?).block(),
        Item(*blocks.last()?).block(),
    ))
}

impl Found {
    #[inline(always)]
    fn reserve(&mut self, more: usize) {
        if self.values.len() < self.length + more {
            self.values.resize(self.length + more, 0);
            self.positions.resize(self.length + more, 0);
        }
    }

    #[inline(always)]
    fn means(&mut self, model: &Model, reader: &mut Reader) {
        let plan = &model.predictor.plan;
        self.length = plan.layout.values(1);
        self.reserve(0);
        if self.items.is_empty() {
            self.items = vec![0; ITEMS];
            self.large = vec![0; ITEMS];
            self.symbols = vec![0; ITEMS];
        }
        self.positions[..self.length]
            .iter_mut()
            .enumerate()
            .for_each(|(nth, position)| *position = nth as u32);
        let tables = model.alphabets.tables[MEANS..].as_flattened();
        means::walk(
            plan,
            &model.predictor.of_means,
            &mut self.activity,
            &mut self.values,
            #[inline(always)]
            |guess| unzigzag(reader.one(tables, guess.level.into())),
        );
    }

    #[inline(always)]
    fn ring(&mut self, model: &Model, ring: usize, blocks: &mut [Vec<u32>], reader: &mut Reader) {
        let plan = &model.predictor.plan;
        let tables = &model.alphabets.tables[..];
        for (run, blocks) in plan.ring(ring).iter().zip(blocks) {
            let steps = &plan.steps[run.steps.clone()];
            let weights = &model.predictor.of_steps[run.steps.clone()];
            self.activity.begin_run(run);
            let Some(groups) = covering(blocks) else { continue };
            self.activity
                .predict_going_on(ring, &steps[0], &weights[0], groups);
            symbols(
                reader,
                &tables[GOING_ON..],
                &self.activity.levels,
                blocks,
                &mut self.symbols,
            );
            let count = going_on(blocks, &self.symbols, &mut self.items);
            self.items[..count].clone_into(blocks);
            let Some(groups) = covering(blocks) else { continue };
            for (step, weights) in steps.iter().zip(weights).skip(1) {
                self.activity.predict(step, weights, groups.clone());
                symbols(
                    reader,
                    &tables[step.cells * LEVELS..],
                    &self.activity.levels,
                    blocks,
                    &mut self.symbols,
                );
                let count = magnitudes(blocks, &self.symbols, &mut self.activity.sums, &mut self.items);
                if count > 0 {
                    self.reserve(count + GROUP);
                    let large = signs(self, &mut reader.bits, step, plan.blocks, count);
                    rests(reader, tables, self, large);
                    self.length += count;
                    self.activity.end_quad(plan, run, step.plane, groups.clone());
                }
            }
            self.activity.blur(plan, run.planes.start, groups);
        }
    }
}

/// Reads a symbol for each block.
#[multiversion(targets("x86_64+avx2+bmi1+bmi2"))]
fn symbols(reader: &mut Reader<'_>, tables: &[Table], levels: &[u8], blocks: &[u32], out: &mut [u16]) {
    let levels = &levels[..BLOCKS_MAX];
    reader.each(
        &tables[..LEVELS],
        blocks,
        |block| levels[Item(block).block()].into(),
        out,
    );
}

/// Lists the blocks that go on, and returns their number.
fn going_on(blocks: &[u32], symbols: &[u16], list: &mut [u32]) -> usize {
    let list = &mut list[..ITEMS];
    let mut count = 0_u16;
    staged(
        blocks,
        symbols,
        |block, goes_on| (block, goes_on),
        |(block, goes_on)| {
            list[usize::from(count)] = block;
            count += goes_on;
        },
    );
    count.into()
}

/// Lists the items of a quad, and returns their number.
#[multiversion(targets("x86_64+avx2+bmi1+bmi2"))]
fn magnitudes(blocks: &[u32], symbols: &[u16], sums: &mut [u8], items: &mut [u32]) -> usize {
    let sums = &mut sums[..BLOCKS_MAX];
    let items = &mut items[..ITEMS];
    let mut count = 0_u32;
    let load = |block: u32, symbol: u16| {
        let quad = &QUADS[usize::from(symbol as u8)];
        (
            wide::u32x4::from(quad.items) | wide::u32x4::splat(block),
            Item(block).block(),
            quad.count,
            &quad.sum,
        )
    };
    staged(blocks, symbols, load, |(own, block, more, &sum)| {
        items[usize::from(count as u16)..][..QUAD].copy_from_slice(&own.to_array());
        sums[block] = sum;
        count += more;
    });
    count as usize
}

/// Appends the items with their signs. Lists the large ones, and returns their number.
#[multiversion(targets("x86_64+avx2+bmi1+bmi2+popcnt"))]
fn signs(found: &mut Found, bits: &mut BitReader<'_>, step: &Step, blocks: usize, count: usize) -> usize {
    found.items[count..count + GROUP].fill(0);
    let items = found.items[..count.next_multiple_of(GROUP)].as_chunks().0;
    let positions = found.positions[found.length..].as_chunks_mut().0;
    let values = found.values[found.length..].as_chunks_mut().0;
    let list = &mut found.large[..ITEMS];
    let mut own = *bits;
    let mut large = 0;
    for (nth, ((&items, positions), values)) in items.iter().zip(positions).zip(values).enumerate() {
        let signs = own.take(GROUP as u32);
        let group = match_target! {
            "x86_64+avx2+bmi1+bmi2+popcnt" => super::avx2::signed(items, signs, step.start, blocks),
            _ => signed(items, signs, step.start, blocks),
        };

        *positions = group.positions;
        *values = group.values;
        list[usize::from(large as u16)..][..GROUP]
            .copy_from_slice(&SET_BITS[usize::from(group.large)].map(|lane| lane + (nth * GROUP) as u16));
        large += group.large.count_ones();
    }
    bits.at += count;
    large as usize
}

pub(super) struct Group {
    pub(super) positions: [u32; GROUP],
    pub(super) values: [i16; GROUP],
    /// One bit for each.
    pub(super) large: u8,
}

#[inline(always)]
fn signed(items: [u32; GROUP], signs: u32, start: usize, blocks: usize) -> Group {
    let magnitude = |lane: usize| ((items[lane] >> 30) * Item(items[lane]).multiplier()) as i16;
    Group {
        positions: items.map(|item| start as u32 + Item(item).offset(blocks)),
        values: std::array::from_fn(|lane| {
            if signs & 1 << lane == 0 {
                magnitude(lane)
            } else {
                -magnitude(lane)
            }
        }),
        large: items
            .iter()
            .rfold(0, |large, &item| large << 1 | u8::from(Item(item).is_large())),
    }
}

/// Adds the rest to the large values of a quad.
#[multiversion(targets("x86_64+avx2+bmi1+bmi2"))]
fn rests(reader: &mut Reader<'_>, tables: &[Table], found: &mut Found, count: usize) {
    let levels = &found.activity.levels[..BLOCKS_MAX];
    let sums = &mut found.activity.sums[..BLOCKS_MAX];
    let values = &mut found.values[found.length..];
    let items = &found.items[..ITEMS];
    let item = |nth: u16| Item(items[usize::from(nth)]);
    reader.each(
        &tables[..alphabet::ALPHABETS],
        &found.large[..count],
        |nth| item(nth).alphabet(levels[item(nth).block()]),
        &mut found.symbols,
    );
    staged(
        &found.large[..count],
        &found.symbols,
        |nth, rest| (nth, item(nth).block(), rest),
        |(nth, block, rest)| {
            let sum = &mut sums[block];
            *sum = (u32::from(*sum) + u32::from(rest)).min(255) as u8;
            // The value is three times its unit, and this is the inverse of 3 modulo 2¹⁶.
            let value = &mut values[usize::from(nth)];
            *value = value.wrapping_mul(0xaaab_u16.wrapping_mul(rest.wrapping_add(3)).cast_signed());
        },
    );
}
