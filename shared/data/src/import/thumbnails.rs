//! Thumbnails that wait in a temporary file until their near-duplicates are looked for.

use crate::observer::Observer;
use anyhow::Context;
use imgcalc_codec::near_duplicates::{self, Groups, SIDE, Sketch, Thumbnail};
use imgcalc_program::printable_path;
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::os::unix::fs::FileExt;

pub(super) struct Thumbnails {
    file: File,
    source_pixels: Vec<u64>,
    sketches: Vec<Sketch>,
}

impl Thumbnails {
    pub(super) fn new() -> anyhow::Result<Thumbnails> {
        Ok(Thumbnails {
            file: tempfile::tempfile().with_context(advice)?,
            source_pixels: Vec::new(),
            sketches: Vec::new(),
        })
    }

    pub(super) fn push(&mut self, sketch: Sketch, thumbnail: &Thumbnail) -> anyhow::Result<()> {
        self.file.write_all(&thumbnail.samples).with_context(advice)?;
        self.source_pixels.push(thumbnail.source_pixels);
        self.sketches.push(sketch);
        Ok(())
    }

    pub(super) fn count(&self) -> usize {
        self.sketches.len()
    }

    /// The images are numbered in the order in which they were added. A stop is an error too, so ask the observer first.
    pub(super) fn groups(&self, observer: &dyn Observer) -> anyhow::Result<Groups> {
        let found = near_duplicates::find(&self.sketches, &mut |image| {
            if observer.should_stop() {
                return Err(ErrorKind::Interrupted.into());
            }
            let mut samples = [0; 3 * SIDE * SIDE];
            let start = image * samples.len();
            self.file.read_exact_at(&mut samples, start as u64)?;
            Ok(Thumbnail {
                samples,
                source_pixels: self.source_pixels[image],
            })
        });
        found.with_context(advice)
    }
}

fn advice() -> String {
    format!(
        "a temporary file for thumbnails cannot be kept in {}; make room there, or set TMPDIR",
        printable_path(&std::env::temp_dir())
    )
}
