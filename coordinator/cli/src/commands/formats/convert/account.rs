//! Prints what has become of the files of a source.

use crate::show::output;
use imgcalc_client::units;
use imgcalc_jobs::convert::{Account, Summary, Tally};
use imgcalc_program::printable;
use imgcalc_shared::dataset::Skipped;
use imgcalc_shared::task::Storage;

/// Maximum number of missing files that the text names. The JSON names all.
const SHOWN_MAX: usize = 20;

type Facts = Vec<(&'static str, String)>;

/// `code` says how the result is read, and what may become of the source.
pub(super) fn of_run(storage: Storage, out: &str, summary: &Summary, code: &str) -> String {
    let line = |tally: &Tally| {
        format!(
            "{} images, from {} to {}",
            units::grouped(tally.images),
            units::bytes(tally.source_bytes as f64),
            units::bytes(tally.bytes as f64)
        )
    };
    let account = &summary.account;
    let mut facts = vec![
        ("stored as", storage.to_string()),
        ("in", out.into()),
        ("converted", line(&summary.new)),
    ];
    facts.extend((summary.earlier.images > 0).then(|| ("by earlier runs", line(&summary.earlier))));
    add_files(&mut facts, account, "skipped");
    let changed = some(&account.changed).map(|files| {
        format!("{files}; the dataset keeps their old images. For the new ones, use another --name")
    });
    add(&mut facts, "changed", changed);
    add(
        &mut facts,
        "not kept",
        account.losses.iter().map(ToString::to_string),
    );
    let facts = output::facts(facts);
    format!("{}\n\n{code}", facts.trim_end())
}

/// `answers` is a sentence about those of the build's model.
pub(super) fn of_verification(
    storage: Storage,
    out: &str,
    account: &Account,
    answers: Option<String>,
) -> String {
    let mut facts = vec![("stored as", storage.to_string()), ("in", out.into())];
    add_files(&mut facts, account, "missing");
    add(&mut facts, "the model", answers);
    let mut lost = Vec::from_iter((!account.missing.is_empty()).then(|| "the missing files".to_string()));
    lost.push("the resolution and the detail that the converted images lack".into());
    if storage.format().is_some() || !out.starts_with("file:") {
        lost.push("the times at which the files were modified".into());
    }
    lost.extend(account.losses.iter().map(|note| printable(note.to_string())));
    format!(
        "{}\n\nDeleting the source would lose:\n  {}",
        output::facts(facts).trim_end(),
        lost.join("\n  ")
    )
}

fn add_files(facts: &mut Facts, account: &Account, missing: &'static str) {
    let counts = [
        (account.converted, "converted"),
        (account.others.adjusted, "labels and masks made to fit"),
        (account.others.copied, "copied"),
        (account.others.ignored, "ignored"),
        (account.missing.len() as u64, "missing"),
    ];
    let counts = counts
        .iter()
        .filter(|(count, what)| *count > 0 || *what == "converted")
        .map(|(count, what)| format!("{} {what}", units::grouped(*count)));
    facts.push((
        "files of the source",
        format!(
            "{}: {}",
            units::grouped(account.files),
            Vec::from_iter(counts).join(", ")
        ),
    ));
    add(facts, missing, reasons(&account.missing));
    add(
        facts,
        "damaged",
        reasons(&account.damaged).filter(|_| !account.damaged.is_empty()),
    );
    let departed = format!("{} files, whose results stay", units::grouped(account.departed));
    add(
        facts,
        "gone from the source",
        (account.departed > 0).then_some(departed),
    );
    add(facts, "copies are in", account.copies.clone());
    add(facts, "times, places, sizes", some(&account.captures));
    add(facts, "replaced, and kept as", some(&account.replaced));
}

/// Only the first line gets the heading.
fn add(facts: &mut Facts, mut heading: &'static str, lines: impl IntoIterator<Item = String>) {
    facts.extend(
        lines
            .into_iter()
            .map(|line| (std::mem::take(&mut heading), printable(line))),
    );
}

fn reasons(files: &[Skipped]) -> impl Iterator<Item = String> {
    let named = files
        .iter()
        .take(SHOWN_MAX)
        .map(|one| format!("{}: {}", one.name, one.reason));
    let rest = (files.len() > SHOWN_MAX).then(|| "the same command with --json lists all".into());
    [files.len().to_string()].into_iter().chain(named).chain(rest)
}

fn some(names: &[String]) -> Option<String> {
    match names {
        [] => None,
        [only] => Some(only.clone()),
        [first, ..] => Some(format!("{} files, such as {first}", names.len())),
    }
}
