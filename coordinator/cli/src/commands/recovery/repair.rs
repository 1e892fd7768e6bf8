//! `imgcalc repair`: finds the weights of a build that are missing or damaged, and copies or trains them again.

use crate::run::build::objects;
use crate::run::local::LocalCoordinator;
use crate::show::watch;
use anyhow::{bail, ensure};
use imgcalc_client::source::Source;
use imgcalc_client::target::{Target, with_answer};
use imgcalc_coordinator::leader::Maintenance;
use imgcalc_coordinator::ledger::BuildPhase;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::{Base, dataset};
use imgcalc_planning::plan::{Planned, Readiness, Results};
use imgcalc_program::note;
use imgcalc_proto::v1::RedoRequest;
use imgcalc_proto::v1::builds_client::BuildsClient;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::task::{FailureClass, TaskId, Versions};
use std::collections::BTreeSet;
use tokio::task::block_in_place;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The build: its id, a prefix of its id, or its name.
    build: String,
    /// Only check the weights; the exit status is 1 if any is missing or damaged.
    #[arg(long)]
    dry_run: bool,
    /// Number of local workers to start if no coordinator is running.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=1024))]
    workers: u16,
}

pub(crate) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let mut source = target.source().await?;
    let id = source.find(Some(&arguments.build)).await?;
    let view = with_answer(source.view(&id).await?)?;
    let base = block_in_place(|| Base::open_existing(&view.build.base))?;
    // In a base that is not mounted, or not the right one, every object would seem to be lost.
    block_in_place(|| dataset::load_manifest(&base, &view.build.dataset))?;
    let mut broken = block_in_place(|| broken_objects(&view, &base))?;
    if arguments.dry_run {
        let count = broken.len();
        ensure!(
            count == 0,
            "objects that are missing or damaged: {count}; `imgcalc repair {id}` makes them again"
        );
    }
    let others: BTreeSet<String> = source
        .needs()
        .await?
        .builds
        .into_iter()
        .map(|build| build.base)
        .collect();
    broken.retain(|(_, object)| !block_in_place(|| copy_from(&others, &base, object)));
    let lost: BTreeSet<TaskId> = broken.into_iter().map(|(task, _)| task).collect();
    if !lost.is_empty() {
        let tasks = to_redo(&view, &lost, &mut source).await?;
        let after = redo(source, &view, tasks, arguments.workers, target).await?;
        ensure!(
            block_in_place(|| broken_objects(&after, &base))?.is_empty(),
            "some weights could not be made again; `imgcalc status {id} --tasks` shows why"
        );
    }
    note!("all weights of build {id} are intact");
    Ok(())
}

/// Reads every object of the build's results, and returns those that are missing or damaged.
fn broken_objects(view: &BuildView, base: &Base) -> anyhow::Result<Vec<(TaskId, ObjectRef)>> {
    let mut broken = Vec::new();
    for (task, object) in objects(view) {
        match base.get_verified(object) {
            Ok(_) => {}
            Err(failure) if failure.class == FailureClass::BadData => {
                note!("{}", failure.message);
                broken.push((task, object.clone()));
            }
            Err(failure) => return Err(failure.into()),
        }
    }
    Ok(broken)
}

/// Builds share results even if their bases differ, so another base may have the object. Returns whether it was copied.
fn copy_from(urls: &BTreeSet<String>, base: &Base, object: &ObjectRef) -> bool {
    urls.iter().filter(|url| *url != base.url()).any(|url| {
        let bytes = Base::open_existing(url).and_then(|other| other.get_verified(object));
        let is_copied = bytes.and_then(|bytes| base.put(&object.key, bytes)).is_ok();
        if is_copied {
            note!("copied {} from {url}", object.key);
        }
        is_copied
    })
}

/// The tasks that have lost objects, and those that were given up for lack of them. Fails if they cannot run.
async fn to_redo(
    view: &BuildView,
    lost: &BTreeSet<TaskId>,
    source: &mut Source,
) -> anyhow::Result<Vec<TaskId>> {
    let (id, plan) = (&view.id, view.plan());
    if matches!(view.phase, BuildPhase::Paused | BuildPhase::Cancelled) {
        bail!("build {id} is {}; run `imgcalc resume {id}` first", view.phase);
    }
    if let Some(start) = view.build.start.parent().filter(|start| lost.contains(start)) {
        let took = view.results.get(&start).and_then(|ended| ended.took.as_ref());
        let owner = took.map_or(id, |(owner, _)| owner);
        bail!("build {id} starts from weights of build {owner}; run `imgcalc repair {owner}` first");
    }
    let workers = source.overview().await?.workers;
    let registered = workers.iter().filter_map(|worker| worker.versions.as_ref());
    let releases: Vec<&Versions> = registered.chain([Versions::current()]).collect();
    for planned in plan.tasks.iter().filter(|planned| lost.contains(&planned.id)) {
        let kind = planned.task.kind_name();
        let version = view.results.version_of(&planned.task, &view.build.versions);
        ensure!(
            releases.iter().any(|versions| versions.runs(kind, version)),
            "{} has version {version}, which this release does not run; repair it with a worker of the release that \
             trained it, or build the spec again under another name",
            planned.task
        );
        note!("to be redone: {}", planned.task);
    }
    let is_concerned = |planned: &&Planned| {
        let lacked_weights = planned.task.parent().is_some_and(|parent| lost.contains(&parent));
        lost.contains(&planned.id) || planned.status == Readiness::Quarantined && lacked_weights
    };
    Ok(plan
        .tasks
        .iter()
        .filter(is_concerned)
        .map(|planned| planned.id)
        .collect())
}

/// Runs the tasks again, and returns the build once it has ended.
async fn redo(
    source: Source,
    view: &BuildView,
    tasks: Vec<TaskId>,
    workers: u16,
    target: &Target,
) -> anyhow::Result<BuildView> {
    let id = &view.id;
    match source {
        Source::Running(group) => {
            let request = RedoRequest {
                build: id.to_string(),
                tasks: tasks.iter().map(TaskId::to_string).collect(),
            };
            group.call(BuildsClient::redo, request).await?;
            watch::watched(&mut Source::Running(group), id).await
        }
        Source::Offline(_) => {
            let here = LocalCoordinator::open(&target.data_dir, &format!("imgcalc repair {id}")).await?;
            let build = id.clone();
            here.peer.maintain(Maintenance::Redo { build, tasks }).await?;
            Ok(*here.run(id, workers, view.build.worker_threads()).await?)
        }
    }
}
