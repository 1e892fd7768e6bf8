//! The groups of a dataset's images, such as patients.

use super::load_labels;
use crate::Base;
use imgcalc_shared::dataset::{Manifest, ObjectRef, Subset};
use imgcalc_shared::task::Failure;

/// The groups of some images, sorted like a classifier's answers. `groups` is as in [`Manifest::groups`].
pub fn load_groups_by_class(
    base: &Base,
    manifest: &Manifest,
    groups: &ObjectRef,
    images: Subset,
) -> Result<Vec<u32>, Failure> {
    let bytes = base.get_shared(groups)?;
    let labels = load_labels(base, manifest)?;
    let mut images = Vec::from_iter(manifest.subset(images).into_iter().flatten());
    images.sort_by_key(|&image| labels[image as usize]);
    let groups = images
        .iter()
        .filter_map(|&image| bytes.as_chunks().0.get(image as usize));
    Ok(groups.copied().map(u32::from_le_bytes).collect())
}
