//! Chooses one scale for all 16-bit images of a dataset, because their brightness is often a measurement.

use super::Job;
use super::copies::Id;
use super::plan::Plan;
use super::writer::Written;
use crate::files::image_file::{self, Decoded};
use crate::observer::Step;
use crate::sources::loaded::Remark;
use crate::sources::names::ends_in;
use crate::sources::note::note;
use crate::sources::scan::Entry;
use crate::sources::source::Source;
use imgcalc_codec::image_file::white_for;
use rayon::prelude::*;
use std::num::NonZeroU16;

/// Number of images that are tried before the import, and that are decoded between two reports.
const TRIED: usize = 4;
const AT_ONCE: usize = 256;

impl Job<'_> {
    /// Like [`Job::write`]. If 16-bit images turn up only among the others, all are written again.
    pub(super) fn write_with_one_white(&mut self, plan: &Plan) -> anyhow::Result<Written> {
        if self.shape.fit.white().is_none() {
            let mut tried = plan.ids().take(TRIED).filter(|&(part, index)| {
                !ends_in(&self.source.candidate(part, index).name, &["jpg", "jpeg"])
            });
            if !tried.any(|id| decoded(self.source, id).is_some_and(|image| needs_one(&image))) {
                let written = self.write(plan)?;
                if !written
                    .manifest
                    .notes
                    .iter()
                    .any(|note| note.what == Remark::FewBits.what())
                {
                    return Ok(written);
                }
                written.records.clear(self.base)?;
            }
            self.shape.fit = self.shape.fit.with_white(NonZeroU16::new(self.white(plan)?));
        }
        let mut written = self.write(plan)?;
        let white = self.shape.fit.white().map(|white| white.to_string());
        written.manifest.notes.extend(note(
            "the level of 16-bit images that becomes white (--white sets it)",
            white,
        ));
        Ok(written)
    }

    fn white(&self, plan: &Plan) -> anyhow::Result<u16> {
        let source = self.source;
        let ids = Vec::from_iter(plan.ids());
        let mut step = Step::start(self.observer, "finding the brightest level", ids.len() as u64, 0);
        let mut white = 0;
        for some in ids.chunks(AT_ONCE) {
            step.check()?;
            if white < u16::MAX {
                let brightest = self.readers.install(|| {
                    some.par_iter()
                        .filter_map(|&id| decoded(source, id)?.bright)
                        .max()
                });
                white = white.max(white_for(brightest.unwrap_or(0)));
            }
            step.add(some.len() as u64);
        }
        Ok(white)
    }
}

fn decoded(source: &Source, (part, index): Id) -> Option<Decoded> {
    image_file::decode(&source.pixels.file(part, index)?, None, None).ok()
}

/// The same white for the loose files of a source. `None` unless the first few show that they need one.
pub fn white_of_files(files: &[Entry]) -> Option<NonZeroU16> {
    let decoded = |file: &Entry| {
        let bytes = (!ends_in(&file.name, &["jpg", "jpeg"]))
            .then(|| file.blob.read(image_file::FILE_BYTES_MAX).ok())??;
        image_file::decode(&bytes, None, None).ok()
    };
    let mut tried = files
        .iter()
        .step_by(files.len().div_ceil(TRIED).max(1))
        .filter_map(decoded);
    tried.find(needs_one)?;
    NonZeroU16::new(white_for(
        files.par_iter().filter_map(|file| decoded(file)?.bright).max()?,
    ))
}

/// Colours that use all 16 bits have one scale anyway.
fn needs_one(image: &Decoded) -> bool {
    image
        .bright
        .is_some_and(|level| image.picture.channels == 1 || white_for(level) < u16::MAX)
}
