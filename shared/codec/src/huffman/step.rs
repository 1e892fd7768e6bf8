//! What happens to [`LANES`] cursors at a time. The module `avx2` has the same functions.

use super::scan::{ACTIVITIES, cursor, place_of};
use super::symbols::{END, Token, weight};

pub(super) const LANES: usize = 8;
pub(super) type Lanes = [u32; LANES];

/// Cursors after their symbols.
#[derive(Debug, PartialEq)]
pub(super) struct Moved {
    /// Arbitrary where they are not alive.
    pub(super) cursors: Lanes,
    /// In the low 16 bits.
    pub(super) values: Lanes,
    /// A bit for each that has found a value before the place `end`.
    pub(super) alive: u8,
}

pub(super) fn moved(cursors: Lanes, slots: [u16; LANES], windows: Lanes, end: u32) -> Moved {
    let mut moved = Moved {
        cursors,
        values: [0; LANES],
        alive: 0,
    };
    for lane in 0..LANES {
        let token = Token {
            slot: slots[lane],
            window: windows[lane],
        };
        let (run, value) = token.run_and_value();
        let place = place_of(cursors[lane]) as u32 + 3 * (run + 1);
        let activity = (3 * (cursors[lane] % ACTIVITIES as u32) + u32::from(weight(token.symbol())) + 2) / 4;
        moved.cursors[lane] = cursor(cursors[lane] >> 16, place, activity);
        moved.values[lane] = value.cast_unsigned().into();
        moved.alive |= u8::from(token.symbol() != END && place < end) << lane;
    }
    moved
}

/// A bit for each cursor whose place is below `end`.
pub(super) fn before(cursors: Lanes, end: u32) -> u8 {
    (0..LANES).fold(0, |bits, lane| {
        bits | u8::from((place_of(cursors[lane]) as u32) < end) << lane
    })
}

/// For each set of lanes, their numbers in order, and then zeros.
pub(super) static CHOSEN: [[u8; LANES]; 256] = {
    let mut all = [[0; LANES]; 256];
    let mut nth = 0;
    while nth < 256 * LANES {
        let (bits, lane) = (nth / LANES, nth % LANES);
        if bits >> lane & 1 == 1 {
            all[bits][(bits & ((1 << lane) - 1)).count_ones() as usize] = lane as u8;
        }
        nth += 1;
    }
    all
};

/// Moves the lanes with these bits to the front.
pub(super) fn chosen(lanes: Lanes, bits: u8) -> Lanes {
    CHOSEN[usize::from(bits)].map(|lane| lanes[usize::from(lane) % LANES])
}
