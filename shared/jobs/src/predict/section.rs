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
use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::io::{Read, Seek, SeekFrom, Write};
use std::sync::Arc;
use tempfile::SpooledTempFile;

/// Answers beyond this many bytes wait in a temporary file, so that memory does not depend on their size.
const MEMORY_BYTES: usize = 32 << 20;
const SPOOL_BUFFER_BYTES: usize = 1 << 20;
const SPOOL_FAILED: &str = "a temporary file for the rows cannot be written; TMPDIR chooses its folder";

/// The best stored row of a file that has not changed.
struct Slot {
    row: Row,
    /// If its payload is in the spool: where it starts there, and the lengths of its two parts.
    spooled: Option<Box<(u64, usize, usize)>>,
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
    entries: Arc<Vec<Listed>>,
    /// Once all are read, there is one for each name, in the order of the names.
    slots: Vec<Slot>,
    /// Of all answers so far.
    payload_bytes: usize,
    spool: SpooledTempFile,
    /// The files that hold rows of files which have gone or changed.
    outdated_files: Vec<&'a row_file::RowFile>,
    pub(super) damaged_keys: Vec<&'a str>,
    changes: Changes,
}

/// The positions of the images and shards among a section's entries, by their keys.
type Positions<'a> = HashMap<Cow<'a, str>, usize>;

fn positions_of(entries: &[Listed]) -> Positions<'_> {
    let mut positions = HashMap::with_capacity(entries.len());
    let usable = entries
        .iter()
        .enumerate()
        .filter(|(_, entry)| item_of(entry).is_some());
    positions.extend(usable.map(|(position, entry)| (entry.key(), position)));
    positions
}

impl<'a> SectionRows<'a> {
    pub(super) fn read(
        run: &'a Run,
        snapshot: &'a Snapshot,
        section: usize,
        rules: &Rules,
    ) -> anyhow::Result<SectionRows<'a>> {
        let catalog = &snapshot.catalog;
        let entries = Arc::new(catalog.sections[section].entries.read(&run.base)?);
        let has_rows = catalog.files_of(section).next().is_some();
        let positions = positions_of(if has_rows { &entries } else { &[] });
        let mut rows = SectionRows {
            run,
            snapshot,
            section,
            stamper: Stamper::new(&run.request.source),
            entries: entries.clone(),
            slots: Vec::with_capacity(if has_rows { entries.len() } else { 0 }),
            payload_bytes: 0,
            spool: SpooledTempFile::new(SPOOL_BUFFER_BYTES),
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
                if let Some(entry) = rows.entry_of(&positions, &row) {
                    rows.add(row, entry, rules)?;
                } else if rows.must_keep(&row) {
                    is_outdated = true;
                    rows.changes.has_orphans |= !row.is_gone;
                }
            }
            rows.outdated_files.extend(is_outdated.then_some(file));
        }
        rows.keep_best();
        Ok(rows)
    }

    /// Sorts the slots by name, and keeps the best for each.
    fn keep_best(&mut self) {
        // The entries are in the order of their names, which leaves little for the second sort.
        self.slots.sort_by_cached_key(|slot| slot.entry);
        if !self.slots.is_sorted_by_key(|slot| &slot.row.name) {
            self.slots
                .sort_by(|first, second| first.row.name.cmp(&second.row.name));
        }
        self.slots.dedup_by(|later, known| {
            let is_same = later.row.name == known.row.name;
            if is_same {
                let correction = known.correction.or(later.correction);
                if (later.counts, later.row.rank()) > (known.counts, known.row.rank()) {
                    std::mem::swap(later, known);
                }
                known.correction = correction;
            }
            is_same
        });
    }

    /// The position of the image or shard that a row was made of, if that has not changed.
    fn entry_of(&self, positions: &Positions, row: &Row) -> Option<usize> {
        let is_unchanged = |item: &Item| self.stamper.fits(row.stamp, item);
        let folders = row.name.match_indices('/').map(|(slash, _)| &row.name[..=slash]);
        let keys = [&*row.name].into_iter().chain(folders);
        let candidates = keys.filter_map(|key| positions.get(key).copied());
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
        let mut spooled = None;
        if row.kind == RowKind::Answer {
            let payload = std::mem::take(&mut row.payload);
            self.payload_bytes += usize::from(verdict.is_ok()) * (payload.json.len() + payload.values.len());
            if verdict.is_ok() && self.payload_bytes <= MEMORY_BYTES {
                row.payload = payload;
            } else if verdict.is_ok() {
                spooled = Some(
                    (
                        self.spool.stream_position()?,
                        payload.json.len(),
                        payload.values.len(),
                    )
                        .into(),
                );
                self.spool
                    .write_all(payload.json.as_bytes())
                    .context(SPOOL_FAILED)?;
                self.spool.write_all(&payload.values).context(SPOOL_FAILED)?;
            }
        }
        self.slots.push(Slot {
            row,
            spooled,
            entry,
            counts: verdict.is_ok(),
            is_new: is_of_this_run || self.snapshot.facts.is_adopted,
            correction: verdict.err().flatten().filter(|_| !is_of_this_run),
        });
        Ok(())
    }

    fn position_of(&self, name: &str) -> Option<usize> {
        self.slots
            .binary_search_by(|slot| slot.row.name.as_str().cmp(name))
            .ok()
    }

    /// What lacks an answer: loose images, known images of shards, and shards that have not been read to their end.
    pub(super) fn open(&self) -> [Vec<Wanted>; 3] {
        let mut of_shards: HashMap<usize, Vec<(&String, &Slot)>> = HashMap::new();
        for slot in &self.slots {
            if slot.row.kind != RowKind::ShardEnd && matches!(self.entries[slot.entry], Listed::Shard(_)) {
                of_shards
                    .entry(slot.entry)
                    .or_default()
                    .push((&slot.row.name, slot));
            }
        }
        let [mut loose, mut members, mut shards] = [const { Vec::new() }; 3];
        let mut next = 0;
        for (position, entry) in self.entries.iter().enumerate() {
            let key = entry.key();
            let is_next = self.slots.get(next).is_some_and(|slot| slot.row.name == key);
            let own = if is_next {
                Some(next)
            } else {
                self.position_of(&key)
            };
            next = own.map_or(next, |own| own + 1);
            let valid = own.map(|own| &self.slots[own]).filter(|slot| slot.counts);
            match entry {
                Listed::Image(item) if valid.is_none() => loose.push(Wanted::Image(item.clone(), None)),
                Listed::Shard(shard) => {
                    let known = of_shards.remove(&position).unwrap_or_default();
                    // In a store, loose images may be named as if they were in the shard.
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
        self.slots
            .iter()
            .filter(|slot| slot.counts)
            .map(|slot| (&slot.row.name, slot))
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
        for entry in self.entries.iter() {
            if let Listed::Unusable(file) = entry {
                all.push(file.clone());
            }
        }
        all.sort_by(|first, second| first.name.cmp(&second.name));
        Ok(all)
    }

    /// Passes on the rows of files that have gone or changed, and counts those that leave the table.
    pub(super) fn retire(&mut self, mut keep: impl FnMut(Row) -> anyhow::Result<()>) -> anyhow::Result<()> {
        if self.outdated_files.is_empty() {
            return Ok(());
        }
        let entries = self.entries.clone();
        let positions = positions_of(&entries);
        let unusable = HashSet::<String>::from_iter(self.unusable()?.into_iter().map(|file| file.name));
        // An interrupted run leaves rows both as they were written and compacted.
        let mut seen = HashSet::new();
        for file in std::mem::take(&mut self.outdated_files) {
            for row in row_file::read(&self.run.base, &file.key)?.unwrap_or_default() {
                let identity =
                    twox_hash::XxHash3_64::oneshot_with_seed(row.stamp ^ row.round, row.name.as_bytes());
                if self.entry_of(&positions, &row).is_some()
                    || !self.must_keep(&row)
                    || !seen.insert(identity)
                {
                    continue;
                }
                match self.position_of(&row.name).map(|own| &mut self.slots[own]) {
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
        let mut slots = self.slots.into_iter().filter(|slot| slot.counts).peekable();
        let mut spool = self.spool;
        let mut restore = move |slot: Slot| {
            let mut row = slot.row;
            if let Some(&(start, json_bytes, value_bytes)) = slot.spooled.as_deref() {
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
            match unusable.next_if(|file| slots.peek().is_none_or(|slot| file.name < slot.row.name)) {
                Some(file) => Some(Ok(Row {
                    name: file.name,
                    ..Row::of_text(RowKind::Unusable, file.reason)
                })),
                None => slots.next().map(&mut restore),
            }
        }))
    }
}
