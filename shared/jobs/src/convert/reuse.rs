//! Finds a conversion to columns, so that predictions can read those in place of its source's files.

use super::receipt::Stamp;
use super::state::{Claim, SCALED};
use crate::pass::{self, State};
use anyhow::{Context, bail};
use imgcalc_data::Base;
use imgcalc_data::dataset::{self, Snapshot};
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::format::Format;
use std::collections::HashMap;

/// The columns that a conversion has made.
pub struct Converted {
    pub source: String,
    pub format: Format,
    /// Whether JPEG files were read at a smaller scale, as students read them.
    pub is_scaled: bool,
    pub parts: Vec<Manifest>,
    pub(crate) base: Base,
    name: String,
}

impl Converted {
    /// The only one in a base, or the one with this name.
    pub fn open(base: &Base, name: Option<&str>) -> anyhow::Result<Converted> {
        let mut found = Vec::new();
        for own in dataset::names(base)?
            .into_iter()
            .filter(|own| name.is_none_or(|name| name == own))
        {
            let state = State::of_conversion(base.clone(), Some(&own));
            if let Some((source, storage, _)) = pass::load::<Claim>(base, &state.claim_key())? {
                found.push(Converted {
                    source,
                    format: storage.format().context("the conversion has no columns")?,
                    is_scaled: base.exists(&format!("{}{SCALED}", state.prefix))?,
                    parts: Snapshot::open(base, &own)?.manifests(base)?,
                    base: base.clone(),
                    name: own,
                });
            }
        }
        let names: Vec<&str> = found.iter().map(|own| &*own.name).collect();
        if names.len() > 1 {
            bail!(
                "{} holds several conversions; choose one with --name: {}",
                base.url(),
                names.join(", ")
            );
        }
        found.pop().with_context(|| {
            format!(
                "{} holds no such columns; give the --out and --name of `imgcalc convert`",
                base.url()
            )
        })
    }

    pub fn url(&self) -> &str {
        self.base.url()
    }

    /// The length and the time that each file or shard had when it was first converted. Columns never replace an image.
    pub(crate) fn stamps(&self) -> anyhow::Result<HashMap<String, (u64, i64)>> {
        let mut state = State::of_conversion(self.base.clone(), Some(&self.name));
        let mut all = HashMap::new();
        while self.base.exists(&state.key(".done"))? {
            for receipt in state.receipts()?.receipts {
                let Stamp {
                    name, bytes, changed, ..
                } = receipt.source;
                all.entry(name).or_insert((bytes, changed));
            }
            state.round += 1;
        }
        Ok(all)
    }
}
