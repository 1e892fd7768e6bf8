//! The first two steps: they take the table over, and cut the source into sections.
//!
//! The hash of a name decides whether a section ends after it. Adding or deleting a file therefore changes only its own section.

use super::catalog::{LeftOut, PassedOver, Section, item_of};
use super::history::History;
use super::run::{CURRENT, LATEST, Run};
use super::source::{Listed, NameRange, Source, Unordered};
use super::stored::StoredList;
use super::{released, siblings};
use crate::pass;
use imgcalc_codec::sealed::checksum;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::{Portion, PredictionOutcome};
use imgcalc_store::observer::{Observer, Step};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, HashMap};
use std::os::unix::fs::MetadataExt;
use std::time::UNIX_EPOCH;

/// The mean number of loose files in a section, and the most. Tests reach many sections with few files.
const SECTION_FILES: u64 = if cfg!(test) { 4 } else { 16_384 };
const SECTION_FILES_MAX: usize = 4 * SECTION_FILES as usize;
/// A shard of this size always ends its section. Smaller ones share one.
const SHARD_BYTES: u64 = 2 << 20;
/// The first step lists about this many files itself, and leaves the others to several workers.
const FIRST_FILES: u64 = 8 * SECTION_FILES;

/// The record of the first step.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Opened {
    pub(super) history: History,
    pub(super) is_file: bool,
    /// The bytes that were taken over from a table beside this one.
    pub(super) adopted_bytes: u64,
    pub(super) start: RangeListing,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RangeListing {
    pub(super) sections: Vec<Section>,
    pub(super) passed_over: PassedOver,
    pub(super) left_out: LeftOut,
    /// The positions of the selection's paths that lead to a file.
    pub(super) found_paths: BTreeSet<usize>,
    /// The positions of the patterns of `--exclude` that match a file, or may match a member of an archive.
    pub(super) used_patterns: BTreeSet<usize>,
    /// The ranges that were left to others.
    pub(super) rest: Vec<NameRange>,
    /// Whether the store cannot be listed by ranges.
    pub(super) is_unordered: bool,
}

fn ends_section(entry: &Listed) -> bool {
    let hash = checksum(entry.key().as_bytes());
    hash.is_multiple_of(SECTION_FILES)
        || matches!(entry, Listed::Shard(shard) if hash % SHARD_BYTES < shard.bytes)
}

/// Uncompressed tiles from an archive may all have one length and time, so renumbering them would go unnoticed. Other files do without
/// their inodes, which some network file systems change.
fn add_inodes(entries: &mut [Listed], source: &Source) {
    let mut counts = HashMap::<_, u32>::new();
    for item in entries.iter().filter_map(item_of) {
        *counts.entry((item.bytes, item.changed)).or_default() += 1;
    }
    // A large shard has no neighbour in its section. A time of whole seconds shows that it may share that with others.
    let is_alone = counts.len() == 1;
    for entry in entries {
        if let Listed::Image(item) | Listed::Shard(item) = entry
            && (counts[&(item.bytes, item.changed)] > 1 || is_alone && item.changed % 1_000_000_000 == 0)
        {
            item.inode = source.root.entry(item).blob.metadata().map(|metadata| {
                // The number of a deleted file is soon used again.
                let created = metadata
                    .created()
                    .ok()
                    .and_then(|time| time.duration_since(UNIX_EPOCH).ok());
                metadata.ino().rotate_left(32) ^ created.map_or(0, |time| time.as_nanos() as u64)
            });
        }
    }
}

impl Run {
    pub(super) fn begin(&self, observer: &dyn Observer) -> anyhow::Result<PredictionOutcome> {
        let opened = self.agree_on("opened", || {
            let request = &self.request;
            let source = self.source()?;
            request.check(&self.base)?;
            self.place.check(&self.base)?;
            self.base.put(CURRENT, pass::seal(&self.number()))?;
            self.base.put(LATEST, pass::seal(&self.job))?;
            let start = self.list_range(&source, &NameRange::default(), FIRST_FILES, observer)?;
            let mut adopted_bytes = 0;
            let mut history = History::load(&self.base)?;
            if history.is_none() {
                adopted_bytes = siblings::adopt(&self.base, request)?;
                history = History::load(&self.base)?;
            }
            if history.is_none() {
                history = released::migrate(&self.base, request, &self.place, &self.files(&[])?)?;
            }
            let mut history = history.unwrap_or_else(|| History::new(request.identity, &request.source));
            request.check_identity(history.identity)?;
            history.source = request.source.clone();
            if let Some(white) = request.package.fit.white().or(request.white) {
                history.white = Some(white);
                history.is_white_fixed = true;
            }
            Ok(Opened {
                history,
                is_file: source.is_file,
                adopted_bytes,
                start,
            })
        })?;
        Ok(PredictionOutcome::Divided {
            ranges: opened.start.rest.len() as u32,
        })
    }

    pub(super) fn list(
        &self,
        portion: Portion,
        observer: &dyn Observer,
    ) -> anyhow::Result<PredictionOutcome> {
        let ranges = &self.record::<Opened>("opened")?.start.rest;
        let source = self.source()?;
        let witnesses = &self.record::<Opened>("opened")?.start.sections;
        // On a machine without the disk, the range would look empty.
        self.files(&Vec::from_iter(
            witnesses
                .iter()
                .filter_map(|section| section.witness.clone())
                .take(8),
        ))?
        .check_sight()?;
        for range in portion.run_of(ranges.len()) {
            self.store_once(&format!("listed-{range}"), || {
                self.list_range(&source, &ranges[range], u64::MAX, observer)
            })?;
        }
        Ok(PredictionOutcome::Done)
    }

    /// The listings of all ranges together.
    pub(super) fn whole_listing(&self, opened: &Opened) -> anyhow::Result<RangeListing> {
        let mut whole = opened.start.clone();
        for range in 0..whole.rest.len() {
            let listing: RangeListing = pass::read(&self.base, &self.key(&format!("listed-{range}")))?;
            whole.sections.extend(listing.sections);
            whole
                .passed_over
                .add(listing.passed_over.0, listing.passed_over.1.as_ref());
            whole.left_out.add(&listing.left_out);
            whole.found_paths.extend(listing.found_paths);
            whole.used_patterns.extend(listing.used_patterns);
            whole.is_unordered |= listing.is_unordered;
        }
        if whole.is_unordered {
            return self.list_range(&self.source()?.unordered(), &NameRange::default(), u64::MAX, &());
        }
        Ok(whole)
    }

    /// Stops at the end of the first section after `files_max` files.
    fn list_range(
        &self,
        source: &Source,
        range: &NameRange,
        files_max: u64,
        observer: &dyn Observer,
    ) -> anyhow::Result<RangeListing> {
        // A row group of columns holds images from all over the source, so each section would have to read the rows of all.
        let may_cut = self.request.columns.is_none();
        let mut listing = RangeListing::default();
        let mut entries: Vec<Listed> = Vec::new();
        let mut files = 0;
        let mut stopped_after = None;
        let mut progress = Step::start(observer, "listing the source", 0, 0);
        let listed = source.list(range, &mut |entry| {
            listing.found_paths.extend(self.selection.paths_to(&entry.key()));
            listing
                .used_patterns
                .extend(self.selection.patterns_for(&entry.key()));
            if let Listed::Shard(_) = entry {
                let key = entry.key();
                listing.used_patterns.extend(0..self.selection.patterns().len());
                listing
                    .found_paths
                    .extend(self.selection.paths_in(if source.is_file { "" } else { &key }));
            }
            let without_row = match &entry {
                Listed::Other(_) => Some(&mut listing.passed_over),
                Listed::Bin(_) => Some(&mut listing.left_out.bins),
                Listed::Image(_) | Listed::Shard(_) | Listed::Unusable(_) => {
                    (!self.selection.takes(&entry, source)).then_some(&mut listing.left_out.not_chosen)
                }
            };
            if let Some(count) = without_row {
                count.add(1, Some(&entry.key().into_owned()));
                progress.check()?;
                return Ok(true);
            }
            if let Some(last) = entries.last()
                && may_cut
                && (ends_section(last) || entries.len() >= SECTION_FILES_MAX)
                && last.key() != entry.key()
                && !(matches!(last, Listed::Shard(_)) && entry.key().starts_with(&*last.key()))
            {
                listing
                    .sections
                    .extend(self.section(std::mem::take(&mut entries), source)?);
                progress.reach(files, files);
                progress.check()?;
            }
            files += 1;
            if may_cut && files > files_max && ends_section(&entry) {
                stopped_after = Some(entry.key().into_owned());
            }
            entries.push(entry);
            Ok(stopped_after.is_none())
        });
        if let Err(error) = listed {
            error.downcast::<Unordered>()?;
            return Ok(RangeListing {
                is_unordered: true,
                ..RangeListing::default()
            });
        }
        listing.sections.extend(self.section(entries, source)?);
        if let Some(name) = stopped_after {
            listing.rest = source.divide(&name)?;
        }
        Ok(listing)
    }

    /// `None` without entries.
    fn section(&self, mut entries: Vec<Listed>, source: &Source) -> anyhow::Result<Option<Section>> {
        if !self.request.is_unlisted {
            add_inodes(&mut entries, source);
        }
        // The images of a single archive are named without it.
        let start = |entry: &Listed| {
            if source.is_file {
                String::new()
            } else {
                entry.key().into_owned()
            }
        };
        let end = |entry: &Listed| {
            let has_members = source.is_file || matches!(entry, Listed::Shard(_));
            let mut name = start(entry);
            name.extend(has_members.then_some(char::MAX));
            name
        };
        let Some((first, last)) = entries.first().map(start).zip(entries.iter().map(end).max()) else {
            return Ok(None);
        };
        let mut digest = Digest::of_value(&(&self.request.source, &entries));
        // The entries do not show which members of a shard are chosen.
        if let Some(selection) = self.request.selection_digest()
            && entries.iter().any(|entry| matches!(entry, Listed::Shard(_)))
        {
            digest = Digest::of_value(&(digest, selection));
        }
        Ok(Some(Section {
            first,
            last,
            digest,
            witness: entries.iter().find_map(item_of).cloned(),
            entries: StoredList::new(&self.base, &self.folder(), entries)?,
            files: Vec::new(),
            status: None,
        }))
    }
}
