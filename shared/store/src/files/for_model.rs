//! The ways of an original file to a model.
//!
//! ```text
//! original ─┬────────────────────────────────────────────────────────────▶ input
//!           └▶ what is stored ─▶ smaller ─▶ file ─▶ 8-bit picture ─▶ input
//! ```

use super::{image_file, pillow};
use anyhow::bail;
use imgcalc_codec::codebook::Codebook;
use imgcalc_codec::{Layout, Picture};
use imgcalc_shared::fit::{Filter, Fit, Placement, Resize};
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::model::Model;
use imgcalc_shared::task::{Codec, Encoding, Files, Storage};

/// A decoded original.
#[derive(Debug)]
pub struct Original {
    /// What the model gets of it.
    pub input: Picture,
    /// What ordinary files and formats store of it, unless that is the input.
    whole: Option<[Picture; 2]>,
    /// What ordinary files store instead, with [`Model::whole_files`].
    in_whole_files: Option<Picture>,
    /// The size of its file.
    pub bytes: u64,
    /// The size of its upright picture.
    pub size: Size,
}

/// Writes and reads the files of one storage.
#[derive(Debug)]
pub enum Coder {
    Files(Encoding),
    Format(Box<Codebook>),
    /// The originals are only read.
    Source,
}

impl Original {
    pub fn decode(file: &[u8], model: &Model) -> anyhow::Result<Original> {
        let picture = upright(file, model)?;
        let whole = model.whole.map(|size| {
            [
                in_files(&picture, &model.like_formats()),
                picture.resized(model.storing(), size),
            ]
        });
        let in_whole_files = model.whole_files.then(|| in_files(&picture, model));
        // Scaling takes most of the time, and may be done already.
        let scaled = |size: Size| model.resize.frame.steps(size, model.size).scaled;
        let done = in_whole_files
            .as_ref()
            .filter(|own| [picture.size, own.size].map(scaled) == [own.size; 2]);
        Ok(Original {
            input: done.unwrap_or(&picture).resized(model.resize, model.size),
            whole,
            in_whole_files,
            bytes: file.len() as u64,
            size: picture.size,
        })
    }

    /// What a format stores of it.
    pub fn in_format(&self) -> &Picture {
        self.whole.as_ref().map_or(&self.input, |[_, picture]| picture)
    }

    /// The bytes that it takes in memory.
    pub fn memory(&self) -> usize {
        self.whole
            .iter()
            .flatten()
            .chain(&self.in_whole_files)
            .chain([&self.input])
            .map(|picture| picture.samples.len())
            .sum()
    }
}

impl Coder {
    /// A format's codebook is fitted to the sample.
    pub fn new<'a>(
        storage: Storage,
        model: &Model,
        sample: impl IntoIterator<Item = &'a Original>,
    ) -> anyhow::Result<Coder> {
        Ok(match storage {
            Storage::Format(format) => Coder::Format(codebook(format, model, sample)?.into()),
            Storage::Files(Files::Encoded(encoding)) => Coder::Files(encoding),
            Storage::Files(Files::Source | Files::SourceScaled) => Coder::Source,
        })
    }

    /// The file for the model with which the original was decoded.
    pub fn write(&self, original: &Original) -> anyhow::Result<Vec<u8>> {
        match (self, &original.in_whole_files) {
            (Coder::Files(encoding), Some(picture)) => encode(picture, *encoding),
            _ => self.write_like_formats(original),
        }
    }

    /// The file for that model, or for its [`Model::like_formats`].
    pub fn write_for(&self, original: &Original, model: &Model) -> anyhow::Result<Vec<u8>> {
        if model.whole_files {
            self.write(original)
        } else {
            self.write_like_formats(original)
        }
    }

    fn write_like_formats(&self, original: &Original) -> anyhow::Result<Vec<u8>> {
        match self {
            Coder::Format(codebook) => Ok(codebook.encode_fitted(original.in_format().clone())?),
            Coder::Files(encoding) => {
                let picture = original
                    .whole
                    .as_ref()
                    .map_or(&original.input, |[picture, _]| picture);
                encode(picture, *encoding)
            }
            Coder::Source => bail!("the originals cannot be written"),
        }
    }

    /// What the model gets of a file.
    pub fn read(&self, file: &[u8], model: &Model) -> anyhow::Result<Picture> {
        self.read_with(pillow::decode, file, model)
    }

    /// The same for a measurement of time. A few levels may differ.
    pub fn read_quickly(&self, file: &[u8], model: &Model) -> anyhow::Result<Picture> {
        self.read_with(pillow::decode_quickly, file, model)
    }

    fn read_with(
        &self,
        decode: fn(&[u8], u16) -> anyhow::Result<Picture>,
        file: &[u8],
        model: &Model,
    ) -> anyhow::Result<Picture> {
        let (picture, resize) = match self {
            Coder::Source if model.white.is_some() => (upright(file, model)?, model.resize),
            Coder::Source => (decode(file, model.channels)?, model.resize),
            Coder::Files(_) => (decode(file, model.channels)?, model.reading_files()),
            Coder::Format(codebook) => (codebook.picture(file)?, model.reading()),
        };
        Ok(picture.resized(resize, model.size))
    }
}

fn upright(file: &[u8], model: &Model) -> anyhow::Result<Picture> {
    if model.white.is_none() || image_file::is_jpeg(file) {
        return pillow::decode(file, model.channels);
    }
    let fit = Fit::Stretch.with_white(model.white);
    Ok(image_file::decode_fitted(file, None, fit, Some(model.channels))
        .map_err(anyhow::Error::msg)?
        .picture)
}

fn in_files(upright: &Picture, model: &Model) -> Picture {
    let (resize, size) = model.storing_files(upright.size);
    upright.resized(resize, size)
}

fn encode(picture: &Picture, encoding: Encoding) -> anyhow::Result<Vec<u8>> {
    let size = encoding.rounded_up(picture.size);
    pillow::encode(
        &picture.resized(Resize::stretch(Filter::Lanczos), size),
        encoding.codec,
    )
}

/// What [`Coder::write`] gives for an original file, without the time for the model's input.
pub fn ordinary_file(file: &[u8], model: &Model, encoding: Encoding) -> anyhow::Result<Vec<u8>> {
    encode(&in_files(&upright(file, model)?, model), encoding)
}

/// For an upright original of the size `from`: the size of the picture that ordinary files store, before [`Encoding::rounded_up`]
/// shrinks it, and where the original lies in it.
pub fn placement(model: &Model, from: Size) -> (Size, Placement) {
    let (resize, size) = model.storing_files(from);
    (size, Fit::Model(resize).placement(from, size))
}

/// How many of a gallery's first images a codebook is fitted to: 128 at 224 pixels.
pub fn codebook_images(model: &Model, gallery: u32) -> u32 {
    let Size { height, width } = model.size;
    (128 * 224 * 224 / (height * width)).max(4).min(gallery)
}

pub fn codebook<'a>(
    format: Format,
    model: &Model,
    sample: impl IntoIterator<Item = &'a Original>,
) -> anyhow::Result<Codebook> {
    let layout = Layout::new(format.family(), model.stored_size(), model.channels)?;
    let pictures = Vec::from_iter(sample.into_iter().map(|original| original.in_format().clone()));
    Ok(Codebook::of_pictures(layout, format, &pictures)?
        .with_image_fit(Fit::Model(model.storing()).with_white(model.white)))
}

/// JPEG of the quality that takes about as many bytes as this file; PNG if none takes as many.
pub fn codec_like(file: &[u8], channels: u16) -> anyhow::Result<Codec> {
    let picture = pillow::decode(file, channels)?;
    let codecs = Vec::from_iter((25..=100).map(Codec::Jpeg));
    let is_smaller =
        |codec: &Codec| pillow::encode(&picture, *codec).is_ok_and(|own| own.len() <= file.len());
    let smaller = codecs.partition_point(is_smaller);
    let is_lossless = file.starts_with(b"\x89PNG") || smaller == codecs.len() && !image_file::is_jpeg(file);
    Ok(if is_lossless {
        Codec::Png
    } else {
        codecs[smaller.saturating_sub(1)]
    })
}

/// libjpeg would fill the missing part of a picture with grey.
pub fn whole(file: &[u8]) -> anyhow::Result<&[u8]> {
    if image_file::is_jpeg(file) {
        image_file::Jpeg::open(file)?.check_whole()?;
    }
    Ok(file)
}
