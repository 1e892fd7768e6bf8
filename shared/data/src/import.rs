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

mod append;
mod copies;
mod cursor;
mod earlier;
mod groups;
mod known;
mod large_groups;
mod leaks;
mod near_duplicates;
mod originals;
mod plan;
mod record;
mod survey;
mod taker;
mod thumbnails;
mod unchanged;
mod white;
mod writer;

pub use crate::dataset::CONTENT;
use crate::dataset::commit::{Change, Wrote, until_committed};
use crate::dataset::sizes::ColumnsSizes;
use crate::dataset::{Replaced, Snapshot, columns};
use crate::labels::open_source;
pub use crate::sources::loaded::is_about_fit;
pub use crate::sources::options::{EarlierImages, Labels, Options, Role};
use crate::sources::source::{self, Part, Shape, Source};
pub use crate::sources::split::Split;
use crate::{Base, Observer, dataset};
use anyhow::{bail, ensure};
use imgcalc_shared::dataset::{Manifest, NAME_RULE, Note, Splits, UNLABELLED, is_name};
use imgcalc_shared::digest::Digest;
use plan::Plan;
pub(crate) use record::RECORDS;
pub use survey::{Example, Preview, Survey, held_out_classes, preview, survey};
pub use white::white_of_files;
use writer::Written;

/// [`Note::what`] for the usable images of a source that its dataset lacks.
pub(crate) const NOT_IMPORTED: &str = "images of the source that are not in the dataset";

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

/// What an import or an append has changed.
#[derive(Clone, Debug)]
pub struct Outcome {
    pub imported: Imported,
    /// The version of the dataset that has the images.
    pub version: u32,
    /// Number of images, without those that an append found in the dataset already.
    pub added: u32,
    pub replaced: Option<Replaced>,
}

/// What the steps of an import share.
struct Job<'a> {
    base: &'a Base,
    source: &'a Source,
    shape: Shape,
    options: &'a Options,
    readers: &'a rayon::ThreadPool,
    observer: &'a dyn Observer,
}

/// Imports a dataset. After an interruption, the same call resumes it.
pub fn import(base: &Base, options: &Options, observer: &dyn Observer) -> anyhow::Result<Imported> {
    run(base, options, observer).map(|outcome| outcome.imported)
}

/// The digest of the dataset that has this name, if it is a sample that these options have made of the source as it is now.
pub fn already_imported(base: &Base, options: &Options) -> anyhow::Result<Option<Digest>> {
    let source = open_source(options, base.folder(), false, &())?;
    let outcome = unchanged::find(base, &source, options, unchanged::key)?;
    Ok(outcome.map(|outcome| outcome.imported.manifest.digest))
}

/// Like [`import()`], and also says what became of the dataset.
pub fn run(base: &Base, options: &Options, observer: &dyn Observer) -> anyhow::Result<Outcome> {
    ensure!(
        is_name(&options.name),
        "{:?} cannot be the name of a dataset: {NAME_RULE}",
        options.name
    );
    let source = open_source(options, base.folder(), false, observer)?;
    if options.sample.is_some()
        && let Some(outcome) = unchanged::find(base, &source, options, unchanged::key)?
    {
        return Ok(outcome);
    }
    let mut job = Job {
        base,
        source: &source,
        shape: source.shape(options)?,
        options,
        readers: &source::readers(source.store.is_some())?,
        observer,
    };
    let before = dataset::name_now(base, &options.name)?;
    base.check_conditions()?;
    if let Some(first) = &options.continues {
        return append::run(&job, first);
    }
    let plan = Plan::of(&source, options, Some((job.readers, observer)))?;
    if options.sample.is_some()
        && plan.near_duplicates.change_nothing()
        && let Some(outcome) = unchanged::find(base, &source, options, unchanged::former_key)?
    {
        base.put(
            &unchanged::key(&outcome.imported.manifest, &source, options),
            Vec::new(),
        )?;
        return Ok(outcome);
    }
    let written = job.write_with_one_white(&plan)?;
    let manifest = &written.manifest;
    let has_boxes = manifest.annotations.is_some();
    check_trainable(
        &manifest.classes,
        has_boxes,
        manifest.splits,
        manifest.skipped_count,
        options,
    )
    .map_err(|error| source.findings.explain(error))?;
    ensure!(
        !options.keeps_splits || !source.has(Part::Test) || manifest.splits.test > 0,
        "none of the source's test images is usable; replace them"
    );
    let (mut published, replaced) = until_committed(|| {
        let dataset = Snapshot::at(base, &manifest.name, manifest.digest)?;
        let mut record = dataset.record.clone();
        record.parts[0].has_pixels = true;
        let change = Change {
            record,
            parts: std::slice::from_ref(manifest),
            formats: &[],
            wrote: Wrote::Pixels,
        };
        dataset.publish(base, change, before.as_ref())
    })?;
    if options.sample.is_some() {
        base.put(&unchanged::key(manifest, &source, options), Vec::new())?;
    }
    let columns = columns::make_whole(base, manifest, &options.columns, observer)?;
    if !options.columns.is_empty() {
        published = dataset::keep_formats(
            base,
            manifest,
            &options.columns,
            [manifest.digest].into(),
            observer,
        )?;
    }
    Ok(Outcome {
        added: manifest.splits.total(),
        imported: job.finish(&plan, written, columns)?,
        version: published.version,
        replaced,
    })
}

impl Job<'_> {
    fn write(&self, plan: &Plan) -> anyhow::Result<Written> {
        let mut written = writer::write(
            self.base,
            self.source,
            plan,
            self.shape,
            self.options,
            self.readers,
            self.observer,
        )?;
        let manifest = &mut written.manifest;
        let unusable = manifest.skipped_count - self.source.skipped.len() as u64;
        let count = plan
            .offered
            .saturating_sub(u64::from(manifest.splits.total()) + unusable);
        manifest.notes.extend((count > 0).then(|| Note {
            what: NOT_IMPORTED.into(),
            count,
            examples: Vec::new(),
        }));
        Ok(written)
    }

    fn finish(&self, plan: &Plan, written: Written, columns: Vec<ColumnsSizes>) -> anyhow::Result<Imported> {
        // Cleared last: if the import is interrupted while columns are being made, the images need not be decoded again.
        written.records.clear(self.base)?;
        Ok(Imported {
            manifest: written.manifest,
            warnings: [&self.source.findings.warnings.0[..], &plan.warnings].concat(),
            examples: survey::examples(self.source, plan),
            decoded: written.decoded,
            resumed: written.resumed,
            columns,
        })
    }
}

fn check_trainable(
    classes: &[String],
    has_boxes: bool,
    splits: Splits,
    skipped: u64,
    options: &Options,
) -> anyhow::Result<()> {
    if let ([class], false) = (classes, has_boxes)
        && class != UNLABELLED
    {
        bail!("all usable images are in one class, {class:?}, so a net cannot learn anything");
    }
    if splits.train == 0 || splits.validation == 0 && options.holds_out() {
        bail!(
            "there is no usable image to {} on ({} left out); add some",
            if splits.train == 0 { "train" } else { "validate" },
            skipped
        );
    }
    Ok(())
}
