//! Joins the entries of one section with their stored rows.

use super::catalog::{Changes, RowCounts, Snapshot, item_of};
use super::round::Wanted;
use super::row::{Row, RowKind};
use super::rules::Rules;
use super::shard::ShardEnd;
use super::source::Listed;
use super::stamper::Stamper;
use super::{Correction, Run, row_file};
use crate::pass::listing::{Item, Origin};
use anyhow::Context;
use imgcalc_shared::dataset::Skipped;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::io::{Read, Seek, SeekFrom, Write};
use tempfile::SpooledTempFile;

/// Answers beyond this many bytes wait in a temporary file, so that memory does not depend on their size.
const MEMORY_BYTES: usize = 32 << 20;
const SPOOL_FAILED: &str = "a temporary file for the rows cannot be written; TMPDIR chooses its folder";

/// The best stored row of a file that has not changed.
struct Slot {
    /// Without its payload, if it is an answer.
    row: Row,
    /// Where that payload starts in the spool, and the lengths of its two parts.
    spooled: (u64, usize, usize),
    /// The position of its file or shard among the entries.
    entry: usize,
    counts: bool,
    is_new: bool,
    /// Why the row of an earlier run no longer counts.
    correction: Option<Correction>,
}

pub(super) struct SectionRows<'a> {
    run: &'a Run,
    snapshot: &'a Snapshot,
    section: usize,
    stamper: Stamper,
    entries: Vec<Listed>,
    /// The positions of the images and shards, by their keys.
    positions: HashMap<String, usize>,
    slots: BTreeMap<String, Slot>,
    spool: SpooledTempFile,
    /// The files that hold rows of files which have gone or changed.
    outdated_files: Vec<&'a row_file::RowFile>,
    pub(super) damaged_keys: Vec<&'a str>,
    changes: Changes,
}

impl<'a> SectionRows<'a> {
    pub(super) fn read(
        run: &'a Run,
        snapshot: &'a Snapshot,
        section: usize,
        rules: &Rules,
    ) -> anyhow::Result<SectionRows<'a>> {
        let catalog = &snapshot.catalog;
        let entries = catalog.sections[section].entries.read(&run.base)?;
        let usable = entries
            .iter()
            .enumerate()
            .filter(|(_, entry)| item_of(entry).is_some());
        let mut rows = SectionRows {
            run,
            snapshot,
            section,
            stamper: Stamper::new(&run.request.source),
            positions: usable
                .map(|(position, entry)| (entry.key().into_owned(), position))
                .collect(),
            entries,
            slots: BTreeMap::new(),
            spool: SpooledTempFile::new(MEMORY_BYTES),
            outdated_files: Vec::new(),
            damaged_keys: Vec::new(),
            changes: Changes::default(),
        };
        for file in catalog.files_of(section) {
            let Some(stored) = row_file::read(&run.base, &file.key)? else {
                rows.damaged_keys.push(&file.key);
                continue;
            };
            let mut is_outdated = false;
            for row in stored.into_iter().filter(|row| row.kind != RowKind::Unusable) {
                if let Some(entry) = rows.entry_of(&row) {
                    rows.add(row, entry, rules)?;
                } else if rows.must_keep(&row) {
                    is_outdated = true;
                    rows.changes.has_orphans |= !row.is_gone;
                }
            }
            rows.outdated_files.extend(is_outdated.then_some(file));
        }
        Ok(rows)
    }

    /// The position of the image or shard that a row was made of, if that has not changed.
    fn entry_of(&self, row: &Row) -> Option<usize> {
        let is_unchanged = |item: &Item| self.stamper.fits(row.stamp, item);
        let folders = row.name.match_indices('/').map(|(slash, _)| &row.name[..=slash]);
        let keys = [&*row.name].into_iter().chain(folders);
        let candidates = keys.filter_map(|key| self.positions.get(key).copied());
        candidates
            .chain(self.snapshot.facts.is_file.then_some(0))
            .find(|&position| match &self.entries[position] {
                Listed::Image(item) => item.name == row.name && item.bytes == row.bytes && is_unchanged(item),
                Listed::Shard(shard) => is_unchanged(shard) && self.is_chosen(row),
                Listed::Unusable(_) | Listed::Other(_) | Listed::Bin(_) => false,
            })
    }

    /// For a row of a shard. Its end holds only for the selection with which it was read.
    fn is_chosen(&self, row: &Row) -> bool {
        if row.kind != RowKind::ShardEnd {
            return self.run.selection.has(&row.name);
        }
        let end = serde_json::from_str::<ShardEnd>(&row.payload.json);
        end.ok().and_then(|end| Some(end.selection?.0)) == self.run.request.selection_digest()
    }

    /// For a row without an entry: its content may come back, under any name.
    fn must_keep(&self, row: &Row) -> bool {
        row.kind.is_result() && self.snapshot.catalog.owner_of(&row.name) == self.section
    }

    fn add(&mut self, mut row: Row, entry: usize, rules: &Rules) -> anyhow::Result<()> {
        let verdict = self.run.judge(&row, rules);
        let is_of_this_run = row.run == self.run.number();
        row.is_gone = false;
        row.stamp = item_of(&self.entries[entry]).map_or(0, |item| self.stamper.of(item));
        let mut spooled = (0, 0, 0);
        if row.kind == RowKind::Answer {
            let payload = std::mem::take(&mut row.payload);
            if verdict.is_ok() {
                spooled = (
                    self.spool.stream_position()?,
                    payload.json.len(),
                    payload.values.len(),
                );
                self.spool
                    .write_all(payload.json.as_bytes())
                    .context(SPOOL_FAILED)?;
                self.spool.write_all(&payload.values).context(SPOOL_FAILED)?;
            }
        }
        let name = std::mem::take(&mut row.name);
        let slot = Slot {
            row,
            spooled,
            entry,
            counts: verdict.is_ok(),
            is_new: is_of_this_run || self.snapshot.facts.is_adopted,
            correction: verdict.err().flatten().filter(|_| !is_of_this_run),
        };
        match self.slots.entry(name) {
            Entry::Vacant(vacant) => drop(vacant.insert(slot)),
            Entry::Occupied(mut known) => {
                let known = known.get_mut();
                let correction = known.correction.or(slot.correction);
                if (slot.counts, slot.row.rank()) > (known.counts, known.row.rank()) {
                    *known = slot;
                }
                known.correction = correction;
            }
        }
        Ok(())
    }

    /// What lacks an answer: loose images, known images of shards, and shards that have not been read to their end.
    pub(super) fn open(&self) -> [Vec<Wanted>; 3] {
        let mut of_shards: HashMap<usize, Vec<(&String, &Slot)>> = HashMap::new();
        for (name, slot) in &self.slots {
            if slot.row.kind != RowKind::ShardEnd && matches!(self.entries[slot.entry], Listed::Shard(_)) {
                of_shards.entry(slot.entry).or_default().push((name, slot));
            }
        }
        let [mut loose, mut members, mut shards] = [const { Vec::new() }; 3];
        for (position, entry) in self.entries.iter().enumerate() {
            let valid = self.slots.get(&*entry.key()).filter(|slot| slot.counts);
            match entry {
                Listed::Image(item) if valid.is_none() => loose.push(Wanted::Image(item.clone(), None)),
                Listed::Shard(shard) => {
                    let known = of_shards.remove(&position).unwrap_or_default();
                    // In a store, loose images may be named as if they were in the shard.
                    let key = entry.key();
                    let namesakes = self.entries[position + 1..]
                        .iter()
                        .take_while(|later| later.key().starts_with(&*key));
                    if valid.is_some_and(|end| end.row.bytes <= (known.len() + namesakes.count()) as u64) {
                        members.extend(known.into_iter().filter(|(_, slot)| !slot.counts).map(
                            |(name, slot)| {
                                let item = Item {
                                    inode: None,
                                    name: name.clone(),
                                    bytes: slot.row.bytes,
                                    changed: shard.changed,
                                    origin: Some(Origin::Member(shard.clone()).into()),
                                };
                                Wanted::Image(item, slot.row.offset)
                            },
                        ));
                    } else {
                        let answered = known.into_iter().filter(|(_, slot)| slot.counts);
                        shards.push(Wanted::Shard(
                            shard.clone(),
                            answered.map(|(name, _)| name.clone()).collect(),
                        ));
                    }
                }
                Listed::Image(_) | Listed::Unusable(_) | Listed::Other(_) | Listed::Bin(_) => {}
            }
        }
        [loose, members, shards]
    }

    fn valid(&self) -> impl Iterator<Item = (&String, &Slot)> {
        self.slots.iter().filter(|(_, slot)| slot.counts)
    }

    fn shard_ends(&self) -> anyhow::Result<Vec<ShardEnd>> {
        let ends = self
            .valid()
            .filter(|(_, slot)| slot.row.kind == RowKind::ShardEnd);
        ends.map(|(_, slot)| Ok(serde_json::from_str(&slot.row.payload.json)?))
            .collect()
    }

    /// Sorted by name.
    fn unusable(&self) -> anyhow::Result<Vec<Skipped>> {
        let mut all = Vec::from_iter(self.shard_ends()?.into_iter().flat_map(|end| end.unusable));
        for entry in &self.entries {
            if let Listed::Unusable(file) = entry {
                all.push(file.clone());
            }
        }
        all.sort_by(|first, second| first.name.cmp(&second.name));
        Ok(all)
    }

    /// Passes on the rows of files that have gone or changed, and counts those that leave the table.
    pub(super) fn retire(&mut self, mut keep: impl FnMut(Row) -> anyhow::Result<()>) -> anyhow::Result<()> {
        let unusable = HashSet::<String>::from_iter(self.unusable()?.into_iter().map(|file| file.name));
        // An interrupted run leaves rows both as they were written and compacted.
        let mut seen = HashSet::new();
        for file in std::mem::take(&mut self.outdated_files) {
            for row in row_file::read(&self.run.base, &file.key)?.unwrap_or_default() {
                let identity =
                    twox_hash::XxHash3_64::oneshot_with_seed(row.stamp ^ row.round, row.name.as_bytes());
                if self.entry_of(&row).is_some() || !self.must_keep(&row) || !seen.insert(identity) {
                    continue;
                }
                match self.slots.get_mut(&row.name) {
                    // Only its time has changed.
                    Some(slot) if slot.row.has_content(row.bytes, row.content) => {
                        slot.is_new &= !slot.row.is_reused || row.is_gone || self.snapshot.facts.is_adopted;
                        slot.row.is_moved &= row.is_moved;
                        continue;
                    }
                    None if !row.is_gone && file.contents.results > 0 && !unusable.contains(&row.name) => {
                        self.changes.drop_rows(1, [&row.name]);
                    }
                    _ => {}
                }
                if !row.is_passing {
                    keep(Row { is_gone: true, ..row })?;
                }
            }
        }
        Ok(())
    }

    pub(super) fn counts(&self) -> anyhow::Result<(RowCounts, Changes)> {
        let unusable = self.unusable()?;
        let mut changes = self.changes.clone();
        changes.has_damage = !self.damaged_keys.is_empty();
        let mut counts = RowCounts {
            rows: unusable.len() as u64,
            errors: unusable.len() as u64,
            has_names_beyond_ascii: unusable.iter().any(|file| !file.name.is_ascii()),
            ..RowCounts::default()
        };
        for end in self.shard_ends()? {
            counts
                .passed_over
                .add(end.passed_over.0, end.passed_over.1.as_ref());
            counts.left_out.bins.add(end.bins.0, end.bins.1.as_ref());
            if let Some((_, count, example)) = end.selection {
                counts.left_out.not_chosen.add(count, example.as_ref());
            }
        }
        for (name, slot) in self.valid() {
            let row = &slot.row;
            counts.has_retries |= row.is_passing;
            if row.kind == RowKind::NoImage {
                counts.passed_over.add(1, Some(name));
            } else if row.kind.is_result() {
                let is_of_this_run = row.run == self.run.number();
                counts.rows += 1;
                counts.errors += u64::from(row.kind == RowKind::Error);
                counts.has_names_beyond_ascii |= !name.is_ascii();
                counts.clipped += u64::from(row.levels.is_some_and(|(brightest, white)| brightest > white));
                changes.new += u64::from(slot.is_new);
                changes.reused += u64::from(slot.is_new && (row.is_reused || !is_of_this_run));
                if let Some(correction) = slot.correction.filter(|_| is_of_this_run) {
                    *changes.corrections.entry(correction).or_default() += 1;
                }
            }
        }
        Ok((counts, changes))
    }

    /// The rows that count, sorted by name.
    pub(super) fn into_rows(self) -> anyhow::Result<impl Iterator<Item = anyhow::Result<Row>> + use<>> {
        let mut unusable = self.unusable()?.into_iter().peekable();
        let mut slots = self.slots.into_iter().filter(|(_, slot)| slot.counts).peekable();
        let mut spool = self.spool;
        let mut restore = move |(name, slot): (String, Slot)| {
            let mut row = Row { name, ..slot.row };
            if row.kind == RowKind::Answer {
                let (start, json_bytes, value_bytes) = slot.spooled;
                let mut bytes = vec![0; json_bytes + value_bytes];
                spool.seek(SeekFrom::Start(start))?;
                spool.read_exact(&mut bytes)?;
                row.payload.values = bytes.split_off(json_bytes);
                bytes.shrink_to_fit();
                row.payload.json = String::from_utf8(bytes)?;
            }
            Ok(row)
        };
        Ok(std::iter::from_fn(move || {
            match unusable.next_if(|file| slots.peek().is_none_or(|(name, _)| file.name < *name)) {
                Some(file) => Some(Ok(Row {
                    name: file.name,
                    ..Row::of_text(RowKind::Unusable, file.reason)
                })),
                None => slots.next().map(&mut restore),
            }
        }))
    }
}
