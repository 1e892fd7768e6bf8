//! The rows and columns of a table, whichever kind of file held them.

use super::names::{is_number, plain};
use super::note::listed;
use csv::StringRecord;

/// Headings that can only mean file names.
pub(crate) const FILES: [&str; 14] = [
    "file",
    "files",
    "filename",
    "filenames",
    "fname",
    "filepath",
    "path",
    "imagepath",
    "imagefile",
    "imagename",
    "imgpath",
    "imgname",
    "imagefilename",
    "relpath",
];

/// The text in a table.
#[derive(Default)]
pub struct Cells {
    /// Empty if the table has none.
    pub(crate) headings: Vec<String>,
    pub rows: Vec<StringRecord>,
    /// For each column, the names that the file gives to its numbers.
    pub(crate) class_names: Vec<Option<Vec<String>>>,
    /// The column with the names of the images.
    pub(crate) files: Option<usize>,
}

impl Cells {
    pub(crate) fn headed(headings: Vec<String>) -> Cells {
        Cells {
            headings,
            ..Cells::default()
        }
    }

    pub(crate) fn width(&self) -> usize {
        let widths = self.rows.iter().map(StringRecord::len);
        widths.fold(self.headings.len(), usize::max)
    }

    pub(crate) fn column(&self, column: usize) -> impl Iterator<Item = &str> + Clone {
        self.rows
            .iter()
            .map(move |row| row.get(column).unwrap_or_default())
    }

    /// The heading in the form of [`plain`]; empty if there is none.
    pub(crate) fn key(&self, column: usize) -> String {
        self.headings
            .get(column)
            .map_or(String::new(), |heading| plain(heading))
    }

    /// How messages call a column.
    pub(crate) fn title(&self, column: usize) -> String {
        match self.headings.get(column).filter(|heading| !heading.is_empty()) {
            Some(heading) => format!("`{heading}`"),
            None => format!("column {}", column + 1),
        }
    }

    pub(crate) fn titles(&self, columns: impl IntoIterator<Item = usize>) -> String {
        listed(columns.into_iter().map(|column| self.title(column)))
    }

    /// The column that an option names by its heading, or by its number from 1.
    pub(crate) fn named(&self, name: &str) -> Option<usize> {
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
