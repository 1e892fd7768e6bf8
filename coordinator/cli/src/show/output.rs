//! The only module that writes to stdout: text for people, JSON for programs. Hints and progress go to stderr.
//!
//! Control characters are escaped. Only line breaks remain, and not in tables: a name that goes into other text must pass
//! through [`printable`] first.

use anyhow::bail;
use comfy_table::{CellAlignment, ContentArrangement, Row, Table, presets};
use imgcalc_client::table::Table as AnswerTable;
use imgcalc_data::local_files;
use imgcalc_program::{note, printable, printable_json, printable_lines};
use serde::Serialize;
use std::fmt::Display;
use std::io::{self, BufWriter, ErrorKind, Write};
use std::path::Path;

/// Ends the program with an exit status and no further message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("exit status {0}")]
pub(crate) struct Exit(pub(crate) u8);

impl Exit {
    /// The result is written, but is too slow.
    pub(crate) const MISSED_LIMIT: Exit = Exit(3);
    /// Exit status after Ctrl-C, by shell convention: 128 + SIGINT.
    pub(crate) const INTERRUPTED: Exit = Exit(130);
}

#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub(crate) struct Output {
    /// Print JSON instead of text.
    #[arg(long)]
    json: bool,
}

#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct ListOutput {
    #[command(flatten)]
    whole: Output,
    /// Print only the first column, without its heading.
    #[arg(long, short, conflicts_with = "json")]
    quiet: bool,
}

impl Output {
    pub(crate) fn is_json(self) -> bool {
        self.json
    }

    /// Prints `value` as JSON if `--json` is set, otherwise as the text that `text` returns.
    pub(crate) fn print<T: Serialize, D: Display>(
        self,
        value: &T,
        text: impl FnOnce(&T) -> D,
    ) -> anyhow::Result<()> {
        if self.json {
            let json = printable_json(&serde_json::to_string_pretty(value)?);
            return write(|out| writeln!(out, "{json}"));
        }
        let text = printable_lines(&text(value).to_string());
        write(|out| {
            text.lines()
                .try_for_each(|line| writeln!(out, "{}", line.trim_end()))
        })
    }
}

/// A list whose parts are printed as they come. As JSON, it is one array.
pub(crate) struct Growing {
    output: Output,
    is_empty: bool,
}

impl Growing {
    pub(crate) fn new(output: Output) -> Growing {
        Growing {
            output,
            is_empty: true,
        }
    }

    /// `rows` gives the table of these items, with its heading.
    pub(crate) fn add<T: Serialize>(
        &mut self,
        items: &[T],
        rows: impl FnOnce(&[T]) -> Table,
    ) -> anyhow::Result<()> {
        if items.is_empty() {
            return Ok(());
        }
        let is_first = std::mem::take(&mut self.is_empty);
        if self.output.json {
            let array = printable_json(&serde_json::to_string_pretty(items)?);
            let inner = array.trim_start_matches('[').trim_end_matches(']').trim_end();
            return write(|out| write!(out, "{}{inner}", if is_first { '[' } else { ',' }));
        }
        let text = printable_lines(&rows(items).trim_fmt());
        write(|out| {
            text.lines()
                .skip(usize::from(!is_first))
                .try_for_each(|line| writeln!(out, "{line}"))
        })
    }

    pub(crate) fn end(self) -> anyhow::Result<()> {
        if self.output.json {
            write(|out| writeln!(out, "{}]", if self.is_empty { '[' } else { '\n' }))?;
        }
        Ok(())
    }
}

impl ListOutput {
    /// Whether a person reads the output, not a program.
    pub(crate) fn is_text(self) -> bool {
        !self.quiet && !self.whole.json
    }

    /// Prints a list as JSON, as a table, or as the first column of that table.
    pub(crate) fn print<T: Serialize>(self, list: &T, rows: impl FnOnce(&T) -> Table) -> anyhow::Result<()> {
        if !self.quiet {
            return self.whole.print(list, rows);
        }
        write(|out| {
            let table = rows(list);
            let first = table.row_iter().filter_map(|row| row.cell_iter().next());
            first
                .map(|cell| cell.content())
                .try_for_each(|name| writeln!(out, "{name}"))
        })
    }
}

/// A table with these headings, separated by ` | `. A heading that starts with `>` aligns its column to the right.
/// One that starts with `*` allows several lines in its cells.
pub(crate) fn table<R: Into<Row>>(headings: &str, rows: impl IntoIterator<Item = R>) -> Table {
    let headings = || headings.split(" | ");
    let mut table = Table::new();
    table.set_header(headings().map(|heading| heading.trim_start_matches(['>', '*'])));
    for row in rows {
        let row: Row = row.into();
        let keep_lines = headings().map(|heading| heading.starts_with('*'));
        let cells = row.cell_iter().zip(keep_lines.chain(std::iter::repeat(false)));
        table.add_row(cells.map(|(cell, keeps_lines)| {
            let text = cell.content();
            if keeps_lines {
                printable_lines(&text)
            } else {
                printable(text)
            }
        }));
    }
    for (column, heading) in table.column_iter_mut().zip(headings()) {
        if heading.starts_with('>') {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    plain(table)
}

/// Lays out one of the tables that the report and the page show too.
pub(crate) fn render(cells: &AnswerTable) -> Table {
    table(&cells.heads.join(" | "), &cells.rows)
}

/// Maximum number of rows of a long list that `status` shows.
const ROWS_MAX: usize = 20;

/// A table of the first rows of a long list, followed by the number of rows left out.
pub(crate) fn first_rows(mut cells: AnswerTable) -> String {
    let more = cells.rows.len().saturating_sub(ROWS_MAX);
    cells.rows.truncate(ROWS_MAX);
    let table = render(&cells);
    match more {
        0 => table.to_string(),
        more => format!("{table}\nand {more} more: --json lists them all, and `imgcalc report` plots them"),
    }
}

/// One name and value per line. Continuation lines of a value are aligned with its first line.
pub(crate) fn facts<N: Display>(facts: impl IntoIterator<Item = (N, String)>) -> String {
    let mut table = Table::new();
    table.add_rows(
        facts
            .into_iter()
            .map(|(name, value)| [name.to_string(), printable_lines(&value)]),
    );
    plain(table).trim_fmt()
}

/// Joins the parts with empty lines between them. Empty parts are left out.
pub(crate) fn sections(parts: impl IntoIterator<Item = String>) -> String {
    let parts: Vec<String> = parts.into_iter().filter(|part| !part.is_empty()).collect();
    parts.join("\n\n")
}

/// Prints one line, for example a name that another command takes.
pub(crate) fn line(text: impl Display) -> anyhow::Result<()> {
    write(|out| writeln!(out, "{}", printable_lines(&text.to_string())))
}

/// Writes to stdout. If the reader has closed the pipe, as `| head -1` does, the program exits quietly.
pub(crate) fn write(fill: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> anyhow::Result<()> {
    let mut out = BufWriter::new(io::stdout().lock());
    match fill(&mut out).and_then(|()| out.flush()) {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Err(Exit(0).into()),
        Err(error) => {
            note!("error: cannot write to stdout: {error}");
            Err(Exit(1).into())
        }
    }
}

fn plain(mut table: Table) -> Table {
    table.load_style(presets::NOTHING);
    table.set_content_arrangement(ContentArrangement::Disabled);
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table
}

/// Prints the converted files, unless `out` is stdout. Reports each file that could not be converted, and then fails.
pub(crate) fn converted<T: Serialize>(
    results: Vec<anyhow::Result<T>>,
    out: &Path,
    output: Output,
    table: impl FnOnce(&Vec<T>) -> Table,
) -> anyhow::Result<()> {
    let all = results.len();
    let mut done = Vec::new();
    for result in results {
        match result {
            Ok(row) => done.push(row),
            Err(error) => note!("error: {error:#}"),
        }
    }
    let printed = match local_files::is_stdout(out) {
        true => Ok(()),
        false => output.print(&done, table),
    };
    match all - done.len() {
        0 => printed,
        failed => bail!("{failed} of {all} files could not be converted"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_and_facts_are_aligned() {
        let rows = [["a.png", "12"], ["b", "3"]];
        let shown = table("file | >bytes", rows).trim_fmt();
        assert_eq!(shown, "file   bytes\na.png     12\nb          3");
        let shown = facts([("name", "x\ny".to_string()), ("", "z".to_string())]);
        assert_eq!(shown, "name  x\n      y\n      z");
        assert_eq!(sections(["a".into(), String::new(), "b".into()]), "a\n\nb");
    }

    #[test]
    fn cells_cannot_control_the_terminal_or_add_rows() {
        let shown = table("name | *more", [["a\n\x1b", "b\n\x07"]]).trim_fmt();
        assert_eq!(shown, "name       more\na\\n\\u{1b}  b\n           \\u{7}");
    }
}
