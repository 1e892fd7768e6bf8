//! Reads the images of a Parquet file one row group after the other. Of the other columns, only their paths are decoded.

use super::{CELL_BYTES_MAX, File, check_memory, each_row, guarded, row_name};
use crate::sources::budget::ROW_BYTES;
use crate::sources::cells::Cells;
use crate::sources::containers::Room;
use crate::sources::containers::read_ahead::{PIECE_BYTES, ReadAhead};
use anyhow::{Context, bail, ensure};
use parquet::column::reader::ColumnReader;
use parquet::file::metadata::RowGroupMetaData;
use parquet::file::reader::FileReader;
use std::ops::Range;
use std::sync::Arc;

const UNEVEN: &str = "its columns differ in length";

/// Calls `take` with the name and the image of each row, unless no row has any bytes.
pub(in crate::sources::containers) fn each_image(
    input: &Arc<ReadAhead>,
    room: Room<'_>,
    take: &mut dyn FnMut(&str, &[u8]) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    guarded(|| {
        let file = File::open(&input.blob())?;
        let Some(images) = file.image_column(None)? else {
            return Ok(());
        };
        let paths = path_column(&file, images, input, room)?;
        input.plan(ranges(&file, paths, images, input.gap_bytes()));
        // The names of the rows so far, as long as all are empty.
        let mut empty_rows = Some(Vec::new());
        let mut number = 0;
        for position in 0..file.0.num_row_groups() {
            let mut paths = cells(&file, position, paths, room)?.into_iter();
            let group = file.0.get_row_group(position)?;
            let ColumnReader::ByteArrayColumnReader(reader) = group.get_column_reader(images)? else {
                bail!("it is damaged");
            };
            each_row(reader, &file.column(images), |values| {
                let image = values.first().map_or(&[][..], |value| value.data());
                let name = row_name(number, &paths.next().context(UNEVEN)?);
                number += 1;
                room.unpack((name.len() + image.len()) as u64)?;
                if image.is_empty()
                    && let Some(names) = &mut empty_rows
                {
                    room.hold(ROW_BYTES + name.len() as u64)?;
                    names.push(name);
                    return Ok(());
                }
                for name in empty_rows.take().unwrap_or_default() {
                    take(&name, &[])?;
                }
                take(&name, image)
            })?;
            ensure!(paths.next().is_none(), UNEVEN);
        }
        Ok(())
    })
}

/// The first of the possible columns of paths in which any cell is filled.
fn path_column(
    file: &File,
    images: usize,
    input: &ReadAhead,
    room: Room<'_>,
) -> anyhow::Result<Option<usize>> {
    let numbers = file.plain_columns();
    let headings = Cells::headed(numbers.iter().map(|&number| file.heading(number)).collect());
    let (inner, beside) = file.path_columns(images, &headings);
    let mut candidates = Vec::from_iter(inner.into_iter().chain(beside).map(|position| numbers[position]));
    // It needs no look, because empty paths give the same names as none.
    let last = candidates.pop();
    let groups = file.0.metadata().row_groups();
    for column in candidates {
        input.plan(groups.iter().map(|group| chunk(group, column)));
        for position in 0..groups.len() {
            if cells(file, position, Some(column), room)?
                .iter()
                .any(|cell| !cell.is_empty())
            {
                return Ok(Some(column));
            }
        }
    }
    Ok(last)
}

/// The text of each row of a group; empty without a column. Refuses a group that would take too much memory.
fn cells(file: &File, position: usize, column: Option<usize>, room: Room<'_>) -> anyhow::Result<Vec<String>> {
    let group = file.0.get_row_group(position)?;
    check_memory(&*group, room)?;
    let rows = group.metadata().num_rows() as u64;
    let mut bytes = rows.saturating_mul(ROW_BYTES);
    room.budget.check_memory(room.name, bytes)?;
    let mut cells = vec![String::new(); rows as usize];
    if let Some(column) = column {
        let mut rest = cells.iter_mut();
        file.each_cell(&*group, column, CELL_BYTES_MAX, room, |cell| {
            bytes += cell.len() as u64;
            *rest.next().context(UNEVEN)? = cell.into();
            room.budget.check_memory(room.name, bytes)
        })?;
        ensure!(rest.next().is_none(), UNEVEN);
    }
    Ok(cells)
}

/// What [`each_image`] reads, in its order. Small row groups share a request.
fn ranges(file: &File, paths: Option<usize>, images: usize, gap_bytes: u64) -> Vec<Range<u64>> {
    let mut ranges: Vec<Range<u64>> = Vec::new();
    let mut is_last_whole = false;
    for group in file.0.metadata().row_groups() {
        let images = chunk(group, images);
        let paths = paths.map_or(images.start..images.start, |paths| chunk(group, paths));
        let both = images.start.min(paths.start)..images.end.max(paths.end);
        let is_whole = both.end - both.start <= PIECE_BYTES;
        let can_join = |last: &Range<u64>| {
            let is_near = both
                .start
                .checked_sub(last.end)
                .is_some_and(|gap| gap < gap_bytes);
            is_last_whole && is_near && both.end - last.start <= PIECE_BYTES
        };
        match ranges.last_mut() {
            Some(last) if can_join(last) => last.end = both.end,
            _ if is_whole => ranges.push(both),
            _ => ranges.extend([paths, images]),
        }
        is_last_whole = is_whole;
    }
    ranges
}

fn chunk(group: &RowGroupMetaData, column: usize) -> Range<u64> {
    let (start, bytes) = group.column(column).byte_range();
    start..start.saturating_add(bytes)
}
