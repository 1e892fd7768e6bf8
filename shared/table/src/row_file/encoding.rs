//! Rows to the columns of a Parquet file, and back. A missing value is 0 or empty.

use super::Header;
use crate::parquet::slices;
use crate::row::{Content, Row, RowKind};
use crate::view::KeptAnswer;
use anyhow::{Context, ensure};
use bytes::Bytes;
use imgcalc_codec::sealed::checksum;
use imgcalc_shared::envelope;
use imgcalc_store::Base;
use imgcalc_store::base::unreadable;
use parquet::basic::Compression;
use parquet::column::reader::ColumnReaderImpl;
use parquet::data_type::{ByteArrayType, DataType, Int64Type};
use parquet::file::metadata::{ColumnChunkMetaData, KeyValue};
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use parquet::file::serialized_reader::SerializedPageReader;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;
use parquet::schema::types::{SchemaDescriptor, Type};
use serde::{Deserialize, Serialize};
use std::sync::{Arc, LazyLock};

const WHAT: &str = "imgcalc-answers";
/// Version 1 had the scores of classes in the text of an answer, and no file with Snappy.
const VERSION: u32 = 2;
/// Stand around the sealed footer, which is thereby found without parsing anything that no checksum covers. JSON never holds them.
const FOOTER_START: &str = "\u{1}imgcalc\u{2}";
const FOOTER_END: &str = "\u{3}";
/// Most footers lie within this many bytes of the file's end.
const TAIL_BYTES: u64 = 8 << 10;
const NUMBERS: usize = 10;

static SCHEMA: LazyLock<Arc<Type>> = LazyLock::new(|| {
    let schema = "message kept_answers {
        required int64 checksum; required int64 kind; required int64 bytes; required int64 stamp; required int64 offset;
        required int64 run; required int64 round; required int64 version; required int64 levels; required int64 flags;
        required binary file (STRING); required binary answer (STRING); required binary values; required binary digest;
        required binary correction (STRING);
    }";
    parse_message_type(schema).expect("the schema is valid").into()
});

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Footer<H> {
    header: H,
    /// The start, length and checksum of each column.
    columns: Vec<(u64, u64, u64)>,
    /// The files of workers are small and soon replaced. Setting Zstandard up for their columns would take longer than it saves.
    #[serde(default)]
    is_snappy: bool,
}

fn compression(is_snappy: bool) -> Compression {
    if is_snappy {
        Compression::SNAPPY
    } else {
        Compression::ZSTD(Default::default())
    }
}

fn numbers_of(row: &Row) -> [u64; NUMBERS] {
    let flags = [
        row.is_by_student,
        row.is_passing,
        row.is_reused,
        row.is_moved,
        row.is_gone,
    ];
    [
        row.content.map_or(0, |content| content.checksum),
        row.kind as u64,
        row.bytes,
        row.stamp,
        row.offset.map_or(0, |offset| offset.wrapping_add(1)),
        row.run,
        row.round,
        row.version.into(),
        row.levels.map_or(0, |(brightest, white)| {
            u64::from(brightest) << 16 | u64::from(white)
        }),
        (0..).zip(flags).map(|(bit, flag)| u64::from(flag) << bit).sum(),
    ]
}

/// Each appends a row's value of one column.
const BINARY_COLUMNS: [fn(&Row, &mut Vec<u8>); 5] = [
    |row, out| out.extend_from_slice(row.name.as_bytes()),
    |row, out| out.extend_from_slice(row.payload.json.as_bytes()),
    |row, out| out.extend_from_slice(&row.payload.values),
    |row, out| {
        if let Some(digest) = row.content.and_then(|content| content.digest) {
            out.extend_from_slice(&digest);
        }
    },
    |row, out| {
        if let Some(correction) = row.correction {
            serde_json::to_writer(out, &correction).expect("a name serialises");
        }
    },
];

fn row_of(numbers: [u64; NUMBERS], binaries: [&[u8]; 5]) -> anyhow::Result<Row> {
    let [
        checksum,
        kind,
        bytes,
        stamp,
        offset,
        run,
        round,
        version,
        levels,
        flags,
    ] = numbers;
    let [name, json, values, digest, correction] = binaries;
    let flag = |bit: u32| flags >> bit & 1 == 1;
    Ok(Row {
        name: str::from_utf8(name)?.into(),
        kind: *RowKind::ALL
            .get(kind as usize)
            .context("a row is of an unknown kind")?,
        payload: KeptAnswer {
            json: str::from_utf8(json)?.into(),
            values: values.into(),
        },
        bytes,
        stamp,
        content: (checksum != 0).then_some(Content {
            checksum,
            digest: digest.try_into().ok(),
        }),
        offset: offset.checked_sub(1),
        run,
        round,
        version: version.try_into()?,
        levels: (levels != 0).then_some(((levels >> 16) as u16, levels as u16)),
        correction: (!correction.is_empty())
            .then(|| serde_json::from_slice(correction))
            .transpose()?,
        is_by_student: flag(0),
        is_passing: flag(1),
        is_reused: flag(2),
        is_moved: flag(3),
        is_gone: flag(4),
    })
}

pub fn encode(header: &Header, rows: &[Row]) -> anyhow::Result<Vec<u8>> {
    let is_snappy = header.note.is_some();
    let properties = WriterProperties::builder()
        .set_compression(compression(is_snappy))
        .set_dictionary_enabled(false)
        .set_statistics_enabled(EnabledStatistics::None)
        .build();
    let mut file = SerializedFileWriter::new(Vec::new(), SCHEMA.clone(), properties.into())?;
    let mut group = file.next_row_group()?;
    let numbers = Vec::from_iter(rows.iter().map(numbers_of));
    for position in 0..NUMBERS {
        let values = Vec::from_iter(numbers.iter().map(|row| row[position] as i64));
        let mut column = group.next_column()?.context("the schema lacks a column")?;
        column.typed::<Int64Type>().write_batch(&values, None, None)?;
        column.close()?;
    }
    for append in BINARY_COLUMNS {
        let mut all = Vec::new();
        let ends = Vec::from_iter(rows.iter().map(|row| {
            append(row, &mut all);
            all.len()
        }));
        let values = slices(all, &ends);
        let mut column = group.next_column()?.context("the schema lacks a column")?;
        column.typed::<ByteArrayType>().write_batch(&values, None, None)?;
        column.close()?;
    }
    let group = group.close()?;
    file.flush()?;
    let columns = Vec::from_iter(group.columns().iter().map(|column| {
        let (start, length) = column.byte_range();
        (
            start,
            length,
            checksum(&file.inner()[start as usize..][..length as usize]),
        )
    }));
    let sealed = String::from_utf8(envelope::seal_densely(
        WHAT,
        VERSION,
        &Footer {
            header,
            columns,
            is_snappy,
        },
    ))?;
    file.append_key_value_metadata(KeyValue::new(
        WHAT.into(),
        format!("{FOOTER_START}{sealed}{FOOTER_END}"),
    ));
    Ok(file.into_inner()?)
}

/// `None` if these last bytes of a file do not reach back to it.
fn footer_in(key: &str, tail: &[u8]) -> Option<anyhow::Result<Footer<Header>>> {
    let sealed = &tail[memchr::memmem::rfind(tail, FOOTER_START.as_bytes())? + FOOTER_START.len()..];
    let sealed = &sealed[..memchr::memmem::find(sealed, FOOTER_END.as_bytes())?];
    Some(
        envelope::open_long(WHAT, VERSION, sealed).map_err(|why| unreadable::failure(key, "is", &why).into()),
    )
}

fn footer_of_whole(key: &str, file: &[u8]) -> anyhow::Result<Footer<Header>> {
    footer_in(key, file).ok_or_else(|| unreadable::failure(key, "is", &"it has no footer"))?
}

fn footer(base: &Base, key: &str, bytes: u64) -> anyhow::Result<Footer<Header>> {
    let tail = base.get_range(key, bytes.saturating_sub(TAIL_BYTES)..bytes)?;
    footer_in(key, &tail).unwrap_or_else(|| footer_of_whole(key, &base.get(key)?))
}

pub(super) fn header(base: &Base, key: &str, bytes: u64) -> anyhow::Result<Header> {
    Ok(footer(base, key, bytes)?.header)
}

impl Footer<Header> {
    /// `file` may end after that column.
    fn column<T: DataType>(&self, key: &str, file: &Bytes, position: usize) -> anyhow::Result<Vec<T::T>> {
        let &(start, length, expected) = self.columns.get(position).context("a column is missing")?;
        let pages = file.get(start as usize..start.saturating_add(length) as usize);
        ensure!(
            pages.map(checksum) == Some(expected),
            unreadable::failure(key, "is", &"a column does not match its checksum")
        );
        let rows = self.header.contents.rows as usize;
        let descriptor = SchemaDescriptor::new(SCHEMA.clone()).column(position);
        let metadata = ColumnChunkMetaData::builder(descriptor.clone())
            .set_compression(compression(self.is_snappy))
            .set_data_page_offset(start as i64)
            .set_total_compressed_size(length as i64)
            .set_num_values(rows as i64)
            .build()?;
        let pages = SerializedPageReader::new(Arc::new(file.clone()), &metadata, rows, None)?;
        let mut values = Vec::new();
        ColumnReaderImpl::<T>::new(descriptor, Box::new(pages)).read_records(
            rows,
            None,
            None,
            &mut values,
        )?;
        ensure!(values.len() == rows, "{key} lacks some of its rows");
        Ok(values)
    }
}

pub(super) fn rows(base: &Base, key: &str) -> anyhow::Result<Vec<Row>> {
    let file = base.get(key)?;
    let footer = footer_of_whole(key, &file)?;
    let numbers = (0..NUMBERS).map(|position| footer.column::<Int64Type>(key, &file, position));
    let numbers = numbers.collect::<anyhow::Result<Vec<_>>>()?;
    let binaries = (0..BINARY_COLUMNS.len())
        .map(|position| footer.column::<ByteArrayType>(key, &file, NUMBERS + position));
    let binaries = binaries.collect::<anyhow::Result<Vec<_>>>()?;
    let row = |at: usize| {
        row_of(
            std::array::from_fn(|column| numbers[column][at] as u64),
            std::array::from_fn(|column| binaries[column][at].data()),
        )
    };
    (0..numbers[0].len())
        .map(row)
        .collect::<anyhow::Result<_>>()
        .with_context(|| envelope::newer(format!("the rows of {key}")))
}

/// The checksums of the images in a file, which are read without its answers.
pub fn checksums(base: &Base, key: &str, bytes: u64) -> anyhow::Result<Vec<u64>> {
    let footer = footer(base, key, bytes)?;
    let &(start, length, _) = footer.columns.first().context("a column is missing")?;
    let values = footer.column::<Int64Type>(key, &base.get_range(key, 0..start + length)?, 0)?;
    Ok(values
        .into_iter()
        .filter(|&value| value != 0)
        .map(|value| value as u64)
        .collect())
}
