//! `imgcalc scale`: starts workers on this machine, on a cluster or in the cloud while tasks are waiting for them.
//!
//! It keeps no state that matters. Workers carry the name of their pool, so after a restart it finds those that it
//! started before. Workers exit on their own after being idle for a while. A busy worker is stopped only if its pool's
//! hours are used up, or if it is running on this machine when this command exits.

mod pools;

use crate::show::output;
use anyhow::{bail, ensure};
use imgcalc_client::target::Target;
use imgcalc_cluster::scale::{Coordinators, Pool, PoolSpec, PoolsFile};
use imgcalc_coordinator::replica::Identity;
use imgcalc_coordinator::view::{Demand, ONLOOKER, PoolView, WorkerView};
use imgcalc_program::note;
use imgcalc_proto::client::LeaderClient;
use imgcalc_proto::v1::builds_client::BuildsClient;
use imgcalc_proto::v1::{DrainRequest, ScaleRequest};
use imgcalc_proto::{from_wire, to_wire};
use imgcalc_shared::digest::Digest;
use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::block_in_place;

/// Interval between checks of the tasks and the workers.
const POLL: Duration = Duration::from_secs(5);
/// Interval between reports during a check. A worker may be registered for only ten seconds, and must not be missed.
const REPORT: Duration = Duration::from_secs(2);

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Pools of workers, a TOML file.
    pools: PathBuf,
    /// Show how a worker of each pool would be started and what the cluster says about it, without starting any.
    #[arg(long)]
    dry_run: bool,
}

pub(crate) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let PoolsFile { hours, pool: specs } = pools::read(&arguments.pools)?;
    let group = target.group().await?;
    if target.is_local()
        && specs.iter().any(PoolSpec::is_elsewhere)
        && let Some(address) = group.addresses().iter().find(|address| is_private(address))
    {
        bail!(
            "workers on other machines cannot reach {address}; start the coordinator at an address that they can reach, and \
             name it with --to; if all workers run on this machine, use --to {address}"
        );
    }
    let coordinators = |id: String| {
        let addresses = group.addresses().join(",");
        // All coordinators that were started without `--peers` have the same id.
        let is_alone = id == Identity::alone().group;
        let group = if is_alone {
            Digest::of(addresses.as_bytes()).short().to_string()
        } else {
            id
        };
        Coordinators { addresses, group }
    };
    let new = |spec| Pool::new(spec, target.data_dir.logs());
    let mut pools: Vec<Pool> = block_in_place(|| specs.into_iter().map(new).collect::<Result<_, _>>())?;
    if arguments.dry_run {
        let views = pools.iter().map(Pool::view).collect();
        let (demand, id) = ask(&group, ONLOOKER, views, Vec::new())
            .await
            .unwrap_or_else(|error| {
                note!("assuming that no tasks are waiting, because no coordinator answered: {error:#}");
                Default::default()
            });
        Pool::count_hours(&mut pools, &demand, hours);
        return block_in_place(|| dry_run(pools, demand, &coordinators(id)));
    }
    let names: Vec<String> = pools.iter().map(|pool| pool.view().name).collect();
    note!(
        "scaling {}; workers on other machines keep running after this command exits",
        names.join(", ")
    );
    // Some JSON readers represent integers exactly only up to 2^53.
    let scaler = ONLOOKER + 1 + (RandomState::new().hash_one(()) >> 12);
    // Signals that arrive during a check must not be lost: a cluster's program may take minutes to answer.
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let begin = Instant::now();
    let mut is_silent = false;
    // Workers that the leader has reported during the previous check and this one.
    let met: Arc<Mutex<Vec<WorkerView>>> = Arc::default();
    loop {
        let views: Vec<PoolView> = pools.iter().map(Pool::view).collect();
        let gone = pools.iter_mut().flat_map(Pool::gone).collect();
        match ask(&group, scaler, views.clone(), gone).await {
            Ok((mut demand, id)) => {
                is_silent = false;
                Pool::count_hours(&mut pools, &demand, hours);
                let (coordinators, now) = (coordinators(id), begin.elapsed());
                let of_last_check = met.lock().unwrap_or_else(PoisonError::into_inner).len();
                let reports = tokio::spawn(keep_reporting(group.clone(), scaler, views, met.clone()));
                let step = |pool: &mut Pool| pool.step(&mut demand, &met, &coordinators, now);
                let leaving: Vec<String> = block_in_place(|| pools.iter_mut().flat_map(step).collect());
                reports.abort();
                met.lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .drain(..of_last_check);
                for worker in leaving {
                    let cancel = false;
                    // If this fails, the next check tries again.
                    let _ = group
                        .call(BuildsClient::drain, DrainRequest { worker, cancel })
                        .await;
                }
            }
            // Without an answer, nothing is known about the tasks, so nothing is started or withdrawn.
            Err(error) if !is_silent => {
                note!("no workers will be started until a coordinator answers: {error:#}");
                is_silent = true;
            }
            Err(_) => {}
        }
        tokio::select! {
            () = tokio::time::sleep(POLL) => {}
            _ = interrupt.recv() => break,
            _ = terminate.recv() => break,
        }
    }
    block_in_place(|| pools.iter_mut().for_each(Pool::end));
    Ok(())
}

/// Prints for each pool how a worker would be started, what the provider says to that, and how many would be started now.
fn dry_run(pools: Vec<Pool>, mut demand: Demand, coordinators: &Coordinators) -> anyhow::Result<()> {
    let mut refused = Vec::new();
    for mut pool in pools {
        let name = pool.view().name;
        let preview = match pool.preview(coordinators) {
            Ok(preview) => preview,
            Err(error) => {
                refused.push(format!("pool {name}: {error:#}"));
                continue;
            }
        };
        let count = match pool.would_start(&mut demand, coordinators) {
            1 => "1 worker".into(),
            count => format!("{count} workers"),
        };
        output::line(format!(
            "# {name}\n{}\nwould start {count} now\n",
            preview.trim_end()
        ))?;
    }
    ensure!(refused.is_empty(), "{}", refused.join("\n"));
    Ok(())
}

/// Whether only programs on this machine can connect to an address.
fn is_private(address: &str) -> bool {
    let address = address.parse::<SocketAddr>();
    address.is_ok_and(|address| address.ip().is_loopback() || address.ip().is_unspecified())
}

/// Repeats the last report during a long check. Otherwise, the leader would give the pools to another scaler. Adds the
/// workers that the leader reports to `met`.
async fn keep_reporting(
    group: LeaderClient,
    scaler: u64,
    pools: Vec<PoolView>,
    met: Arc<Mutex<Vec<WorkerView>>>,
) {
    let mut names = BTreeSet::new();
    loop {
        tokio::time::sleep(REPORT).await;
        if let Ok((demand, _)) = ask(&group, scaler, pools.clone(), Vec::new()).await {
            let workers = demand.workers.into_iter();
            let new = workers.filter(|worker| names.insert(worker.name.clone()));
            met.lock().unwrap_or_else(PoisonError::into_inner).extend(new);
        }
    }
}

/// Tells the leader about the pools and about workers that have exited. Returns the demand and the id of the group.
async fn ask(
    group: &LeaderClient,
    scaler: u64,
    pools: Vec<PoolView>,
    gone: Vec<String>,
) -> anyhow::Result<(Demand, String)> {
    let request = ScaleRequest {
        scaler,
        pools_json: to_wire(&pools),
        gone,
    };
    let reply = group.call(BuildsClient::scale, request).await?;
    Ok((from_wire("demand", &reply.demand_json)?, reply.group))
}
