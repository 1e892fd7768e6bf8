//! Takes or leaves out each candidate, and keeps track of the result.

use super::cursor::PlanCursor;
use super::plan::Plan;
use super::record::{LeftOut, Record, Records};
use crate::dataset::CONTENT;
use crate::files::image_file;
use crate::sources::loaded::Remarks;
use crate::sources::note::note;
use crate::sources::options::Options;
use crate::sources::source::{Part, Shape, Source};
use crate::{Base, Observer, files};
use anyhow::{bail, ensure};
use imgcalc_shared::dataset::{Manifest, Note, ObjectRef, Skipped, Splits, seal_image_names};
use imgcalc_shared::detection::Instance;
use imgcalc_shared::digest::Digest;
use rayon::ThreadPool;
use rayon::prelude::*;
use std::collections::BTreeSet;
use std::ops::Range;

/// Maximum number of left-out images that the manifest lists.
const SKIPPED_NAMED_MAX: usize = 100;
/// Maximum number of images listed with the same reason, so that rare reasons also appear.
const SAME_REASON_NAMED_MAX: usize = 20;
/// Maximum total size of the JPEG files that are kept, in bytes.
const JPEG_BYTES_MAX: usize = 256 << 20;

/// Takes or leaves out each candidate, whether it is decoded now or was decoded by an earlier run.
pub(super) struct Taker<'a> {
    pub(super) source: &'a Source,
    plan: &'a Plan,
    /// Whether an unusable image fails the import.
    refuse: bool,
    pub(super) cursor: PlanCursor<'a>,
    pub(super) row_group: usize,
    pub(super) labels: Vec<u16>,
    /// The candidate behind each image.
    origins: Vec<(Part, u32)>,
    pub(super) source_bytes: u64,
    skipped: Vec<Skipped>,
    skipped_count: u64,
    notes: Vec<Note>,
    /// Candidates left out since the previous row group.
    pub(super) left_out: Vec<LeftOut>,
    pub(super) remarks: Remarks,
}

impl<'a> Taker<'a> {
    /// Starts before the first candidate, and notes the images that the source has already left out.
    pub(super) fn new(
        source: &'a Source,
        plan: &'a Plan,
        row_group: usize,
        options: &Options,
    ) -> anyhow::Result<Taker<'a>> {
        let mut taker = Taker {
            source,
            plan,
            refuse: options.refuse_bad,
            cursor: PlanCursor::new(source, plan),
            row_group,
            labels: Vec::new(),
            origins: Vec::new(),
            source_bytes: 0,
            skipped: Vec::new(),
            skipped_count: 0,
            notes: [
                &source.findings.warnings.0[..],
                &plan.warnings,
                &source.findings.notes.0,
                &plan.notes,
            ]
            .concat(),
            left_out: Vec::new(),
            remarks: Remarks::new(),
        };
        for skipped in &source.skipped {
            taker.note(skipped.clone())?;
        }
        Ok(taker)
    }

    /// Applies the records of an earlier run up to the first invalid one. Returns the row groups that need not
    /// be made again.
    pub(super) fn resume(&mut self, base: &Base, records: &Records) -> anyhow::Result<Vec<ObjectRef>> {
        let mut groups = Vec::new();
        while let Some(record) = records.get(base, groups.len() as u32)? {
            if let Err(why) = self.fits(&record) {
                records.distrust(base, groups.len() as u32, &why);
                break;
            }
            let end = self.labels.len() + self.row_group;
            let mut left_out = record.left_out.into_iter().peekable();
            while let Some((part, index)) = self
                .cursor
                .next()
                .filter(|_| record.last || self.labels.len() < end)
            {
                match left_out.next_if(|left| left.is(part, index)) {
                    Some(left) => self.leave_out(left.reason)?,
                    None => self.take(),
                }
            }
            self.left_out.clear();
            self.remark(record.remarks);
            groups.push(record.object);
        }
        Ok(groups)
    }

    /// Checks whether a record fits the next candidates. Changes nothing.
    fn fits(&self, record: &Record) -> Result<(), String> {
        let mut cursor = self.cursor.clone();
        let mut left_out = record.left_out.iter().peekable();
        let mut images = 0;
        while let Some((part, index)) = cursor.next().filter(|_| record.last || images < self.row_group) {
            let good = left_out.next_if(|left| left.is(part, index)).is_none();
            images += usize::from(good);
            cursor.pass(good);
        }
        if images == 0 || images > self.row_group || (!record.last && images < self.row_group) {
            return Err(format!("it cannot hold {images} images"));
        }
        match left_out.next() {
            None => Ok(()),
            Some(left) => Err(format!(
                "it leaves out image {} of the source, which does not belong to its row group",
                left.index
            )),
        }
    }

    /// Uses the next candidate as the next image.
    pub(super) fn take(&mut self) {
        if let Some((part, index)) = self.cursor.next() {
            let candidate = self.source.candidate(part, index);
            self.labels.push(candidate.label);
            self.origins.push((part, index));
            self.source_bytes += candidate.bytes;
            self.cursor.pass(true);
        }
    }

    /// Adds the remarks on a row group.
    pub(super) fn remark(&mut self, remarks: Remarks) {
        for (remark, names) in remarks {
            self.remarks.entry(remark).or_default().extend(names);
        }
    }

    /// Leaves out the next candidate. Fails if unusable images are refused.
    pub(super) fn leave_out(&mut self, reason: String) -> anyhow::Result<()> {
        if let Some((part, index)) = self.cursor.next() {
            self.left_out.push(LeftOut {
                part,
                index,
                reason: reason.clone(),
            });
            self.cursor.pass(false);
            self.note(Skipped {
                name: self.source.candidate(part, index).name.clone(),
                reason,
            })?;
        }
        Ok(())
    }

    fn note(&mut self, skipped: Skipped) -> anyhow::Result<()> {
        if self.refuse {
            bail!("{}; to leave such files out, use --on-bad skip", named(&skipped));
        }
        self.skipped_count += 1;
        let same = self.skipped.iter().filter(|other| other.reason == skipped.reason);
        if self.skipped.len() < SKIPPED_NAMED_MAX && same.count() < SAME_REASON_NAMED_MAX {
            self.skipped.push(skipped);
        }
        Ok(())
    }

    /// Builds the manifest, and writes the labels, the annotations and the kept JPEG files.
    pub(super) fn finish(
        mut self,
        base: &Base,
        groups: Vec<ObjectRef>,
        shape: Shape,
        options: &Options,
        readers: &ThreadPool,
        observer: &dyn Observer,
    ) -> anyhow::Result<Manifest> {
        if self.labels.is_empty() {
            let first = self
                .skipped
                .first()
                .map_or(String::new(), |skipped| format!(": {}", named(skipped)));
            bail!(
                "there is no usable image ({} left out){first}",
                self.skipped_count
            );
        }
        let splits = self.cursor.splits();
        let Shape { size, fit, channels } = shape;
        let name = |&(part, index): &(Part, u32)| &*self.source.candidate(part, index).name;
        let mut cropped = Vec::new();
        let of_image = |origin: &(Part, u32)| {
            let (instances, lost) = self.source.pixels.instances(origin.0, origin.1, size, fit)?;
            cropped.extend(std::iter::repeat_n(name(origin), lost));
            Some(instances)
        };
        let mut instances: Option<Vec<Vec<Instance>>> = self.origins.iter().map(of_image).collect();
        self.notes
            .extend(note("boxes left out, because they are cropped away", cropped));
        let names = seal_image_names(&Vec::from_iter(self.origins.iter().map(name)));
        let classes = self.keep_used_classes(instances.as_deref_mut());
        if classes.is_empty() {
            let error = anyhow::anyhow!("no usable image has a box, so a net cannot learn anything");
            return Err(self.source.findings.explain(error));
        }
        if let Some(instances) = &instances {
            check_boxes(instances, splits)?;
        }
        let shown = |images: Range<usize>| match &instances {
            Some(instances) => instances[images].iter().flatten().map(|one| one.class).collect(),
            None => self.labels[images].iter().copied().collect(),
        };
        let missing = missing_classes(&classes, shown, splits);
        self.notes.extend(missing);
        let remarks = std::mem::take(&mut self.remarks).into_iter();
        self.notes
            .extend(remarks.filter_map(|(remark, names)| note(remark.what(), names)));
        let jpeg_files = self.keep_jpegs(base, splits.train..splits.train + splits.validation, readers)?;
        let originals = if options.originals {
            super::originals::store(base, self.source, &self.origins, readers, observer)?
        } else {
            Vec::new()
        };
        let source_size = super::survey::typical_size(self.source);
        self.source.check_store()?;
        let labels: Vec<u8> = self.labels.iter().flat_map(|label| label.to_le_bytes()).collect();
        let mut manifest = Manifest {
            name: options.name.clone(),
            digest: Digest::of(b""),
            classes,
            size,
            fit,
            channels,
            splits,
            row_group: self.row_group as u32,
            images: groups,
            labels: base.put_content(CONTENT, labels)?,
            annotations: instances
                .map(|images| crate::dataset::objects::store_instances(base, &images))
                .transpose()?,
            jpeg_files,
            originals,
            names: Some(base.put_content(CONTENT, names)?),
            groups: self.store_groups(base)?,
            source_size,
            skipped: self.skipped,
            skipped_count: self.skipped_count,
            notes: self.notes,
            source_bytes: self.source_bytes,
        };
        manifest.digest = manifest.computed_digest();
        Ok(manifest)
    }

    /// `None` without named groups and near-duplicates. An image without a group gets one of its own.
    fn store_groups(&self, base: &Base) -> anyhow::Result<Option<ObjectRef>> {
        if !self.plan.has_groups {
            return Ok(None);
        }
        let numbered = self.origins.iter().zip(self.source.groups.len() as u32..);
        let mut groups: Vec<u32> = numbered
            .map(|(&(part, index), unused)| self.source.candidate(part, index).group.unwrap_or(unused))
            .collect();
        self.plan.near_duplicates.merge_into(&self.origins, &mut groups);
        for (id, group) in self.origins.iter().zip(&mut groups) {
            if self.plan.divided.contains(id) {
                *group = imgcalc_shared::dataset::DIVIDED_GROUP;
            }
        }
        let bytes: Vec<u8> = groups.into_iter().flat_map(u32::to_le_bytes).collect();
        Ok(Some(base.put_content(CONTENT, bytes)?))
    }

    /// Removes the classes that have no images, because their outputs would never be trained, unless that would change stated
    /// numbers. Returns the rest.
    fn keep_used_classes(&mut self, instances: Option<&mut [Vec<Instance>]>) -> Vec<String> {
        let used = match &instances {
            Some(images) => BTreeSet::from_iter(images.iter().flatten().map(|one| one.class)),
            None => BTreeSet::from_iter(self.labels.iter().copied()),
        };
        if self.source.are_numbered && (used.len() > 1 || instances.is_some()) {
            return self.source.classes.clone();
        }
        let used = Vec::from_iter(used);
        let of_instances = instances
            .into_iter()
            .flatten()
            .flatten()
            .map(|one| &mut one.class);
        for label in self.labels.iter_mut().chain(of_instances) {
            *label = used.partition_point(|other| *other < *label) as u16;
        }
        let classes = self.source.classes.iter().cloned().zip(0u16..);
        let (kept, unused): (Vec<_>, Vec<_>) =
            classes.partition(|(_, label)| used.binary_search(label).is_ok());
        self.notes.extend(note(
            "classes left out, because no imported image has them",
            unused.into_iter().map(|(name, _)| name),
        ));
        kept.into_iter().map(|(name, _)| name).collect()
    }

    /// Keeps the source files of the first validation images, except those that are not JPEG.
    fn keep_jpegs(
        &self,
        base: &Base,
        validation: Range<u32>,
        readers: &ThreadPool,
    ) -> anyhow::Result<Option<ObjectRef>> {
        let validation = validation.start as usize..validation.end as usize;
        let mut room = JPEG_BYTES_MAX;
        let mut kept = Vec::new();
        let jpeg = |&(part, index): &(Part, u32)| image_file::jpeg(self.source.pixels.file(part, index)?);
        let first = &self.origins[validation.clone()][..validation.len().min(files::FILES_MAX)];
        let read =
            |some: &[(Part, u32)]| readers.install(|| some.par_iter().filter_map(jpeg).collect::<Vec<_>>());
        for file in first.chunks(readers.current_num_threads()).flat_map(read) {
            if file.len() > room {
                break;
            }
            room -= file.len();
            kept.push(file);
        }
        if kept.is_empty() {
            return Ok(None);
        }
        Ok(Some(base.put_content(CONTENT, files::write(&kept))?))
    }
}

/// Refuses a split on which a detector could not learn, or on which its precision would mean nothing.
fn check_boxes(instances: &[Vec<Instance>], splits: Splits) -> anyhow::Result<()> {
    let (train, rest) = instances.split_at(splits.train as usize);
    let validation = &rest[..splits.validation as usize];
    for (split, images) in [("training", train), ("validation", validation)] {
        ensure!(
            images.is_empty() || images.iter().flatten().any(|one| !one.crowd),
            "no {split} image has a box that is not a crowd region; add annotated images to that split"
        );
    }
    Ok(())
}

/// Lists the classes that are missing from each non-empty split. `shown` returns the classes in a range of images.
pub(super) fn missing_classes(
    classes: &[String],
    shown: impl Fn(Range<usize>) -> BTreeSet<u16>,
    splits: Splits,
) -> Vec<Note> {
    let ends = [splits.train, splits.train + splits.validation, splits.total()].map(|end| end as usize);
    let [train, validation, test] = [0..ends[0], ends[0]..ends[1], ends[1]..ends[2]];
    let lacking = |what: &str, images: Range<usize>| {
        let found = shown(images.clone());
        let classes = classes.iter().zip(0u16..);
        let missing = classes.filter(|(_, label)| !images.is_empty() && !found.contains(label));
        note(what, missing.map(|(name, _)| name))
    };
    let notes = [
        lacking("classes without training images", train),
        lacking("classes without validation images", validation),
        lacking("classes without test images", test),
    ];
    notes.into_iter().flatten().collect()
}

fn named(skipped: &Skipped) -> String {
    format!("{}: {}", skipped.name, skipped.reason)
}
