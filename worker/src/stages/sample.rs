//! The images on which times and sizes are measured.

use imgcalc_codec::column::{self, Header};
use imgcalc_codec::{Layout, Picture};
use imgcalc_data::columns::coefficients;
use imgcalc_data::{Base, baseline, dataset, files};
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::format::{Family, Format};
use imgcalc_shared::task::{Failure, Files};
use std::ops::Range;

/// Number of images that are measured one at a time.
pub const SINGLES: usize = 8;
/// A batch of the source's files is cut to this many bytes where it is stored and read, such as four of ten megapixels.
const BATCH_BYTES_MAX: usize = 16 << 20;

/// Exactly `batch` images: a sample of the validation split, or of the training split if the former is too
/// small. If both are too small, the images of the larger one are repeated.
pub fn sample(base: &Base, manifest: &Manifest, batch: u32) -> Result<Vec<Picture>, Failure> {
    if batch == 0 {
        return Err(Failure::application("an empty batch cannot be measured"));
    }
    let pictures = dataset::load_pictures(base, manifest, range(base, manifest, batch)?)?;
    if pictures.is_empty() {
        return Err(Failure::bad_data(format!(
            "the dataset {} has no images",
            manifest.digest
        )));
    }
    Ok(pictures.iter().cycle().take(batch as usize).cloned().collect())
}

fn range(base: &Base, manifest: &Manifest, batch: u32) -> Result<Range<u32>, Failure> {
    let (train, validation) = (manifest.splits.train, manifest.splits.validation);
    if validation >= batch || validation >= train {
        dataset::sample(base, manifest, train..train + validation, batch)
    } else {
        Ok(0..train.min(batch))
    }
}

/// Pictures and their coefficients for one family, shared by all formats in that family.
pub struct Transformed {
    pub pictures: Vec<Picture>,
    pub layout: Layout,
    coefficients: Vec<Vec<i16>>,
}

impl Transformed {
    pub fn new(pictures: Vec<Picture>, family: Family, keep: u16) -> Result<Transformed, Failure> {
        let refused = |error| Failure::application(format!("{family} cannot be measured: {error}"));
        let first = pictures
            .first()
            .ok_or_else(|| Failure::bad_data("the dataset has no images"))?;
        let layout = Layout::new(family, first.size, first.channels).map_err(refused)?;
        let mut coefficients = coefficients(&pictures, &[(family, keep)]).map_err(refused)?;
        Ok(Transformed {
            pictures,
            layout,
            coefficients: coefficients.swap_remove(0),
        })
    }

    /// All images in one column object. Its values are divided by the quantisation factor, as in a deployment.
    pub fn columns(&self, format: Format) -> Result<Vec<u8>, Failure> {
        let header = Header {
            family: format.family(),
            quant: format.quant(),
            size: self.layout.size(),
            channels: self.layout.channels(),
            keep: format.keep(),
            first_image: 0,
            images: self.pictures.len() as u32,
        };
        column::write_coefficients(&header, &self.coefficients)
            .map_err(|error| Failure::application(format!("columns {format} cannot be made: {error}")))
    }
}

/// The contents of files.
type Contents = Vec<Vec<u8>>;

/// Files holding exactly `batch` images, and a few single-image files. If there are too few images, they are repeated.
pub fn as_files(
    base: &Base,
    manifest: &Manifest,
    files: Files,
    batch: u32,
) -> Result<(Contents, Contents), Failure> {
    let encoding = match files {
        Files::Encoded(encoding) => encoding,
        Files::Source | Files::SourceScaled => {
            let files = source(base, manifest, batch)?;
            let singly = files[..SINGLES.min(files.len())].to_vec();
            return Ok((files, singly));
        }
    };
    let pictures = sample(base, manifest, batch)?;
    let singly = pictures.chunks(1).take(SINGLES);
    let singly = singly.map(|picture| baseline::encode(picture, encoding).map(|files| files.concat()));
    let singly = singly.collect::<Result<_, Failure>>()?;
    Ok((baseline::encode(&pictures, encoding)?, singly))
}

/// The first of the files for a batch, with the number of their images. More of the source's would take long, and show nothing new.
pub fn few_of(contents: &[Vec<u8>], files: Files, batch: u32) -> (&[Vec<u8>], u32) {
    if matches!(files, Files::Encoded(_)) {
        return (contents, batch);
    }
    let mut bytes = 0;
    let fitting = contents.iter().take_while(|file| {
        bytes += file.len();
        bytes <= BATCH_BYTES_MAX
    });
    let count = fitting.count().max(2).min(contents.len());
    (&contents[..count], count as u32)
}

fn source(base: &Base, manifest: &Manifest, batch: u32) -> Result<Vec<Vec<u8>>, Failure> {
    let object = manifest.jpeg_files.as_ref().ok_or_else(|| {
        Failure::bad_data(format!(
            "the dataset {} keeps no JPEG files from its source; measure other files instead",
            manifest.digest
        ))
    })?;
    let bytes = base.get_verified(object)?;
    let kept = files::read(&object.key, &bytes)?;
    let files = kept.iter().cycle().take(batch as usize);
    let files: Vec<Vec<u8>> = files.map(|file| file.to_vec()).collect();
    match files.is_empty() {
        true => Err(Failure::bad_data(format!("{} contains no files", object.key))),
        false => Ok(files),
    }
}
