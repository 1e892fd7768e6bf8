//! Tables in JSON: one record on each line, a list of records, an object from file names to classes or records, and what
//! pandas writes by default.

use super::{COLUMNS_MAX, Cells};
use anyhow::{Context, ensure};
use serde_json::{Map, Value};
use std::collections::HashMap;

/// Collects records whose fields may differ.
#[derive(Default)]
pub(super) struct Records {
    pub(super) cells: Cells,
    columns: HashMap<String, usize>,
}

impl Records {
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
        self.cells.rows.push(row.into());
        Ok(())
    }
}

/// Rows are as long as their last field is far, so the limit is lower than for other tables.
const FIELDS_MAX: usize = COLUMNS_MAX / 66;

/// `None` if the file holds something other than a table.
pub(super) fn cells(name: &str, text: &str) -> anyhow::Result<Option<Cells>> {
    let mut records = Records::default();
    let mut values = serde_json::Deserializer::from_str(text)
        .into_iter::<Value>()
        .peekable();
    let mut is_first = true;
    while let Some(value) = values.next() {
        let value = value.with_context(|| format!("{name} is not valid JSON"))?;
        let is_alone = std::mem::take(&mut is_first) && values.peek().is_none();
        for record in if is_alone { records_of(value) } else { vec![value] } {
            let Value::Object(record) = record else {
                return Ok(None);
            };
            records
                .push(&record)
                .with_context(|| format!("{name} cannot be used"))?;
        }
    }
    Ok(Some(records.cells))
}

/// The records of a file that is one value.
fn records_of(value: Value) -> Vec<Value> {
    let pair = |file: Value, label: Value| serde_json::json!({"file": file, "label": label});
    let object = match value {
        Value::Array(items) => {
            let record = |item: Value| match item {
                Value::Array(cells) if cells.len() == 2 => pair(cells[0].clone(), cells[1].clone()),
                other => other,
            };
            return items.into_iter().map(record).collect();
        }
        Value::Object(object) => object,
        other => return vec![other],
    };
    let lists = Vec::from_iter(object.values().filter_map(Value::as_array));
    if let ([list], 1..=3) = (&lists[..], object.len())
        && list
            .first()
            .is_some_and(|first| first.is_object() || first.is_array())
    {
        return records_of(Value::Array(list.to_vec()));
    }
    let are_columns = object
        .keys()
        .any(|heading| super::link::is_file_heading(&crate::sources::names::plain(heading)));
    match object.values().next().filter(|_| are_columns) {
        Some(Value::Object(rows)) => rows.keys().map(|row| row_of(&object, row)).collect(),
        Some(Value::Array(rows)) => (0..rows.len()).map(|row| row_of(&object, row)).collect(),
        Some(_) => vec![Value::Object(object)],
        None => Vec::from_iter(object.into_iter().map(|(file, value)| match value {
            Value::Object(mut record) => {
                record.insert("file".into(), file.into());
                Value::Object(record)
            }
            label => pair(file.into(), label),
        })),
    }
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
