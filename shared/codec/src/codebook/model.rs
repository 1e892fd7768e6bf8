//! Turns the values of an image into bits, each with the context that predicts it: its channel, its band of frequencies,
//! and how large its neighbours are. `FORMAT.md` defines the order and the contexts.

use super::binary::Coder;
use crate::Layout;

/// The largest sum of a cell's row and column in each band but the last.
const BAND_ENDS: [u32; 12] = [0, 1, 2, 3, 4, 5, 7, 9, 12, 16, 23, 35];
/// The largest sum of the neighbours' magnitudes in each level but the last.
const LEVEL_ENDS: [u32; 9] = [0, 1, 2, 4, 7, 12, 24, 64, 256];
const BANDS: usize = BAND_ENDS.len() + 1;
const LEVELS: usize = LEVEL_ENDS.len() + 1;
/// Probabilities for the length of a magnitude. The last one also serves all greater lengths.
const STEPS: usize = 8;
/// The contexts of values come first. Those of the question whether a block goes on follow, three for each band.
const OF_VALUES: usize = 3 * BANDS * LEVELS * STEPS;
pub(super) const CONTEXTS: usize = OF_VALUES + 3 * BANDS * 3;

#[derive(Clone, Debug)]
pub(super) struct Model {
    layout: Layout,
    /// The expected first value of each channel.
    pub(super) means: [i16; 3],
    /// The cells of rings 1, 2 and so on, for each channel.
    rings: Vec<Vec<Vec<Cell>>>,
}

/// Places are those of the first block's values in storage order.
#[derive(Clone, Copy, Debug)]
struct Cell {
    place: usize,
    band: usize,
    /// The cells above and on the left. If one is missing or is (0, 0), the other one stands in for it.
    neighbours: Option<[usize; 2]>,
}

fn class(ends: &[u32], value: u32) -> usize {
    // Comparing all is faster than stopping early, which the processor cannot predict.
    ends.iter().filter(|end| **end < value).count()
}

fn context(channel: usize, band: usize, level: usize) -> usize {
    ((channel * BANDS + band) * LEVELS + level) * STEPS
}

impl Model {
    pub(super) fn new(layout: Layout, keep: u16, means: [i16; 3]) -> Model {
        let family = layout.family();
        let cell = |channel: u16, (i, j): (u16, u16)| {
            let place = |cell: (u16, u16)| {
                let (ring, nth) = family.ring_of(cell);
                layout.run_start(ring, channel) + usize::from(nth) * layout.blocks()
            };
            let near = [i.checked_sub(1).map(|i| (i, j)), j.checked_sub(1).map(|j| (i, j))];
            let [above, left] = near.map(|cell| cell.filter(|cell| *cell != (0, 0)).map(place));
            Cell {
                place: place((i, j)),
                band: class(&BAND_ENDS, (i + j).into()),
                neighbours: above.or(left).zip(left.or(above)).map(Into::into),
            }
        };
        let ring = |channel: u16, ring: u16| family.cells(ring).map(|at| cell(channel, at)).collect();
        let channel = |channel: u16| (1..keep).map(|at| ring(channel, at)).collect();
        Model {
            layout,
            means,
            rings: (0..layout.channels()).map(channel).collect(),
        }
    }

    /// Passes all bits of an image through a coder. If that reads, `values` must be zeros, and are filled in.
    pub(super) fn walk<C: Coder>(&self, coder: &mut C, values: &mut [i16]) {
        let (blocks, width) = (self.layout.blocks(), self.layout.grid().width as usize);
        for (channel, rings) in self.rings.iter().enumerate() {
            let first = channel * blocks;
            // For each block, how far off the prediction of its first value was, and how many further rings were coded.
            let (mut missed, mut coded) = (vec![0; blocks], vec![0; blocks]);
            for block in 0..blocks {
                let near = [(block % width > 0).then(|| block - 1), block.checked_sub(width)];
                let near = || near.into_iter().flatten();
                let (expected, level) = match near().next() {
                    Some(other) => (
                        values[first + other],
                        class(&LEVEL_ENDS, near().map(|at| missed[at]).sum()),
                    ),
                    None => (self.means[channel], LEVELS - 1),
                };
                let off = value(
                    coder,
                    context(channel, 0, level),
                    values[first + block].wrapping_sub(expected),
                );
                values[first + block] = expected.wrapping_add(off);
                missed[block] = u32::from(off.unsigned_abs());

                let has_values = |ring: &Vec<Cell>| ring.iter().any(|cell| values[cell.place + block] != 0);
                let last = if C::READS {
                    None
                } else {
                    rings.iter().rposition(has_values)
                };
                // After a ring of zeros, the block always goes on: otherwise it would have ended before that ring.
                let mut may_end = true;
                for (at, ring) in rings.iter().enumerate() {
                    let band = class(&BAND_ENDS, at as u32 + 1);
                    let going_on = near().filter(|&other| coded[other] > at).count();
                    let question = OF_VALUES + (channel * BANDS + band) * 3 + going_on;
                    if may_end && !coder.bit(Some(question), last >= Some(at)) {
                        break;
                    }
                    (may_end, coded[block]) = (false, at + 1);
                    for cell in ring {
                        let size = |place: usize| u32::from(values[place].unsigned_abs());
                        let inside = cell
                            .neighbours
                            .map_or(0, |[a, b]| size(a + block) + size(b + block));
                        let around: u32 = near().map(|other| size(cell.place + other)).sum();
                        let context = context(channel, cell.band, class(&LEVEL_ENDS, 2 * inside + around));
                        let found = value(coder, context, values[cell.place + block]);
                        values[cell.place + block] = found;
                        may_end |= found != 0;
                    }
                }
            }
        }
    }
}

/// Codes the length of the magnitude in unary, its bits after the first, and the sign.
fn value(coder: &mut impl Coder, context: usize, value: i16) -> i16 {
    let magnitude = value.unsigned_abs();
    let mut length = 0;
    while length < 16 && coder.bit(Some(context + length.min(STEPS - 1)), magnitude >> length != 0) {
        length += 1;
    }
    if length == 0 {
        return 0;
    }
    let mut found: u16 = 1;
    for at in (0..length - 1).rev() {
        found = 2 * found + u16::from(coder.bit(None, magnitude >> at & 1 == 1));
    }
    if coder.bit(None, value < 0) {
        found = found.wrapping_neg();
    }
    found.cast_signed()
}
