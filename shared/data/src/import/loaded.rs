//! An image as loaded from the source of an import.

use crate::image_file;
use crate::pixels::Image;
use imgcalc_shared::format::Size;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// An image counts as a single colour if the levels of each channel differ by less than this.
const LEVELS_MIN: u8 = 16;

pub(super) struct Loaded {
    pub(super) image: Image,
    pub(super) remarks: Vec<Remark>,
}

/// Something about an image that the user may not expect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Remark {
    OneColour,
    FewBits,
}

/// Names of the images with each remark.
pub(super) type Remarks = BTreeMap<Remark, Vec<String>>;

impl Remark {
    /// What the images with this remark have in common.
    pub(super) fn what(self) -> &'static str {
        match self {
            Remark::OneColour => "images that are entirely or almost entirely one colour",
            Remark::FewBits => "16-bit images that use only 8, 10 or 12 bits, and were read as such",
        }
    }
}

impl Loaded {
    /// Decodes an image file, which also shows whether it can be used.
    pub(super) fn of_file(file: Vec<u8>, size: Size, channels: u16) -> Result<Loaded, String> {
        let decoded = image_file::decode(&file, Some(size), Some(channels))?;
        let mut remarks = remarks(&decoded.picture.samples, channels);
        remarks.extend(decoded.few_bits.then_some(Remark::FewBits));
        Ok(Loaded {
            image: Image::smaller(file, decoded),
            remarks,
        })
    }

    pub(super) fn of_pixels(samples: Vec<u8>, channels: u16) -> Loaded {
        Loaded {
            remarks: remarks(&samples, channels),
            image: Image::Pixels(samples),
        }
    }
}

/// Stops at the first block of values that shows that the image is not a single colour.
fn remarks(samples: &[u8], channels: u16) -> Vec<Remark> {
    /// A multiple of every number of channels, so each lane belongs to one channel.
    const LANES: usize = 48;
    let channels = usize::from(channels);
    let (mut least, mut most) = ([u8::MAX; LANES], [0; LANES]);
    for block in samples.chunks(64 * LANES) {
        for levels in block.chunks(LANES) {
            for ((&level, least), most) in levels.iter().zip(&mut least).zip(&mut most) {
                (*least, *most) = (level.min(*least), level.max(*most));
            }
        }
        let varies = (0..channels).any(|channel| {
            let least = least.iter().skip(channel).step_by(channels).min();
            let most = most.iter().skip(channel).step_by(channels).max();
            least
                .zip(most)
                .is_some_and(|(least, most)| most.saturating_sub(*least) >= LEVELS_MIN)
        });
        if varies {
            return Vec::new();
        }
    }
    vec![Remark::OneColour]
}
