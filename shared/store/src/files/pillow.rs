//! Image files with the very pixels that Pillow writes and reads, so that a few lines of Python repeat what was measured for a model.
//! Only JPEG needs other code than a baseline has: its standard lets each library round in its own way.

use super::avif::{self, Chroma};
use super::{baseline, decode::png, image_file};
use anyhow::{Error, anyhow, bail};
use imgcalc_codec::Picture;
use imgcalc_codec::image_file::decode_with;
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::Size;
use imgcalc_shared::task::Codec;
use mozjpeg::{ColorSpace, Compress};

/// The upright picture of a file that an import has accepted, or that [`encode`] wrote.
pub fn decode(file: &[u8], channels: u16) -> anyhow::Result<Picture> {
    // What libjpeg does not turn into RGB, such as CMYK, is read as an import reads it.
    match image_file::is_jpeg(file).then(|| {
        decode_with(
            imgcalc_native::jpeg::read,
            file,
            None,
            Fit::Stretch,
            Some(channels),
        )
    }) {
        Some(Ok(decoded)) => Ok(decoded.picture),
        _ => decode_quickly(file, channels),
    }
}

/// Like [`decode`], with the fastest decoders. Without NASM, libjpeg is built without vector instructions, so its time would be unfair.
pub fn decode_quickly(file: &[u8], channels: u16) -> anyhow::Result<Picture> {
    // A WebP file of this kind has neither transparency nor an orientation.
    if file.get(8..16) == Some(b"WEBPVP8 ")
        && let Some(image) = webp::Decoder::new(file).decode()
    {
        let size = Size {
            height: image.height(),
            width: image.width(),
        };
        return Ok(Picture {
            size,
            channels: 3,
            samples: image.to_vec(),
        }
        .with_channels(channels)?);
    }
    Ok(image_file::decode_stored(file, None, Some(channels))
        .map_err(Error::msg)?
        .picture)
}

/// Below quality 25, Pillow's JPEG files differ from these.
pub fn encode(picture: &Picture, codec: Codec) -> anyhow::Result<Vec<u8>> {
    match codec {
        Codec::Jpeg(quality) => jpeg(picture, quality, 2),
        Codec::Jpeg444(quality) => jpeg(picture, quality, 1),
        Codec::Webp(quality) => baseline::webp(picture, quality, false),
        Codec::Avif(quality) => avif::encode(picture, quality, Chroma::Half),
        Codec::Avif444(quality) => avif::encode(picture, quality, Chroma::Full),
        Codec::Png => Ok(png(picture)?),
        Codec::WebpSharp(_)
        | Codec::JpegScaled(_)
        | Codec::JpegDct(_)
        | Codec::JpegDctTop { .. }
        | Codec::Tfrecord(_)
        | Codec::Jxl
        | Codec::Npz
        | Codec::Raw
        | Codec::Gzip => bail!("{codec} is not tried with a model"),
    }
}

fn jpeg(picture: &Picture, quality: u8, chroma_side: u8) -> anyhow::Result<Vec<u8>> {
    let written = std::panic::catch_unwind(|| {
        let mut encoder = Compress::new(if picture.channels == 1 {
            ColorSpace::JCS_GRAYSCALE
        } else {
            ColorSpace::JCS_RGB
        });
        encoder.set_fastest_defaults();
        encoder.set_size(picture.size.width as usize, picture.size.height as usize);
        encoder.set_quality(quality.into());
        encoder.set_optimize_coding(true);
        if picture.channels == 3 {
            encoder.set_chroma_sampling_pixel_sizes((chroma_side, chroma_side), (chroma_side, chroma_side));
        }
        let mut rows = encoder.start_compress(Vec::new())?;
        rows.write_scanlines(&picture.samples)?;
        rows.finish()
    });
    Ok(written.map_err(|_| anyhow!("libjpeg refuses the picture"))??)
}
