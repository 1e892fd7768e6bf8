//! Small sources written from a description, and what an import makes of them.

use super::{noise, png, size, write};
use imgcalc_data::import::{Labels, Options};
use imgcalc_data::{Base, dataset};
use imgcalc_shared::dataset::Manifest;
use std::collections::BTreeMap;
use std::path::Path;
use tempfile::TempDir;

/// An image that is different for each name.
pub fn image(name: &str) -> Vec<u8> {
    png(&noise(name, 9, 12))
}

/// Expands `{a,b}` as a shell does.
pub fn expand(pattern: &str) -> Vec<String> {
    let Some((before, rest)) = pattern.split_once('{') else {
        return vec![pattern.into()];
    };
    let (choices, after) = rest.split_once('}').unwrap();
    choices
        .split(',')
        .flat_map(|choice| expand(&format!("{before}{choice}{after}")))
        .collect()
}

/// A folder with images for these patterns, which spaces separate, and with these other files.
pub fn source(images: &str, files: &[(&str, impl AsRef<[u8]>)]) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    for name in images.split_whitespace().flat_map(expand) {
        write(&folder.path().join(&name), &image(&name));
    }
    for (name, bytes) in files {
        write(&folder.path().join(name), bytes.as_ref());
    }
    folder
}

/// Options from words such as `label-column=dx`.
pub fn options(source: &Path, words: &str) -> Options {
    let mut options = Options {
        source: source.into(),
        name: "tiny".into(),
        size: size(8, 8),
        ..Options::default()
    };
    for word in words.split_whitespace() {
        let (name, value) = word.split_once('=').unwrap();
        let (text, list) = (
            Some(value.to_string()),
            value.split(',').map(String::from).collect(),
        );
        let labels: &mut Labels = &mut options.labels;
        match name {
            "labels" => labels.files.push(value.into()),
            "file-column" => labels.file_column = text,
            "label-column" => labels.label_columns = list,
            "split-column" => labels.split_column = text,
            "split-values" => labels.split_values = list,
            "group-column" => labels.group_column = text,
            "class-level" => labels.class_level = value.parse().ok(),
            "box-format" => labels.corner_boxes = Some(value == "xyxy"),
            "keep-splits" => {
                labels.none = value == "unlabelled";
                options.originals = true;
                options.keeps_splits = true;
            }
            "classes-in-names" => labels.classes_in_names = true,
            "boxes" => labels.boxes = true,
            "class-order" => labels.order = list,
            "white" => options.white = value.parse().ok(),
            "classes" => options.classes = list,
            "fit" => options.fit = value.parse().ok(),
            "seed" => options.seed = value.parse().unwrap(),
            _ => panic!("{name}"),
        }
    }
    options
}

pub struct Outcome {
    pub base: Base,
    pub manifest: Manifest,
    /// The class and the split of each image, by its name.
    pub samples: BTreeMap<String, (String, usize)>,
    /// The notes, the warnings with `!` before them, and the skipped images.
    pub said: String,
}

impl Outcome {
    /// The classes of the images, in the order of their names.
    pub fn classes(&self) -> String {
        Vec::from_iter(self.samples.values().map(|(class, _)| &**class)).join(" ")
    }

    pub fn splits(&self) -> [u32; 3] {
        let splits = self.manifest.splits;
        [splits.train, splits.validation, splits.test]
    }
}

/// Imports a source, and checks that a dry run understands it in the same way.
pub fn outcome(source: &Path, words: &str) -> Result<Outcome, String> {
    let (base, options) = (Base::open("memory://").unwrap(), options(source, words));
    let imported = imgcalc_data::import(&base, &options, &()).map_err(|error| format!("{error:#}"))?;
    let (preview, manifest) = (
        imgcalc_data::import::preview(None, &options, &()).unwrap(),
        imported.manifest,
    );
    assert_eq!(preview.warnings, imported.warnings);
    // A dry run reads no pixels.
    if preview.skipped_count == manifest.skipped_count && manifest.near_duplicates() == 0 {
        assert_eq!(
            (preview.splits, &preview.examples),
            (manifest.splits, &imported.examples)
        );
    }
    let names = dataset::load_image_names(&base, &manifest).unwrap().unwrap();
    let labels = dataset::load_labels(&base, &manifest).unwrap();
    let ranges = manifest.subset(manifest.splits);
    let sample = |((name, label), at): ((String, u16), u32)| {
        let split = ranges.iter().position(|range| range.contains(&at)).unwrap();
        (name, (manifest.classes[usize::from(label)].clone(), split))
    };
    let notes = manifest.notes.iter().map(|note| {
        format!(
            "{}{note}\n",
            if imported.warnings.contains(note) { "!" } else { "" }
        )
    });
    let said = notes
        .chain(
            manifest
                .skipped
                .iter()
                .map(|one| format!("{}: {}\n", one.name, one.reason)),
        )
        .collect();
    let samples = names.into_iter().zip(labels).zip(0..).map(sample).collect();
    Ok(Outcome {
        base,
        manifest,
        samples,
        said,
    })
}

/// What is wrong with the import of a source, if anything. `expected` is the classes, then `=` and the splits if they matter, or
/// `refused`. The summary or the error must contain `said`.
pub fn fault(source: &Path, words: &str, expected: &str, said: &str) -> Option<String> {
    let (found, text) = match outcome(source, words) {
        Ok(outcome) if expected.contains('=') => (
            format!("{} = {:?}", outcome.classes(), outcome.splits()),
            outcome.said,
        ),
        Ok(outcome) => (outcome.classes(), outcome.said),
        Err(error) => ("refused".into(), error),
    };
    (found != expected || !text.contains(said))
        .then(|| format!("expected {expected} and {said:?}, found {found}:\n{text}"))
}

/// Fails with all faults, each after its case.
pub fn assert_none<T: std::fmt::Debug>(cases: impl IntoIterator<Item = (T, Option<String>)>) {
    let faults = Vec::from_iter(
        cases
            .into_iter()
            .filter_map(|(case, fault)| Some(format!("{case:?}\n{}\n", fault?))),
    );
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
