//! Follows the markers of a JPEG file to the end of its first picture.

use super::scans::stretches;
use crate::image_file::limits::{self, BadImage, SCANS_MAX};
use image::metadata::Orientation;
use memchr::memchr;
use std::borrow::Cow;

const END: [u8; 2] = [0xFF, 0xD9];
/// The most zeros that are taken for the end of a scan. More of them fill a download that has broken off, and would pass for blocks.
const LAST_ZEROS_MAX: usize = 2;

/// The first picture of a JPEG file, within the limits on pixels and scans. Its data may still end early.
#[derive(Default)]
pub struct Jpeg<'a> {
    bytes: &'a [u8],
    /// Whether there is a JFIF marker.
    jfif: bool,
    /// Position and value of the colour transform code in Adobe's marker.
    adobe: Option<(usize, u8)>,
    /// The content of the first EXIF marker.
    exif: Option<&'a [u8]>,
    xmp: Option<&'a [u8]>,
    /// Width and height.
    pub(crate) sides: [usize; 2],
    /// For each channel: its id, its blocks across and down in a group (four bits each), and its quantisation table.
    pub(super) channels: &'a [[u8; 3]],
    /// Whether each scan contains whole channels, not only some of their coefficients or bits.
    pub(crate) sequential: bool,
    pub(super) scans: Vec<Scan<'a>>,
    /// Holds the tables and the interval for the next scan.
    next: Scan<'a>,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Scan<'a> {
    /// For each of its channels: the id, and the numbers of the DC and AC tables (four bits each).
    pub(super) channels: &'a [[u8; 2]],
    /// Its first coefficient, and the one after its last.
    pub(super) band: [u32; 2],
    /// Whether an earlier scan has the higher bits of those.
    pub(super) refines: bool,
    /// The number of their lowest bits that it leaves to later scans.
    pub(super) shift: u8,
    /// The four quantisation tables in zigzag order, with one or two bytes for each step.
    pub(super) steps: [Option<&'a [u8]>; 4],
    /// Counts and symbols of the four Huffman tables for DC coefficients, and then of the four for AC coefficients.
    pub(super) tables: [Option<(&'a [u8; 16], &'a [u8])>; 8],
    /// Groups of blocks between restart markers; 0 without those.
    pub(super) interval: usize,
    /// Position of its data.
    pub(super) start: usize,
}

impl<'a> Jpeg<'a> {
    /// Decodes nothing, unless the picture has no end marker. It must then have all its blocks.
    pub fn open(file: &'a [u8]) -> Result<Jpeg<'a>, BadImage> {
        if !super::is_jpeg(file) {
            return Err(BadImage::Headers);
        }
        let mut jpeg = Jpeg::default();
        let mut at = 2;
        while let Some(skipped) = file.get(at..).and_then(|rest| memchr(0xFF, rest)) {
            at += skipped + 1;
            match file.get(at) {
                None => break,
                // Any number of fill bytes may precede a marker.
                Some(0xFF) => {}
                // In a scan, each FF byte of data is followed by 00. The other codes are markers without a payload.
                Some(0x00 | 0x01 | 0xD0..=0xD8) => at += 1,
                Some(0xD9) if jpeg.scans.is_empty() => return Err(BadImage::EndsEarly),
                Some(0xD9) => {
                    jpeg.bytes = &file[..=at];
                    // In a long trailer, any markers turn up by chance.
                    let has_spare_scans = jpeg.scans.len() > 1
                        && jpeg.needed_scans().is_ok_and(|needed| needed < jpeg.scans.len());
                    if has_spare_scans && jpeg.check_whole().is_err() {
                        return jpeg.without_trailer(file).ok_or(BadImage::EndsEarly);
                    }
                    return Ok(jpeg);
                }
                Some(&kind) => match content(&file[at + 1..]) {
                    // Between scans there are only tables, comments and application data. Anything else is corruption.
                    Some(content)
                        if jpeg.scans.is_empty()
                            || matches!(kind, 0xC4 | 0xDA..=0xDD | 0xE0..=0xEF | 0xFE) =>
                    {
                        jpeg.take(kind, content, at + 3)?;
                        at += 3 + content.len();
                    }
                    // A header that is cut may hold a thumbnail, which must not pass for the picture.
                    None if jpeg.scans.is_empty() && !matches!(file[at + 1..], [0, 0 | 1, ..]) => break,
                    _ => at += 1,
                },
            }
        }
        jpeg.without_trailer(file).ok_or(BadImage::NoEnd)
    }

    /// Ends the picture with its last scan, as in Samsung's panoramas. `None` if it lacks blocks.
    fn without_trailer(mut self, file: &'a [u8]) -> Option<Jpeg<'a>> {
        self.scans.truncate(self.needed_scans().ok()?);
        let end = stretches(file, self.scans.last()?.start).last()?.end;
        let zeros = file[..end].iter().rev().take_while(|&&byte| byte == 0).count();
        let end = end - zeros.saturating_sub(LAST_ZEROS_MAX);
        self.bytes = &file[..end.max(self.scans.last()?.start)];
        self.check_whole().ok().map(|()| self)
    }

    /// [`Jpeg::bytes`] with an end marker, which other decoders need.
    pub fn ended(&self) -> Cow<'a, [u8]> {
        if self.bytes.ends_with(&END) {
            self.bytes.into()
        } else {
            [self.bytes, &END].concat().into()
        }
    }

    /// The file up to the end of the picture.
    pub fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// `position` is the offset of `content` in the file.
    fn take(&mut self, kind: u8, content: &'a [u8], position: usize) -> Result<(), BadImage> {
        match (kind, content) {
            (0xC0..=0xC2, [_, h1, h0, w1, w0, _, channels @ ..]) if self.channels.is_empty() => {
                let [width, height] = [[*w1, *w0], [*h1, *h0]].map(u16::from_be_bytes);
                limits::pixels(width.into(), height.into())?;
                self.sides = [width.into(), height.into()];
                self.channels = channels.as_chunks().0;
                self.sequential = kind != 0xC2;
            }
            (0xC0..=0xC2, _) => return Err(BadImage::Headers),
            (0xC3 | 0xC5..=0xC7 | 0xC9..=0xCB | 0xCD..=0xCF, _) => return Err(BadImage::Coding),
            (0xC4, mut rest) => {
                while let Some(after) = self.take_table(rest) {
                    rest = after;
                }
            }
            (0xDA, _) if self.scans.len() == SCANS_MAX => return Err(BadImage::TooManyScans),
            (0xDA, [_, channels @ .., first, last, bits]) => {
                // Some cameras write nonsense where a sequential file has no choice.
                let [first, last, bits] = if self.sequential {
                    [0, 63, 0]
                } else {
                    [*first, *last, *bits]
                };
                self.scans.push(Scan {
                    channels: channels.as_chunks().0,
                    band: [first.into(), u32::from(last.min(63)) + 1],
                    refines: bits >> 4 != 0,
                    shift: bits & 15,
                    start: position + content.len(),
                    ..self.next
                });
            }
            (0xDB, mut rest) => {
                while let Some(after) = self.take_steps(rest) {
                    rest = after;
                }
            }
            (0xE1, _) if content.starts_with(b"http://ns.adobe.com/xap/") => self.xmp = Some(content),
            (0xE1, _) if self.exif.is_none() && self.scans.is_empty() => {
                self.exif = content.strip_prefix(b"Exif\0\0");
            }
            (0xDD, &[high, low]) => self.next.interval = u16::from_be_bytes([high, low]).into(),
            (0xE0, _) if content.starts_with(b"JFIF\0") => self.jfif = true,
            (0xEE, _) if content.starts_with(b"Adobe") && self.scans.is_empty() => {
                self.adobe = content.get(11).map(|&code| (position + 11, code));
            }
            _ => {}
        }
        Ok(())
    }

    /// Returns what follows a Huffman table.
    fn take_table(&mut self, content: &'a [u8]) -> Option<&'a [u8]> {
        let (&target, rest) = content.split_first()?;
        let (counts, rest) = rest.split_first_chunk::<16>()?;
        let (symbols, rest) = rest.split_at_checked(counts.iter().copied().map(usize::from).sum())?;
        let place = usize::from(target >> 4) * 4 + usize::from(target & 15);
        *self.next.tables.get_mut(place)? = Some((counts, symbols));
        Some(rest)
    }

    /// Returns what follows a quantisation table.
    fn take_steps(&mut self, content: &'a [u8]) -> Option<&'a [u8]> {
        let (&target, rest) = content.split_first()?;
        let (steps, rest) = rest.split_at_checked(if target < 16 { 64 } else { 128 })?;
        *self.next.steps.get_mut(usize::from(target & 15))? = Some(steps);
        Some(rest)
    }

    /// How the picture is turned upright.
    pub(crate) fn orientation(&self) -> Orientation {
        crate::image_file::stated_orientation(self.exif, self.xmp)
    }

    /// For each channel, the pixels down and across that one of its samples covers. `None` unless the file is grey or has Y, Cb and Cr.
    pub(crate) fn sample_sides(&self) -> Option<Vec<[u32; 2]>> {
        let is_rgb = self.channels.iter().map(|channel| channel[0]).eq(*b"RGB")
            || !self.jfif && matches!(self.adobe, Some((_, 0)));
        if self.channels.len() != 1 && (self.channels.len() != 3 || is_rgb) {
            return None;
        }
        let blocks = |channel: &[u8; 3]| [channel[1] & 15, channel[1] >> 4].map(u32::from);
        let side = |channel: &[u8; 3], axis: usize| {
            let most = self.channels.iter().map(|other| blocks(other)[axis]).max()?;
            let own = blocks(channel)[axis];
            (own > 0 && most <= 4 && most % own == 0).then(|| most / own)
        };
        self.channels
            .iter()
            .map(|channel| Some([side(channel, 0)?, side(channel, 1)?]))
            .collect()
    }

    /// Whether the three channels are spread over several scans.
    pub(super) fn has_separate_scans(&self) -> bool {
        self.sequential && self.channels.len() == 3 && self.scans[0].channels.len() < 3
    }

    /// The code that Adobe's marker needs, and its position, if the decoder would otherwise interpret the colours
    /// differently from libjpeg and nearly every other program.
    ///
    /// Only the markers identify the channels, and they may be missing, unknown or contradictory. The
    /// code is 0 for RGB or four inks, 1 for YCbCr, and 2 for YCbCr and black. Inks are always stored inverted.
    pub(super) fn needed_colour_code(&self) -> Result<Option<(usize, u8)>, String> {
        let refuse = |why: String| Err(format!("{why}; save it as RGB or grey"));
        let code = self.adobe.map(|(_, code)| code);
        let ids: Vec<u8> = self.channels.iter().map(|channel| channel[0]).collect();
        let needed = match (&ids[..], code) {
            (b"RGB", code) if self.jfif || code.is_some_and(|code| code != 0) => {
                return refuse("its markers disagree about its colours".into());
            }
            ([_, _, _], Some(0)) if self.jfif => 1,
            ([_, _, _], Some(3..)) => 1,
            ([_, _, _, _], Some(1 | 3..)) => 2,
            ([] | [_] | [_, _, _] | [_, _, _, _], _) => return Ok(None),
            (other, _) => return refuse(format!("it has {} channels", other.len())),
        };
        Ok(self.adobe.map(|(position, _)| (position, needed)))
    }
}

/// The content of a marker, without its length prefix. That length includes its own two bytes.
fn content(rest: &[u8]) -> Option<&[u8]> {
    let (length, rest) = rest.split_first_chunk()?;
    rest.get(..usize::from(u16::from_be_bytes(*length)).checked_sub(2)?)
}
