//! From a source's file to what was confirmed, with the code that the confirmation used.

use anyhow::{Context, Error, bail, ensure};
use imgcalc_codec::codebook::Codebook;
use imgcalc_codec::image_file::ScaledReader;
use imgcalc_codec::{Layout, Picture};
use imgcalc_data::files::for_model::{self, Coder, Original, codebook_images, whole};
use imgcalc_data::files::mapping::Mapping;
use imgcalc_data::files::{avif, baseline, image_file};
use imgcalc_data::sources::source::{Part, Shape, Source};
use imgcalc_data::{Base, dataset};
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Size;
use imgcalc_shared::model::Model;
use imgcalc_shared::task::{Encoding, Files, Storage};
use serde::{Deserialize, Serialize};
use std::num::NonZeroU16;

/// The codebook of the pieces is fitted to images with about this many pixels together, and to at most this many images.
const FITTED_PIXELS: u32 = 64 * 224 * 224;
const FITTED_MAX: u32 = 256;

/// All that a conversion needs of a build.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Recipe {
    pub storage: Storage,
    /// The dataset of the build, with the shape of the stored images.
    pub(super) like: Manifest,
    model: Option<Model>,
    /// For the pieces; empty for ordinary files.
    codebook: Vec<u8>,
    /// Whether a format gets its values straight from a JPEG file's lowest frequencies, as students do.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_scaled: bool,
    /// Whether columns are coded to be small, and not to be read fast. Their values are the same.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_smallest: bool,
}

pub(super) struct Converter {
    coder: Coder,
    model: Option<Model>,
    shape: Shape,
    is_scaled: bool,
}

impl Recipe {
    /// `base` and `dataset` are those of the build.
    pub fn new(
        base: &Base,
        dataset: &Digest,
        model: Option<&Model>,
        storage: Storage,
    ) -> anyhow::Result<Recipe> {
        let mut like = dataset::load_manifest(base, dataset)?;
        let codebook = match (storage.format(), model) {
            (None, _) => None,
            (Some(format), Some(model)) => {
                let files = dataset::load_originals(
                    base,
                    &like,
                    0..codebook_images(model, like.splits.train.min(FITTED_MAX)),
                )?;
                let sample: anyhow::Result<Vec<_>> =
                    files.iter().map(|file| Original::decode(file, model)).collect();
                let codebook = for_model::codebook(format, model, &sample?)?;
                like.size = model.stored_size();
                like.channels = model.channels;
                like.fit = codebook.image_fit();
                Some(codebook)
            }
            (Some(format), None) => {
                let count = (FITTED_PIXELS / like.size.height / like.size.width)
                    .clamp(1, FITTED_MAX)
                    .min(like.splits.train);
                Some(Codebook::of_pictures(
                    Layout::new(format.family(), like.size, like.channels)?,
                    format,
                    &dataset::load_pictures(base, &like, 0..count)?,
                )?)
            }
        };
        let like = Manifest {
            images: Vec::new(),
            originals: Vec::new(),
            annotations: None,
            jpeg_files: None,
            groups: None,
            skipped: Vec::new(),
            skipped_count: 0,
            notes: Vec::new(),
            ..like
        };
        Ok(Recipe {
            storage,
            like,
            model: model.cloned(),
            codebook: codebook.map_or(Vec::new(), |codebook| codebook.to_bytes()),
            is_scaled: false,
            is_smallest: false,
        })
    }

    /// Whether neither the build nor the user has said which level of 16-bit images is white.
    pub(super) fn lacks_white(&self) -> bool {
        self.model.is_none() && self.like.fit.white().is_none()
    }

    /// Gives all 16-bit images one white.
    pub fn set_white(&mut self, white: NonZeroU16) -> anyhow::Result<()> {
        let fit = self.like.fit;
        ensure!(
            fit.white().map_or(self.model.is_none(), |own| own == white),
            "the white is that of the build, so leave --white out"
        );
        self.like.fit = fit.with_white(Some(white));
        Ok(())
    }

    /// Differs if images would be converted differently.
    pub(super) fn identity(&self) -> Digest {
        let identity = Digest::of_value(&(
            self.storage,
            self.like.size,
            self.like.fit,
            self.like.channels,
            &self.model,
        ));
        if self.is_scaled {
            Digest::of_value(&(identity, "scaled"))
        } else {
            identity
        }
    }
}

impl Converter {
    pub(super) fn new(recipe: &Recipe) -> anyhow::Result<Converter> {
        let coder = match recipe.storage {
            Storage::Format(_) => Coder::Format(Codebook::from_bytes(&recipe.codebook)?.into()),
            Storage::Files(Files::Encoded(encoding)) => {
                let codec = encoding.codec;
                ensure!(
                    codec.extension().is_some(),
                    "{codec} is only measured; JPEG, WebP, AVIF and PNG files can be written"
                );
                ensure!(
                    !encoding.codec.is_avif() || avif::is_available(),
                    "AVIF cannot be written, because libavif is missing; `pip install pillow` brings it"
                );
                Coder::Files(encoding)
            }
            Storage::Files(_) => bail!("{} stands for the source's own files", recipe.storage),
        };
        let Manifest {
            size, fit, channels, ..
        } = recipe.like;
        Ok(Converter {
            coder,
            model: recipe.model.clone(),
            shape: Shape { size, fit, channels },
            is_scaled: recipe.is_scaled,
        })
    }

    pub(super) fn codebook(&self) -> Option<&Codebook> {
        if let Coder::Format(codebook) = &self.coder {
            Some(codebook)
        } else {
            None
        }
    }

    fn encoding(&self) -> anyhow::Result<Encoding> {
        let Coder::Files(encoding) = self.coder else {
            bail!("a format has no ordinary files")
        };
        Ok(encoding)
    }

    /// `None` for a format.
    pub(super) fn extension(&self) -> Option<&'static str> {
        let Coder::Files(encoding) = self.coder else {
            return None;
        };
        encoding.codec.extension()
    }

    /// The ordinary file for a file of the source.
    pub(super) fn file(&self, file: &[u8]) -> anyhow::Result<Vec<u8>> {
        match &self.model {
            Some(model) => for_model::ordinary_file(whole(file)?, model, self.encoding()?),
            None => Ok(baseline::encode(&[self.fitted(file)?], self.encoding()?)?.concat()),
        }
    }

    /// `None` unless the recipe [is scaled](Recipe::is_scaled), and the file can be read in that way.
    pub(super) fn scaled_values(&self, file: &[u8]) -> Option<Vec<i16>> {
        let codebook = self.codebook().filter(|_| self.is_scaled)?;
        let resize = self.model.as_ref()?.storing();
        let (values, _) = ScaledReader::default().values(
            whole(file).ok()?,
            resize,
            codebook.layout(),
            codebook.format(),
        )?;
        Some(values)
    }

    /// What a format stores of an image.
    pub(super) fn picture(
        &self,
        file: Option<&[u8]>,
        source: &Source,
        part: Part,
        index: u32,
    ) -> anyhow::Result<Picture> {
        match (file, &self.model) {
            (Some(file), Some(model)) => Ok(Original::decode(whole(file)?, &model.like_formats())?
                .in_format()
                .clone()),
            (Some(file), None) => self.fitted(file),
            (None, _) => source
                .pixels
                .load(part, index, self.shape)
                .and_then(|loaded| loaded.image.picture(self.shape.size, self.shape.channels))
                .map_err(Error::msg),
        }
    }

    /// What happens to an upright image of this size.
    pub(super) fn mapping(&self, from: Size) -> Mapping {
        let Shape { size, fit, .. } = self.shape;
        let Coder::Files(encoding) = self.coder else {
            return Mapping::new(from, fit.placement(from, size), size, size);
        };
        let (room, placement) = match &self.model {
            Some(model) => for_model::placement(model, from),
            None => (size, fit.placement(from, size)),
        };
        Mapping::new(from, placement, room, encoding.rounded_up(room))
    }

    pub(super) fn has_model(&self) -> bool {
        self.model.is_some()
    }

    /// What the model gets of a file of the source, and of its result.
    pub(super) fn inputs(&self, source: &[u8], result: &[u8]) -> anyhow::Result<[Picture; 2]> {
        let model = self.model.as_ref().context("the build has no model")?;
        Ok([
            Coder::Source.read(source, model)?,
            self.coder.read(result, model)?,
        ])
    }

    fn fitted(&self, file: &[u8]) -> anyhow::Result<Picture> {
        let Shape { size, fit, channels } = self.shape;
        let decoded = image_file::decode_fitted(file, Some(size), fit, Some(channels)).map_err(Error::msg)?;
        ensure!(
            !decoded.few_bits || fit.white().is_some(),
            "it has 16 bits, and would be scaled unlike other images; convert anew with the level that is white in all, such as --white 4095"
        );
        Ok(decoded.picture)
    }
}
