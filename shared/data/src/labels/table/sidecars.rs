//! Labels in files of their own beside each image, as in WebDataset's shards: `000017.jpg`, `000017.cls`, `000017.json`.

use super::Table;
use super::json::{self, Records};
use crate::labels::index::Match;
use crate::sources::budget::Budget;
use crate::sources::names::{ends_in, last, plain, without_extension};
use crate::sources::note::{Findings, listed, shown};
use crate::sources::options::Labels;
use crate::sources::scan::{Entry, Scan};
use crate::sources::text;
use anyhow::{Context, bail};
use rayon::prelude::*;
use serde_json::{Map, Value};
use std::collections::{BTreeSet, HashMap, HashSet};

/// Maximum size of such a file, in bytes.
const BYTES_MAX: u64 = 1 << 20;
/// Number of samples whose files are read at a time.
const AT_ONCE: usize = 4096;
const NAME: &str = "the files beside the images";
/// The start of the note on texts that may hold classes. The option's value follows.
pub(in crate::labels) const UNREAD_TEXTS: &str =
    "a text for each image is not read; if it holds the class, give --label-column";

/// Removes from the scan the texts that belong to one image each. Returns those that hold labels as a table.
pub(in crate::labels) fn take_sidecars(
    scan: &mut Scan,
    choice: &Labels,
    findings: &mut Findings,
) -> anyhow::Result<Option<Table>> {
    if scan.texts.is_empty() {
        return Ok(None);
    }
    // A key ends at the last dot or, as WebDataset has it, at the first dot of the file's name.
    let keys = |name: &str| -> [usize; 2] {
        let first = last(name)
            .find('.')
            .map_or(name.len(), |dot| name.len() - last(name).len() + dot);
        [without_extension(name).len(), first]
    };
    let mut images: [HashMap<&str, Vec<u32>>; 2] = Default::default();
    for (number, image) in (0..).zip(&scan.images) {
        for (images, end) in images.iter_mut().zip(keys(&image.name)) {
            images.entry(&image.name[..end]).or_default().push(number);
        }
    }
    let stems = HashSet::<&str>::from_iter(
        scan.images
            .iter()
            .map(|image| without_extension(last(&image.name))),
    );
    let mut kinds: HashMap<String, usize> = HashMap::new();
    for (_, kind) in scan
        .texts
        .iter()
        .filter_map(|text| last(&text.name).split_once('.'))
    {
        *kinds.entry(kind.into()).or_default() += 1;
    }
    let mut samples: Vec<(u32, Vec<(String, Entry)>)> = Vec::new();
    let (mut positions, mut rest) = (HashMap::new(), Vec::new());
    for text in std::mem::take(&mut scan.texts) {
        let mut found = images.iter().zip(keys(&text.name));
        let found = found.find_map(|(images, end)| Some((images.get(&text.name[..end])?, end)));
        let field = found.map(|(_, end)| text.name[end..].trim_start_matches('.').to_string());
        let is_chosen = |field: &str| choice.columns().any(|name| plain(name) == plain(field));
        match found.zip(field) {
            Some(((images, end), field))
                if ends_in(&text.name, &["cls", "json", "cls.txt"]) || is_chosen(&field) =>
            {
                let image = chosen(images, &scan.images, end, choice)?;
                let position = *positions.entry(image).or_insert(samples.len());
                if position == samples.len() {
                    samples.push((image, Vec::new()));
                }
                samples[position].1.push((field, text));
            }
            // `train.txt` beside `train.1.jpg` and `train.2.jpg` is a table.
            Some(((images, _), field))
                if ends_in(&text.name, &["txt"])
                    && kinds
                        .get(&field)
                        .is_some_and(|&count| count >= images.len().max(2)) =>
            {
                findings
                    .notes
                    .add(&format!("{UNREAD_TEXTS} {}", shown(&field)), &text.name);
            }
            _ if stems.contains(without_extension(last(&text.name)))
                && ends_in(&text.name, &["txt", "json"]) =>
            {
                let what = "a text for each image is not read; name classes \
                            beside their images with --label-column txt";
                findings.notes.add(what, &text.name);
            }
            _ => rest.push(text),
        }
    }
    scan.texts = rest;
    if samples.is_empty() {
        return Ok(None);
    }
    let budget = &scan.budget;
    let mut records = Records::default();
    for samples in samples.chunks(AT_ONCE) {
        let used = budget.memory_used();
        let first = records.cells.rows.len();
        for record in samples
            .par_iter()
            .map(|(_, files)| record(files, budget))
            .collect::<Vec<_>>()
        {
            let record = record.unwrap_or_else(|error| {
                findings
                    .warnings
                    .add("labels that cannot be read", format!("{error:#}"));
                Map::new()
            });
            records
                .push(&record)
                .context("the files beside the images cannot be used")?;
        }
        budget.release_to(used);
        budget.take_memory(
            NAME,
            records.cells.rows[first..]
                .iter()
                .map(|row| row.as_slice().len() as u64)
                .sum(),
        )?;
        budget.check_memory(NAME, records.memory(records.cells.rows.len()))?;
    }
    budget.take_memory(NAME, records.memory(samples.len()))?;
    Ok(Some(Table {
        name: NAME.into(),
        part: None,
        cells: records.cells,
        images: samples.iter().map(|(image, _)| Match::Image(*image)).collect(),
    }))
}

/// The image of a sample. Its name has its kind from `key_end` on.
fn chosen(numbers: &[u32], images: &[Entry], key_end: usize, choice: &Labels) -> anyhow::Result<u32> {
    if let [only] = numbers {
        return Ok(*only);
    }
    let kind = |number: &u32| images[*number as usize].name[key_end..].trim_start_matches('.');
    let kinds = BTreeSet::from_iter(numbers.iter().map(kind));
    let first = &images[numbers[0] as usize].name;
    if kinds.len() == 1 {
        bail!("{first} is in its archive more than once");
    }
    let found = numbers
        .iter()
        .find(|number| choice.file_column.as_deref() == Some(kind(number)));
    found.copied().with_context(|| {
        format!(
            "the sample {} has several images ({}); choose one with --file-column",
            &first[..key_end],
            listed(kinds)
        )
    })
}

fn record(files: &[(String, Entry)], budget: &Budget) -> anyhow::Result<Map<String, Value>> {
    let mut record = Map::new();
    for (field, file) in files {
        let (text, _) = text::read(file, BYTES_MAX, budget)?;
        if !ends_in(&file.name, &["json"]) {
            let is_class = ends_in(&file.name, &["cls", "cls.txt"]);
            record.insert(if is_class { "cls".into() } else { field.clone() }, text.into());
            continue;
        }
        budget.take_memory(&file.name, json::memory(&text))?;
        match serde_json::from_str(&json::without_nan(&text))
            .with_context(|| format!("{} is not valid JSON", file.name))?
        {
            Value::Object(fields) => record.extend(fields),
            other => drop(record.insert(field.clone(), other)),
        }
    }
    Ok(record)
}
