//! Names the forms of boxes that cannot be read.

use crate::sources::names::{ends_in, last, words};
use crate::sources::note::shown;
use crate::sources::scan::{Entry, Scan};
use imgcalc_shared::task::Failure;

/// Number of files that are looked at, and the bytes of each.
const SUSPECTS: usize = 16;
pub(super) const START_BYTES: u64 = 1 << 16;
/// The name of a form, and words in lower case that its files all contain.
const FORMS: [(&str, &[&str]); 11] = [
    ("CVAT's XML", &["<annotations", "xtl="]),
    (
        "Pascal VOC, under another name than its image's",
        &["<annotation", "<bndbox"],
    ),
    ("LabelMe", &["\"shapes\"", "\"points\""]),
    ("Create ML", &["\"annotations\"", "\"coordinates\""]),
    ("Label Studio", &["rectanglelabels"]),
    ("the VGG Image Annotator", &["shape_attributes"]),
    ("Supervisely", &["\"classtitle\"", "\"exterior\""]),
    ("BDD100K", &["\"box2d\""]),
    ("Hugging Face's metadata", &["\"objects\"", "\"bbox\""]),
    ("Open Images", &["imageid", "labelname", "xmin"]),
    ("a table of corners", &["xmin", "ymax"]),
];

/// A few files from all over a source that may hold boxes.
pub(in crate::labels) fn suspects(scan: &Scan) -> Vec<Entry> {
    let all = scan.texts.iter().chain(
        scan.other_files
            .iter()
            .filter(|file| ends_in(&file.name, &["xml"])),
    );
    all.clone()
        .step_by(all.count().div_ceil(SUSPECTS).max(1))
        .cloned()
        .collect()
}

/// Puts the likely cause before the error of an import, if one of these files has boxes.
pub(in crate::labels) fn other_form(suspects: &[Entry], error: anyhow::Error) -> anyhow::Error {
    let named = |file: &Entry| {
        let start = file.blob.part(0..file.blob.bytes.min(START_BYTES)).ok()?;
        Some((
            file.name.clone(),
            form(&String::from_utf8_lossy(&start).to_lowercase())?,
        ))
    };
    if error.is::<Failure>() || error.is::<super::per_image::BadLabels>() {
        return error;
    }
    let Some((name, form)) = suspects.iter().find_map(named) else {
        return error;
    };
    anyhow::anyhow!(
        "this is a dataset for detection: {name} has boxes in the form of {form}, which cannot be read. Export them from your labelling \
         program as COCO, YOLO or Pascal VOC, or convert them with FiftyOne or Datumaro\n  it gives no classes either: {error:#}"
    )
}

/// Whether a heading or a key stands for positions in an image, as `face_bbox` and `x_min` do.
pub(super) fn is_position(name: &str) -> bool {
    const WORDS: &str = "bbox bboxes bbx box boxes bndbox gtboxes rect roi keypoint keypoints kpts joints landmark landmarks points polygon \
                         polygons poly polyline vertices quad segmentation rle encodedpixels xmin minx xtl xcenter centerx cx xyxy xywh";
    let own = words(name);
    let whole = own.concat();
    let is_count = own
        .iter()
        .any(|word| ["num", "n", "count", "id", "has", "path", "file", "mode"].contains(&&**word));
    !is_count
        && WORDS
            .split(' ')
            .any(|known| known == whole || own.iter().any(|word| word == known))
}

/// The form of the positions in a text with this start, if it seems to have any. `has_image` says whether it is named after one.
pub(super) fn positions(file: &Entry, start: &str, has_image: bool) -> Option<String> {
    if start.is_empty() || ends_in(&file.name, &["yaml", "yml", "cls"]) {
        return None;
    }
    let is_markup =
        start.trim_start().starts_with(['{', '[', '<']) || ends_in(&file.name, &["json", "jsonl", "xml"]);
    let is_separator = |letter: char| ",;\t ".contains(letter);
    let numbers = |line: &str| {
        line.split(is_separator)
            .filter(|cell| cell.parse::<f32>().is_ok_and(f32::is_finite))
            .count()
    };
    let has_rows = |least: usize| {
        let is_row =
            |line: &str| numbers(line) >= least && 2 * numbers(line) >= line.split_whitespace().count();
        !is_markup && start.lines().take(8).any(is_row)
    };
    let mut names = Vec::new();
    if is_markup {
        // Keys, tags and attributes whose values are numbers, or hold others. A class may be called `box`.
        for (end, _) in start.match_indices([':', '=', '>']) {
            let name = start[start.ceil_char_boundary(end.saturating_sub(64))..end]
                .trim_end_matches(['"', '\'', ' ', '\\'])
                .rsplit(['"', '\'', '<', ' '])
                .next()?;
            let value = start[end + 1..].trim_start_matches(['"', ' ', '\n', '\r', '\t']);
            let is_list = value.starts_with(['[', '{', '<']) && !value.starts_with("[]");
            let is_axis = || {
                words(name)
                    .iter()
                    .any(|word| word.starts_with(['x', 'y']) || ["left", "top", "cx"].contains(&&**word))
            };
            if is_list
                || name == "points" && start[end..].starts_with('=')
                || value.starts_with(|first: char| first.is_ascii_digit()) && is_axis()
            {
                names.push(name);
            }
        }
    } else if !has_image || !ends_in(&file.name, &["txt"]) {
        let headings = start.lines().next().unwrap_or_default().split([',', ';', '\t']);
        let is_data = headings
            .clone()
            .any(|cell| ends_in(cell.trim_matches('"'), &crate::files::image_file::EXTENSIONS));
        names.extend(
            headings
                .clone()
                .filter(|_| !is_data && headings.clone().count() > 1),
        );
    }
    let has = |word: &str| {
        names
            .iter()
            .find(|name| words(name).iter().any(|own| own == word))
    };
    let pair = || has("y").and(has("x")).or(has("top").and(has("left")));
    let by_name = names.iter().find(|name| is_position(name)).or_else(pair);
    // Such as `1.jpg 10,20,30,40,0`.
    let has_tuples = || {
        !is_markup
            && start
                .split_whitespace()
                .skip(1)
                .take(1)
                .any(|cell| numbers(cell) == 5 && cell.split(',').count() == 5)
    };
    let is_named_so = || {
        is_position(last(&file.name))
            || words(last(&file.name))
                .iter()
                .any(|word| ["gt", "groundtruth", "locs", "annotations"].contains(&&**word))
    };
    let has_numbers = has_image
        && (has_rows(4)
            || ends_in(&file.name, &["pts", "tfw", "jgw"])
            || has_rows(2) && start.lines().count() > 1)
        || has_rows(4) && is_named_so()
        || ends_in(&file.name, &["txt"]) && has_tuples()
        || !is_markup && !has_image && start.lines().take(32).any(has_positions_in_a_cell);
    let general = by_name.map(|name| format!("the field `{}`", shown(name.trim_matches('"'))));
    let general = general.or(has_numbers.then(|| "rows of numbers".into()));
    form(&start.to_lowercase()).map(String::from).or(general)
}

/// Whether a row of a table has run lengths, boxes such as `cat 10 20 30 40`, or `{'x': 10, …}`.
fn has_positions_in_a_cell(row: &str) -> bool {
    let in_cell = |cell: &str| {
        let numbers = Vec::from_iter(
            cell.trim_matches('"')
                .split_whitespace()
                .map(|word| word.parse::<f64>().ok()),
        );
        let is_next = |[one, next]: &[[Option<f64>; 2]; 2]| match (one, next) {
            ([Some(start), Some(length)], [Some(next), Some(own)]) => {
                start + length <= *next && own < next && *own >= 1.0
            }
            _ => false,
        };
        let is_box = |five: &[Option<f64>]| matches!(five, [None, Some(_), Some(_), Some(_), Some(_)]);
        let are_runs = numbers.len() >= 6 && numbers.as_chunks().0.array_windows().all(is_next);
        cell.len() < row.len() && (are_runs || !numbers.is_empty() && numbers.chunks(5).all(is_box))
    };
    ["'x':", "\"x\"\":"].iter().any(|key| row.contains(key)) || row.split([',', ';', '\t']).any(in_cell)
}

fn form(text: &str) -> Option<&'static str> {
    let by_words = FORMS
        .iter()
        .find(|(_, words)| words.iter().all(|word| text.contains(word)));
    let by_fields = |line: &str| {
        let kinds: String = line
            .split_whitespace()
            .map(|field| if field.parse::<f32>().is_ok() { '0' } else { 'a' })
            .collect();
        match &*kinds {
            "a00000000000000" | "a000000000000000" => Some("KITTI"),
            "00000000a0" => Some("DOTA"),
            _ => None,
        }
    };
    by_words
        .map(|(name, _)| *name)
        .or_else(|| text.lines().take(3).find_map(by_fields))
}
