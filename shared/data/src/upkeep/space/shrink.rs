//! Gives up the pixels of a dataset, or some of its formats: verifies what stays, records that, and only then deletes the rest.

use super::key::Key;
use super::{Contents, Sorted, What, delete};
use crate::dataset::commit::{Change, Wrote};
use crate::dataset::{Record, Snapshot, columns};
use crate::upkeep::verify::{self, Scope};
use crate::{Base, Observer};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::Failure;
use std::collections::{BTreeSet, HashSet};

/// A plan to store less of a dataset.
#[derive(Debug)]
pub struct Shrink {
    before: Snapshot,
    /// The dataset as it will be.
    pub after: Snapshot,
    /// The formats to delete; `None` stands for the pixels and all formats that are not kept.
    only: Option<Vec<Format>>,
}

impl Shrink {
    /// Keeps only these formats or, if there are none, those that the dataset keeps anyway.
    pub fn without_pixels(base: &Base, name: &str, formats: &[Format]) -> Result<Shrink, Failure> {
        let before = Snapshot::open(base, name)?.whole()?;
        let mut after = before.clone();
        after
            .record
            .parts
            .iter_mut()
            .for_each(|part| part.has_pixels = false);
        if !formats.is_empty() {
            after.record.formats = formats.iter().copied().collect();
        }
        Shrink {
            before,
            after,
            only: None,
        }
        .unless_empty(base)
    }

    pub fn without_formats(base: &Base, name: &str, formats: &[Format]) -> Result<Shrink, Failure> {
        let before = Snapshot::open(base, name)?.whole()?;
        let mut known = before.record.formats.clone();
        for part in before.manifests(base)? {
            known.extend(columns::stored(base, &part)?.0.iter().map(|stored| stored.format));
        }
        if let Some(unknown) = formats.iter().find(|format| !known.contains(format)) {
            let known = columns::listed(&known);
            return Err(Failure::bad_data(format!(
                "{name} has no columns {unknown}; it has {known}"
            )));
        }
        let mut after = before.clone();
        after.record.formats.retain(|format| !formats.contains(format));
        let only = Some(formats.to_vec());
        Shrink { before, after, only }.unless_empty(base)
    }

    fn unless_empty(self, base: &Base) -> Result<Shrink, Failure> {
        let Snapshot { name, record, .. } = &self.after;
        if !record.formats.is_empty() || record.parts.iter().all(|part| part.has_pixels) {
            return Ok(self);
        }
        let advice = if self.only.is_some() {
            "`imgcalc rm dataset` removes all of it"
        } else {
            "first store it in one with `imgcalc data columns`"
        };
        Err(Failure::bad_data(format!(
            "{name} in {} would have neither pixels nor a kept format; {advice}",
            base.url()
        )))
    }

    /// Reads and decodes all that stays.
    pub fn verify(&self, base: &Base, observer: &dyn Observer) -> Result<(), Failure> {
        let found = verify::snapshot(base, &self.after, Scope::Recorded, observer)?;
        let Some(why) = found.damaged.first().or(found.newer.first()) else {
            return Ok(());
        };
        Err(Failure::bad_data(format!(
            "nothing was deleted, because what would stay of {} is not intact: {why}. `imgcalc data columns` makes and repairs \
             columns from the pixels",
            self.after.name
        )))
    }

    /// What would be deleted. Objects that another dataset needs stay.
    pub fn freed<'c>(&self, contents: &'c Contents) -> Result<Sorted<'c>, Failure> {
        if let Some(why) = contents.damaged.values().next() {
            return Err(Failure::bad_data(format!(
                "nothing was deleted, because another dataset may need it: {why}"
            )));
        }
        let others = contents
            .catalogue
            .datasets
            .iter()
            .filter(|other| other.name != self.after.name);
        Ok(self.unneeded(contents, others.chain([&self.after])))
    }

    /// The names of the other datasets that have one of its parts.
    pub fn sharing<'c>(&self, contents: &'c Contents) -> Vec<&'c str> {
        let others = contents
            .catalogue
            .datasets
            .iter()
            .filter(|other| other.name != self.after.name);
        let shares = |other: &&Snapshot| {
            other
                .record
                .parts
                .iter()
                .any(|part| self.after.record.part(&part.digest).is_some())
        };
        others.filter(shares).map(|other| other.name.as_str()).collect()
    }

    /// Must follow [`Shrink::verify`]. Returns the new version. After an interruption, the same steps delete the rest.
    pub fn apply(&self, base: &Base, freed: &Sorted) -> Result<u32, Failure> {
        let formats: Vec<Format> = self.after.record.formats.iter().copied().collect();
        let change = Change {
            record: self.after.record.clone(),
            parts: &self.after.manifests(base)?,
            formats: &formats,
            wrote: Wrote::Columns,
        };
        let Some(next) = self.before.commit(base, change)? else {
            return Err(Failure::application(format!(
                "nothing was deleted, because {} was changed while it was being verified; run the same command again",
                self.after.name
            )));
        };
        delete(base, freed, |now| {
            self.unneeded(now, now.catalogue.datasets.iter())
        })?;
        Ok(next.version)
    }

    /// The objects of this plan that none of these datasets needs.
    fn unneeded<'c, 'd>(
        &self,
        contents: &'c Contents,
        datasets: impl Iterator<Item = &'d Snapshot>,
    ) -> Sorted<'c> {
        let own = &self.after.record;
        let pixels_of = |digest| {
            contents
                .datasets
                .get(digest)
                .into_iter()
                .flat_map(|part| &part.pixels)
        };
        let dropped = own.parts.iter().filter(|_| self.only.is_none());
        let mut pixels: HashSet<&String> = dropped
            .flat_map(|part| pixels_of(&part.digest))
            .map(|object| &object.key)
            .collect();
        let mut kept = BTreeSet::new();
        for Record { parts, formats, .. } in datasets.map(|dataset| &dataset.record) {
            for part in parts {
                kept.extend(formats.iter().map(|format| (part.digest, *format)));
                for object in pixels_of(&part.digest).filter(|_| part.has_pixels) {
                    pixels.remove(&object.key);
                }
            }
        }
        let mut freed = Sorted::new();
        for object in contents.unlinked().filter(|_| contents.damaged.is_empty()) {
            let name = || self.after.name.clone();
            let what = match Key::of(&object.key) {
                Key::Content if pixels.contains(&object.key) => What::Dataset { name: name() },
                Key::Columns(digest, stored)
                    if own.part(&digest).is_some()
                        && !kept.contains(&(digest, stored))
                        && self.only.as_ref().is_none_or(|only| only.contains(&stored)) =>
                {
                    What::Columns {
                        dataset: name(),
                        stored,
                    }
                }
                _ => continue,
            };
            freed.entry(what).or_default().push(object);
        }
        freed
    }
}
