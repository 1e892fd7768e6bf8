//! What an augmentation does to one image.

use imgcalc_shared::format::Size;
use std::ops::Range;

/// The pixels along one axis that are scaled to the whole result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// It may begin or end outside the picture, which is mid-grey there.
    pub start: i32,
    /// At least 1.
    pub length: u32,
    /// Whether the result shows them in reverse.
    pub is_flipped: bool,
}

/// The changes to a picture, in the order of the fields.
#[derive(Clone, Debug, PartialEq)]
pub struct View {
    /// Factor for the differences from the mean luma.
    pub contrast: f32,
    /// Factor for the chroma.
    pub chroma: f32,
    /// Added to every pixel; 255 is the range from black to white.
    pub brightness: f32,
    /// Whether rows and columns change places. The picture must then be square.
    pub is_transposed: bool,
    /// Rows, then columns.
    pub spans: [Span; 2],
    /// The rows and columns of the result that become mid-grey.
    pub cutout: [Range<u32>; 2],
}

impl View {
    /// Shows a picture of this size as it is.
    pub fn whole(size: Size) -> View {
        View {
            contrast: 1.0,
            chroma: 1.0,
            brightness: 0.0,
            is_transposed: false,
            spans: [size.height, size.width].map(|length| Span {
                start: 0,
                length,
                is_flipped: false,
            }),
            cutout: [0..0, 0..0],
        }
    }
}
