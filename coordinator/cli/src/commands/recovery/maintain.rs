//! `imgcalc backup | restore | relocate`: saves the ledger to a file, loads it into a new one, and follows a base that
//! has moved.

use anyhow::{Context, bail, ensure};
use imgcalc_client::notes::leave_notes;
use imgcalc_client::offline::open_alone;
use imgcalc_client::source::Source;
use imgcalc_client::target::Target;
use imgcalc_coordinator::leader::Maintenance;
use imgcalc_coordinator::ledger::{State, backup};
use imgcalc_coordinator::peer::read_whole_log;
use imgcalc_coordinator::replica::Identity;
use imgcalc_data::{Base, dataset, local_files};
use imgcalc_planning::build::BuildId;
use imgcalc_program::{arguments, note};
use imgcalc_proto::v1::builds_client::BuildsClient;
use imgcalc_proto::v1::{BackupRequest, RelocateRequest, RestoreRequest};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use tokio::task::block_in_place;

/// Maximum size of a backup file, in bytes.
const BACKUP_BYTES_MAX: u64 = 4 << 30;

#[derive(Debug, clap::Args)]
pub(crate) struct FileArgs {
    /// The backup file.
    file: PathBuf,
}

#[derive(Debug, clap::Args)]
pub(crate) struct RelocateArgs {
    /// Where the base was: a file://, s3://, gs:// or az:// URL.
    #[arg(value_name = "OLD")]
    old: String,
    /// Where it is now.
    #[arg(value_name = "NEW")]
    new: String,
}

pub(crate) async fn backup(arguments: FileArgs, target: &Target) -> anyhow::Result<()> {
    let state = match target.source().await? {
        Source::Running(group) => {
            let reply = group.call(BuildsClient::backup, BackupRequest {}).await;
            backup::open(&reply?.backup).context("the coordinators' backup cannot be used")?
        }
        Source::Offline(_) => {
            if Identity::read(&target.data_dir.0)?.is_some_and(|peer| peer.founders.len() > 1) {
                note!("this is one peer of a group; the backup holds what it had received when it stopped");
            }
            read_whole_log(&target.data_dir.0)?
        }
    };
    crate::run::privacy::keep_like(&target.data_dir.0);
    local_files::write(&arguments.file, &backup::seal(&state))?;
    note!("saved {} to {}", summary(&state), arguments.file.display());
    let bases: BTreeSet<&str> = state.searches().map(|(_, build)| build.base.as_str()).collect();
    for base in bases {
        note!("datasets and weights are not in the backup; they stay in {base}");
    }
    Ok(())
}

pub(crate) async fn restore(arguments: FileArgs, target: &Target) -> anyhow::Result<()> {
    let file = arguments.file.display();
    let bytes = local_files::read(&arguments.file, BACKUP_BYTES_MAX)?;
    let state = backup::open(&bytes).with_context(|| format!("the backup {file} cannot be used"))?;
    let words = summary(&state);
    if !target.is_local() || target.data_dir.holder()?.is_some() {
        ensure!(
            bytes.len() <= backup::SENT_BYTES_MAX,
            "{file} has {} bytes, but at most {} can be sent to running coordinators; restore it to a --data-dir, start \
             `imgcalc coordinator` there, and add peers with `imgcalc peers add`",
            bytes.len(),
            backup::SENT_BYTES_MAX
        );
        let request = RestoreRequest { backup: bytes };
        let group = target.group().await?;
        group.call(BuildsClient::restore, request).await?;
    } else {
        offline(Maintenance::Restore(Box::new(state)), "imgcalc restore", target).await?;
    }
    note_all_builds(target).await?;
    note!("restored {words}; `imgcalc repair BUILD` trains again whatever has lost its weights since");
    Ok(())
}

pub(crate) async fn relocate(arguments: RelocateArgs, target: &Target) -> anyhow::Result<()> {
    let mut source = target.source().await?;
    let base = block_in_place(|| Base::open_existing(&arguments.new))?;
    let from = arguments::base(&arguments.old, Path::new(""))
        .map_err(anyhow::Error::msg)?
        .to_string();
    let to = base.url().to_string();
    let builds = source.needs().await?.builds;
    let moved: Vec<_> = builds.iter().filter(|build| build.base == from).collect();
    if moved.is_empty() {
        let bases: BTreeSet<&str> = builds.iter().map(|build| build.base.as_str()).collect();
        if bases.contains(to.as_str()) {
            note!("no build uses {from} any more");
            return Ok(());
        }
        bail!(
            "no build uses {from}; the bases in use are: {}",
            Vec::from_iter(bases).join(", ")
        );
    }
    for build in &moved {
        let view = source.view(&BuildId(build.build.clone())).await?;
        block_in_place(|| dataset::load_manifest(&base, &view.build.dataset)).with_context(|| {
            format!(
                "the dataset of build {} is not in {to}; copy the whole base first",
                view.id
            )
        })?;
    }
    let words = format!("builds that now use {to}: {}", moved.len());
    match source {
        Source::Running(group) => {
            let request = RelocateRequest { from, to };
            group.call(BuildsClient::relocate, request).await?;
        }
        Source::Offline(_) => offline(Maintenance::Relocate { from, to }, "imgcalc relocate", target).await?,
    }
    note_all_builds(target).await?;
    note!("{words}");
    Ok(())
}

async fn offline(job: Maintenance, what: &str, target: &Target) -> anyhow::Result<()> {
    let _lock = target.data_dir.lock(what)?;
    let peer = open_alone(&target.data_dir).await?;
    let done = peer.maintain(job).await;
    peer.close().await;
    Ok(done?)
}

async fn note_all_builds(target: &Target) -> anyhow::Result<()> {
    let needs = target.source().await?.needs().await?;
    leave_notes(&needs.builds, &needs, &target.place());
    Ok(())
}

fn summary(state: &State) -> String {
    let results = state.tasks().values().filter(|record| record.is_done()).count();
    format!(
        "the ledger (builds: {}, results: {results})",
        state.builds().len()
    )
}
