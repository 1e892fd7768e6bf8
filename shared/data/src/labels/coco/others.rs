//! Names the forms of boxes that cannot be read.

use crate::sources::names::ends_in;
use crate::sources::scan::{Entry, Scan};
use imgcalc_shared::task::Failure;

/// Number of files that are looked at, and the bytes of each.
const SUSPECTS: usize = 16;
const START_BYTES: u64 = 1 << 16;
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
