//! Decodes a part of an ordinary JPEG file to the very pixels that libjpeg gives, with AVX2.
//!
//! ```text
//! codes ─▶ a few blocks ─▶ samples of two rows of groups ─▶ colours at full size ─▶ a row of pixels
//!   └▶ outside the window, they are only followed
//! ```
//!
//! It follows every code to the end of the picture, and gives up at anything unusual. libjpeg then reads the file.

mod codes;
mod colours;
mod transform;

use std::ops::Range;
use std::rc::Rc;
use std::slice::ChunksMut;

use super::markers::{Jpeg, Scan};
use super::scans::Groups;
use super::tables::Table;
use crate::Picture;
pub(super) use codes::Entry;
use codes::{Codes, Reader};
use colours::LANES;
use imgcalc_shared::fit::Window;
use transform::{Blocks, SLOTS};

/// The rows of four blocks side by side. Unlike whole rows, it takes a block after one check of bounds.
type Tile = [[u8; LANES]; 8];

/// The samples of one channel in the groups that the window needs.
struct Plane {
    /// The quantisation step of each slot.
    steps: [i16; 64],
    /// The samples of a group, across and down.
    group: [usize; 2],
    /// The tiles in a row.
    stride: usize,
    /// The latest two rows of groups. Colours are interpolated across their border.
    tiles: Vec<Tile>,
}

/// Collects the window's pixels.
struct Output {
    window: Window,
    /// The width and height of the whole picture.
    sides: [usize; 2],
    /// The pixels that a sample of colour covers, across and down.
    covered: [usize; 2],
    /// The columns of pixels that the planes hold.
    columns: Range<usize>,
    /// The rows that are still missing.
    rows: Range<usize>,
    sums: Vec<u16>,
    upsampled: [Vec<u16>; 2],
    pixels: Vec<[[u8; LANES]; 3]>,
    samples: Vec<u8>,
}

impl Jpeg<'_> {
    /// The pixels in a window of the picture as it is stored. `None` unless it has a single sequential scan, and is grey or has
    /// its colours at the full or half width and at the full or half height, but not at only half the height.
    #[target_feature(enable = "avx2,bmi1,bmi2,movbe")]
    pub(in crate::image_file) fn window(&self, window: Window) -> Option<Picture> {
        let ([scan], true) = (&self.scans[..], self.sequential) else {
            return None;
        };
        let groups = self.groups(scan)?;
        let covered = self.covered(&groups)?;
        let [columns, rows] = [0, 1].map(|axis| {
            let start = [window.left, window.top][axis] as usize;
            let end = start + [window.size.width, window.size.height][axis] as usize;
            // A pixel at the edge of a group takes some colour from the next.
            let margin = covered[axis] - 1;
            let side = 8 * covered[axis];
            start.saturating_sub(margin) / side..(end + margin).min(self.sides[axis]).div_ceil(side)
        });
        let mut tables = Vec::new();
        let mut planes = Vec::new();
        for (&[_, numbers], &(place, blocks)) in scan.channels.iter().zip(&groups.channels) {
            tables.push([table(scan, 0, numbers >> 4)?, table(scan, 4, numbers & 15)?]);
            let steps = (*scan.steps.get(usize::from(self.channels[place][2]))?)?;
            planes.push(Plane::new(steps, blocks, columns.len()));
        }
        let mut group = Vec::new();
        let mut offsets = Vec::new();
        for ([dc, ac], &(channel, [across, down])) in tables.iter().zip(&groups.channels) {
            for nth in 0..across * down {
                offsets.push(nth / across * planes[channel].stride * LANES / 8 + nth % across);
                group.push(Codes::new(channel, dc, ac));
            }
        }
        let row_of_codes = group.repeat(groups.across);
        let mut output = Output::new(window, self.sides, covered, &columns, &planes);
        let mut reader = Reader::new(&self.bytes()[scan.start..])?;
        let mut blocks = Blocks([[0; 64]; _]);
        let at_once = Blocks::COUNT / group.len();
        let mut until_restart = 0;
        for row in 0..groups.count / groups.across {
            let wanted = if rows.contains(&row) {
                columns.clone()
            } else {
                0..0
            };
            let mut column = 0;
            while column < groups.across {
                if until_restart == 0 {
                    reader.begin_stretch()?;
                    until_restart = groups.interval;
                }
                let count;
                if wanted.contains(&column) {
                    count = (wanted.end - column).min(at_once).min(until_restart);
                    reader.read::<true>(&row_of_codes[..count * group.len()], &mut blocks)?;
                    for (nth, (codes, offset)) in group.iter().zip(&offsets).enumerate() {
                        let own = blocks.0[nth..count * group.len()].chunks_mut(group.len());
                        planes[codes.channel].put(row, column - wanted.start, *offset, own)?;
                    }
                } else {
                    let end = if column < wanted.start {
                        wanted.start
                    } else {
                        groups.across
                    };
                    count = (end - column).min(until_restart);
                    reader.read::<false>(&row_of_codes[..count * group.len()], &mut blocks)?;
                }
                column += count;
                until_restart -= count;
            }
            output.add_rows(&planes, row + 1);
        }
        reader.end_stretch()?;
        Some(Picture {
            size: window.size,
            channels: planes.len() as u16,
            samples: output.samples,
        })
    }

    /// The pixels that a sample of colour covers, across and down. `None` for the arrangements that are left to libjpeg.
    fn covered(&self, groups: &Groups) -> Option<[usize; 2]> {
        self.sample_sides()?;
        match (self.channels, &groups.channels[..]) {
            ([[_, 0x11 | 0x22, _]], [_]) => Some([1, 1]),
            ([[y, 0x11 | 0x21 | 0x22, _], [cb, 0x11, _], [cr, 0x11, _]], &[(0, blocks), (1, _), (2, _)])
                if y != cb && cb != cr && cr != y =>
            {
                // libjpeg does not interpolate between fewer than three samples.
                (self.sides[0] > 4).then_some(blocks)
            }
            _ => None,
        }
    }
}

/// The table with this number among the four from `first` on. `None` if libjpeg would refuse it.
fn table(scan: &Scan<'_>, first: u8, number: u8) -> Option<Rc<Table>> {
    let place = first + (number < 4).then_some(number)?;
    if let Some((counts, symbols)) = scan.tables[usize::from(place)] {
        let room = counts.iter().fold(0, |used, &count| 2 * used + u32::from(count));
        if room >= 1 << 16 || first == 0 && symbols.iter().any(|&size| size > 15) {
            return None;
        }
    }
    Table::without_skips(scan, place)
}

impl Plane {
    /// `stated` has the steps in zigzag order, with one or two bytes each.
    fn new(stated: &[u8], blocks: [usize; 2], groups: usize) -> Plane {
        let mut steps = [0; 64];
        for (bytes, slot) in stated.chunks(stated.len() / 64).zip(&SLOTS) {
            steps[usize::from(*slot)] = bytes.iter().fold(0, |high, &low| high << 8 | i16::from(low));
        }
        let group = blocks.map(|blocks| 8 * blocks);
        let stride = (groups * group[0]).div_ceil(LANES);
        Plane {
            steps,
            group,
            stride,
            tiles: vec![[[0; LANES]; 8]; 2 * blocks[1] * stride],
        }
    }

    /// Transforms the block at this offset in the groups from `column` on, which is the first of each chunk, and leaves zeros in it.
    #[inline]
    #[target_feature(enable = "avx2")]
    fn put(
        &mut self,
        row: usize,
        column: usize,
        offset: usize,
        blocks: ChunksMut<'_, [i16; 64]>,
    ) -> Option<()> {
        let [across, down] = self.group.map(|samples| samples / 8);
        let mut at = row % 2 * down * self.stride * LANES / 8 + column * across + offset;
        let steps = self.steps;
        let tiles = &mut self.tiles[..];
        for chunk in blocks {
            let rows = transform::samples(&chunk[0], &steps)?;
            chunk[0] = [0; 64];
            for (out, row) in tiles[at / 4].iter_mut().zip(rows) {
                out.as_chunks_mut().0[at % 4] = row;
            }
            at += across;
        }
        Some(())
    }

    #[inline(always)]
    fn row(&self, y: usize) -> impl Iterator<Item = &[u8; LANES]> {
        let first = (y & (2 * self.group[1] - 1)) / 8 * self.stride;
        self.tiles[first..first + self.stride]
            .iter()
            .map(move |tile| &tile[y % 8])
    }
}

impl Output {
    fn new(
        window: Window,
        sides: [usize; 2],
        covered: [usize; 2],
        groups: &Range<usize>,
        planes: &[Plane],
    ) -> Output {
        let side = planes[0].group[0];
        let colours = LANES * planes[planes.len() - 1].stride;
        let height = window.size.height as usize;
        Output {
            window,
            sides,
            covered,
            columns: groups.start * side..sides[0].min(groups.end * side),
            rows: window.top as usize..window.top as usize + height,
            sums: vec![0; colours + 2],
            upsampled: [vec![0; colours], vec![0; colours]],
            pixels: vec![[[0; LANES]; 3]; planes[0].stride],
            samples: Vec::with_capacity(height * window.size.width as usize * planes.len()),
        }
    }

    /// Adds the rows that are complete after so many rows of groups.
    #[inline(never)]
    #[target_feature(enable = "avx2")]
    fn add_rows(&mut self, planes: &[Plane], group_rows: usize) {
        let decoded = group_rows * planes[0].group[1];
        let complete = if decoded >= self.sides[1] {
            decoded
        } else {
            decoded + 1 - self.covered[1]
        };
        let first = (self.window.left as usize - self.columns.start) * planes.len();
        let wanted = first..first + self.window.size.width as usize * planes.len();
        for y in self.rows.start..self.rows.end.min(complete) {
            self.rows.start = y + 1;
            let [luma, blue, red] = planes else {
                let pixels = self.pixels.as_flattened_mut();
                pixels
                    .iter_mut()
                    .zip(planes[0].row(y))
                    .for_each(|(out, row)| *out = *row);
                self.samples
                    .extend_from_slice(&pixels.as_flattened()[wanted.clone()]);
                continue;
            };
            if self.covered[0] == 1 {
                colours::convert(luma.row(y), blue.row(y).zip(red.row(y)), &mut self.pixels);
            } else {
                let near = y / self.covered[1];
                // Each sample takes three parts of the nearer and one of the farther, on both axes.
                let (far, biases) = match (self.covered[1], y % 2) {
                    (1, _) => (near, [4, 8]),
                    (_, 0) => (near.saturating_sub(1), [8, 7]),
                    _ => ((near + 1).min((self.sides[1] - 1) / 2), [8, 7]),
                };
                let width = self.columns.len().div_ceil(2);
                for (plane, out) in [blue, red].into_iter().zip(&mut self.upsampled) {
                    colours::upsample(
                        plane.row(near).zip(plane.row(far)),
                        biases,
                        width,
                        &mut self.sums,
                        out,
                    );
                }
                let row = |nth: usize| bytemuck::cast_slice(&self.upsampled[nth]).iter();
                colours::convert(luma.row(y), row(0).zip(row(1)), &mut self.pixels);
            }
            let pixels = self.pixels.as_flattened().as_flattened();
            self.samples.extend_from_slice(&pixels[wanted.clone()]);
        }
    }
}
