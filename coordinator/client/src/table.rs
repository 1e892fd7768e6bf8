//! The headings and cells of the tables in an answer. The command line, the report and the page choose rows and may leave out
//! columns, but word nothing themselves.

pub mod budgets;
pub mod costs;
pub mod nets;
pub mod sensitivity;
pub mod tournament;
pub mod trials;

use crate::units::{self, NONE};
use serde::Serialize;

/// Plain text. The field names are part of the public interface.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Table {
    /// No two are the same. One that starts with `>` is above numbers.
    pub heads: Vec<String>,
    /// Each has one cell for each heading.
    pub rows: Vec<Vec<String>>,
}

impl Table {
    pub(crate) fn new<const N: usize>(heads: [&str; N], rows: impl Iterator<Item = [String; N]>) -> Table {
        Table {
            heads: heads.into_iter().map(String::from).collect(),
            rows: rows.map(Vec::from).collect(),
        }
    }

    /// The headings as a reader sees them.
    pub fn titles(&self) -> impl Iterator<Item = &str> {
        self.heads.iter().map(|head| head.trim_start_matches('>'))
    }

    /// Leaves out the columns with these titles, if it has them.
    pub fn without(mut self, titles: &[&str]) -> Table {
        for title in titles {
            let Some(at) = self.column(title) else { continue };
            self.heads.remove(at);
            for row in &mut self.rows {
                row.remove(at);
            }
        }
        self
    }

    /// Leaves out a column if no row has a value in it.
    pub(crate) fn without_empty(self, title: &str) -> Table {
        match self.column(title) {
            Some(at) if self.rows.iter().all(|row| row[at] == NONE) => self.without(&[title]),
            _ => self,
        }
    }

    fn column(&self, title: &str) -> Option<usize> {
        self.titles().position(|other| other == title)
    }
}

/// The cell for a number that may be unknown or not finite.
fn number(value: Option<f64>, text: impl FnOnce(f64) -> String) -> String {
    value
        .filter(|value| value.is_finite())
        .map_or(NONE.to_string(), text)
}

fn percent(share: Option<f64>) -> String {
    number(share, |share| units::percent(Some(share)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_is_left_out_with_its_cells() {
        let rows = [["a", "1", NONE, NONE], ["b", "2", NONE, "3"]];
        let rows = rows.into_iter().map(|row| row.map(String::from));
        let table = Table::new(["name", ">time", ">energy", ">bytes"], rows);
        let table = table
            .without(&["time"])
            .without_empty("energy")
            .without_empty("bytes");
        assert_eq!(table.heads, ["name", ">bytes"]);
        assert_eq!(table.rows, [["a", NONE], ["b", "3"]]);
    }
}
