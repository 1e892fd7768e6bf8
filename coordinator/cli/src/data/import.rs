//! `imgcalc data import`: turns image files into a dataset in a base.

use super::progress::{Display, stopped};
use super::sizes;
use super::source::SourceArgs;
use crate::output::{self, Output};
use imgcalc_client::units::{self, parse_size};
use imgcalc_data::Base;
use imgcalc_data::dataset::NamedFormat;
use imgcalc_data::dataset::Replaced;
use imgcalc_data::import::{Example, Imported, Options, Outcome, Preview, Split, preview};
use imgcalc_shared::dataset::{Note, ObjectRef, Skipped, Splits};
use imgcalc_shared::format::{Format, Size};
use serde_json::json;

/// Maximum number of skipped images named in the text output. The JSON output names more.
const SHOWN_MAX: usize = 5;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    source: SourceArgs,
    /// Show how the source is understood, and write nothing.
    #[arg(long)]
    dry_run: bool,
    /// Base to write the dataset to: a folder or an s3://, gs:// or az:// URL.
    #[arg(long, required_unless_present = "dry_run")]
    base: Option<String>,
    /// Name of the dataset. Another dataset that has this name is kept as NAME.was-DIGEST.
    #[arg(long, required_unless_present = "dry_run")]
    name: Option<String>,
    /// Size of every image, HEIGHTxWIDTH or one number for both. [default: 256 for files; for IDX their own size,
    /// rounded up to a multiple of 8].
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    size: Option<Size>,
    /// Store luma only; the default for IDX.
    #[arg(long, alias = "gray", conflicts_with = "colour")]
    grey: bool,
    /// Store three channels; the default for files.
    #[arg(long, alias = "color")]
    colour: bool,
    /// Percentages of each class for training, validation and testing. Splits that the source already has
    /// stay as they are; the others are taken from its training images.
    #[arg(long, value_name = "TRAIN/VALIDATION[/TEST]", default_value_t)]
    split: Split,
    /// Seed for the order of the images, which determines the split that each image goes to.
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Import at most this many images in total, not per class. If the source already has validation or test
    /// images, the limit applies to each of these splits separately.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    limit: Option<u32>,
    /// Also create the columns of these formats, for example 1x1-b8-k8-q50,1x1-b32-k16-q50. Columns also
    /// serve every smaller keep, and q1 columns serve every quantisation factor but are 3 to 18 times as large as q50
    /// columns. A build creates missing columns automatically.
    #[arg(long, value_name = "FORMAT,…", value_delimiter = ',')]
    pub(super) columns: Vec<NamedFormat>,
    /// Also keep the source's files, which a spec with a `model` needs. The source's own splits and boxes are ignored: use --split 20/80.
    #[arg(long)]
    originals: bool,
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

pub(super) fn run(arguments: Args, columns: Vec<Format>) -> anyhow::Result<()> {
    let options = Options {
        size: arguments.size,
        grey: (arguments.grey || arguments.colour).then_some(arguments.grey),
        split: arguments.split,
        seed: arguments.seed,
        limit: arguments.limit,
        originals: arguments.originals,
        columns,
        refuse_bad: arguments.on_bad == OnBad::Refuse,
        ..arguments.source.options(arguments.name.unwrap_or_default())
    };
    let base = arguments.base.unwrap_or_default();
    if arguments.dry_run {
        let folder = imgcalc_program::arguments::local(&base).ok();
        let preview = preview(folder, &options, &Display::new())?;
        arguments
            .output
            .print(&preview, |preview| output::facts(reading(preview, Vec::new())))?;
        imgcalc_program::note!("nothing was written; only the import itself finds damaged images and copies");
        return Ok(());
    }
    let base = Base::open(&base)?;
    let Outcome {
        imported,
        version,
        replaced,
        ..
    } = with_progress(&base, &options)?;

    let manifest = &imported.manifest;
    let length = |object: &ObjectRef| object.bytes;
    let pixel_bytes = manifest.images.iter().map(length).sum::<u64>();
    let value = json!({
        "name": manifest.name,
        "digest": manifest.digest,
        "base": base.url(),
        "size": manifest.size,
        "fit": manifest.fit,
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
        "warnings": imported.warnings,
        "examples": imported.examples,
        "decoded": imported.decoded,
        "resumed": imported.resumed,
        "columns": imported.columns,
        "version": version,
        "replaced": replaced,
    });
    arguments.output.print(&value, |_| text(&imported, base.url()))?;
    let labels = imgcalc_data::dataset::load_labels(&base, manifest)?;
    if let Some(advice) = imgcalc_client::classes::advice(&labels, manifest.truth(), Default::default()) {
        imgcalc_program::note!("{advice}");
    }
    Ok(())
}

/// Runs an import that Ctrl-C can stop.
pub(crate) fn with_progress(base: &Base, options: &Options) -> anyhow::Result<Outcome> {
    let outcome = imgcalc_data::import::run(base, options, &Display::new().stops_on_ctrl_c()?);
    let outcome = outcome
        .map_err(|error| stopped(error, "interrupted; the same command continues where it stopped"))?;
    say_replaced(&options.name, outcome.replaced.as_ref(), base);
    Ok(outcome)
}

pub(super) fn say_replaced(name: &str, replaced: Option<&Replaced>, base: &Base) {
    let Some(Replaced {
        name: former,
        images,
        appended,
    }) = replaced
    else {
        return;
    };
    let appended = (*appended > 0).then(|| format!(", {appended} of them appended"));
    imgcalc_program::note!(
        "warning: the source or the options differ from those of the dataset that was called {name}. That one, with {images} images{}, \
         is kept as {former}; its columns and results do not apply to the new one. To delete it:\n  imgcalc rm dataset {former} --base {}",
        appended.unwrap_or_default(),
        imgcalc_cluster::quoted(base.url())
    );
}

pub(crate) fn text(imported: &Imported, url: &str) -> String {
    let manifest = &imported.manifest;
    let stored = manifest.images.iter().chain([&manifest.labels]);
    let mut more = vec![(
        "stored",
        units::bytes(stored.map(|object| object.bytes as f64).sum()),
    )];
    if let Some(annotations) = &manifest.annotations {
        more.push((
            "boxes",
            format!("{} ({} with masks)", annotations.instances, annotations.masks),
        ));
    }
    if imported.resumed > 0 {
        more.push(("not decoded again", format!("{} images", imported.resumed)));
    }
    more.extend(
        manifest
            .jpeg_files
            .iter()
            .map(|files| ("kept files", units::bytes(files.bytes as f64))),
    );
    let result = Preview {
        size: manifest.size,
        fit: manifest.fit,
        channels: manifest.channels,
        classes: manifest.classes.clone(),
        splits: manifest.splits,
        source_bytes: manifest.source_bytes,
        skipped_count: manifest.skipped_count,
        skipped: manifest.skipped.clone(),
        notes: manifest
            .notes
            .iter()
            .filter(|note| !imported.warnings.contains(note))
            .cloned()
            .collect(),
        warnings: imported.warnings.clone(),
        examples: imported.examples.clone(),
    };
    let mut facts = vec![
        ("dataset", manifest.name.clone()),
        ("digest", manifest.digest.to_string()),
        ("base", url.to_string()),
    ];
    facts.extend(reading(&result, more));
    output::sections([output::facts(facts), sizes::table(&imported.columns)])
}

/// How a source was understood. `more` is what only a real import knows.
fn reading(result: &Preview, more: Vec<(&'static str, String)>) -> Vec<(&'static str, String)> {
    let Splits {
        train,
        validation,
        test,
    } = result.splits;
    let (Size { height, width }, classes) = (result.size, &result.classes);
    let colour = if result.channels == 1 { "grey" } else { "colour" };
    let named = classes.iter().take(10).map(String::as_str);
    let named = Vec::from_iter(named.chain((classes.len() > 10).then_some("…")));
    let mut facts = vec![
        (
            "images",
            format!("{train} train, {validation} validation, {test} test"),
        ),
        ("size", format!("{height}x{width} {colour}")),
        ("fit", result.fit.to_string()),
        ("classes", format!("{} ({})", classes.len(), named.join(", "))),
        ("source files", units::bytes(result.source_bytes as f64)),
    ];
    facts.extend(more);
    let mut add = |heading: &'static str, lines: Vec<String>| {
        facts.extend(std::iter::once(heading).chain(std::iter::repeat("")).zip(lines));
    };
    let example = |one: &Example| {
        let group = one
            .group
            .as_ref()
            .map_or(String::new(), |group| format!(", group {group}"));
        let classes = if one.classes.is_empty() {
            "no boxes".into()
        } else {
            one.classes.join(", ")
        };
        format!("{}: {classes} ({}{group})", one.name, one.split)
    };
    add("examples", result.examples.iter().map(example).collect());
    let shown = examples(&result.skipped);
    let rest = result.skipped_count - shown.len() as u64;
    let shown = shown
        .iter()
        .map(|skipped| format!("{}: {}", skipped.name, skipped.reason));
    let rest = (rest > 0).then(|| format!("and {rest} more"));
    add(
        "skipped",
        [result.skipped_count.to_string()]
            .into_iter()
            .chain(shown)
            .chain(rest)
            .collect(),
    );
    add("notes", result.notes.iter().map(Note::to_string).collect());
    add("warnings", result.warnings.iter().map(Note::to_string).collect());
    facts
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
