//! Runs an import, and says what it has found.

use crate::show::image_progress::{Display, stopped};
use crate::show::output::{self};
use crate::show::sizes;
use imgcalc_client::units::{self};
use imgcalc_data::Base;
use imgcalc_data::dataset::Replaced;
use imgcalc_data::import::{Example, Imported, Options, Outcome, Preview};
use imgcalc_shared::dataset::{Note, Skipped, Splits};
use imgcalc_shared::format::Size;

/// Maximum number of skipped images named in the text output. The JSON output names more.
const SHOWN_MAX: usize = 5;

/// Runs an import that Ctrl-C can stop.
pub(crate) fn with_progress(base: &Base, options: &Options) -> anyhow::Result<Outcome> {
    let outcome = imgcalc_data::import::run(base, options, &Display::new().stops_on_ctrl_c()?);
    let outcome = outcome
        .map_err(|error| stopped(error, "interrupted; the same command continues where it stopped"))?;
    say_replaced(&options.name, outcome.replaced.as_ref(), base);
    Ok(outcome)
}

pub(crate) fn say_replaced(name: &str, replaced: Option<&Replaced>, base: &Base) {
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
         is kept as {former}; its columns and results do not apply to the new one, but students and searches that build on it need it. To delete it:\n  imgcalc rm dataset {former} --base {}",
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
pub(crate) fn reading(result: &Preview, more: Vec<(&'static str, String)>) -> Vec<(&'static str, String)> {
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
