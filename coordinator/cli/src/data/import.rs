//! `imgcalc data import`: turns image files into a dataset in a base.

use super::progress::{Display, stopped};
use super::sizes;
use crate::output::{self, Output};
use imgcalc_client::units::{self, parse_size};
use imgcalc_data::Base;
use imgcalc_data::import::{Imported, Options, Split};
use imgcalc_shared::dataset::{ObjectRef, Skipped, Splits};
use imgcalc_shared::format::{Format, Size};
use serde_json::json;
use std::path::PathBuf;

/// Maximum number of skipped images named in the text output. The JSON output names more.
const SHOWN_MAX: usize = 5;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Folder with one subfolder of image files per class, optionally grouped under folders such as train, val and
    /// test; or a folder with images and a labels.csv table (file, class); or a folder with images and annotations
    /// in COCO format; or a folder with IDX files of the MNIST family
    /// (train-images-idx3-ubyte and so on, plain or .gz).
    source: PathBuf,
    /// Base to write the dataset to: a folder or s3://bucket/prefix.
    #[arg(long)]
    base: String,
    /// Name of the dataset; an existing name is reassigned to the new dataset.
    #[arg(long)]
    name: String,
    /// Size of every image, HEIGHTxWIDTH or one number for both. Image files are scaled to it without
    /// cropping; smaller IDX images are centred and padded with zeros [default: 256 for files; for IDX their own size,
    /// rounded up to a multiple of 8].
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    size: Option<Size>,
    /// Store luma only; the default for IDX.
    #[arg(long, alias = "gray", conflicts_with = "colour")]
    grey: bool,
    /// Store three channels; the default for files.
    #[arg(long, alias = "color")]
    colour: bool,
    /// Percentages of each class for training, validation and testing. Splits that the source already has, as
    /// folders or as IDX files (t10k), stay as they are; the others are taken from its training images.
    #[arg(long, value_name = "TRAIN/VALIDATION[/TEST]", default_value_t)]
    split: Split,
    /// Seed for the order of the images, which determines the split that each image goes to.
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Import at most this many images in total, not per class. If the source already has validation or test
    /// images, the limit applies to each of these splits separately.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    limit: Option<u32>,
    /// Class names of an IDX source, separated by commas, lowest label first [default: the labels as digits].
    #[arg(long, value_name = "A,B,…", value_delimiter = ',')]
    classes: Vec<String>,
    /// If the folder contains several IDX datasets, import the one whose file names have this prefix, for example
    /// emnist-letters.
    #[arg(long)]
    prefix: Option<String>,
    /// Also create the columns of these formats, for example 1x1-b8-k8-q50,1x1-b32-k16-q50. Columns also
    /// serve every smaller keep, and q1 columns serve every quantisation factor but are 3 to 18 times as large as q50
    /// columns. A build creates missing columns automatically.
    #[arg(long, value_name = "FORMAT,…", value_delimiter = ',')]
    columns: Vec<Format>,
    /// What to do with a corrupt, empty or unsupported image.
    #[arg(long, value_enum, default_value_t = OnBad::Skip)]
    on_bad: OnBad,
    #[command(flatten)]
    output: Output,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum OnBad {
    /// Skip the image; skipped images are counted and listed.
    Skip,
    /// Stop and import nothing.
    Refuse,
}

pub(super) fn run(arguments: Args) -> anyhow::Result<()> {
    let base = Base::open(&arguments.base)?;
    let options = Options {
        source: arguments.source,
        name: arguments.name,
        size: arguments.size,
        grey: (arguments.grey || arguments.colour).then_some(arguments.grey),
        split: arguments.split,
        seed: arguments.seed,
        limit: arguments.limit,
        classes: arguments.classes,
        prefix: arguments.prefix,
        columns: arguments.columns,
        refuse_bad: arguments.on_bad == OnBad::Refuse,
    };
    let imported = with_progress(&base, &options)?;

    let manifest = &imported.manifest;
    let length = |object: &ObjectRef| object.bytes;
    let pixel_bytes = manifest.images.iter().map(length).sum::<u64>();
    let value = json!({
        "name": manifest.name,
        "digest": manifest.digest,
        "base": base.url(),
        "size": manifest.size,
        "channels": manifest.channels,
        "classes": manifest.classes,
        "splits": manifest.splits,
        "source_bytes": manifest.source_bytes,
        "pixel_bytes": pixel_bytes,
        "bytes": pixel_bytes + manifest.labels.bytes,
        "jpeg_files_bytes": manifest.jpeg_files.as_ref().map_or(0, length),
        "boxes": manifest.annotations.as_ref().map(|annotations| annotations.instances),
        "masks": manifest.annotations.as_ref().map(|annotations| annotations.masks),
        "skipped_count": manifest.skipped_count,
        "skipped": manifest.skipped,
        "notes": manifest.notes,
        "decoded": imported.decoded,
        "resumed": imported.resumed,
        "columns": imported.columns,
    });
    arguments.output.print(&value, |_| text(&imported, base.url()))?;
    let labels = imgcalc_data::dataset::load_labels(&base, manifest)?;
    if let Some(advice) = imgcalc_client::classes::advice(&labels, manifest.truth(), Default::default()) {
        imgcalc_program::note!("{advice}");
    }
    Ok(())
}

/// Runs an import that Ctrl-C can stop.
pub(crate) fn with_progress(base: &Base, options: &Options) -> anyhow::Result<Imported> {
    let imported = imgcalc_data::import(base, options, &Display::new().stops_on_ctrl_c()?);
    imported.map_err(|error| stopped(error, "interrupted; the same command continues where it stopped"))
}

pub(crate) fn text(imported: &Imported, url: &str) -> String {
    let manifest = &imported.manifest;
    let Splits {
        train,
        validation,
        test,
    } = manifest.splits;
    let Size { height, width } = manifest.size;
    let colour = if manifest.channels == 1 { "grey" } else { "colour" };
    let classes = &manifest.classes;
    let named = classes.iter().take(10).map(String::as_str);
    let more = (classes.len() > 10).then_some("…");
    let named: Vec<&str> = named.chain(more).collect();
    let stored = manifest.images.iter().chain([&manifest.labels]);
    let stored = stored.map(|object| object.bytes as f64).sum();
    let mut facts = vec![
        ("dataset", manifest.name.clone()),
        ("digest", manifest.digest.to_string()),
        ("base", url.to_string()),
        (
            "images",
            format!("{train} train, {validation} validation, {test} test"),
        ),
        ("size", format!("{height}x{width} {colour}")),
        ("classes", format!("{} ({})", classes.len(), named.join(", "))),
        ("source files", units::bytes(manifest.source_bytes as f64)),
        ("stored", units::bytes(stored)),
    ];
    if let Some(annotations) = &manifest.annotations {
        facts.push((
            "boxes",
            format!("{} ({} with masks)", annotations.instances, annotations.masks),
        ));
    }
    if imported.resumed > 0 {
        facts.push(("not decoded again", format!("{} images", imported.resumed)));
    }
    facts.extend(
        manifest
            .jpeg_files
            .iter()
            .map(|files| ("kept files", units::bytes(files.bytes as f64))),
    );
    facts.push(("skipped", manifest.skipped_count.to_string()));
    let shown = examples(&manifest.skipped);
    let more = manifest.skipped_count - shown.len() as u64;
    facts.extend(
        shown
            .iter()
            .map(|skipped| ("", format!("{}: {}", skipped.name, skipped.reason))),
    );
    if more > 0 {
        facts.push(("", format!("and {more} more")));
    }
    let headings = std::iter::once("notes").chain(std::iter::repeat(""));
    facts.extend(
        headings
            .zip(&manifest.notes)
            .map(|(heading, note)| (heading, note.to_string())),
    );
    output::sections([output::facts(facts), sizes::table(&imported.columns)])
}

/// A few skipped images, with as many different reasons as possible.
fn examples(skipped: &[Skipped]) -> Vec<&Skipped> {
    let earlier = |at: usize| {
        skipped[..at]
            .iter()
            .filter(|other| other.reason == skipped[at].reason)
            .count()
    };
    let mut order: Vec<usize> = (0..skipped.len()).collect();
    order.sort_by_cached_key(|&at| earlier(at));
    order.iter().take(SHOWN_MAX).map(|&at| &skipped[at]).collect()
}
