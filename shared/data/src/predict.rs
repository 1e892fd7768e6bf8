//! Gives each image of a source one row in a table. It is a [pass], whose notes hold the rows.
//!
//! ```text
//! source ─▶ files without a valid row ─▶ a round: a list for each unit ─▶ workers ─▶ notes ─▶ table
//!                  ▲                                                                  │
//!                  └──────────────────────────────────────────────────────────────────┘
//! ```
//!
//! A row records the length, time and checksum of its file, and counts only while they agree. So notes are never changed, and the
//! table can always be written again. Nothing here runs a net or chooses a round.

mod cells;
mod coco;
mod columns;
mod corrections;
mod doubts;
mod files;
mod parquet;
mod place;
mod rounds;
mod rows;
mod settings;
mod source;
#[cfg(test)]
mod tests;
mod white;
mod work;
mod write;

pub use crate::labels::run_lengths::stretched_mask;
pub use cells::{Row, answer_cells, error_cells};
pub use coco::{CocoIds, FULL_MASKS};
pub use corrections::Correction;
pub use place::Place;
pub use source::{Images, image_paths};
pub use work::{Loaded, Unit, Work};
pub use write::Counts;

use crate::Base;
use crate::convert::Converted;
use crate::observer::Observer;
use crate::pass::{self, State};
use anyhow::ensure;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::package::Package;
use imgcalc_shared::predict::Round;
use rounds::Plan;
use rows::Rows;
use serde::{Deserialize, Serialize};
use settings::{Replacement, Settings};
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU16;

const PREFIX: &str = "round";

/// What answers, in the table's own base.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Nets {
    /// The description that a model would have in a package.
    Model(Box<Package>),
    /// The file of a package, and those of any early nets that it names.
    Package(Vec<ObjectRef>),
}

/// How a run answers its images.
pub struct Method {
    pub nets: Nets,
    /// Tells them from other nets, and from other preprocessing.
    pub identity: Digest,
    /// The identity that the same command had in an earlier version, if a correction has changed it.
    pub uncorrected: Option<(Digest, Correction)>,
    /// The description of the last net.
    pub package: Package,
    /// See [`Round::limits`].
    pub limits: Option<Digest>,
    /// The level of 16-bit images that becomes white, if the user gives it.
    pub white: Option<NonZeroU16>,
}

/// A table while a command works on it.
pub struct Table {
    state: State,
    place: Place,
    images: Images,
    /// The digest of the images, without the white.
    files_digest: Digest,
    nets: Nets,
    package: Package,
    settings: Settings,
    /// See [`Round::limits`].
    limits: Option<Digest>,
    rows: Rows,
    ended: Vec<Round>,
    /// That of the round that has not ended.
    plan: Option<Plan>,
    columns: Option<Converted>,
    /// Whether this run has begun a round.
    has_begun: bool,
    /// The files that have stored rows, but are no longer in the source.
    gone: BTreeSet<String>,
    /// Whether any file that got its row under these limits has been deleted or changed since.
    pub has_lost_rows: bool,
    pub warnings: Vec<String>,
}

/// At the first round.
fn state(base: Base) -> State {
    State {
        out: base,
        prefix: PREFIX.into(),
        round: 0,
    }
}

fn rounds_begun(base: &Base) -> anyhow::Result<u32> {
    let mut state = state(base.clone());
    while base.exists(&state.key(".done"))? || base.exists(&state.key(".plan"))? {
        state.round += 1;
    }
    Ok(state.round)
}

impl Table {
    /// Claims the place for this source and this method, and reads the rows of earlier runs. `base` is from
    /// [`Place::open`].
    pub fn open(
        place: Place,
        base: Base,
        images: Images,
        method: Method,
        observer: &dyn Observer,
    ) -> anyhow::Result<Table> {
        let Method {
            nets,
            identity,
            uncorrected,
            package,
            limits,
            white,
        } = method;
        let state = state(base);
        let key = state.claim_key();
        let mut settings = Settings::load(&state.out)?.unwrap_or_default();
        if !state.out.exists(&key)? {
            settings.first_version = corrections::VERSION;
        }
        pass::store(&state.out, &key, &(&images.source, identity))?;
        let (source, known): (String, Digest) = pass::read(&state.out, &key)?;
        let advice = format!(
            "choose another --out, or delete it with {}",
            place.state_in_words()
        );
        ensure!(
            source == images.source,
            "{place} is the table of {source}; for another source, {advice}"
        );
        if let Some((earlier, correction)) = uncorrected
            && known == earlier
            && known != identity
            && settings.replacement.is_none()
        {
            let first_round = rounds_begun(&state.out)?;
            settings.replacement = Some(Replacement {
                identity,
                first_round,
                correction,
            });
        }
        ensure!(
            settings
                .replacement
                .map_or(known, |replacement| replacement.identity)
                == identity,
            "{place} has the answers of another model, or of other preprocessing or class names; {advice}"
        );
        settings.has_full_masks = place.is_coco();
        if let Some(white) = package.fit.white().or(white) {
            settings.white = Some(white);
            settings.is_white_fixed = true;
        }
        let mut table = Table {
            rows: Rows::new(images.items.len(), state.out.folder())?,
            state,
            place,
            files_digest: images.digest,
            images,
            nets,
            package,
            settings,
            limits,
            ended: Vec::new(),
            plan: None,
            columns: None,
            has_begun: false,
            gone: BTreeSet::new(),
            has_lost_rows: false,
            warnings: Vec::new(),
        };
        table.update_listing();
        table.catch_up(observer)?;
        table.sample_white();
        table.settings.save(table.base())?;
        Ok(table)
    }

    /// Whether this base holds a table that was begun before the latest corrections.
    pub fn is_of_earlier_version(base: &Base) -> anyhow::Result<bool> {
        Ok(base.exists(&state(base.clone()).claim_key())?
            && Settings::load(base)?.unwrap_or_default().first_version < corrections::VERSION)
    }

    /// For each correction, the number of earlier rows that this run answers again.
    pub fn corrections(&self) -> BTreeMap<Correction, u64> {
        self.rows.corrections()
    }

    /// The number of rows that this run has given.
    pub fn fresh_rows(&self) -> u64 {
        self.rows.fresh() as u64
    }

    /// Lets the rounds that [`Table::begin`] is given a format for read these columns.
    pub fn use_columns(&mut self, columns: Converted) {
        self.columns = Some(columns);
    }

    pub fn base(&self) -> &Base {
        &self.state.out
    }

    pub fn images(&self) -> &Images {
        &self.images
    }

    /// The rounds that have ended.
    pub fn rounds(&self) -> &[Round] {
        &self.ended
    }

    /// The number of files without a row.
    pub fn open_files(&self) -> u64 {
        self.rows.open().count() as u64
    }

    /// Opens the files again that students have answered in these of [`Table::rounds`], whose proof was wrong.
    pub fn reopen_unproved(&mut self, rounds: &[usize]) {
        self.rows.reopen_unproved(rounds);
    }

    /// Takes the rows of students back, so that their files are open again.
    pub fn distrust_students(&mut self) {
        self.rows.drop_students();
    }
}
