//! `imgcalc profile`: measures a build's times again, or writes them to a file for builds elsewhere.

use crate::run::amendment::{HowArgs, amend};
use crate::run::pools::{self, Fleet};
use crate::show::answer::AnswerArgs;
use anyhow::{Context, bail};
use imgcalc_client::source::Source;
use imgcalc_client::target::Target;
use imgcalc_client::{known_build, recorded, submit};
use imgcalc_cluster::hardware_class;
use imgcalc_coordinator::ledger::Record;
use imgcalc_data::local_files;
use imgcalc_planning::build::{Amendment, plain_class};
use imgcalc_planning::plan::{Planned, Results, Stage};
use imgcalc_program::{note, printable};
use imgcalc_shared::task::{AccessTask, ExecuteTask, FilesTask, StepsTask, Task};
use std::path::PathBuf;
use tokio::task::block_in_place;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// Write the profile of a build to a file for the --profile option of `imgcalc build` and `imgcalc submit`.
    Export {
        /// The build: its id, a prefix of its id, or its name [default: the latest build].
        build: Option<String>,
        /// File to write.
        #[arg(long, short, value_name = "FILE")]
        out: PathBuf,
    },
    /// Measure the times of a build again, and print its answer. Its trainings are kept.
    Measure(MeasureArgs),
}

#[derive(Debug, clap::Args)]
struct MeasureArgs {
    /// The build: its id, a prefix of its id, or its name [default: the latest build].
    build: Option<String>,
    /// Get workers from the pools in this file, and end them afterwards.
    #[arg(long, value_name = "FILE")]
    pools: Option<PathBuf>,
    #[command(flatten)]
    answer: AnswerArgs,
}

pub(crate) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let arguments = match arguments.verb {
        Verb::Export { build, out } => return export(build, out, target).await,
        Verb::Measure(arguments) => arguments,
    };
    let Some(path) = &arguments.pools else {
        return measure(arguments, target).await;
    };
    let target = &target.for_pools()?;
    let file = pools::read(path)?;
    let view = target.view(arguments.build.as_deref()).await?;
    let what = format!("imgcalc profile measure {}", view.id);
    let fleet = block_in_place(|| Fleet::prepare(&file, &view.build.base, &[], &what, target))?;
    let on_pools = async {
        pools::class(&file, None, target).await?;
        measure(arguments, target).await
    };
    fleet.serve(Some(&view.id), on_pools).await
}

async fn measure(arguments: MeasureArgs, target: &Target) -> anyhow::Result<()> {
    let mut source = target.source().await?;
    let id = source.find(arguments.build.as_deref()).await?;
    let before = source.view(&id).await?;
    let build = &before.build;
    let overview = source.overview().await?;
    let local_class = match source {
        Source::Running(_) => None,
        Source::Offline(_) => Some(hardware_class(build.worker_threads(), 1)?),
    };
    let offered = local_class
        .as_deref()
        .map_or_else(|| submit::classes(&overview), |class| vec![class]);
    let waits_for_class = offered.is_empty() || build.is_pinned && local_class.is_none();
    let class = if waits_for_class {
        build.class()
    } else if let Some(class) = build.class_among(&offered) {
        class
    } else {
        bail!(
            "build {id} was timed on {}, and cannot move between a CPU and a GPU; run its spec again to start a build for {}",
            printable(plain_class(build.class())),
            printable(offered[0])
        );
    };
    anyhow::ensure!(before.can_be_retimed(), known_build::keeps_times(&before));
    let is_open = |planned: &Planned| !planned.has_ended() && planned.task.hardware() == Some(class);
    let was_interrupted = class != plain_class(class) && before.plan().tasks.iter().any(is_open);
    let amendment = if was_interrupted {
        Amendment::Hardware {
            class: class.into(),
            anew: false,
        }
    } else {
        known_build::retiming(&before, class)
    };
    let after = amend(
        source,
        &before,
        &amendment,
        "profile measure",
        &HowArgs::waiting(1),
        target,
    )
    .await?;
    let after = after.context("stopped waiting before the build ended")?;
    arguments.answer.give(&after, None, target)
}

/// The task as a build plans it that has not been timed again.
fn without_stamp(mut task: Task) -> Task {
    if let Task::ProfileAccess(AccessTask { hardware, .. })
    | Task::ProfileExecute(ExecuteTask { hardware, .. })
    | Task::ProfileFiles(FilesTask { hardware, .. })
    | Task::ProfileTraining(StepsTask { hardware, .. }) = &mut task
    {
        hardware.truncate(plain_class(hardware).len());
    }
    task
}

async fn export(build: Option<String>, out: PathBuf, target: &Target) -> anyhow::Result<()> {
    let view = target.view(build.as_deref()).await?;
    let plan = view.plan();
    // A build that has moved may have two.
    let class = plan.findings.hardware.as_deref();
    // Training steps are timed only once.
    let is_latest = |planned: &Planned| {
        planned.task.hardware() == class
            || matches!(planned.task, Task::ProfileTraining(_)) && planned.class() == class.map(plain_class)
    };
    let profiles = plan
        .tasks
        .iter()
        .filter(|planned| planned.stage == Stage::Profile && is_latest(planned));
    let records: Vec<Record> = profiles
        .filter_map(|planned| {
            let outcome = view.results.outcome(&planned.id)?.clone();
            Some(Record {
                task: without_stamp(planned.task.clone()),
                outcome,
            })
        })
        .collect();
    anyhow::ensure!(!records.is_empty(), "build {} has no profile yet", view.id);
    let bytes = recorded::seal(&records);
    local_files::write(&out, &bytes)?;
    note!(
        "wrote {} profile results for {} to {}",
        records.len(),
        printable(class.map_or("", plain_class)),
        out.display()
    );
    Ok(())
}
