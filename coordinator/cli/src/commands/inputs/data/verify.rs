//! `imgcalc data verify`: checks that all objects of a dataset in a base are intact.

use crate::show::image_progress::Display;
use crate::show::output::{self, Output};
use anyhow::ensure;
use imgcalc_client::units;
use imgcalc_data::Base;
use imgcalc_data::verify::Verified;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Name of the dataset.
    name: String,
    /// Base that contains the dataset: a folder or an s3://, gs:// or az:// URL.
    #[arg(long)]
    base: String,
    #[command(flatten)]
    output: Output,
}

pub(super) fn run(arguments: &Args) -> anyhow::Result<()> {
    let found = imgcalc_jobs::convert::verify_dataset(
        &Base::open_existing(&arguments.base)?,
        &arguments.name,
        &Display::new(),
    )?;
    let printed = arguments.output.print(&found, text);
    let problems = problems(&found);
    ensure!(problems.is_empty(), "{}", problems.join("; "));
    printed
}

/// What is wrong, and what follows from it.
fn problems(found: &Verified) -> Vec<String> {
    let (damaged, newer, all) = (found.damaged.len(), found.newer.len(), found.objects);
    let has_pixels = found.parts.iter().all(|part| part.has_pixels);
    let problems = [
        (damaged > 0, format!("{damaged} of {all} objects are damaged")),
        (
            damaged as u64 > found.damaged_columns,
            "importing the same source again repairs pixels, labels and kept files".into(),
        ),
        (
            found.damaged_columns > 0 && !has_pixels,
            "columns without pixels are repaired by copying them again, or from a backup".into(),
        ),
        (
            found.damaged_columns > 0 && has_pixels,
            "damaged columns are made again from the pixels by the first task that reads the damaged part"
                .into(),
        ),
        (
            newer > 0,
            format!(
                "{newer} of {all} objects were written by a newer release; upgrade this program to check them"
            ),
        ),
    ];
    let problems = problems.into_iter().filter(|(holds, _)| *holds);
    problems.map(|(_, words)| words).collect()
}

fn text(found: &Verified) -> String {
    let objects = |objects: u64, bytes: u64| format!("{objects} objects, {}", units::bytes(bytes as f64));
    let mut facts = vec![
        ("dataset", found.name.clone()),
        ("digest", found.digest.to_string()),
        ("version", found.version.to_string()),
        ("images", found.images.to_string()),
        ("checked", objects(found.objects, found.bytes)),
    ];
    for part in &found.parts {
        let has = if part.has_pixels { "with" } else { "without" };
        facts.push(("part", format!("{}, {has} pixels", part.name)));
    }
    let unrecorded = |name| {
        (
            "warning",
            format!("{name} was appended by an earlier release, and is not read; append its source again"),
        )
    };
    facts.extend(found.unrecorded.iter().map(unrecorded));
    for columns in &found.columns {
        let objects = objects(columns.objects as u64, columns.bytes);
        let kept = if found.kept.contains(&columns.stored) {
            ", kept"
        } else {
            ""
        };
        facts.push(("columns", format!("{}: {objects}{kept}", columns.stored)));
    }
    facts.extend(found.unknown.iter().map(|key| ("unknown", key.clone())));
    facts.extend(found.newer.iter().map(|why| ("newer", why.clone())));
    facts.extend(found.damaged.iter().map(|damage| ("damaged", damage.clone())));
    if found.damaged.is_empty() {
        facts.push(("damaged", "nothing".into()));
    }
    facts.push(("originals", originals(found)));
    output::facts(facts)
}

fn originals(found: &Verified) -> String {
    if let Some(why) = found.lacking().why_keep() {
        format!("still needed: {why}")
    } else if found.parts.iter().all(|part| part.has_pixels) {
        "not needed to read it or to make other formats; only they are sure to have tags, transparency, files of other kinds, and more detail than the dataset's size".into()
    } else {
        "not needed to read it in its kept formats; only they can give other formats, tags, transparency, files of other kinds or more detail".into()
    }
}
