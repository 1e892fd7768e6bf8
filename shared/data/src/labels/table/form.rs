//! A table with the columns `file`, `label` and `hint`, which a program writes and a person fills in. Changes to its rows leave the
//! rest of its text as it was saved.

use super::delimited::{self, Separator};
use crate::files::{image_file, local_files};
use crate::sources::budget::Budget;
use crate::sources::names::{ends_in, folded, joined, plain};
use crate::sources::scan::Scan;
use crate::sources::text;
use anyhow::{Context, ensure};
use csv::StringRecord;
use encoding_rs::{Encoding, UTF_8};
use std::collections::BTreeSet;
use std::path::Path;

const HEADINGS: [&str; 3] = ["file", "label", "hint"];
const SEPARATORS: &[u8] = b",;\t|";
/// Maximum size of the file, in bytes.
const BYTES_MAX: u64 = 64 << 20;

#[derive(Debug)]
pub struct Form {
    pub rows: Vec<FormRow>,
    /// Every line ends in `\n` here, and in `line_end` in the file.
    text: String,
    line_end: &'static str,
    encoding: &'static Encoding,
    separator: u8,
    headings: Vec<String>,
}

#[derive(Debug)]
pub struct FormRow {
    /// From 1.
    pub line: usize,
    pub file: String,
    pub label: String,
    pub hint: String,
    /// Whether any other column is filled.
    pub has_more: bool,
}

impl Form {
    /// A file that does not exist has no rows.
    pub fn open(path: &Path) -> anyhow::Result<Form> {
        let (saved, encoding) = if path.try_exists()? {
            let file = Scan::file(path, &[]).context("it is not a file that can be read")?;
            text::read(&file, BYTES_MAX, &Budget::default())?
        } else {
            (String::new(), UTF_8)
        };
        let mut text = saved.replace("\r\n", "\n").replace('\r', "\n");
        if text.trim().is_empty() {
            text = HEADINGS.join(",");
        }
        if !text.ends_with('\n') {
            text.push('\n');
        }
        let are_headings = |row: &StringRecord| {
            HEADINGS[..2]
                .iter()
                .all(|name| row.iter().any(|cell| plain(cell) == *name))
        };
        let headed = |&separator: &u8| {
            let mut rows = delimited::rows(&text, Separator::Byte(separator));
            let headings = Vec::from_iter(rows.find(are_headings)?.iter().map(plain));
            Some((
                separator,
                headings,
                Vec::from_iter(rows.filter(|row| !are_headings(row))),
            ))
        };
        let (separator, headings, records) = SEPARATORS
            .iter()
            .find_map(headed)
            .context("no line has the headings `file` and `label`; put them back")?;
        for name in HEADINGS {
            let count = headings.iter().filter(|own| *own == name).count();
            ensure!(
                count <= 1,
                "{count} columns have the heading `{name}`; rename the others"
            );
        }
        let rows = records.iter().map(|record| FormRow::of(record, &headings, &text));
        Ok(Form {
            rows: rows.collect::<anyhow::Result<_>>()?,
            text,
            line_end: if saved.contains("\r\n") { "\r\n" } else { "\n" },
            encoding,
            separator,
            headings,
        })
    }

    /// What all spellings of an image's name have in common.
    pub fn key(name: &str) -> String {
        folded(&joined(name.trim().split('\\')))
    }

    /// Writes the table without some lines, and with more rows of a file, a label and a hint.
    pub fn save(&self, path: &Path, removed: &BTreeSet<usize>, added: &[[String; 3]]) -> anyhow::Result<()> {
        let lines = (1_usize..).zip(self.text.split_inclusive('\n'));
        let mut text: String = lines
            .filter(|(line, _)| !removed.contains(line))
            .map(|(_, text)| text)
            .collect();
        let separator = char::from(self.separator).to_string();
        for [file, label, hint] in added {
            // A spreadsheet could take any other name for a number, a date or a formula.
            let is_text = file.starts_with(char::is_alphanumeric) && ends_in(file, &image_file::EXTENSIONS);
            let file = format!("{}{file}", if is_text { "" } else { "./" });
            let cells = [&file, label, hint];
            let row = self.headings.iter().map(|heading| {
                let column = HEADINGS.iter().position(|name| *name == heading.as_str());
                quoted(column.map_or("", |column| cells[column].as_str()))
            });
            text += &row.collect::<Vec<_>>().join(&separator);
            text.push('\n');
        }
        if text == self.text {
            return Ok(());
        }
        let text = text.replace('\n', self.line_end);
        // Excel reads UTF-8 only after a byte order mark.
        let bytes = if self.encoding == UTF_8 && !text.is_ascii() {
            format!("\u{feff}{text}").into_bytes()
        } else {
            text::encoded(text, self.encoding)
        };
        if let Some(folder) = path.parent() {
            std::fs::create_dir_all(folder)?;
        }
        local_files::write(path, &bytes)
    }
}

/// A spreadsheet may split at any separator, not only at the table's own.
fn quoted(cell: &str) -> String {
    if cell
        .bytes()
        .any(|byte| SEPARATORS.contains(&byte) || b"\"\r\n".contains(&byte))
    {
        format!("\"{}\"", cell.replace('"', "\"\""))
    } else {
        cell.into()
    }
}

impl FormRow {
    fn of(record: &StringRecord, headings: &[String], text: &str) -> anyhow::Result<FormRow> {
        // A record starts before the empty lines above it.
        let line = record.position().map_or(0, |start| {
            let rest = text.bytes().skip(start.byte() as usize);
            start.line() as usize + rest.take_while(|byte| *byte == b'\n').count()
        });
        ensure!(
            record.iter().skip(headings.len()).all(str::is_empty),
            "line {line} has more cells than there are headings; put + between several labels"
        );
        let cells = || headings.iter().map(String::as_str).zip(record);
        let own = HEADINGS.map(|name| {
            cells()
                .find(|(heading, _)| *heading == name)
                .map_or("", |(_, cell)| cell)
        });
        ensure!(
            !own.iter().any(|cell| cell.contains('\n')),
            "line {line} has a cell of several lines; is a quotation mark not closed?"
        );
        let [file, label, hint] = own.map(String::from);
        Ok(FormRow {
            line,
            file,
            label,
            hint,
            has_more: cells().any(|(heading, cell)| !cell.is_empty() && !HEADINGS.contains(&heading)),
        })
    }
}
