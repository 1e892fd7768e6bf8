//! `imgcalc gc`: deletes unused data.

use crate::run::space::{self, Delete, Part, ago};
use crate::show::output;
use anyhow::Context;
use imgcalc_client::data_dir::DataDir;
use imgcalc_client::listed::ListedBuild;
use imgcalc_client::target::Target;
use imgcalc_coordinator::view::pool_of;
use imgcalc_data::Base;
use imgcalc_data::space::{Case, delete};
use imgcalc_program::note;
use serde_json::json;
use std::ffi::OsStr;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};
use tokio::task::block_in_place;

/// How much of a log or a report is read to recognise it, in bytes.
const START_BYTES: u64 = 1 << 16;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Base to clean up: a file://, s3://, gs:// or az:// URL [default: the bases of all builds].
    #[arg(long, value_name = "URL")]
    base: Vec<String>,
    /// Keep everything that was written or replaced more recently than this, because other programs may still be using it.
    #[arg(long, value_name = "TIME", default_value = "1d", value_parser = humantime::parse_duration)]
    older_than: Duration,
    /// Also delete columns that no build reads, unless `imgcalc data columns` stored them or their pixels are gone.
    #[arg(long)]
    columns: bool,
    /// Also delete data left behind by another data directory that no longer exists. PLACE is the name of
    /// that directory in `imgcalc df`.
    #[arg(long, value_name = "PLACE")]
    gone: Vec<String>,
    #[command(flatten)]
    delete: Delete,
}

pub(crate) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let mut all = Vec::new();
    for url in space::bases(&arguments.base, target.needs().await?.as_ref())? {
        let read = block_in_place(|| {
            let base = Base::open_existing(&url)?;
            let contents = space::contents(&base)?;
            contents.check_is_base().map(|()| (base, contents))
        });
        let (base, contents) = match read {
            Ok(read) => read,
            // The other bases can still be cleaned up.
            Err(failure) if arguments.base.is_empty() => {
                note!("warning: {}; nothing in it is deleted", failure.message);
                continue;
            }
            Err(failure) => return Err(failure.into()),
        };
        // Read after the listing, so that the needs cover every listed object that belongs to a running task.
        let needs = target.needs().await?;
        let case = Case {
            needs: needs.as_ref(),
            gone: arguments.gone.iter().cloned().collect(),
            recent_ms: ago(arguments.older_than),
            ..Case::default()
        };
        let unused = contents.garbage(&case, arguments.columns);
        if arguments.delete.yes {
            block_in_place(|| delete(&base, &unused, |now| now.garbage(&case, arguments.columns)))
                .context("not everything was deleted; run the same command again to delete the rest")?;
        }
        all.push((url, space::parts(&unused)));
    }
    let builds = if target.is_local() && target.has_ledger()? {
        Some(target.source().await?.builds().await?)
    } else {
        None
    };
    let files = unused_files(&target.data_dir, builds.as_deref(), ago(arguments.older_than));
    if builds.is_some() || !files.is_empty() {
        if arguments.delete.yes {
            files.iter().try_for_each(|(path, _)| space::delete_file(path))?;
        }
        let bytes = files.iter().map(|(_, bytes)| bytes).sum();
        let part = (!files.is_empty()).then(|| Part::remains(files.len(), bytes));
        let place = target.data_dir.0.display().to_string();
        all.push((place, part.into_iter().collect()));
    }
    let places = all
        .iter()
        .map(|(place, parts)| json!({ "place": place, "unused": parts }));
    let value = json!({ "deleted": arguments.delete.yes, "places": places.collect::<Vec<_>>() });
    arguments.delete.output.print(&value, |_| {
        let text = |(place, parts): &(String, Vec<Part>)| match parts.is_empty() {
            true => format!("{place}: nothing to delete"),
            false => format!("{place}\n{}", space::table(parts)),
        };
        output::sections(all.iter().map(text))
    })?;
    if all.iter().any(|(_, parts)| !parts.is_empty()) {
        space::say(arguments.delete);
    }
    Ok(())
}

/// Logs of workers that a scaler has started, and logs and reports of builds that are no longer in the ledger, with their
/// sizes. Removing a build deletes its log only on the leader. `builds` are those of the ledger in this directory.
fn unused_files(data_dir: &DataDir, builds: Option<&[ListedBuild]>, before_ms: u64) -> Vec<(PathBuf, u64)> {
    let folders = [data_dir.logs(), data_dir.reports()];
    let entries = folders
        .iter()
        .filter(|folder| !folder.is_symlink())
        .filter_map(|folder| std::fs::read_dir(folder).ok());
    let is_unused = |path: &Path| {
        let name = path.file_stem().and_then(OsStr::to_str).unwrap_or_default();
        let digits = name.rsplit_once('-').map_or("", |(_, digits)| digits);
        let is_build = digits.len() == 8 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        let is_removed = |builds: &[ListedBuild]| is_build && builds.iter().all(|build| build.id.0 != name);
        // The name of a user's `sales-20240131.log` looks like that of a build, so the contents must agree.
        if path == data_dir.logs().join(format!("{name}.log")) {
            pool_of(name).is_some() || (builds.is_some_and(is_removed) && start_has(path, "Z coordinator: "))
        } else {
            path == data_dir.reports().join(format!("{name}.html"))
                && builds.is_some_and(is_removed)
                && start_has(path, ": image formats</title>")
        }
    };
    let size = |path: PathBuf| {
        let facts = path.symlink_metadata().ok().filter(std::fs::Metadata::is_file)?;
        let modified = facts.modified().ok()?.duration_since(UNIX_EPOCH).ok()?;
        (modified.as_millis() < before_ms.into()).then_some((path, facts.len()))
    };
    let paths = entries.flatten().flatten().map(|entry| entry.path());
    paths
        .filter_map(size)
        .filter(|(path, _)| is_unused(path))
        .collect()
}

fn start_has(path: &Path, words: &str) -> bool {
    let mut start = Vec::new();
    let read = File::open(path).and_then(|file| file.take(START_BYTES).read_to_end(&mut start));
    read.is_ok() && String::from_utf8_lossy(&start).contains(words)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_of_workers_that_a_scaler_started_are_unused() {
        let folder = tempfile::tempdir().unwrap();
        let data_dir = DataDir(folder.path().into());
        std::fs::create_dir_all(data_dir.logs()).unwrap();
        for name in ["a-0123456789a", "local-1", "build-01234567"] {
            std::fs::write(data_dir.logs().join(format!("{name}.log")), "").unwrap();
        }
        let files = unused_files(&data_dir, None, u64::MAX);
        assert_eq!(files, [(data_dir.logs().join("a-0123456789a.log"), 0)]);
    }
}
