//! The rows of a Parquet file with all their values, as the files of WebDataset's samples.

use super::{File, guarded};
use crate::sources::scan::Entry;
use anyhow::{Context, ensure};
use chrono::{DateTime, NaiveTime, TimeDelta};
use parquet::basic::Type;
use parquet::file::reader::FileReader;
use parquet::record::{Field, Row};
use serde_json::{Map, Value};
use std::sync::Arc;

/// The names of the columns; empty if the file cannot be read.
pub(crate) fn headings(entry: &Entry) -> Vec<String> {
    let all = |file: File| file.columns().map(|(number, _)| file.heading(number)).collect();
    guarded(|| File::open(&Arc::new(entry.blob.clone())).map(all)).unwrap_or_default()
}

/// Whether a file can be read, and has no column that could hold images.
pub fn is_plain_table(entry: &Entry) -> bool {
    let file = guarded(|| File::open(&Arc::new(entry.blob.clone())));
    file.is_ok_and(|file| !file.columns().any(|(_, column)| super::is_binary(column)))
}

/// Calls `take` with the number of each row, and with the extension and the bytes of each of its files but the image. Binary
/// values get files of their own, such as `mask.png`, and all others are in `json`. Returns whether times were cut to milliseconds.
pub fn each_file(
    entry: &Entry,
    image_column: Option<&str>,
    mut take: impl FnMut(usize, &str, &[u8]) -> anyhow::Result<()>,
) -> anyhow::Result<bool> {
    guarded(|| {
        let file = File::open(&Arc::new(entry.blob.clone()))?;
        let image = file.image_column(image_column)?.context("it holds no images")?;
        let image = file.column(image).path().string();
        let headings = file.columns().map(|(number, _)| file.heading(number));
        let classes =
            Vec::from_iter(headings.filter_map(|heading| Some((file.class_names(&heading)?, heading))));
        // A batch holds that many images in memory.
        for (number, row) in file
            .0
            .get_row_iter(None)?
            .with_batch_size(super::BATCH_ROWS)
            .enumerate()
        {
            let row = row?;
            let mut record = Record::default();
            record.flatten("", &row, &image)?;
            for (names, heading) in &classes {
                let name = |label: &Value| Some(Value::from(names.get(label.as_u64()? as usize)?.as_str()));
                let named = record.fields.get(heading).and_then(|labels| match labels {
                    Value::Array(labels) => labels.iter().map(name).collect(),
                    label => name(label),
                });
                if let Some(named) = named {
                    record.fields.entry(format!("{heading}_name")).or_insert(named);
                }
            }
            take(number, "json", &serde_json::to_vec(&record.fields)?)?;
            for (extension, bytes) in record.files {
                take(number, &extension, bytes)?;
            }
        }
        Ok(file
            .columns()
            .any(|(_, column)| column.physical_type() == Type::INT96))
    })
}

#[derive(Default)]
struct Record<'a> {
    fields: Map<String, Value>,
    files: Vec<(String, &'a [u8])>,
}

impl<'a> Record<'a> {
    /// The fields of a group get names such as `image.path`.
    fn flatten(&mut self, prefix: &str, row: &'a Row, image: &str) -> anyhow::Result<()> {
        for (name, field) in row.get_column_iter() {
            let path = format!("{prefix}{name}");
            if let Field::Group(inner) = field {
                self.flatten(&format!("{path}."), inner, image)?;
            } else if path != image {
                let value = self.value(path.strip_suffix(".bytes").unwrap_or(&path), field);
                ensure!(
                    self.fields.insert(path, value).is_none(),
                    "two of its columns have the same name"
                );
            }
        }
        Ok(())
    }

    /// What JSON has no type for becomes text: decimals, times in ISO 8601, NaN, and the name of the file that holds bytes.
    fn value(&mut self, column: &str, field: &'a Field) -> Value {
        let float = |text: String| text.parse().map_or(Value::String(text), Value::Number);
        let time = |since: TimeDelta| (NaiveTime::MIN + since).to_string().into();
        let moment = |moment: Option<DateTime<chrono::Utc>>, count: i64| {
            moment.map_or(count.into(), |moment| format!("{:?}", moment.naive_utc()).into())
        };
        match *field {
            Field::Null => Value::Null,
            Field::Bool(value) => value.into(),
            Field::Byte(value) => value.into(),
            Field::Short(value) => value.into(),
            Field::Int(value) => value.into(),
            Field::Long(value) => value.into(),
            Field::UByte(value) => value.into(),
            Field::UShort(value) => value.into(),
            Field::UInt(value) => value.into(),
            Field::ULong(value) => value.into(),
            Field::Float16(value) => float(format!("{:?}", value.to_f64())),
            Field::Float(value) => float(format!("{value:?}")),
            Field::Double(value) => float(format!("{value:?}")),
            Field::Decimal(_) => field.to_string().trim_end_matches('.').into(),
            Field::Str(ref text) => text.as_str().into(),
            Field::Date(days) => DateTime::from_timestamp(86_400 * i64::from(days), 0)
                .map_or(days.into(), |day| day.date_naive().to_string().into()),
            Field::TimeMillis(count) => time(TimeDelta::milliseconds(count.into())),
            Field::TimeMicros(count) => time(TimeDelta::microseconds(count)),
            Field::TimestampMillis(count) => moment(DateTime::from_timestamp_millis(count), count),
            Field::TimestampMicros(count) => moment(DateTime::from_timestamp_micros(count), count),
            Field::Group(ref row) => row
                .get_column_iter()
                .map(|(name, field)| (name, self.value(column, field)))
                .collect(),
            Field::ListInternal(ref list) => list
                .elements()
                .iter()
                .map(|field| self.value(column, field))
                .collect(),
            Field::MapInternal(ref map) => {
                let pair =
                    |(key, field): &'a (Field, Field)| [key, field].map(|field| self.value(column, field));
                map.entries().iter().map(pair).collect()
            }
            Field::Bytes(ref bytes) => {
                let format = image::guess_format(bytes.data())
                    .ok()
                    .filter(|format| format.reading_enabled());
                let is_image = format.is_some()
                    && crate::files::metadata::Metadata::of(bytes.data())
                        .size()
                        .is_some();
                let extension = format
                    .filter(|_| is_image)
                    .map_or("bin", |format| format.extensions_str()[0]);
                let mut name = column
                    .to_lowercase()
                    .replace(|letter: char| !letter.is_alphanumeric(), "_");
                if self
                    .files
                    .iter()
                    .any(|(other, _)| other.split('.').next() == Some(&name))
                {
                    name = format!("{name}-{}", self.files.len());
                }
                self.files.push((format!("{name}.{extension}"), bytes.data()));
                name.into()
            }
        }
    }
}
