//! Finds out whether the scans of a JPEG file hold its whole picture. Decoders make up what is missing.
//!
//! Only following every code shows that, and repeats much of a decoder's work. So it is done where a decoder cannot vouch
//! for a file, and where it is cheap.

use super::markers::{Jpeg, Scan};
use crate::image_file::huffman::{Bits, Huffman};
use crate::image_file::limits::BadImage;
use memchr::memchr;
use std::ops::Range;

/// Before its data is known to be whole, a file gets memory for this many pixels, or for so many per byte.
const TRUSTED_PIXELS: usize = 1 << 20;
const TRUSTED_PER_BYTE: usize = 32;
/// Sixty-four ones, as a scan spells them. No code consists of ones only.
const FENCE: [[u8; 2]; 8] = [[0xFF, 0]; 8];

/// How the blocks of a scan are arranged.
struct Groups {
    count: usize,
    /// How many are between two restart markers.
    interval: usize,
    /// For each channel of the scan: its place in the frame, and its blocks in a group.
    channels: Vec<(usize, usize)>,
}

impl Jpeg<'_> {
    /// Decodes the picture, unless its data ends early. `strictly` must give up if a scan runs out of data, and may do so for
    /// any other reason. `leniently` runs only on a whole picture.
    pub fn decode_whole<T>(
        &self,
        strictly: impl FnOnce() -> Option<T>,
        leniently: impl FnOnce() -> Result<T, String>,
    ) -> Result<T, String> {
        let trusted = self
            .bytes()
            .len()
            .saturating_mul(TRUSTED_PER_BYTE)
            .max(TRUSTED_PIXELS);
        if self.sides[0] * self.sides[1] <= trusted
            && self.check_coverage().is_ok()
            && let Some(decoded) = strictly()
        {
            return Ok(decoded);
        }
        self.check_whole()?;
        leniently()
    }

    /// Fails if the data ends early. It takes at most eight bytes of memory for each block.
    pub fn check_whole(&self) -> Result<(), BadImage> {
        self.check_coverage()?;
        let mut nonzero = vec![Vec::new(); self.channels.len()];
        for scan in &self.scans {
            let groups = self.groups(scan).ok_or(BadImage::Headers)?;
            self.follow(scan, &groups, &mut nonzero[groups.channels[0].0])
                .ok_or(BadImage::EndsEarly)?;
        }
        Ok(())
    }

    /// A copy with an invalid code after each stretch of data, so that a decoder fails if it reads on. `None` unless there is a
    /// single scan with all its restart markers.
    pub(super) fn fenced(&self) -> Option<Vec<u8>> {
        let ([scan], true) = (&self.scans[..], self.sequential) else {
            return None;
        };
        let file = self.bytes();
        let groups = self.groups(scan)?;
        let mut stretches = stretches(file, scan.start);
        let count = groups.count.div_ceil(groups.interval);
        let mut fenced = Vec::with_capacity(file.len() + count * size_of_val(&FENCE));
        let mut done = 0;
        for _ in 0..count {
            let end = stretches.next()?.end;
            fenced.extend(&file[done..end]);
            fenced.extend(FENCE.as_flattened());
            done = end;
        }
        fenced.extend(&file[done..]);
        Some(fenced)
    }

    /// Fails if the file was cut between two scans.
    fn check_coverage(&self) -> Result<(), BadImage> {
        let mut covered = vec![0; self.channels.len()];
        for scan in self.scans.iter().filter(|scan| scan.has_lowest_bit) {
            for (place, _) in self.groups(scan).ok_or(BadImage::Headers)?.channels {
                covered[place] |= mask(scan.band);
            }
        }
        let is_covered = covered.iter().all(|&coefficients| coefficients == u64::MAX);
        is_covered.then_some(()).ok_or(BadImage::EndsEarly)
    }

    fn groups(&self, scan: &Scan<'_>) -> Option<Groups> {
        let all = 0..self.channels.len();
        if all.len() > 4 || scan.channels.is_empty() {
            return None;
        }
        let blocks =
            |place: usize, axis: usize| usize::from((self.channels[place][1] >> (4 - 4 * axis)) & 15).max(1);
        let mut channels: Vec<(usize, usize)> = Vec::new();
        for &[id, _] in scan.channels {
            // Some encoders give all channels the same id.
            let is_free = |place: usize| channels.iter().all(|&(taken, _)| taken != place);
            let place = all
                .clone()
                .find(|&place| self.channels[place][0] == id && is_free(place))?;
            channels.push((place, blocks(place, 0) * blocks(place, 1)));
        }
        let mut sides = self.sides;
        // The blocks of a single channel are not grouped.
        if let [(place, in_group)] = &mut channels[..] {
            *in_group = 1;
            sides = [0, 1].map(|axis| self.sides[axis] * blocks(*place, axis));
        }
        let along = |axis: usize| {
            let most = all.clone().map(|place| blocks(place, axis)).fold(1, usize::max);
            sides[axis].div_ceil(8 * most)
        };
        let count = along(0) * along(1);
        let interval = if scan.interval == 0 { count } else { scan.interval };
        (count > 0).then_some(Groups {
            count,
            interval,
            channels,
        })
    }

    /// Reads all codes of a scan. `nonzero` has a bit for each coefficient of its first channel that earlier scans have set.
    fn follow(&self, scan: &Scan<'_>, groups: &Groups, nonzero: &mut Vec<u64>) -> Option<()> {
        let table = |place: u8| match scan.tables.get(usize::from(place))? {
            Some((counts, symbols)) => Huffman::new(counts, symbols),
            None => Huffman::standard(place.into()),
        };
        let has_dc = scan.band[0] == 0;
        let has_ac = scan.band[1] > 1;
        let needed = |&[_, choice]: &[u8; 2]| {
            [has_dc.then_some(choice >> 4), has_ac.then_some(4 + (choice & 15))]
                .map(|place| place.and_then(table))
        };
        let tables: Vec<_> = scan.channels.iter().map(needed).collect();
        if !has_dc && nonzero.len() != groups.count {
            *nonzero = vec![0; groups.count];
        }
        let mut stretches = stretches(self.bytes(), scan.start);
        for first in (0..groups.count).step_by(groups.interval) {
            let mut bits = Bits::new(&self.bytes()[stretches.next()?]);
            let mut ended = 0;
            for group in first..groups.count.min(first + groups.interval) {
                for ([dc, ac], &(_, blocks)) in tables.iter().zip(&groups.channels) {
                    for _ in 0..blocks {
                        if !has_dc {
                            pass_band(&mut bits, ac.as_ref()?, scan, nonzero.get_mut(group)?, &mut ended)?;
                        } else if scan.refines {
                            bits.pass(1);
                        } else {
                            let length = bits.symbol(dc.as_ref()?)? & 15;
                            bits.take(length.into());
                            if has_ac {
                                pass_block(&mut bits, ac.as_ref()?)?;
                            }
                        }
                    }
                }
                if !bits.are_complete() {
                    return None;
                }
            }
        }
        Some(())
    }
}

/// The data of the scan that starts here, divided at its restart markers.
fn stretches(file: &[u8], start: usize) -> impl Iterator<Item = Range<usize>> {
    let mut next = Some(start);
    std::iter::from_fn(move || {
        let start = next?;
        let mut at = start;
        loop {
            let end = at + memchr(0xFF, &file[at..])?;
            at = end + file[end..].iter().position(|&byte| byte != 0xFF)?;
            if file[at] != 0 {
                next = matches!(file[at], 0xD0..=0xD7).then_some(at + 1);
                return Some(start..end);
            }
        }
    })
}

/// A bit for each coefficient from `start` to before `end`.
fn mask([start, end]: [u32; 2]) -> u64 {
    u64::MAX.unbounded_shl(start) & !u64::MAX.unbounded_shl(end)
}

/// Passes over the AC coefficients of a block in a sequential scan.
fn pass_block(bits: &mut Bits<'_>, table: &Huffman) -> Option<()> {
    let mut at = 1;
    while at < 64 {
        let symbol = u32::from(bits.symbol(table)?);
        if symbol & 15 == 0 && symbol != 0xF0 {
            break;
        }
        bits.take(symbol & 15);
        at += 1 + (symbol >> 4);
    }
    Some(())
}

/// The same in a progressive scan (ITU-T T.81, annex G.1.2). `ended` counts the coming blocks that get no new coefficient.
fn pass_band(
    bits: &mut Bits<'_>,
    table: &Huffman,
    scan: &Scan<'_>,
    nonzero: &mut u64,
    ended: &mut u32,
) -> Option<()> {
    let [mut at, end] = scan.band;
    while *ended == 0 && at < end {
        let symbol = u32::from(bits.symbol(table)?);
        let zeros = symbol >> 4;
        let length = symbol & 15;
        if length == 0 && zeros < 15 {
            *ended = (1 << zeros) + bits.take(zeros);
            break;
        }
        bits.take(length);
        let mut place = at + zeros;
        if scan.refines {
            // Coefficients that are set already do not count as zeros, and get one bit each.
            let free = (0..zeros).fold(!*nonzero & mask([at, end]), |free, _| free & free.wrapping_sub(1));
            place = free.trailing_zeros().min(end);
            bits.pass((*nonzero & mask([at, place])).count_ones());
        }
        *nonzero |= u64::from(length > 0).unbounded_shl(place);
        at = place + 1;
    }
    if scan.refines && *nonzero != 0 {
        bits.pass((*nonzero & mask([at, end])).count_ones());
    }
    *ended = ended.saturating_sub(1);
    Some(())
}
