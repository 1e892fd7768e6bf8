//! Position of each value of an image in one family.

use super::CodecError;
use super::coding::Shape;
use imgcalc_shared::dataset::SIDE_MAX;
use imgcalc_shared::format::{BlockShape, Family, Format, Quantisation, Sampling, Size};
use imgcalc_shared::space::feasibility;

/// Size of a persisted [`Layout`] in bytes.
pub const LAYOUT_BYTES: usize = 16;

/// Family, image size and number of channels. Together they determine the position of every value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Layout {
    family: Family,
    size: Size,
    channels: u16,
}

impl Layout {
    /// Returns an error if images of this shape cannot be stored in this family.
    pub fn new(family: Family, size: Size, channels: u16) -> Result<Layout, CodecError> {
        family.format(1, Quantisation::NONE)?;
        let Size { height, width } = size;
        if !(1..=SIDE_MAX).contains(&height) || !(1..=SIDE_MAX).contains(&width) {
            return Err(CodecError::Side { height, width });
        }
        if channels != 1 && channels != 3 {
            return Err(CodecError::Channels(channels));
        }
        feasibility(family, size)?;
        Ok(Layout {
            family,
            size,
            channels,
        })
    }

    /// Sampling, block size and shape.
    pub fn family(self) -> Family {
        self.family
    }

    /// Image size before sampling.
    pub fn size(self) -> Size {
        self.size
    }

    /// 1 (grey) or 3 (colour).
    pub fn channels(self) -> u16 {
        self.channels
    }

    /// The format of this family with the given keep and quantisation, or an error if either is out of range or needs
    /// more channels.
    pub fn format(self, keep: u16, quant: impl Into<Quantisation>) -> Result<Format, CodecError> {
        let format = self.family.format(keep, quant)?;
        match self.channels == 1 && format.quant().is_by_channel() {
            true => Err(CodecError::Grey(format)),
            false => Ok(format),
        }
    }

    /// Number of rows and columns of blocks.
    pub fn grid(self) -> Size {
        let sampled = self.family.sampling.sampled(self.size);
        let block = u32::from(self.family.block);
        Size {
            height: sampled.height / block,
            width: sampled.width / block,
        }
    }

    /// Number of blocks per channel.
    pub fn blocks(self) -> usize {
        let grid = self.grid();
        grid.height as usize * grid.width as usize
    }

    /// Spatial arrangement of the values of a run.
    pub(crate) fn shape(self) -> Shape {
        Shape {
            row: self.grid().width as usize,
            plane: self.blocks(),
        }
    }

    /// Number of values per image for a keep of at most 2B − 1.
    pub fn values(self, keep: u16) -> usize {
        usize::from(self.channels) * self.blocks() * self.family.kept(keep) as usize
    }

    /// Number of values per image in one anti-diagonal of one channel.
    pub fn run_values(self, diagonal: u16) -> usize {
        usize::from(self.family.ring_length(diagonal)) * self.blocks()
    }

    /// Position in storage order at which one anti-diagonal of one channel starts.
    pub fn run_start(self, diagonal: u16, channel: u16) -> usize {
        self.values(diagonal) + usize::from(channel) * self.run_values(diagonal)
    }

    /// All pairs (anti-diagonal, channel) for this keep, in storage order.
    pub fn runs(self, keep: u16) -> impl Iterator<Item = (u16, u16)> {
        (0..keep).flat_map(move |diagonal| (0..self.channels).map(move |channel| (diagonal, channel)))
    }

    /// Splits the values of one image into runs, in storage order.
    pub(crate) fn split(self, values: &[i16], keep: u16) -> Vec<&[i16]> {
        let mut rest = values;
        let run = |(diagonal, _)| {
            let (run, after) = rest.split_at(self.run_values(diagonal));
            rest = after;
            run
        };
        self.runs(keep).map(run).collect()
    }

    /// Height and width of one input plane of the net for this keep.
    pub fn plane(self, keep: u16) -> Size {
        let side = u32::from(keep.min(self.family.block));
        let grid = self.grid();
        Size {
            height: grid.height * side,
            width: grid.width * side,
        }
    }

    /// Number of values in all planes of one image for this keep: channels × height × width.
    pub fn plane_values(self, keep: u16) -> usize {
        let plane = self.plane(keep);
        usize::from(self.channels) * plane.height as usize * plane.width as usize
    }

    /// Persisted form, little-endian: sampling, block, channels, shape (16 bits each), height, width (32 bits each).
    pub fn to_bytes(self) -> [u8; LAYOUT_BYTES] {
        // These codes are persisted: never renumber them.
        let sampling: u16 = match self.family.sampling {
            Sampling::Full => 0,
            Sampling::Rows => 1,
            Sampling::Columns => 2,
            Sampling::Both => 3,
        };
        let shape: u16 = match self.family.shape {
            BlockShape::UpperLeft => 0,
            BlockShape::Square => 1,
            BlockShape::Wide => 2,
            BlockShape::Tall => 3,
            BlockShape::UpperRight => 4,
            BlockShape::LowerLeft => 5,
            BlockShape::LowerRight => 6,
        };
        let mut bytes = [0; LAYOUT_BYTES];
        bytes[0..2].copy_from_slice(&sampling.to_le_bytes());
        bytes[2..4].copy_from_slice(&self.family.block.to_le_bytes());
        bytes[4..6].copy_from_slice(&self.channels.to_le_bytes());
        bytes[6..8].copy_from_slice(&shape.to_le_bytes());
        bytes[8..12].copy_from_slice(&self.size.height.to_le_bytes());
        bytes[12..16].copy_from_slice(&self.size.width.to_le_bytes());
        bytes
    }

    /// Reads the output of [`Layout::to_bytes`] and checks it as [`Layout::new`] does.
    pub fn from_bytes(bytes: [u8; LAYOUT_BYTES]) -> Result<Layout, CodecError> {
        let short = |at: usize| u16::from_le_bytes([bytes[at], bytes[at + 1]]);
        let long = |at: usize| u32::from(short(at)) | u32::from(short(at + 2)) << 16;
        let sampling = match short(0) {
            0 => Sampling::Full,
            1 => Sampling::Rows,
            2 => Sampling::Columns,
            3 => Sampling::Both,
            code => return Err(CodecError::Sampling(code)),
        };
        let shape = match short(6) {
            0 => BlockShape::UpperLeft,
            1 => BlockShape::Square,
            2 => BlockShape::Wide,
            3 => BlockShape::Tall,
            4 => BlockShape::UpperRight,
            5 => BlockShape::LowerLeft,
            6 => BlockShape::LowerRight,
            code => return Err(CodecError::BlockShape(code)),
        };
        let size = Size {
            height: long(8),
            width: long(12),
        };
        Layout::new(
            Family {
                sampling,
                block: short(2),
                shape,
            },
            size,
            short(4),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout(family: &str, height: u32, width: u32, channels: u16) -> Result<Layout, CodecError> {
        Layout::new(family.parse().unwrap(), Size { height, width }, channels)
    }

    #[test]
    fn runs_follow_each_other_without_gaps_and_fill_the_image() {
        for (family, channels) in [("1x1-b8", 3), ("2x2-r-b16", 1), ("4x4-b8", 3)] {
            let layout = layout(family, 64, 32, channels).unwrap();
            let keep = 2 * layout.family().block - 1;
            let mut at = 0;
            for (diagonal, channel) in layout.runs(keep) {
                assert_eq!(layout.run_start(diagonal, channel), at);
                at += layout.run_values(diagonal);
            }
            assert_eq!(at, layout.values(keep));
            let sampled = layout.family().sampling.sampled(layout.size());
            assert_eq!(at as u32, sampled.height * sampled.width * u32::from(channels));
        }
    }

    #[test]
    fn a_layout_survives_a_round_trip_and_impossible_ones_are_rejected() {
        for family in ["1x1-b8", "2x2-r-b8", "2x2-c-b16", "4x4-b32"] {
            let layout = layout(family, 64, 128, 3).unwrap();
            assert_eq!(Layout::from_bytes(layout.to_bytes()), Ok(layout));
        }
        assert!(layout("1x1-b8", 12, 8, 1).is_err());
        assert!(layout("1x1-b8", 8, 8, 2).is_err());
        assert!(layout("1x1-b8", 8192, 8, 1).is_err());
        assert!(Layout::from_bytes([0xff; LAYOUT_BYTES]).is_err());
        assert!(Layout::from_bytes([0; LAYOUT_BYTES]).is_err());
    }
}
