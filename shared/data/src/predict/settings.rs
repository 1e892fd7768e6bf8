//! What a table records beside its rounds. Only the command writes it; version 0.4 did not.

use super::corrections::Correction;
use crate::{Base, pass};
use imgcalc_shared::digest::Digest;
use serde::{Deserialize, Serialize};
use std::num::NonZeroU16;

const KEY: &str = "settings";

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Settings {
    /// The [version](super::corrections::VERSION) with which the table was begun.
    pub(super) first_version: u32,
    pub(super) replacement: Option<Replacement>,
    /// The level of 16-bit images that becomes white; `None` until there is such an image.
    pub(super) white: Option<NonZeroU16>,
    /// Whether the user or the package has set the white. Otherwise it rises with the brightest image.
    pub(super) is_white_fixed: bool,
    /// Whether rows keep their masks at the image's size, for COCO results.
    pub(super) has_full_masks: bool,
}

/// A corrected model that has taken the place of the one in the table's claim.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Replacement {
    pub(super) identity: Digest,
    /// Neither the rows nor the students of earlier rounds count.
    pub(super) first_round: u32,
    pub(super) correction: Correction,
}

impl Settings {
    pub(super) fn load(base: &Base) -> anyhow::Result<Option<Settings>> {
        pass::load(base, KEY)
    }

    pub(super) fn save(&self, base: &Base) -> anyhow::Result<()> {
        if Settings::load(base)?.as_ref() != Some(self) {
            base.put(KEY, pass::seal(self))?;
        }
        Ok(())
    }
}
