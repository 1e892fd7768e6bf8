//! Images as they are usually stored: scaled down, then compressed by a common codec. Most codecs write one file per
//! image; some put a whole batch in a single file.

pub mod dct;
mod npz;
mod tfrecord;

use crate::files::avif::{self, Chroma};
use crate::files::decode::png;
use crate::files::image_file;
use anyhow::{Context, Error, anyhow};
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use imgcalc_codec::Picture;
use imgcalc_shared::fit::{Filter, Resize};
use imgcalc_shared::format::Size;
use imgcalc_shared::task::{Codec, Encoding, Failure, Files};
use jpeg_encoder::{ColorType, Encoder, SamplingFactor};
use jxl_oxide::JxlImage;
use std::io::{self, Read, Write};
use std::slice;
use zune_core::bit_depth::BitDepth;
use zune_core::colorspace::ColorSpace;
use zune_core::options::EncoderOptions;
use zune_jpegxl::JxlSimpleEncoder;

/// Encodes images of one shape into files, as most programs write them.
pub fn encode(pictures: &[Picture], encoding: Encoding) -> Result<Vec<Vec<u8>>, Failure> {
    let scaled = |picture: &Picture| -> anyhow::Result<Picture> {
        let size = encoding
            .scaled(picture.size)
            .context("its sides cannot be divided exactly")?;
        let picture = picture.clone();
        match encoding.codec {
            Codec::JpegScaled(_) => Ok(picture),
            _ if encoding.is_sharp => Ok(picture.resized(Resize::stretch(Filter::Lanczos), size)),
            _ => Ok(picture.scaled(size)?),
        }
    };
    let encode = || {
        let pictures: Vec<Picture> = pictures.iter().map(scaled).collect::<Result<_, _>>()?;
        let each = |encode: &dyn Fn(&Picture) -> anyhow::Result<Vec<u8>>| -> anyhow::Result<Vec<Vec<u8>>> {
            pictures.iter().map(encode).collect()
        };
        match encoding.codec {
            Codec::Jpeg(quality)
            | Codec::JpegScaled(quality)
            | Codec::JpegDct(quality)
            | Codec::JpegDctTop { quality, .. } => each(&|picture| jpeg(picture, quality)),
            Codec::Jpeg444(quality) => each(&|picture| sampled_jpeg(picture, quality, SamplingFactor::F_1_1)),
            Codec::Webp(quality) => each(&|picture| webp(picture, quality, false)),
            Codec::WebpSharp(quality) => each(&|picture| webp(picture, quality, true)),
            Codec::Avif(quality) => each(&|picture| avif::encode(picture, quality, Chroma::Half)),
            Codec::Avif444(quality) => each(&|picture| avif::encode(picture, quality, Chroma::Full)),
            Codec::Tfrecord(quality) => Ok(vec![tfrecord::write(each(&|picture| jpeg(picture, quality))?)]),
            Codec::Png => each(&|picture| Ok(png(picture)?)),
            Codec::Jxl => each(&jxl),
            Codec::Npz => Ok(vec![npz::write(&pictures)?]),
            Codec::Raw => each(&|picture| Ok(picture.samples.clone())),
            Codec::Gzip => each(&|picture| Ok(gzip(&picture.samples)?)),
        }
    };
    encode().map_err(|why: anyhow::Error| {
        Failure::application(format!("an image cannot be stored as {encoding}: {why}"))
    })
}

fn jpeg(picture: &Picture, quality: u8) -> anyhow::Result<Vec<u8>> {
    sampled_jpeg(picture, quality, SamplingFactor::F_2_2)
}

fn sampled_jpeg(picture: &Picture, quality: u8, sampling: SamplingFactor) -> anyhow::Result<Vec<u8>> {
    let file = standard_jpeg(picture, quality, sampling)?;
    dct::optimised(&file, picture.size, picture.channels).context("its Huffman tables cannot be optimised")
}

/// A JPEG file with the Huffman tables of the standard.
fn standard_jpeg(picture: &Picture, quality: u8, sampling: SamplingFactor) -> anyhow::Result<Vec<u8>> {
    let Size { height, width } = picture.size;
    let colour = match picture.channels {
        1 => ColorType::Luma,
        _ => ColorType::Rgb,
    };
    let mut file = Vec::new();
    let mut encoder = Encoder::new(&mut file, quality);
    encoder.set_sampling_factor(sampling);
    encoder.encode(&picture.samples, width.try_into()?, height.try_into()?, colour)?;
    Ok(file)
}

pub(super) fn webp(picture: &Picture, quality: u8, is_sharp: bool) -> anyhow::Result<Vec<u8>> {
    // WebP has no grey images. Three equal channels take hardly any more bytes.
    let colours = picture.clone().with_channels(3)?.samples;
    let encoder = webp::Encoder::from_rgb(&colours, picture.size.width, picture.size.height);
    let mut settings = webp::WebPConfig::new().map_err(|()| anyhow!("libwebp has no default settings"))?;
    settings.quality = quality.into();
    settings.use_sharp_yuv = is_sharp.into();
    let file = encoder.encode_advanced(&settings);
    Ok(file.map_err(|error| anyhow!("{error:?}"))?.to_vec())
}

fn jxl(picture: &Picture) -> anyhow::Result<Vec<u8>> {
    let colours = match picture.channels {
        1 => ColorSpace::Luma,
        _ => ColorSpace::RGB,
    };
    let [width, height] = [picture.size.width, picture.size.height].map(|side| side as usize);
    let options = EncoderOptions::new(width, height, colours, BitDepth::Eight);
    let mut file = Vec::new();
    let encoded = JxlSimpleEncoder::new(&picture.samples, options).encode(&mut file);
    encoded.map_err(|error| anyhow!("{error:?}"))?;
    Ok(file)
}

fn gzip(samples: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(samples)?;
    encoder.finish()
}

/// Decodes one of these files to images of this size and number of channels.
pub fn decode(file: &[u8], files: Files, size: Size, channels: u16) -> Result<Vec<Picture>, Failure> {
    decoded(file, files, size, channels)
        .map_err(|why| Failure::bad_data(format!("a baseline file cannot be decoded: {why}")))
}

fn decoded(file: &[u8], files: Files, size: Size, channels: u16) -> anyhow::Result<Vec<Picture>> {
    let whole = |file: &[u8]| {
        let decoded = image_file::decode_stored(file, Some(size), Some(channels));
        Ok(decoded.map_err(Error::msg)?.picture)
    };
    let levels = size.height as usize * size.width as usize * usize::from(channels);
    let codec = match files {
        Files::Source => return Ok(vec![whole(file)?]),
        Files::SourceScaled => return Ok(vec![scaled_jpeg(file, size, channels)?]),
        Files::Encoded(encoding) => encoding.codec,
    };
    let samples = match codec {
        Codec::Jpeg(_)
        | Codec::JpegDct(_)
        | Codec::JpegDctTop { .. }
        | Codec::Jpeg444(_)
        | Codec::Avif(_)
        | Codec::Avif444(_)
        | Codec::Png => {
            return Ok(vec![whole(file)?]);
        }
        Codec::JpegScaled(_) => return Ok(vec![scaled_jpeg(file, size, channels)?]),
        Codec::Tfrecord(_) => {
            let images = tfrecord::read(file).context("its records are damaged")?;
            return images.iter().map(|image| whole(image)).collect();
        }
        Codec::Npz => {
            let all = npz::read(file).context("its archive is damaged")?;
            let images = all.chunks(levels);
            let images = images.map(|samples| Ok(Picture::new(size, channels, samples.to_vec())?));
            return images.collect();
        }
        Codec::Webp(_) | Codec::WebpSharp(_) => {
            // Uses the reference library, as most programs do. Imports use a different decoder.
            let image = webp::Decoder::new(file).decode().context("it is not WebP")?;
            match channels {
                1 => image.iter().step_by(3).copied().collect(),
                _ => image.to_vec(),
            }
        }
        Codec::Jxl => {
            let image = JxlImage::read_with_defaults(file).map_err(|error| anyhow!(error))?;
            let image = image.render_frame(0).map_err(|error| anyhow!(error))?;
            let mut samples = vec![0; levels];
            let count = image.stream().write_to_buffer(&mut samples);
            samples.truncate(count);
            samples
        }
        Codec::Raw => file.to_vec(),
        Codec::Gzip => {
            let mut samples = Vec::new();
            let bytes_max = levels as u64 + 1;
            GzDecoder::new(file).take(bytes_max).read_to_end(&mut samples)?;
            samples
        }
    };
    Ok(vec![Picture::new(size, channels, samples)?])
}

/// Decodes 4×4, 2×2 or 1×1 pixels per block instead of 8×8 if that is enough for this size, as Pillow does in
/// its draft mode. The EXIF orientation is not applied.
fn scaled_jpeg(file: &[u8], size: Size, channels: u16) -> anyhow::Result<Picture> {
    let picture = image_file::Jpeg::open(file)?.ended();
    let mut decoder = jpeg_decoder::Decoder::new(&*picture);
    let (width, height) = decoder.scale(size.width.try_into()?, size.height.try_into()?)?;
    let samples = decoder.decode()?;
    let pixels = usize::from(width) * usize::from(height);
    let (channels_found, samples) = match samples.len() / pixels {
        // CMYK.
        4 => {
            let level = |ink: u8, black: u8| (u16::from(255 - ink) * u16::from(255 - black) / 255) as u8;
            let colours = |&[c, m, y, k]: &[u8; 4]| [c, m, y].map(|ink| level(ink, k));
            (3, samples.as_chunks().0.iter().flat_map(colours).collect())
        }
        found => (found as u16, samples),
    };
    let picture = Picture {
        size: Size {
            height: height.into(),
            width: width.into(),
        },
        channels: channels_found,
        samples,
    };
    Ok(picture.scaled(size)?.with_channels(channels)?)
}

/// The image after a round trip through this encoding, and the size of its file in bytes.
pub fn stored(picture: &Picture, encoding: Encoding) -> Result<(Picture, usize), Failure> {
    let file = encode(slice::from_ref(picture), encoding)?.concat();
    let size = encoding.scaled(picture.size).unwrap_or(picture.size);
    let mut decoded = decode(&file, Files::Encoded(encoding), size, picture.channels)?;
    Ok((decoded.swap_remove(0), file.len()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_codec::{Transform, place, psnr};

    const SIZE: Size = Size {
        height: 64,
        width: 48,
    };
    const HALF: Size = Size {
        height: 32,
        width: 24,
    };

    /// Levels that change smoothly, differently for each colour.
    fn picture(channels: u16) -> Picture {
        let level = |at: u32| (at / 48 * 2 + at % 48 * u32::from(channels) / 2) as u8;
        let samples =
            (0..64 * 48).flat_map(|at| (0..channels).map(move |channel| level(at) / (channel + 1) as u8));
        Picture::new(SIZE, channels, samples.collect()).unwrap()
    }

    #[test]
    fn full_chroma_and_sharp_yuv_keep_more_of_fine_colours() {
        let samples = (0..64 * 48).flat_map(|at| if at % 6 < 3 { [220, 30, 30] } else { [30, 30, 220] });
        let picture = Picture::new(SIZE, 3, samples.collect()).unwrap();
        for names in [
            ["jpeg-90", "jpeg444-90"],
            ["webp-90", "webp-sharp-90"],
            ["avif-80", "avif444-80"],
        ] {
            let [plain, better] = names
                .map(|name| psnr(&picture, &stored(&picture, name.parse().unwrap()).unwrap().0).unwrap());
            assert!(better > plain + 0.3, "{names:?}: {plain} and {better} dB");
        }
    }

    #[test]
    fn a_sharp_filter_keeps_more_contrast_of_fine_stripes() {
        let stripes = (0..64 * 48).map(|at| if at % 6 < 3 { 78 } else { 178 });
        let picture = Picture::new(SIZE, 1, stripes.collect()).unwrap();
        let [soft, sharp] = ["jpeg-98/2", "jpeg-98/2-lanczos"].map(|name| {
            let (found, _) = stored(&picture, name.parse().unwrap()).unwrap();
            found
                .samples
                .iter()
                .map(|&level| u32::from(level.abs_diff(128)))
                .sum::<u32>()
        });
        assert!(4 * sharp > 5 * soft, "{sharp} and {soft}");
    }

    #[test]
    fn files_hold_the_scaled_image_and_shrink_with_quality() {
        for channels in [1, 3] {
            let picture = picture(channels);
            let expected = picture.clone().scaled(HALF).unwrap();
            let stored = |text: &str| {
                let encoding: Encoding = text.parse().unwrap();
                let file = encode(slice::from_ref(&picture), encoding).unwrap().concat();
                let half = decode(&file[..20], Files::Encoded(encoding), HALF, channels);
                assert!(half.is_err(), "{text}");
                let (found, bytes) = super::stored(&picture, encoding).unwrap();
                assert_eq!(bytes, file.len());
                (bytes, found)
            };
            for codec in [
                "jpeg",
                "jpeg-scaled",
                "jpeg444",
                "webp",
                "webp-sharp",
                "avif",
                "avif444",
                "tfrecord",
            ] {
                let (fine, found) = stored(&format!("{codec}-95/2"));
                let (coarse, _) = stored(&format!("{codec}-10/2"));
                assert!(coarse < fine, "{codec}: {coarse} {fine}");
                let quality = psnr(&expected, &found).unwrap();
                assert!(quality > 27.0, "{codec} with {channels} channels: {quality} dB");
            }
            let lossless = ["png/2", "gzip/2", "jxl/2", "npz/2", "raw/2"].map(stored);
            assert!(lossless.iter().all(|(_, found)| *found == expected));
            assert!(lossless[..4].iter().all(|(bytes, _)| *bytes < lossless[4].0));
        }
    }

    #[test]
    fn optimised_tables_make_jpeg_files_smaller_and_change_no_pixel_in_either_decoder() {
        for (channels, height, width) in [(1, 64, 48), (3, 64, 48), (3, 21, 37), (1, 9, 17), (3, 1, 1)] {
            let size = Size { height, width };
            let noise = (0..height * width * u32::from(channels)).map(|at| (at.wrapping_mul(at) % 251) as u8);
            let noise = Picture::new(size, channels, noise.collect()).unwrap();
            for picture in [noise, picture(channels).scaled(size).unwrap()] {
                for quality in [0, 75, 100] {
                    let files = [standard_jpeg, sampled_jpeg]
                        .map(|encode| encode(&picture, quality, SamplingFactor::F_2_2).unwrap());
                    assert!(files[1].len() + 100 < files[0].len(), "{size:?} at {quality}");
                    for decoder in [Files::Source, Files::SourceScaled] {
                        let pixels = |file: &[u8]| decode(file, decoder, size, channels).unwrap();
                        assert!(pixels(&files[0]) == pixels(&files[1]), "{size:?} at {quality}");
                    }
                }
            }
        }
    }

    #[test]
    fn some_files_hold_all_images_of_a_batch() {
        let dark = Picture::new(SIZE, 3, vec![9; picture(3).samples.len()]).unwrap();
        let pictures = [picture(3), dark];
        for (text, files) in [("npz", 1), ("tfrecord-95", 1), ("png", 2)] {
            let encoding = text.parse().unwrap();
            let made = encode(&pictures, encoding).unwrap();
            assert_eq!(made.len(), files, "{text}");
            let decode = |file: &Vec<u8>| decode(file, Files::Encoded(encoding), SIZE, 3).unwrap();
            let found: Vec<Picture> = made.iter().flat_map(decode).collect();
            let quality = pictures
                .iter()
                .zip(&found)
                .map(|(one, other)| psnr(one, other).unwrap());
            assert!(
                found.len() == 2 && quality.min_by(f64::total_cmp) > Some(27.0),
                "{text}"
            );
        }
    }

    #[test]
    fn the_coefficients_of_jpeg_files_are_those_of_the_format_that_keeps_all() {
        for channels in [1, 3] {
            let picture = picture(channels);
            let encoding: Encoding = "jpeg-dct-100".parse().unwrap();
            let format = encoding.coefficients().unwrap();
            let mut transform = Transform::new(format.family(), SIZE, channels).unwrap();
            let values = transform.values(&picture, format).unwrap();
            let mut expected = vec![0; picture.samples.len()];
            place(
                &values,
                format.family(),
                SIZE,
                channels,
                format.keep(),
                &mut expected,
            )
            .unwrap();
            let file = encode(slice::from_ref(&picture), encoding).unwrap().concat();
            let found = dct::read(&file, SIZE, channels).unwrap();
            assert_eq!(found.len(), expected.len());
            // The chroma planes have half the resolution, so only the luma plane matches.
            for (at, (found, expected)) in found.iter().zip(&expected).take(64 * 48).enumerate() {
                assert!((found - expected).abs() <= 3, "{at}: {found}, not {expected}");
            }
            assert!(expected.iter().any(|value| value.abs() > 100));
            assert!(dct::read(&file[..file.len() / 2], SIZE, channels).is_err());
            assert!(dct::read(&file, HALF, channels).is_err());
        }
    }
}
