//! Writes the rows of a table, sorted by name, and counts them.

use super::Table;
use super::cells::{Column, columns};
use super::coco::CocoIds;
use super::doubts::Doubts;
use super::parquet::ParquetWriter;
use super::place::{Kind, Place};
use crate::observer::{Observer, Step};
use crate::pass;
use anyhow::ensure;
use imgcalc_shared::dataset::Skipped;
use serde::Serialize;
use serde_json::{Map, Value};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fs::File;
use std::io::{BufWriter, Write};

/// The rows in each Parquet file of a folder.
const PART_ROWS: usize = 1_000_000;
/// The number of errors, and of dropped rows, that [`Counts`] names.
const NAMED_MAX: usize = 20;
/// The key of the names of the files that the last written table had dropped.
const DROPPED: &str = "dropped";
/// Excel reads a CSV file as UTF-8 only if it starts with this.
const BYTE_ORDER_MARK: &str = "\u{feff}";

/// By the names of their columns. An empty one is missing.
pub(super) type Cells = Map<String, Value>;

/// The field names are part of the public interface.
#[derive(Debug, Default, PartialEq, Serialize)]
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
    fn add(&mut self, cells: &Cells) {
        let count = |all: &mut BTreeMap<String, u64>, name: &str| match all.get_mut(name) {
            Some(count) => *count += 1,
            None => drop(all.insert(name.into(), 1)),
        };
        let text = |name: &str| cells.get(name).and_then(Value::as_str);
        self.rows += 1;
        self.nothing_found += u64::from(cells.contains_key("confidence") && !cells.contains_key("class"));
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
            .find_map(|name| cells.get(*name)?.as_array())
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

impl Table {
    /// Every file must have its row. `ids` are for COCO results.
    pub fn write(&mut self, ids: Option<&CocoIds>, observer: &dyn Observer) -> anyhow::Result<Counts> {
        ensure!(
            self.open_files() == 0,
            "some files have no row; the same command continues"
        );
        self.rows.flush()?;
        self.settings.save(self.base())?;
        let package = &self.package;
        let columns = columns(package);
        let mut counts = Counts::default();
        let mut doubts = Doubts::default();
        let mut warnings = Vec::new();
        let all = self.images.count();
        let mut progress = Step::start(observer, "writing the table", all as u64, 0);
        let mut rows = self.sorted().inspect(|row| {
            if let Ok(cells) = row {
                counts.add(cells);
                doubts.add(cells);
            }
            if counts.rows.is_multiple_of(4096) {
                progress.reach(counts.rows, all as u64);
            }
        });
        let place = &self.place;
        let mut names = Vec::new();
        let mut publish = |name: String, write: &mut dyn FnMut(&File) -> anyhow::Result<()>| {
            let draft = Place::draft(self.base())?;
            write(draft.as_file())?;
            place.publish(self.base(), &name, draft)?;
            names.push(name);
            anyhow::Ok(())
        };
        let mut texts = self
            .images
            .items
            .iter()
            .map(|item| &item.name)
            .chain(self.images.unusable.iter().map(|one| &one.name))
            .chain(&package.classes);
        let is_ascii = texts.all(|text| text.is_ascii());
        match place.kind {
            Kind::Csv => publish(place.name.clone(), &mut |file| {
                csv(file, &columns, is_ascii, &mut rows)
            })?,
            Kind::Lines => publish(place.name.clone(), &mut |file| lines(file, &columns, &mut rows))?,
            Kind::Parquet => publish(place.name.clone(), &mut |file| {
                ParquetWriter::write(file, &columns, &mut rows)
            })?,
            Kind::Parts => {
                for part in 0..all.div_ceil(PART_ROWS) {
                    let write = &mut |file: &File| {
                        ParquetWriter::write(file, &columns, &mut rows.by_ref().take(PART_ROWS))
                    };
                    publish(format!("part-{part:05}.parquet"), write)?;
                }
            }
            Kind::Coco => {
                publish(place.beside_coco(), &mut |file| {
                    csv(file, &columns, is_ascii, &mut rows)
                })?;
                publish(place.name.clone(), &mut |file| {
                    warnings = self.write_coco(file, ids)?;
                    Ok(())
                })?;
            }
        }
        drop(rows);
        place.keep_only(self.base(), &names)?;
        warnings.extend(doubts.warnings(package));
        if let Some(white) = self.white()
            && let clipped @ 1.. = self.rows.brighter_than(white.get())
        {
            warnings.push(format!(
                "16-bit images with levels above the white of {white}, which all become white: {clipped}"
            ));
        }
        self.warnings.extend(warnings);
        self.count_dropped(&mut counts)?;
        Ok(counts)
    }

    fn count_dropped(&self, counts: &mut Counts) -> anyhow::Result<()> {
        // If it is damaged, the rows are reported once more.
        let reported: BTreeSet<String> = pass::load(self.base(), DROPPED)
            .ok()
            .flatten()
            .unwrap_or_default();
        let dropped = self.gone.difference(&reported);
        counts.dropped = dropped.clone().count() as u64;
        counts.first_dropped = dropped.take(NAMED_MAX).cloned().collect();
        if reported != self.gone {
            self.base().put(DROPPED, pass::pack(&self.gone)?)?;
        }
        Ok(())
    }

    pub(super) fn sorted(&self) -> impl Iterator<Item = anyhow::Result<Cells>> {
        let mut items = self.images.items.iter().enumerate().peekable();
        let mut unusable = self.images.unusable.iter().peekable();
        std::iter::from_fn(move || {
            let (name, cells) =
                match unusable.next_if(|bad| items.peek().is_none_or(|(_, item)| bad.name < item.name)) {
                    Some(bad) => (
                        &bad.name,
                        Ok(Cells::from_iter([("error".into(), bad.reason.clone().into())])),
                    ),
                    None => {
                        let (at, item) = items.next()?;
                        let read = || anyhow::Ok(serde_json::from_slice::<Cells>(&self.rows.cells(at)?)?);
                        (&item.name, read())
                    }
                };
            Some(cells.map(|mut cells| {
                cells.insert("file".into(), name.clone().into());
                cells
            }))
        })
    }
}

fn lines(
    file: &File,
    columns: &[Column],
    rows: &mut dyn Iterator<Item = anyhow::Result<Cells>>,
) -> anyhow::Result<()> {
    let mut out = BufWriter::new(file);
    for cells in rows {
        let mut cells = cells?;
        let all: Cells = columns
            .iter()
            .map(|(name, _)| (name.to_string(), cells.remove(*name).unwrap_or_default()))
            .collect();
        serde_json::to_writer(&mut out, &all)?;
        writeln!(out)?;
    }
    Ok(out.flush()?)
}

/// Lists are written as JSON.
fn csv(
    mut file: &File,
    columns: &[Column],
    is_ascii: bool,
    rows: &mut dyn Iterator<Item = anyhow::Result<Cells>>,
) -> anyhow::Result<()> {
    if !is_ascii {
        file.write_all(BYTE_ORDER_MARK.as_bytes())?;
    }
    let mut out = csv::Writer::from_writer(file);
    out.write_record(columns.iter().map(|(name, _)| name))?;
    for cells in rows {
        let cells = cells?;
        for (name, _) in columns {
            let text = match cells.get(*name) {
                None | Some(Value::Null) => "".into(),
                Some(Value::String(text)) => inert(text, *name == "file"),
                Some(other) => other.to_string().into(),
            };
            out.write_field(&*text)?;
        }
        out.write_record(None::<&str>)?;
    }
    Ok(out.flush()?)
}

/// Text that a spreadsheet does not take for a formula. A path stays a valid one, and is not taken for a number or a date either.
fn inert(text: &str, is_path: bool) -> Cow<'_, str> {
    let is_formula = text.trim_start().starts_with(['=', '+', '-', '@']);
    let has_extension = text
        .rsplit_once('.')
        .is_some_and(|(_, end)| end.starts_with(char::is_alphabetic));
    if is_path && (is_formula || !has_extension) {
        format!("./{text}").into()
    } else if is_formula && text.parse::<f64>().is_err() {
        format!("'{text}").into()
    } else {
        text.into()
    }
}
