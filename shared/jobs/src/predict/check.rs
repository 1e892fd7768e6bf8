//! Finds what each section lacks, compacts the rows of those that are complete, and adds up the results.

use super::Run;
use super::catalog::{Catalog, OpenImages, Snapshot, Status};
use super::row::Row;
use super::row_file::{self, FILE_BYTES, RowFile};
use super::rules::Rules;
use super::section::SectionRows;
use super::stored::StoredList;
use crate::pass;
use anyhow::ensure;
use imgcalc_data::in_order::in_order_on;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::{Portion, PredictionOutcome, TableCount, Trust};
use imgcalc_store::observer::{Observer, Step};
use rayon::prelude::*;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The most sections that one process holds at once. They are fewer if they would have more than this many rows.
const SECTIONS_AT_ONCE: u64 = 6;
const ROWS_AT_ONCE: u64 = 500_000;

/// The record of the step `Count`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Counted {
    pub(super) snapshot: Snapshot,
    pub(super) rules: Rules,
}

/// Collects rows into files of the usual size.
struct Compactor<'a> {
    run: &'a Run,
    listing: Digest,
    rows: Vec<Row>,
    bytes: usize,
    /// With the number of the table's rows in each.
    files: Vec<(RowFile, u64)>,
}

impl Compactor<'_> {
    fn push(&mut self, row: Row) -> anyhow::Result<()> {
        self.bytes += row.size();
        self.rows.push(row);
        if self.bytes >= FILE_BYTES {
            self.flush()
        } else {
            Ok(())
        }
    }

    fn flush(&mut self) -> anyhow::Result<()> {
        let rows = std::mem::take(&mut self.rows);
        self.bytes = 0;
        if !rows.is_empty() {
            let run = self.run;
            let file = row_file::write(
                &run.base,
                &run.compact_word(),
                run.request.identity,
                Some(self.listing),
                &rows,
            )?;
            let shown = rows.iter().filter(|row| row.kind.is_in_table() && !row.is_gone);
            self.files.push((file, shown.count() as u64));
        }
        Ok(())
    }
}

impl Run {
    pub(super) fn compact_word(&self) -> String {
        format!("{:016x}-compact", self.number())
    }

    pub(super) fn counted(&self, turn: u32) -> anyhow::Result<Arc<Counted>> {
        self.record(&format!("counted-{turn}"))
    }

    /// See [`Status::rules`]. A new proof does not concern the sections without rows of its round.
    pub(super) fn rules_digest(&self, catalog: &Catalog, section: usize, rules: &Rules) -> Digest {
        let rounds = catalog
            .files_of(section)
            .flat_map(|file| file.contents.sums.keys().copied());
        self.digest_of(rules, &rounds.collect())
    }

    fn is_checked(&self, catalog: &Catalog, section: usize, rules: &Rules) -> bool {
        let status = catalog.sections[section].status.as_ref();
        status.is_some_and(|status| {
            status.inputs == catalog.inputs(section)
                && status.rules == self.rules_digest(catalog, section, rules)
        })
    }

    pub(super) fn unchecked(&self, catalog: &Catalog, rules: &Rules) -> Vec<usize> {
        (0..catalog.sections.len())
            .filter(|&section| !self.is_checked(catalog, section, rules))
            .collect()
    }

    pub(super) fn check(
        &self,
        turn: u32,
        trust: &Trust,
        portion: Portion,
        observer: &dyn Observer,
    ) -> anyhow::Result<PredictionOutcome> {
        let snapshot = self.record::<Snapshot>(&format!("collected-{turn}"))?;
        let rules = self.rules(&snapshot.history, trust);
        let due = self.unchecked(&snapshot.catalog, &rules);
        let due = &due[portion.run_of(due.len())];
        if due.is_empty() {
            return Ok(PredictionOutcome::Done);
        }
        self.store_once(&format!("checked-{turn}/{}", portion.index), || {
            let mut progress = Step::start(observer, "collecting answers", due.len() as u64, 0);
            let rows = |&section: &usize| {
                snapshot
                    .catalog
                    .files_of(section)
                    .map(|file| file.contents.rows)
                    .sum()
            };
            let rows_max = due.iter().map(rows).fold(1, u64::max);
            let mut statuses = Vec::new();
            let check = |at: usize| self.check_section(&snapshot, due[at], &rules);
            in_order_on(
                Some(&self.threads),
                due.len(),
                (ROWS_AT_ONCE / rows_max).clamp(1, SECTIONS_AT_ONCE) as usize,
                usize::MAX,
                check,
                |at, status| {
                    statuses.push((due[at], status?));
                    progress.add(1);
                    progress.check()?;
                    anyhow::Ok(usize::MAX)
                },
            )?;
            Ok(statuses)
        })?;
        Ok(PredictionOutcome::Done)
    }

    fn check_section(&self, snapshot: &Snapshot, section: usize, rules: &Rules) -> anyhow::Result<Status> {
        let catalog = &snapshot.catalog;
        let mut rows = SectionRows::read(self, snapshot, section, rules)?;
        for key in &rows.damaged_keys {
            self.base.delete(key)?;
        }
        let (counts, changes) = rows.counts()?;
        let mut status = Status {
            inputs: catalog.inputs(section),
            rules: self.rules_digest(catalog, section, rules),
            counts,
            changes,
            open: None,
            table: Vec::new(),
            compacted: None,
        };
        let open = rows.open();
        let [loose, members, shards] = open.each_ref().map(Vec::len);
        if loose + members + shards > 0 {
            let list = StoredList::new(&self.base, &self.folder(), open.into_iter().flatten().collect())?;
            status.open = Some(OpenImages {
                list,
                loose,
                members,
                shards,
            });
        } else if let Some(earlier) = &catalog.sections[section].status
            && earlier.inputs == status.inputs
            && earlier.open.is_none()
            && earlier.compacted.is_none()
            && rows.damaged_keys.is_empty()
        {
            status.table = earlier.table.clone();
        } else {
            let mut compactor = Compactor {
                run: self,
                listing: catalog.listing,
                rows: Vec::new(),
                bytes: 0,
                files: Vec::new(),
            };
            rows.retire(|row| compactor.push(row))?;
            compactor.flush()?;
            status.changes = rows.counts()?.1;
            rows.into_rows()?.try_for_each(|row| compactor.push(row?))?;
            compactor.flush()?;
            let shown = compactor.files.iter().filter(|(_, rows)| *rows > 0);
            status.table = shown.map(|(file, rows)| (file.key.clone(), *rows)).collect();
            status.compacted = Some(compactor.files.into_iter().map(|(file, _)| file).collect());
        }
        Ok(status)
    }

    pub(super) fn count(&self, turn: u32, trust: &Trust) -> anyhow::Result<PredictionOutcome> {
        let counted = self.agree_on(&format!("counted-{turn}"), || {
            let mut snapshot = Snapshot::clone(&*self.record(&format!("collected-{turn}"))?);
            let rules = self.rules(&snapshot.history, trust);
            let catalog = &mut snapshot.catalog;
            let keys = self.base.list(&self.key(&format!("checked-{turn}")))?;
            let read = |(key, _): &(String, u64)| pass::read::<Vec<(usize, Status)>>(&self.base, key);
            let checks = self
                .threads
                .install(|| keys.par_iter().map(read).collect::<anyhow::Result<Vec<_>>>())?;
            for (section, status) in checks.into_iter().flatten() {
                catalog.sections[section].status = Some(status);
            }
            ensure!(
                self.unchecked(catalog, &rules).is_empty(),
                "some records of this run have gone from {}; the same command continues",
                self.base.url()
            );
            Ok(Counted { snapshot, rules })
        })?;
        let snapshot = &counted.snapshot;
        let catalog = &snapshot.catalog;
        let needs_census = self.needs_matching(snapshot)
            || (self.request.limits.is_some() || self.request.columns.is_some())
                && catalog.open().any(|open| open.shards > 0);
        Ok(PredictionOutcome::Counted(TableCount {
            rows: catalog.statuses().map(|status| status.counts.rows).sum(),
            errors: catalog.statuses().map(|status| status.counts.errors).sum(),
            open_images: catalog
                .open()
                .map(|open| (open.loose + open.members) as u64)
                .sum(),
            open_shards: catalog.open().map(|open| open.shards as u64).sum(),
            has_required_round: snapshot.history.pending.is_some() || needs_census,
            parts: self.parts(catalog),
        }))
    }

    /// Whether images may have moved, and must be recognised before a sample is drawn from the others.
    pub(super) fn needs_matching(&self, snapshot: &Snapshot) -> bool {
        self.request.limits.is_some()
            && !snapshot.facts.has_had_census
            && snapshot.catalog.open().next().is_some()
            && (snapshot.catalog.changes().has_orphans || self.has_lost_rows(snapshot, &snapshot.catalog))
    }
}
