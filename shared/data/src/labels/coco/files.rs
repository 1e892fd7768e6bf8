//! Finds the annotation files among the JSON files of a source, and reads them.

use super::fields::{Annotated, Annotation};
use crate::labels::table::without_nan;
use crate::sources::budget::Budget;
use crate::sources::names::{ends_in, folder_of, last};
use crate::sources::note::Findings;
use crate::sources::scan::{Entry, Scan};
use crate::sources::text;
use anyhow::{anyhow, ensure};
use imgcalc_shared::dataset::INSTANCES_MAX;
use std::io::{BufRead, BufReader};

/// Maximum size of an annotation file, in bytes. COCO's largest has 470 MB.
pub(super) const FILE_BYTES_MAX: u64 = 2 << 30;
/// Importing an annotation file takes about this multiple of its size in memory.
const GROWTH: u64 = 3;
/// Maximum number of JSON files with unusual names that are tried.
const TRIED_MAX: usize = 16;

/// What a JSON file turns out to be.
enum Json {
    Annotations(Annotated),
    /// It may be an annotation file, but it cannot be used. This matters only if the source is for detection.
    Doubtful(anyhow::Error),
    /// Something else, such as annotations with only classes.
    Other,
}

/// The files with COCO's or Roboflow's names or, if those have no boxes, the other JSON files nearest to the top. If the user
/// has chosen the files, all of them. Empty if the source is not for detection.
pub(super) fn read<'a>(
    scan: &'a Scan,
    are_chosen: bool,
    findings: &mut Findings,
) -> anyhow::Result<Vec<(&'a Entry, Annotated)>> {
    let all = scan.texts.iter().filter(|file| ends_in(&file.name, &["json"]));
    let (usual, mut others): (Vec<_>, Vec<_>) = all.partition(|file| are_chosen || is_usual(&file.name));
    let mut files = read_all(&usual, &scan.budget, findings)?;
    if !files.is_empty() {
        let names = others.iter().map(|file| &file.name);
        findings.notes.add_all(
            "JSON files that are not read, because others have the usual names; --labels chooses",
            names,
        );
        return Ok(files);
    }
    others.sort_by_key(|file| folder_of(file.path()).len());
    let rest = others.split_off(others.len().min(TRIED_MAX));
    files = read_all(&others, &scan.budget, findings)?;
    let names = rest.iter().map(|file| &file.name).filter(|_| !files.is_empty());
    findings
        .notes
        .add_all("JSON files not read, because there are too many", names);
    Ok(files)
}

fn is_usual(name: &str) -> bool {
    let name = last(name).to_ascii_lowercase();
    name.starts_with("instances") || name.ends_with(".coco.json")
}

/// The annotation files among these; empty if none of them has a box or a mask.
fn read_all<'a>(
    entries: &[&'a Entry],
    budget: &Budget,
    findings: &mut Findings,
) -> anyhow::Result<Vec<(&'a Entry, Annotated)>> {
    let (mut files, mut count, mut doubt, mut others) = (Vec::new(), 0, None, Vec::new());
    for &entry in entries {
        let used = budget.memory_used();
        let json = read_one(entry, budget)?;
        budget.release_to(used);
        match json {
            Json::Annotations(file) => {
                budget.take_memory(&entry.name, GROWTH * entry.blob.bytes)?;
                count += file.annotations.len();
                ensure!(
                    count <= INSTANCES_MAX,
                    "it has at least {count} annotations, but at most {INSTANCES_MAX} are allowed; import a subset"
                );
                files.push((entry, file));
            }
            Json::Doubtful(error) => doubt = doubt.or(Some(error)),
            Json::Other => others.push(&entry.name),
        }
    }
    if count == 0 {
        findings.notes.add_all(
            "JSON files that give no boxes",
            doubt.map(|why| format!("{why:#}")),
        );
        return Ok(Vec::new());
    }
    findings
        .notes
        .add_all("JSON files without boxes in COCO format", others);
    // Without one of its files, the dataset would get other splits than intended.
    doubt.map_or(Ok(files), Err)
}

/// Fails if the file is certainly meant for detection but cannot be used.
fn read_one(entry: &Entry, budget: &Budget) -> anyhow::Result<Json> {
    let name = &entry.name;
    let locates = |one: &Annotation| one.has_mask() || one.bbox.as_ref().is_some_and(|bbox| !bbox.is_empty());
    // A file without annotations lists images of the background.
    let judged = |file: Annotated| {
        if file.annotations.is_empty() || file.annotations.iter().any(locates) {
            Json::Annotations(file)
        } else {
            Json::Other
        }
    };
    if entry.blob.bytes <= FILE_BYTES_MAX {
        budget.check_memory(name, GROWTH * entry.blob.bytes)?;
    }
    if let Some(file) = streamed(entry) {
        return Ok(judged(file));
    }
    let (text, _) = match text::read(entry, FILE_BYTES_MAX, budget) {
        Err(error) if !is_usual(name) => return Ok(Json::Doubtful(error)),
        text => text?,
    };
    let parsed = serde_json::from_str(&without_nan(&text));
    let error = match parsed {
        Ok(file) => return Ok(judged(file)),
        Err(error) => error,
    };
    // The file may not be valid JSON, so its keys are looked for in its text. One that is cut short may lack either.
    let mut text = text;
    text.make_ascii_lowercase();
    let has = |key: &str| text.contains(&format!("\"{key}\"")) || text.contains(&format!("'{key}'"));
    let is_coco = if error.is_eof() {
        has("images") || has("annotations") || is_usual(name)
    } else {
        // A list may have another name. A detector's results have the same fields, but none of the lists.
        let lists = ["images", "annotations", "annotation", "categories"]
            .into_iter()
            .filter(|key| has(key));
        has("images") && has("annotations") || has("image_id") && has("bbox") && lists.count() > 1
    };
    let error = anyhow!("{name} is not in COCO format: {error}; repair it or move it out of the folder");
    match is_coco {
        true if has("bbox") || has("segmentation") => Err(error),
        true => Ok(Json::Doubtful(error)),
        false => Ok(Json::Other),
    }
}

/// Reads a valid file in UTF-8 without holding its text in memory.
fn streamed(entry: &Entry) -> Option<Annotated> {
    if entry.blob.bytes > FILE_BYTES_MAX {
        return None;
    }
    let mut stream = BufReader::with_capacity(1 << 16, entry.blob.stream());
    if stream.fill_buf().ok()?.starts_with("\u{feff}".as_bytes()) {
        stream.consume(3);
    }
    serde_json::from_reader(stream).ok()
}
