//! JPEG files: follows their markers to the end of the first picture, and decodes it.

use super::{Source, admit};
use crate::Picture;
use image::metadata::Orientation;
use imgcalc_shared::format::Size;
use memchr::memchr;
use std::borrow::Cow;
use zune_jpeg::JpegDecoder;
use zune_jpeg::zune_core::bytestream::ZCursor;
use zune_jpeg::zune_core::colorspace::ColorSpace;
use zune_jpeg::zune_core::options::DecoderOptions;

pub(super) fn is_jpeg(file: &[u8]) -> bool {
    file.starts_with(&[0xFF, 0xD8, 0xFF])
}

/// Strips anything after a JPEG file's first picture, such as a video. `None` if the file is truncated or not a JPEG.
pub fn first_picture(mut file: Vec<u8>) -> Option<Vec<u8>> {
    let end = is_jpeg(&file).then(|| Markers::read(&file).end).flatten()?;
    file.truncate(end);
    Some(file)
}

pub(super) fn read(file: &[u8]) -> Result<Source, String> {
    let markers = Markers::read(file);
    // The decoder would fill the missing part of a truncated picture with grey.
    let end = markers.end.ok_or("it is truncated: it has no end marker")?;
    let mut picture = Cow::Borrowed(&file[..end]);
    if let Some((position, code)) = markers.needed_colour_code()? {
        picture.to_mut()[position] = code;
    }
    let side_max = u16::MAX.into();
    let options = DecoderOptions::default()
        .set_max_width(side_max)
        .set_max_height(side_max);
    let mut decoder = JpegDecoder::new_with_options(ZCursor::new(&*picture), options);
    decoder.decode_headers().map_err(|error| error.to_string())?;
    let (width, height) = decoder.dimensions().ok_or("it has no size")?;
    let size = Size {
        height: height as u32,
        width: width as u32,
    };
    let alone = admit(size.width, size.height)?;
    let (channels, colours) = match decoder.input_colorspace() {
        Some(ColorSpace::Luma) => (1, ColorSpace::Luma),
        _ => (3, ColorSpace::RGB),
    };
    decoder.set_options(options.jpeg_set_out_colorspace(colours));
    let samples = match markers.has_separate_scans() {
        // In such files, zune-jpeg mixes up the values of channels with different resolutions.
        true => jpeg_decoder::Decoder::new(&*picture)
            .decode()
            .map_err(|error| error.to_string())?,
        false => decoder.decode().map_err(|error| error.to_string())?,
    };
    if samples.len() != width * height * usize::from(channels) {
        return Err("its channels are inconsistent; save it as RGB or grey".into());
    }
    // A damaged EXIF block does not mean that the pixels are damaged.
    let orientation = decoder.exif().and_then(|exif| Orientation::from_exif_chunk(exif));
    Ok(Source {
        picture: Picture {
            size,
            channels,
            samples,
        },
        orientation: orientation.unwrap_or(Orientation::NoTransforms),
        bytes: end,
        few_bits: false,
        deep: None,
        alone,
    })
}

#[derive(Default)]
struct Markers {
    /// Whether there is a JFIF marker.
    jfif: bool,
    /// Position and value of the colour transform code in Adobe's marker.
    adobe: Option<(usize, u8)>,
    /// One component id per channel.
    channels: Vec<u8>,
    /// Whether each scan contains whole channels, not only some of their coefficients or bits.
    sequential: bool,
    /// Number of channels in the first scan; 0 until that scan is reached.
    scanned: u8,
    /// Position after the end marker.
    end: Option<usize>,
}

impl Markers {
    /// Follows the markers from the start of a file to the end of its first picture.
    fn read(file: &[u8]) -> Markers {
        let mut found = Markers::default();
        let mut at = 2;
        while let Some(skipped) = file.get(at..).and_then(|rest| memchr(0xFF, rest)) {
            at += skipped + 1;
            match file.get(at) {
                None => break,
                // Any number of fill bytes may precede a marker.
                Some(0xFF) => {}
                // In a scan, each FF byte of data is followed by 00. The other codes are markers without a payload.
                Some(0x00 | 0x01 | 0xD0..=0xD8) => at += 1,
                Some(0xD9) => {
                    found.end = Some(at + 1);
                    break;
                }
                Some(&kind) => match content(&file[at + 1..]) {
                    // Between scans there are only tables, comments and application data. Anything else is corruption
                    // within a scan, which decoders tolerate.
                    Some(content)
                        if found.scanned == 0 || matches!(kind, 0xC4 | 0xDA..=0xDD | 0xE0..=0xEF | 0xFE) =>
                    {
                        found.take(kind, content, at + 3);
                        at += 3 + content.len();
                    }
                    _ => at += 1,
                },
            }
        }
        found
    }

    /// `position` is the offset of `content` in the file.
    fn take(&mut self, kind: u8, content: &[u8], position: usize) {
        match kind {
            0xDA if self.scanned == 0 => {
                self.scanned = content.first().map_or(1, |&channels| channels.max(1))
            }
            0xE0 if content.starts_with(b"JFIF\0") => self.jfif = true,
            0xEE if content.starts_with(b"Adobe") => {
                self.adobe = content.get(11).map(|&code| (position + 11, code));
            }
            // Start of frame: precision, height, width, number of channels, then three bytes for each channel.
            // C4, C8 and CC have other meanings.
            0xC0..=0xCF if ![0xC4, 0xC8, 0xCC].contains(&kind) => {
                let table = content.get(6..).unwrap_or_default();
                self.channels = table.chunks_exact(3).map(|channel| channel[0]).collect();
                self.sequential = kind <= 0xC1;
            }
            _ => {}
        }
    }

    /// Whether the three channels are spread over several scans.
    fn has_separate_scans(&self) -> bool {
        self.sequential && self.channels.len() == 3 && usize::from(self.scanned) < 3
    }

    /// The code that Adobe's marker needs, and its position, if the decoder would otherwise interpret the colours
    /// differently from libjpeg and nearly every other program.
    ///
    /// Only the markers identify the channels, and they may be missing, unknown or contradictory. The
    /// code is 0 for RGB or four inks, 1 for YCbCr, and 2 for YCbCr and black. Inks are always stored inverted.
    fn needed_colour_code(&self) -> Result<Option<(usize, u8)>, String> {
        let refuse = |why: String| Err(format!("{why}; save it as RGB or grey"));
        let code = self.adobe.map(|(_, code)| code);
        let needed = match (&self.channels[..], code) {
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
