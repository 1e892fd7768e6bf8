//! What a conversion has planned and done. It is kept with the result.
//!
//! ```text
//! PREFIX.claim                  the source and the recipe, which never change
//! PREFIX.3.plan, PREFIX.3.done  for each round
//! PREFIX.3/                     notes and pieces, until the round has ended
//! ```
//!
//! Among ordinary files, only hidden files remain: `ImageFolder` would take even a hidden folder for a class.

use super::Request;
use crate::base::unreadable;
use crate::{Base, dataset};
use anyhow::{Context, ensure};
use imgcalc_shared::dataset::Skipped;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::envelope;
use imgcalc_shared::task::{ConvertStep, Storage};
use rayon::prelude::*;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const WHAT: &str = "imgcalc-conversion";
const VERSION: u32 = 1;
const AMONG_FILES: &str = ".imgcalc";

/// The name and the length of a file of the source.
pub(super) type Item = (String, u64);

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Plan {
    pub(super) items: Vec<Item>,
    /// Number of items in a unit.
    pub(super) each: usize,
}

/// The field names are part of the public interface.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tally {
    pub images: u64,
    /// Of those images, before and after.
    pub source_bytes: u64,
    pub bytes: u64,
    pub skipped: Vec<Skipped>,
}

/// What a unit has given.
#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Unit {
    pub(super) tally: Tally,
    pub(super) classes: BTreeSet<String>,
    /// Where each range of hashes starts in its piece, and then the end.
    pub(super) starts: Vec<u64>,
}

pub(super) struct State {
    pub(super) out: Base,
    prefix: String,
    pub(super) round: u32,
}

impl Plan {
    pub(super) fn units(&self) -> usize {
        self.items.len().div_ceil(self.each.max(1))
    }

    pub(super) fn unit(&self, nth: usize) -> &[Item] {
        self.items.chunks(self.each.max(1)).nth(nth).unwrap_or_default()
    }
}

impl Tally {
    pub fn add(&mut self, more: Tally) {
        self.images += more.images;
        self.source_bytes += more.source_bytes;
        self.bytes += more.bytes;
        self.skipped.extend(more.skipped);
    }

    /// Counts an image, or notes why it is left out.
    pub(super) fn count(
        &mut self,
        name: &str,
        source_bytes: u64,
        converted: anyhow::Result<Vec<u8>>,
    ) -> Option<Vec<u8>> {
        let file = converted
            .map_err(|why| {
                self.skipped.push(Skipped {
                    name: name.into(),
                    reason: format!("{why:#}"),
                })
            })
            .ok()?;
        self.images += 1;
        self.source_bytes += source_bytes;
        self.bytes += file.len() as u64;
        Some(file)
    }
}

fn read<T: DeserializeOwned>(out: &Base, key: &str) -> anyhow::Result<T> {
    Ok(envelope::open_long(WHAT, VERSION, &out.get(key)?)
        .map_err(|why| unreadable::failure(format!("{key} in {}", out.url()), "is", &why))?)
}

pub(super) fn load<T: DeserializeOwned>(out: &Base, key: &str) -> anyhow::Result<Option<T>> {
    out.exists(key)?.then(|| read(out, key)).transpose()
}

/// The first writer wins.
pub(super) fn store<T: Serialize>(out: &Base, key: &str, value: &T) -> anyhow::Result<()> {
    out.put_if_absent(key, envelope::seal_densely(WHAT, VERSION, value))?;
    Ok(())
}

impl State {
    pub(super) fn new(out: Base, dataset: Option<&String>) -> State {
        let prefix = dataset.map_or(AMONG_FILES.into(), |name| {
            format!("{}/{name}/round", dataset::CONVERSIONS)
        });
        State {
            out,
            prefix,
            round: 0,
        }
    }

    /// Refuses a place that holds something else, so that nothing is replaced and no two ways of storing are mixed.
    pub(super) fn claim(&self, request: &Request) -> anyhow::Result<()> {
        let key = format!("{}.claim", self.prefix);
        let url = self.out.url();
        let name = &request.name;
        let are_files = self.prefix == AMONG_FILES;
        if !self.out.exists(&key)? {
            let is_free = if are_files {
                self.out.list("")?.is_empty()
            } else {
                dataset::name_now(&self.out, name)?.is_none()
            };
            let taken = if are_files {
                "is not empty; choose another --out".into()
            } else {
                format!("has a dataset {name}; choose another --name")
            };
            // Another part may just have begun.
            ensure!(is_free || self.out.exists(&key)?, "{url} {taken}");
            store(
                &self.out,
                &key,
                &(&request.source, request.recipe.storage, request.recipe.identity()),
            )?;
        }
        let (source, storage, identity): (String, Storage, Digest) = read(&self.out, &key)?;
        let option = if are_files { "--out" } else { "--name" };
        ensure!(
            source == request.source && identity == request.recipe.identity(),
            "{url} holds a conversion of {source} to {storage}; for another source, size or storage, choose another {option}"
        );
        ensure!(
            are_files || self.done()?.is_none() || dataset::name_now(&self.out, name)?.is_some(),
            "the dataset {name} was converted to {url} and then removed; choose another --name, or delete {}/{name} there",
            dataset::CONVERSIONS
        );
        Ok(())
    }

    fn key(&self, end: &str) -> String {
        format!("{}.{}{end}", self.prefix, self.round)
    }

    /// The key of something that is needed only until the round ends.
    pub(super) fn working(&self, name: &str) -> String {
        self.key(&format!("/{name}"))
    }

    pub(super) fn plan(&self) -> anyhow::Result<Option<Plan>> {
        load(&self.out, &self.key(".plan"))
    }

    /// The plan of whoever began this round.
    pub(super) fn agree_on(&self, own: Plan) -> anyhow::Result<Plan> {
        if !own.items.is_empty() && !self.out.exists(&self.key(".plan"))? {
            store(&self.out, &self.key(".plan"), &own)?;
        }
        Ok(self.plan()?.unwrap_or(own))
    }

    pub(super) fn note(&self, step: ConvertStep, nth: usize, note: &impl Serialize) -> anyhow::Result<()> {
        store(&self.out, &self.working(&format!("{step}/{nth}")), note)
    }

    pub(super) fn note_of<T: DeserializeOwned>(&self, step: ConvertStep, nth: usize) -> anyhow::Result<T> {
        read(&self.out, &self.working(&format!("{step}/{nth}")))
    }

    pub(super) fn noted(&self, step: ConvertStep) -> anyhow::Result<BTreeSet<usize>> {
        Ok(self
            .out
            .names(&self.working(&step.to_string()))?
            .iter()
            .filter_map(|name| name.parse().ok())
            .collect())
    }

    /// All units together, and the starts of each.
    pub(super) fn units(&self, count: usize) -> anyhow::Result<(Unit, Vec<Vec<u64>>)> {
        let threads = crate::sources::source::readers(self.out.folder().is_none())?;
        let mut all = Unit::default();
        let mut starts = Vec::new();
        for some in Vec::from_iter(0..count).chunks(threads.current_num_threads()) {
            for unit in threads.install(|| {
                some.par_iter()
                    .map(|&nth| self.note_of(ConvertStep::Read, nth))
                    .collect::<anyhow::Result<Vec<Unit>>>()
            })? {
                all.tally.add(unit.tally);
                all.classes.extend(unit.classes);
                starts.push(unit.starts);
            }
        }
        Ok((all, starts))
    }

    pub(super) fn done(&self) -> anyhow::Result<Option<Tally>> {
        load(&self.out, &self.key(".done"))
    }

    pub(super) fn end(&self, tally: &Tally) -> anyhow::Result<()> {
        store(&self.out, &self.key(".done"), tally)
    }

    /// Gives up a round that has found nothing, so that the next run plans anew.
    pub(super) fn abandon(&self) -> anyhow::Result<()> {
        self.clear()?;
        Ok(self.out.delete(&self.key(".plan"))?)
    }

    pub(super) fn clear(&self) -> anyhow::Result<()> {
        self.delete(&self.key(""))
    }

    pub(super) fn delete(&self, folder: &str) -> anyhow::Result<()> {
        let Some(local) = self.out.folder() else {
            return Ok(self
                .out
                .list(folder)?
                .par_iter()
                .try_for_each(|(key, _)| self.out.delete(key))?);
        };
        match std::fs::remove_dir_all(local.join(folder)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(error).with_context(|| format!("cannot delete {folder} in {}", self.out.url()))
            }
            _ => Ok(()),
        }
    }
}
