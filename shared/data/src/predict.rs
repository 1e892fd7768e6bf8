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
mod columns;
mod files;
mod parquet;
mod place;
mod rounds;
mod rows;
mod source;
#[cfg(test)]
mod tests;
mod work;
mod write;

pub use cells::{Row, answer_cells, error_cells};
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

/// A table while a command works on it.
pub struct Table {
    state: State,
    place: Place,
    images: Images,
    nets: Nets,
    /// See [`Round::limits`].
    limits: Option<Digest>,
    rows: Rows,
    ended: Vec<Round>,
    /// That of the round that has not ended.
    plan: Option<Plan>,
    columns: Option<Converted>,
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

impl Table {
    /// Claims the place for this source and for nets with this `identity`, and reads the rows of earlier runs. `base` is from
    /// [`Place::open`].
    pub fn open(
        place: Place,
        base: Base,
        images: Images,
        (nets, identity): (Nets, Digest),
        limits: Option<Digest>,
        observer: &dyn Observer,
    ) -> anyhow::Result<Table> {
        let state = state(base);
        let key = state.claim_key();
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
        ensure!(
            known == identity,
            "{place} has the answers of another model, or of other preprocessing or class names; {advice}"
        );
        let mut table = Table {
            rows: Rows::new(images.items.len(), state.out.folder())?,
            state,
            place,
            images,
            nets,
            limits,
            ended: Vec::new(),
            plan: None,
            columns: None,
            has_lost_rows: false,
            warnings: Vec::new(),
        };
        table.catch_up(observer)?;
        Ok(table)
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

    /// Takes the rows of students back, so that their files are open again.
    pub fn distrust_students(&mut self) {
        self.rows.drop_students();
    }
}
