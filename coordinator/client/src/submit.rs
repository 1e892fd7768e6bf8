//! Submits a build to running coordinators.

use crate::confirm::timing_class;
use crate::control::direct;
use crate::recorded::Recorded;
use crate::source::Source;
use crate::spec_file::{self, SpecFile};
use crate::target::Target;
use crate::{first_weights, known_build, notes};
use anyhow::{Context, bail};
use imgcalc_coordinator::ledger::Wanted;
use imgcalc_coordinator::view::{Overview, PoolView, WorkerView, allocation_of, pool_of};
use imgcalc_planning::build::{BuildId, TimedOn};
use imgcalc_planning::methods::tournament::settings::Node;
use imgcalc_program::{note, printable};
use imgcalc_proto::client::LeaderClient;
use imgcalc_proto::to_wire;
use imgcalc_proto::v1::builds_client::BuildsClient;
use imgcalc_proto::v1::{AdoptRequest, AmendRequest, SubmitRequest};
use imgcalc_shared::profile::commonest_class;
use std::collections::BTreeMap;
use std::time::Duration;

const POLL: Duration = Duration::from_millis(500);
/// How many times to look for a worker before reporting that there is none.
const WORKER_LOOKS: usize = 20;

/// Number of further checks after a pool last could provide a worker. A paused pool tries again, and a new leader hears of
/// the pools only with their next report.
const POOL_LOOKS: usize = 120;

/// Submits a build to running coordinators. Returns its id, and whether it had been submitted before. `hardware` is the
/// class to profile on, if the user named one. Otherwise the spec's build continues, or a new one begins on the `preferred` class.
pub async fn submit(
    file: &SpecFile,
    hardware: Option<String>,
    preferred: Option<String>,
    recorded: Option<Recorded>,
    priority: i32,
    group: &LeaderClient,
    target: &Target,
) -> anyhow::Result<(BuildId, bool)> {
    let dataset = spec_file::dataset(file)?;
    let mut source = Source::Running(group.clone());
    let named = hardware.or_else(|| file.spec.profile.hardware.clone());
    let named = named.or_else(|| Some(recorded.as_ref()?.hardware.clone()));
    let is_pinned = named.is_some();
    let hardware = match named.or(preferred) {
        Some(hardware) => hardware,
        None => usual_class(&mut source).await?,
    };
    let surroundings = spec_file::surroundings(file, dataset, hardware)?;
    let overview = source.overview().await?;
    let pool = pool_size(&overview).max(file.spec.workers.count.into());
    let mut build = file
        .spec
        .resolve(&surroundings)?
        .on_workers(pool)
        .on_nodes(node(&overview));
    build.is_pinned = is_pinned;
    if let (Some(confirm), Some(_)) = (&mut build.confirm, &recorded) {
        confirm.hardware = timing_class(&source.overview().await?, &build.hardware);
    }
    if let Some(recorded) = &recorded {
        recorded.adapt(&mut build);
    }
    if build.limit().is_some_and(|limit| limit.is_money()) {
        unknown_prices(&overview)
            .iter()
            .for_each(|words| note!("warning: {words}"));
    }
    let offered = [classes(&overview), vec![&surroundings.hardware]].concat();
    let timed_on = if is_pinned {
        TimedOn::NamedClass
    } else {
        TimedOn::AnyOf(&offered)
    };
    let stored = known_build::identify(&mut build, timed_on, Some(&mut source)).await?;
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
    let id = BuildId(reply.build);
    // The machines of pools come and go, so their classes are no reason to measure again.
    if overview.pools.is_empty()
        && let Some(amendment) = stored.and_then(|stored| known_build::times_here(&stored, timed_on))
    {
        let request = AmendRequest {
            build: id.to_string(),
            amendment_json: to_wire(&amendment),
        };
        if let Err(why) = group.call(BuildsClient::amend, request).await {
            note!("warning: the build keeps its earlier times: {why}");
        }
    }
    let view = source.view(&id).await?;
    notes::leave_note(&view.build, &source.needs().await?, target);
    if let Err(missing) = first_weights::check(&view) {
        direct(&id.0, Some(Wanted::Cancel), None, target).await?;
        bail!("{missing}\n  the build was cancelled; submit it again afterwards");
    }
    Ok((id, reply.known))
}

/// What a budget of money assumes about workers without a price.
fn unknown_prices(overview: &Overview) -> Vec<String> {
    let Some(highest) = crate::dry_run::highest_price(&overview.pools) else {
        return Vec::new();
    };
    let unpriced = overview.pools.iter().filter(|pool| pool.price.is_none());
    let mut warnings = Vec::from_iter(unpriced.map(|pool| {
        format!(
            "pool {} has no `price`, so its workers count at the highest one, {highest} an hour; if they are free, give it `price = 0`",
            pool.name
        )
    }));
    let outside = overview
        .workers
        .iter()
        .filter(|worker| pool_of(&worker.name).is_none());
    if let count @ 1.. = outside.count() {
        warnings.push(format!(
            "a budget of money does not count workers that belong to no pool; there are {count}"
        ));
    }
    warnings
}

/// The workers that a group has, and those that its pools can add.
pub fn pool_size(overview: &Overview) -> usize {
    // A pool's room includes the places of its silent workers.
    let is_replaced = |worker: &WorkerView| worker.is_silent && pool_of(&worker.name).is_some();
    let present = overview
        .workers
        .iter()
        .filter(|worker| !worker.draining && !is_replaced(worker))
        .count();
    let room = |pool: &PoolView| pool.max.saturating_sub(pool.seen.busy + pool.seen.idle);
    present + overview.pools.iter().map(room).sum::<usize>()
}

/// The largest machine that a group has, or that its pools can add.
fn node(overview: &Overview) -> Node {
    let mut workers: BTreeMap<&str, u16> = BTreeMap::new();
    for worker in &overview.workers {
        *workers.entry(allocation_of(&worker.name)).or_default() += 1;
    }
    let billed_workers = overview
        .pools
        .iter()
        .map(PoolView::machine_workers)
        .max()
        .unwrap_or(1);
    // The workers of a local pool reach each other's GPUs too.
    let local = overview.pools.iter().filter(|pool| pool.place == "local");
    let of_local = local.map(|pool| pool.max.try_into().unwrap_or(u16::MAX));
    Node {
        gpus: workers
            .into_values()
            .chain(of_local)
            .fold(billed_workers, u16::max),
        billed_workers,
    }
}

/// The hardware class of each worker and pool that has reported one.
pub fn classes(overview: &Overview) -> Vec<&str> {
    let of_workers = overview.workers.iter().map(|worker| &worker.hardware);
    let of_pools = overview.pools.iter().map(|pool| &pool.hardware);
    of_workers.chain(of_pools).filter_map(Option::as_deref).collect()
}

/// The [commonest](commonest_class) hardware class of the workers and pools. Fails if there is none.
async fn usual_class(source: &mut Source) -> anyhow::Result<String> {
    let overview = with_workers(source).await?;
    let classes = classes(&overview);
    let paused = overview
        .pools
        .iter()
        .find_map(|pool| Some((&pool.name, pool.paused.as_ref()?)));
    if let (0, Some((name, why))) = (classes.len(), paused) {
        bail!(
            "there is no worker, so the hardware class to profile on is unknown; pool {name} is paused: {why}"
        );
    }
    let usual = commonest_class(classes.clone()).context(
        "there is no worker, so the hardware class to profile on is unknown; start one with \
         `imgcalc-worker --coordinators …`, or name the class with --hardware, or with `profile.hardware` in the spec \
         (`imgcalc-worker hardware` prints it)",
    )?;
    if classes.iter().any(|class| *class != usual) {
        note!(
            "the workers have several hardware classes; a new build is timed on {}, unless --hardware names another",
            printable(usual)
        );
    }
    Ok(usual.into())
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
