//! Reads only the part of a JPEG file that a model sees.

use imgcalc_shared::dataset::SIDE_MAX;
use imgcalc_shared::fit::{Resize, Window};
use imgcalc_shared::format::Size;
use multiversion::{multiversion, target::match_target};

use super::jpeg::Jpeg;
use super::scaled::{flips, upright_size};
use super::{admit, swaps_sides, transposed, upright};
use crate::Picture;
use crate::resample::Resampler;

impl Jpeg<'_> {
    /// What [`Picture::resized`] makes of libjpeg's upright picture with so many channels, and the size of that picture.
    ///
    /// `None` on a processor without AVX2, and for any file that is unusual or damaged, such as a progressive one. A full decoding
    /// then reads the file, or says what is wrong with it.
    pub fn model_input(&self, resize: Resize, input: Size, channels: u16) -> Option<(Picture, Size)> {
        if !self.sequential || self.sides.contains(&0) || !self.is_trusted() {
            return None;
        }
        let from = upright_size(self);
        let result = resize.frame.steps(from, input).result;
        if result.height.max(result.width) > SIDE_MAX {
            return None;
        }
        let _alone = admit(from.width, from.height).ok()?;
        let resampler = Resampler::new(from, resize, input);
        let seen = resampler.window();
        let part = upright(window(self, self.stored(seen))?, self.orientation());
        // Grey is resized before it is repeated.
        let fewer = channels.min(part.channels);
        let picture = resampler.apply(&part.with_channels(fewer).ok()?, seen);
        Some((picture.with_channels(channels).ok()?, from))
    }

    /// Where a window of the upright picture is in the file.
    fn stored(&self, mut window: Window) -> Window {
        let orientation = self.orientation();
        if swaps_sides(orientation) {
            window = Window {
                top: window.left,
                left: window.top,
                size: transposed(window.size),
            };
        }
        let [flips_rows, flips_columns] = flips(orientation);
        if flips_rows {
            window.top = self.sides[1] as u32 - window.top - window.size.height;
        }
        if flips_columns {
            window.left = self.sides[0] as u32 - window.left - window.size.width;
        }
        window
    }
}

#[multiversion(targets("x86_64+avx2+bmi1+bmi2+movbe"))]
#[allow(unused_variables, reason = "other processors use neither")]
fn window(jpeg: &Jpeg<'_>, window: Window) -> Option<Picture> {
    match_target! {
        "x86_64+avx2+bmi1+bmi2+movbe" => jpeg.window(window),
        _ => None,
    }
}
