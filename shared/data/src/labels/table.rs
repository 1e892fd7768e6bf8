//! Tables of labels, from any kind of file to what they say about each image.
//!
//! ```text
//! file ─▶ Cells ─▶ Table: the image of each row ─▶ Columns: classes, splits, groups ─▶ Listing of all tables
//! ```

mod columns;
pub mod delimited;
mod form;
mod json;
mod link;
mod listing;
mod sidecars;

pub(super) use columns::is_class_heading;
pub use form::{Form, FormRow};
pub(super) use json::{NOT_FINITE, with_nan_as, without_nan};
pub(super) use listing::{Listed, Listing};
pub(super) use sidecars::{UNREAD_TEXTS, take_sidecars};

use super::index::{Index, Match, Scope};
use crate::sources::budget::{Budget, CELL_BYTES};
use crate::sources::cells::Cells;
use crate::sources::containers::{self, Rows};
use crate::sources::names::{self, ends_in, folder_of, last, split_in};
use crate::sources::note::Findings;
use crate::sources::options::Labels;
use crate::sources::scan::Entry;
use crate::sources::source::Part;
use crate::sources::text;

/// Maximum size of a table, in bytes.
const BYTES_MAX: u64 = 1 << 30;
/// Maximum number of columns in a table: one for each class, and a few more.
const COLUMNS_MAX: usize = 66_000;

/// A table whose rows are known to mean images.
pub(super) struct Table {
    name: String,
    /// The split that its name stands for, as in `val.csv`.
    part: Option<Part>,
    cells: Cells,
    /// One for each row.
    images: Vec<Match>,
}

impl Table {
    /// Reads a file. `None` if it names no image.
    pub(super) fn read(
        file: &Entry,
        index: &Index<'_>,
        choice: &Labels,
        budget: &Budget,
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
            let cells = containers::table_of(file, budget);
            (
                cells.map_err(|error| error.context(format!("{} cannot be read", file.name)))?,
                None,
            )
        } else {
            let (text, encoding) = text::read(file, BYTES_MAX, budget)?;
            let is_json = ends_in(&file.name, &["json", "jsonl", "ndjson", "jsonl.gz"]);
            let cells = if is_json {
                json::cells(&file.name, &text, budget)?
            } else {
                budget.take_memory(&file.name, delimited::memory(&text))?;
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
        // Each column is looked up in each row, however short that is.
        budget.check_memory(&file.name, (cells.width() * cells.rows.len()) as u64 * CELL_BYTES)?;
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
