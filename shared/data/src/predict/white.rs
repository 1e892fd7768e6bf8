//! One white for all 16-bit images of a table, because their brightness is often a measurement.
//!
//! Reading every file first would double the cost of all tables. So a few files give the first white, and each row records the white
//! that it got. If a brighter image turns up, the white rises, and the rows with the lower one are answered again.

use super::Table;
use super::cells::Row;
use super::files::Files;
use super::source::container_of;
use crate::files::image_file;
use crate::pass::{self, listing::Item};
use crate::sources::names::ends_in;
use image::{ImageDecoder, ImageReader};
use imgcalc_codec::image_file::{Levels, white_for};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::fit::Fit;
use rayon::prelude::*;
use std::collections::BTreeMap;
use std::io::Cursor;
use std::num::NonZeroU16;

/// The number of files that give the first white.
const SAMPLE_FILES: usize = 16;
/// The extensions of files that are always decoded to 8 bits.
const EIGHT_BITS: [&str; 10] = [
    "jpg", "jpeg", "jpe", "jfif", "mpo", "webp", "bmp", "gif", "avif", "ic",
];
/// The place of the bit depth in a PNG file.
const PNG_DEPTH: usize = 24;

impl Table {
    /// The level of 16-bit images that becomes white; `None` if it has not been set, and there has been no such image.
    pub fn white(&self) -> Option<NonZeroU16> {
        self.settings.white
    }

    /// The white, unless it is the package's.
    pub(super) fn own_white(&self) -> Option<NonZeroU16> {
        self.white().filter(|_| self.package.fit.white().is_none())
    }

    /// A student's proof holds only for the same files with the same white.
    pub(super) fn update_listing(&mut self) {
        self.images.digest = self.own_white().map_or(self.files_digest, |white| {
            Digest::of_value(&(self.files_digest, white))
        });
    }

    /// Raises the white to hold this level, unless it is fixed.
    pub(super) fn admit_level(&mut self, brightest: u16) {
        let needed = NonZeroU16::new(white_for(brightest));
        if !self.settings.is_white_fixed && needed > self.white() {
            self.settings.white = needed;
            self.rows.reopen_16_bit();
            self.update_listing();
        }
    }

    /// Looks at a few of the files without a row. Containers are not opened for that.
    pub(super) fn sample_white(&mut self) {
        if self.settings.is_white_fixed || self.white() == Some(NonZeroU16::MAX) {
            return;
        }
        let files = Files::new(self.images.root.clone(), self.images.is_file, Vec::new(), 0);
        let candidates = || {
            let open = self.rows.open().map(|at| &self.images.items[at]);
            open.filter(|item| container_of(item).is_none() && !ends_in(&item.name, &EIGHT_BITS))
        };
        let brightest = candidates()
            .step_by(candidates().count().div_ceil(SAMPLE_FILES).max(1))
            .filter_map(|item| Some(levels_of(&files, item).ok()??.brightest))
            .max();
        if let Some(brightest) = brightest {
            self.admit_level(brightest);
        }
    }

    /// Gives the rows of a note of version 0 their levels, which it lacks. They are read from the files once, and stored beside the note.
    /// `places` are those of the rows' files, if these have not changed.
    pub(super) fn add_levels(
        &self,
        files: &Files,
        note: usize,
        rows: &mut [Row],
        places: &[Option<usize>],
    ) -> anyhow::Result<()> {
        let candidates: Vec<(usize, &Item)> = places
            .iter()
            .enumerate()
            .filter_map(|(row, place)| Some((row, &self.images.items[(*place)?])))
            .filter(|(_, item)| !ends_in(&item.name, &EIGHT_BITS))
            .collect();
        if candidates.is_empty() || self.package.fit.white().is_some() {
            return Ok(());
        }
        let key = self.state.working(&format!("levels/{note}"));
        // If it is damaged, the files are read again.
        let mut known: BTreeMap<String, Option<(u16, u16)>> =
            pass::load(self.base(), &key).ok().flatten().unwrap_or_default();
        let found: Vec<_> = candidates
            .par_iter()
            .filter(|(_, item)| !known.contains_key(&item.name))
            .filter_map(|(_, item)| {
                let levels = levels_of(files, item).ok()?;
                Some((
                    item.name.clone(),
                    levels.map(|levels| (levels.brightest, levels.white)),
                ))
            })
            .collect();
        if !found.is_empty() {
            known.extend(found);
            self.base().put(&key, pass::pack(&known)?)?;
        }
        for (row, item) in candidates {
            rows[row].levels = known.get(&item.name).copied().flatten();
        }
        Ok(())
    }
}

/// How a file is scaled if no white is set; `None` unless it is an image of 16 bits.
fn levels_of(files: &Files, item: &Item) -> anyhow::Result<Option<Levels>> {
    if container_of(item).is_none() && files.root.store().is_none() {
        let start = files.root.entry(item).blob.start(PNG_DEPTH as u64 + 1)?;
        if start.starts_with(b"\x89PNG") && start.get(PNG_DEPTH) != Some(&16) {
            return Ok(None);
        }
    }
    let file = files.read(item)?.map_err(anyhow::Error::msg)?;
    let decoder = ImageReader::new(Cursor::new(&file[..]))
        .with_guessed_format()?
        .into_decoder();
    let colour = decoder.map(|decoder| decoder.color_type());
    if !colour.is_ok_and(|colour| colour.bytes_per_pixel() > colour.channel_count()) {
        return Ok(None);
    }
    Ok(image_file::decode(&file, None, None)
        .ok()
        .and_then(|decoded| decoded.levels(Fit::Stretch)))
}
