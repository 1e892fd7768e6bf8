//! Turns the values of an image into symbols, and those into bits.

use super::scan::{FILLER, MEANS, block_of, place_of};
use super::symbols::{ESCAPE, Token};
use super::walk::{Lists, Visitor, predict_row, walk};
use super::{Model, Targets, codes};
use crate::Layout;
use crate::bits::BitWriter;
use imgcalc_shared::format::Quantisation;
use multiversion::multiversion;

/// Finds the symbols of images.
pub(super) struct Tokeniser {
    layout: Layout,
    keep: u16,
    targets: Targets,
    lists: Lists,
    /// By channel, word and block: a bit for each cell that is not zero, in the order of the scan.
    marks: Vec<u64>,
    /// Those of the predictions of the means, by block and channel.
    errors: Vec<i16>,
}

/// A symbol, and where it belongs.
pub(super) struct Placed {
    pub(super) token: Token,
    pub(super) cursor: u32,
    ring: usize,
    stream: usize,
}

struct Finder<'a, F> {
    values: &'a [i16],
    targets: &'a Targets,
    marks: &'a [u64],
    errors: &'a [i16],
    channels: usize,
    blocks: usize,
    words: usize,
    ring: usize,
    take: F,
}

impl<F> Finder<'_, F> {
    #[inline(always)]
    fn token(&self, cursor: u32) -> Token {
        let block = block_of(cursor);
        let channel = place_of(cursor) % 3;
        if place_of(cursor) >= MEANS as usize {
            return Token::of(0, self.errors[block * self.channels + channel]);
        }
        let from = place_of(cursor) / 3 + 1;
        let mut mask = u64::MAX << (from % 64);
        for word in from / 64..self.words {
            let marks = self.marks[(channel * self.words + word) * self.blocks + block] & mask;
            if marks != 0 {
                let cell = 64 * word + marks.trailing_zeros() as usize;
                return Token::of(
                    cell - from,
                    self.values[self.targets.of_place(3 * cell + channel) + block],
                );
            }
            mask = u64::MAX;
        }
        Token::of(0, 0)
    }
}

impl<F: FnMut(Placed)> Visitor for Finder<'_, F> {
    fn begin_ring(&mut self, ring: u16) {
        self.ring = ring.into();
    }

    #[inline(always)]
    fn pass(&mut self, cursors: &[u32], slots: &mut [u16], windows: &mut [u32]) {
        let count = cursors.len()
            - cursors
                .iter()
                .rev()
                .take_while(|&&cursor| cursor == FILLER)
                .count();
        for ((&cursor, slot), window) in cursors[..count].iter().zip(&mut *slots).zip(&mut *windows) {
            Token {
                slot: *slot,
                window: *window,
            } = self.token(cursor);
        }
        for (nth, ((&cursor, &slot), &window)) in
            cursors[..count].iter().zip(&*slots).zip(&*windows).enumerate()
        {
            (self.take)(Placed {
                token: Token { slot, window },
                cursor,
                ring: self.ring,
                stream: nth % 2,
            });
        }
    }
}

#[multiversion(targets("x86_64+avx2"))]
fn mark(marks: &mut [u64], plane: &[i16], bit: u64) {
    if plane.iter().fold(0, |all, value| all | value) != 0 {
        for (marks, &value) in marks.iter_mut().zip(plane) {
            *marks |= if value == 0 { 0 } else { bit };
        }
    }
}

/// `means` are by block and channel, with `width` in a row.
fn errors_of<const CHANNELS: usize>(means: &[i16], width: usize, errors: &mut Vec<i16>) {
    errors.clear();
    errors.extend(means);
    let above = std::iter::once(None).chain(means.chunks(width).map(Some));
    for (row, above) in errors.chunks_mut(width).zip(above) {
        predict_row::<CHANNELS>(above, row, |number, predicted| {
            std::mem::replace(number, number.wrapping_sub(predicted))
        });
    }
}

impl Tokeniser {
    pub(super) fn new(layout: Layout, keep: u16) -> Tokeniser {
        Tokeniser {
            layout,
            keep,
            targets: Targets::in_storage_order(layout, keep, Quantisation::NONE),
            lists: Lists::default(),
            marks: Vec::new(),
            errors: Vec::new(),
        }
    }

    /// Gives `take` the symbols of an image, in order.
    pub(super) fn each(&mut self, values: &[i16], take: impl FnMut(Placed)) {
        let layout = self.layout;
        let channels = usize::from(layout.channels());
        let blocks = layout.blocks();
        let cells = layout.family().kept(self.keep) as usize;
        let words = cells.div_ceil(64);
        self.marks.clear();
        self.marks.resize(channels * words * blocks, 0);
        for (channel, marks) in self.marks.chunks_exact_mut(words * blocks).enumerate() {
            for cell in 1..cells {
                let plane = &values[self.targets.of_place(3 * cell + channel)..][..blocks];
                mark(
                    &mut marks[cell / 64 * blocks..][..blocks],
                    plane,
                    1 << (cell % 64),
                );
            }
        }
        let means = Vec::from_iter(
            (0..blocks).flat_map(|block| (0..channels).map(move |channel| values[channel * blocks + block])),
        );
        let find_errors = if channels == 3 {
            errors_of::<3>
        } else {
            errors_of::<1>
        };
        find_errors(&means, channels * layout.grid().width as usize, &mut self.errors);
        let mut finder = Finder {
            values,
            targets: &self.targets,
            marks: &self.marks,
            errors: &self.errors,
            channels,
            blocks,
            words,
            ring: 0,
            take,
        };
        walk(layout, self.keep, &mut self.lists, &mut finder);
    }
}

pub(crate) struct Encoder<'a> {
    model: &'a Model,
    tokeniser: Tokeniser,
    /// By table and symbol, the code and its length. A symbol without its own follows the escape.
    codes: Vec<[(u32, u32); 256]>,
    /// The two streams of each ring.
    streams: Vec<[BitWriter; 2]>,
}

impl<'a> Encoder<'a> {
    pub(crate) fn new(model: &'a Model) -> Encoder<'a> {
        let of_table = |ranks| {
            let own = Vec::from_iter(codes(ranks));
            let escape = own.iter().find(|(symbol, ..)| *symbol == ESCAPE);
            let &(_, code, length) = escape.expect("a complete table has an escape");
            let mut all = std::array::from_fn(|symbol| (code | (symbol as u32) << length, length + 8));
            for (symbol, code, length) in own {
                all[usize::from(symbol)] = (code, length);
            }
            all
        };
        Encoder {
            model,
            tokeniser: Tokeniser::new(model.layout, model.keep),
            codes: model.tables.iter().map(of_table).collect(),
            streams: vec![Default::default(); model.keep.into()],
        }
    }

    /// Appends the rings of an image to their writers. Returns the number of bits of each ring and channel.
    pub(crate) fn write(&mut self, values: &[i16], writers: &mut [BitWriter]) -> Vec<usize> {
        let channels = usize::from(self.model.layout.channels());
        let mut lengths = vec![0; writers.len() * channels];
        self.tokeniser.each(
            values,
            |Placed {
                 token,
                 cursor,
                 ring,
                 stream,
             }| {
                let row = usize::from(self.model.lookup.rows[usize::from(cursor as u16)]);
                let (code, length) = self.codes[row - 1][usize::from(token.symbol())];
                let plain_bits = u32::from(token.slot as u8);
                let stream = &mut self.streams[ring][stream];
                stream.put(code, length);
                stream.put(token.window, plain_bits);
                lengths[ring * channels + place_of(cursor) % 3] += (length + plain_bits) as usize;
            },
        );
        for ((streams, writer), lengths) in self
            .streams
            .iter_mut()
            .zip(writers)
            .zip(lengths.chunks_mut(channels))
        {
            let [forward, backward] = std::mem::take(streams).map(BitWriter::finish);
            forward
                .iter()
                .chain(backward.iter().rev())
                .for_each(|&byte| writer.put(byte.into(), 8));
            lengths[0] += 8 * (forward.len() + backward.len()) - lengths.iter().sum::<usize>();
        }
        lengths
    }
}
