//! CSV and TSV files with any usual separator, and lists whose cells are separated by spaces.

use super::Cells;
use super::columns::is_known_heading;
use crate::files::image_file;
use crate::labels::index::{Index, Match, Scope};
use crate::sources::budget::{CELL_BYTES, ROW_BYTES};
use crate::sources::names::{ends_in, is_number, plain};
use crate::sources::text::count;
use csv::{ReaderBuilder, StringRecord, Trim};
use std::collections::BTreeMap;

/// Number of rows by which the separator is chosen.
const SAMPLE_ROWS: usize = 200;
/// Maximum number of titles and comments above the headings.
const TITLE_ROWS_MAX: usize = 30;

#[derive(Clone, Copy)]
pub enum Separator {
    Byte(u8),
    Spaces,
    /// Spaces, except in the file name or after the number at the start of a line and in a class after it.
    AfterName,
}

/// About the memory that [`cells`] needs beside the text, whichever separator it chooses.
pub(super) fn memory(text: &str) -> u64 {
    ROW_BYTES * count(text, b"\n").max(count(text, b"\r")) + 2 * CELL_BYTES * count(text, b" |,;\t")
}

pub(super) fn cells(text: &str, index: &Index<'_>, scope: Scope<'_>) -> Cells {
    use Separator::{AfterName, Byte, Spaces};
    let is_image = |cell: &str| index.find(cell, scope) != Match::Missing;
    // A wrong separator can leave a whole line that ends in a file's name, so the shape of the table counts too.
    let merit = |separator: &Separator| {
        let rows = Vec::from_iter(rows(text, *separator).take(SAMPLE_ROWS));
        let named = rows.iter().filter(|row| row.iter().any(is_image)).count();
        let mut widths: BTreeMap<usize, usize> = BTreeMap::new();
        rows.iter()
            .for_each(|row| *widths.entry(row.len()).or_default() += 1);
        widths.remove(&1);
        let regular = widths.into_values().max().unwrap_or(0);
        // Spaces also separate the words of titles.
        let is_usual = matches!(separator, Byte(_)) && 2 * regular >= named.max(1);
        (named, is_usual, regular)
    };
    // Of equally good ones, the last wins.
    let separators = [AfterName, Spaces, Byte(b'|'), Byte(b','), Byte(b';'), Byte(b'\t')];
    let separator = separators.into_iter().max_by_key(merit).unwrap_or(Spaces);
    let mut rows = Vec::from_iter(rows(text, separator));
    let Some(at) = heading_row(&rows, is_image) else {
        return Cells {
            rows,
            ..Cells::default()
        };
    };
    let headings = rows.drain(..=at).next_back().unwrap_or_default();
    // Tables that were joined repeat their headings.
    rows.retain(|row| *row != headings);
    let mut headings = Vec::from_iter(headings.iter().map(String::from));
    // R writes no heading for its row names.
    if rows
        .iter()
        .all(|row| row.len() == headings.len() + 1 && !row[headings.len()].is_empty())
    {
        headings.insert(0, String::new());
    }
    Cells {
        rows,
        ..Cells::headed(headings)
    }
}

/// The rows that are not blank.
pub fn rows(text: &str, separator: Separator) -> impl Iterator<Item = StringRecord> {
    let lines = text.split(['\n', '\r']);
    let rows: Box<dyn Iterator<Item = StringRecord>> = match separator {
        Separator::Byte(byte) => {
            let mut reader = ReaderBuilder::new();
            reader
                .has_headers(false)
                .flexible(true)
                .trim(Trim::All)
                .delimiter(byte);
            let rows = reader
                .from_reader(text.as_bytes())
                .into_records()
                .map_while(Result::ok);
            Box::new(rows.map(|row| {
                if row.as_slice().contains('"') {
                    let mut bare: StringRecord = row.iter().map(unquoted).collect();
                    bare.set_position(row.position().cloned());
                    bare
                } else {
                    row
                }
            }))
        }
        Separator::Spaces => Box::new(lines.map(|line| line.split_whitespace().map(unquoted).collect())),
        Separator::AfterName => Box::new(lines.map(after_name)),
    };
    rows.filter(|row| !row.as_slice().is_empty())
}

/// Without the quotes that remain after a space, as in `a.jpg, "cat"`, and without Excel's `="007"`.
fn unquoted(cell: &str) -> &str {
    let inner = cell.trim_start_matches('=').strip_prefix('"');
    inner.and_then(|inner| inner.strip_suffix('"')).unwrap_or(cell)
}

fn after_name(line: &str) -> StringRecord {
    let line = line.trim();
    let mut ends = line.match_indices([' ', '\t']).map(|(end, _)| end);
    let end = ends.find(|&end| ends_in(&line[..end], &image_file::EXTENSIONS));
    let after_id = || {
        line.find([' ', '\t']).filter(|&end| {
            is_number(&line[..end])
                && line[end..]
                    .split_whitespace()
                    .all(|word| !word.contains(['/', '.']))
        })
    };
    let (name, rest) = line.split_at(end.or_else(after_id).unwrap_or(line.len()));
    if rest.split_whitespace().all(is_number) {
        return [name].into_iter().chain(rest.split_whitespace()).collect();
    }
    [name, rest.trim()].into_iter().collect()
}

/// The row with the headings. Titles may stand above it, and rows of missing images below it.
fn heading_row(rows: &[StringRecord], is_image: impl Fn(&str) -> bool) -> Option<usize> {
    // pandas numbers the columns that have no names.
    let is_numbered = |row: &&StringRecord| {
        (0..)
            .zip(row.iter().skip(1))
            .all(|(number, cell)| cell.parse() == Ok(number))
    };
    if rows
        .first()
        .filter(is_numbered)
        .is_some_and(|row| row[0].is_empty())
    {
        return Some(0);
    }
    let is_data = |row: &StringRecord| {
        let is_headed = row.iter().filter(|cell| is_known_heading(&plain(cell))).count() > 1;
        row.iter()
            .any(|cell| ends_in(cell, &image_file::EXTENSIONS) || !is_headed && is_image(cell))
    };
    let top = &rows[..rows.len().min(TITLE_ROWS_MAX)];
    let first = top.iter().position(is_data).unwrap_or(top.len());
    let filled = |row: &StringRecord| row.iter().filter(|cell| !cell.is_empty()).count();
    let width = rows
        .iter()
        .skip(first)
        .take(SAMPLE_ROWS)
        .map(filled)
        .max()
        .unwrap_or(2);
    // A title fills only its first cell. The first heading is empty if pandas wrote its index.
    let is_wide = |at: &usize| filled(&top[*at]) >= width.min(2) || top[*at][0].is_empty();
    let wide = Vec::from_iter((0..first).filter(is_wide));
    let known = |at: &usize| {
        top[*at]
            .iter()
            .filter(|cell| is_known_heading(&plain(cell)))
            .count()
    };
    let best = wide.iter().copied().filter(|at| known(at) > 0).max_by_key(known);
    let is_text = |at: &usize| !top[*at].iter().any(is_number);
    // Of rows without known headings, titles are narrower, and rows of missing images come later.
    best.or_else(|| {
        wide.into_iter()
            .filter(is_text)
            .rev()
            .max_by_key(|&at| filled(&top[at]))
    })
}
