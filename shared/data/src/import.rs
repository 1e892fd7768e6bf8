//! Imports image files into a base as a dataset.
//!
//! Images are sorted by a hash of the seed and their name, and every class is divided among the splits. The
//! same source therefore gives the same dataset on every machine. The dataset's name is written after the images; until
//! then nothing is visible. An import may be interrupted at any moment: when run again, it resumes
//! after the last row group that was written.

mod coco;
mod columns;
mod copies;
mod cursor;
mod folder;
mod groups;
mod idx;
mod layout;
mod loaded;
mod note;
mod plan;
mod record;
mod scan;
mod source;
mod split;
mod survey;
mod table;
mod taker;
mod writer;

use crate::sizes::ColumnsSizes;
use crate::{Base, Observer, dataset};
use anyhow::{Context, bail, ensure};
use imgcalc_shared::dataset::{Manifest, NAME_RULE, is_name};
use imgcalc_shared::format::{Format, Size};
use plan::Plan;
pub(crate) use record::RECORDS;
use source::Source;
pub use split::Split;
use std::path::{Path, PathBuf};
pub use survey::{Survey, survey};

/// Maximum length of a class name, in bytes.
const CLASS_BYTES_MAX: usize = 1024;

/// Key prefix for pixels, labels and kept files. The rest of each key is the digest.
pub const CONTENT: &str = "datasets/objects";

#[derive(Clone, Debug, Default)]
pub struct Options {
    /// A folder with image files in class folders or listed in a table or in COCO's annotation files, or with
    /// the IDX files of the MNIST family.
    pub source: PathBuf,
    /// Name of the dataset. If the name already exists, it is reassigned to the new dataset.
    pub name: String,
    /// Files are scaled to this size, even if that changes their aspect ratio; smaller IDX images are centred
    /// and zero-padded. Defaults to 256x256 for files, and for IDX to their own size rounded up to a multiple of 8.
    pub size: Option<Size>,
    /// Whether to store only luma. Defaults to true for IDX and to false for files.
    pub grey: Option<bool>,
    /// Applies only to the splits that the source lacks.
    pub split: Split,
    /// Determines the order of the images, and hence which split each one goes to.
    pub seed: u64,
    /// Maximum number of images to import. It applies separately to the source's own
    /// validation and test images.
    pub limit: Option<u32>,
    /// Class names of an IDX source, lowest label first. Defaults to the labels as digits.
    pub classes: Vec<String>,
    /// File name prefix of the IDX dataset to import, if a folder holds several.
    pub prefix: Option<String>,
    /// Columns to make after the import.
    pub columns: Vec<Format>,
    /// Whether an unusable image fails the import instead of being left out.
    pub refuse_bad: bool,
}

#[derive(Clone, Debug)]
pub struct Imported {
    pub manifest: Manifest,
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
    ensure!(
        options.limit != Some(0),
        "a limit of 0 leaves no images; use at least 1"
    );
    let source = open_source(options, base.folder().as_deref())
        .with_context(|| format!("cannot import {}", options.source.display()))?;
    source.classes.iter().try_for_each(|class| check_class(class))?;
    let channels = if options.grey.unwrap_or(source.grey) { 1 } else { 3 };
    let size = options.size.unwrap_or(source.size);
    columns::check(&options.columns, size, channels)?;
    let before = dataset::name_now(base, &options.name)?;
    base.check_conditions()?;
    let plan = Plan::of(&source, options, observer)?;
    let written = writer::write(base, &source, &plan, size, channels, options, observer)?;
    let manifest = written.manifest;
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
    dataset::publish(base, &manifest, before.as_ref())?;
    let columns = columns::make(base, &manifest, &options.columns, observer)?;
    // Cleared last: if the import is interrupted while columns are being made, the images need not be decoded
    // again.
    written.records.clear(base)?;
    Ok(Imported {
        manifest,
        decoded: written.decoded,
        resumed: written.resumed,
        columns,
    })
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

/// Opens the source of an import. `written` is the folder of the base, if it has one.
fn open_source(options: &Options, written: Option<&Path>) -> anyhow::Result<Source> {
    let path = &options.source;
    let metadata = std::fs::metadata(path).context("it cannot be read")?;
    if !metadata.is_dir() {
        bail!("it is not a folder; import the folder that holds the class folders or IDX files");
    }
    if let Some(source) = idx::open(path, options)? {
        return Ok(source);
    }
    if !options.classes.is_empty() {
        bail!("class names are for IDX files; the classes of other files come from their folders or a table");
    }
    if let Some(prefix) = &options.prefix {
        bail!("it holds no IDX files, so none can have the prefix {prefix:?}");
    }
    folder::open(path, written)
}
