//! One coordinator: a peer that holds a copy of the ledger, alone or in a group.
//!
//! [`Peer`] is the handle that the server and the command line use. Behind it runs one task, [`drive`], which owns
//! a [`node::Node`]. It takes all pending requests and messages, lets the node decide, writes the resulting
//! commands with a single sync (group commit), and only then answers. If the log cannot be written, the peer
//! stops, acknowledges nothing more, and reports the reason: nothing acknowledged is lost.

pub mod admission;
#[cfg(test)]
mod confirmed;
mod dismissal;
mod drive;
mod entry;
mod input;
pub(crate) mod node;
mod offline;
mod pulse;
#[cfg(test)]
mod removal;
#[cfg(test)]
mod rollback;
#[cfg(test)]
mod tests;
mod transport;
mod waiting;

pub use node::NodeError;

pub(crate) use node::Greeting;
pub use offline::{Contents, contents, read_state, read_whole_log};

use crate::leader::{
    Directive, LeaderError, LeaseTerms, Lines, Maintenance, ProgressUpdate, Reply, Request, WorkReply,
    WorkerFacts, WorkerId, log_lines,
};
use crate::ledger::{Record, State, Wanted};
use crate::replica::log::FolderDisk;
use crate::replica::{Change, Identity, IdentityError, Message, Timing};
use crate::view::{BuildView, Demand, JobView, Members, Metrics, Overview, PoolView, Removal};
use admission::Standing;
use imgcalc_data::space::Needs;
use imgcalc_planning::build::{Amendment, Build, BuildId};
use imgcalc_planning::job::Job;
use imgcalc_proto::security::Credentials;
use imgcalc_shared::attempt::{Reads, Verdict};
use imgcalc_shared::task::{Failure, Outcome, TaskId};
use input::Input;
use node::Node;
use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};

/// Number of requests and messages that can be queued before senders have to wait.
const QUEUE_MAX: usize = 4096;

#[derive(Clone, Debug)]
pub struct Options {
    pub data_dir: PathBuf,
    pub identity: Identity,
    pub terms: LeaseTerms,
    pub timing: Timing,
    /// Credentials for connections to other peers; `None` allows only peers on this machine.
    pub credentials: Option<Credentials>,
}

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory belongs to another peer or group.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The peer cannot recover from its log.
    #[error(transparent)]
    Node(#[from] NodeError),
}

/// A handle to the running peer; cheap to clone.
#[derive(Clone, Debug)]
pub struct Peer {
    inputs: mpsc::Sender<Input>,
    stopped: watch::Receiver<Option<String>>,
    options: Options,
}

pub fn ledger_folder(data_dir: &Path) -> PathBuf {
    data_dir.join("ledger")
}

pub fn log_folder(data_dir: &Path) -> PathBuf {
    data_dir.join("logs")
}

impl Peer {
    /// Opens a data directory and joins its group. Call it inside a tokio runtime.
    pub fn start(options: Options) -> Result<Peer, StartError> {
        let Options {
            data_dir,
            identity,
            terms,
            timing,
            ..
        } = &options;
        let ledger = ledger_folder(data_dir);
        identity.claim(data_dir, &ledger)?;
        let disk = FolderDisk::at(ledger);
        let node = Node::open(disk, identity, *terms, *timing, Some(log_folder(data_dir)))?;
        let (inputs, receiver) = mpsc::channel(QUEUE_MAX);
        let (stop, stopped) = watch::channel(None);
        let transport = transport::Transport::new(&options, node.greeting(), inputs.clone());
        let dismissal = dismissal::Dismissal::new(&options, &inputs);
        tokio::spawn(drive::drive(
            node,
            transport,
            dismissal,
            options.clone(),
            receiver,
            stop,
        ));
        Ok(Peer {
            inputs,
            stopped,
            options,
        })
    }

    pub fn options(&self) -> &Options {
        &self.options
    }

    /// Waits until the peer stops on its own. Returns the reason.
    pub async fn stopped(&self) -> String {
        let mut stopped = self.stopped.clone();
        let why = stopped.wait_for(Option::is_some).await;
        why.ok()
            .and_then(|why| why.clone())
            .unwrap_or_else(|| "the coordinator is gone".into())
    }

    /// Hands over leadership if another peer can take it, flushes pending writes, and shuts down.
    pub async fn close(&self) {
        let (reply, done) = oneshot::channel();
        if self.inputs.send(Input::Close(reply)).await.is_ok() {
            let _ = done.await;
        }
    }

    /// Waits until this peer is the leader and can serve requests.
    pub async fn leads(&self) -> Result<(), LeaderError> {
        loop {
            match self.overview().await {
                Err(LeaderError::NotLeader { .. }) => tokio::time::sleep(Duration::from_millis(10)).await,
                answer => return answer.map(|_| ()),
            }
        }
    }

    /// Delivers a message from another peer to this one.
    pub(crate) async fn message(&self, message: Message, greeting: Greeting) -> Result<(), LeaderError> {
        self.inputs
            .send(Input::Message(message, Box::new(greeting)))
            .await
            .map_err(|_| self.gone_error())
    }

    /// The members of the group, as far as this peer knows.
    pub async fn members(&self) -> Result<Members, LeaderError> {
        Ok(self.standing().await?.members)
    }

    /// The members of the group and its history, as far as this peer knows.
    pub(crate) async fn standing(&self) -> Result<Standing, LeaderError> {
        let (reply, answer) = oneshot::channel();
        let sent = self.inputs.send(Input::Standing(reply)).await;
        sent.map_err(|_| self.gone_error())?;
        answer.await.map_err(|_| self.gone_error())
    }

    /// Changes the group's membership.
    pub async fn change(&self, change: Change) -> Result<(), LeaderError> {
        self.put(|reply| Input::Change { change, reply }).await
    }

    /// Submits a build. Returns its id, and whether the ledger already had it.
    pub async fn submit(&self, build: Build, priority: i32) -> Result<(BuildId, bool), LeaderError> {
        self.ask(|reply| Request::Submit {
            build: Box::new(build),
            priority,
            tokens_after: random_tokens_after(),
            reply,
        })
        .await
    }

    /// Submits a prediction or a conversion. Returns its id, and whether it has joined an unfinished run.
    pub async fn submit_job(&self, job: Job, priority: Option<i32>) -> Result<(BuildId, bool), LeaderError> {
        self.ask(|reply| Request::SubmitJob {
            job: Box::new(job),
            priority,
            tokens_after: random_tokens_after(),
            reply,
        })
        .await
    }

    /// Removes builds that are not running, along with the results that no other build uses. A dry run changes nothing.
    pub async fn remove(&self, builds: Vec<BuildId>, dry_run: bool) -> Result<Removal, LeaderError> {
        self.ask(|reply| Request::Remove {
            builds,
            dry_run,
            reply,
        })
        .await
    }

    /// Repairs, moves, forks or restores the ledger.
    pub async fn maintain(&self, job: Maintenance) -> Result<(), LeaderError> {
        let random = RandomState::new().hash_one(());
        self.ask(|reply| Request::Maintain { job, random, reply }).await
    }

    /// A copy of the whole state.
    pub async fn backup(&self) -> Result<State, LeaderError> {
        self.ask(|reply| Request::Backup { reply }).await
    }

    /// What the builds need from their bases.
    pub async fn needs(&self) -> Result<Needs, LeaderError> {
        self.ask(|reply| Request::Needs { reply }).await
    }

    /// Changes the phase or the priority of a build; `None` leaves the value unchanged.
    pub async fn direct(
        &self,
        build: BuildId,
        wanted: Option<Wanted>,
        priority: Option<i32>,
    ) -> Result<(), LeaderError> {
        self.ask(|reply| Request::Direct {
            build,
            wanted,
            priority,
            reply,
        })
        .await
    }

    /// Amends a build. Returns whether the build already covered the amendment.
    pub async fn amend(&self, build: BuildId, amendment: Amendment) -> Result<bool, LeaderError> {
        self.ask(|reply| Request::Amend {
            build,
            amendment,
            reply,
        })
        .await
    }

    /// Gives quarantined tasks a new failure budget: those whose id starts with `task`, or else all of them (except
    /// format measurements once training has begun). Returns how many were retried.
    pub async fn retry(&self, build: BuildId, task: Option<String>) -> Result<usize, LeaderError> {
        self.ask(|reply| Request::Retry { build, task, reply }).await
    }

    /// Imports recorded profiles. Returns how many were new.
    pub async fn adopt(&self, records: Vec<Record>) -> Result<usize, LeaderError> {
        self.ask(|reply| Request::Adopt { records, reply }).await
    }

    /// A summary of all builds and workers.
    pub async fn overview(&self) -> Result<Overview, LeaderError> {
        self.ask(|reply| Request::Overview { reply }).await
    }

    /// Metrics for monitoring.
    pub(crate) async fn metrics(&self) -> Result<Metrics, LeaderError> {
        self.ask(|reply| Request::Metrics { reply }).await
    }

    /// Reports a scaler's pools and the workers that are known to have exited. Returns how much work is waiting.
    pub async fn scale(
        &self,
        scaler: u64,
        pools: Vec<PoolView>,
        gone: Vec<String>,
    ) -> Result<Demand, LeaderError> {
        self.ask(|reply| Request::Scale {
            scaler,
            pools,
            gone,
            reply,
        })
        .await
    }

    pub async fn view(&self, build: BuildId) -> Result<BuildView, LeaderError> {
        self.ask(|reply| Request::View { build, reply }).await
    }

    pub async fn job_view(&self, build: BuildId, with_results: bool) -> Result<JobView, LeaderError> {
        self.ask(|reply| Request::JobView {
            build,
            with_results,
            reply,
        })
        .await
    }

    /// A build's log lines so far, and a channel for new ones.
    pub(crate) async fn logs(&self, build: BuildId) -> Result<Lines, LeaderError> {
        self.ask(|reply| Request::Logs { build, reply }).await
    }

    /// The log lines that this coordinator has written for a build, whether or not it is the leader.
    pub(crate) fn logs_here(&self, build: &BuildId) -> Vec<String> {
        log_lines(&log_folder(&self.options.data_dir), build).unwrap_or_default()
    }

    /// The base that an attempt reads and writes.
    pub(crate) async fn base_of(&self, task: TaskId, token: u64) -> Result<Option<String>, LeaderError> {
        self.ask(|reply| Request::Base { task, token, reply }).await
    }

    pub async fn register(&self, worker: WorkerFacts) -> Result<(), LeaderError> {
        self.ask(|reply| Request::Register { worker, reply }).await
    }

    /// Requests work on behalf of a worker, waiting for at most `wait`.
    pub async fn lease(
        &self,
        worker: WorkerId,
        wait: Duration,
        sequence: u64,
    ) -> Result<WorkReply, LeaderError> {
        self.ask(|reply| Request::Lease {
            worker,
            wait,
            sequence,
            reply,
        })
        .await
    }

    /// Reports the progress of an attempt. The answer says whether to continue.
    pub async fn progress(&self, update: ProgressUpdate) -> Result<Directive, LeaderError> {
        let update = Box::new(update);
        self.ask(|reply| Request::Progress { update, reply }).await
    }

    /// Reports how much an attempt has read. Returns immediately; the report is lost if this peer is not the leader.
    pub fn reads(&self, token: u64, reads: Reads) {
        // If the queue is full, the next report will carry newer numbers anyway.
        let _ = self
            .inputs
            .try_send(Input::Request(Request::Reads { token, reads }));
    }

    /// Reports the result of an attempt.
    pub async fn complete(&self, task: TaskId, token: u64, outcome: Outcome) -> Result<Verdict, LeaderError> {
        self.ask(|reply| Request::Complete {
            task,
            token,
            outcome: Box::new(outcome),
            reply,
        })
        .await
    }

    /// Ends an attempt that failed.
    pub async fn fail(&self, task: TaskId, token: u64, failure: Failure) -> Result<(), LeaderError> {
        self.ask(|reply| Request::Fail {
            task,
            token,
            failure,
            reply,
        })
        .await
    }

    /// Asks a worker to shut down, or withdraws the request. Returns whether the worker is known.
    pub async fn drain(&self, worker: String, cancel: bool) -> Result<bool, LeaderError> {
        self.ask(|reply| Request::Drain {
            worker,
            cancel,
            reply,
        })
        .await
    }

    /// Forgets a worker that is signing off. Its tasks can be leased again immediately.
    pub async fn leave(&self, worker: WorkerId) -> Result<(), LeaderError> {
        self.ask(|reply| Request::Leave { worker, reply }).await
    }

    /// Ends the attempts of a worker that is known to be gone, or of all workers if `worker` is `None`. Their tasks
    /// can be leased again immediately.
    pub async fn gone(&self, worker: Option<String>, failure: Failure) -> Result<(), LeaderError> {
        self.ask(|reply| Request::Gone {
            worker,
            failure,
            reply,
        })
        .await
    }

    /// Gives the unfinished builds no workers until they are submitted, resumed or amended again. It is for a peer that serves one
    /// command, whose user has interrupted the others. Nothing is written to the ledger.
    pub async fn set_builds_aside(&self, except: Option<BuildId>) -> Result<(), LeaderError> {
        self.ask(|reply| Request::SetAside { except, reply }).await
    }

    async fn ask<T>(&self, request: impl FnOnce(Reply<T>) -> Request) -> Result<T, LeaderError> {
        self.put(|reply| Input::Request(request(reply))).await
    }

    async fn put<T>(&self, input: impl FnOnce(Reply<T>) -> Input) -> Result<T, LeaderError> {
        let (reply, answer) = oneshot::channel();
        let sent = self.inputs.send(input(reply)).await;
        sent.map_err(|_| self.gone_error())?;
        answer.await.map_err(|_| self.gone_error())?
    }

    fn gone_error(&self) -> LeaderError {
        let why = self.stopped.borrow().clone();
        LeaderError::Stopped(why.unwrap_or_else(|| "the coordinator is gone".into()))
    }
}

/// Some JSON readers represent integers exactly only up to 2^53.
fn random_tokens_after() -> u64 {
    RandomState::new().hash_one(()) >> 12
}
