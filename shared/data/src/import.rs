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

mod copies;
mod cursor;
mod groups;
mod plan;
mod record;
mod survey;
mod taker;
mod writer;

pub use crate::dataset::CONTENT;
use crate::dataset::sizes::ColumnsSizes;
use crate::dataset::{append, columns};
use crate::labels::open_source;
pub use crate::sources::options::{Labels, Options};
use crate::sources::source;
pub use crate::sources::split::Split;
use crate::{Base, Observer, dataset};
use anyhow::{bail, ensure};
use imgcalc_shared::dataset::{Manifest, NAME_RULE, Note, is_name};
use plan::Plan;
pub(crate) use record::RECORDS;
pub use survey::{Example, Preview, Survey, preview, survey};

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
