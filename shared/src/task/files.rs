//! Conventional image files, mostly one per image: the baselines that formats are compared with.

use super::Input;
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
}

/// How the pixel values of an image are compressed. Lossy codecs have a quality of 0 to 100, each on its own scale.
/// As in libjpeg, JPEG at quality 0 is the same as at quality 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Codec {
    /// JPEG with chroma at half resolution (4:2:0) and Huffman tables that are optimised for each image.
    Jpeg(u8),
    /// Full-size JPEG files. The image is scaled down only by the decoder, which then computes fewer pixels.
    JpegScaled(u8),
    /// The same files, decoded only as far as the block coefficients, which the net reads directly (Gueguen et al., "Faster
    /// Neural Networks Straight from JPEG", 2018).
    JpegDct(u8),
    /// The same coefficients, of which the net reads only the channels that a gate has learned to select (Xu et al.,
    /// "Learning in the Frequency Domain", 2020). Written `jpeg-dct-75-top24`.
    JpegDctTop {
        /// Quality of the JPEG files.
        quality: u8,
        /// Number of selected channels, at least 4. Each colour has 64.
        channels: u8,
    },
    /// Lossy WebP.
    Webp(u8),
    /// The files of [`Codec::Jpeg`] as records in a TFRecord file, which holds all the images in a batch.
    Tfrecord(u8),
    /// PNG with default settings.
    Png,
    /// Lossless JPEG XL.
    Jxl,
    /// The pixel values of all the images in a batch as one array, as stored by NumPy's `savez_compressed`.
    Npz,
    /// Uncompressed pixel values, as in NumPy's `.npy` files.
    Raw,
    /// The pixel values compressed with DEFLATE.
    Gzip,
    /// Like [`Codec::Jpeg`], with chroma at full resolution (4:4:4).
    Jpeg444(u8),
    /// Lossy WebP with libwebp's sharp YUV conversion, which keeps more of the colours. WebP has no 4:4:4.
    WebpSharp(u8),
    /// AVIF with chroma at half resolution (4:2:0).
    Avif(u8),
    /// AVIF with chroma at full resolution (4:4:4).
    Avif444(u8),
}

/// The text does not name a kind of file that can be measured.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not a known kind of file; write jpeg-source, jpeg-source-scaled, jpeg-75, jpeg-scaled-75/2, jpeg-dct-75, \
     jpeg-dct-75-top24, jpeg444-75, webp-75, webp-sharp-75, avif-50, avif444-50, tfrecord-75, \
     png, jxl, npz, raw, gzip, or webp-75/2 and webp-75x3/4 for a half \
     and three quarters of the height and width"
)]
pub struct BadFiles(String);

impl Files {
    /// The input on which a net is trained for these files. Files with the same pixels have the same input.
    pub fn input(self) -> Input {
        let Files::Encoded(encoding) = self else {
            return Input::Pixels;
        };
        let codec = match encoding.codec {
            Codec::Tfrecord(quality) => Codec::Jpeg(quality),
            Codec::Png | Codec::Jxl | Codec::Npz | Codec::Gzip => Codec::Raw,
            Codec::Jpeg(_)
            | Codec::JpegScaled(_)
            | Codec::JpegDct(_)
            | Codec::JpegDctTop { .. }
            | Codec::Webp(_)
            | Codec::Jpeg444(_)
            | Codec::WebpSharp(_)
            | Codec::Avif(_)
            | Codec::Avif444(_)
            | Codec::Raw => encoding.codec,
        };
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

impl Codec {
    /// The quality of JPEG, WebP and AVIF files that are read as pictures; `None` for all others.
    pub fn quality(mut self) -> Option<u8> {
        self.quality_mut().copied()
    }

    /// The same codec with another [`Codec::quality`], if it has one.
    pub fn with_quality(mut self, quality: u8) -> Codec {
        if let Some(own) = self.quality_mut() {
            *own = quality;
        }
        self
    }

    /// Whether it needs libavif.
    pub fn is_avif(self) -> bool {
        matches!(self, Codec::Avif(_) | Codec::Avif444(_))
    }

    /// Whether release e82cca72 does not know it.
    pub fn is_revised(self) -> bool {
        self.is_avif() || matches!(self, Codec::Jpeg444(_) | Codec::WebpSharp(_))
    }

    fn quality_mut(&mut self) -> Option<&mut u8> {
        match self {
            Codec::Jpeg(quality)
            | Codec::Jpeg444(quality)
            | Codec::Webp(quality)
            | Codec::WebpSharp(quality)
            | Codec::Avif(quality)
            | Codec::Avif444(quality) => Some(quality),
            _ => None,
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

impl fmt::Display for Codec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Codec::Jpeg(quality) => write!(f, "jpeg-{quality}"),
            Codec::JpegScaled(quality) => write!(f, "jpeg-scaled-{quality}"),
            Codec::JpegDct(quality) => write!(f, "jpeg-dct-{quality}"),
            Codec::JpegDctTop { quality, channels } => write!(f, "jpeg-dct-{quality}-top{channels}"),
            Codec::Webp(quality) => write!(f, "webp-{quality}"),
            Codec::Tfrecord(quality) => write!(f, "tfrecord-{quality}"),
            Codec::Jpeg444(quality) => write!(f, "jpeg444-{quality}"),
            Codec::WebpSharp(quality) => write!(f, "webp-sharp-{quality}"),
            Codec::Avif(quality) => write!(f, "avif-{quality}"),
            Codec::Avif444(quality) => write!(f, "avif444-{quality}"),
            Codec::Png => f.write_str("png"),
            Codec::Jxl => f.write_str("jxl"),
            Codec::Npz => f.write_str("npz"),
            Codec::Raw => f.write_str("raw"),
            Codec::Gzip => f.write_str("gzip"),
        }
    }
}

impl fmt::Display for Encoding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whole = self.codec.to_string();
        match (self.multiplier, self.divisor) {
            (1, 1) => f.pad(&whole),
            (1, divisor) => f.pad(&format!("{whole}/{divisor}")),
            (multiplier, divisor) => f.pad(&format!("{whole}x{multiplier}/{divisor}")),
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
            let (rest, divisor) = match text.split_once('/') {
                Some((rest, divisor)) => (rest, divisor.parse().ok()?),
                None => (text, 1),
            };
            // The `x` in `jxl` is not followed by a number.
            let multiplied = rest.rsplit_once('x');
            let multiplied = multiplied.and_then(|(rest, multiplier)| Some((rest, multiplier.parse().ok()?)));
            let (rest, multiplier) = multiplied.unwrap_or((rest, 1_u8));
            // A net takes up to three channels for colours.
            let (rest, top) = match rest.split_once("-top") {
                Some((rest, top)) => (rest, Some(top.parse::<u8>().ok().filter(|top| *top > 3)?)),
                None => (rest, None),
            };
            let codec = match rest.rsplit_once('-') {
                Some((name, quality)) => {
                    let quality = quality.parse::<u8>().ok().filter(|quality| *quality <= 100)?;
                    match name {
                        "jpeg" => Codec::Jpeg(quality),
                        "jpeg-scaled" => Codec::JpegScaled(quality),
                        "jpeg-dct" => match top {
                            Some(channels) => Codec::JpegDctTop { quality, channels },
                            None => Codec::JpegDct(quality),
                        },
                        "webp" => Codec::Webp(quality),
                        "jpeg444" => Codec::Jpeg444(quality),
                        "webp-sharp" => Codec::WebpSharp(quality),
                        "avif" => Codec::Avif(quality),
                        "avif444" => Codec::Avif444(quality),
                        "tfrecord" => Codec::Tfrecord(quality),
                        _ => return None,
                    }
                }
                None => [Codec::Png, Codec::Jxl, Codec::Npz, Codec::Raw, Codec::Gzip]
                    .into_iter()
                    .find(|codec| codec.to_string() == rest)?,
            };
            let encoding = Encoding {
                divisor,
                multiplier,
                codec,
            };
            let divisors: &[u8] = match codec {
                _ if codec.quality().is_some()
                    && multiplier % 2 == 1
                    && (3..divisor).contains(&multiplier) =>
                {
                    &[4, 8, 16]
                }
                _ if multiplier != 1 => &[],
                Codec::JpegScaled(_) => &[2, 4, 8],
                Codec::JpegDct(_) | Codec::JpegDctTop { .. } => &[1],
                _ => &[1, 2, 4, 8],
            };
            // Each encoding has exactly one spelling.
            let is_valid = divisors.contains(&divisor);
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
