//! Makes the next version of a dataset, once all objects that it needs are in the base.

use super::catalogue::{self, Catalogue, former_name};
use super::record::{self, Record};
use super::{
    CONTENT, Snapshot, columns, give_name, label_objects, pixel_objects, store_manifest, unless_damaged,
};
use crate::Base;
use crate::base::lease::Lease;
use bytes::Bytes;
use imgcalc_shared::dataset::{Manifest, name_key, open_name};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::Failure;
use serde::Serialize;
use std::collections::HashMap;

/// A try fails only if another writer succeeds, so this is about the number of writers that can work at once.
const TRIES_MAX: usize = 1000;

pub struct Change<'a> {
    pub record: Record,
    /// The parts whose labels and columns must be complete.
    pub parts: &'a [Manifest],
    pub formats: &'a [Format],
    pub wrote: Wrote,
}

/// What a writer has stored of the parts of its change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Wrote {
    /// At most columns: the parts were there before.
    Columns,
    /// All but pixels and manifests.
    Copy,
    /// All but manifests.
    Pixels,
}

/// A dataset that is kept, although its name was given to another one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Replaced {
    /// What it is called now.
    pub name: String,
    pub images: u64,
    /// How many of those were appended.
    pub appended: u64,
}

/// Repeats a try, which returns `None` if another writer was faster.
pub fn until_committed<T, E: From<Failure>>(
    mut attempt: impl FnMut() -> Result<Option<T>, E>,
) -> Result<T, E> {
    for _ in 0..TRIES_MAX {
        if let Some(done) = attempt()? {
            return Ok(done);
        }
    }
    Err(Failure::application("other processes keep changing the dataset; run the same command again").into())
}

impl Snapshot {
    /// Returns the new version, or `None` if this one is not the latest any more.
    pub fn commit(&self, base: &Base, change: Change<'_>) -> Result<Option<Snapshot>, Failure> {
        if change.wrote == Wrote::Columns && change.record == self.record {
            // This works in a base that may only be read.
            return change.check(base).map(|()| Some(self.clone()));
        }
        self.commit_with(base, change, &Lease::for_commit(base)?)
    }

    /// Commits, and gives the dataset its name, which held `before` when the writer started.
    pub fn publish(
        &self,
        base: &Base,
        change: Change<'_>,
        before: Option<&Bytes>,
    ) -> Result<Option<(Snapshot, Option<Replaced>)>, Failure> {
        let name = &self.name;
        let lease = Lease::for_commit(base)?;
        if before.is_none() && catalogue::is_derived(name) && Catalogue::read(base)?.find(name).is_some() {
            return Err(Failure::bad_data(format!(
                "{name} is the name of appended or replaced images in {}; choose another one",
                base.url()
            )));
        }
        let former = before.and_then(|before| open_name(before).ok());
        let mut replaced = None;
        if let Some(digest) = former.filter(|digest| *digest != self.digest())
            && base.exists(&name_key(name))?
        {
            record::write_guard(base)?;
            replaced =
                unless_damaged(Snapshot::at(base, name, digest).and_then(|former| former.set_aside(base)))?;
        }
        let Some(next) = self.commit_with(base, change, &lease)? else {
            return Ok(None);
        };
        give_name(base, name, &self.digest(), before)?;
        Ok(Some((next, replaced)))
    }

    fn commit_with(
        &self,
        base: &Base,
        change: Change<'_>,
        lease: &Lease,
    ) -> Result<Option<Snapshot>, Failure> {
        let now = Snapshot::at(base, &self.record.parts[0].name, self.digest())?;
        // The formats of version 0 grow with the columns that the writer itself makes.
        let has_formats = now.record.formats == self.record.formats
            || now.version == 0 && now.record.formats.is_superset(&self.record.formats);
        if now.version != self.version || now.record.parts != self.record.parts || !has_formats {
            return Ok(None);
        }
        change.check(base)?;
        if change.record.parts.len() > 1 {
            record::write_guard(base)?;
        }
        if change.wrote != Wrote::Columns {
            change
                .parts
                .iter()
                .try_for_each(|part| store_manifest(base, part))?;
        }
        lease.check()?;
        if self.version > 0 && change.record == self.record {
            return Ok(Some(self.clone()));
        }
        let next = Snapshot {
            version: self.version + 1,
            record: change.record,
            ..self.clone()
        };
        Ok(next.record.store(base, next.version)?.then_some(next))
    }

    /// Prepares a dataset for the loss of its name.
    fn set_aside(&self, base: &Base) -> Result<Replaced, Failure> {
        let parts = self.manifests(base)?;
        if self.version == 0 {
            self.record.store(base, 1)?;
        }
        Ok(Replaced {
            name: former_name(&self.name, &self.digest()),
            images: super::count_images(&parts),
            appended: super::count_images(&parts[1..]),
        })
    }
}

impl Change<'_> {
    fn check(&self, base: &Base) -> Result<(), Failure> {
        let lengths: HashMap<String, u64> = base.list(CONTENT)?.into_iter().collect();
        for part in self.parts {
            let pixels = pixel_objects(part).filter(|_| self.wrote == Wrote::Pixels);
            let absent = label_objects(part)
                .chain(pixels)
                .filter(|object| lengths.get(&object.key) != Some(&object.bytes));
            let mut missing: Vec<String> = absent.map(|object| object.key.clone()).collect();
            if !self.formats.is_empty() {
                let (stored, _) = columns::stored(base, part)?;
                missing.extend(
                    self.formats
                        .iter()
                        .flat_map(|&format| columns::missing_keys(part, &stored, format)),
                );
            }
            if let Some(first) = missing.first() {
                return Err(Failure::bad_data(format!(
                    "{} in {} is incomplete: {} of its objects, such as {first}, are missing or truncated. If `imgcalc gc` or \
                     `imgcalc rm` ran in the meantime, run the same command again",
                    part.name,
                    base.url(),
                    missing.len()
                )));
            }
        }
        Ok(())
    }
}
