//! Copies the source's files into the base, for a model.

use crate::dataset::CONTENT;
use crate::dataset::pixels::Image;
use crate::observer::{Observer, Step};
use crate::sources::source::{Part, Shape, Source};
use crate::{Base, files};
use anyhow::Context;
use imgcalc_codec::Picture;
use imgcalc_shared::dataset::{ORIGINALS_PER_OBJECT, ObjectRef};
use imgcalc_shared::fit::Fit;
use rayon::ThreadPool;
use rayon::prelude::*;

pub(super) fn store(
    base: &Base,
    source: &Source,
    images: &[(Part, u32)],
    readers: &ThreadPool,
    observer: &dyn Observer,
) -> anyhow::Result<Vec<ObjectRef>> {
    let mut step = Step::start(observer, "copying the original files", images.len() as u64, 0);
    let read = |&(part, index): &(Part, u32)| {
        let file = source
            .pixels
            .file(part, index)
            .or_else(|| as_png(source, part, index));
        source.check_store()?;
        file.with_context(|| {
            format!(
                "{:?} can no longer be read; run the command again",
                source.candidate(part, index).name
            )
        })
    };
    let mut objects = Vec::new();
    for some in images.chunks(ORIGINALS_PER_OBJECT as usize) {
        step.check()?;
        let read: anyhow::Result<Vec<_>> = readers.install(|| some.par_iter().map(read).collect());
        objects.push(base.put_content(CONTENT, files::write(&read?))?);
        step.add(some.len() as u64);
    }
    Ok(objects)
}

/// IDX images have no files of their own.
fn as_png(source: &Source, part: Part, index: u32) -> Option<Vec<u8>> {
    let size = source.pixels.own_size()?;
    let channels = if source.grey { 1 } else { 3 };
    let Image::Pixels(samples) = source
        .pixels
        .load(
            part,
            index,
            Shape {
                size,
                fit: Fit::Stretch,
                channels,
            },
        )
        .ok()?
        .image
    else {
        return None;
    };
    files::decode::png(&Picture {
        size,
        channels,
        samples,
    })
    .ok()
}
