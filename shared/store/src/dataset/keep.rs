//! Stores all parts of a dataset in formats that then stay: in its own base, or in a copy.

use super::catalogue::former_name;
use super::commit::{Change, Replaced, Wrote, until_committed};
use super::record::Part;
use super::{Snapshot, columns, name_now};
use crate::{Base, Observer};
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::Failure;
use std::collections::BTreeSet;

/// The state of a copy after an update.
#[derive(Clone, Debug)]
pub struct Copied {
    pub dataset: Snapshot,
    pub replaced: Option<Replaced>,
    /// The names of the parts that only the copy has. They stay in it.
    pub own: Vec<String>,
    /// Parts that the original has lost by name, and so the copy too. Their objects stay under these names.
    pub taken_out: Vec<String>,
}

/// Makes the missing columns of the dataset that begins with `first`, and records the formats as kept. The columns of the parts in
/// `made` have just been written, and are not read again.
pub fn keep_formats(
    base: &Base,
    first: &Manifest,
    formats: &[Format],
    mut made: BTreeSet<Digest>,
    observer: &dyn Observer,
) -> Result<Snapshot, Failure> {
    until_committed(|| {
        let dataset = Snapshot::of(base, first)?;
        let parts = dataset.manifests(base)?;
        for part in &parts {
            if made.insert(part.digest) {
                make(base, &dataset, part, formats, observer)?;
            }
        }
        let mut record = dataset.record.clone();
        if dataset.part_of.is_none() {
            record.formats.extend(formats);
        }
        let change = Change {
            record,
            parts: &parts,
            formats,
            wrote: Wrote::Columns,
        };
        dataset.commit(base, change)
    })
}

/// Makes or updates a copy without pixels. `original` must be stored in `formats`. The copy keeps its other formats too.
pub fn copy(
    from: &Base,
    to: &Base,
    original: &Snapshot,
    formats: &[Format],
    observer: &dyn Observer,
) -> Result<Copied, Failure> {
    to.check_conditions()?;
    let name = &original.record.parts[0].name;
    let before = name_now(to, name)?;
    let is_own = |part: &Part| original.record.part(&part.digest).is_none();
    let is_removed = |part: &Part| {
        is_own(part)
            && original
                .record
                .removed
                .iter()
                .any(|one| one.digest == part.digest)
    };
    until_committed(|| {
        let target = Snapshot::at(to, name, original.digest())?;
        let mut record = target.record.clone();
        record.remove(is_removed);
        for part in &original.record.parts {
            // A part has the same name in both bases, unless the copy has given that name to another.
            let is_new = |other: &Part| other.name != part.name && other.digest != part.digest;
            let is_free = record.parts.iter().chain(&record.removed).all(is_new);
            let added = record.add(part.digest);
            if is_free {
                added.name = part.name.clone();
            }
        }
        record.formats.extend(formats);
        let all: Vec<Format> = record.formats.iter().copied().collect();
        let mut parts = Vec::new();
        for part in &record.parts {
            let manifest = target.manifest(if is_own(part) { to } else { from }, part)?;
            if is_own(part) {
                make(to, &target, &manifest, &all, observer)?;
            } else {
                let there = columns::whole_formats(to, &manifest)?;
                let mut others = all.clone();
                others.retain(|format| !formats.contains(format) && !there.contains(format));
                make(from, original, &manifest, &others, observer)?;
                columns::copy_objects(from, to, &manifest, &[formats, &others].concat(), observer)?;
            }
            parts.push(manifest);
        }
        let own = record
            .parts
            .iter()
            .filter(|part| is_own(part))
            .map(|part| part.name.clone())
            .collect();
        let removed = &record.removed[target.record.removed.len()..];
        let taken_out = removed
            .iter()
            .map(|part| former_name(&part.name, &part.digest))
            .collect();
        let change = Change {
            record,
            parts: &parts,
            formats: &all,
            wrote: Wrote::Copy,
        };
        let published = if original.name == *name {
            target.publish(to, change, before.as_ref())?
        } else {
            // A dataset that has lost its name does not take it in the copy either.
            super::record::write_guard(to)?;
            let committed = target.commit(to, change)?;
            committed
                .map(|_| Snapshot::of(to, &parts[0]))
                .transpose()?
                .map(|dataset| (dataset, None))
        };
        Ok(published.map(|(dataset, replaced)| Copied {
            dataset,
            replaced,
            own,
            taken_out,
        }))
    })
}

fn make(
    base: &Base,
    dataset: &Snapshot,
    part: &Manifest,
    formats: &[Format],
    observer: &dyn Observer,
) -> Result<(), Failure> {
    let has_pixels = dataset
        .record
        .part(&part.digest)
        .is_some_and(|part| part.has_pixels);
    match columns::make_whole(base, part, formats, observer) {
        Err(failure) if !has_pixels && super::is_damage(&failure) => Err(Failure::bad_data(format!(
            "{} in {} has no pixels from which to make or repair the columns {}; its kept formats are {}. Copy the columns from a \
             base that has the pixels, or import the source again",
            part.name,
            base.url(),
            columns::listed(formats),
            columns::listed(&dataset.record.formats)
        ))),
        made => made.map(drop),
    }
}
