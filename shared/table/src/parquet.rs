//! Writes rows as a Parquet file. Lists have the standard three levels, so that every reader takes them as lists.

use super::cells::{Column, Shape, Type, cell};
use super::view::{ClassRow, TableRow};
use anyhow::Context;
use bytes::Bytes;
use parquet::basic::Compression;
use parquet::data_type::{ByteArray, ByteArrayType, DoubleType, FloatType, Int32Type};
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use parquet::file::writer::{SerializedColumnWriter, SerializedFileWriter};
use parquet::schema::parser::parse_message_type;
use parquet::schema::types::{ColumnPath, Type as SchemaType, TypePtr};
use serde_json::Value;
use std::io::Write;

/// A row group ends after so many rows, values, or bytes of text in one field.
const GROUP_ROWS: usize = 100_000;
const GROUP_VALUES: usize = 4_000_000;
const GROUP_TEXT_BYTES: usize = 64 << 20;

/// The values of one field in a row group, with their definition and repetition levels.
pub struct ParquetWriter {
    column: String,
    /// In a list of records.
    field: Option<&'static str>,
    kind: Type,
    /// The definition level of a value that is there: 1, or 3 in a list.
    depth: i16,
    /// All texts, and where each ends.
    text: Vec<u8>,
    text_ends: Vec<usize>,
    reals: Vec<f32>,
    doubles: Vec<f64>,
    wholes: Vec<i32>,
    definitions: Vec<i16>,
    repetitions: Vec<i16>,
}

impl ParquetWriter {
    pub fn write(
        file: &mut (dyn Write + Send),
        columns: &[Column],
        rows: &mut dyn Iterator<Item = anyhow::Result<TableRow<'_>>>,
    ) -> anyhow::Result<()> {
        let types = columns.iter().map(type_of).collect::<anyhow::Result<_>>()?;
        let schema = SchemaType::group_type_builder("answers")
            .with_fields(types)
            .build()?;
        let mut properties = WriterProperties::builder().set_compression(Compression::SNAPPY);
        // The numbers of a vector neither repeat nor help to find a row.
        for (name, _) in columns
            .iter()
            .filter(|(_, shape)| *shape == Shape::List(Type::Real))
        {
            let path = ColumnPath::new([name.as_str(), "list", "element"].map(String::from).into());
            properties = properties
                .set_column_dictionary_enabled(path.clone(), false)
                .set_column_statistics_enabled(path, EnabledStatistics::None);
        }
        let mut out = SerializedFileWriter::new(file, schema.into(), properties.build().into())?;
        let mut rows = rows.peekable();
        while rows.peek().is_some() {
            let mut fields: Vec<ParquetWriter> = columns.iter().flat_map(fields).collect();
            for row in rows.by_ref().take(GROUP_ROWS) {
                let row = row?;
                for field in &mut fields {
                    match &row {
                        TableRow::Class(row) => field.add_of_class(row),
                        TableRow::Cells(cells) => {
                            field.add(cell(cells, &field.column).unwrap_or(&Value::Null))
                        }
                    }
                }
                if fields.iter().map(|field| field.definitions.len()).sum::<usize>() > GROUP_VALUES
                    || fields.iter().any(|field| field.text.len() > GROUP_TEXT_BYTES)
                {
                    break;
                }
            }
            let mut group = out.next_row_group()?;
            for field in fields {
                field.put(group.next_column()?.context("the schema lacks a column")?)?;
            }
            group.close()?;
        }
        out.close()?;
        Ok(())
    }

    fn add_of_class(&mut self, row: &ClassRow) {
        match &*self.column {
            "file" => self.push_text(&row.file),
            "class" => self.push_text(row.class),
            "step" => self.push_text(row.step()),
            "confidence" => self.reals.push(row.confidence),
            _ => return self.add(&Value::Null),
        }
        self.definitions.push(1);
        self.repetitions.push(0);
    }

    fn push_text(&mut self, text: &str) {
        self.text.extend(text.as_bytes());
        self.text_ends.push(self.text.len());
    }

    fn add(&mut self, cell: &Value) {
        match cell.as_array() {
            Some(all) if !all.is_empty() => {
                for (nth, element) in all.iter().enumerate() {
                    let is_there = self.push(self.field.map_or(element, |name| &element[name]));
                    self.definitions.push(2 + i16::from(is_there));
                    self.repetitions.push(i16::from(nth > 0));
                }
            }
            list => {
                let is_there = list.is_some() || self.push(cell);
                self.definitions.push(is_there.into());
                self.repetitions.push(0);
            }
        }
    }

    /// Returns false for an empty value. A list in a field of text is written as JSON.
    fn push(&mut self, value: &Value) -> bool {
        match (self.kind, value) {
            (_, Value::Null) => return false,
            (Type::Text, Value::String(text)) => self.push_text(text),
            (Type::Text, other) => self.push_text(&other.to_string()),
            (Type::Real, number) => self.reals.push(number.as_f64().unwrap_or(f64::NAN) as f32),
            (Type::Double, number) => self.doubles.push(number.as_f64().unwrap_or(f64::NAN)),
            (Type::Whole, number) => self.wholes.push(number.as_i64().unwrap_or(0) as i32),
        }
        true
    }

    fn put(self, mut out: SerializedColumnWriter<'_>) -> anyhow::Result<()> {
        let definitions = Some(&self.definitions[..]);
        let repetitions = (self.depth > 1).then_some(&self.repetitions[..]);
        match self.kind {
            Type::Text => {
                let texts = slices(self.text, &self.text_ends);
                out.typed::<ByteArrayType>()
                    .write_batch(&texts, definitions, repetitions)
            }
            Type::Real => out
                .typed::<FloatType>()
                .write_batch(&self.reals, definitions, repetitions),
            Type::Double => out
                .typed::<DoubleType>()
                .write_batch(&self.doubles, definitions, repetitions),
            Type::Whole => out
                .typed::<Int32Type>()
                .write_batch(&self.wholes, definitions, repetitions),
        }?;
        Ok(out.close()?)
    }
}

/// The parts of `all` that end at these places.
pub(crate) fn slices(all: Vec<u8>, ends: &[usize]) -> Vec<ByteArray> {
    let all = Bytes::from(all);
    let starts = std::iter::once(&0).chain(ends);
    starts
        .zip(ends)
        .map(|(&start, &end)| all.slice(start..end).into())
        .collect()
}

fn fields((column, shape): &Column) -> Vec<ParquetWriter> {
    let new = |field: Option<&'static str>, kind: Type, depth: i16| ParquetWriter {
        column: column.clone(),
        field,
        kind,
        depth,
        text: Vec::new(),
        text_ends: Vec::new(),
        reals: Vec::new(),
        doubles: Vec::new(),
        wholes: Vec::new(),
        definitions: Vec::new(),
        repetitions: Vec::new(),
    };
    match shape {
        Shape::One(kind) => vec![new(None, *kind, 1)],
        Shape::List(kind) => vec![new(None, *kind, 3)],
        Shape::Records(all) => all.iter().map(|&(name, kind)| new(Some(name), kind, 3)).collect(),
    }
}

fn type_of(column: &Column) -> anyhow::Result<TypePtr> {
    // Such a name may hold that of a class, with any characters.
    if let (name, Shape::One(Type::Real)) = column {
        return Ok(
            SchemaType::primitive_type_builder(name, parquet::basic::Type::FLOAT)
                .build()?
                .into(),
        );
    }
    let message = parse_message_type(&format!("message one {{ {} }}", declaration(column)))?;
    Ok(message.get_fields()[0].clone())
}

fn declaration((name, shape): &Column) -> String {
    let one = |name: &str, kind: Type| match kind {
        Type::Text => format!("optional binary {name} (STRING); "),
        Type::Real => format!("optional float {name}; "),
        Type::Double => format!("optional double {name}; "),
        Type::Whole => format!("optional int32 {name}; "),
    };
    let element = match shape {
        Shape::One(kind) => return one(name, *kind),
        Shape::List(kind) => one("element", *kind),
        Shape::Records(all) => format!(
            "required group element {{ {} }}",
            all.iter()
                .map(|&(name, kind)| one(name, kind))
                .collect::<String>()
        ),
    };
    format!("optional group {name} (LIST) {{ repeated group list {{ {element} }} }} ")
}
