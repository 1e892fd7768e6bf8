//! `imgcalc df`: shows how much space is used.

use crate::run::space::{self, Part, usual};
use crate::show::output::{self, Output};
use anyhow::Context;
use imgcalc_client::target::Target;
use imgcalc_client::units;
use imgcalc_data::Base;
use imgcalc_program::note;
use serde::Serialize;
use std::collections::BTreeMap;
use std::path::Path;
use tokio::task::block_in_place;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Base to examine: a file://, s3://, gs:// or az:// URL [default: the bases of all builds].
    #[arg(long, value_name = "URL")]
    base: Vec<String>,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct Usage {
    data_dir: Option<DataDirUsage>,
    bases: Vec<BaseUsage>,
}

#[derive(Serialize)]
struct DataDirUsage {
    path: String,
    bytes: u64,
    /// Sizes of its files and folders.
    parts: BTreeMap<String, u64>,
}

#[derive(Serialize)]
struct BaseUsage {
    url: String,
    bytes: u64,
    parts: Vec<Part>,
}

pub(crate) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let needs = target.needs().await?;
    let mut usage = Usage {
        data_dir: target
            .is_local()
            .then(|| data_dir(&target.data_dir.0))
            .transpose()?
            .flatten(),
        bases: Vec::new(),
    };
    for url in space::bases(&arguments.base, needs.as_ref())? {
        let read = block_in_place(|| {
            let base = Base::open_existing(&url)?;
            space::contents(&base)
        });
        let contents = match read {
            Ok(contents) => contents,
            // The other bases can still be shown.
            Err(failure) if arguments.base.is_empty() => {
                note!("warning: {}", failure.message);
                continue;
            }
            Err(failure) => return Err(failure.into()),
        };
        let parts = space::all_parts(&contents, &usual(needs.as_ref()));
        let bytes = parts.iter().map(|part| part.bytes).sum();
        usage.bases.push(BaseUsage { url, bytes, parts });
    }
    arguments.output.print(&usage, text)
}

/// Sizes of the files and folders in a data directory; `None` if it does not exist.
fn data_dir(folder: &Path) -> anyhow::Result<Option<DataDirUsage>> {
    if !folder.exists() {
        return Ok(None);
    }
    let cannot = || format!("cannot read {}", folder.display());
    let mut parts = BTreeMap::new();
    for entry in std::fs::read_dir(folder).with_context(cannot)? {
        let entry = entry.with_context(cannot)?;
        parts.insert(
            entry.file_name().to_string_lossy().into_owned(),
            size(&entry.path()),
        );
    }
    Ok(Some(DataDirUsage {
        path: folder.display().to_string(),
        bytes: parts.values().sum(),
        parts,
    }))
}

/// Total size of the files at or below a path. Files that disappear during the scan count as zero.
fn size(path: &Path) -> u64 {
    let Ok(facts) = std::fs::symlink_metadata(path) else {
        return 0;
    };
    if !facts.is_dir() {
        return facts.len();
    }
    let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    entries.map(|entry| size(&entry.path())).sum()
}

fn text(usage: &Usage) -> String {
    let data_dir = usage.data_dir.iter().map(|found| {
        let rows = found.parts.iter().map(|(name, bytes)| (name.as_str(), *bytes));
        let rows = rows.chain([("total", found.bytes)]);
        let rows = rows.map(|(name, bytes)| [name.to_string(), units::bytes(bytes as f64)]);
        format!(
            "{}\n{}",
            found.path,
            output::table("what | >size", rows).trim_fmt()
        )
    });
    let bases = usage
        .bases
        .iter()
        .map(|base| format!("{}\n{}", base.url, space::table(&base.parts)));
    output::sections(data_dir.chain(bases))
}
