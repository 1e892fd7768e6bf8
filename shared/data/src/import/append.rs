//! Adds the new images of a source to a dataset, as one more part.

use super::copies::Id;
use super::known::{self, Known};
use super::plan::Plan;
use super::{Imported, Job, Outcome};
use crate::dataset::commit::{Change, Wrote, until_committed};
use crate::dataset::{self, Snapshot, append, columns};
use crate::loader::LANES_MAX;
use crate::sources::note::note;
use anyhow::ensure;
use imgcalc_shared::dataset::{Manifest, Note};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::Failure;
use std::collections::{BTreeMap, BTreeSet};

/// For each part, its manifest and what it has of the source, or the damage that hides this.
type Compared = BTreeMap<Digest, (Manifest, Result<Known, Failure>)>;

pub(super) fn run(job: &Job<'_>, first: &Manifest) -> anyhow::Result<Outcome> {
    let Job { base, source, .. } = *job;
    if first.annotations.is_none() {
        append::labels_of(first, &source.classes)?;
    }
    let mut compared = Compared::new();
    // A further try compares only the parts that others have added, and resumes the row groups unless those overlap with the source.
    until_committed(|| {
        let dataset = Snapshot::of(base, first)?.whole()?;
        ensure!(
            dataset.name == first.name,
            "another dataset has been given the name {} in the meantime, so nothing was appended; the former one is now {}",
            first.name,
            dataset.name
        );
        compare(job, &dataset, &mut compared)?;
        let same: BTreeSet<Id> = known_in(&compared)
            .flat_map(|known| known.same.iter().copied())
            .collect();
        let plan = Plan::without(source, job.options, Some((job.readers, job.observer)), &same)?;
        let warnings = warnings(job, first, &compared, &same);
        let mut latest_first = dataset
            .record
            .parts
            .iter()
            .rev()
            .map(|part| &compared[&part.digest]);
        let holder = latest_first.find(|(_, known)| known.as_ref().is_ok_and(|known| !known.same.is_empty()));
        let outcome = match holder {
            Some((part, _)) if !has_usable_image(job, &plan)? => {
                Some(unchanged(job, &plan, part, dataset.version)?)
            }
            _ => add(job, &plan, first, &dataset, &compared)?,
        };
        Ok(outcome.map(|mut outcome| {
            outcome.imported.warnings.extend(warnings);
            outcome
        }))
    })
}

fn compare(job: &Job<'_>, dataset: &Snapshot, compared: &mut Compared) -> Result<(), Failure> {
    compared.retain(|digest, _| dataset.record.part(digest).is_some());
    for part in &dataset.record.parts {
        if compared.contains_key(&part.digest) {
            continue;
        }
        let manifest = dataset.manifest(job.base, part)?;
        match known::find(job, dataset, &manifest) {
            Err(failure) if !dataset::is_damage(&failure) => return Err(failure),
            known => compared.insert(part.digest, (manifest, known)),
        };
    }
    Ok(())
}

fn known_in(compared: &Compared) -> impl Iterator<Item = &Known> {
    compared.values().filter_map(|(_, known)| known.as_ref().ok())
}

/// A folder with a damaged file is never wholly known.
fn has_usable_image(job: &Job<'_>, plan: &Plan) -> Result<bool, Failure> {
    let has_one = plan
        .ids()
        .any(|(part, index)| job.source.pixels.load(part, index, job.shape).is_ok());
    job.source.check_store().map(|()| has_one)
}

/// The answer if nothing is new. `part` is the latest one with images of the source.
fn unchanged(job: &Job<'_>, plan: &Plan, part: &Manifest, version: u32) -> Result<Outcome, Failure> {
    let unusable = plan
        .ids()
        .map(|(part, index)| &job.source.candidate(part, index).name);
    let unusable = unusable.chain(job.source.skipped.iter().map(|skipped| &skipped.name));
    let imported = Imported {
        manifest: part.clone(),
        warnings: note("files that cannot be used", unusable).into_iter().collect(),
        examples: Vec::new(),
        decoded: 0,
        resumed: 0,
        columns: columns::sizes_of(job.base, part, &job.options.columns)?,
    };
    Ok(Outcome {
        imported,
        version,
        added: 0,
        replaced: None,
    })
}

fn add(
    job: &Job<'_>,
    plan: &Plan,
    first: &Manifest,
    dataset: &Snapshot,
    compared: &Compared,
) -> anyhow::Result<Option<Outcome>> {
    let mut written = job.write(plan)?;
    let manifest = &mut written.manifest;
    append::labels_in(first, manifest)?;
    // If the source is that of a damaged part, writing it has repaired the part.
    for (part, known) in compared
        .values()
        .filter(|(part, _)| part.digest != manifest.digest)
    {
        if let Err(failure) = known {
            anyhow::bail!(
                "nothing was appended, because the images cannot be compared with those of {}: {}",
                part.name,
                failure.message
            );
        }
    }
    let is_new = dataset.record.part(&manifest.digest).is_none();
    let added = if is_new { manifest.splits.total() } else { 0 };
    let mut record = dataset.record.clone();
    let part = record.add(manifest.digest);
    part.has_pixels = true;
    manifest.name = part.name.clone();
    let formats: Vec<Format> = record
        .formats
        .iter()
        .chain(&job.options.columns)
        .copied()
        .collect();
    let columns = columns::make_whole(job.base, manifest, &formats, job.observer)?;
    let change = Change {
        record,
        parts: std::slice::from_ref(manifest),
        formats: &formats,
        wrote: Wrote::Pixels,
    };
    let Some(next) = dataset.commit(job.base, change)? else {
        return Ok(None);
    };
    Ok(Some(Outcome {
        imported: job.finish(plan, written, columns)?,
        version: next.version,
        added,
        replaced: None,
    }))
}

fn warnings(job: &Job<'_>, first: &Manifest, compared: &Compared, same: &BTreeSet<Id>) -> Vec<Note> {
    let name = |&(part, index): &Id| &job.source.candidate(part, index).name;
    let relabelled = known_in(compared)
        .flat_map(|known| &known.relabelled)
        .filter(|id| !same.contains(id));
    let parts = compared
        .values()
        .map(|(part, _)| &part.classes)
        .chain([&job.source.classes]);
    let narrow: BTreeSet<&Vec<String>> = parts
        .filter(|classes| 2 * classes.len() <= first.classes.len())
        .collect();
    let notes = [
        note(
            "images that the dataset has already, which are not added again",
            same.iter().map(name),
        ),
        note(
            "images that the dataset has in another class, and now has in both",
            relabelled.map(name),
        ),
        note(
            &format!(
                "a loader mixes only {LANES_MAX} parts with different classes at a time; append all classes together"
            ),
            (narrow.len() > LANES_MAX).then(|| format!("there are {}", narrow.len())),
        ),
    ];
    notes.into_iter().flatten().collect()
}
