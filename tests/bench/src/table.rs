//! Tables in Markdown.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A header and rows. The first column labels each row.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Table {
    title: String,
    head: Vec<String>,
    rows: Vec<Vec<String>>,
}

impl Table {
    /// A table without rows. `head` does not include the first column.
    pub fn new(title: impl Into<String>, head: impl IntoIterator<Item = impl ToString>) -> Table {
        Table {
            title: title.into(),
            head: head.into_iter().map(|text| text.to_string()).collect(),
            rows: Vec::new(),
        }
    }

    /// Appends a row. Missing trailing cells are filled with dashes.
    ///
    /// # Panics
    /// If the row has more cells than the header.
    pub fn row(&mut self, what: impl Into<String>, cells: impl IntoIterator<Item = impl ToString>) {
        let mut row = vec![what.into()];
        row.extend(cells.into_iter().map(|cell| cell.to_string()));
        assert!(row.len() <= self.head.len() + 1, "{row:?} has too many cells");
        row.resize(self.head.len() + 1, "–".into());
        self.rows.push(row);
    }

    /// The cell in the first row whose label starts with `row`.
    pub fn cell(&self, row: &str, column: &str) -> Option<&str> {
        let at = self.head.iter().position(|head| head == column)?;
        let cells = self.rows.iter().find(|cells| cells[0].starts_with(row))?;
        Some(&cells[at + 1])
    }

    /// Appends a row of figures, formatted by [`short`].
    pub fn figures(&mut self, what: impl Into<String>, figures: &[f64]) {
        self.row(what, figures.iter().copied().map(short));
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}\n\n| | {} |", self.title, self.head.join(" | "))?;
        writeln!(f, "|---|{}", "---:|".repeat(self.head.len()))?;
        for row in &self.rows {
            writeln!(f, "| {} |", row.join(" | "))?;
        }
        Ok(())
    }
}

/// Formats a figure with three digits, or as a whole number if it is large; a dash if it is not finite.
pub fn short(figure: f64) -> String {
    match figure.abs() {
        _ if !figure.is_finite() => "–".into(),
        large if large >= 99.95 => format!("{figure:.0}"),
        middle if middle >= 9.995 => format!("{figure:.1}"),
        _ => format!("{figure:.2}"),
    }
}

/// A ratio near 1, with three decimals; a dash if it is not finite.
pub fn ratio(figure: f64) -> String {
    match figure.is_finite() {
        true => format!("{figure:.3}"),
        false => "–".into(),
    }
}

/// Bytes as MiB.
pub fn mebibytes(bytes: f64) -> String {
    format!("{} MiB", short(bytes / f64::from(1 << 20)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_is_markdown_and_fills_short_rows() {
        let mut table = Table::new("Speeds", ["ours", "theirs"]);
        table.figures("one", &[1234.5, 9.996]);
        table.row("two", ["1"]);
        let text = "Speeds\n\n| | ours | theirs |\n|---|---:|---:|\n| one | 1234 | 10.0 |\n| two | 1 | – |\n";
        assert_eq!(table.to_string(), text);
    }
}
