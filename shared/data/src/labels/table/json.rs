//! Tables in JSON: one record on each line, a list of records, an object from file names to classes or records, and what
//! pandas writes by default.

use super::{COLUMNS_MAX, Cells};
use crate::sources::budget::{Budget, CELL_BYTES, ROW_BYTES};
use crate::sources::text::count;
use anyhow::{Context, ensure};
use serde_json::value::RawValue;
use serde_json::{Map, Value};
use std::borrow::Cow;
use std::collections::HashMap;

/// The memory of a parsed key or value, without its text.
const VALUE_BYTES: u64 = 100;

/// Collects records whose fields may differ.
#[derive(Default)]
pub(super) struct Records {
    pub(super) cells: Cells,
    columns: HashMap<String, usize>,
}

impl Records {
    /// The memory of so many rows, without their text. Each counts as long as the longest.
    pub(super) fn memory(&self, rows: usize) -> u64 {
        rows as u64 * (ROW_BYTES + CELL_BYTES * self.columns.len() as u64)
    }

    pub(super) fn push(&mut self, record: &Map<String, Value>) -> anyhow::Result<()> {
        let mut row = Vec::new();
        for (field, value) in record {
            let column = *self.columns.entry(field.clone()).or_insert_with(|| {
                self.cells.headings.push(field.clone());
                self.cells.headings.len() - 1
            });
            ensure!(
                column < FIELDS_MAX,
                "its records have more than {FIELDS_MAX} different fields"
            );
            row.resize(row.len().max(column + 1), String::new());
            row[column] = cell(value);
        }
        let mut cells = csv::StringRecord::with_capacity(row.iter().map(String::len).sum(), row.len());
        cells.extend(row);
        self.cells.rows.push(cells);
        Ok(())
    }
}

/// Rows are as long as their last field is far, so the limit is lower than for other tables.
const FIELDS_MAX: usize = COLUMNS_MAX / 66;

/// About the memory that this JSON text takes once it is parsed.
pub(super) fn memory(text: &str) -> u64 {
    VALUE_BYTES * (count(text, b",:") + 3 * count(text, b"[{"))
}

/// Python writes these, which JSON does not have.
pub(in crate::labels) const NOT_FINITE: [&str; 3] = ["-Infinity", "Infinity", "NaN"];

/// Makes the values in [`NOT_FINITE`] empty.
pub(in crate::labels) fn without_nan(text: &str) -> Cow<'_, str> {
    with_nan_as(text, ["null"; 3])
}

/// Replaces each value in [`NOT_FINITE`], except in strings.
pub(in crate::labels) fn with_nan_as<'a>(text: &'a str, values: [&str; 3]) -> Cow<'a, str> {
    if !text.contains("NaN") && !text.contains("Infinity") {
        return text.into();
    }
    let mut valid = String::with_capacity(text.len());
    let mut is_quoted = false;
    for piece in text.split_inclusive('"') {
        if is_quoted {
            valid.push_str(piece);
        } else {
            valid.push_str(
                &piece
                    .replace(NOT_FINITE[0], values[0])
                    .replace(NOT_FINITE[1], values[1])
                    .replace(NOT_FINITE[2], values[2]),
            );
        }
        let backslashes = piece
            .bytes()
            .rev()
            .skip(1)
            .take_while(|&byte| byte == b'\\')
            .count();
        is_quoted ^= backslashes % 2 == 0;
    }
    valid.into()
}

/// `None` if the file holds something other than a table.
pub(super) fn cells(name: &str, text: &str, budget: &Budget) -> anyhow::Result<Option<Cells>> {
    let text = &without_nan(text);
    let mut records = Records::default();
    let mut values = serde_json::Deserializer::from_str(text)
        .into_iter::<&RawValue>()
        .peekable();
    let mut is_first = true;
    while let Some(value) = values.next() {
        let invalid = || format!("{name} is not valid JSON");
        let value = value.with_context(invalid)?.get();
        let parsed = memory(value);
        budget.check_memory(name, parsed)?;
        let value = serde_json::from_str(value).with_context(invalid)?;
        let is_alone = std::mem::take(&mut is_first) && values.peek().is_none();
        let more = if is_alone { records_of(value) } else { one(value) };
        let rows = records.cells.rows.len() + more.len();
        for record in more {
            let Value::Object(record) = record else {
                return Ok(None);
            };
            records
                .push(&record)
                .with_context(|| format!("{name} cannot be used"))?;
            budget.check_memory(name, parsed + records.memory(rows))?;
        }
    }
    budget.take_memory(name, records.memory(records.cells.rows.len()))?;
    Ok(Some(records.cells))
}

/// Records are made one at a time, because all together can be far larger than their file.
type LazyRecords = Box<dyn ExactSizeIterator<Item = Value>>;

fn one(record: Value) -> LazyRecords {
    Box::new(std::iter::once(record))
}

/// The records of a file that is one value.
fn records_of(value: Value) -> LazyRecords {
    let pair = |file: Value, label: Value| serde_json::json!({"file": file, "label": label});
    let object = match value {
        Value::Array(items) => {
            let record = move |item: Value| match item {
                Value::Array(cells) if cells.len() == 2 => pair(cells[0].clone(), cells[1].clone()),
                // A task of Label Studio.
                ref task if let Some(results) = task["annotations"][0]["result"].as_array() => {
                    let choices = results
                        .iter()
                        .filter_map(|result| result["value"]["choices"].as_array());
                    pair(
                        task["data"]["image"].clone(),
                        choices.flatten().cloned().collect(),
                    )
                }
                other => other,
            };
            return Box::new(items.into_iter().map(record));
        }
        Value::Object(object) => object,
        other => return one(other),
    };
    if let Some(records) = coco_classes(&object) {
        return Box::new(records.into_iter());
    }
    let lists = Vec::from_iter(object.values().filter_map(Value::as_array));
    if let ([list], 1..=3) = (&lists[..], object.len())
        && list
            .first()
            .is_some_and(|first| first.is_object() || first.is_array())
    {
        return records_of(object.into_values().find(Value::is_array).unwrap_or_default());
    }
    let are_columns = object
        .keys()
        .any(|heading| super::link::is_file_heading(&crate::sources::names::plain(heading)));
    match object.values().next().filter(|_| are_columns) {
        Some(Value::Object(rows)) => {
            let rows: Vec<String> = rows.keys().cloned().collect();
            Box::new(rows.into_iter().map(move |row| row_of(&object, row)))
        }
        Some(Value::Array(rows)) => Box::new((0..rows.len()).map(move |row| row_of(&object, row))),
        Some(_) => one(Value::Object(object)),
        None => Box::new(object.into_iter().map(move |(file, value)| match value {
            Value::Object(mut record) => {
                record.insert("file".into(), file.into());
                Value::Object(record)
            }
            label => pair(file.into(), label),
        })),
    }
}

/// A COCO file whose annotations have no positions, as those of camera traps. The images of one location are a group.
fn coco_classes(file: &Map<String, Value>) -> Option<Vec<Value>> {
    let list = |key: &str| file.get(key)?.as_array();
    let by_id = |key: &str| {
        Some(HashMap::<String, &Value>::from_iter(
            list(key)?.iter().map(|one| (cell(&one["id"]), one)),
        ))
    };
    let annotations = list("annotations").filter(|all| {
        all.iter()
            .all(|one| one["bbox"].is_null() && one["segmentation"].is_null())
    })?;
    let (images, categories) = (by_id("images")?, by_id("categories").filter(|all| all.len() > 1)?);
    let record = |annotation: &Value| {
        let (image, category) = (
            images.get(&cell(&annotation["image_id"]))?,
            categories.get(&cell(&annotation["category_id"]))?,
        );
        Some(
            serde_json::json!({"file": cell(&image["file_name"]), "label": cell(&category["name"]), "group": cell(&image["location"])}),
        )
    };
    Some(Vec::from_iter(annotations.iter().filter_map(record))).filter(|records| !records.is_empty())
}

fn row_of(columns: &Map<String, Value>, row: impl serde_json::value::Index) -> Value {
    let cells = columns
        .iter()
        .map(|(heading, column)| (heading.clone(), column[&row].clone()));
    Value::Object(cells.collect())
}

fn cell(value: &Value) -> String {
    match value {
        Value::String(text) => text.trim().into(),
        Value::Array(items) => Vec::from_iter(items.iter().map(cell)).join("|"),
        Value::Object(fields) => fields.get("path").map(cell).unwrap_or_default(),
        Value::Null => String::new(),
        other => other.to_string(),
    }
}
