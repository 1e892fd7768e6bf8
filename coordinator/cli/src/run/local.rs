//! A coordinator inside this process, on a data directory that no other process uses.

use crate::run::credentials::OfRun;
use crate::run::gpus;
use crate::show::output::Exit;
use crate::show::watch::Watch;
use anyhow::bail;
use imgcalc_client::data_dir::{DataDir, Lock};
use imgcalc_client::offline::{open_with, terms_alone};
use imgcalc_cluster::{Place, Pool, Report, Worker};
use imgcalc_coordinator::ledger::BuildPhase;
use imgcalc_coordinator::peer::Peer;
use imgcalc_coordinator::server;
use imgcalc_coordinator::view::{BuildView, Scope, TaskStatus, WorkerView};
use imgcalc_planning::build::BuildId;
use imgcalc_program::note;
use imgcalc_proto::security::Role;
use imgcalc_shared::envelope;
use imgcalc_shared::profile::class_has_gpu;
use imgcalc_shared::task::{Failure, FailureClass, Versions};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};

const POLL: Duration = Duration::from_millis(500);
/// How long workers are given to shut down on their own.
const GRACE: Duration = Duration::from_secs(10);

/// A coordinator inside this process, the only peer of its data directory. Only those who can read its credentials there get in.
pub(crate) struct LocalCoordinator {
    pub(crate) peer: Peer,
    address: SocketAddr,
    data_dir: DataDir,
    _credentials: OfRun,
    _lock: Lock,
}

impl LocalCoordinator {
    /// Locks the directory and starts the coordinator. `what` describes this process to others that try to
    /// lock the directory.
    pub(crate) async fn open(data_dir: &DataDir, what: &str) -> anyhow::Result<LocalCoordinator> {
        let lock = data_dir.lock(what)?;
        let (credentials, own) = OfRun::create(data_dir, &["127.0.0.1".into()])?;
        let peer = open_with(data_dir, terms_alone(), own).await?;
        release_tasks(&peer).await?;
        let listener = server::listen("127.0.0.1:0".parse()?, None).await?;
        let address = server::serve(peer.clone(), listener).await?;
        lock.announce_with(address, what, OfRun::folder(data_dir, Role::Client))?;
        Ok(LocalCoordinator {
            peer,
            address,
            data_dir: data_dir.clone(),
            _credentials: credentials,
            _lock: lock,
        })
    }

    /// Runs a build with local workers until it ends, then closes the coordinator.
    pub(crate) async fn run(
        self,
        id: &BuildId,
        workers: u16,
        threads: u16,
    ) -> anyhow::Result<Box<BuildView>> {
        let view = self.peer.view(id.clone()).await?;
        refuse_newer_tasks(&view)?;
        // On such a GPU, a worker would run and time a model on the CPU, and a package in libtorch.
        let uses_runtime = view.build.model().is_some()
            || view.build.tournament().is_some() && class_has_gpu(view.build.class());
        let env = uses_runtime.then(gpus::leave_out_bad).flatten();
        self.peer.set_builds_aside(Some(id.clone())).await?;
        let mut pool = self.pool(workers, threads, env.into_iter().collect())?;
        let end = watch(&self.peer, id, &mut pool).await;
        stop(pool);
        // The coordinator handles requests in order, so after this call the workers' final reports are in the ledger.
        let view = self.peer.view(id.clone()).await;
        self.peer.close().await;
        if end.as_ref().is_err_and(|error| error.is::<Exit>()) {
            let done = view.map_or(0, |view| view.results.len());
            note!("stopped; {done} results are kept. The same command continues from there.");
        }
        end
    }

    /// Keeps local workers running until `end` is ready, then closes the coordinator.
    pub(crate) async fn work(
        self,
        workers: u16,
        threads: u16,
        end: impl Future<Output = ()>,
    ) -> anyhow::Result<()> {
        let mut pool = self.pool(workers, threads, BTreeMap::new())?;
        let mut look = tokio::time::interval(POLL);
        let mut end = std::pin::pin!(end);
        let ended = loop {
            tokio::select! {
                _ = look.tick() => {}
                _ = &mut end => break Ok(()),
                why = self.peer.stopped() => break Err(anyhow::anyhow!("{why}")),
            }
            if let Err(error) = restart_ended(&self.peer, &mut pool, |text| note!("{text}")).await {
                break Err(error);
            }
        };
        stop(pool);
        self.peer.close().await;
        ended
    }

    fn pool(&self, workers: u16, threads: u16, env: BTreeMap<String, String>) -> anyhow::Result<Pool> {
        let worker = |number| Worker {
            name: format!("local-{number}"),
            coordinators: self.address.to_string(),
            threads,
            env: env.clone(),
            credentials: Some(OfRun::folder(&self.data_dir, Role::Worker)),
            ..Worker::default()
        };
        let logs = self.data_dir.logs();
        let provider = Place::Local { logs }.provider()?;
        Ok(Pool::start(provider, (1..=workers).map(worker).collect())?)
    }
}

/// Workers started by an earlier process have ended, so their tasks need not wait for the leases to expire.
pub(super) async fn release_tasks(peer: &Peer) -> anyhow::Result<()> {
    let why = "the build's process exited".to_string();
    Ok(peer
        .gone(None, Failure::new(FailureClass::Preempted, why))
        .await?)
}

/// Gives the workers time to write their checkpoints, unless Ctrl-C is pressed meanwhile.
fn stop(pool: Pool) {
    let interrupt = tokio::spawn(tokio::signal::ctrl_c());
    tokio::task::block_in_place(|| pool.stop_unless(GRACE, || interrupt.is_finished()));
    interrupt.abort();
}

/// Local workers are of this release, and a build never goes back to an earlier version.
fn refuse_newer_tasks(view: &BuildView) -> anyhow::Result<()> {
    let mut versions = view.build.versions.now.0.iter();
    match versions.find(|(kind, version)| **version > Versions::current().of(kind)) {
        Some((kind, version)) if view.phase == BuildPhase::Running => bail!(
            "build {} cannot continue: {}",
            view.id,
            envelope::newer(format_args!("its `{kind}` tasks have version {version}"))
        ),
        _ => Ok(()),
    }
}

/// Restarts workers that have exited, and releases their tasks.
async fn restart_ended(peer: &Peer, pool: &mut Pool, say: impl Fn(&str)) -> anyhow::Result<()> {
    for report in pool.check() {
        match report {
            Report::Ended { worker, how } => {
                // The worker has definitely exited, so there is no need to wait for its lease to expire.
                let why = format!("the worker exited: {how}");
                peer.gone(Some(worker.clone()), Failure::new(FailureClass::WorkerLost, why))
                    .await?;
                say(&format!("worker {worker} exited ({how}) and is being restarted"));
            }
            Report::NotStarted { worker, reason } => say(&format!("worker {worker} cannot start: {reason}")),
        }
    }
    Ok(())
}

/// Watches a build and its workers until the build ends.
async fn watch(peer: &Peer, id: &BuildId, pool: &mut Pool) -> anyhow::Result<Box<BuildView>> {
    let started_at = std::time::SystemTime::now()
        .duration_since(std::time::UNIX_EPOCH)?
        .as_millis() as u64;
    // Signals that arrive between two waits must not be lost.
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut display = Watch::new();
    let mut look = tokio::time::interval(POLL);
    loop {
        tokio::select! {
            _ = look.tick() => {}
            _ = interrupt.recv() => bail!(Exit::INTERRUPTED),
            _ = terminate.recv() => bail!(Exit::INTERRUPTED),
            why = peer.stopped() => bail!("{why}"),
        }
        restart_ended(peer, pool, |text| display.say(text)).await?;
        let view = peer.view(id.clone()).await?;
        display.show(&view);
        match &view.phase {
            BuildPhase::Ended { .. } => return Ok(Box::new(view)),
            BuildPhase::Cancelled => {
                bail!(
                    "build {id} was cancelled; to continue it, run `imgcalc resume {id}`, then the same command"
                )
            }
            BuildPhase::Paused => {
                bail!(
                    "build {id} was paused; to continue it, run `imgcalc resume {id}`, then the same command"
                )
            }
            BuildPhase::Running => {}
        }
        let mut failure = storage_failure(&view, started_at);
        if failure.is_none() && view.running.is_empty() {
            failure = machine_failure(&peer.overview().await?.workers);
        }
        if let Some(why) = failure {
            bail!(
                "{}\n  the build has stopped, but nothing was lost; run the same command to continue it",
                imgcalc_program::printable(why)
            );
        }
    }
}

/// The problem with this machine, if any, that prevents all workers from running tasks.
fn machine_failure(workers: &[WorkerView]) -> Option<String> {
    let broken = |worker: &WorkerView| {
        let mut troubles = worker.troubles.iter();
        let of_machine = troubles.find(|trouble| trouble.scope == Scope::All);
        of_machine.map(|trouble| trouble.what.clone())
    };
    let broken: Option<Vec<String>> = workers.iter().map(broken).collect();
    broken?.pop()
}

/// The storage error, if any, that made an unfinished task fail after `started_at` (milliseconds since the Unix epoch).
fn storage_failure(view: &BuildView, started_at: u64) -> Option<String> {
    let open = view
        .attempts
        .iter()
        .filter(|task| task.status != TaskStatus::Done);
    let last = open.filter_map(|task| {
        task.attempts
            .iter()
            .rev()
            .find(|attempt| attempt.failure.is_some())
    });
    last.filter(|attempt| attempt.started_at_ms >= started_at)
        .find_map(|attempt| match &attempt.failure {
            Some(failure) if failure.class == FailureClass::Storage => Some(failure.message.clone()),
            _ => None,
        })
}
