//! Decides which columns of a table hold the classes, the splits and the groups.

use super::link::is_file_heading;
use super::{Cells, Table};
use crate::labels::groups;
use crate::sources::names::{is_number, split_in, split_of, without_zero_fraction, words};
use crate::sources::note::{Findings, listed, shown};
use crate::sources::options::Labels;
use crate::sources::source::Part;
use anyhow::{bail, ensure};
use csv::StringRecord;
use imgcalc_shared::model::composed;
use std::collections::{BTreeSet, HashMap, HashSet};

/// Headings of the column with the classes, the most definite first.
const CLASSES: [&str; 18] = [
    "class",
    "classes",
    "classname",
    "label",
    "labels",
    "category",
    "target",
    "labelname",
    "categoryname",
    "classlabel",
    "cls",
    "classid",
    "labelid",
    "categoryid",
    "classindex",
    "diagnosis",
    "dx",
    "choice",
];
const SPLITS: [&str; 2] = ["split", "datasplit"];
/// Headings of columns with yes and no, and the splits that these stand for.
const FLAGS: [(&[&str], [Part; 2]); 3] = [
    (
        &["isvalid", "isval", "isvalidation"],
        [Part::Main, Part::Validation],
    ),
    (&["istest"], [Part::Main, Part::Test]),
    (
        &["istrain", "istraining", "istrainingimage"],
        [Part::Test, Part::Main],
    ),
];
/// Words in the headings of measurements, and in those of numbers that are only names.
const MEASURES: [&str; 8] = [
    "age", "score", "price", "weight", "count", "angle", "year", "rating",
];
const CODES: [&str; 6] = ["id", "code", "class", "label", "category", "index"];
/// How programs write a missing value.
const MISSING: [&str; 8] = ["", "NA", "N/A", "#N/A", "NaN", "nan", "NULL", "null"];

pub(in crate::labels) fn is_class_heading(key: &str) -> bool {
    CLASSES.contains(&key)
}

pub(super) fn is_known_heading(key: &str) -> bool {
    is_class_heading(key) || is_file_heading(key) || SPLITS.contains(&key)
}

pub(super) struct Columns {
    /// One column, or one for each class; or why there is none.
    pub(super) classes: Result<Vec<usize>, String>,
    /// Whether an option, a heading or the file's metadata says that these are the classes.
    pub(super) is_stated: bool,
    /// The column, and the split of each value that stands for one.
    pub(super) splits: Option<(usize, HashMap<String, Part>)>,
    pub(super) groups: Option<usize>,
    /// Whether `NA` is an abbreviation like the other classes, and no missing value.
    is_na_a_class: bool,
}

impl Columns {
    /// `known` are the classes of the source's folders.
    pub(super) fn of(
        table: &Table,
        choice: &Labels,
        known: &BTreeSet<&str>,
        findings: &mut Findings,
    ) -> anyhow::Result<Columns> {
        let cells = &table.cells;
        let stated: Option<Vec<usize>> = choice
            .label_columns
            .iter()
            .map(|name| cells.named(name))
            .collect();
        let groups = choice.group_column.as_deref().and_then(|name| cells.named(name));
        let mut free = Vec::from_iter((0..cells.width()).filter(|&column| {
            let is_taken = [cells.files, groups].contains(&Some(column))
                || stated.iter().flatten().any(|&other| other == column);
            !is_taken && cells.column(column).any(|cell| !cell.is_empty())
        }));
        let splits = splits(table, &free, choice)?;
        free.retain(|&column| splits.as_ref().is_none_or(|(taken, _)| *taken != column));
        let (classes, is_stated) = match stated {
            None => (
                Err(format!(
                    "{} has no column for --label-column; it has {}",
                    table.name,
                    cells.titles(0..cells.width())
                )),
                false,
            ),
            Some(columns) if !columns.is_empty() => (Ok(columns), true),
            Some(_) if let Some(empty) = empty_classes(cells) => {
                let why = "is empty; if it holds formulas, save their values";
                (
                    Err(format!("{} in {} {why}", cells.title(empty), table.name)),
                    false,
                )
            }
            Some(_) => match classes(table, free, known, findings) {
                (Ok(found), _) if found.len() == 1 && is_measurement(cells, found[0]) => {
                    let why = "looks like a measurement, and there is no regression; if its values are classes, say so with --label-column";
                    (
                        Err(format!("{} in {} {why}", cells.title(found[0]), table.name)),
                        false,
                    )
                }
                other => other,
            },
        };
        let is_code = |cell: &str| cell.len() <= 3 && cell.bytes().all(|letter| letter.is_ascii_uppercase());
        let mut columns = Columns {
            is_na_a_class: matches!(classes.as_deref(), Ok(&[only]) if cells.column(only).all(is_code) && cells.column(only).any(|cell| cell.len() > 1 && cell != "NA")),
            classes,
            is_stated,
            splits,
            groups,
        };
        if choice.group_column.is_none() {
            columns.groups = columns.find_groups(cells, findings);
        }
        Ok(columns)
    }

    /// Of the columns that look like groups, that with the largest ones: a patient has several lesions.
    fn find_groups(&self, cells: &Cells, findings: &mut Findings) -> Option<usize> {
        let count = |column: &usize| {
            HashSet::<&str>::from_iter(cells.column(*column).filter(|cell| !cell.is_empty())).len()
        };
        let looks_so = |&column: &usize| {
            let heading = words(cells.headings.get(column).map_or("", String::as_str));
            let has = |known: &[&str]| heading.iter().any(|word| known.contains(&&**word));
            let is_taken = [cells.files, self.splits.as_ref().map(|(own, _)| *own)].contains(&Some(column))
                || self.classes.iter().flatten().any(|&own| own == column);
            let is_joined = matches!(&heading[..], [word] if word.strip_suffix("id").is_some_and(|word| groups::WORDS.contains(&word)));
            (is_joined || has(&groups::WORDS) && (heading.len() == 1 || has(&["id", "no", "number", "name"])))
                && !is_taken
                && (2..cells.rows.len()).contains(&count(&column))
        };
        let (usable, few): (Vec<usize>, Vec<usize>) =
            (0..cells.width()).filter(looks_so).partition(|&column| {
                groups::can_fill_splits(
                    cells
                        .column(column)
                        .zip(cells.rows.iter().map(|row| self.class(cells, row))),
                )
            });
        for &column in few.iter().filter(|_| usable.is_empty()) {
            let what = "columns that look like groups, but give most classes too few to fill the splits; to keep them whole, use --group-column";
            findings.warnings.add_once(what, &cells.title(column));
        }
        usable.into_iter().min_by_key(count)
    }

    /// The class of a row, or why it has none.
    pub(super) fn class(&self, cells: &Cells, row: &StringRecord) -> Option<Result<String, &'static str>> {
        let cell = |column: usize| without_zero_fraction(row.get(column).unwrap_or_default());
        let column = match self.classes.as_deref().ok()? {
            &[column] => column,
            columns => {
                let mut marked = columns.iter().filter(|&&column| flag(cell(column)) == Some(true));
                return Some(match (marked.next(), marked.next()) {
                    (Some(&only), None) => Ok(class_of_column(cells, only)),
                    (None, _) => Err("no class"),
                    _ => Err("several classes"),
                });
            }
        };
        let Some(Some(names)) = cells.class_names.get(column) else {
            return Some(
                (!MISSING.contains(&cell(column)) || self.is_na_a_class && cell(column) == "NA")
                    .then(|| cell(column).into())
                    .ok_or("no class"),
            );
        };
        // The Hub marks hidden labels with -1.
        let name = cell(column)
            .parse()
            .ok()
            .and_then(|label: usize| names.get(label));
        Some(name.cloned().ok_or(if cell(column).contains('|') {
            "several classes"
        } else {
            "no class"
        }))
    }

    /// Notes which columns are used, and which are not.
    pub(super) fn describe(&self, table: &Table, findings: &mut Findings) {
        let cells = &table.cells;
        let roles = [
            ("files", Vec::from_iter(cells.files)),
            ("classes", self.classes.clone().unwrap_or_default()),
            (
                "splits",
                Vec::from_iter(self.splits.as_ref().map(|(column, _)| *column)),
            ),
            ("groups", Vec::from_iter(self.groups)),
        ];
        let used = roles.iter().filter(|(_, columns)| !columns.is_empty());
        let used = Vec::from_iter(
            used.map(|(role, columns)| format!("{role} from {}", cells.titles(columns.iter().copied()))),
        );
        findings.notes.add_once("columns", &used.join(" and "));
        let is_used = HashSet::<&usize>::from_iter(roles.iter().flat_map(|(_, columns)| columns));
        for column in (0..cells.width()).filter(|column| !is_used.contains(column)) {
            let values = HashSet::<&str>::from_iter(cells.column(column).filter(|cell| !cell.is_empty()));
            let heading = words(cells.headings.get(column).map_or("", String::as_str));
            let has = |known: &[&str]| heading.iter().any(|word| known.contains(&&**word));
            if has(&["xmin", "bbox", "ymin"]) {
                let what = "columns that look like boxes; to import for detection, convert the table to COCO format, or give --boxes if it holds the images too";
                findings.warnings.add_once(what, &cells.title(column));
            } else if !values.is_empty() {
                findings
                    .notes
                    .add_once("columns that are not used", &cells.title(column));
            }
        }
    }
}

/// The column whose heading means classes, if all such columns are empty.
fn empty_classes(cells: &Cells) -> Option<usize> {
    let mut headed = (0..cells.width()).filter(|&column| is_class_heading(&cells.key(column)));
    let are_empty = headed
        .clone()
        .all(|column| cells.column(column).all(str::is_empty));
    // In a list whose first line is a comment, the headings may outnumber the cells.
    headed
        .next()
        .filter(|&column| are_empty && cells.rows.iter().any(|row| row.len() > column))
}

fn splits(
    table: &Table,
    free: &[usize],
    choice: &Labels,
) -> anyhow::Result<Option<(usize, HashMap<String, Part>)>> {
    let cells = &table.cells;
    let meanings = |column: usize| -> HashMap<String, Part> {
        let flags = FLAGS.iter().find(|(keys, _)| keys.contains(&&*cells.key(column)));
        let part = |value: &str| match flags {
            _ if !choice.split_values.is_empty() => {
                let mut given = choice.split_values.iter().zip(Part::ALL);
                given.find_map(|(given, part)| (given == without_zero_fraction(value)).then_some(part))
            }
            Some((_, parts)) => flag(value).map(|yes| parts[usize::from(yes)]),
            None => split_in(value),
        };
        let values = HashSet::<&str>::from_iter(cells.column(column).filter(|value| !value.is_empty()));
        values
            .into_iter()
            .filter_map(|value| Some((value.to_string(), part(value)?)))
            .collect()
    };
    let is_headed = |column: &&usize| {
        let key = cells.key(**column);
        SPLITS.contains(&&*key) || FLAGS.iter().any(|(keys, _)| keys.contains(&&*key))
    };
    // Vehicles have a class `train`, so most cells must name a split.
    let looks_so = |column: &&usize| {
        let filled = cells.column(**column).filter(|cell| !cell.is_empty());
        let is_split = |cell: &&str| split_of(cell).is_some() || cell.ends_with("Test");
        let is_class = is_class_heading(&cells.key(**column));
        !is_class && filled.clone().take(1000).any(|cell| is_split(&cell)) && {
            let others = HashSet::<&str>::from_iter(filled.clone().filter(|cell| !is_split(cell)));
            others.is_empty()
                || others.len() <= 2 && HashSet::<Part>::from_iter(filled.filter_map(split_in)).len() > 1
        }
    };
    let column = match choice.split_column.as_deref() {
        Some("none") => None,
        Some(name) => cells.named(name),
        None => match (
            free.iter().find(is_headed),
            &Vec::from_iter(free.iter().filter(looks_so))[..],
        ) {
            (Some(&column), _) | (None, &[&column]) => Some(column),
            (None, []) => None,
            (None, several) => {
                let titles = cells.titles(several.iter().map(|&&column| column));
                bail!(
                    "{} has several columns with splits: {titles}; choose one with --split-column",
                    table.name
                )
            }
        },
    };
    let Some(column) = column else { return Ok(None) };
    let meanings = meanings(column);
    ensure!(
        !meanings.is_empty(),
        "{} in {} holds {}; say which values mean training, validation and testing with --split-values, or use --split-column none",
        cells.title(column),
        table.name,
        listed(BTreeSet::from_iter(cells.column(column)))
    );
    Ok(Some((column, meanings)))
}

/// The columns with the classes, and whether the table says so itself.
fn classes(
    table: &Table,
    mut free: Vec<usize>,
    known: &BTreeSet<&str>,
    findings: &mut Findings,
) -> (Result<Vec<usize>, String>, bool) {
    let (cells, name) = (&table.cells, &table.name);
    let all = cells.titles(free.iter().copied());
    let choose = |among: &str| {
        Err(format!(
            "{name} does not say which of {among} holds the classes; choose with --label-column"
        ))
    };
    let by_heading = |heading: &&str| free.iter().copied().find(|&column| cells.key(column) == *heading);
    let has_names = |column: &usize| cells.class_names.get(*column).is_some_and(Option::is_some);
    let headed = Vec::from_iter(CLASSES.iter().filter_map(by_heading));
    if let Some(&first) = headed.iter().find(|column| has_names(column)).or(headed.first())
        && !is_one_hot(table, &free, first)
    {
        for &other in headed.iter().filter(|&&other| !are_alike(cells, first, other)) {
            let what = format!(
                "the classes are from {}, but other columns give other classes; choose with --label-column",
                cells.title(first)
            );
            findings.warnings.add_once(&what, &cells.title(other));
        }
        return (Ok(vec![first]), true);
    }
    match Vec::from_iter(free.iter().copied().filter(has_names))[..] {
        [] => {}
        [only] => return (Ok(vec![only]), true),
        ref several => return (choose(&cells.titles(several.iter().copied())), false),
    }
    // Row numbers, and ids beside the file names.
    free.retain(|&column| {
        let key = cells.key(column);
        let is_index =
            key.is_empty() || key.starts_with("unnamed") || key == "index" || is_file_heading(&key);
        let is_unique = || HashSet::<&str>::from_iter(cells.column(column)).len() == cells.rows.len();
        let may_be_class =
            cells.headings.is_empty() && (cells.width() == 2 || !cells.column(column).all(is_number));
        may_be_class || !(is_index && is_unique())
    });
    let are_flags = |column: &usize| {
        cells
            .column(*column)
            .all(|cell| cell.is_empty() || flag(cell).is_some())
    };
    let flags = Vec::from_iter(free.iter().copied().filter(are_flags));
    let marks = |row: &StringRecord| {
        flags
            .iter()
            .filter(|&&column| row.get(column).and_then(flag) == Some(true))
            .count()
    };
    let single = cells.rows.iter().filter(|row| marks(row) == 1).count();
    let known: HashSet<_> = known.iter().map(|class| composed(class)).collect();
    let are_classes = |column: &&usize| {
        let values = HashSet::<&str>::from_iter(cells.column(**column));
        values
            .iter()
            .all(|value| known.contains(&*composed(value)) && !is_number(value))
    };
    let found = match (&free[..], &Vec::from_iter(free.iter().filter(are_classes))[..]) {
        ([], _) => Err(format!(
            "{name} names images, but has no column with their classes"
        )),
        (&[only], _) | (_, &[&only]) => Ok(vec![only]),
        _ if flags.len() < 2 || cells.headings.is_empty() => choose(&all),
        _ if 4 * single >= 3 * cells.rows.len() => return (Ok(flags), true),
        _ if cells.rows.iter().any(|row| marks(row) > 1) => Err(format!(
            "{name} marks several of {} for one image, but an image can have only one class; choose one column, or several that \
             exclude each other, with --label-column",
            cells.titles(flags)
        )),
        _ => choose(&all),
    };
    (found, false)
}

/// Whether a column such as `target` is only one of those that mark each image's class.
fn is_one_hot(table: &Table, free: &[usize], column: usize) -> bool {
    let cells = &table.cells;
    let are_flags = |&&column: &&usize| cells.column(column).all(|cell| flag(cell).is_some());
    let flags = Vec::from_iter(free.iter().filter(are_flags).copied());
    let marks = cells.rows.iter().map(|row| {
        flags
            .iter()
            .filter(|&&column| row.get(column).and_then(flag) == Some(true))
            .count()
    });
    // Roboflow writes such tables under this name.
    flags.contains(&column)
        && (table.name.ends_with("_classes.csv")
            || flags.len() > 2
                && marks.clone().all(|count| count <= 1)
                && 4 * marks.sum::<usize>() >= 3 * cells.rows.len())
}

/// Whether a column has fractions, or many whole numbers that are not called classes and do not count up from 0 or 1.
fn is_measurement(cells: &Cells, column: usize) -> bool {
    let values = HashSet::<&str>::from_iter(cells.column(column).filter(|cell| !MISSING.contains(cell)));
    let Ok(numbers) = values
        .iter()
        .map(|value| value.replace(',', ".").parse())
        .collect::<Result<Vec<f64>, _>>()
    else {
        return false;
    };
    let heading = words(cells.headings.get(column).map_or("", String::as_str));
    let has = |known: &[&str]| heading.iter().any(|word| known.contains(&&**word));
    let are_called_classes = heading.is_empty()
        || has(&CODES)
        || is_class_heading(&cells.key(column))
        || cells.class_names.get(column).is_some_and(Option::is_some);
    let count_up = numbers.iter().any(|&number| number == 0.0 || number == 1.0);
    numbers.len() > 5 && numbers.iter().any(|number| number.fract() != 0.0)
        || numbers.len() > 11 && !are_called_classes && (has(&MEASURES) || !count_up)
}

/// Whether two columns divide the rows in the same way, as the number and the name of a class do.
fn are_alike(cells: &Cells, one: usize, other: usize) -> bool {
    let count = |column: usize| HashSet::<&str>::from_iter(cells.column(column)).len();
    let pairs = HashSet::<(&str, &str)>::from_iter(cells.column(one).zip(cells.column(other)));
    pairs.len() == count(one) && pairs.len() == count(other)
}

/// `pandas.get_dummies` calls the column of cats `label_cat`.
fn class_of_column(cells: &Cells, column: usize) -> String {
    let Some(heading) = cells.headings.get(column) else {
        return cells.title(column);
    };
    match heading.split_once('_') {
        Some((start, class)) if is_class_heading(start) && !class.is_empty() && !is_number(class) => {
            class.into()
        }
        _ => heading.clone(),
    }
}

fn flag(cell: &str) -> Option<bool> {
    let is = |words: [&str; 3]| {
        words
            .iter()
            .any(|word| word.eq_ignore_ascii_case(without_zero_fraction(cell)))
    };
    let yes = is(["1", "true", "yes"]) || cell == "1,0";
    (yes || is(["0", "false", "no"]) || cell == "0,0").then_some(yes)
}

/// The split of a row, or why it has none. `None` if its cell is empty.
pub(super) fn part_of(
    row: &StringRecord,
    (column, meanings): &(usize, HashMap<String, Part>),
) -> Option<Result<Part, String>> {
    let value = row.get(*column).filter(|value| !value.is_empty())?;
    let why = || {
        format!(
            "its split is {:?}, which is none of training, validation and testing",
            shown(value)
        )
    };
    Some(meanings.get(value).copied().ok_or_else(why))
}
