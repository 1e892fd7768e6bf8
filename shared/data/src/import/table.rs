//! Reads the classes of images from tables such as `labels.csv`: a column with file names, and one with classes.

use super::layout::split_of;
use super::note::note;
use super::scan::{Found, folded};
use super::source::Part;
use crate::local_files;
use anyhow::{Context, bail, ensure};
use csv::{ReaderBuilder, StringRecord, Trim};
use imgcalc_program::printable;
use imgcalc_shared::dataset::Note;
use std::collections::{BTreeSet, HashMap, HashSet};

/// Maximum size of a table, in bytes.
const BYTES_MAX: u64 = 1 << 30;
/// Headings of the column with the classes.
const HEADINGS: [&str; 8] = [
    "class",
    "classes",
    "class_name",
    "classname",
    "label",
    "labels",
    "category",
    "target",
];

/// The image labels found in the tables.
pub(super) struct Labels {
    /// The class of each image, or why it has none.
    pub(super) classes: Vec<Result<Label, String>>,
    pub(super) notes: Vec<Note>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Label {
    pub(super) class: String,
    /// The split implied by the table's name, as in `val.csv`.
    pub(super) part: Option<Part>,
}

/// A table that names images and their classes.
struct Table {
    rows: Vec<(usize, String)>,
    /// File names that match no image.
    missing: Vec<String>,
}

/// Reads the classes of these images, each with its split. `None` if no table names any of them.
pub(super) fn labels(tables: &[Found], images: &[(&str, Option<Part>)]) -> anyhow::Result<Option<Labels>> {
    let divided = images.iter().any(|(_, part)| *part != Some(Part::Main));
    let mut found: Vec<Option<(&str, Label)>> = vec![None; images.len()];
    let mut twice: HashMap<usize, String> = HashMap::new();
    let (mut used, mut missing, mut refused) = (Vec::new(), Vec::new(), Vec::new());
    for file in tables {
        let part = last(&file.name).split('.').next().and_then(split_of);
        let index = Index::of(images, part.filter(|_| divided));
        let table = match read(file, &index) {
            Ok(Some(table)) => table,
            Ok(None) => continue,
            Err(error) => {
                refused.push(error);
                continue;
            }
        };
        for (image, class) in table.rows {
            let before = found[image].as_ref();
            // An empty class cell is ignored.
            match before.filter(|(_, before)| !before.class.is_empty()) {
                None => found[image] = Some((file.name.as_str(), Label { class, part })),
                Some((_, before)) if class.is_empty() || before.class == class => {}
                Some((table, Label { class: before, .. })) if *table == file.name => {
                    twice.insert(
                        image,
                        format!("{table} gives it two classes: {before} and {class}"),
                    );
                }
                Some((table, Label { class: before, .. })) => bail!(
                    "{table} and {} disagree: {} is {before} in one and {class} in the other; keep only one of them",
                    file.name,
                    images[image].0
                ),
            }
        }
        missing.extend(table.missing);
        used.push(file.name.as_str());
    }
    if used.is_empty() {
        return refused.into_iter().next().map_or(Ok(None), Err);
    }
    let class = |(image, found): (usize, Option<(&str, Label)>)| match (twice.remove(&image), found) {
        (Some(reason), _) => Err(reason),
        (None, None) => Err(format!("it is not listed in {}", used.join(", "))),
        (None, Some((table, label))) if label.class.is_empty() => Err(format!("{table} gives it no class")),
        (None, Some((_, label))) => Ok(label),
    };
    let classes = found.into_iter().enumerate().map(class).collect();
    let notes = [
        note("classes are read from", &used),
        note(
            "tables that are not used",
            refused.iter().map(|why| format!("{why:#}")),
        ),
        note("names in tables that match no image", missing),
    ];
    Ok(Some(Labels {
        classes,
        notes: notes.into_iter().flatten().collect(),
    }))
}

/// Reads a table. `None` if it names no image.
fn read(file: &Found, index: &Index<'_>) -> anyhow::Result<Option<Table>> {
    // Competition datasets include a table that shows how to submit results. Its classes are made up.
    if file.name.to_lowercase().contains("submission") {
        return Ok(None);
    }
    let bytes = local_files::read(&file.path, BYTES_MAX)?;
    let is_utf16 = bytes.starts_with(b"\xFF\xFE") || bytes.starts_with(b"\xFE\xFF");
    ensure!(!is_utf16, "{} is UTF-16; save it as UTF-8", file.name);
    let bytes = bytes.strip_prefix(b"\xEF\xBB\xBF").unwrap_or(&bytes);
    // The right separator is the one with which the table names the most images.
    let ways = [b',', b';', b'\t'].map(|separator| {
        let rows = rows(bytes, separator);
        let column = index.column(&rows);
        (rows, column)
    });
    let named = ways
        .into_iter()
        .filter_map(|(rows, column)| Some((rows, column?)));
    let Some((rows, (column, _))) = named.max_by_key(|(_, (_, images))| *images) else {
        return Ok(None);
    };
    ensure!(
        std::str::from_utf8(bytes).is_ok(),
        "{} is not UTF-8; save it as UTF-8",
        file.name
    );
    let is_heading = |row: &&StringRecord| row.get(column).and_then(|name| index.find(name)).is_none();
    let headings = rows.first().filter(is_heading);
    let classes = class_column(&file.name, &rows, column, headings)?;
    let mut table = Table {
        rows: Vec::new(),
        missing: Vec::new(),
    };
    for row in rows.iter().skip(usize::from(headings.is_some())) {
        let Some(name) = row.get(column).filter(|name| !name.is_empty()) else {
            continue;
        };
        match index.find(name) {
            Some(image) => {
                let class = row.get(classes).unwrap_or_default();
                super::check_class(class).with_context(|| format!("{} cannot be used", file.name))?;
                table.rows.push((image, printable(class.as_bytes())));
            }
            None => table.missing.push(printable(name.as_bytes())),
        }
    }
    Ok(Some(table))
}

fn rows(bytes: &[u8], separator: u8) -> Vec<StringRecord> {
    let mut reader = ReaderBuilder::new();
    reader
        .has_headers(false)
        .flexible(true)
        .trim(Trim::All)
        .delimiter(separator);
    let rows = reader.from_reader(bytes).into_byte_records();
    rows.map_while(Result::ok)
        .map(StringRecord::from_byte_record_lossy)
        .collect()
}

/// The column with the classes: the only other one, or the one with a recognised heading.
fn class_column(
    table: &str,
    rows: &[StringRecord],
    names: usize,
    headings: Option<&StringRecord>,
) -> anyhow::Result<usize> {
    let cells = rows.iter().flat_map(|row| row.iter().enumerate());
    let filled = cells.filter(|(column, cell)| *column != names && !cell.is_empty());
    let columns: BTreeSet<usize> = filled.map(|(column, _)| column).collect();
    let known = |heading: &&str| {
        let same = |column: &&usize| {
            headings
                .and_then(|row| row.get(**column))
                .is_some_and(|other| other.eq_ignore_ascii_case(heading))
        };
        columns.iter().find(same)
    };
    let class = match columns.len() {
        0 => bail!("{table} names images, but has no column with their classes"),
        1 => columns.first(),
        _ => HEADINGS.iter().find_map(known),
    };
    class.copied().with_context(|| {
        let all = columns.len() + 1;
        format!("{table} has {all} columns; give the one with the classes the heading `class`")
    })
}

/// Finds images by the names that tables use: with or without folders, with or without extension.
struct Index<'a> {
    images: &'a [(&'a str, Option<Part>)],
    by_name: HashMap<String, Vec<usize>>,
}

impl<'a> Index<'a> {
    /// Indexes all images, or only those of one split.
    fn of(images: &'a [(&'a str, Option<Part>)], part: Option<Part>) -> Index<'a> {
        let mut by_name: HashMap<String, Vec<usize>> = HashMap::new();
        for (image, (path, image_part)) in images.iter().enumerate() {
            if part.is_none() || part == *image_part {
                let name = folded(last(path));
                let stem = without_extension(&name).to_string();
                if stem != name {
                    by_name.entry(stem).or_default().push(image);
                }
                by_name.entry(name).or_default().push(image);
            }
        }
        Index { images, by_name }
    }

    fn find(&self, name: &str) -> Option<usize> {
        let name = folded(&name.replace('\\', "/"));
        let name = name.trim_start_matches("./").trim_start_matches('/');
        let found = self.by_name.get(last(name))?;
        if let [only] = found[..] {
            return Some(only);
        }
        let suffix = format!("/{name}");
        let is = |path: &str| path == name || path.ends_with(&suffix);
        let mut exact = found.iter().filter(|image| {
            let path = folded(self.images[**image].0);
            is(&path) || is(without_extension(&path))
        });
        match (exact.next(), exact.next()) {
            (Some(only), None) => Some(*only),
            _ => None,
        }
    }

    /// The column that names the most images, and how many. `None` if no column names any.
    fn column(&self, rows: &[StringRecord]) -> Option<(usize, usize)> {
        let columns = rows.iter().map(StringRecord::len).max()?;
        let named = |column: usize| {
            let cells = rows.iter().filter_map(|row| row.get(column));
            let found: HashSet<usize> = cells.filter_map(|cell| self.find(cell)).collect();
            (column, found.len())
        };
        let counts = (0..columns).map(named).filter(|(_, named)| *named > 0);
        // On a tie, the first column wins.
        counts.rev().max_by_key(|(_, named)| *named)
    }
}

fn last(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}

fn without_extension(path: &str) -> &str {
    match path.rsplit_once('.') {
        Some((stem, extension)) if !stem.is_empty() && !extension.contains('/') => stem,
        _ => path,
    }
}
