//! Writes a stream of rows as the files of a table, and counts them.

use super::cells::{Extras, cell, columns};
use super::coco::CocoLabels;
use super::doubts::Doubts;
use super::parquet::ParquetWriter;
use super::place::{Kind, Place};
use super::publish::flattened;
use super::records::{Draft, Records};
use super::text_formats;
use super::view::{TableRow, object_rows};
use crate::pass::listing::Root;
use imgcalc_data::Base;
use imgcalc_shared::dataset::Skipped;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::package::Package;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, HashSet};

/// The number of errors, and of dropped rows, that [`Counts`] names.
pub(super) const NAMED_MAX: usize = 20;
/// Raise this when the same rows give other bytes, so that unchanged tables are written again.
const VERSION: u32 = 2;

/// Gives the rows of a part from their start, each time that it is called. They have the cell `file`.
pub(super) type RowSource<'a, 'view> =
    &'a dyn Fn() -> Box<dyn Iterator<Item = anyhow::Result<TableRow<'view>>> + 'a>;

pub(super) struct TableWriter<'a> {
    pub(super) place: &'a Place,
    /// The table's hidden folder.
    pub(super) base: &'a Base,
    pub(super) package: &'a Package,
    pub(super) extras: Extras,
    pub(super) labels: Option<&'a CocoLabels>,
    /// The root of the source.
    pub(super) root: &'a Root,
    /// Fails if a later run has taken the table over. It is called just before a file is replaced or deleted.
    pub(super) fence: &'a dyn Fn() -> anyhow::Result<()>,
}

/// What one file adds to the summary of its table.
#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FileSummary {
    counts: Counts,
    doubts: Doubts,
    warnings: Vec<String>,
}

/// The field names are part of the public interface.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Counts {
    pub rows: u64,
    /// For each class, the images that have it.
    pub classes: BTreeMap<String, u64>,
    /// The images whose list of objects or labels is empty, or for which no class reaches the threshold.
    pub nothing_found: u64,
    /// For each step, the images that it has answered.
    pub steps: BTreeMap<String, u64>,
    pub errors: u64,
    pub first_errors: Vec<Skipped>,
    /// The rows that have gone since the table was last written, because their files have left the source.
    pub dropped: u64,
    pub first_dropped: Vec<String>,
}

impl Counts {
    fn merge(&mut self, later: Counts) {
        self.rows += later.rows;
        self.nothing_found += later.nothing_found;
        self.errors += later.errors;
        self.first_errors.extend(later.first_errors);
        self.first_errors.truncate(NAMED_MAX);
        for (sums, more) in [(&mut self.classes, later.classes), (&mut self.steps, later.steps)] {
            for (name, count) in more {
                *sums.entry(name).or_default() += count;
            }
        }
    }

    pub(super) fn add(&mut self, row: &TableRow) {
        let count = |all: &mut BTreeMap<String, u64>, name: &str| match all.get_mut(name) {
            Some(count) => *count += 1,
            None => drop(all.insert(name.into(), 1)),
        };
        self.rows += 1;
        let cells = match row {
            TableRow::Class(row) => {
                count(&mut self.steps, row.step());
                return count(&mut self.classes, row.class);
            }
            TableRow::Cells(cells) => cells,
        };
        let text = |name: &str| cell(cells, name).and_then(Value::as_str);
        self.nothing_found +=
            u64::from(cell(cells, "class").is_none() && cell(cells, "confidence").is_some());
        if let Some(reason) = text("error") {
            self.errors += 1;
            self.first_errors
                .extend((self.first_errors.len() < NAMED_MAX).then(|| Skipped {
                    name: text("file").unwrap_or_default().into(),
                    reason: reason.into(),
                }));
        }
        text("step")
            .into_iter()
            .for_each(|step| count(&mut self.steps, step));
        text("class")
            .into_iter()
            .for_each(|class| count(&mut self.classes, class));
        if let Some(records) = ["objects", "labels", "regions"]
            .iter()
            .find_map(|name| cell(cells, name)?.as_array())
        {
            let classes: HashSet<&str> = records
                .iter()
                .filter_map(|record| record["class"].as_str())
                .collect();
            self.nothing_found += u64::from(classes.is_empty());
            classes
                .into_iter()
                .for_each(|class| count(&mut self.classes, class));
        }
    }
}

impl TableWriter<'_> {
    /// Writes the files of a part, unless they are intact and were written from the same `contents`.
    pub(super) fn write_part(
        &self,
        part: u32,
        contents: Digest,
        has_ascii_names: bool,
        rows: RowSource<'_, '_>,
    ) -> anyhow::Result<()> {
        let records = Records::open(self.place, self.base)?;
        let contents = Digest::of_value(&(VERSION, contents, self.is_ascii(has_ascii_names)));
        let names = self.place.part_names(part);
        if !records.is_current(&names[0], contents)? {
            let (draft, summary) = self.draft(has_ascii_names, &mut rows())?;
            records.replace(&names[0], draft, contents, summary, self.fence)?;
        }
        let contents = Digest::of_value(&(contents, self.labels.map(|labels| (labels, self.root.place()))));
        if self.place.is_coco() && !records.is_current(&self.place.name, contents)? {
            let (draft, warnings) = Draft::filled(self.base, |out| self.write_coco(out, rows))?;
            let summary = FileSummary {
                warnings,
                ..FileSummary::default()
            };
            records.replace(&self.place.name, draft, contents, summary, self.fence)?;
        }
        Ok(())
    }

    /// Returns the counts and the warnings of a table whose parts are all written, and deletes its other files.
    pub(super) fn finish(&self, parts: u32) -> anyhow::Result<(Counts, Vec<String>)> {
        let records = Records::open(self.place, self.base)?;
        let names: Vec<String> = (0..parts).flat_map(|part| self.place.part_names(part)).collect();
        let mut total = FileSummary::default();
        for file in records.summaries(&names)? {
            total.counts.merge(file.counts);
            total.doubts.merge(file.doubts);
            total.warnings.extend(file.warnings);
        }
        total.warnings.extend(total.doubts.warnings(self.package));
        records.tidy(parts, self.fence)?;
        Ok((total.counts, total.warnings))
    }

    /// Replaces the partial table. Returns its place in words, and the number of its rows.
    pub(super) fn write_partial(
        &self,
        has_ascii_names: bool,
        rows: &mut dyn Iterator<Item = anyhow::Result<TableRow<'_>>>,
    ) -> anyhow::Result<(String, u64)> {
        let records = Records::open(self.place, self.base)?;
        let (draft, summary) = self.draft(has_ascii_names, rows)?;
        Ok((records.replace_partial(draft, self.fence)?, summary.counts.rows))
    }

    fn is_ascii(&self, has_ascii_names: bool) -> bool {
        has_ascii_names && self.package.classes.iter().all(|class| class.is_ascii())
    }

    fn draft(
        &self,
        has_ascii_names: bool,
        rows: &mut dyn Iterator<Item = anyhow::Result<TableRow<'_>>>,
    ) -> anyhow::Result<(Draft, FileSummary)> {
        let columns = columns(self.package, self.extras);
        let mut summary = FileSummary::default();
        let images = rows.inspect(|row| {
            if let Ok(row) = row {
                summary.counts.add(row);
            }
            if let Ok(TableRow::Cells(cells)) = row {
                summary.doubts.add(cells);
            }
        });
        let mut rows: Box<dyn Iterator<Item = anyhow::Result<TableRow>>> = if self.extras.per_object {
            let of_objects = |image: TableRow| {
                object_rows(image.into_cells())
                    .into_iter()
                    .map(|cells| Ok(TableRow::Cells(cells)))
            };
            Box::new(images.flat_map(move |image| flattened(image.map(of_objects))))
        } else {
            Box::new(images)
        };
        let as_cells = |row: anyhow::Result<TableRow>| row.map(TableRow::into_cells);
        let (draft, ()) = Draft::filled(self.base, |out| match self.place.kind {
            Kind::Csv | Kind::Coco => text_formats::csv(
                out,
                &columns,
                self.is_ascii(has_ascii_names),
                &mut rows.by_ref().map(as_cells),
            ),
            Kind::Lines => text_formats::json_lines(out, &columns, &mut rows.by_ref().map(as_cells)),
            Kind::Parquet | Kind::Parts => ParquetWriter::write(out, &columns, &mut rows),
        })?;
        drop(rows);
        Ok((draft, summary))
    }
}
