//! Turns the notes of a released table into files of answers, a few notes at a time.

use super::layout::{LevelsByName, Note, NoteRow};
use super::levels::{LevelReader, may_have_16_bits};
use super::models::Relation;
use super::{ReleasedTable, round_id};
use crate::predict::cells::Cells;
use crate::predict::corrections::ReleasedRow;
use crate::predict::files::Files;
use crate::predict::row::{Content, Row, RowKind};
use crate::predict::row_file::{self, FILE_BYTES};
use crate::predict::source::Source;
use crate::predict::stamper::Stamper;
use crate::predict::{Correction, KeptAnswer, Place, Request, stored};
use imgcalc_data::Base;
use imgcalc_data::sources::source::readers;
use imgcalc_shared::predict::Findings;
use rayon::prelude::*;
use serde_json::Value;
use std::collections::BTreeMap;

/// The number of notes in memory. Each has at most 2,048 rows, or those of a row group of columns.
const NOTES_AT_ONCE: usize = 4;

pub(super) struct RowWriter<'a> {
    table: &'a ReleasedTable,
    base: &'a Base,
    request: &'a Request,
    place: &'a Place,
    files: &'a Files,
    stamper: Stamper,
    threads: rayon::ThreadPool,
    /// `None` until a row needs it.
    level_reader: Option<LevelReader<'a>>,
    /// The rows of the next file, and the memory that they take.
    rows: Vec<Row>,
    bytes: usize,
}

impl<'a> RowWriter<'a> {
    pub(super) fn new(
        table: &'a ReleasedTable,
        base: &'a Base,
        request: &'a Request,
        place: &'a Place,
        files: &'a Files,
    ) -> anyhow::Result<RowWriter<'a>> {
        Ok(RowWriter {
            table,
            base,
            request,
            place,
            files,
            stamper: Stamper::new(table.source().unwrap_or(&request.source)),
            threads: readers(base.folder().is_none() || files.root.store().is_some())?,
            level_reader: None,
            rows: Vec::new(),
            bytes: 0,
        })
    }

    /// Returns the findings of the intact notes, by the numbers of their units.
    pub(super) fn add_round(
        &mut self,
        number: u32,
        relation: &Relation,
    ) -> anyhow::Result<BTreeMap<usize, Findings>> {
        let table = self.table;
        let mut findings = BTreeMap::new();
        for keys in Vec::from_iter(&table.rounds[&number].notes).chunks(NOTES_AT_ONCE) {
            let notes = keys
                .par_iter()
                .map(|(_, key)| stored::load::<Note>(&table.base, key));
            let notes = self
                .threads
                .install(|| notes.collect::<anyhow::Result<Vec<_>>>())?;
            for (&(&unit, _), note) in keys.iter().zip(notes) {
                let Some(note) = note else { continue };
                let rows = note
                    .rows
                    .par_iter()
                    .map(|row| self.converted(row, note.version, number, relation));
                let mut rows = self
                    .threads
                    .install(|| rows.collect::<anyhow::Result<Vec<_>>>())?;
                if note.version == 0 && self.request.package.fit.white().is_none() {
                    self.add_levels(&note, &table.levels(number, unit)?, &mut rows)?;
                }
                for row in rows {
                    self.bytes += row.size();
                    self.rows.push(row);
                    if self.bytes >= FILE_BYTES {
                        self.flush()?;
                    }
                }
                findings.insert(unit, note.findings);
            }
        }
        Ok(findings)
    }

    pub(super) fn flush(&mut self) -> anyhow::Result<()> {
        if !self.rows.is_empty() {
            row_file::write(self.base, "released", self.request.identity, None, &self.rows)?;
        }
        self.rows.clear();
        self.bytes = 0;
        Ok(())
    }

    fn converted(
        &self,
        noted: &NoteRow,
        version: u32,
        number: u32,
        relation: &Relation,
    ) -> anyhow::Result<Row> {
        let mut row = Row {
            name: noted.name.clone(),
            bytes: noted.bytes,
            stamp: self.stamper.released(noted.changed),
            content: noted.checksum.map(|checksum| Content {
                checksum,
                digest: None,
            }),
            round: round_id(number),
            version,
            levels: noted.levels,
            is_by_student: noted.is_by_student,
            is_passing: noted.is_passing,
            ..Row::default()
        };
        let package = match relation {
            Relation::Same(package) => package,
            Relation::Corrected(correction) => {
                return Ok(Row {
                    correction: Some(*correction),
                    ..row
                });
            }
            Relation::Other => {
                return Ok(Row {
                    correction: Some(Correction::OtherModel),
                    ..row
                });
            }
        };
        let cells: Cells = serde_json::from_str(noted.cells.get())?;
        if let Some(error) = cells.get("error").and_then(Value::as_str) {
            row.kind = RowKind::Error;
            row.payload.json = error.into();
            return Ok(row);
        }
        let released = ReleasedRow {
            cells: &cells,
            is_by_student: noted.is_by_student,
            package,
            is_coco: self.place.is_coco(),
        };
        row.correction = Correction::of(&released, version);
        if row.correction.is_none() {
            row.payload = KeptAnswer::of_released(&cells, package);
        }
        Ok(row)
    }

    /// `rows` are those of the note.
    fn add_levels(&mut self, note: &Note, known: &LevelsByName, rows: &mut [Row]) -> anyhow::Result<()> {
        let mut unknown = Vec::new();
        for (noted, row) in note.rows.iter().zip(rows) {
            if let Some(levels) = known.get(&row.name) {
                row.levels = *levels;
            } else if row.kind == RowKind::Answer && row.correction.is_none() && may_have_16_bits(&row.name) {
                unknown.push((noted, row));
            }
        }
        if self.level_reader.is_none() && !unknown.is_empty() {
            self.level_reader = Some(LevelReader::new(
                &Source::open(&self.request.source, self.place)?,
                self.files,
            )?);
        }
        let Some(reader) = &self.level_reader else {
            return Ok(());
        };
        self.threads.install(|| {
            unknown.into_par_iter().try_for_each(|(noted, row)| {
                match reader.read(noted)? {
                    Ok(levels) => row.levels = levels,
                    Err(correction) => row.correction = Some(correction),
                }
                Ok(())
            })
        })
    }
}
