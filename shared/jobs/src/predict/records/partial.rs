//! Replaces the partial table. Several workers may do so at once, so each version has a marker of its own, named `TIME-LENGTH-CRC`.

use super::{Draft, Records};
use crate::pass;
use crate::predict::place::file_in_words;
use imgcalc_program::now_ms;

const MARKERS: &str = "files/partial";
/// A marker is deleted once so many are newer, and its writer has had this long to upload its version.
const MARKERS_KEPT: usize = 64;
const UPLOAD_MS_MAX: u64 = 3_600_000;
/// The number of attempts to read a partial table that others keep replacing.
const ATTEMPTS_MAX: usize = 8;

impl Records<'_> {
    /// Returns its place in words. That is in the hidden folder if a user's file has its name.
    pub(in crate::predict) fn replace_partial(
        &self,
        draft: Draft,
        fence: &dyn Fn() -> anyhow::Result<()>,
    ) -> anyhow::Result<String> {
        let name = self.place.partial_name();
        if !self.may_replace_partial(&name)? {
            draft.publish(self.base, &name, fence)?;
            return Ok(file_in_words(&self.place.state(), &name));
        }
        let now = now_ms();
        let (bytes, crc) = draft.checksum();
        self.base
            .put(&format!("{MARKERS}/{now:020}-{bytes}-{crc}"), pass::seal(&name))?;
        draft.publish(&self.folder, &name, fence)?;
        let recent = format!("{:020}", now.saturating_sub(UPLOAD_MS_MAX));
        for marker in self.base.names(MARKERS)?.iter().rev().skip(MARKERS_KEPT) {
            if *marker < recent {
                self.base.delete(&format!("{MARKERS}/{marker}"))?;
            }
        }
        Ok(file_in_words(self.place.folder(), &name))
    }

    pub(super) fn delete_partial(&self) -> anyhow::Result<()> {
        let name = self.place.partial_name();
        let markers = self.base.list(MARKERS)?;
        if !markers.is_empty() && self.may_replace_partial(&name)? {
            self.folder.delete(&name)?;
        }
        for (key, _) in markers {
            self.base.delete(&key)?;
        }
        Ok(self.base.delete(&name)?)
    }

    /// Whether the name is free, or that of a version with a marker.
    fn may_replace_partial(&self, name: &str) -> anyhow::Result<bool> {
        let local = self.folder.folder().map(|folder| folder.join(name));
        if local.is_some_and(|path| path.is_symlink() || path.exists() && !path.is_file()) {
            return Ok(false);
        }
        for _ in 0..ATTEMPTS_MAX {
            let Some(version) = self.folder.version(name)? else {
                return Ok(true);
            };
            let markers = self.base.names(MARKERS)?;
            let length = format!("-{}-", version.length);
            if !markers.iter().any(|marker| marker.contains(&length)) {
                return Ok(false);
            }
            let crc = self.crc_of(name, version.length);
            if self.folder.version(name)? == Some(version) {
                let end = format!("{length}{}", crc?);
                return Ok(markers.iter().any(|marker| marker.ends_with(&end)));
            }
        }
        Ok(false)
    }
}
