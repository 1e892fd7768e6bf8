//! A quick look at a source, for choosing how to import it.

use super::source::Part;
use super::{Options, open_source};
use crate::{Base, image_file};
use anyhow::Context;
use imgcalc_shared::dataset::Splits;

/// Number of images whose size is looked at.
const SAMPLE: usize = 9;

#[derive(Clone, Copy, Debug)]
pub struct Survey {
    /// The images of the source's own splits. Those of no split count as training images.
    pub images: Splits,
    pub classes: u32,
    /// The shorter side of a typical image, in pixels.
    pub side: u32,
    /// Whether the import would be grey unless colour is requested.
    pub grey: bool,
}

/// Lists a source and decodes a few of its images. Nothing is written.
pub fn survey(base: &Base, options: &Options) -> anyhow::Result<Survey> {
    let source = open_source(options, base.folder().as_deref())
        .with_context(|| format!("cannot import {}", options.source.display()))?;
    let [train, validation, test] = source.candidates.each_ref().map(|all| all.len() as u32);
    let main = &source.candidates[Part::Main as usize];
    let sample = main.iter().step_by(main.len().div_ceil(SAMPLE).max(1));
    let sides = sample.filter_map(|candidate| {
        let file = image_file::read(&options.source.join(&candidate.name)).ok()?;
        let size = image_file::decode(&file, None, None).ok()?.picture.size;
        Some(size.height.min(size.width))
    });
    let mut sides = Vec::from_iter(sides);
    sides.sort_unstable();
    Ok(Survey {
        images: Splits {
            train,
            validation,
            test,
        },
        classes: source.classes.len() as u32,
        // The images of IDX files have no files of their own.
        side: sides
            .get(sides.len() / 2)
            .copied()
            .unwrap_or(source.size.height.min(source.size.width)),
        grey: source.grey,
    })
}
