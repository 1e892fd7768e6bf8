//! Where decoded values go, so that each is written only once.

use super::scan::{self, PLACES, block_of, place_of};
use crate::Layout;
use crate::sparse::Packing;
use crate::staged::staged;
use imgcalc_shared::format::Quantisation;

/// The position of a value is that of its place plus that of its block.
#[derive(Clone, Debug)]
pub(crate) struct Targets {
    places: Box<[u32; PLACES]>,
    channels: usize,
    /// With the multiplier of each.
    blocks: Vec<(u32, i16)>,
}

impl Targets {
    pub(crate) fn in_storage_order(layout: Layout, keep: u16, quant: Quantisation) -> Targets {
        let of_cell = |channel, ring, nth: usize, _| layout.run_start(ring, channel) + nth * layout.blocks();
        Targets::new(layout, keep, quant, of_cell, |block| block)
    }

    /// As [`crate::place()`] has them.
    pub(crate) fn in_planes(layout: Layout, keep: u16, quant: Quantisation) -> Targets {
        let across = layout.grid().width as usize;
        let height = layout.plane(keep).height as usize;
        let width = layout.plane(keep).width as usize;
        let side = width / across;
        let of_cell = |channel: u16, _, _, (i, j): (u16, u16)| {
            (usize::from(channel) * height + usize::from(i)) * width + usize::from(j)
        };
        Targets::new(layout, keep, quant, of_cell, |block| {
            (block / across * width + block % across) * side
        })
    }

    fn new(
        layout: Layout,
        keep: u16,
        quant: Quantisation,
        of_cell: impl Fn(u16, u16, usize, (u16, u16)) -> usize,
        of_block: impl Fn(usize) -> usize,
    ) -> Targets {
        let mut places = Box::new([0; PLACES]);
        for (number, (ring, nth, cell)) in scan::order(layout, keep).enumerate() {
            for channel in 0..layout.channels() {
                places[3 * number + usize::from(channel)] = of_cell(channel, ring, nth, cell) as u32;
            }
        }
        let multipliers = quant
            .table
            .positions()
            .multipliers(layout.grid())
            .into_iter()
            .enumerate();
        let blocks = multipliers.map(|(block, multiplier)| (of_block(block) as u32, multiplier.into()));
        Targets {
            places,
            channels: layout.channels().into(),
            blocks: blocks.collect(),
        }
    }

    /// The position of a cell in block 0.
    pub(super) fn of_place(&self, place: usize) -> usize {
        self.places[place] as usize
    }

    /// `means` are by block and channel.
    #[inline(always)]
    pub(super) fn put_means(&self, means: &[i16], sink: &mut impl Sink) {
        for channel in 0..self.channels {
            let first = self.places[channel];
            let own = means[channel..].iter().step_by(self.channels);
            sink.put_all(
                self.blocks
                    .iter()
                    .zip(own)
                    .map(|(block, &mean)| (first.wrapping_add(block.0), mean)),
            );
        }
    }

    #[inline(always)]
    pub(super) fn put(&self, cursors: &[u32], values: &[u32], sink: &mut impl Sink) {
        let places = &*self.places;
        let blocks = &self.blocks[..];
        sink.put_loaded(cursors, values, |cursor, value| {
            let (position, multiplier) = blocks[block_of(cursor)];
            (
                places[place_of(cursor)].wrapping_add(position),
                (value as i16).wrapping_mul(multiplier),
            )
        });
    }
}

/// Takes values with their positions.
pub(crate) trait Sink {
    fn put_all(&mut self, values: impl Iterator<Item = (u32, i16)> + Clone);

    /// The same for what `load` makes of each pair.
    #[inline(always)]
    fn put_loaded(&mut self, ones: &[u32], others: &[u32], load: impl Fn(u32, u32) -> (u32, i16)) {
        self.put_all(ones.iter().zip(others).map(|(&one, &other)| load(one, other)));
    }
}

/// Values that are zero until they are put.
impl Sink for &mut [i16] {
    #[inline(always)]
    fn put_all(&mut self, values: impl Iterator<Item = (u32, i16)> + Clone) {
        let out = &mut **self;
        values.for_each(|(position, value)| out[position as usize] = value);
    }

    #[inline(always)]
    fn put_loaded(&mut self, ones: &[u32], others: &[u32], load: impl Fn(u32, u32) -> (u32, i16)) {
        let out = &mut **self;
        staged(ones, others, load, |(position, value)| {
            out[position as usize] = value
        });
    }
}

/// Appends entries.
impl Sink for (Packing, &mut Vec<u32>) {
    #[inline(always)]
    fn put_all(&mut self, values: impl Iterator<Item = (u32, i16)> + Clone) {
        self.0.extend(self.1, values);
    }
}
