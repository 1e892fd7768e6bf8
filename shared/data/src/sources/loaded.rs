//! An image as loaded from the source of an import.

use super::source::Shape;
use crate::dataset::pixels::Image;
use crate::files::image_file;
use crate::files::metadata::Metadata;
use imgcalc_shared::fit::Geometry;
use imgcalc_shared::format::Size;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// An image counts as a single colour if the levels of each channel differ by less than this.
const LEVELS_MIN: u8 = 16;
/// Proportions that differ from the dataset's by this factor are noted.
const DISTORTION_MIN: f64 = 1.5;

pub struct Loaded {
    pub image: Image,
    pub(crate) remarks: Vec<Remark>,
    /// Size of the upright image in its source.
    pub(crate) source_size: Size,
}

/// Something about an image that the user may not expect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Remark {
    OneColour,
    FewBits,
    Stretched,
    Cropped,
    Padded,
    Clipped,
    MorePictures,
}

/// Names of the images with each remark.
pub(crate) type Remarks = BTreeMap<Remark, Vec<String>>;

impl Remark {
    /// What the images with this remark have in common.
    pub(crate) fn what(self) -> &'static str {
        match self {
            Remark::OneColour => "images that are entirely or almost entirely one colour",
            Remark::FewBits => {
                "16-bit images that use only 8, 10 or 12 bits, each read with a scale of its own"
            }
            Remark::Clipped => "16-bit images with levels above the white, which all become white",
            Remark::MorePictures => {
                "files of which only the first picture is imported, without further pages, frames, bands or a video"
            }
            Remark::Stretched => {
                "images whose proportions change by a factor of 1.5 or more (--fit crop or --fit pad keeps them)"
            }
            Remark::Cropped => "images of which a third or more is cropped away (--fit pad keeps all of it)",
            Remark::Padded => "images that leave a third or more of the size black (--fit crop fills it)",
        }
    }
}

/// Whether a note of a manifest is about how images were fitted to its size.
pub fn is_about_fit(note: &imgcalc_shared::dataset::Note) -> bool {
    let remarks = [Remark::Stretched, Remark::Cropped, Remark::Padded];
    remarks.iter().any(|remark| remark.what() == note.what)
}

impl Loaded {
    /// Decodes an image file, which also shows whether it can be used.
    pub(crate) fn of_file(file: Vec<u8>, shape: Shape) -> Result<Loaded, String> {
        let decoded = image_file::decode_fitted(&file, Some(shape.size), shape.fit, Some(shape.channels))?;
        let source_size = decoded.source_size;
        let mut remarks = remarks(&decoded.picture.samples, shape.channels);
        let levels = decoded.brightest.zip(shape.fit.white());
        remarks.extend(match levels {
            Some((brightest, white)) => (brightest > white.get()).then_some(Remark::Clipped),
            None => decoded.few_bits.then_some(Remark::FewBits),
        });
        remarks.extend(distortion(source_size, shape));
        remarks.extend(
            Metadata::of(&file)
                .has_more_pictures
                .then_some(Remark::MorePictures),
        );
        // The readers of a pixel object stretch its files, know no white, and read only the usual tag of a rotation.
        let is_whole = shape.fit.is_whole(source_size, shape.size);
        let image = if is_whole && levels.is_none() && !decoded.is_oddly_turned {
            Image::smaller(file, decoded)
        } else {
            Image::Pixels(decoded.picture.samples)
        };
        Ok(Loaded {
            image,
            remarks,
            source_size,
        })
    }

    pub(crate) fn of_pixels(samples: Vec<u8>, source_size: Size, shape: Shape) -> Loaded {
        let mut remarks = remarks(&samples, shape.channels);
        remarks.extend(distortion(source_size, shape));
        Loaded {
            image: Image::Pixels(samples),
            remarks,
            source_size,
        }
    }
}

/// What happens to an image of this size, if its proportions are far from those of the dataset.
pub(crate) fn distortion(own: Size, shape: Shape) -> Option<Remark> {
    let (remark, size) = match shape.fit.geometry() {
        Geometry::Stretch => (Remark::Stretched, shape.size),
        Geometry::Model(_) => return None,
        Geometry::Inset(inner) => (Remark::Stretched, inner),
        Geometry::Crop => (Remark::Cropped, shape.size),
        Geometry::Pad => (Remark::Padded, shape.size),
    };
    let [one, other] =
        [(own.width, size.height), (own.height, size.width)].map(|(a, b)| f64::from(a) * f64::from(b));
    (own != shape.size && one.max(other) >= DISTORTION_MIN * one.min(other)).then_some(remark)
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
