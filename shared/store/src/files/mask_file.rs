//! Moves a file whose values are classes or measurements. Each pixel of the result is one pixel of the source, and padding is 0.
//! The file keeps its type, its depth and its palette.

use super::mapping::Mapping;
use super::{decode, image_file};
use anyhow::{Context, Error, bail, ensure};
use image::codecs::bmp::{BmpDecoder, BmpEncoder};
use image::{DynamicImage, ExtendedColorType, ImageDecoder, ImageFormat};
use imgcalc_codec::Picture;
use imgcalc_shared::format::Size;
use std::io::Cursor;
use tiff::ColorType::{Gray, RGB, RGBA};
use tiff::decoder::DecodingResult;
use tiff::encoder::{Compression, TiffEncoder, colortype};
use tiff::tags::Tag;

/// As for images. A small file may claim to hold a huge picture.
const PIXELS_MAX: u64 = 100_000_000;

/// `size` is that of the file.
pub fn moved(file: &[u8], size: Size, mapping: &Mapping) -> anyhow::Result<Vec<u8>> {
    ensure!(
        (1..=PIXELS_MAX).contains(&(u64::from(size.width) * u64::from(size.height))),
        "it must have from 1 to {PIXELS_MAX} pixels"
    );
    let grid = Grid {
        from: size,
        to: mapping.to,
        columns: mapping.nearest(0, size.width),
        rows: mapping.nearest(1, size.height),
    };
    let moved = std::panic::catch_unwind(|| match image::guess_format(file)? {
        ImageFormat::Png => grid.png(file),
        ImageFormat::Tiff => grid.tiff(file),
        ImageFormat::Gif => grid.gif(file),
        ImageFormat::Bmp => grid.bmp(file),
        ImageFormat::WebP => grid.webp(file),
        // JPEG and AVIF would change the values, so the result holds PNG.
        _ => {
            let channels = image_file::decode(file, None, None)
                .map_err(Error::msg)?
                .picture
                .channels;
            let samples = grid.pick(&super::pillow::decode(file, channels)?.samples);
            Ok(decode::png(&Picture::new(grid.to, channels, samples)?)?)
        }
    });
    moved.unwrap_or_else(|_| bail!("the decoder crashed"))
}

struct Grid {
    from: Size,
    to: Size,
    columns: Vec<Option<usize>>,
    rows: Vec<Option<usize>>,
}

impl Grid {
    /// A pixel may have several samples, side by side.
    fn pick<T: Copy + Default>(&self, samples: &[T]) -> Vec<T> {
        let width = self.from.width as usize;
        let each = samples.len() / width / self.from.height as usize;
        let mut picked = Vec::with_capacity(self.rows.len() * self.columns.len() * each);
        for row in &self.rows {
            for &column in &self.columns {
                match row.zip(column) {
                    Some((row, column)) => picked.extend(&samples[(row * width + column) * each..][..each]),
                    None => picked.resize(picked.len() + each, T::default()),
                }
            }
        }
        picked
    }

    fn png(&self, file: &[u8]) -> anyhow::Result<Vec<u8>> {
        let mut reader = png::Decoder::new(Cursor::new(file)).read_info()?;
        let mut samples = vec![0; reader.output_buffer_size().context("it is too large")?];
        let frame = reader.next_frame(&mut samples)?;
        let bits = frame.bit_depth as usize;
        let picked = if bits < 8 {
            let shift = |column: usize| 8 - bits - column * bits % 8;
            let value =
                |row: &[u8], column: usize| (row[column * bits / 8] >> shift(column)) & ((1 << bits) - 1);
            let rows = samples.chunks(frame.line_size);
            let values = rows.flat_map(|row| (0..self.from.width as usize).map(|column| value(row, column)));
            let byte = |values: &[u8]| {
                (0..)
                    .zip(values)
                    .map(|(column, value)| value << shift(column))
                    .sum()
            };
            let picked = self.pick(&Vec::from_iter(values));
            picked
                .chunks(self.columns.len())
                .flat_map(|row| row.chunks(8 / bits).map(byte))
                .collect()
        } else {
            self.pick(&samples)
        };
        let mut moved = Vec::new();
        let mut encoder = png::Encoder::new(&mut moved, self.to.width, self.to.height);
        encoder.set_color(frame.color_type);
        encoder.set_depth(frame.bit_depth);
        if let (png::ColorType::Indexed, Some(palette)) = (frame.color_type, &reader.info().palette) {
            encoder.set_palette(palette.clone());
            if let Some(opacities) = &reader.info().trns {
                encoder.set_trns(opacities.clone());
            }
        }
        let mut writer = encoder.write_header()?;
        writer.write_image_data(&picked)?;
        writer.finish()?;
        Ok(moved)
    }

    fn tiff(&self, file: &[u8]) -> anyhow::Result<Vec<u8>> {
        let mut decoder = tiff::decoder::Decoder::new(Cursor::new(file))?;
        let colours = decoder.colortype()?;
        let mut tag = |tag: Tag| decoder.find_tag_unsigned::<u16>(tag);
        // The decoder would invert the one, and read only the first plane of the other.
        ensure!(
            tag(Tag::PhotometricInterpretation)? != Some(0)
                && (tag(Tag::PlanarConfiguration)? != Some(2) || matches!(colours, Gray(_))),
            "it is a TIFF file with inverted values or separate planes"
        );
        let mut moved = Cursor::new(Vec::new());
        let mut encoder =
            TiffEncoder::new(&mut moved)?.with_compression(Compression::Deflate(Default::default()));
        macro_rules! write_one_of {
            ($($colours:pat, $samples:ident, $written:ident;)*) => {
                match (colours, decoder.read_image()?) {
                    $(($colours, DecodingResult::$samples(all)) => {
                        encoder.write_image::<colortype::$written>(self.to.width, self.to.height, &self.pick(&all))?
                    })*
                    _ => bail!("it is a TIFF file of the kind {colours:?}"),
                }
            };
        }
        write_one_of! {
            Gray(8), U8, Gray8;
            Gray(16), U16, Gray16;
            Gray(16), I16, GrayI16;
            Gray(32), U32, Gray32;
            Gray(32), I32, GrayI32;
            Gray(32), F32, Gray32Float;
            Gray(64), I64, GrayI64;
            Gray(64), F64, Gray64Float;
            RGB(8), U8, RGB8;
            RGBA(8), U8, RGBA8;
        }
        Ok(moved.into_inner())
    }

    fn gif(&self, file: &[u8]) -> anyhow::Result<Vec<u8>> {
        let mut decoder = gif::Decoder::new(file)?;
        let global = decoder.global_palette().unwrap_or_default().to_vec();
        let frame = decoder.read_next_frame()?.context("it holds no picture")?;
        ensure!(
            [frame.width, frame.height].map(u32::from) == [self.from.width, self.from.height],
            "its picture does not fill it"
        );
        let frame = gif::Frame {
            width: self.to.width.try_into()?,
            height: self.to.height.try_into()?,
            buffer: self.pick(&frame.buffer).into(),
            interlaced: false,
            ..frame.clone()
        };
        let mut encoder = gif::Encoder::new(Vec::new(), frame.width, frame.height, &global)?;
        encoder.write_frame(&frame)?;
        Ok(encoder.into_inner()?)
    }

    fn bmp(&self, file: &[u8]) -> anyhow::Result<Vec<u8>> {
        let mut decoder = BmpDecoder::new(Cursor::new(file))?;
        let palette = decoder.get_palette().map(<[_]>::to_vec);
        // Only for these does the decoder give the numbers in the palette.
        ensure!(
            palette.is_none() || file.get(28..34) == Some(&[8, 0, 0, 0, 0, 0]),
            "it is a BMP file that is compressed, or has fewer than 8 bits"
        );
        decoder.set_indexed_color(palette.is_some());
        let colours = ExtendedColorType::from(decoder.color_type());
        let picked = self.pick(DynamicImage::from_decoder(decoder)?.as_bytes());
        let mut moved = Vec::new();
        BmpEncoder::new(&mut moved).encode_with_palette(
            &picked,
            self.to.width,
            self.to.height,
            colours,
            palette.as_deref(),
        )?;
        Ok(moved)
    }

    fn webp(&self, file: &[u8]) -> anyhow::Result<Vec<u8>> {
        let image = image::load_from_memory(file)?;
        let mut moved = Vec::new();
        let encoder = image::codecs::webp::WebPEncoder::new_lossless(&mut moved);
        encoder.encode(
            &self.pick(image.as_bytes()),
            self.to.width,
            self.to.height,
            image.color().into(),
        )?;
        Ok(moved)
    }
}
