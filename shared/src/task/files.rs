//! Conventional image files, mostly one per image: the baselines that formats are compared with.

use super::{Codec, Input};
use crate::format::{Format, Sampling, Size};
use std::fmt;
use std::str::FromStr;

/// The files that a baseline reads, written `jpeg-source`, `jpeg-75`, `webp-75/2` or `png`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Files {
    /// The original JPEG files from the dataset's source.
    Source,
    /// The same files, scaled down by the decoder as far as the dataset's image size allows.
    SourceScaled,
    /// Files that are made from the dataset's images.
    Encoded(Encoding),
}

/// How an image is scaled down and compressed, written `webp-75/2`: the codec, its quality, and the factor by which
/// both sides are divided. Without scaling, it is written `webp-75`; with three quarters of each side, `webp-75x3/4`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Encoding {
    /// Divides height and width: 1, 2, 4 or 8, and with a multiplier also 16.
    pub divisor: u8,
    /// Multiplies height and width: 1, or an odd number below the divisor.
    pub multiplier: u8,
    /// The compression.
    pub codec: Codec,
    /// Whether it is scaled with the Lanczos filter instead of the bilinear one, written `jpeg-75/2-lanczos`. It needs a divisor above 1.
    pub is_sharp: bool,
}

const SHARP: &str = "-lanczos";

/// The text does not name a kind of file that can be measured.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not a known kind of file; write jpeg-source, jpeg-source-scaled, jpeg-75, jpeg-scaled-75/2, jpeg-dct-75, \
     jpeg-dct-75-top24, jpeg444-75, webp-75, webp-sharp-75, avif-50, avif444-50, tfrecord-75, \
     png, jxl, npz, raw, gzip, or webp-75/2 and webp-75x3/4 for a half \
     and three quarters of the height and width, and webp-75/2-lanczos for a sharper filter"
)]
pub struct BadFiles(String);

impl Files {
    /// The input on which a net is trained for these files. Files with the same pixels have the same input.
    pub fn input(self) -> Input {
        let Files::Encoded(encoding) = self else {
            return Input::Pixels;
        };
        let codec = encoding.codec.facts().same_input;
        match (codec, encoding.divisor) {
            (Codec::Raw, 1) => Input::Pixels,
            _ => Input::Encoded(Encoding { codec, ..encoding }),
        }
    }

    /// Whether these are JPEG files whose pixels a net reads at the dataset's full size. Formats are compared with such files.
    pub fn is_whole_jpeg(self) -> bool {
        match self {
            Files::Source | Files::SourceScaled => true,
            Files::Encoded(Encoding { divisor, codec, .. }) => {
                divisor == 1 && matches!(codec, Codec::Jpeg(_))
            }
        }
    }
}

impl Encoding {
    /// Files in which both sides are divided by `divisor`.
    pub fn divided(codec: Codec, divisor: u8) -> Encoding {
        Encoding {
            divisor,
            multiplier: 1,
            codec,
            is_sharp: false,
        }
    }

    /// The area after scaling, as a share of the image's.
    pub fn area_share(self) -> f64 {
        (f64::from(self.multiplier) / f64::from(self.divisor)).powi(2)
    }

    /// Size of an image of this size after scaling; `None` if its sides cannot be divided exactly.
    pub fn scaled(self, size: Size) -> Option<Size> {
        let divisor = u32::from(self.divisor);
        let is_exact = size.height.is_multiple_of(divisor) && size.width.is_multiple_of(divisor);
        is_exact.then_some(Size {
            height: size.height / divisor * u32::from(self.multiplier),
            width: size.width / divisor * u32::from(self.multiplier),
        })
    }

    /// Like [`Encoding::scaled`] for any size.
    pub fn rounded_up(self, size: Size) -> Size {
        let [height, width] = [size.height, size.width]
            .map(|side| (side * u32::from(self.multiplier)).div_ceil(self.divisor.into()));
        Size { height, width }
    }

    /// Number of channels of coefficients that the net reads; `None` if it reads all of them, or pixels.
    pub fn selected(self) -> Option<u16> {
        let Codec::JpegDctTop { channels, .. } = self.codec else {
            return None;
        };
        Some(channels.into())
    }

    /// The format with the same layout as these files' coefficients; `None` if the net reads their pixels instead.
    pub fn coefficients(self) -> Option<Format> {
        let are_read = matches!(self.codec, Codec::JpegDct(_) | Codec::JpegDctTop { .. });
        are_read.then(|| Format::new(Sampling::Full, 8, 15, 1).expect("this format is valid"))
    }
}

impl fmt::Display for Encoding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whole = self.codec.to_string();
        let filter = if self.is_sharp { SHARP } else { "" };
        match (self.multiplier, self.divisor) {
            (1, 1) => f.pad(&whole),
            (1, divisor) => f.pad(&format!("{whole}/{divisor}{filter}")),
            (multiplier, divisor) => f.pad(&format!("{whole}x{multiplier}/{divisor}{filter}")),
        }
    }
}

impl fmt::Display for Files {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Files::Source => f.pad("jpeg-source"),
            Files::SourceScaled => f.pad("jpeg-source-scaled"),
            Files::Encoded(encoding) => encoding.fmt(f),
        }
    }
}

impl FromStr for Encoding {
    type Err = BadFiles;

    fn from_str(text: &str) -> Result<Self, BadFiles> {
        let parts = || {
            let plain = text.strip_suffix(SHARP);
            let (rest, divisor) = match plain.unwrap_or(text).split_once('/') {
                Some((rest, divisor)) => (rest, divisor.parse().ok()?),
                None => (text, 1),
            };
            // The `x` in `jxl` is not followed by a number.
            let multiplied = rest.rsplit_once('x');
            let multiplied = multiplied.and_then(|(rest, multiplier)| Some((rest, multiplier.parse().ok()?)));
            let (rest, multiplier) = multiplied.unwrap_or((rest, 1_u8));
            // A net takes up to three channels for colours.
            let (name, top) = rest.split_once("-top").unwrap_or((rest, "4"));
            let top = top.parse::<u8>().ok().filter(|top| *top > 3)?;
            let quality = name.rsplit_once('-').map_or("0", |(_, quality)| quality);
            let quality = quality.parse::<u8>().ok().filter(|quality| *quality <= 100)?;
            let codec = Codec::all(quality, top).find(|codec| codec.to_string() == rest)?;
            let encoding = Encoding {
                divisor,
                multiplier,
                codec,
                is_sharp: plain.is_some() && codec.quality().is_some(),
            };
            let is_valid = if multiplier == 1 {
                codec.facts().divisors.contains(&divisor)
            } else {
                let is_proper = multiplier % 2 == 1 && multiplier < divisor;
                is_proper && codec.quality().is_some() && [4, 8, 16].contains(&divisor)
            };
            // Each encoding has exactly one spelling.
            (is_valid && encoding.to_string() == text).then_some(encoding)
        };
        parts().ok_or_else(|| BadFiles(text.chars().take(80).collect()))
    }
}

impl FromStr for Files {
    type Err = BadFiles;

    fn from_str(text: &str) -> Result<Self, BadFiles> {
        match text {
            "jpeg-source" => Ok(Files::Source),
            "jpeg-source-scaled" => Ok(Files::SourceScaled),
            text => text.parse().map(Files::Encoded),
        }
    }
}

crate::format::serialize_as_text!(Encoding, Files);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_survive_a_round_trip_through_text_and_other_texts_are_refused() {
        for text in [
            "jpeg-source",
            "jpeg-source-scaled",
            "jpeg-0",
            "jpeg-dct-75-top24",
            "jpeg-100",
            "webp-75",
            "webp-75/2",
            "jpeg-50/8",
            "webp-50x3/4",
            "jpeg-50x5/16",
            "jpeg444-50x5/16-lanczos",
            "jpeg-scaled-75/2",
            "jpeg-dct-75",
            "tfrecord-75",
            "png",
            "jxl",
            "npz/4",
            "raw/2",
            "gzip",
        ] {
            assert_eq!(text.parse::<Files>().unwrap().to_string(), text);
        }
        for text in [
            "",
            "jpeg",
            "jpeg-75-top24",
            "jpeg-dct-75-top3",
            "jpeg-101",
            "jpeg-075",
            "jpeg-scaled-75",
            "jpeg-dct-75/2",
            "tfrecord",
            "png-75",
            "webp-75/1",
            "webp-75/3",
            "webp-75/16",
            "webp-75x1/2",
            "webp-75x2/4",
            "webp-75x5/4",
            "webp-75x3",
            "pngx3/4",
            "webp-75/",
            "webp-75-lanczos",
            "png/2-lanczos",
            "source",
        ] {
            let error = text.parse::<Files>().unwrap_err().to_string();
            assert!(error.contains("webp-75/2"), "{text}: {error}");
        }
    }

    #[test]
    fn sides_must_be_divisible() {
        let size = Size {
            height: 24,
            width: 12,
        };
        let scaled = |text: &str| text.parse::<Encoding>().unwrap().scaled(size);
        assert_eq!(scaled("jpeg-75"), Some(size));
        assert_eq!(scaled("jpeg-75/4"), Some(Size { height: 6, width: 3 }));
        assert_eq!(scaled("jpeg-75x3/4"), Some(Size { height: 18, width: 9 }));
        assert_eq!(scaled("jpeg-75/8"), None);
    }

    #[test]
    fn files_with_the_same_pixels_share_a_training() {
        let input = |text: &str| text.parse::<Files>().unwrap().input();
        for whole in ["jpeg-source", "npz", "png"] {
            assert_eq!(input(whole), Input::Pixels);
        }
        assert_eq!(input("png/2"), input("npz/2"));
        assert_eq!(input("tfrecord-75/2"), input("jpeg-75/2"));
        assert_ne!(input("jpeg-scaled-75/2"), input("jpeg-75/2"));
        assert_ne!(input("jpeg-10"), input("jpeg-75"));
    }
}
