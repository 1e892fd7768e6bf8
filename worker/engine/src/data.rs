//! Integer images, and how they become the net's input.
//!
//! - [`planes`]: images on the device; one copy serves every smaller keep.
//! - [`feed`]: the source of batches, resident or streamed window by window, in an order set by the seed.
//! - [`standard`]: mean and standard deviation of each frequency.
//! - [`input`]: turns the integers into the net's input.

mod feed;
mod input;
mod order;
mod planes;
mod standard;

pub use feed::{Feed, Feeds, Stream};
use imgcalc_shared::format::Format;
use imgcalc_shared::training::InputShape;
pub(crate) use input::{Input, dct};
pub use planes::Planes;
pub(crate) use planes::{triangle, upload};
use serde::{Deserialize, Serialize};
pub(crate) use standard::Standardisation;

/// What an image's values stand for: the kept coefficients of its blocks, divided by `quant`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Blocks {
    /// Pixels along one side of a block.
    pub block: u16,
    /// Coefficient (i, j) is kept if i + j is less than this. Dropped coefficients within the square of
    /// [`Blocks::side`] are stored as 0.
    pub keep: u16,
    pub quant: u16,
}

impl Blocks {
    /// Level-shifted pixels instead of coefficients.
    pub const PIXELS: Blocks = Blocks {
        block: 1,
        keep: 1,
        quant: 1,
    };

    /// Side of the square that a block fills. Coefficient (i, j) is at row % side = i, column % side = j.
    pub fn side(self) -> u16 {
        self.keep.min(self.block)
    }
}

impl From<Format> for Blocks {
    fn from(format: Format) -> Self {
        Blocks {
            block: format.block(),
            keep: format.keep(),
            quant: format.quant(),
        }
    }
}

/// Refuses a shape that is empty or does not consist of whole blocks.
pub(crate) fn check_shape(shape: InputShape, blocks: Blocks) -> Result<(), String> {
    let InputShape {
        channels,
        height,
        width,
    } = shape;
    if channels == 0 || height == 0 || width == 0 {
        return Err(format!("images of {shape} have no values"));
    }
    let side = blocks.side();
    if side == 0 || height % side != 0 || width % side != 0 {
        return Err(format!(
            "images of {shape} do not consist of squares of side {side}"
        ));
    }
    Ok(())
}
