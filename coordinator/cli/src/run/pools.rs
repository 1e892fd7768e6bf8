//! `--pools`: a coordinator and a scaler inside this process, whose workers end with it.
//!
//! Every run has its own CA, so what a killed run has left cannot join a later one. Its workers exit when they miss their
//! coordinator, unless the next run stops them first; that finds them by the data directory's mark in their names.

mod address;
pub(crate) mod file;

use crate::run::credentials::OfRun;
use crate::run::local::release_tasks;
use crate::run::scaling::{POLL, Scaling};
use crate::show::output::Exit;
use address::Address;
use anyhow::{Context, anyhow, ensure};
use imgcalc_client::data_dir::DataDir;
use imgcalc_client::offline::open_with;
use imgcalc_client::target::Target;
use imgcalc_cluster::scale::{Coordinators, Pool, PoolsFile};
use imgcalc_coordinator::leader::LeaseTerms;
use imgcalc_coordinator::server;
use imgcalc_planning::build::BuildId;
use imgcalc_program::{note, now_ms, printable_path};
use imgcalc_proto::security::Role;
use imgcalc_shared::digest::Digest;
use std::path::Path;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;
use tokio::task::block_in_place;

/// How long workers outlive a command that was killed. By then, a coordinator that is alive has taken their tasks away.
const ORPHAN: Duration = Duration::from_secs(120);

/// Reads a file with at least one pool.
pub(crate) fn read(path: &Path) -> anyhow::Result<PoolsFile> {
    let file = file::read(path)?;
    ensure!(!file.pool.is_empty(), "{} has no [[pool]]", printable_path(path));
    Ok(file)
}

/// Pools that have been checked, and have no workers yet.
pub(crate) struct Fleet {
    pools: Vec<Pool>,
    hours: Option<f64>,
    workers_max: usize,
    address: Address,
    coordinators: Coordinators,
    target: Target,
    what: String,
}

impl Fleet {
    /// Ends the workers of an earlier run, and refuses what cannot work. Workers may reach the base with this URL, and `places`.
    /// `what` describes this process to others that want the data directory.
    pub(crate) fn prepare(
        file: &PoolsFile,
        base: &str,
        places: &[String],
        what: &str,
        target: &Target,
    ) -> anyhow::Result<Fleet> {
        let data_dir = &target.data_dir;
        let address = Address::of(file)?;
        // Without the lock, the workers could be those of a run that is alive.
        let _lock = data_dir.lock(what)?;
        let coordinators = Coordinators {
            addresses: address.for_workers(address.listen.port()),
            group: mark(data_dir)?,
        };
        let mut pools = Vec::new();
        for mut spec in file.pool.iter().cloned() {
            spec.grant(base, places, &OfRun::folder(data_dir, Role::Worker))?;
            let mut pool = Pool::new(spec, data_dir.logs())?;
            let name = pool.view().name;
            let unusable = || format!("pool {name} cannot be used");
            if pool.has_workers(&coordinators).with_context(unusable)? {
                note!("{name}: ending the workers of an earlier run");
                Pool::dismiss(std::slice::from_mut(&mut pool), &coordinators);
            }
            pool.preview(&coordinators).with_context(unusable)?;
            pools.push(pool);
        }
        Ok(Fleet {
            pools,
            hours: file.hours,
            workers_max: file.workers_max(),
            address,
            coordinators,
            target: target.here(),
            what: what.into(),
        })
    }

    /// Supplies workers while `work` runs, which finds the coordinator through the data directory. However that ends, so do they.
    /// They serve `build`, and what `work` submits.
    pub(crate) async fn serve<T>(
        mut self,
        build: Option<&BuildId>,
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        let data_dir = &self.target.data_dir;
        let address = &self.address;
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        let lock = data_dir.lock(&self.what)?;
        let (_credentials, own) =
            OfRun::create(data_dir, &[address.host.clone(), address.loopback.to_string()])?;
        let listener = server::listen(address.listen, own.as_ref()).await?;
        let terms = LeaseTerms {
            orphan: ORPHAN,
            ..LeaseTerms::default()
        };
        let peer = open_with(data_dir, terms, own).await?;
        release_tasks(&peer).await?;
        peer.set_builds_aside(build.cloned()).await?;
        let port = server::serve(peer.clone(), listener).await?.port();
        lock.announce_with(
            (address.loopback, port).into(),
            &self.what,
            OfRun::folder(data_dir, Role::Client),
        )?;
        self.coordinators.addresses = address.for_workers(port);
        note!(
            "the coordinator is at {}; workers: up to {}. After Ctrl-C, the same command continues",
            self.coordinators.addresses,
            self.workers_max
        );

        let scaling = Scaling::new(self.target.group().await?, self.hours);
        let (give_up, given_up) = oneshot::channel();
        let scaler = tokio::spawn(self.scale(scaling, give_up));
        let end = tokio::select! {
            // `work` may wait for Ctrl-C too, and would say that the workers go on.
            biased;
            _ = interrupt.recv() => Err(Exit::INTERRUPTED.into()),
            _ = terminate.recv() => Err(Exit::INTERRUPTED.into()),
            why = peer.stopped() => Err(anyhow!("{why}")),
            end = work => end,
            why = given_up => Err(anyhow!(why.unwrap_or_else(|_| "the scaler has failed".into()))),
        };
        note!("ending the workers");
        // They hand their tasks back, so the coordinator must outlast them.
        let scaled = scaler.await;
        peer.close().await;
        scaled?;
        end
    }

    /// Scales until the receiver of `give_up` is dropped, or is told why no workers will come. Then ends the workers.
    async fn scale(mut self, mut scaling: Scaling, mut give_up: oneshot::Sender<String>) {
        while !give_up.is_closed() {
            scaling
                .check(&mut self.pools, |_| self.coordinators.clone())
                .await;
            if let Some(why) = self.dead_end() {
                let _ = give_up.send(why);
                break;
            }
            let _ = tokio::time::timeout(POLL, give_up.closed()).await;
        }
        block_in_place(|| Pool::dismiss(&mut self.pools, &self.coordinators));
        // This completes the bill. If it fails, the next run does.
        let _ = tokio::time::timeout(POLL, scaling.report(&mut self.pools)).await;
    }

    fn dead_end(&self) -> Option<String> {
        let first = self.pools.first()?;
        let view = first.view();
        let mut why = format!("pool {} supplies no workers: {}", view.name, first.dead_end()?);
        if view.failed > 0 {
            why += &format!(
                "\n  Workers must reach the base and {}, which `coordinator` in the file of pools changes. On Slurm, they must also \
                 see the data directory",
                self.coordinators.addresses
            );
        }
        // No build can start without the class of the first pool.
        (view.hardware.is_none() || self.pools.iter().all(|pool| pool.dead_end().is_some())).then_some(why)
    }
}

/// Waits until the scaler has reported its pools. Returns `named`, or else the hardware class of the first pool.
pub(crate) async fn class(
    file: &PoolsFile,
    named: Option<String>,
    target: &Target,
) -> anyhow::Result<String> {
    let mut source = target.source().await?;
    let mut said = None;
    loop {
        let overview = source.overview().await?;
        if let Some(first) = overview
            .pools
            .into_iter()
            .find(|pool| pool.name == file.pool[0].name)
        {
            // The scaler reports the class up to two checks later, when an idle worker may have left again.
            let mut workers = overview.workers.iter().filter(|worker| first.owns(&worker.name));
            let of_worker = workers.find_map(|worker| worker.hardware.clone());
            if let Some(class) = named.clone().or(first.hardware).or(of_worker) {
                return Ok(class);
            }
            if let Some(why) = first.obstacle.filter(|why| said.as_ref() != Some(why)) {
                note!("{}: {why}", first.name);
                said = Some(why);
            }
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
}

/// Hexadecimal digits that are the same on every machine that mounts the directory, and differ for a copy beside it.
fn mark(data_dir: &DataDir) -> anyhow::Result<String> {
    let path = data_dir.0.canonicalize()?.join("mark-of-pools");
    let failed = || format!("cannot use {}", printable_path(&path));
    if !path.exists() {
        std::fs::write(&path, now_ms().to_string()).with_context(failed)?;
    }
    let mut bytes = std::fs::read(&path).with_context(failed)?;
    bytes.extend(path.as_os_str().as_encoded_bytes());
    Ok(Digest::of(&bytes).to_string())
}
