//! The steps in which an image is coded, and the planes of activity that predict each of them.

use crate::Layout;
use imgcalc_shared::format::Family;
use std::ops::Range;

pub(super) const FEATURES: usize = 10;
/// Maximum number of cells in a quad.
pub(super) const QUAD: usize = 4;
/// Number of blocks that are worked on at a time.
pub(super) const LANES: usize = 32;
/// Only the planes of a ring and of the two before it are kept.
const RINGS: usize = 3;
/// A plane of zeros, for features that do not exist. The plane after it has zeros too.
const NONE: usize = 0;

/// Planes are named by where they start. Each is followed by one with the mean of every block's neighbours.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) layout: Layout,
    pub(super) blocks: usize,
    /// Number of blocks in a row.
    pub(super) width: usize,
    /// From one plane to the next. The zeros in between stand for neighbours beyond the image.
    pub(super) stride: usize,
    /// The length of all planes together.
    pub(super) room: usize,
    /// For each ring and channel.
    pub(super) runs: Vec<Run>,
    pub(super) steps: Vec<Step>,
}

#[derive(Clone, Debug)]
pub(super) struct Run {
    /// The plane for the whole ring, and then those of its quads.
    pub(super) planes: Range<usize>,
    /// The question whether a block goes on, and then the quads. Ring 0 has none.
    pub(super) steps: Range<usize>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Step {
    pub(super) plane: usize,
    pub(super) features: [usize; FEATURES],
    /// Where its values start in storage order.
    pub(super) start: usize,
    pub(super) cells: usize,
}

struct Quad {
    cells: usize,
    /// The sums of the rows and of the columns of its first and its last cell.
    centre: [i32; 2],
}

impl Plan {
    pub(super) fn new(layout: Layout, keep: u16) -> Plan {
        let rings = Vec::from_iter((0..keep).map(|ring| quads(layout.family(), ring)));
        let channels = usize::from(layout.channels());
        let blocks = layout.blocks();
        let width = layout.grid().width as usize;
        let stride = (blocks + width.max(LANES)).next_multiple_of(LANES);
        let per_run = 1 + rings.iter().map(Vec::len).fold(0, usize::max);
        let total =
            |ring: usize, channel: usize| 2 * stride * (1 + (ring % RINGS * channels + channel) * per_run);
        let of_quad = |ring: usize, channel: usize, nth: usize| total(ring, channel) + 2 * stride * (1 + nth);
        let near = |plane: usize| plane + stride;
        let mut runs = Vec::new();
        let mut steps = Vec::new();
        for (ring, channel) in layout.runs(keep) {
            let mut start = layout.run_start(ring, channel);
            let ring = usize::from(ring);
            let channel = usize::from(channel);
            let first = steps.len();
            let plane = total(ring, channel);
            if ring > 0 {
                let last = total(ring - 1, channel);
                let older = ring.checked_sub(2).map_or(NONE, |ring| total(ring, channel));
                let others = [1, 2].map(|back| {
                    channel
                        .checked_sub(back)
                        .map_or(NONE, |channel| total(ring, channel))
                });
                let features = [
                    last,
                    near(last),
                    older,
                    near(older),
                    others[0],
                    others[1],
                    NONE,
                    NONE,
                    NONE,
                    NONE,
                ];
                steps.push(Step {
                    plane,
                    features,
                    start,
                    cells: 0,
                });
                for (nth, quad) in rings[ring].iter().enumerate() {
                    let closest = |back: usize, rank: usize| {
                        let found = ring
                            .checked_sub(back)
                            .and_then(|ring| quad.closest(&rings[ring], rank));
                        found.map_or(NONE, |nth| of_quad(ring - back, channel, nth))
                    };
                    let before = nth.checked_sub(1).map_or(NONE, |nth| of_quad(ring, channel, nth));
                    let parent = closest(1, 0);
                    let luma = of_quad(ring, 0, nth);
                    let others = match channel {
                        0 => [closest(1, 1), older],
                        1 => [luma, total(ring, 0)],
                        _ => [luma, of_quad(ring, 1, nth)],
                    };
                    let features = [
                        last,
                        near(last),
                        plane,
                        before,
                        near(before),
                        parent,
                        near(parent),
                        closest(2, 0),
                        others[0],
                        others[1],
                    ];
                    steps.push(Step {
                        plane: of_quad(ring, channel, nth),
                        features,
                        start,
                        cells: quad.cells,
                    });
                    start += quad.cells * blocks;
                }
            }
            runs.push(Run {
                planes: plane..of_quad(ring, channel, rings[ring].len()),
                steps: first..steps.len(),
            });
        }
        Plan {
            layout,
            blocks,
            width,
            stride,
            room: 2 * stride * (1 + RINGS * channels * per_run),
            runs,
            steps,
        }
    }

    /// The runs of a ring, one for each channel.
    pub(super) fn ring(&self, ring: usize) -> &[Run] {
        let channels = usize::from(self.layout.channels());
        &self.runs[ring * channels..][..channels]
    }

    pub(super) fn rings(&self) -> usize {
        self.runs.len() / usize::from(self.layout.channels())
    }
}

impl Quad {
    fn closest(&self, others: &[Quad], rank: usize) -> Option<usize> {
        let distance = |other: &Quad| {
            (other.centre[0] - self.centre[0]).pow(2) + (other.centre[1] - self.centre[1]).pow(2)
        };
        let mut ranked = Vec::from_iter(others.iter().map(distance).zip(0..));
        (rank < ranked.len()).then(|| ranked.select_nth_unstable(rank).1.1)
    }
}

/// The two quads of ring 0 stand for the changes of the means along rows and along columns.
fn quads(family: Family, ring: u16) -> Vec<Quad> {
    if ring == 0 {
        return [[0, 1], [1, 0]].map(|centre| Quad { cells: 0, centre }).into();
    }
    let cells = Vec::from_iter(family.cells(ring));
    let arms = cells.chunk_by(|_, next| next.1 > 0 || family.shape.strides().is_none());
    let quad = |cells: &[(u16, u16)]| {
        let last = cells[cells.len() - 1];
        Quad {
            cells: cells.len(),
            centre: [cells[0].0 + last.0, cells[0].1 + last.1].map(i32::from),
        }
    };
    arms.flat_map(|arm| arm.chunks(QUAD)).map(quad).collect()
}
