//! Requests to the leader, and its answers.

use super::Maintenance;
use crate::ledger::{Record, State, Wanted};
use crate::view::{BuildView, Demand, JobView, Metrics, Overview, PoolView, Removal};
use imgcalc_data::space::Needs;
use imgcalc_planning::build::{Amendment, Build, BuildId};
use imgcalc_planning::job::Job;
use imgcalc_planning::placement::SharedGpu;
use imgcalc_shared::attempt::{Progress, Reads, Verdict, Warnings};
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::task::{Failure, Outcome, Task, TaskId, Versions};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LeaderError {
    /// The coordinator has stopped, for this reason.
    #[error("{0}")]
    Stopped(String),
    /// This peer is not the leader, or is no longer the leader. The request may or may not have taken
    /// effect; it is safe to repeat it.
    #[error("this coordinator is not the leader of the group; {}", match .leader {
        Some(address) => format!("the leader is {address}"),
        None => "an election is under way, or no majority can be reached".into(),
    })]
    NotLeader {
        /// Address of the leader, if known.
        leader: Option<String>,
    },
    /// The request is invalid.
    #[error("{0}")]
    Refused(String),
    /// Another running worker has the same name as the one that is trying to register.
    #[error(
        "there is already a running worker {name:?}, on machine {machine}; give each worker its own --name, or start it \
         without --name"
    )]
    NameTaken { name: String, machine: String },
}

/// One process of a worker. A worker keeps its name when it is restarted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkerId {
    /// Unique among running workers.
    pub name: String,
    /// Random number that the process has chosen.
    pub process: u32,
}

/// What a worker reports about itself when it registers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkerFacts {
    pub id: WorkerId,
    pub machine: Arc<str>,
    /// Hardware class.
    pub hardware: Arc<str>,
    /// The only base that it works on; `None` means any.
    pub base: Option<Arc<str>>,
    /// Whether it should shut down when no task for it is expected soon.
    pub temporary: bool,
    /// The version that it runs of each kind of task.
    pub versions: Versions,
    /// `None` if no other worker can use its GPU.
    pub gpu: Option<SharedGpu>,
    /// The most trainings that it runs side by side.
    pub seats: usize,
}

/// Answer to a worker that asks for work.
#[derive(Clone, Debug, PartialEq)]
pub enum WorkReply {
    Lease(Box<Lease>),
    /// There is no work at present.
    Nothing,
    /// There is none either, because another worker uses its GPU.
    Lending,
    /// The worker must register first.
    UnknownWorker,
    /// The worker must shut down.
    Drain,
}

/// The leader's answer to a progress report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Directive {
    /// Why the worker must stop the attempt; `None` if it should continue.
    pub stop: Option<String>,
    /// Whether the worker must hand the task back and shut down.
    pub drain: bool,
    /// Whether the worker must register again; the attempt continues regardless.
    pub unknown_worker: bool,
}

/// A task that is leased to a worker, with everything that the worker needs to start.
#[derive(Clone, Debug, PartialEq)]
pub struct Lease {
    pub id: TaskId,
    pub task: Task,
    /// Fencing token.
    pub token: u64,
    /// URL of the build's base.
    pub base: String,
    pub build: BuildId,
    /// Weights or state of the task that this one starts from; `None` if there is none.
    pub weights: Option<ObjectRef>,
    /// The names of the other workers' GPUs that it may use.
    pub lent_gpus: Vec<String>,
    /// Further trainings that the worker runs at the same time.
    pub beside: Vec<Lease>,
}

/// A worker's report on a running attempt.
#[derive(Clone, Debug, PartialEq)]
pub struct ProgressUpdate {
    pub worker: WorkerId,
    pub task: TaskId,
    /// Fencing token of the attempt.
    pub token: u64,
    /// `None` until a training has begun.
    pub progress: Option<Progress>,
    /// What the attempt has read so far.
    pub reads: Reads,
    /// Log lines since the last report.
    pub log: String,
    pub warnings: Warnings,
}

pub(crate) type Reply<T> = oneshot::Sender<Result<T, LeaderError>>;

/// Past log lines of a build, and a channel for new ones.
pub(crate) type Lines = (Vec<String>, mpsc::UnboundedReceiver<String>);

#[derive(Debug)]
pub(crate) enum Request {
    Submit {
        build: Box<Build>,
        priority: i32,
        /// A random number: see `Command::Submit`.
        tokens_after: u64,
        reply: Reply<(BuildId, bool)>,
    },
    SubmitJob {
        job: Box<Job>,
        priority: Option<i32>,
        tokens_after: u64,
        reply: Reply<(BuildId, bool)>,
    },
    Direct {
        build: BuildId,
        wanted: Option<Wanted>,
        priority: Option<i32>,
        reply: Reply<()>,
    },
    Amend {
        build: BuildId,
        amendment: Amendment,
        /// Whether the build already covered the amendment.
        reply: Reply<bool>,
    },
    Retry {
        build: BuildId,
        /// Prefix of a task id; `None` means all quarantined tasks, except format measurements once trainings have begun.
        task: Option<String>,
        reply: Reply<usize>,
    },
    Adopt {
        records: Vec<Record>,
        reply: Reply<usize>,
    },
    Remove {
        builds: Vec<BuildId>,
        /// Whether to change nothing.
        dry_run: bool,
        reply: Reply<Removal>,
    },
    Maintain {
        job: Maintenance,
        /// Decides where new tokens start.
        random: u64,
        reply: Reply<()>,
    },
    Backup {
        reply: Reply<State>,
    },
    Needs {
        reply: Reply<Needs>,
    },
    Overview {
        reply: Reply<Overview>,
    },
    Metrics {
        reply: Reply<Metrics>,
    },
    /// A scaler reports its pools and asks how much work is waiting.
    Scale {
        /// A random number that distinguishes scalers.
        scaler: u64,
        pools: Vec<PoolView>,
        /// Names of workers that are known to have exited.
        gone: Vec<String>,
        reply: Reply<Demand>,
    },
    View {
        build: BuildId,
        reply: Reply<BuildView>,
    },
    JobView {
        build: BuildId,
        with_results: bool,
        reply: Reply<JobView>,
    },
    Logs {
        build: BuildId,
        reply: Reply<Lines>,
    },
    Base {
        task: TaskId,
        token: u64,
        reply: Reply<Option<String>>,
    },
    Register {
        worker: WorkerFacts,
        reply: Reply<()>,
    },
    Lease {
        worker: WorkerId,
        wait: Duration,
        /// Increases with every request from the worker.
        sequence: u64,
        reply: Reply<WorkReply>,
    },
    Progress {
        update: Box<ProgressUpdate>,
        reply: Reply<Directive>,
    },
    /// How much an attempt has read. This request has no answer because it influences no decision.
    Reads {
        token: u64,
        reads: Reads,
    },
    Complete {
        task: TaskId,
        token: u64,
        outcome: Box<Outcome>,
        reply: Reply<Verdict>,
    },
    Fail {
        task: TaskId,
        token: u64,
        failure: Failure,
        reply: Reply<()>,
    },
    Drain {
        worker: String,
        /// Withdraws an earlier request to drain.
        cancel: bool,
        reply: Reply<bool>,
    },
    SetAside {
        except: Option<BuildId>,
        reply: Reply<()>,
    },
    /// A worker signs off.
    Leave {
        worker: WorkerId,
        reply: Reply<()>,
    },
    /// Workers are known to be gone: the one with this name, or all of them.
    Gone {
        worker: Option<String>,
        failure: Failure,
        reply: Reply<()>,
    },
}

impl Request {
    /// Answers the request with an error.
    pub(crate) fn refuse(self, error: LeaderError) {
        fn say<T>(reply: Reply<T>, error: LeaderError) {
            // The caller may be gone.
            let _ = reply.send(Err(error));
        }
        match self {
            Request::Submit { reply, .. } | Request::SubmitJob { reply, .. } => say(reply, error),
            Request::Direct { reply, .. } | Request::Fail { reply, .. } => say(reply, error),
            Request::Gone { reply, .. } | Request::Leave { reply, .. } => say(reply, error),
            Request::Register { reply, .. } | Request::Maintain { reply, .. } => say(reply, error),
            Request::SetAside { reply, .. } => say(reply, error),
            Request::Backup { reply } => say(reply, error),
            Request::Retry { reply, .. } | Request::Adopt { reply, .. } => say(reply, error),
            Request::Remove { reply, .. } => say(reply, error),
            Request::Needs { reply } => say(reply, error),
            Request::Overview { reply } => say(reply, error),
            Request::Metrics { reply } => say(reply, error),
            Request::Scale { reply, .. } => say(reply, error),
            Request::View { reply, .. } => say(reply, error),
            Request::JobView { reply, .. } => say(reply, error),
            Request::Logs { reply, .. } => say(reply, error),
            Request::Base { reply, .. } => say(reply, error),
            Request::Lease { reply, .. } => say(reply, error),
            Request::Progress { reply, .. } => say(reply, error),
            Request::Reads { .. } => {}
            Request::Complete { reply, .. } => say(reply, error),
            Request::Drain { reply, .. } | Request::Amend { reply, .. } => say(reply, error),
        }
    }
}
