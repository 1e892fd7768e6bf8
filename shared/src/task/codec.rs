//! The codecs of ordinary files, and the one table of what is known about each.

use std::fmt;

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

/// The image files that can be recommended, and that a conversion writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "they have the names of their standards")]
pub enum FileType {
    Avif,
    Webp,
    Jpeg,
    Png,
}

/// A row of [`Codec::facts`]. In its texts, [`Codec::fill`] replaces `{q}` by the quality and `{n}` by the number of channels.
#[derive(Debug)]
pub struct CodecFacts {
    /// In specs, options and stored tasks.
    pub name: &'static str,
    /// In charts.
    pub label: &'static str,
    /// `None` for a baseline that is only measured.
    pub file_type: Option<FileType>,
    /// What a sentence says after the type and the quality.
    pub variant: &'static str,
    /// The arguments of Pillow's `save`, if it writes the same files.
    pub pillow: Option<&'static str>,
    /// The qualities that a search starts from, for colour images and for grey ones.
    pub for_nets: [&'static [u8]; 2],
    /// The same for a model. It needs higher ones than a net that is trained on them.
    pub for_models: [&'static [u8]; 2],
    /// The simplest codec that gives a net the same input.
    pub same_input: Codec,
    /// What the sides may be divided by.
    pub divisors: &'static [u8],
}

impl FileType {
    /// Its usual name, and the extension of its files.
    pub fn names(self) -> (&'static str, &'static str) {
        match self {
            FileType::Avif => ("AVIF", "avif"),
            FileType::Webp => ("WebP", "webp"),
            FileType::Jpeg => ("JPEG", "jpg"),
            FileType::Png => ("PNG", "png"),
        }
    }
}

impl Codec {
    /// Every codec, with these settings where it has them. Stored builds try them in this order.
    pub fn all(quality: u8, channels: u8) -> impl Iterator<Item = Codec> + Clone {
        use Codec::*;
        let searched = [Avif, Avif444, Webp, WebpSharp, Jpeg, Jpeg444];
        let lossy = searched.into_iter().chain([JpegScaled, JpegDct, Tfrecord]);
        let others = [JpegDctTop { quality, channels }, Png, Jxl, Npz, Raw, Gzip];
        lossy.map(move |codec| codec(quality)).chain(others)
    }

    /// Its row of the table.
    pub fn facts(self) -> CodecFacts {
        let row = |name, label, same_input| CodecFacts {
            name,
            label,
            file_type: None,
            variant: "",
            pillow: None,
            for_nets: [&[]; 2],
            for_models: [&[]; 2],
            same_input,
            divisors: &[1, 2, 4, 8],
        };
        match self {
            Codec::Jpeg(_) => CodecFacts {
                file_type: Some(FileType::Jpeg),
                pillow: Some(r#""JPEG", quality={q}, optimize=True"#),
                for_nets: [&[10, 50, 85], &[10, 25, 50, 80, 95]],
                for_models: [&[25, 75, 95], &[25, 60, 90]],
                ..row("jpeg-{q}", "JPEG q{q}", self)
            },
            Codec::Jpeg444(_) => CodecFacts {
                file_type: Some(FileType::Jpeg),
                variant: " in 4:4:4",
                pillow: Some(r#""JPEG", quality={q}, subsampling="4:4:4", optimize=True"#),
                for_nets: [&[50, 95], &[]],
                for_models: [&[50, 90], &[]],
                ..row("jpeg444-{q}", "JPEG {q} in 4:4:4", self)
            },
            Codec::Webp(_) => CodecFacts {
                file_type: Some(FileType::Webp),
                pillow: Some(r#""WEBP", quality={q}"#),
                for_nets: [&[], &[0, 20, 50, 80, 95]],
                for_models: [&[5, 50, 80, 95]; 2],
                ..row("webp-{q}", "WebP q{q}", self)
            },
            Codec::WebpSharp(_) => CodecFacts {
                file_type: Some(FileType::Webp),
                variant: " with sharp YUV",
                for_nets: [&[5, 50, 80, 95], &[]],
                ..row("webp-sharp-{q}", "WebP {q} with sharp YUV", self)
            },
            Codec::Avif(_) => CodecFacts {
                file_type: Some(FileType::Avif),
                pillow: Some(r#""AVIF", quality={q}, subsampling="4:2:0""#),
                for_nets: [&[20, 50, 80], &[10, 35, 60, 85]],
                for_models: [&[20, 50, 80], &[10, 35, 60, 80, 95]],
                ..row("avif-{q}", "AVIF {q}", self)
            },
            Codec::Avif444(_) => CodecFacts {
                file_type: Some(FileType::Avif),
                variant: " in 4:4:4",
                pillow: Some(r#""AVIF", quality={q}, subsampling="4:4:4""#),
                for_nets: [&[10, 35, 60, 85], &[]],
                for_models: [&[10, 35, 60, 80, 95], &[]],
                ..row("avif444-{q}", "AVIF {q} in 4:4:4", self)
            },
            Codec::Png => CodecFacts {
                file_type: Some(FileType::Png),
                pillow: Some(r#""PNG""#),
                ..row("png", "PNG", Codec::Raw)
            },
            Codec::JpegScaled(_) => CodecFacts {
                divisors: &[2, 4, 8],
                ..row("jpeg-scaled-{q}", "JPEG q{q} scaled by the decoder", self)
            },
            Codec::JpegDct(_) => CodecFacts {
                divisors: &[1],
                ..row("jpeg-dct-{q}", "JPEG q{q}, coefficients", self)
            },
            Codec::JpegDctTop { .. } => CodecFacts {
                divisors: &[1],
                ..row("jpeg-dct-{q}-top{n}", "JPEG q{q}, {n} channels", self)
            },
            Codec::Tfrecord(quality) => row("tfrecord-{q}", "TFRecord, JPEG q{q}", Codec::Jpeg(quality)),
            Codec::Jxl => row("jxl", "JPEG XL", Codec::Raw),
            Codec::Npz => row("npz", "NumPy npz", Codec::Raw),
            Codec::Raw => row("raw", "uncompressed", Codec::Raw),
            Codec::Gzip => row("gzip", "gzip", Codec::Raw),
        }
    }

    /// A text of its facts, with its settings.
    pub fn fill(mut self, text: &str) -> String {
        let quality = self.quality_mut().map_or(0, |quality| *quality);
        let text = text.replace("{q}", &quality.to_string());
        if let Codec::JpegDctTop { channels, .. } = self {
            return text.replace("{n}", &channels.to_string());
        }
        text
    }

    /// The quality, if it has one and a [`FileType`].
    pub fn quality(mut self) -> Option<u8> {
        self.facts().file_type.and(self.quality_mut().copied())
    }

    /// The same codec with another [`Codec::quality`], if it has one.
    pub fn with_quality(mut self, quality: u8) -> Codec {
        if let Some(own) = self.facts().file_type.and(self.quality_mut()) {
            *own = quality;
        }
        self
    }

    /// Whether it needs libavif.
    pub fn is_avif(self) -> bool {
        self.facts().file_type == Some(FileType::Avif)
    }

    /// Whether it is decoded fast enough to compete for time.
    pub fn is_fast(self) -> bool {
        self.facts().file_type == Some(FileType::Jpeg)
    }

    /// `None` for what a conversion does not write.
    pub fn extension(self) -> Option<&'static str> {
        Some(self.facts().file_type?.names().1)
    }

    fn quality_mut(&mut self) -> Option<&mut u8> {
        use Codec::*;
        match self {
            Jpeg(own) | Jpeg444(own) | Webp(own) | WebpSharp(own) | Avif(own) | Avif444(own) => Some(own),
            JpegScaled(own) | JpegDct(own) | JpegDctTop { quality: own, .. } | Tfrecord(own) => Some(own),
            Png | Jxl | Npz | Raw | Gzip => None,
        }
    }
}

impl fmt::Display for Codec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.fill(self.facts().name))
    }
}
