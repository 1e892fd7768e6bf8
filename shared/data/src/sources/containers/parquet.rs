//! Reads Parquet files. On the Hugging Face Hub, an image is a group of `bytes` and `path`, and the names of the classes are in
//! the file's metadata.

mod boxes;
mod extent;
mod records;
pub(super) mod stream;

pub use boxes::BoxColumns;
pub(crate) use records::headings;
pub use records::{each_file, is_plain_table};

use super::{Opener, Room};
use crate::sources::blob::{Blob, Place, Reader};
use crate::sources::budget::{Budget, CELL_BYTES, ROW_BYTES};
use crate::sources::cells::{Cells, FILES};
use crate::sources::names::{last, plain};
use crate::sources::note::listed;
use crate::sources::scan::Entry;
use anyhow::{Context, anyhow, bail, ensure};
use bytes::Bytes;
use csv::StringRecord;
use imgcalc_program::printable;
use parquet::basic::{Compression, ConvertedType, Type};
use parquet::column::reader::{ColumnReader, ColumnReaderImpl};
use parquet::data_type::DataType;
use parquet::file::reader::{ChunkReader, FileReader, Length, RowGroupReader, SerializedFileReader};
use parquet::schema::types::ColumnDescriptor;
use std::io::{Seek, SeekFrom};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

/// Number of rows that are decoded at a time.
const BATCH_ROWS: usize = 16;
/// Memory that a value of a list takes while it is decoded.
const VALUE_BYTES: u64 = 64;
/// Longer cells are cut, because no class or path is that long.
const CELL_BYTES_MAX: usize = 4096;

/// The contents of a Parquet file.
pub struct Rows {
    /// The name and the image of each row; empty if the file holds no images.
    pub(crate) images: Vec<(String, Blob)>,
    pub has_images: bool,
    /// The other columns.
    pub cells: Cells,
    pub(crate) boxes: Option<BoxColumns>,
}

pub(super) fn rows(blob: &Arc<Blob>, opener: &Opener<'_>, room: Room<'_>) -> anyhow::Result<Rows> {
    guarded(|| {
        let file = File::open(blob)?;
        opener.go_on(file.rows())?;
        let column = file.image_column(opener.options.labels.file_column.as_deref())?;
        room.list(column.map_or(0, |_| file.rows()), 0)?;
        let mut cells = file.cells(room)?;
        let mut images = Vec::new();
        if let Some(column) = column {
            file.images(column, opener, room, &mut images)?;
            ensure!(images.len() == cells.rows.len(), "its columns differ in length");
            let (inner, beside) = file.path_columns(column, &cells);
            let is_filled = |at: &usize| cells.column(*at).any(|cell| !cell.is_empty());
            let path = inner.into_iter().chain(beside).find(is_filled).or(inner);
            for (number, ((name, _), row)) in images.iter_mut().zip(&cells.rows).enumerate() {
                let file = path.map_or("", |path| &row[path]);
                room.hold(4 * file.len() as u64)?;
                *name = row_name(number, file);
            }
            cells.files = path;
        }
        // Without any bytes, the paths name files beside this one.
        let has_images = images
            .iter()
            .any(|(_, blob)| blob.bytes > 0 || matches!(blob.place, Place::Unread));
        images.retain(|_| has_images);
        Ok(Rows {
            images,
            has_images,
            boxes: BoxColumns::of(&file, &cells.headings),
            cells,
        })
    })
}

/// The cells of a Parquet file that holds no images; `None` if it does.
pub(crate) fn table_of(entry: &Entry, budget: &Budget) -> anyhow::Result<Option<Cells>> {
    guarded(|| {
        let file = File::open(&Arc::new(entry.blob.clone()))?;
        ensure!(
            file.rows() <= crate::sources::scan::FILES_MAX,
            "it has too many rows"
        );
        if file.columns().any(|(_, column)| is_binary(column)) {
            return Ok(None);
        }
        file.cells(Room {
            budget,
            name: &entry.name,
        })
        .map(Some)
    })
}

/// The library panics on some damaged files.
fn guarded<T>(read: impl FnOnce() -> anyhow::Result<T>) -> anyhow::Result<T> {
    catch_unwind(AssertUnwindSafe(read)).unwrap_or_else(|_| Err(anyhow!("it is damaged")))
}

struct File(SerializedFileReader<Chunks>);

impl File {
    fn open(blob: &Arc<Blob>) -> anyhow::Result<File> {
        let file = SerializedFileReader::new(Chunks(blob.clone())).context("it is damaged or truncated")?;
        for column in file
            .metadata()
            .row_groups()
            .iter()
            .flat_map(|group| group.columns())
        {
            use Compression::{GZIP, SNAPPY, UNCOMPRESSED, ZSTD};
            ensure!(
                matches!(column.compression(), UNCOMPRESSED | SNAPPY | GZIP(_) | ZSTD(_)),
                "it is compressed with {}; write it again with Snappy or Zstandard",
                column.compression()
            );
        }
        extent::check(blob, file.metadata())?;
        Ok(File(file))
    }

    fn rows(&self) -> usize {
        let groups = self.0.metadata().row_groups().iter();
        groups.fold(0, |sum, group| sum.saturating_add(group.num_rows() as usize))
    }

    fn columns(&self) -> impl Iterator<Item = (usize, &ColumnDescriptor)> {
        let schema = self.0.metadata().file_metadata().schema_descr();
        schema.columns().iter().map(|column| &**column).enumerate()
    }

    fn column(&self, number: usize) -> Arc<ColumnDescriptor> {
        self.0.metadata().file_metadata().schema_descr().column(number)
    }

    /// The path of a column, without the levels that only make it a list or an image.
    fn heading(&self, number: usize) -> String {
        let column = self.column(number);
        let is_own = |(at, part): &(usize, &String)| {
            *at == 0 || !["list", "element", "item", "bytes"].contains(&&***part)
        };
        let parts = column.path().parts().iter().enumerate().filter(is_own);
        Vec::from_iter(parts.map(|(_, part)| &**part)).join(".")
    }

    fn image_column(&self, chosen: Option<&str>) -> anyhow::Result<Option<usize>> {
        let binary = self.columns().filter(|(_, column)| is_binary(column));
        let all = Vec::from_iter(binary.map(|(number, _)| (number, self.heading(number))));
        let named = |names: &[&str]| all.iter().find(|(_, heading)| names.contains(&&*plain(heading)));
        let found = match (chosen, &all[..]) {
            (_, []) => return Ok(None),
            (Some(chosen), _) => named(&[&plain(chosen)]),
            (None, [only]) => Some(only),
            (None, _) => named(&["image", "img", "jpg", "png"]),
        };
        let headings = listed(all.iter().map(|(_, heading)| heading));
        let (number, _) = found
            .with_context(|| format!("its columns of files are {headings}; choose one with --file-column"))?;
        ensure!(
            self.column(*number).max_rep_level() == 0,
            "each of its rows holds a list of images, not one image"
        );
        Ok(Some(*number))
    }

    fn images(
        &self,
        number: usize,
        opener: &Opener<'_>,
        room: Room<'_>,
        images: &mut Vec<(String, Blob)>,
    ) -> anyhow::Result<()> {
        for group in 0..self.0.num_row_groups() {
            opener.go_on(images.len())?;
            let group = self.0.get_row_group(group)?;
            let mut push = |blob: Blob| images.push((String::new(), blob));
            if !opener.spool.wants_images() {
                let rows = group.metadata().num_rows().max(0) as u64;
                let bytes = group.metadata().column(number).compressed_size().max(0) as u64 / rows.max(1);
                (0..rows).for_each(|_| {
                    push(Blob {
                        place: Place::Unread,
                        bytes,
                    })
                });
                continue;
            }
            let ColumnReader::ByteArrayColumnReader(reader) = group.get_column_reader(number)? else {
                bail!("it is damaged");
            };
            each_row(reader, &self.column(number), |values| {
                let mut file = values.first().map_or(&[][..], |value| value.data());
                let bytes = file.len() as u64;
                room.unpack(bytes)?;
                push(opener.spool.keep(&mut file, bytes)?);
                Ok(())
            })?;
        }
        Ok(())
    }

    fn cells(&self, room: Room<'_>) -> anyhow::Result<Cells> {
        let numbers = self.plain_columns();
        room.hold(self.rows() as u64 * (ROW_BYTES + CELL_BYTES * numbers.len() as u64))?;
        let mut cells = Cells::headed(numbers.iter().map(|&number| self.heading(number)).collect());
        let boxes = BoxColumns::of(self, &cells.headings);
        for group in 0..self.0.num_row_groups() {
            let group = self.0.get_row_group(group)?;
            check_memory(&*group, room)?;
            let mut rows = vec![StringRecord::new(); group.metadata().num_rows() as usize];
            for (at, &number) in numbers.iter().enumerate() {
                let is_whole = boxes.as_ref().is_some_and(|boxes| boxes.contains(at));
                let bytes_max = if is_whole { usize::MAX } else { CELL_BYTES_MAX };
                let mut rest = rows.iter_mut();
                self.each_cell(&*group, number, bytes_max, room, |cell| {
                    room.hold(2 * cell.len() as u64)?;
                    rest.next()
                        .context("its columns differ in length")?
                        .push_field(cell);
                    Ok(())
                })?;
                ensure!(rest.next().is_none(), "its columns differ in length");
            }
            cells.rows.extend(rows);
        }
        cells.class_names = cells
            .headings
            .iter()
            .map(|heading| self.class_names(heading))
            .collect();
        Ok(cells)
    }

    /// The numbers of the columns whose values can be shown as text.
    fn plain_columns(&self) -> Vec<usize> {
        let is_plain = |column: &ColumnDescriptor| {
            !is_binary(column) && !matches!(column.physical_type(), Type::INT96 | Type::FIXED_LEN_BYTE_ARRAY)
        };
        Vec::from_iter(
            self.columns()
                .filter(|(_, column)| is_plain(column))
                .map(|(number, _)| number),
        )
    }

    /// The positions of the headings under which the images of a column may have their paths: that in its own group, and the others.
    fn path_columns(&self, image_column: usize, cells: &Cells) -> (Option<usize>, Vec<usize>) {
        let heading = self.heading(image_column) + ".path";
        let inner = cells.headings.iter().position(|other| *other == heading);
        let beside = (0..cells.headings.len()).filter(|&at| FILES.contains(&&*cells.key(at)));
        (inner, beside.filter(|&at| Some(at) != inner).collect())
    }

    /// Calls `take` with the text of each row of a plain column.
    fn each_cell(
        &self,
        group: &dyn RowGroupReader,
        number: usize,
        bytes_max: usize,
        room: Room<'_>,
        mut take: impl FnMut(&str) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let column = &self.column(number);
        let mut push = |values: Vec<String>| {
            let cell = values.join("|");
            room.unpack(cell.len() as u64)?;
            take(cell[..cell.floor_char_boundary(bytes_max)].trim())
        };
        match group.get_column_reader(number)? {
            ColumnReader::BoolColumnReader(reader) => each_row(reader, column, |row| push(texts(row))),
            ColumnReader::Int32ColumnReader(reader) => each_row(reader, column, |row| push(texts(row))),
            ColumnReader::Int64ColumnReader(reader) => each_row(reader, column, |row| push(texts(row))),
            ColumnReader::FloatColumnReader(reader) => each_row(reader, column, |row| push(texts(row))),
            ColumnReader::DoubleColumnReader(reader) => each_row(reader, column, |row| push(texts(row))),
            ColumnReader::ByteArrayColumnReader(reader) => each_row(reader, column, |row| {
                room.budget
                    .check_memory(room.name, row.iter().map(|text| 2 * text.len() as u64).sum())?;
                push(
                    row.iter()
                        .map(|text| String::from_utf8_lossy(text.data()).into())
                        .collect(),
                )
            }),
            _ => bail!("it is damaged"),
        }
    }

    /// The Hub's description of the columns.
    fn features(&self) -> Option<serde_json::Value> {
        let metadata = self.0.metadata().file_metadata().key_value_metadata()?;
        let text = metadata
            .iter()
            .find(|pair| pair.key == "huggingface")?
            .value
            .as_ref()?;
        let metadata: serde_json::Value = serde_json::from_str(text).ok()?;
        Some(metadata["info"]["features"].clone())
    }

    fn class_names(&self, heading: &str) -> Option<Vec<String>> {
        let feature = &self.features()?[heading];
        let names = [
            &feature["names"],
            &feature["feature"]["names"],
            &feature[0]["names"],
        ];
        names
            .into_iter()
            .find_map(|names| serde_json::from_value(names.clone()).ok())
    }
}

fn row_name(number: usize, path: &str) -> String {
    let file = printable(last(&path.replace('\\', "/")));
    format!("row {number} {file}").trim_end().into()
}

/// Pages and lists are unpacked whole, before their values can be counted.
fn check_memory(group: &dyn RowGroupReader, room: Room<'_>) -> anyhow::Result<()> {
    for column in group.metadata().columns() {
        let growth = column
            .uncompressed_size()
            .saturating_sub(column.compressed_size())
            .max(0) as u64;
        let in_lists = column
            .num_values()
            .saturating_sub(group.metadata().num_rows())
            .max(0) as u64;
        room.budget.check_memory(
            room.name,
            in_lists.saturating_mul(VALUE_BYTES).saturating_add(growth),
        )?;
    }
    Ok(())
}

fn is_binary(column: &ColumnDescriptor) -> bool {
    column.physical_type() == Type::BYTE_ARRAY
        && column.converted_type() == ConvertedType::NONE
        && column.logical_type_ref().is_none()
}

fn texts<T: ToString>(values: &[T]) -> Vec<String> {
    values.iter().map(T::to_string).collect()
}

/// Calls `take` with the values of each row: none for an empty cell, and several for a list.
fn each_row<T: DataType>(
    mut reader: ColumnReaderImpl<T>,
    column: &ColumnDescriptor,
    mut take: impl FnMut(&[T::T]) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    loop {
        let (mut defined, mut repeated, mut values) = (Vec::new(), Vec::new(), Vec::new());
        let (_, _, levels) =
            reader.read_records(BATCH_ROWS, Some(&mut defined), Some(&mut repeated), &mut values)?;
        if levels == 0 {
            return Ok(());
        }
        let (mut start, mut end) = (0, 0);
        for level in 0..levels {
            end += usize::from(
                defined
                    .get(level)
                    .is_none_or(|&depth| depth == column.max_def_level()),
            );
            if repeated.get(level + 1).is_none_or(|&depth| depth == 0) {
                take(&values[start..end])?;
                start = end;
            }
        }
    }
}

struct Chunks(Arc<Blob>);

impl Length for Chunks {
    fn len(&self) -> u64 {
        self.0.bytes
    }
}

impl ChunkReader for Chunks {
    type T = Reader;

    /// The library reads only headers this way.
    fn get_read(&self, start: u64) -> parquet::errors::Result<Reader> {
        let mut reader = self.0.reader().in_small_blocks();
        reader.seek(SeekFrom::Start(start))?;
        Ok(reader)
    }

    fn get_bytes(&self, start: u64, length: usize) -> parquet::errors::Result<Bytes> {
        Ok(self.0.part(start..start.saturating_add(length as u64))?.into())
    }
}
