//! The source's own files, which a dataset keeps for a model.

use super::check_range;
use crate::{Base, files};
use bytes::Bytes;
use imgcalc_shared::dataset::{Manifest, ORIGINALS_PER_OBJECT};
use imgcalc_shared::task::Failure;
use std::ops::Range;

pub fn load_originals(base: &Base, manifest: &Manifest, images: Range<u32>) -> Result<Vec<Bytes>, Failure> {
    check_range(manifest, &images)?;
    let mut found = Vec::with_capacity(images.len());
    for (object, first) in manifest
        .originals
        .iter()
        .zip((0..images.end).step_by(ORIGINALS_PER_OBJECT as usize))
        .skip((images.start / ORIGINALS_PER_OBJECT) as usize)
    {
        let bytes = base.get_shared(object)?;
        let numbered = (first..).zip(files::read(&object.key, &bytes)?);
        found.extend(
            numbered
                .filter(|(image, _)| images.contains(image))
                .map(|(_, file)| bytes.slice_ref(file)),
        );
    }
    if found.len() != images.len() {
        return Err(Failure::bad_data(format!(
            "the dataset {} lacks its original files; import it with --originals",
            manifest.name
        )));
    }
    Ok(found)
}
