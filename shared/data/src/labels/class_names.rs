//! Reads the names of a model's classes, in the order of its outputs, from the files that training tools write.

use super::coco::yaml;
use super::table::delimited::{Separator, rows};
use crate::files::local_files;
use crate::sources::names::{ends_in, plain};
use crate::sources::note::shown;
use crate::sources::text;
use anyhow::{Context, bail, ensure};
use csv::StringRecord;
use imgcalc_shared::dataset::CLASSES_MAX;
use serde::{Deserialize, de};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

const BYTES_MAX: u64 = 64 << 20;
/// The keys under which settings hold the names, and the headings of columns. Earlier ones are preferred.
const KEYS: &str = "id2label label2id names label_names class_names classes labels categories idx_to_class class_to_idx \
    class_indices pretrained_cfg";
const NAME_HEADINGS: &str =
    "displayname classname labelname categoryname name names class classes label labels category";
const NUMBER_HEADINGS: &str = "index idx classindex labelindex output classid labelid categoryid id";
/// Maximum number of titles and comments above the headings.
pub const TITLE_ROWS_MAX: usize = 10;

/// What a file of names means depends on the kind of model. At least one of the two readings exists.
#[derive(Debug, Default, PartialEq)]
pub struct ClassNames {
    /// A name for each output.
    pub in_order: Option<Vec<String>>,
    /// For a detector, if the file has ids that start above 0 or have gaps. An unused id has an empty name.
    pub by_id: Option<Vec<String>>,
}

/// What the numbers in a file are taken for.
#[derive(Clone, Copy, PartialEq)]
enum Numbering {
    /// From 0, without gaps. Numbers from 1 are often those of folders, which training sorts as text.
    Outputs,
    /// A detector's ids.
    Ids,
}

/// The names in a file.
pub fn read(path: &Path) -> anyhow::Result<ClassNames> {
    let (text, _) = text::decoded("it", local_files::read(path, BYTES_MAX)?)?;
    parse(&text, &path.to_string_lossy())
}

/// The text of a model's file with this name.
pub fn decoded(name: &str, bytes: Vec<u8>) -> anyhow::Result<String> {
    Ok(text::decoded(name, bytes)?.0)
}

/// The names in the text of a file with this name.
pub fn parse(text: &str, file: &str) -> anyhow::Result<ClassNames> {
    let by_id = parse_as(text, file, Numbering::Ids);
    Ok(match parse_as(text, file, Numbering::Outputs) {
        Ok(names) => ClassNames {
            by_id: by_id.ok().filter(|by_id| *by_id != names && are_distinct(by_id)),
            in_order: Some(names),
        },
        Err(_) => ClassNames {
            in_order: None,
            by_id: Some(by_id?),
        },
    })
}

fn parse_as(text: &str, file: &str, numbering: Numbering) -> anyhow::Result<Vec<String>> {
    ensure!(
        !text.contains('\0'),
        "it is not text; write one name on each line"
    );
    let lines: Vec<&str> = text
        .split(['\r', '\n'])
        .map(str::trim)
        .filter(|line| !line.is_empty())
        .collect();
    // A name such as `[blank]` starts no list.
    let is_literal = matches!(
        text.chars()
            .filter(|one| !one.is_whitespace())
            .take(2)
            .collect::<Vec<_>>()[..],
        ['[', '"' | '\'' | '{'] | ['{', '"' | '\'' | '0'..='9']
    );
    match serde_json::from_str::<Value>(text) {
        Ok(value) if value.is_array() || value.is_object() => return of_json(&value, numbering),
        Err(why) if is_literal => {
            // YAML also reads lists and dictionaries as Python prints them.
            let Listed(value) = yaml::parse(text)
                .ok()
                .with_context(|| format!("it is not valid JSON: {why}"))?;
            return of_json(&value, numbering);
        }
        Err(why) if ends_in(file, &["json"]) && text.contains(['[', '{']) => {
            bail!("it is not valid JSON: {why}")
        }
        Ok(_) | Err(_) => {}
    }
    if ends_in(file, &["yaml", "yml"]) || lines.iter().any(|line| line.starts_with("names:")) {
        let listed = yaml::parse::<Settings>(text).map(|settings| settings.names);
        let Listed(value) = listed
            .or_else(|why| yaml::parse(text).map_err(|_| why))
            .context("its YAML has no list of `names`")?;
        return of_json(&value, numbering);
    }
    ensure!(
        !lines
            .iter()
            .any(|line| line.replace(' ', "").starts_with("item{")),
        "it is a TensorFlow label map, which is not read; write an id and its name on each line, such as `1 cat`"
    );
    Ok(of_table(text, ends_in(file, &["csv", "tsv"]), numbering)?
        .or_else(|| without_numbers(&lines, numbering))
        .unwrap_or_else(|| lines.into_iter().map(String::from).collect()))
}

/// The names in a list, in an object from numbers to names or back, or in settings that hold one of these.
fn of_json(value: &Value, numbering: Numbering) -> anyhow::Result<Vec<String>> {
    let unknown = || {
        format!(
            "it must be a list of names, or pair each name with its number, also under a key such as `id2label` or `names`, but has {}",
            shown(&value.to_string())
        )
    };
    let pairs: Option<Vec<(String, String)>> = match value {
        Value::Array(items) => {
            if let Some(names) = items.iter().map(scalar).collect() {
                return Ok(names);
            }
            let field = |item: &Value, headings: &str| {
                let fields = item.as_object()?;
                scalar(
                    fields
                        .values()
                        .nth(column(fields.keys().map(String::as_str), headings)?)?,
                )
            };
            items
                .iter()
                .map(|item| field(item, NUMBER_HEADINGS).zip(field(item, NAME_HEADINGS)))
                .collect()
        }
        Value::Object(fields) => {
            let mut inner = KEYS.split(' ').filter_map(|key| fields.get(key));
            if let Some(inner) = inner.find(|inner| inner.is_array() || inner.is_object()) {
                return of_json(inner, numbering);
            }
            let are_keys_names =
                fields.values().all(Value::is_number) || fields.keys().any(|key| number(key).is_none());
            let pair = |(key, value): (&String, &Value)| match value.as_array().map(Vec::as_slice) {
                _ if are_keys_names => {
                    Some((scalar(value).filter(|own| number(own).is_some())?, key.clone()))
                }
                // Keras puts WordNet's id before each name.
                Some([_, name]) => Some((key.clone(), name.as_str()?.into())),
                _ => Some((key.clone(), scalar(value)?)),
            };
            fields.iter().map(pair).collect()
        }
        _ => None,
    };
    in_order(
        pairs
            .with_context(unknown)?
            .iter()
            .map(|(number, name)| (number.as_str(), name.as_str())),
        numbering,
    )
}

fn scalar(value: &Value) -> Option<String> {
    value
        .as_str()
        .map(String::from)
        .or_else(|| value.as_number().map(ToString::to_string))
}

/// pandas may write 7.0.
fn number(text: &str) -> Option<usize> {
    text.strip_suffix(".0").unwrap_or(text).trim().parse().ok()
}

fn in_order<'a>(
    pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
    numbering: Numbering,
) -> anyhow::Result<Vec<String>> {
    let mut names = BTreeMap::new();
    for (text, name) in pairs {
        let output = number(text)
            .filter(|output| *output < CLASSES_MAX)
            .with_context(|| format!("\"{}\" is not the number of an output", shown(text)))?;
        ensure!(
            names.insert(output, name.to_string()).is_none(),
            "output {output} is named twice; keep one name"
        );
    }
    let count = names.last_key_value().map_or(0, |(last, _)| last + 1);
    ensure!(
        numbering == Numbering::Ids || count == names.len(),
        "its numbers have gaps"
    );
    Ok((0..count)
        .map(|output| names.remove(&output).unwrap_or_default())
        .collect())
}

fn column<'a>(headings: impl IntoIterator<Item = &'a str>, known: &str) -> Option<usize> {
    let headings: Vec<String> = headings.into_iter().map(plain).collect();
    known
        .split(' ')
        .find_map(|word| headings.iter().position(|own| own == word))
}

fn filled(row: &StringRecord) -> usize {
    row.iter().filter(|cell| !cell.is_empty()).count()
}

fn cells(rows: &[StringRecord], column: usize) -> impl Iterator<Item = &str> {
    rows.iter().map(move |row| row.get(column).unwrap_or_default())
}

/// `None` if it is no table. Names have commas too, so it takes headings, a column of numbers or the file's extension to make one.
fn of_table(text: &str, is_table: bool, numbering: Numbering) -> anyhow::Result<Option<Vec<String>>> {
    let tables = b"\t;|,".map(|byte| rows(text, Separator::Byte(byte)).collect::<Vec<_>>());
    for rows in &tables {
        let is_headings = |row: &StringRecord| {
            row.len() > 1
                && column(row, NAME_HEADINGS).is_some()
                && row.iter().all(|cell| number(cell).is_none())
                && (is_table || column(row, NUMBER_HEADINGS).is_some())
        };
        if let Some(at) = rows.iter().take(TITLE_ROWS_MAX).position(is_headings) {
            return under_headings(&rows[at], &rows[at + 1..], numbering).map(Some);
        }
    }
    for (rows, numbers) in tables.iter().flat_map(|rows| [(rows, 0), (rows, 1)]) {
        let is_numbered = |row: &StringRecord| row.len() > 1 && number(&row[numbers]).is_some();
        // The headings may be in any language.
        let has_headings = rows.first().is_some_and(|row| row.len() > 1 && !is_numbered(row));
        let rows = &rows[usize::from(has_headings)..];
        let names = in_order(cells(rows, numbers).zip(cells(rows, 1 - numbers)), numbering);
        if rows.len() > 1 && rows.iter().all(is_numbered) && (is_table || names.is_ok()) {
            ensure!(
                rows.iter().all(|row| filled(row) == 2),
                "not every row is a number and a name; put names with commas in quotes, or add the headings `index` and `name`"
            );
            return names.map(Some);
        }
    }
    if let [row] = &tables[3][..]
        && (is_table || filled(row) > 2)
    {
        return Ok(Some(
            row.iter()
                .filter(|cell| !cell.is_empty())
                .map(String::from)
                .collect(),
        ));
    }
    if !is_table {
        return Ok(None);
    }
    ensure!(
        !tables
            .iter()
            .any(|rows| rows.len() > 1 && rows.iter().all(|row| filled(row) > 1)),
        "it has several columns; give the one with the classes the heading `name`"
    );
    let rows = &tables[0];
    let has_heading = rows
        .first()
        .is_some_and(|row| column(row, NAME_HEADINGS).is_some());
    Ok(Some(
        cells(rows, 0)
            .skip(has_heading.into())
            .map(String::from)
            .collect(),
    ))
}

fn under_headings(
    headings: &StringRecord,
    rows: &[StringRecord],
    numbering: Numbering,
) -> anyhow::Result<Vec<String>> {
    let counts = |at: &usize| in_order(cells(rows, *at).map(|cell| (cell, "")), Numbering::Outputs).is_ok();
    // Without a known heading, numbers could also be counts of images.
    let has_ids = |at: &usize| {
        let ids = || cells(rows, *at).map(number);
        numbering == Numbering::Ids
            && matches!(ids().next(), Some(Some(0 | 1)))
            && ids().is_sorted_by(|id, next| id < next)
    };
    // An `id` may be WordNet's.
    let numbers = column(headings, NUMBER_HEADINGS)
        .filter(|&at| cells(rows, at).any(|cell| !cell.starts_with(['n', '/'])))
        .or_else(|| (0..headings.len()).rev().find(counts))
        .or_else(|| (0..headings.len()).rev().find(has_ids));
    let others = headings
        .iter()
        .enumerate()
        .map(|(at, own)| if Some(at) == numbers { "" } else { own });
    let names = column(others, NAME_HEADINGS)
        .or(numbers.filter(|_| headings.len() == 2).map(|at| 1 - at))
        .context("give the column with the classes the heading `name`")?;
    for (row, name) in rows.iter().zip(cells(rows, names)) {
        ensure!(
            !name.is_empty() && row.iter().skip(headings.len()).all(str::is_empty),
            "the row \"{}\" does not fit the headings; give each row a name, and put names with commas in quotes",
            shown(&row.iter().collect::<Vec<_>>().join(","))
        );
    }
    match numbers {
        Some(numbers) => in_order(cells(rows, numbers).zip(cells(rows, names)), numbering),
        None => Ok(cells(rows, names).map(String::from).collect()),
    }
}

/// The names in lines such as `0 cat` or `0: cat`. `None` if the numbers belong to the names, as in `0 stars` and `2 stars`.
fn without_numbers(lines: &[&str], numbering: Numbering) -> Option<Vec<String>> {
    let pairs: Vec<_> = lines
        .iter()
        .map(|line| line.split_once([' ', '\u{a0}', '\t', ':']))
        .collect::<Option<_>>()?;
    in_order(
        pairs.into_iter().map(|(number, name)| (number, name.trim())),
        numbering,
    )
    .ok()
    // Ids start at 0 or 1. Larger numbers belong to the names, as in `30 zone`.
    .filter(|names| are_distinct(names) && names.iter().take(2).any(|name| !name.is_empty()))
}

/// Allows a few repeated names, because ImageNet has two cranes.
fn are_distinct(names: &[String]) -> bool {
    let used = || names.iter().filter(|name| !name.is_empty());
    10 * used().collect::<BTreeSet<_>>().len() >= 9 * used().count()
}

#[derive(Deserialize)]
struct Settings {
    #[serde(
        alias = "classes",
        alias = "class_names",
        alias = "labels",
        alias = "id2label"
    )]
    names: Listed,
}

/// A list or a map of YAML, in which a name such as `1.10` or `True` stays as it is written.
struct Listed(Value);

impl<'de> Deserialize<'de> for Listed {
    fn deserialize<D: de::Deserializer<'de>>(deserializer: D) -> Result<Listed, D::Error> {
        deserializer.deserialize_any(Listed(Value::Null))
    }
}

impl<'de> de::Visitor<'de> for Listed {
    type Value = Listed;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a list of names, or names with their numbers")
    }

    fn visit_seq<A: de::SeqAccess<'de>>(self, items: A) -> Result<Listed, A::Error> {
        let names = Vec::<String>::deserialize(de::value::SeqAccessDeserializer::new(items))?;
        Ok(Listed(names.into()))
    }

    fn visit_map<A: de::MapAccess<'de>>(self, items: A) -> Result<Listed, A::Error> {
        let pairs = BTreeMap::<String, String>::deserialize(de::value::MapAccessDeserializer::new(items))?;
        Ok(Listed(pairs.into_iter().collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_files_give_the_names_as_they_are_written() {
        let folder = tempfile::tempdir().unwrap();
        for (extension, text) in [
            ("txt", "Öl, raw\r\n1.10 \r\n\r\nTrue\r\n"),
            ("txt", "0 Öl, raw\n1 1.10\n2 True\n"),
            ("txt", "2: True\r0: Öl, raw\r1: 1.10"),
            ("txt", "0\tÖl, raw\n1\t1.10\n2\tTrue"),
            ("txt", "{0: 'Öl, raw',\n 1: '1.10',\n 2: \"True\"}"),
            ("json", r#"["\u00d6l, raw", "1.10", "True"]"#),
            ("json", r#"{"2": "True", "0": "Öl, raw", "1": "1.10"}"#),
            ("json", r#"{"1.10": 1, "True": "2", "Öl, raw": 0}"#),
            (
                "json",
                r#"{"size": 3, "id2label": {"0": "Öl, raw", "1": "1.10", "2": "True"}}"#,
            ),
            (
                "json",
                r#"{"0": ["n07", "Öl, raw"], "1": ["n08", "1.10"], "2": ["n09", "True"]}"#,
            ),
            (
                "json",
                r#"[{"id":1,"name":"1.10"},{"id":0,"name":"Öl, raw"},{"id":2,"name":"True"}]"#,
            ),
            ("yaml", "nc: 3\nnames: ['Öl, raw', 1.10, True]"),
            ("yaml", "names:\n  0: Öl, raw # oil\n  2: True\n  1: 1.10"),
            (
                "csv",
                "Mine\nindex,mid,Display Name\n1,b,1.10\n0,a,\"Öl, raw\"\n2,c,True",
            ),
            ("csv", "Klasse;Nr\nTrue;2\nÖl, raw;0\n1.10;1"),
            ("csv", "label,species\n0,\"Öl, raw\"\n1,1.10\n2,True"),
            ("csv", "name\n\"Öl, raw\"\n1.10\nTrue"),
            ("csv", "\"Öl, raw\",1.10,True"),
        ] {
            let file = folder.path().join("classes").with_extension(extension);
            let marked = format!("\u{feff}{text}");
            let wide: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
            for bytes in [text.as_bytes(), marked.as_bytes(), &wide] {
                std::fs::write(&file, bytes).unwrap();
                let names = read(&file).expect(text);
                assert_eq!(names.in_order.expect(text), ["Öl, raw", "1.10", "True"], "{text}");
                assert_eq!(names.by_id, None, "{text}");
            }
        }
    }

    #[test]
    fn ids_may_start_at_one_and_have_gaps_in_every_kind_of_file() {
        for (file, text) in [
            ("a.txt", "1 cat\n3 hot dog"),
            ("a.txt", "3: hot dog\n1: cat"),
            ("a.txt", "1\tcat\n3\thot dog"),
            ("a.txt", "{1: 'cat', 3: 'hot dog'}"),
            ("a.json", r#"{"cat": 1, "hot dog": 3}"#),
            ("a.json", r#"{"id2label": {"1": "cat", "3": "hot dog"}}"#),
            (
                "a.json",
                r#"{"categories": [{"id": 1, "name": "cat"}, {"id": 3, "name": "hot dog"}]}"#,
            ),
            ("a.yaml", "names:\n  1: cat\n  3: hot dog"),
            ("a.csv", "cat;1\nhot dog;3"),
            ("a.csv", "id,name\n3,hot dog\n1,cat"),
            ("a.csv", "number,name\n1,cat\n3,hot dog"),
        ] {
            assert_eq!(
                parse(text, file).unwrap().by_id.expect(text),
                ["", "cat", "", "hot dog"]
            );
        }
        assert_eq!(parse("50 limit\n30 zone", "a.txt").unwrap().by_id, None);
        assert_eq!(parse("0,a\n2,b", "a.csv").unwrap().in_order, None);
        for text in ["name,images\ncat,40\ndog,70", "30 km/h\n50 km/h"] {
            assert_eq!(parse(text, "a.csv").unwrap().by_id, None);
        }
    }

    #[test]
    fn names_that_only_look_like_a_structure_stay_whole() {
        for text in [
            "0 stars\n1 star\n2 stars",
            "1 euro\n2 pounds",
            "[blank]\n\"\n,",
            "1\n0",
            "label, torn\nlabel, whole",
            "1,5 l\n2,5 l",
        ] {
            assert_eq!(parse(text, "a.txt").unwrap().in_order.unwrap().join("\n"), text);
        }
        assert_eq!(
            parse(r#"{"0": 1, "1": 2, "2": 0}"#, "a")
                .unwrap()
                .in_order
                .unwrap(),
            ["2", "0", "1"]
        );
    }

    #[test]
    fn a_doubtful_file_of_names_is_refused_with_its_cause() {
        for (file, text, cause) in [
            (
                "a.json",
                r#"{"1": "a", "70000": "b"}"#,
                "not the number of an output",
            ),
            ("a.json", r#"{"a": 0, "b": 0}"#, "named twice"),
            ("a.json", r#"{"model_type": "vit"}"#, "id2label"),
            ("a.txt", "[\"a\",\n\"b\"", "not valid JSON"),
            ("a.csv", "id,name\n0,a,b\n1,c", "in quotes"),
            ("a.pbtxt", "item {\n id: 1\n name: 'cat'\n}", "label map"),
            ("a.csv", "a,b\nc,d", "several columns"),
        ] {
            let why = parse(text, file).unwrap_err().to_string();
            assert!(why.contains(cause), "{text}: {why}");
        }
    }
}
