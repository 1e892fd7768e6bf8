//! Shows what an image from a dataset looks like once it is stored: as pixels, in a format, or in a common kind of file.

use crate::files::{self, baseline, decode};
use crate::{Base, dataset};
use anyhow::{Context, anyhow, ensure};
use imgcalc_codec::{Picture, encoded};
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::detection::Instance;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{Encoding, Failure, Files};
use std::str::FromStr;
use std::sync::OnceLock;

/// How an image is stored before it is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stored {
    /// Without loss.
    Pixels,
    Format(Format),
    File(Encoding),
}

/// A dataset whose images are shown one at a time.
pub struct Gallery {
    base: Base,
    manifest: Manifest,
    labels: Vec<u16>,
    source_sizes: OnceLock<Vec<usize>>,
}

/// An image after it has been stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shown {
    /// The image as a viewer sees it.
    pub png: Vec<u8>,
    /// Size of the stored image in bytes; for pixels, that of the PNG file.
    pub bytes: usize,
}

impl FromStr for Stored {
    type Err = anyhow::Error;

    /// Parses `pixels`, a format, or a file encoding as in a spec.
    fn from_str(text: &str) -> anyhow::Result<Stored> {
        if text == "pixels" {
            return Ok(Stored::Pixels);
        }
        if let Ok(Files::Encoded(encoding)) = text.parse() {
            return Ok(Stored::File(encoding));
        }
        let format = text.parse().map(Stored::Format);
        format.with_context(|| {
            format!("images cannot be stored as {text:?}; write pixels, a format such as 1x1-b8-k4-q20, or a file encoding such as jpeg-75")
        })
    }
}

impl Gallery {
    pub fn open(base: &str, dataset: &Digest) -> anyhow::Result<Gallery> {
        let base = Base::open_existing(base).map_err(error)?;
        let manifest = dataset::load_manifest(&base, dataset).map_err(error)?;
        let labels = dataset::load_labels(&base, &manifest).map_err(error)?;
        Ok(Gallery {
            base,
            manifest,
            labels,
            source_sizes: OnceLock::new(),
        })
    }

    pub fn is_of(&self, base: &str, dataset: &Digest) -> bool {
        self.base.url() == base && self.manifest.digest == *dataset
    }

    pub fn images(&self) -> u32 {
        self.manifest.splits.total()
    }

    pub fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// The objects in each image; empty if the dataset is not for detection.
    pub fn instances(&self) -> anyhow::Result<Vec<Vec<Instance>>> {
        let instances = dataset::load_instances(&self.base, &self.manifest).map_err(error)?;
        Ok(instances.unwrap_or_default())
    }

    /// Name of the class of an image. Images for detection have none.
    pub fn class(&self, image: u32) -> Option<&str> {
        let label = self
            .labels
            .get(image as usize)
            .filter(|_| self.manifest.annotations.is_none())?;
        self.manifest.classes.get(usize::from(*label)).map(String::as_str)
    }

    /// The size of an image's file in the source. A dataset keeps only the JPEG files of its first validation images.
    pub fn source_bytes(&self, image: u32) -> Option<usize> {
        let place = image.checked_sub(self.manifest.splits.train)?;
        self.source_sizes().get(place as usize).copied()
    }

    /// The mean size of the source's files, if the import has recorded it.
    pub fn source_bytes_mean(&self) -> Option<f64> {
        let bytes = self.manifest.source_bytes;
        (bytes > 0).then(|| bytes as f64 / f64::from(self.images()))
    }

    /// The image at this place, if the count starts at the first one with [`Gallery::source_bytes`] and wraps around.
    pub fn counted_from_sources(&self, place: u32) -> u32 {
        if place >= self.images() || self.source_sizes().is_empty() {
            return place;
        }
        ((u64::from(place) + u64::from(self.manifest.splits.train)) % u64::from(self.images())) as u32
    }

    fn source_sizes(&self) -> &[usize] {
        let read = || {
            let object = self.manifest.jpeg_files.as_ref()?;
            let bytes = self.base.get_verified(object).ok()?;
            let kept = files::read(&object.key, &bytes).ok()?;
            // If the import has left any out, the others cannot be matched with their images.
            let is_whole = kept.len() == files::FILES_MAX.min(self.manifest.splits.validation as usize);
            is_whole.then(|| kept.iter().map(|file| file.len()).collect())
        };
        self.source_sizes.get_or_init(|| read().unwrap_or_default())
    }

    /// Stores an image in each of these ways and decodes it again. Images are numbered from 0.
    pub fn show(&self, image: u32, stored: &[Stored]) -> anyhow::Result<Vec<Shown>> {
        let images = self.images();
        ensure!(
            image < images,
            "image {image} does not exist: the dataset has {images} images, numbered from 0"
        );
        let picture = dataset::load_picture(&self.base, &self.manifest, image).map_err(error)?;
        stored.iter().map(|&stored| shown(&picture, stored)).collect()
    }
}

fn shown(picture: &Picture, stored: Stored) -> anyhow::Result<Shown> {
    let (seen, bytes) = match stored {
        Stored::Pixels => (picture.clone(), None),
        Stored::Format(format) => {
            let file = encoded::encode(picture, format)?;
            (encoded::decode_picture(&file)?, Some(file.len()))
        }
        Stored::File(encoding) => {
            let (seen, bytes) = baseline::stored(picture, encoding).map_err(error)?;
            (seen, Some(bytes))
        }
    };
    let png = decode::png(&seen)?;
    let bytes = bytes.unwrap_or(png.len());
    Ok(Shown { png, bytes })
}

fn error(failure: Failure) -> anyhow::Error {
    anyhow!(failure.message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ways_to_store_an_image_are_parsed() {
        let parse = |text: &str| text.parse::<Stored>();
        assert_eq!(parse("pixels").unwrap(), Stored::Pixels);
        assert!(matches!(parse("1x1-b8-k4-q20").unwrap(), Stored::Format(_)));
        assert!(matches!(
            parse("webp-75/2").unwrap(),
            Stored::File(Encoding { divisor: 2, .. })
        ));
        assert!(parse("../secret").is_err());
    }
}
