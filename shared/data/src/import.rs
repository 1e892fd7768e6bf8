//! Imports image files into a base as a dataset.
//!
//! ```text
//! scan ─▶ containers ─▶ folders, tables or COCO files ─▶ one list of samples ─▶ plan ─▶ row groups ─▶ manifest
//! ```
//!
//! Images are sorted by a hash of the seed and their name, and every class is divided among the splits. The
//! same source therefore gives the same dataset on every machine. The dataset's name is written after the images; until
//! then nothing is visible. An import may be interrupted at any moment: when run again, it resumes
//! after the last row group that was written.

mod blob;
mod coco;
mod containers;
mod copies;
mod cursor;
mod doubts;
mod groups;
mod idx;
mod index;
mod layout;
mod loaded;
mod names;
mod note;
mod open;
mod plan;
mod record;
mod samples;
mod scan;
mod source;
mod split;
mod survey;
mod table;
mod taker;
mod text;
mod unread;
mod weigh;
mod writer;

use crate::dataset::sizes::ColumnsSizes;
use crate::dataset::{append, columns};
use crate::{Base, Observer, dataset};
use anyhow::{bail, ensure};
use imgcalc_shared::dataset::{Manifest, NAME_RULE, Note, is_name};
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::{Format, Size};
use open::open_source;
use plan::Plan;
pub(crate) use record::RECORDS;
pub use split::Split;
use std::path::PathBuf;
pub use survey::{Example, Preview, Survey, preview, survey};

/// Maximum length of a class name, in bytes.
const CLASS_BYTES_MAX: usize = 1024;

/// Key prefix for pixels, labels and kept files. The rest of each key is the digest.
pub const CONTENT: &str = "datasets/objects";

#[derive(Clone, Debug, Default)]
pub struct Options {
    /// A folder, a zip, tar or Parquet file, or the URL of either in an object store.
    pub source: PathBuf,
    /// Name of the dataset. If the name already exists, it is reassigned to the new dataset.
    pub name: String,
    /// Defaults to 256x256 for files, and for IDX to their own size rounded up to a multiple of 8.
    pub size: Option<Size>,
    /// By default, images are stretched, except that smaller IDX images get a border.
    pub fit: Option<Fit>,
    pub labels: Labels,
    /// Whether to store only luma. Defaults to true for IDX and to false for files.
    pub grey: Option<bool>,
    /// Applies only to the splits that the source lacks.
    pub split: Split,
    /// Determines the order of the images, and hence which split each one goes to.
    pub seed: u64,
    /// Maximum number of images to import. It applies separately to the source's own
    /// validation and test images.
    pub limit: Option<u32>,
    /// Names for classes that are numbers, lowest label first. Defaults to the labels as digits.
    pub classes: Vec<String>,
    /// File name prefix of the IDX dataset to import, if a folder holds several.
    pub prefix: Option<String>,
    /// Columns to make after the import.
    pub columns: Vec<Format>,
    /// Whether an unusable image fails the import instead of being left out.
    pub refuse_bad: bool,
    /// The dataset that the images are appended to; see [`Options::appending_to`].
    pub continues: Option<Manifest>,
}

impl Options {
    /// The options for images that continue a dataset. They get its shape, and those of no split are for training.
    pub fn appending_to(self, dataset: Manifest) -> Options {
        Options {
            size: Some(dataset.size),
            fit: Some(dataset.fit),
            grey: Some(dataset.channels == 1),
            split: Split {
                train: 100,
                validation: 0,
                test: 0,
            },
            continues: Some(dataset),
            ..self
        }
    }
}

/// Where the classes, splits and groups of a source are. Whatever is not given is worked out from the source. A column is named by
/// its heading, or by its number from 1.
#[derive(Clone, Debug, Default)]
pub struct Labels {
    /// The tables or COCO files to read, in the source or on this machine.
    pub files: Vec<PathBuf>,
    pub file_column: Option<String>,
    /// One column with classes, or one for each class.
    pub label_columns: Vec<String>,
    /// `none` stands for no column.
    pub split_column: Option<String>,
    /// The values that mean training, validation and testing.
    pub split_values: Vec<String>,
    pub group_column: Option<String>,
    /// The level of the class folders, from 1.
    pub class_level: Option<u8>,
    /// Whether COCO files give two corners of each box, instead of one corner and the sides.
    pub corner_boxes: Option<bool>,
}

impl Labels {
    /// The columns of classes, splits and groups that are named.
    fn columns(&self) -> impl Iterator<Item = &str> {
        let splits = self.split_column.iter().filter(|name| *name != "none");
        self.label_columns
            .iter()
            .chain(splits)
            .chain(&self.group_column)
            .map(String::as_str)
    }

    fn names_a_table(&self) -> bool {
        !self.files.is_empty() || self.columns().next().is_some() || self.file_column.is_some()
    }
}

#[derive(Clone, Debug)]
pub struct Imported {
    pub manifest: Manifest,
    /// Those of the manifest's notes that give reason to doubt that the dataset is what the user meant.
    pub warnings: Vec<Note>,
    pub examples: Vec<Example>,
    /// Images decoded in this run.
    pub decoded: u64,
    /// Images that an earlier run had finished.
    pub resumed: u64,
    pub columns: Vec<ColumnsSizes>,
}

/// Imports a dataset. After an interruption, the same call resumes it.
pub fn import(base: &Base, options: &Options, observer: &dyn Observer) -> anyhow::Result<Imported> {
    ensure!(
        is_name(&options.name),
        "{:?} cannot be the name of a dataset: {NAME_RULE}",
        options.name
    );
    let source = open_source(options, base.folder(), false, observer)?;
    let shape = source.shape(options)?;
    let mut before = dataset::name_now(base, &options.name)?;
    if let Some(dataset) = options
        .continues
        .as_ref()
        .filter(|dataset| dataset.annotations.is_none())
    {
        append::labels_of(dataset, &source.classes)?;
    }
    base.check_conditions()?;
    let readers = source::readers(source.store.is_some())?;
    let plan = Plan::of(&source, options, Some((&readers, observer)))?;
    let written = writer::write(base, &source, &plan, shape, options, &readers, observer)?;
    let mut manifest = written.manifest;
    match &options.continues {
        None => check_trainable(&manifest)?,
        Some(dataset) => {
            append::labels_in(dataset, &manifest)?;
            manifest.name = append::name_for(base, dataset, &manifest)?;
            before = dataset::name_now(base, &manifest.name)?;
            // A loader that sees the name must find its columns.
            columns::make_whole(base, &manifest, &options.columns, observer)?;
        }
    }
    dataset::publish(base, &manifest, before.as_ref())?;
    let columns = columns::make_whole(base, &manifest, &options.columns, observer)?;
    // Cleared last: if the import is interrupted while columns are being made, the images need not be decoded
    // again.
    written.records.clear(base)?;
    Ok(Imported {
        manifest,
        warnings: [&source.findings.warnings.0[..], &plan.warnings].concat(),
        examples: survey::examples(&source, &plan),
        decoded: written.decoded,
        resumed: written.resumed,
        columns,
    })
}

fn check_trainable(manifest: &Manifest) -> anyhow::Result<()> {
    if let ([class], None) = (&manifest.classes[..], &manifest.annotations) {
        bail!("all usable images are in one class, {class:?}, so a net cannot learn anything");
    }
    let splits = manifest.splits;
    if splits.train == 0 || splits.validation == 0 {
        bail!(
            "there is no usable image to {} on ({} left out); add some",
            if splits.train == 0 { "train" } else { "validate" },
            manifest.skipped_count
        );
    }
    Ok(())
}

/// Refuses a class name that is too long. Readers of a dataset accept any length.
fn check_class(name: &str) -> anyhow::Result<()> {
    ensure!(
        name.len() <= CLASS_BYTES_MAX,
        "the class name {:?}… has {} bytes, but at most {CLASS_BYTES_MAX} are allowed; use a shorter one",
        name.chars().take(40).collect::<String>(),
        name.len()
    );
    Ok(())
}

/// The name of each label from 0 to the largest.
fn class_names(given: &[String], labels: impl Iterator<Item = usize> + Clone) -> anyhow::Result<Vec<String>> {
    let (smallest, largest) = (labels.clone().min().unwrap_or(0), labels.max().unwrap_or(0));
    if given.is_empty() {
        return Ok((0..=largest).map(|label| label.to_string()).collect());
    }
    for (place, name) in given.iter().enumerate() {
        ensure!(!name.is_empty(), "one of the class names is empty");
        ensure!(!given[..place].contains(name), "two classes are called {name:?}");
    }
    // The labels of EMNIST's letters begin at 1, and nobody names label 0.
    if smallest == 1 && largest == given.len() {
        return Ok([&["0".to_string()][..], given].concat());
    }
    ensure!(
        largest < given.len(),
        "there is a label {largest}, but the number of class names is {}; name all labels from {} to {largest}",
        given.len(),
        usize::from(smallest == 1)
    );
    Ok(given.to_vec())
}
