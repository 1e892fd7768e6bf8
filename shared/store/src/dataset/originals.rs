//! The source's own files, which a dataset keeps for a model.

use super::check_range;
use crate::{Base, files};
use bytes::Bytes;
use imgcalc_shared::dataset::{Manifest, ORIGINALS_PER_OBJECT};
use imgcalc_shared::task::Failure;
use rayon::prelude::*;
use std::ops::Range;

pub fn load_originals(base: &Base, manifest: &Manifest, images: Range<u32>) -> Result<Vec<Bytes>, Failure> {
    check_range(manifest, &images)?;
    let mut found = Vec::with_capacity(images.len());
    let objects: Vec<_> = manifest
        .originals
        .iter()
        .zip((0..images.end).step_by(ORIGINALS_PER_OBJECT as usize))
        .skip((images.start / ORIGINALS_PER_OBJECT) as usize)
        .collect();
    let fetched: Vec<Bytes> = objects
        .par_iter()
        .map(|(object, _)| base.get_shared(object))
        .collect::<Result<_, _>>()?;
    for ((object, first), bytes) in objects.into_iter().zip(fetched) {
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
