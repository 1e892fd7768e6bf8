//! What a user asks for. Workers read it from the table's base.

use super::history::History;
use super::row_file::{self, Header};
use super::{CocoLabels, Earlier, Extras, Place, StoredSelection, released};
use crate::pass;
use anyhow::ensure;
use imgcalc_data::Base;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::package::Package;
use serde::{Deserialize, Serialize};
use std::num::NonZeroU16;

/// What answers, in the table's own base.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Nets {
    /// The description that a model would have in a package.
    Model(Box<Package>),
    /// The file of a package, and those of any early nets that it names.
    Package(Vec<ObjectRef>),
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Request {
    /// An absolute path, or a URL.
    pub source: String,
    /// From [`Place::to_text`].
    pub out: String,
    pub nets: Nets,
    /// The description of the last net, with the threshold and the class names of this run.
    pub package: Package,
    /// Stands for the model and its preprocessing, to which the answers belong.
    pub identity: Digest,
    /// Stands for the rules that turn scores into classes, such as the threshold. Students and proofs depend on them.
    pub decision: Digest,
    /// Stands for the limits of `--faster`.
    pub limits: Option<Digest>,
    /// The level of 16-bit images that becomes white, if the user gives it.
    pub white: Option<NonZeroU16>,
    /// The URL of columns that students read, and the name of their dataset.
    pub columns: Option<(String, Option<String>)>,
    /// Whether the images are those of the columns, and the source is not looked at.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unlisted: bool,
    pub labels: Option<CocoLabels>,
    pub earlier: Earlier,
    /// `None` for all files.
    pub selection: Option<StoredSelection>,
    pub extras: Extras,
}

impl Request {
    pub fn store(&self, base: &Base) -> anyhow::Result<ObjectRef> {
        Ok(base.put_content("requests", pass::seal(self))?)
    }

    pub(super) fn selection_digest(&self) -> Option<Digest> {
        self.selection.as_ref().map(StoredSelection::digest)
    }

    /// Fails if the base holds the answers of another model.
    pub fn check(&self, base: &Base) -> anyhow::Result<()> {
        if let Some(history) = History::load(base)? {
            return self.check_identity(history.identity);
        }
        for (key, bytes) in row_file::list(base)? {
            if let Some(header) = Header::read(base, &key, bytes)? {
                return self.check_identity(header.identity);
            }
        }
        released::check(base, self)
    }

    pub(super) fn check_identity(&self, known: Digest) -> anyhow::Result<()> {
        let place = Place::of(&self.out)?;
        ensure!(
            known == self.identity,
            "{place} has the answers of another model, or of other preprocessing; choose another --out, or delete it with {}",
            place.state_in_words()
        );
        Ok(())
    }
}
