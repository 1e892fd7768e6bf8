//! Tables of labels, from any kind of file to what they say about each image.
//!
//! ```text
//! file ─▶ Cells ─▶ Table: the image of each row ─▶ Columns: classes, splits, groups ─▶ Listing of all tables
//! ```

mod columns;
mod delimited;
mod json;
mod link;
mod listing;
mod sidecars;

pub(super) use listing::{Listed, Listing};
pub(super) use sidecars::take_sidecars;

use super::containers::{self, Rows, Spool};
use super::index::{Index, Match, Scope};
use super::names::{self, ends_in, folder_of, is_number, last, plain, split_in};
use super::note::{Findings, listed};
use super::scan::Entry;
use super::source::Part;
use super::{Labels, text};
use csv::StringRecord;

/// Maximum size of a table, in bytes.
const BYTES_MAX: u64 = 1 << 30;
/// Maximum number of columns in a table: one for each class, and a few more.
const COLUMNS_MAX: usize = 66_000;

/// The text in a table.
#[derive(Default)]
pub(super) struct Cells {
    /// Empty if the table has none.
    pub(super) headings: Vec<String>,
    pub(super) rows: Vec<StringRecord>,
    /// For each column, the names that the file gives to its numbers.
    pub(super) class_names: Vec<Option<Vec<String>>>,
    /// The column with the names of the images.
    pub(super) files: Option<usize>,
}

/// A table whose rows are known to mean images.
pub(super) struct Table {
    name: String,
    /// The split that its name stands for, as in `val.csv`.
    part: Option<Part>,
    cells: Cells,
    /// One for each row.
    images: Vec<Match>,
}

impl Cells {
    pub(super) fn headed(headings: Vec<String>) -> Cells {
        Cells {
            headings,
            ..Cells::default()
        }
    }

    fn width(&self) -> usize {
        let widths = self.rows.iter().map(StringRecord::len);
        widths.fold(self.headings.len(), usize::max)
    }

    fn column(&self, column: usize) -> impl Iterator<Item = &str> + Clone {
        self.rows
            .iter()
            .map(move |row| row.get(column).unwrap_or_default())
    }

    /// The heading in the form of [`plain`]; empty if there is none.
    fn key(&self, column: usize) -> String {
        self.headings
            .get(column)
            .map_or(String::new(), |heading| plain(heading))
    }

    /// How messages call a column.
    fn title(&self, column: usize) -> String {
        match self.headings.get(column).filter(|heading| !heading.is_empty()) {
            Some(heading) => format!("`{heading}`"),
            None => format!("column {}", column + 1),
        }
    }

    fn titles(&self, columns: impl IntoIterator<Item = usize>) -> String {
        listed(columns.into_iter().map(|column| self.title(column)))
    }

    /// The column that an option names by its heading, or by its number from 1.
    fn named(&self, name: &str) -> Option<usize> {
        let exact = self.headings.iter().position(|heading| heading == name);
        let alike = || {
            (0..self.headings.len())
                .find(|&column| !plain(name).is_empty() && self.key(column) == plain(name))
        };
        let numbered = || {
            name.parse::<usize>()
                .ok()
                .filter(|_| is_number(name))?
                .checked_sub(1)
        };
        exact
            .or_else(alike)
            .or_else(numbered)
            .filter(|&column| column < self.width())
    }
}

impl Table {
    /// Reads a file. `None` if it names no image.
    pub(super) fn read(
        file: &Entry,
        index: &Index<'_>,
        choice: &Labels,
        spool: &Spool,
        findings: &mut Findings,
    ) -> anyhow::Result<Option<Table>> {
        let part = split_in(last(&file.name));
        let folder = folder_of(file.path());
        let home = || folder.rsplit('/').find_map(names::split_of).or(file.part);
        let scope = Scope {
            folder,
            part: part.or_else(home),
        };
        let (cells, encoding) = if ends_in(&file.name, &["parquet", "pq"]) {
            let cells = containers::table_of(&file.blob, spool);
            (
                cells.map_err(|error| error.context(format!("{} cannot be read", file.name)))?,
                None,
            )
        } else {
            let (text, encoding) = text::read(file, BYTES_MAX)?;
            let is_json = ends_in(&file.name, &["json", "jsonl", "ndjson", "jsonl.gz"]);
            let cells = if is_json {
                json::cells(&file.name, &text)?
            } else {
                Some(delimited::cells(&text, index, scope))
            };
            (cells, Some(encoding))
        };
        let Some(cells) = cells else { return Ok(None) };
        anyhow::ensure!(
            cells.width() <= COLUMNS_MAX,
            "{} has more than {COLUMNS_MAX} columns",
            file.name
        );
        let table = link::link(&file.name, cells, index, scope, choice)?;
        if let (Some(_), Some(encoding)) = (&table, encoding) {
            text::note_guess(&file.name, encoding, findings);
        }
        Ok(table.map(|table| Table { part, ..table }))
    }

    /// The tables of Parquet files with images. Files with the same columns give one table. `position` turns the number of an
    /// image in the scan into its present one.
    pub(super) fn of_rows(files: Vec<(Entry, usize, Rows)>, position: impl Fn(usize) -> Match) -> Vec<Table> {
        let mut tables: Vec<Table> = Vec::new();
        for (file, first, Rows { cells, .. }) in files {
            let images = (first..first + cells.rows.len()).map(&position);
            let is_alike = |table: &&mut Table| {
                (&table.cells.headings, &table.cells.class_names) == (&cells.headings, &cells.class_names)
            };
            match tables.iter_mut().find(is_alike) {
                Some(table) => {
                    table.name = "the Parquet files".into();
                    table.images.extend(images);
                    table.cells.rows.extend(cells.rows);
                }
                None => tables.push(Table {
                    name: file.name,
                    part: None,
                    images: images.collect(),
                    cells,
                }),
            }
        }
        tables
    }
}
