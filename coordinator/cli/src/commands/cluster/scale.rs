//! `imgcalc scale`: starts workers on this machine, on a cluster or in the cloud while tasks are waiting for them.
//!
//! It keeps no state that matters. Workers carry the name of their pool, so after a restart it finds those that it
//! started before. Workers exit on their own after being idle for a while. A busy worker is stopped only if its pool's
//! hours are used up, if the leader has lost it, or if it is running on this machine when this command exits.

use crate::run::pools::file;
use crate::run::scaling::{POLL, Scaling, ask};
use crate::show::output;
use anyhow::{bail, ensure};
use imgcalc_client::target::Target;
use imgcalc_cluster::scale::{Coordinators, Pool, PoolSpec, PoolsFile};
use imgcalc_coordinator::replica::Identity;
use imgcalc_coordinator::view::{Demand, ONLOOKER};
use imgcalc_program::note;
use imgcalc_shared::digest::Digest;
use std::net::SocketAddr;
use std::path::PathBuf;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::block_in_place;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Pools of workers, a TOML file.
    pools: PathBuf,
    /// Show how a worker of each pool would be started and what the cluster says about it, without starting any.
    #[arg(long)]
    dry_run: bool,
}

pub(crate) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let PoolsFile {
        hours, pool: specs, ..
    } = file::read(&arguments.pools)?;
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
    // Signals that arrive during a check must not be lost: a cluster's program may take minutes to answer.
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut scaling = Scaling::new(group.clone(), hours);
    loop {
        scaling.check(&mut pools, coordinators).await;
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
