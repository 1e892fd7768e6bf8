//! How much space everything takes, and how to delete it: shared by `df`, `rm` and `gc`.

use crate::show::output::{self, Output};
use anyhow::Context;
use imgcalc_client::units;
use imgcalc_data::Base;
use imgcalc_data::space::{Case, Contents, Needs, Sorted, Unused, What};
use imgcalc_program::note;
use imgcalc_shared::task::Failure;
use serde::Serialize;
use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

/// By default, objects written or replaced within this period are not treated as unused.
const RECENT: Duration = Duration::from_secs(24 * 3600);

/// The option that every verb needs before it deletes anything.
#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct Delete {
    /// Delete; without this option, only show what would be deleted.
    #[arg(long, short)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) output: Output,
}

/// Objects that serve the same purpose.
#[derive(Debug, Serialize)]
pub(crate) struct Part {
    #[serde(flatten)]
    what: What,
    objects: usize,
    pub(crate) bytes: u64,
    /// Whether these are columns that `gc` and `rm build` leave alone.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    kept: bool,
}

impl Part {
    /// Files that nothing needs.
    pub(crate) fn remains(objects: usize, bytes: u64) -> Part {
        Part {
            what: What::Unused {
                what: Unused::Remains,
            },
            objects,
            bytes,
            kept: false,
        }
    }
}

pub(crate) fn parts(sorted: &Sorted) -> Vec<Part> {
    let part = |(what, objects): (&What, &Vec<_>)| Part {
        what: what.clone(),
        kept: false,
        objects: objects.len(),
        bytes: objects
            .iter()
            .map(|object: &&imgcalc_data::Object| object.bytes)
            .sum(),
    };
    sorted.iter().map(part).collect()
}

/// Everything in a base.
pub(crate) fn all_parts(contents: &Contents, case: &Case) -> Vec<Part> {
    let sorted = contents.sort(case);
    let mut parts = parts(&sorted);
    for (part, objects) in parts.iter_mut().zip(sorted.values()) {
        part.kept = !matches!(part.what, What::Unused { .. }) && contents.is_kept(objects[0]);
    }
    parts
}

/// The default assumptions. `needs` comes from the ledger in use.
pub(crate) fn usual(needs: Option<&Needs>) -> Case<'_> {
    Case {
        needs,
        recent_ms: ago(RECENT),
        ..Case::default()
    }
}

/// The time `age` ago, in milliseconds since 1970.
pub(crate) fn ago(age: Duration) -> u64 {
    imgcalc_program::now_ms().saturating_sub(age.as_millis() as u64)
}

pub(crate) fn table(parts: &[Part]) -> String {
    let row =
        |name: String, objects: usize, bytes: u64| [name, objects.to_string(), units::bytes(bytes as f64)];
    let rows = parts.iter().map(|part| {
        row(
            words(&part.what) + if part.kept { ", kept" } else { "" },
            part.objects,
            part.bytes,
        )
    });
    let all = parts.iter().fold((0, 0), |(objects, bytes), part| {
        (objects + part.objects, bytes + part.bytes)
    });
    let total = row("total".into(), all.0, all.1);
    output::table("what | >objects | >size", rows.chain([total])).trim_fmt()
}

/// Reads everything that determines which objects in a base are in use. Warns about damaged objects.
pub(crate) fn contents(base: &Base) -> Result<Contents, Failure> {
    let contents = Contents::read(base)?;
    for why in contents.damaged.values() {
        note!("warning: {why}; anything it may refer to will be kept");
    }
    if let Some(first) = contents.linked.first() {
        note!(
            "warning: objects behind symbolic links are never deleted; {} has {}, such as {}",
            base.url(),
            contents.linked.len(),
            imgcalc_program::printable(first)
        );
    }
    Ok(contents)
}

/// Deletes a file in the data directory, if it exists.
pub(crate) fn delete_file(path: &Path) -> anyhow::Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(error).with_context(|| format!("cannot delete {}", path.display()))
        }
        _ => Ok(()),
    }
}

fn words(what: &What) -> String {
    match what {
        What::Dataset { name } => format!("dataset {name}: images"),
        What::Columns { dataset, stored } => format!("dataset {dataset}: columns {stored}"),
        What::IdleColumns { dataset, stored } => {
            format!("dataset {dataset}: columns {stored}, read by no build")
        }
        What::Net { name } => format!("net {name}"),
        What::Weights { name } => format!("weights {name}"),
        What::Trainings { build } => format!("build {build}: weights"),
        What::Checkpoints { build } => format!("build {build}: checkpoints"),
        What::Others { place } => format!("trainings of {place}"),
        What::Imports => "unfinished imports".into(),
        What::Names => "names and notes".into(),
        What::Unknown => "other files".into(),
        What::Unused { what } => match what {
            Unused::Datasets => "unused: objects of no dataset".into(),
            Unused::Imports => "unused: interrupted imports".into(),
            Unused::Nets => "unused: nets and weights without a name".into(),
            Unused::Attempts => "unused: left behind by trainings".into(),
            Unused::Remains => {
                "unused: temporary files, old worker logs, and notes and logs of removed builds".into()
            }
        },
    }
}

/// Says whether anything was deleted.
pub(crate) fn say(delete: Delete) {
    match delete.yes {
        true => note!("deleted"),
        false => note!("nothing has been deleted yet; repeat the command with --yes to delete this"),
    }
}

/// The named bases, or else those of all builds.
pub(crate) fn bases(named: &[String], needs: Option<&Needs>) -> anyhow::Result<Vec<String>> {
    let builds = needs.into_iter().flat_map(|needs| &needs.builds);
    let mut bases: Vec<String> = match named {
        [] => builds.map(|build| build.base.clone()).collect(),
        named => named.to_vec(),
    };
    bases.sort();
    bases.dedup();
    if bases.is_empty() {
        note!("no build uses a base; name one with --base");
    }
    Ok(bases)
}
