//! `imgcalc pause | resume | cancel | priority | retry`: changes the state or priority of a build, or retries
//! its abandoned tasks.

use imgcalc_client::control::{direct, retry_tasks};
use imgcalc_client::target::Target;
use imgcalc_coordinator::ledger::Wanted;
use imgcalc_program::note;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The build: its id, a prefix of its id, or its name.
    build: String,
}

#[derive(Debug, clap::Args)]
pub(crate) struct PriorityArgs {
    /// The build: its id, a prefix of its id, or its name.
    build: String,
    /// New priority; builds start at 0 by default. Higher-priority builds get workers first.
    #[arg(allow_negative_numbers = true)]
    priority: i32,
}

#[derive(Debug, clap::Args)]
pub(crate) struct RetryArgs {
    /// The build: its id, a prefix of its id, or its name.
    build: String,
    /// Id (or id prefix) of the task to retry, as shown by `imgcalc status --tasks --json` [default:
    /// all abandoned tasks, except format measurements once trainings have begun].
    #[arg(long)]
    task: Option<String>,
}

pub(crate) async fn run(arguments: Args, wanted: Wanted, target: &Target) -> anyhow::Result<()> {
    let id = direct(&arguments.build, Some(wanted), None, target).await?;
    let words = match wanted {
        Wanted::Run => "can continue",
        Wanted::Pause => "is paused; after `imgcalc resume`, its tasks continue from what they have saved",
        Wanted::Cancel => "is cancelled; its results are kept, and submitting it again continues it",
    };
    note!("build {id} {words}");
    Ok(())
}

pub(crate) async fn priority(arguments: PriorityArgs, target: &Target) -> anyhow::Result<()> {
    let id = direct(&arguments.build, None, Some(arguments.priority), target).await?;
    note!("build {id} has priority {}", arguments.priority);
    Ok(())
}

pub(crate) async fn retry(arguments: RetryArgs, target: &Target) -> anyhow::Result<()> {
    let are_all_meant = arguments.task.is_none();
    let (id, tasks) = retry_tasks(&arguments.build, arguments.task, target).await?;
    note!("tasks of {id} that can be attempted again: {tasks}");
    let mut source = target.source().await?;
    if are_all_meant && source.find_any(Some(&id.0)).await?.job.is_none() {
        let left = source.view(&id).await?.quarantined().count();
        if left > 0 {
            note!(
                "format measurements that were not retried: {left}; their results could cause other formats to be chosen and trained; \
                 name one with --task to retry it anyway"
            );
        }
    }
    Ok(())
}
