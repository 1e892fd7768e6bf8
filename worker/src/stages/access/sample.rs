//! The images on which a profile is measured.

use imgcalc_codec::Picture;
use imgcalc_data::{Base, dataset};
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::task::Failure;
use std::ops::Range;

/// Exactly `batch` images: the first images of the validation split, or of the training split if the former is too
/// small. If both are too small, the images of the larger one are repeated.
pub(in crate::stages) fn sample(
    base: &Base,
    manifest: &Manifest,
    batch: u32,
) -> Result<Vec<Picture>, Failure> {
    if batch == 0 {
        return Err(Failure::application("an empty batch cannot be measured"));
    }
    let pictures = dataset::load_pictures(base, manifest, range(manifest, batch))?;
    if pictures.is_empty() {
        return Err(Failure::bad_data(format!(
            "the dataset {} has no images",
            manifest.digest
        )));
    }
    Ok(pictures.iter().cycle().take(batch as usize).cloned().collect())
}

fn range(manifest: &Manifest, batch: u32) -> Range<u32> {
    let (train, validation) = (manifest.splits.train, manifest.splits.validation);
    if validation >= batch || validation >= train {
        train..train + validation.min(batch)
    } else {
        0..train.min(batch)
    }
}
