//! The images on which a profile is measured.

use imgcalc_codec::Picture;
use imgcalc_data::{Base, dataset};
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::task::Failure;
use std::ops::Range;

/// Exactly `batch` images: a sample of the validation split, or of the training split if the former is too
/// small. If both are too small, the images of the larger one are repeated.
pub(in crate::stages) fn sample(
    base: &Base,
    manifest: &Manifest,
    batch: u32,
) -> Result<Vec<Picture>, Failure> {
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
