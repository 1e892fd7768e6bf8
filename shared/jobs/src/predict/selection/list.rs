//! Reads the file of `--files`: paths on lines, as `find` and `ls` write them, or a table with a column of them.

use crate::pass::listing::Root;
use crate::predict::Place;
use crate::predict::source::Source;
use anyhow::{Context, ensure};
use imgcalc_data::files::local_files;
use imgcalc_data::labels::class_names::TITLE_ROWS_MAX;
use imgcalc_data::labels::table::delimited::{Separator, rows};
use imgcalc_data::sources::names::{ends_in, plain};
use imgcalc_data::sources::text;
use imgcalc_program::{printable, printable_path};
use imgcalc_shared::model::composed;
use std::path::{Path, PathBuf};

const BYTES_MAX: u64 = 256 << 20;
const HEADINGS: [&str; 6] = ["file", "path", "filepath", "filename", "image", "imagepath"];

/// The ways in which a path may lead to the source.
pub(super) struct Roots {
    /// Each with its slash.
    starts: Vec<String>,
    /// The source, if it is a folder on this machine.
    folder: Option<PathBuf>,
}

impl Roots {
    pub(super) fn of(source: &Source, typed: &str) -> Roots {
        let folder = match &source.root {
            Root::Folder(folder) if !source.is_file => Some(folder.clone()),
            Root::Folder(_) | Root::Store(_) => None,
        };
        let absolute = std::path::absolute(typed).ok().filter(|_| !typed.contains("://"));
        let paths = folder
            .iter()
            .chain(&absolute)
            .map(|path| path.to_string_lossy().into_owned());
        let starts = paths.chain([typed.trim_start_matches("./").into()]);
        Roots {
            starts: starts
                .map(|start| format!("{}/", start.trim_end_matches('/')))
                .collect(),
            folder,
        }
    }

    /// Whether the source is a folder on this machine with something at this path.
    pub(super) fn has(&self, path: &str) -> bool {
        let exists = |folder: &PathBuf| folder.join(path).symlink_metadata().is_ok();
        !path.starts_with('/') && self.folder.as_ref().is_some_and(exists)
    }

    /// The path below the source; `None` if it leads elsewhere.
    pub(super) fn below(&self, path: &str) -> Option<String> {
        let path = if self.has(path) {
            path.into()
        } else {
            path.replace('\\', "/")
        };
        let path = format!("{}/", path.trim_start_matches("./"));
        let stripped = self.starts.iter().find_map(|start| path.strip_prefix(start));
        let whole = path.trim_end_matches('/');
        // A source `photos` may have a subfolder `photos`.
        let rest = stripped
            .filter(|_| whole.starts_with("../") || !self.has(whole))
            .unwrap_or(&path);
        let is_absolute = rest.starts_with('/') && stripped.is_none() || rest.contains(":/");
        let parts = Vec::from_iter(rest.split('/').filter(|part| !matches!(*part, "" | ".")));
        (!is_absolute && !parts.contains(&"..")).then(|| parts.join("/"))
    }
}

/// The paths below the source, sorted.
pub(super) fn read(file: &Path, roots: &Roots) -> anyhow::Result<Vec<String>> {
    let read = || {
        let bytes = local_files::read(file, BYTES_MAX)?;
        let decoded = |bytes: &[u8]| anyhow::Ok(text::decoded("it", bytes.into())?.0);
        // `find -print0` ends each path with a zero. UTF-16 ends in one too.
        let lines = match bytes
            .strip_suffix(b"\0")
            .filter(|_| !bytes.starts_with(b"\xff\xfe"))
        {
            Some(paths) => paths.split(|byte| *byte == 0).map(decoded).collect(),
            None => lines(&decoded(&bytes)?, &file.to_string_lossy()),
        };
        let mut paths = Vec::new();
        for line in lines? {
            let path = roots.below(&line).with_context(|| {
                format!(
                    "{:.200} is not below the source; write paths from the source on, such as north/1.jpg",
                    Place::shown(&line)
                )
            })?;
            paths.push(composed(&printable(path)).into_owned());
        }
        // `find photos -newer …` also prints the folders on the way, which must not choose all their files.
        paths.sort_unstable_by(|one, other| one.split('/').cmp(other.split('/')));
        paths.dedup();
        paths.retain(|path| !path.is_empty());
        let leads_to_next = |at: usize| {
            paths
                .get(at + 1)
                .is_some_and(|next| next.starts_with(&format!("{}/", paths[at])))
        };
        let mut paths = Vec::from_iter(
            (0..paths.len())
                .filter(|&at| !leads_to_next(at))
                .map(|at| paths[at].clone()),
        );
        ensure!(!paths.is_empty(), "it names no file below the source");
        paths.sort_unstable();
        Ok(paths)
    };
    read().with_context(|| format!("--files {}", printable_path(file)))
}

fn lines(text: &str, file: &str) -> anyhow::Result<Vec<String>> {
    if text.trim_start().starts_with("[\"") || ends_in(file, &["json"]) {
        return serde_json::from_str(text)
            .context("it must be a JSON list of paths, or have a path on each line");
    }
    let start = Vec::from_iter(text.split_inclusive(['\r', '\n']).take(2 * TITLE_ROWS_MAX)).concat();
    for separator in b",;\t|".map(Separator::Byte) {
        let column = |row: csv::StringRecord| {
            let is_it = |heading: &&str| row.iter().position(|cell| plain(cell) == *heading);
            HEADINGS.iter().find_map(is_it).map(|column| (column, row.len()))
        };
        let found = rows(&start, separator)
            .enumerate()
            .find_map(|(at, row)| Some((at, column(row)?)));
        // In a plain list, only the first line can be a heading.
        if let Some((at, (column, _))) =
            found.filter(|(at, (_, cells))| *at == 0 || *cells > 1 || ends_in(file, &["csv", "tsv"]))
        {
            let cells = rows(text, separator)
                .skip(at + 1)
                .filter_map(|row| row.get(column).map(String::from));
            return Ok(cells.filter(|cell| !cell.is_empty()).collect());
        }
    }
    let unquoted = |line: &str| {
        let inner = line.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
        inner.map_or_else(|| line.into(), |inner| inner.replace("\"\"", "\""))
    };
    let lines = text.split(['\r', '\n']).map(str::trim);
    Ok(lines
        .filter(|line| !line.is_empty() && !line.starts_with("# "))
        .map(unquoted)
        .collect())
}
