//! The agent: leases tasks from the coordinators, has the runner execute them, and hands over the outcomes.
//!
//! Lost messages do not interrupt work: if no coordinator is responding, the runner keeps working, and its result is
//! kept until one responds. The agent computes nothing, so its memory stays small and it survives whatever
//! happens to the runner.
//!
//! A worker is expendable. When a coordinator or a signal tells it to shut down, the training writes a checkpoint,
//! and the agent hands back the attempt and signs off. The process exits within its grace period, whether or
//! not a coordinator has answered.

mod assignment;
mod attempt;
mod child;
mod cpus;
mod hand_over;
mod home;
mod idle;
mod leftovers;
mod link;
pub(crate) mod machine;
mod notice;
mod reporter;
mod seats;
mod sequence;
mod shutdown;

use crate::hardware::Device;
use crate::runner::protocol::{Job, SEATS};
use crate::stages::jobs::JobTask;
use crate::stages::{self, Cadence};
use child::{Recipe, Runner};
use futures::future::join_all;
use home::Home;
use idle::IdleClock;
use imgcalc_proto::PROTOCOL;
use imgcalc_proto::client::CallError;
use imgcalc_proto::security::{Credentials, CredentialsError, LineError, Role};
use imgcalc_proto::v1::workers_client::WorkersClient;
use imgcalc_proto::v1::{Assignment, LeaseRequest, RegisterRequest, SharedGpu};
use imgcalc_shared::attempt::Reads;
use imgcalc_shared::profile::class_has_gpu;
use imgcalc_shared::task::{Failure, FailureClass, Task, TaskId, Versions};
use leftovers::Leftovers;
use link::{CALL_LIMIT, Link, Patience};
pub use notice::Cloud;
use notice::Notice;
use reporter::Reporter;
use seats::{Seat, Usher};
use sequence::Sequence;
use shutdown::Shutdown;
pub use shutdown::end_of_stdin;
use std::hash::{BuildHasher, RandomState};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

/// How long a coordinator may hold a request for work.
const LEASE_WAIT: Duration = Duration::from_secs(20);
/// How long a runner may stay idle.
const IDLE_LIMIT: Duration = Duration::from_secs(60);

#[derive(Clone, Debug)]
pub struct Options {
    /// Addresses in the form host:port.
    pub coordinators: Vec<String>,
    /// Folder containing the credentials. Without one, only coordinators on this machine can be used.
    pub credentials: Option<PathBuf>,
    /// Name of the worker. Defaults to the host name and process id.
    pub name: Option<String>,
    /// Name of the machine; a profile has exclusive use of its machine. Defaults to its host name.
    pub machine: Option<String>,
    /// URL of the only base that the worker uses. Defaults to any base.
    pub base: Option<String>,
    /// The places that tasks may reach besides that base.
    pub allow: Vec<String>,
    /// Number of threads that a training or a profile may use.
    pub threads: u16,
    pub device: Device,
    /// The value of `CUDA_VISIBLE_DEVICES` for each worker. If it is empty, they keep that of this process.
    pub gpus: Vec<String>,
    /// See [`crate::gpus::group`].
    pub gpu_group: String,
    /// Number of devices that a training may use in parallel.
    pub devices: u16,
    /// Number of workers in this process, each with its own threads and devices. If there are several, their names end in
    /// `.0`, `.1` and so on.
    pub workers: u16,
    /// The program with the `runner` and `hardware` subcommands.
    pub program: PathBuf,
    /// Folder for caching data from remote bases.
    pub cache: Option<PathBuf>,
    pub cache_bytes_max: u64,
    pub cadence: Cadence,
    /// Time limit for each measurement of a profile.
    pub measure_limit: Duration,
    /// Time limit for shutting down after a signal or a drain.
    pub grace: Duration,
    /// How long to wait for the first response from a coordinator.
    pub connect: Duration,
    /// How long to continue without a coordinator. Overrides the coordinator's setting.
    pub orphan_override: Option<Duration>,
    /// How long to wait for a task before shutting down. Coordinators may end the wait earlier. `None` means forever.
    pub idle: Option<Duration>,
    /// The cloud that may reclaim this machine after giving notice.
    pub notice: Option<Cloud>,
}

/// Why an agent exited without being told to.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    /// An address is not valid, or not allowed with these credentials.
    #[error(transparent)]
    Address(#[from] LineError),
    /// No coordinator responded within the time that a worker may continue without one.
    #[error(transparent)]
    Orphaned(CallError),
    /// A coordinator refused the request.
    #[error("the coordinator refused the worker: {0}")]
    Refused(CallError),
    /// The only base that the worker uses is not available.
    #[error("{}", .0.message)]
    Base(Failure),
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
    /// The operating system refused a basic operation.
    #[error("cannot {what}: {error}")]
    System {
        /// The operation, worded to follow "cannot".
        what: &'static str,
        error: std::io::Error,
    },
}

impl From<CallError> for AgentError {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Refused(_) => AgentError::Refused(error),
            _ => AgentError::Orphaned(error),
        }
    }
}

/// Runs the workers until they are told to shut down or have been idle for too long. If one fails, the others continue,
/// and its error is returned at the end. Must be called within a tokio runtime.
pub async fn run(options: Options) -> Result<(), AgentError> {
    home::limit_reach(&options).map_err(AgentError::Base)?;
    cpus::warn_if_too_few(options.threads, options.devices, options.workers);
    let clock = IdleClock::new();
    let notice = Notice::watch(options.notice);
    if options.workers == 1 {
        return run_one(options, None, clock, notice).await;
    }
    let mut workers = JoinSet::new();
    for number in 0..options.workers {
        let worker = run_one(options.clone(), Some(number), clock.clone(), notice.clone());
        workers.spawn(async move {
            let failed = |error: &AgentError| tracing::error!("worker {number} has stopped: {error}");
            worker.await.inspect_err(failed)
        });
    }
    workers.join_all().await.into_iter().collect()
}

/// Runs one worker. It has a `number` if it shares the process with others.
async fn run_one(
    options: Options,
    number: Option<u16>,
    clock: IdleClock,
    notice: Notice,
) -> Result<(), AgentError> {
    let shutdown = Shutdown::new(options.grace);
    shutdown.watch_signals().map_err(system("watch for signals"))?;
    tokio::spawn(notice.pass_on(shutdown.clone()));
    let mut grace = shutdown.clone();
    tokio::select! {
        ended = start_and_work(options, number, clock, shutdown) => ended,
        // Dropping the agent kills its runner. Anything the runner wrote to the base is kept.
        () = grace.over() => {
            tracing::warn!("the grace period is over; results that no coordinator accepted are dropped");
            Ok(())
        }
    }
}

/// Converts an operating system error into an agent error. `what` is worded to follow "cannot".
fn system(what: &'static str) -> impl FnOnce(std::io::Error) -> AgentError {
    move |error| AgentError::System { what, error }
}

async fn start_and_work(
    options: Options,
    number: Option<u16>,
    clock: IdleClock,
    shutdown: Shutdown,
) -> Result<(), AgentError> {
    let credentials = Credentials::load(options.credentials.as_deref())?;
    if let Some(credentials) = &credentials {
        credentials.expect(Role::Worker)?;
    }
    let home = match options.base {
        Some(url) => {
            let checked = tokio::task::spawn_blocking(move || Home::check(&url)).await;
            let checked = checked
                .map_err(std::io::Error::from)
                .map_err(system("check the base"))?;
            Some(checked.map_err(AgentError::Base)?)
        }
        None => None,
    };
    let gpus = options.gpus.get(usize::from(number.unwrap_or(0))).cloned();
    let hardware = machine::hardware(
        &options.program,
        options.device,
        options.threads,
        options.devices,
        gpus.as_deref(),
    )
    .await
    .map_err(system("determine the hardware class"))?;
    let machine = options.machine.unwrap_or_else(machine::name);
    let patience = Patience {
        connect: options.connect,
        orphan: options.orphan_override,
        // Another worker that still has this name has probably been told to shut down, and has this long to do so.
        name: options.name.as_ref().map(|_| options.grace),
    };
    let name = options
        .name
        .unwrap_or_else(|| format!("{machine}-{}", std::process::id()));
    let name = match number {
        Some(number) => format!("{name}.{number}"),
        None => name,
    };
    // NCCL cannot join slices of GPUs.
    let can_lend =
        |gpu: &String| class_has_gpu(&hardware) && options.devices == 1 && !gpu.starts_with("MIG-");
    let gpu = gpus.clone().filter(can_lend).map(|name| SharedGpu {
        group: options.gpu_group,
        name,
    });
    let identity = RegisterRequest {
        gpu,
        seats: if class_has_gpu(&hardware) && options.devices == 1 {
            SEATS.into()
        } else {
            1
        },
        protocol: PROTOCOL,
        name,
        machine,
        hardware,
        threads: options.threads.into(),
        base: home.as_ref().map(|home| home.url().to_string()),
        // Process ids are not enough: processes in different containers may have the same id.
        process: RandomState::new().hash_one(std::process::id()) as u32,
        temporary: options.idle.is_some(),
        versions: Versions::current().0.clone().into_iter().collect(),
    };
    let recipe = Recipe {
        program: options.program,
        device: options.device,
        threads: options.threads,
        devices: options.devices,
        gpus,
        hardware: identity.hardware.clone(),
        cache: options.cache,
        cache_bytes_max: options.cache_bytes_max,
        cadence: options.cadence,
        measure_limit: options.measure_limit,
    };
    let link = Link::new(&options.coordinators, credentials, identity, patience)?;
    let agent = Agent {
        link: Arc::new(link),
        home,
        recipe,
        shutdown,
        lease_numbers: Sequence::default(),
        leftovers: Leftovers::default(),
        warm: None,
        idle: options.idle,
        clock,
    };
    agent.work().await
}

struct Agent {
    link: Arc<Link>,
    home: Option<Home>,
    recipe: Recipe,
    shutdown: Shutdown,
    lease_numbers: Sequence,
    leftovers: Leftovers,
    warm: Option<Warm>,
    /// See [`Options::idle`].
    idle: Option<Duration>,
    clock: IdleClock,
}

/// An idle runner that is kept for the next task of the same build.
struct Warm {
    runner: Runner,
    purpose: Purpose,
    idle_since: Instant,
}

/// What a runner was started for.
#[derive(PartialEq)]
struct Purpose {
    build: String,
    base: String,
    /// The GPUs of other workers that it uses too.
    lent_gpus: Vec<String>,
}

impl Agent {
    async fn work(mut self) -> Result<(), AgentError> {
        while self.shutdown.request().is_none() {
            match self.lease().await? {
                assignments if !assignments.is_empty() => {
                    let _busy = self.clock.busy();
                    self.serve(assignments).await?;
                }
                // No request for work is pending, so no task can be on its way here.
                _ if self.idle.is_some_and(|limit| self.clock.elapsed() >= limit) => {
                    self.shutdown.ask("this worker has had no task for a while");
                }
                _ => {}
            }
        }
        cool(&mut self.warm).await;
        self.link.leave().await;
        self.leftovers.finish().await;
        Ok(())
    }

    /// Waits for work. Shuts down a runner that has been idle for too long.
    async fn lease(&mut self) -> Result<Vec<Assignment>, CallError> {
        let link = self.link.clone();
        // Each try gets a new number, which tells the coordinator that its answers to earlier ones were lost.
        let lease_numbers = &self.lease_numbers;
        let left = self.idle.map(|limit| limit.saturating_sub(self.clock.elapsed()));
        let wait = left.map_or(LEASE_WAIT, |left| left.clamp(Duration::from_secs(1), LEASE_WAIT));
        let ask = link.call(LEASE_WAIT + CALL_LIMIT, WorkersClient::lease, |worker| {
            LeaseRequest {
                worker,
                wait_ms: wait.as_millis() as u64,
                sequence: lease_numbers.next(),
            }
        });
        tokio::pin!(ask);
        let mut shutdown = self.shutdown.clone();
        // Shutting down an idle runner must not restart the request: an answer in transit would be lost, and its
        // lease would go unused.
        let reply = loop {
            let idle_end = self.warm.as_ref().map(|warm| warm.idle_since + IDLE_LIMIT);
            tokio::select! {
                reply = &mut ask => break reply?,
                _ = shutdown.requested() => return Ok(Vec::new()),
                () = sleep_until(idle_end.unwrap_or_else(Instant::now)), if idle_end.is_some() => {
                    cool(&mut self.warm).await;
                }
            }
        };
        if reply.unknown_worker {
            self.link.forget_worker();
        }
        if reply.is_lending {
            let _busy = self.clock.busy();
            cool(&mut self.warm).await;
        }
        if reply.drain {
            self.shutdown.ask("the coordinator is draining the worker");
        }
        Ok(reply.assignment.into_iter().chain(reply.beside).collect())
    }

    /// Runs the tasks of one lease, side by side if there are several. They all have the purpose of the first.
    async fn serve(&mut self, assignments: Vec<Assignment>) -> Result<(), CallError> {
        let purpose = Purpose {
            build: assignments[0].build.clone(),
            base: assignments[0].base.clone(),
            lent_gpus: assignments[0].lent_gpus.clone(),
        };
        let mut jobs = Vec::new();
        for assignment in assignments {
            jobs.extend(self.accept(assignment).await?);
        }
        let Some(first) = jobs.first() else { return Ok(()) };
        let runner = match self.runner_for(&first.task, &purpose).await {
            Ok(runner) => runner,
            Err(error) => {
                let failure = Failure::machine(format!("cannot start a runner: {error}"));
                for Job { task, token, .. } in jobs {
                    hand_over::run(&self.link, &task, token, Err(failure.clone()), Reads::default()).await?;
                }
                return Ok(());
            }
        };
        let (usher, seats) = Usher::new(jobs.len());
        let attempts = jobs
            .into_iter()
            .zip(seats)
            .map(|(job, seat)| self.attempt(job, seat));
        let (runner, ended) = tokio::join!(usher.run(runner), join_all(attempts));
        for (task, token) in ended.iter().flatten().flatten() {
            self.leftovers.delete(purpose.base.clone(), *task, *token);
        }
        self.warm = runner.map(|runner| Warm {
            runner,
            purpose,
            idle_since: Instant::now(),
        });
        ended.into_iter().try_for_each(|result| result.map(drop))
    }

    /// `None` if the task was handed back.
    async fn accept(&self, assignment: Assignment) -> Result<Option<Job>, CallError> {
        let Assignment { token, ref build, .. } = assignment;
        let (task, weights) = match assignment::read(&assignment) {
            Ok(read) => read,
            Err(failure) => {
                hand_over::fail(&self.link, &assignment.task, token, failure, Reads::default()).await?;
                return Ok(None);
            }
        };
        tracing::info!(task = task.id().0.short(), token, build, "starting: {task}");
        if let Some(failure) = self.refusal(&task, &assignment.base) {
            hand_over::run(&self.link, &task, token, Err(failure), Reads::default()).await?;
            return Ok(None);
        }
        Ok(Some(Job { task, token, weights }))
    }

    /// Why this worker hands back a task without starting it.
    fn refusal(&self, task: &Task, base: &str) -> Option<Failure> {
        let ends = self.shutdown.request();
        let ends = ends.map(|request| Failure::new(FailureClass::Preempted, request.reason));
        // A prediction or a conversion needs no base, and the runner keeps it within the allowed places.
        let home = self.home.as_ref().filter(|_| JobTask::of(task).is_none());
        ends.or_else(|| home?.refuses(base))
    }

    /// Runs a job and hands over its result. Returns its task and token if its checkpoints are no longer needed.
    async fn attempt(&self, job: Job, seat: Seat) -> Result<Option<(TaskId, u64)>, CallError> {
        let (task, token) = (job.task.clone(), job.token);
        let id = task.id();
        let mut reporter = Reporter::start(self.link.clone(), id, token);
        let result = attempt::run(seat, job, &mut reporter, &mut self.shutdown.clone()).await?;
        let reads = reporter.finish().await;
        tracing::info!(
            task = id.0.short(),
            token,
            ?reads,
            "what the attempt read from the base"
        );
        let committed = hand_over::run(&self.link, &task, token, result, reads).await?;
        Ok((committed && task.has_checkpoints()).then_some((id, token)))
    }

    /// The warm runner if it can be reused, otherwise a new one. A trainer does every task, so a build changes programs only once.
    async fn runner_for(&mut self, task: &Task, purpose: &Purpose) -> std::io::Result<Runner> {
        let needs_trainer = stages::needs_trainer(task);
        if let Some(mut warm) = self.warm.take() {
            let is_able = warm.runner.is_trainer || !needs_trainer;
            if is_able && warm.purpose == *purpose && warm.runner.is_alive() {
                return Ok(warm.runner);
            }
            warm.runner.end().await;
        }
        Runner::spawn(
            &self.recipe.with_lent(&purpose.lent_gpus),
            &purpose.base,
            needs_trainer,
        )
    }
}

async fn cool(warm: &mut Option<Warm>) {
    if let Some(warm) = warm.take() {
        warm.runner.end().await;
    }
}
