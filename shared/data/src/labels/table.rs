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
    ) -> anyhow::Result<Option<Table>> {
        let part = split_in(last(&file.name));
        let folder = folder_of(file.path());
        let home = || folder.rsplit('/').find_map(names::split_of).or(file.part);
        let scope = Scope {
            folder,
            part: part.or_else(home),
        };
        let cells = if ends_in(&file.name, &["parquet", "pq"]) {
            containers::table_of(file, budget)
                .map_err(|error| error.context(format!("{} cannot be read", file.name)))?
        } else {
            let (text, _) = text::read(file, BYTES_MAX, budget)?;
            if ends_in(&file.name, &["json", "jsonl", "ndjson", "jsonl.gz"]) {
                json::cells(&file.name, &text, budget)?
            } else {
                budget.take_memory(&file.name, delimited::memory(&text))?;
                Some(delimited::cells(&text, index, scope))
            }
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
        Ok(table.map(|table| Table { part, ..table }))
    }

    pub(super) fn lists_ids(&self) -> bool {
        last(&self.name) == "images.txt" && self.cells.files == Some(1)
    }

    /// CUB and NABirds list an id for each path in `images.txt`, and say in another file which ids are for training.
    pub(super) fn join_splits_by_id(&mut self, texts: &[Entry], budget: &Budget) -> anyhow::Result<()> {
        let name = names::joined([folder_of(&self.name), "train_test_split.txt"]);
        let Some(file) = texts.iter().find(|file| self.lists_ids() && file.name == name) else {
            return Ok(());
        };
        let (text, _) = text::read(file, BYTES_MAX, budget)?;
        let flags = std::collections::HashMap::<&str, &str>::from_iter(
            text.lines().filter_map(|line| line.trim().split_once(' ')),
        );
        for row in &mut self.cells.rows {
            *row = [flags.get(&row[0]).copied(), row.get(1)]
                .map(Option::unwrap_or_default)
                .iter()
                .collect();
        }
        self.cells.headings = vec!["is_training_image".into(), "file".into()];
        self.name = name;
        Ok(())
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
