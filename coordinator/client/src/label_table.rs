//! The table in which a user labels the images on which students and their model disagree. Reading and writing it blocks.

mod classes;
#[cfg(test)]
mod tests;

use anyhow::{Context, bail, ensure};
use classes::Classes;
use imgcalc_data::{Base, Form, FormRow, dataset};
use imgcalc_planning::build::Build;
use imgcalc_program::{note, printable_path};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::model::ModelFacts;
use imgcalc_shared::task::ModelAnswer;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::{Path, PathBuf};

/// How the hint starts in a row whose label was copied from the source.
const COPIED: &str = "the source says ";

/// The "no" of a model with a single output.
pub const NO_LABEL: u16 = u16::MAX;

pub fn path(data_dir: &Path, build_name: &str) -> PathBuf {
    data_dir.join("labels").join(format!("{build_name}.csv"))
}

/// The labels that are filled in, sorted by the numbers of their images in the dataset. A missing file has none.
pub fn read(
    path: &Path,
    base: &Base,
    dataset: &Digest,
    model: &ModelFacts,
) -> anyhow::Result<Vec<(u32, ModelAnswer)>> {
    let classes = Classes::of(&model.model, &model.names, model.width);
    labels(path, &Images::load(base, dataset)?, &classes).with_context(|| unusable(path))
}

/// Adds a row for each image that has none, with its competing answers as a hint.
pub fn write(path: &Path, build: &Build, disputed: &[(u32, Vec<ModelAnswer>)]) -> anyhow::Result<()> {
    let setup = build.model().context("the build has no model")?;
    let images = Images::load(&Base::open_existing(&build.base)?, &build.dataset)?;
    let classes = Classes::of(&setup.model, &setup.names, setup.width);
    add_disputed(path, &images, &classes, disputed).with_context(|| unusable(path))
}

/// Copies the source's labels into the table: each is an image and an output of the model, or [`NO_LABEL`]. They replace those that were copied
/// before, but none that the user has typed.
pub fn copy_from_source(
    path: &Path,
    base: &Base,
    dataset: &Digest,
    model: &ModelFacts,
    labels: &[(u32, u16)],
) -> anyhow::Result<()> {
    let classes = Classes::of(&model.model, &model.names, model.width);
    replace_copied(path, &Images::load(base, dataset)?, &classes, labels).with_context(|| unusable(path))
}

fn unusable(path: &Path) -> String {
    format!("the table of labels {} cannot be used", printable_path(path))
}

/// The names of a dataset's images.
struct Images {
    names: Vec<String>,
    by_key: HashMap<String, Vec<u32>>,
}

impl Images {
    fn load(base: &Base, digest: &Digest) -> anyhow::Result<Images> {
        let names = dataset::load_image_names(base, &dataset::load_manifest(base, digest)?)?;
        Ok(Images::new(names.context(
            "the dataset does not name its images; import it again",
        )?))
    }

    fn new(names: Vec<String>) -> Images {
        let mut by_key: HashMap<String, Vec<u32>> = HashMap::new();
        for (image, name) in (0..).zip(&names) {
            by_key.entry(Form::key(name)).or_default().push(image);
        }
        Images { names, by_key }
    }

    fn name(&self, image: u32) -> anyhow::Result<String> {
        let name = self.names.get(image as usize).cloned();
        name.with_context(|| format!("the dataset has no image {image}"))
    }

    /// The images that a row can mean. Its exact spelling counts only among namesakes.
    fn of(&self, row: &FormRow) -> Vec<u32> {
        let mut images = self
            .by_key
            .get(&Form::key(&row.file))
            .cloned()
            .unwrap_or_default();
        let is_exact = |image: &u32| self.names[*image as usize] == row.file.trim_start_matches("./");
        if images.iter().any(is_exact) {
            images.retain(is_exact);
        }
        images
    }
}

fn labels(path: &Path, images: &Images, classes: &Classes<'_>) -> anyhow::Result<Vec<(u32, ModelAnswer)>> {
    let form = Form::open(path)?;
    let mut labelled: BTreeMap<u32, (usize, ModelAnswer)> = BTreeMap::new();
    let mut absent = Vec::new();
    for row in form.rows.iter().filter(|row| !row.label.is_empty()) {
        let FormRow { line, file, .. } = row;
        let image = match images.of(row)[..] {
            [] => {
                absent.push(row);
                continue;
            }
            [image] => image,
            _ => bail!("line {line}: {file:?} fits several images; give them different names"),
        };
        let answer = classes
            .parse(&row.label)
            .with_context(|| format!("line {line}"))?;
        let (first, earlier) = labelled.entry(image).or_insert_with(|| (*line, answer.clone()));
        ensure!(
            *earlier == answer,
            "lines {first} and {line} give {file:?} different labels; delete one of them"
        );
    }
    if let Some(FormRow { line, file, .. }) = absent.first() {
        note!(
            "labels in {} whose images are not in the sample: {}, such as {file:?} in line {line}",
            printable_path(path),
            absent.len()
        );
    }
    Ok(labelled
        .into_iter()
        .map(|(image, (_, answer))| (image, answer))
        .collect())
}

fn add_disputed(
    path: &Path,
    images: &Images,
    classes: &Classes<'_>,
    disputed: &[(u32, Vec<ModelAnswer>)],
) -> anyhow::Result<()> {
    let form = Form::open(path)?;
    let mut listed = BTreeSet::from_iter(form.rows.iter().flat_map(|row| images.of(row)));
    let mut added = Vec::new();
    for (image, answers) in disputed.iter().filter(|(image, _)| listed.insert(*image)) {
        // The alphabetical order hides which answer is the model's.
        let words = BTreeSet::from_iter(answers.iter().map(|answer| classes.words(answer)));
        let hint = format!("perhaps {}", Vec::from_iter(words).join(" or "));
        added.push([images.name(*image)?, String::new(), hint]);
    }
    added.sort();
    form.save(path, &BTreeSet::new(), &added)
}

fn replace_copied(
    path: &Path,
    images: &Images,
    classes: &Classes<'_>,
    labels: &[(u32, u16)],
) -> anyhow::Result<()> {
    let form = Form::open(path)?;
    let mut copied = BTreeSet::new();
    let mut typed = BTreeSet::new();
    for row in &form.rows {
        if !row.has_more && row.hint.strip_prefix(COPIED) == Some(row.label.as_str()) {
            copied.insert(row.line);
        } else if !row.label.is_empty() {
            typed.extend(images.of(row));
        }
    }
    let mut added = Vec::new();
    for &(image, class) in labels.iter().filter(|(image, _)| !typed.contains(image)) {
        let label = classes.words((class != NO_LABEL).then_some(class).as_slice());
        let hint = format!("{COPIED}{label}");
        added.push([images.name(image)?, label, hint]);
    }
    added.sort();
    form.save(path, &copied, &added)
}
