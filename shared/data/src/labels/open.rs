//! Finds out what kind of source an import has, and lists its samples.

use super::{coco, samples};
use crate::Observer;
use crate::base::reach;
use crate::sources::budget::Budget;
use crate::sources::classes::check_class;
use crate::sources::containers::{self, Rows, Spool, shards};
use crate::sources::idx;
use crate::sources::note::{Findings, PARTLY_READ};
use crate::sources::options::Options;
use crate::sources::scan::{Entry, Scan};
use crate::sources::source::{Source, readers};
use anyhow::{Context, bail, ensure};
use imgcalc_shared::dataset::UNLABELLED;
use imgcalc_shared::digest::Digest;
use std::path::PathBuf;
use std::sync::Arc;

/// The samples of one shard, which has been opened.
pub fn open_shard(scan: Scan, rows: Vec<(Entry, usize, Rows)>, options: &Options) -> anyhow::Result<Source> {
    let mut findings = Findings::default();
    samples::open(scan, rows, options, &mut findings).map_err(|error| findings.explain(error))
}

/// `base` is the folder of the base, if it has one. A dry run does not keep all images of compressed containers.
pub fn open_source(
    options: &Options,
    base: Option<PathBuf>,
    is_dry: bool,
    observer: &dyn Observer,
) -> anyhow::Result<Source> {
    ensure!(
        options.limit != Some(0),
        "a limit of 0 leaves no images; use at least 1"
    );
    let shown = crate::base::without_secret_in_url(&imgcalc_program::printable_path(&options.source));
    let open = |options: &Options| {
        open(options, base.clone(), is_dry, observer).with_context(|| format!("cannot import {shown}"))
    };
    let mut source = open(options);
    if source.as_ref().map_or_else(
        |error| format!("{error:#}").contains(PARTLY_READ),
        is_unfair_sample,
    ) {
        source = open(&Options {
            sample: None,
            ..options.clone()
        });
    }
    let source = source?;
    source.classes.iter().try_for_each(|class| check_class(class))?;
    Ok(source)
}

/// Whether only the starts of shards were read, although their images are sorted by class. Further classes may follow.
fn is_unfair_sample(source: &Source) -> bool {
    /// In shuffled shards, a run of one class is hardly ever so long on average.
    const RUN_IMAGES_MAX: usize = 20;
    let images = &source.candidates[0];
    let runs = images.chunk_by(|one, next| one.label == next.label).count();
    let shards = images
        .chunk_by(|one, next| one.name.split_once(".tar").unzip().0 == next.name.split_once(".tar").unzip().0)
        .count();
    // Evenly spaced shards reach every class if each class fills several.
    source
        .findings
        .warnings
        .0
        .iter()
        .any(|note| note.what == PARTLY_READ)
        && source.classes != [UNLABELLED]
        && images.len() > RUN_IMAGES_MAX * runs
        && shards < 8 * source.classes.len()
}

fn open(
    options: &Options,
    base: Option<PathBuf>,
    is_dry: bool,
    observer: &dyn Observer,
) -> anyhow::Result<Source> {
    let labels = &options.labels;
    if options.source.is_dir()
        && let Some(mut source) = idx::open(&options.source, options)?
    {
        ensure!(
            !labels.names_a_table() && labels.class_level.is_none(),
            "it holds IDX files, whose labels are in neither tables nor folders"
        );
        ensure!(
            labels.order.is_empty(),
            "--class-order does not apply to IDX files, whose labels are numbers"
        );
        if labels.none {
            source.classes = vec![UNLABELLED.into()];
            source
                .candidates
                .iter_mut()
                .flatten()
                .for_each(|candidate| candidate.label = 0);
            source.listing = Digest::of_value(&(source.listing, UNLABELLED));
        }
        return Ok(source);
    }
    if let Some(prefix) = &options.prefix {
        bail!("it holds no IDX files, so none can have the prefix {prefix:?}");
    }
    let scan = Scan::of(&options.source, base.as_deref())?;
    open_scan(scan, options, Spool::new(base, is_dry), observer, &mut |_, _| ())
}

/// Gets the files of a source once its containers are open, and the rows of its Parquet files. The last call counts.
type Witness<'a> = dyn FnMut(&Scan, &[(Entry, usize, Rows)]) + 'a;

/// The samples of a source that has been listed.
pub fn open_scan(
    mut scan: Scan,
    options: &Options,
    spool: Spool,
    observer: &dyn Observer,
    witness: &mut Witness<'_>,
) -> anyhow::Result<Source> {
    let labels = &options.labels;
    // The others are names within the source.
    for file in labels.files.iter().filter(|file| file.is_absolute()) {
        reach::check(file)?;
    }
    let files = scan.images.iter().chain(&scan.texts).chain(&scan.containers);
    let outside = labels
        .files
        .iter()
        .filter_map(|file| Some(file.metadata().ok()?.len()));
    let budget = Arc::new(Budget::new(
        files.map(|file| file.blob.bytes).chain(outside).sum(),
    ));
    scan.budget = budget.clone();
    let readers = readers(scan.store.is_some())?;
    let mut list = |scan: Scan, rows: Vec<_>, mut findings: Findings| {
        witness(&scan, &rows);
        let suspects = coco::suspects(&scan);
        let store = Scan {
            store: scan.store.clone(),
            ..Scan::default()
        };
        let source = readers.install(|| samples::open(scan, rows, options, &mut findings));
        store.check_store()?;
        budget.check()?;
        match source {
            Ok(source) => Ok(Source { findings, ..source }),
            Err(error) => Err(findings.explain(coco::other_form(&suspects, error))),
        }
    };
    if !shards::may_hold_the_images(&scan) {
        return list(scan, Vec::new(), Findings::default());
    }
    let loose = match list(scan.clone(), Vec::new(), Findings::default()) {
        Ok(source) if !labels.none => return Ok(source),
        // Without labels, even the picture of a README would do as a dataset.
        loose => loose,
    };
    budget.check()?;
    budget.release_to(0);
    let (mut findings, beside) = (Findings::default(), std::mem::take(&mut scan.images));
    let rows = containers::open(&mut scan, &spool, options, observer, &mut findings)?;
    if scan.images.is_empty() {
        scan.images = beside;
    } else if scan.images.len() < beside.len() {
        return loose;
    } else {
        beside
            .into_iter()
            .for_each(|image| scan.skip(image.name, "it lies beside the containers, which hold the images"));
    }
    list(scan, rows, findings)
}
