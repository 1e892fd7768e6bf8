//! `imgcalc pause | resume | cancel | priority | retry`: changes the state or priority of a build, or retries
//! its failed tasks.

use super::local::open_alone;
use super::source::Source;
use super::target::Target;
use imgcalc_coordinator::ledger::Wanted;
use imgcalc_planning::build::BuildId;
use imgcalc_program::note;
use imgcalc_proto::v1::builds_client::BuildsClient;
use imgcalc_proto::v1::{self, DirectRequest, RetryRequest};

/// Explains why a runnable build is not making progress, and what to do about it.
pub(super) const NOT_RUNNING: &str = "no coordinator is running; `imgcalc build SPEC` continues the build";

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The build: its id, a prefix of its id, or its name.
    build: String,
}

#[derive(Debug, clap::Args)]
pub(super) struct PriorityArgs {
    /// The build: its id, a prefix of its id, or its name.
    build: String,
    /// New priority; builds start at 0 by default. Higher-priority builds get workers first.
    #[arg(allow_negative_numbers = true)]
    priority: i32,
}

#[derive(Debug, clap::Args)]
pub(super) struct RetryArgs {
    /// The build: its id, a prefix of its id, or its name.
    build: String,
    /// Id (or id prefix) of the task to retry, as shown by `imgcalc status --tasks --json` [default:
    /// all tasks that the build has given up on, except format measurements once trainings have begun].
    #[arg(long)]
    task: Option<String>,
}

pub(super) async fn run(arguments: Args, wanted: Wanted, target: &Target) -> anyhow::Result<()> {
    let id = direct(&arguments.build, Some(wanted), None, target).await?;
    let words = match wanted {
        Wanted::Run => "can continue",
        Wanted::Pause => {
            "is paused; after `imgcalc resume`, its trainings continue from their last checkpoints"
        }
        Wanted::Cancel => "is cancelled; its results are kept, and submitting it again continues it",
    };
    note!("build {id} {words}");
    Ok(())
}

pub(super) async fn priority(arguments: PriorityArgs, target: &Target) -> anyhow::Result<()> {
    let id = direct(&arguments.build, None, Some(arguments.priority), target).await?;
    note!("build {id} has priority {}", arguments.priority);
    Ok(())
}

pub(super) async fn retry(arguments: RetryArgs, target: &Target) -> anyhow::Result<()> {
    let are_all_meant = arguments.task.is_none();
    let (id, tasks) = retry_tasks(&arguments.build, arguments.task, target).await?;
    note!("tasks of {id} that can be attempted again: {tasks}");
    if are_all_meant {
        let left = target.source().await?.view(&id).await?.quarantined().count();
        if left > 0 {
            note!(
                "format measurements that were not retried: {left}; their results could cause other formats to be chosen and trained; \
                 name one with --task to retry it anyway"
            );
        }
    }
    Ok(())
}

/// Retries one task, or the tasks that the build has given up on. Returns the build's id and the number of tasks.
pub(super) async fn retry_tasks(
    build: &str,
    task: Option<String>,
    target: &Target,
) -> anyhow::Result<(BuildId, u64)> {
    let mut source = target.source().await?;
    let id = source.find(Some(build)).await?;
    let tasks = match source {
        Source::Running(group) => {
            let request = RetryRequest {
                build: id.to_string(),
                task,
            };
            group.call(BuildsClient::retry, request).await?.tasks
        }
        Source::Offline(_) => {
            let _lock = target.data_dir.lock("imgcalc retry")?;
            let peer = open_alone(&target.data_dir).await?;
            let tasks = peer.retry(id.clone(), task).await?;
            peer.close().await;
            note!("{NOT_RUNNING}");
            tasks as u64
        }
    };
    Ok((id, tasks))
}

/// Changes the state or the priority of a build. Returns its id.
pub(super) async fn direct(
    build: &str,
    wanted: Option<Wanted>,
    priority: Option<i32>,
    target: &Target,
) -> anyhow::Result<BuildId> {
    let mut source = target.source().await?;
    let id = source.find(Some(build)).await?;
    match source {
        Source::Running(group) => {
            let request = DirectRequest {
                build: id.to_string(),
                wanted: wanted.map(|wanted| v1::Wanted::from(wanted).into()),
                priority,
            };
            group.call(BuildsClient::direct, request).await?;
        }
        // No coordinator is running, so open the ledger for this one entry.
        Source::Offline(_) => {
            let _lock = target.data_dir.lock("imgcalc")?;
            let peer = open_alone(&target.data_dir).await?;
            peer.direct(id.clone(), wanted, priority).await?;
            peer.close().await;
            if wanted == Some(Wanted::Run) {
                note!("{NOT_RUNNING}");
            }
        }
    }
    Ok(id)
}
