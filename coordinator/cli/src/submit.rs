//! `imgcalc submit`: submits a build to a group of coordinators and their workers.

use super::control::direct;
use super::missing_worker::waits_for;
use super::output::Exit;
use super::profile::{self, Recorded};
use super::recommendation::AnswerArgs;
use super::source::Source;
use super::spec_file::{self, SpecFile};
use super::target::Target;
use super::watch::Watch;
use super::{first_weights, space};
use anyhow::{Context, bail};
use imgcalc_coordinator::ledger::{BuildPhase, Wanted};
use imgcalc_coordinator::view::{BuildView, Overview, PoolView};
use imgcalc_planning::build::BuildId;
use imgcalc_program::{note, printable};
use imgcalc_proto::client::LeaderClient;
use imgcalc_proto::to_wire;
use imgcalc_proto::v1::builds_client::BuildsClient;
use imgcalc_proto::v1::{AdoptRequest, SubmitRequest};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

const POLL: Duration = Duration::from_millis(500);
/// How many times to look for a worker before reporting that there is none.
const WORKER_LOOKS: usize = 20;
/// Number of further checks after a pool last could provide a worker. A paused pool tries again, and a new leader hears of
/// the pools only with their next report.
const POOL_LOOKS: usize = 120;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Build spec, a TOML file; the workers must be able to reach its base.
    spec: PathBuf,
    /// Priority of the build; builds with higher priority get workers first.
    #[arg(long, default_value_t = 0, allow_negative_numbers = true)]
    priority: i32,
    /// Hardware class to profile on [default: the one in the spec, or else that of the recorded profile, or else
    /// the class of the workers and pools if they all share one].
    #[arg(long)]
    hardware: Option<String>,
    /// Use a profile recorded with `imgcalc profile export` instead of measuring.
    #[arg(long, value_name = "FILE")]
    profile: Option<PathBuf>,
    /// Wait until the build ends and print the answer; Ctrl-C stops waiting, but the build continues.
    #[arg(long, short)]
    wait: bool,
    #[command(flatten)]
    answer: AnswerArgs,
}

pub(super) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    if !arguments.wait {
        arguments.answer.refuse_report_without_wait()?;
    }
    let file = spec_file::read(&arguments.spec)?;
    let group = target.group().await?;
    let recorded = arguments.profile.as_deref().map(profile::read).transpose()?;
    let (id, known) = submit(
        &file,
        arguments.hardware,
        recorded,
        arguments.priority,
        &group,
        target,
    )
    .await?;
    if known {
        note!("build {id} already exists; it will continue unless it has ended");
    } else {
        note!("submitted build {id}");
    }
    if !arguments.wait {
        arguments.answer.print_id(&id)?;
        note!("watch it: imgcalc status {id} {}", target.flag());
        return Ok(());
    }
    let view = watched(&mut Source::Running(group), &id).await?;
    arguments.answer.give(&view, None, target)
}

/// Submits a build to running coordinators. Returns its id, and whether it had been submitted before. `hardware` is the
/// class to profile on, if the user named one.
pub(super) async fn submit(
    file: &SpecFile,
    hardware: Option<String>,
    recorded: Option<Recorded>,
    priority: i32,
    group: &LeaderClient,
    target: &Target,
) -> anyhow::Result<(BuildId, bool)> {
    let dataset = spec_file::dataset(file)?;
    let mut source = Source::Running(group.clone());
    let named = hardware.or_else(|| file.spec.profile.hardware.clone());
    let named = named.or_else(|| Some(recorded.as_ref()?.hardware.clone()));
    let hardware = match named {
        Some(hardware) => hardware,
        None => only_class(&mut source).await?,
    };
    let surroundings = spec_file::surroundings(file, dataset, hardware)?;
    let build = file.spec.resolve(&surroundings)?;
    let records = recorded.map(|recorded| recorded.of(&build)).transpose()?;
    if let Some(records) = records {
        let record_json = to_wire(&records);
        let reply = group.call(BuildsClient::adopt, AdoptRequest { record_json });
        note!("imported {} recorded profile results", reply.await?.adopted);
    }
    let request = SubmitRequest {
        build_json: to_wire(&build),
        priority,
    };
    let reply = group.call(BuildsClient::submit, request).await?;
    space::leave_note(&build, &source.needs().await?, target);
    let id = BuildId(reply.build);
    let view = source.view(&id).await?;
    if let Err(missing) = first_weights::check(&view) {
        direct(&id.0, Some(Wanted::Cancel), None, target).await?;
        bail!("{missing}\n  the build was cancelled; submit it again afterwards");
    }
    Ok((id, reply.known))
}

/// Watches a build on running coordinators until it ends. Ctrl-C stops watching, but the build continues.
pub(super) async fn watched(source: &mut Source, id: &BuildId) -> anyhow::Result<BuildView> {
    tokio::select! {
        view = watch(source, id) => view,
        _ = tokio::signal::ctrl_c() => {
            note!("no longer watching; build {id} continues");
            bail!(Exit::INTERRUPTED)
        }
    }
}

async fn watch(source: &mut Source, id: &BuildId) -> anyhow::Result<BuildView> {
    let mut display = Watch::new();
    loop {
        let view = source.view(id).await?;
        display.show(&view);
        if view.phase == BuildPhase::Running && view.running.is_empty() {
            let overview = source.overview().await?;
            display.waits(waits_for(&view, &view.plan(), &overview));
        }
        match view.phase {
            BuildPhase::Ended { .. } => return Ok(view),
            BuildPhase::Cancelled => bail!("build {id} was cancelled; submit it again to continue"),
            BuildPhase::Running | BuildPhase::Paused => {}
        }
        tokio::time::sleep(POLL).await;
    }
}

/// The hardware class that all workers and pools share. Fails if there is no class or more than one.
async fn only_class(source: &mut Source) -> anyhow::Result<String> {
    let overview = with_workers(source).await?;
    let of_workers = overview
        .workers
        .iter()
        .filter_map(|worker| worker.hardware.as_ref());
    let of_pools = overview.pools.iter().filter_map(|pool| pool.hardware.as_ref());
    let classes: BTreeSet<&String> = of_workers.chain(of_pools).collect();
    let mut classes = classes.into_iter();
    let paused = overview
        .pools
        .iter()
        .find_map(|pool| Some((&pool.name, pool.paused.as_ref()?)));
    if let (0, Some((name, why))) = (classes.len(), paused) {
        bail!(
            "there is no worker, so the hardware class to profile on is unknown; pool {name} is paused: {why}"
        );
    }
    let first = classes.next().context(
        "there is no worker, so the hardware class to profile on is unknown; start one with \
         `imgcalc-worker --coordinators …`, or name the class with --hardware, or with `profile.hardware` in the spec \
         (`imgcalc-worker hardware` prints it)",
    )?;
    let others: Vec<&str> = classes.map(String::as_str).collect();
    anyhow::ensure!(
        others.is_empty(),
        "the workers belong to several hardware classes, {} and {}; name the one to profile on with --hardware, or with \
         `profile.hardware` in the spec",
        printable(first),
        printable(others.join(", "))
    );
    Ok(first.clone())
}

/// Waits until the hardware class of a worker or a pool is known, and returns the overview. Workers may be starting,
/// or the leader may be new. While a pool can still provide a worker, there is no timeout.
async fn with_workers(source: &mut Source) -> anyhow::Result<Overview> {
    let (mut looks, mut looks_max) = (0, WORKER_LOOKS);
    loop {
        let overview = source.overview().await?;
        let mut workers = overview.workers.iter();
        let mut pools = overview.pools.iter();
        let is_known =
            workers.any(|worker| worker.hardware.is_some()) || pools.any(|pool| pool.hardware.is_some());
        let provides = |pool: &PoolView| pool.paused.is_none() || pool.seen.queued + pool.seen.starting > 0;
        if overview.pools.iter().any(provides) || (looks == 0 && !overview.pools.is_empty()) {
            looks_max = looks + POOL_LOOKS;
        }
        if is_known || looks >= looks_max {
            return Ok(overview);
        }
        if looks == WORKER_LOOKS {
            note!(
                "waiting for the first worker of a pool, which will report its hardware class; `imgcalc pools` shows the pools"
            );
        }
        looks += 1;
        tokio::time::sleep(POLL).await;
    }
}
