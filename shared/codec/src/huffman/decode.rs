//! Reads the symbols of one image. Each ring has two streams, which run from its ends towards each other and take turns.

use super::symbols::{ESCAPE, Token, exists, plain_bits};
use super::walk::{Lists, Visitor, walk};
use super::{Lookup, Model, SLOTS, Sink, Targets};
use crate::coding::CodingError;
use multiversion::multiversion;
use std::ops::Range;

/// The bits of one stream.
#[derive(Clone, Copy, Default)]
struct Stream<const IS_BACKWARD: bool> {
    /// The next `count` bits, and perhaps more.
    bits: u64,
    count: u8,
    /// The first of the eight bytes that are loaded next. It wraps around before the first byte.
    at: usize,
}

/// Zeros stand for what lies beyond the ends.
#[cold]
fn padded(bytes: &[u8], at: usize) -> [u8; 8] {
    std::array::from_fn(|nth| bytes.get(at.wrapping_add(nth)).copied().unwrap_or(0))
}

impl<const IS_BACKWARD: bool> Stream<IS_BACKWARD> {
    /// Leaves at least 56 bits.
    #[inline(always)]
    fn refill(&mut self, bytes: &[u8]) {
        let word = bytes
            .get(self.at..self.at.wrapping_add(8))
            .and_then(<[u8]>::as_array)
            .copied();
        let word = word.unwrap_or_else(|| padded(bytes, self.at));
        let taken = usize::from((self.count ^ 63) / 8);
        if IS_BACKWARD {
            self.bits |= u64::from_be_bytes(word).wrapping_shl(self.count.into());
            self.at = self.at.wrapping_sub(taken);
        } else {
            self.bits |= u64::from_le_bytes(word).wrapping_shl(self.count.into());
            self.at = self.at.wrapping_add(taken);
        }
        self.count |= 56;
    }

    #[inline(always)]
    fn take(&mut self, slot: u16) -> Token {
        let window = self.bits as u32;
        self.bits = self.bits.wrapping_shr(slot.into());
        self.count = self.count.wrapping_sub(slot as u8);
        Token { slot, window }
    }

    /// There must be 28 bits. That many are left after an escape, too.
    #[inline(always)]
    fn token(&mut self, table: &[u16; SLOTS], bytes: &[u8], is_damaged: &mut bool) -> Token {
        let token = self.take(table[self.bits as usize % SLOTS]);
        if token.slot < u16::from(ESCAPE) << 8 {
            return token;
        }
        std::hint::cold_path();
        let mut symbol = self.take(8).window as u8;
        if !exists(symbol) {
            *is_damaged = true;
            symbol = 0;
        }
        self.refill(bytes);
        self.take(u16::from_be_bytes([symbol, plain_bits(symbol)]))
    }
}

#[derive(Default)]
struct Streams {
    forward: Stream<false>,
    backward: Stream<true>,
    is_damaged: bool,
}

impl Streams {
    /// Whether they have met, apart from the rest of each one's last byte.
    fn have_met(&self) -> bool {
        let forward_end = self.forward.at.wrapping_sub(usize::from(self.forward.count / 8));
        forward_end
            == self
                .backward
                .at
                .wrapping_add(8 + usize::from(self.backward.count / 8))
    }
}

/// BMI2 has shifts that need no particular register.
#[multiversion(targets("x86_64+avx2+bmi1+bmi2+popcnt"))]
#[inline(never)]
fn read_pass(
    streams: &mut Streams,
    lookup: &Lookup,
    bytes: &[u8],
    cursors: &[u32],
    slots: &mut [u16],
    windows: &mut [u32],
) {
    let mut forward = streams.forward;
    let mut backward = streams.backward;
    let rows = &*lookup.rows;
    let tables = &*lookup.slots;
    let outs = slots
        .as_chunks_mut::<4>()
        .0
        .iter_mut()
        .zip(windows.as_chunks_mut::<4>().0);
    for (cursors, (slots, windows)) in cursors.as_chunks::<4>().0.iter().zip(outs) {
        let table = |nth: usize| &tables[usize::from(rows[usize::from(cursors[nth] as u16)])];
        forward.refill(bytes);
        backward.refill(bytes);
        for first in [0, 2] {
            Token {
                slot: slots[first],
                window: windows[first],
            } = forward.token(table(first), bytes, &mut streams.is_damaged);
            Token {
                slot: slots[first + 1],
                window: windows[first + 1],
            } = backward.token(table(first + 1), bytes, &mut streams.is_damaged);
        }
    }
    streams.forward = forward;
    streams.backward = backward;
}

struct Reader<'a, R, S> {
    lookup: &'a Lookup,
    targets: &'a Targets,
    bytes: &'a [u8],
    rings: R,
    sink: S,
    streams: Streams,
}

impl<R: Iterator<Item = Range<usize>>, S: Sink> Visitor for Reader<'_, R, S> {
    fn begin_ring(&mut self, ring: u16) {
        let bytes = self.rings.next().unwrap_or_default();
        self.streams = Streams {
            forward: Stream {
                at: bytes.start,
                ..Stream::default()
            },
            backward: Stream {
                at: bytes.end.wrapping_sub(8),
                ..Stream::default()
            },
            is_damaged: self.streams.is_damaged || ring > 0 && !self.streams.have_met(),
        };
    }

    #[inline(always)]
    fn pass(&mut self, cursors: &[u32], slots: &mut [u16], windows: &mut [u32]) {
        read_pass(
            &mut self.streams,
            self.lookup,
            self.bytes,
            cursors,
            slots,
            windows,
        );
    }

    fn means(&mut self, means: &[i16]) {
        self.targets.put_means(means, &mut self.sink);
    }

    #[inline(never)]
    fn found(&mut self, cursors: &[u32], values: &[u32]) {
        self.targets.put(cursors, values, &mut self.sink);
    }
}

impl Model {
    /// Gives `sink` each mean, and each other value that is not zero. `rings` has the bytes of each ring that is wanted, and
    /// `targets` must be for as many. After an error, the values are arbitrary.
    pub(crate) fn read(
        &self,
        bytes: &[u8],
        rings: impl ExactSizeIterator<Item = Range<usize>> + Clone,
        targets: &Targets,
        lists: &mut Lists,
        sink: impl Sink,
    ) -> Result<(), CodingError> {
        // The rings lie far apart. Touching them all first lets the waits for memory overlap.
        let touched = rings.clone().flat_map(|ring| ring.step_by(64));
        std::hint::black_box(touched.fold(0, |all, at| all ^ bytes.get(at).unwrap_or(&0)));
        let keep = rings.len() as u16;
        let mut reader = Reader {
            lookup: &self.lookup,
            targets,
            bytes,
            rings,
            sink,
            streams: Streams::default(),
        };
        walk(self.layout, keep, lists, &mut reader);
        let is_intact = !reader.streams.is_damaged && reader.streams.have_met();
        is_intact.then_some(()).ok_or(CodingError::Damaged)
    }
}
