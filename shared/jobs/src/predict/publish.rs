//! The last two steps: they write the table from the compacted rows, record it as finished, and tidy up.

use super::catalog::{CATALOG, Catalog, Changes, LeftOut, Snapshot};
use super::cells::Cells;
use super::check::Counted;
use super::pool::POOLS;
use super::row::{Row, RowKind};
use super::run::RUNS;
use super::stored::{self, StoredList};
use super::view::TableRow;
use super::write::TableWriter;
use super::{Correction, Counts, Run, row_file};
use crate::pass;
use imgcalc_data::Base;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::predict::{Round, Usage};
use imgcalc_shared::task::{Portion, PredictionOutcome};
use imgcalc_store::observer::{Observer, Step};
use rayon::prelude::*;
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::collections::{BTreeMap, HashSet};
use std::num::NonZeroU16;
use std::ops::Range;

const SUMMARY: &str = "summary";

/// What a finished run has to say.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TableSummary {
    pub counts: Counts,
    /// The files that had no valid row before this run.
    pub new: u64,
    /// The files among those that got a kept answer, without any net.
    pub reused: u64,
    /// For each correction, the number of earlier rows that were answered again.
    pub corrections: BTreeMap<Correction, u64>,
    pub white: Option<NonZeroU16>,
    /// The number of files that are no images, and the name of one.
    pub passed_over: (usize, Option<String>),
    #[serde(default)]
    pub left_out: LeftOut,
    /// Of images and columns, and of the answers that were taken over from another table.
    pub bytes_read: u64,
    pub from_columns: u64,
    #[serde(default)]
    pub usage: Usage,
    /// Whether the images that were answered under this run's limits are no longer the same, wherever they lie.
    pub has_lost_rows: bool,
    pub warnings: Vec<String>,
    /// The rounds of all runs with this threshold.
    pub rounds: Vec<Round>,
    /// See [`Round::listing`].
    pub listing: Digest,
}

#[derive(Debug, thiserror::Error)]
#[error("{0} is damaged")]
struct DamagedFile(String);

impl TableSummary {
    pub fn load(base: &Base, object: &ObjectRef) -> anyhow::Result<TableSummary> {
        pass::open(base, &object.key, &base.get_verified(object)?)
    }
}

/// The files that hold these rows of the table, each with the positions of those rows among its own.
pub(super) fn slices(catalog: &Catalog, rows: Range<u64>) -> Vec<(&str, Range<usize>)> {
    let mut end = 0;
    let files = catalog.statuses().flat_map(|status| &status.table);
    let slices = files.map(|(key, count)| {
        let start = end;
        end += count;
        let within = |row: u64| (row.clamp(start, end) - start) as usize;
        (key.as_str(), within(rows.start)..within(rows.end))
    });
    slices.filter(|(_, range)| !range.is_empty()).collect()
}

impl Run {
    pub(super) fn parts(&self, catalog: &Catalog) -> u32 {
        let rows: u64 = catalog.statuses().map(|status| status.counts.rows).sum();
        rows.div_ceil(self.place.part_rows()).max(1) as u32
    }

    pub(super) fn with_writer<T>(
        &self,
        work: impl FnOnce(&TableWriter<'_>) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        work(&TableWriter {
            place: &self.place,
            base: &self.base,
            package: &self.request.package,
            extras: self.request.extras,
            labels: self.request.labels.as_ref(),
            root: &self.source()?.root,
            fence: &|| self.fence(),
        })
    }

    pub(super) fn table_row(&self, row: Row) -> anyhow::Result<TableRow<'_>> {
        if row.kind == RowKind::Answer {
            return self.view.row(row.name, row.payload);
        }
        let cells = [("error", row.payload.json), ("file", row.name)];
        Ok(TableRow::Cells(Cells::from_iter(
            cells.map(|(name, text)| (name.into(), text.into())),
        )))
    }

    pub(super) fn write(
        &self,
        turn: u32,
        portion: Portion,
        observer: &dyn Observer,
    ) -> anyhow::Result<PredictionOutcome> {
        let counted = self.counted(turn)?;
        let catalog = &counted.snapshot.catalog;
        let has_ascii_names = !catalog
            .statuses()
            .any(|status| status.counts.has_names_beyond_ascii);
        let parts = portion.run_of(self.parts(catalog) as usize);
        let rows_of = |parts: Range<usize>| {
            let [start, end] =
                [parts.start, parts.end].map(|part| self.place.part_rows().saturating_mul(part as u64));
            slices(catalog, start..end)
        };
        let all = rows_of(parts.clone())
            .iter()
            .map(|(_, range)| range.len() as u64)
            .sum();
        let progress = RefCell::new(Step::start(observer, "writing the table", all, 0));
        let read = |key: &str, range: &Range<usize>| {
            progress.borrow().check()?;
            progress.borrow_mut().add(range.len() as u64);
            let rows = row_file::read(&self.base, key)?.ok_or_else(|| DamagedFile(key.into()))?;
            let shown = rows.into_iter().filter(|row| row.kind.is_in_table());
            anyhow::Ok(
                shown
                    .skip(range.start)
                    .take(range.len())
                    .map(|row| self.table_row(row)),
            )
        };
        let written = self.with_writer(|writer| {
            for part in parts {
                let slices = rows_of(part..part + 1);
                let contents = Digest::of_value(&(&slices, self.view.digest(), &self.request.labels));
                writer.write_part(part as u32, contents, has_ascii_names, &|| {
                    Box::new(slices.iter().flat_map(|(key, range)| flattened(read(key, range))))
                })?;
            }
            Ok(PredictionOutcome::Done)
        });
        written.or_else(|error| {
            error.downcast::<DamagedFile>()?;
            // One further turn must mend all of them.
            for (key, _) in rows_of(portion.run_of(self.parts(catalog) as usize)) {
                if row_file::read(&self.base, key)?.is_none() {
                    self.base.delete(key)?;
                }
            }
            Ok(PredictionOutcome::Damaged)
        })
    }

    pub(super) fn publish(&self, turn: u32) -> anyhow::Result<PredictionOutcome> {
        let key = self.key(SUMMARY);
        // Tidying up deletes this record, after all else is done.
        if let Some(counted) = stored::unless_damaged(self.counted(turn))? {
            let catalog = self.final_catalog(&counted);
            if !self.base.exists(&key)? {
                self.base
                    .put(&key, pass::pack(&self.summary(&counted.snapshot, &catalog)?)?)?;
            }
            let mut history = counted.snapshot.history.clone();
            history.compact();
            // They are listed before the fence, so none is of a later run.
            let mut unused = row_file::list(&self.base)?;
            let mut records = self.base.list(RUNS)?;
            if self.request.limits.is_some() {
                records.extend(self.base.list(POOLS)?);
            }
            self.fence()?;
            history.save(&self.base)?;
            self.base.put(CATALOG, pass::pack(&catalog)?)?;
            let facts = &counted.snapshot.facts;
            let kept = HashSet::<&String>::from_iter(
                catalog
                    .files
                    .iter()
                    .map(|file| &file.key)
                    .chain(&facts.foreign_files),
            );
            unused.retain(|(key, _)| !kept.contains(key));
            // The client of the run before may not have read its summary yet.
            let previous = facts.previous.map(|(run, _)| format!("{RUNS}/{run}/{SUMMARY}"));
            records.retain(|(record, _)| *record != key && Some(record) != previous.as_ref());
            self.delete_all(&unused);
            self.delete_all(&records);
        }
        let bytes = self.base.get(&key)?;
        let summary: TableSummary = pass::open(&self.base, &key, &bytes)?;
        Ok(PredictionOutcome::Published {
            rows: summary.counts.rows,
            errors: summary.counts.errors,
            summary: ObjectRef {
                key,
                bytes: bytes.len() as u64,
                digest: Digest::of(&bytes),
            },
        })
    }

    /// What stays does no harm, and the next run tries again.
    fn delete_all(&self, objects: &[(String, u64)]) {
        let deleted = self
            .threads
            .install(|| objects.par_iter().try_for_each(|(key, _)| self.base.delete(key)));
        if let Err(failure) = deleted {
            tracing::warn!("some files that are no longer needed stay: {failure}");
        }
        let Some(root) = self.base.folder() else { return };
        let folders = objects
            .iter()
            .flat_map(|(key, _)| key.match_indices('/').skip(1).map(|(slash, _)| &key[..slash]));
        for folder in std::collections::BTreeSet::from_iter(folders).into_iter().rev() {
            // This fails unless it is empty.
            let _ = std::fs::remove_dir(root.join(folder));
        }
    }

    /// With the compacted files in the place of their inputs.
    fn final_catalog(&self, counted: &Counted) -> Catalog {
        let before = &counted.snapshot.catalog;
        let mut catalog = before.clone();
        let mut files = BTreeMap::new();
        for file in before.unassigned_files() {
            // Its rows have now been counted as dropped.
            files
                .entry(file.key.clone())
                .or_insert(file.clone())
                .contents
                .results = 0;
        }
        for (position, section) in catalog.sections.iter_mut().enumerate() {
            let compacted = section.status.as_mut().and_then(|status| status.compacted.take());
            let kept = compacted.unwrap_or_else(|| before.files_of(position).cloned().collect());
            files.extend(kept.into_iter().map(|file| (file.key.clone(), file)));
            section.entries = StoredList::Inline(Vec::new());
        }
        catalog.files = files.into_values().collect();
        catalog.assign_files();
        for section in 0..catalog.sections.len() {
            let inputs = catalog.inputs(section);
            let rules = self.rules_digest(&catalog, section, &counted.rules);
            if let Some(status) = &mut catalog.sections[section].status {
                status.inputs = inputs;
                status.rules = rules;
                status.changes = Changes::default();
            }
        }
        catalog
    }

    fn summary(&self, snapshot: &Snapshot, final_catalog: &Catalog) -> anyhow::Result<TableSummary> {
        let Snapshot {
            catalog,
            history,
            facts,
        } = snapshot;
        let changes = catalog.changes();
        let (mut counts, mut warnings) = self.with_writer(|writer| writer.finish(self.parts(catalog)))?;
        if !facts.is_adopted {
            counts.dropped = changes.dropped;
            counts.first_dropped = changes.first_dropped.into_iter().collect();
        }
        warnings.extend(facts.warnings.iter().cloned());
        if facts.has_damage || changes.has_damage {
            warnings
                .push("some stored answers were damaged or missing; their images were answered again".into());
        }
        if let Some(key) = facts.foreign_files.first() {
            warnings.push(format!(
                "the hidden folder holds answers of another model, such as {key:?}; they are not used"
            ));
        }
        if let Some(white) = history.white
            && let clipped @ 1.. = catalog
                .statuses()
                .map(|status| status.counts.clipped)
                .sum::<u64>()
        {
            warnings.push(format!(
                "16-bit images with levels above the white of {white}, which all become white: {clipped}"
            ));
        }
        let mut passed_over = facts.passed_over.clone();
        let mut left_out = facts.left_out.clone();
        for status in catalog.statuses() {
            left_out.add(&status.counts.left_out);
            passed_over.add(status.counts.passed_over.0, status.counts.passed_over.1.as_ref());
        }
        Ok(TableSummary {
            counts,
            new: changes.new,
            reused: changes.reused,
            corrections: changes.corrections,
            white: history.white,
            passed_over: (passed_over.0, passed_over.1),
            left_out,
            bytes_read: facts.bytes_read,
            from_columns: facts.from_columns,
            usage: facts.usage.clone(),
            has_lost_rows: self.has_lost_rows(snapshot, final_catalog),
            warnings,
            rounds: history
                .rounds_for(self.request.decision)
                .map(|ended| ended.round.clone())
                .collect(),
            listing: self.with_white(catalog.listing, history),
        })
    }

    /// Whether images that were answered under this run's limits had gone at the end of a run, and have not turned up since.
    pub(super) fn has_lost_rows(&self, snapshot: &Snapshot, catalog: &Catalog) -> bool {
        let rounds = snapshot.history.rounds_for(self.request.decision);
        let rounds = HashSet::<u64>::from_iter(
            rounds
                .filter(|ended| ended.round.limits == self.request.limits)
                .map(|ended| ended.id),
        );
        let mut balance = 0u64;
        for file in &catalog.files {
            for (_, sums) in file
                .contents
                .sums
                .iter()
                .filter(|(round, _)| rounds.contains(round))
            {
                // A file whose rows have all left the table has no results.
                let rest = if file.contents.results > 0 {
                    sums.moved.wrapping_neg()
                } else {
                    sums.in_place
                };
                balance = balance.wrapping_add(sums.gone).wrapping_add(rest);
            }
        }
        balance != 0
    }
}

/// The items, or else the error as the only item.
pub(super) fn flattened<T>(
    items: anyhow::Result<impl Iterator<Item = anyhow::Result<T>>>,
) -> impl Iterator<Item = anyhow::Result<T>> {
    let (items, error) = match items {
        Ok(items) => (Some(items), None),
        Err(error) => (None, Some(Err(error))),
    };
    items.into_iter().flatten().chain(error)
}
