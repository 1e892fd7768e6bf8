//! Simulated workers, which use the complete protocol but do no work, and the surroundings of their builds.

use imgcalc_planning::spec::{DatasetFacts, Surroundings};
use imgcalc_proto::client::LeaderClient;
use imgcalc_proto::v1::workers_client::WorkersClient;
use imgcalc_proto::v1::{
    Assignment, CompleteRequest, LeaseRequest, Progress, ProgressUpdate, RegisterRequest,
};
use imgcalc_proto::{PROTOCOL, to_wire};
use imgcalc_shared::attempt::Verdict;
use imgcalc_shared::dataset::{ObjectRef, Splits, Truth};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Size;
use imgcalc_shared::task::Outcome;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tokio::sync::mpsc;
use tokio::time::sleep;
use tokio_stream::wrappers::ReceiverStream;

/// Hardware class of simulated workers.
pub const HARDWARE: &str = "simulated";

/// The spec of a hyper-parameter search on one format. Its longest trials run for `epochs` epochs, one trial in `eta`
/// continues after each rung, and `trainings` is its budget. The `search.hyper` table comes last, so that callers can
/// append to it.
pub fn search(name: &str, epochs: u32, eta: u32, trainings: u32) -> String {
    format!(
        "name = \"{name}\"\nbase = \"b\"\ndataset = \"d\"\n\
         [space]\nsamplings = [\"1x1\"]\nblocks = [8]\nkeeps = {{ list = [4] }}\nquants = [20]\n\
         [buckets]\ncount = 1\nsampled = 1\nformats_per_bucket = 1\n\
         [training]\npreset = \"small-images\"\nepochs = {epochs}\n\
         [search.hyper.parameters]\nlearning_rate = {{ log = [1e-4, 1.0] }}\nmomentum = {{ linear = [0.5, 0.98] }}\n\
         [search.hyper]\nformat = \"1x1-b8-k4-q20\"\nalgorithm = {{ name = \"asha\", eta = {eta} }}\n\
         epochs = {{ min = 1, max = {epochs} }}\nbudget = {{ trainings = {trainings} }}\n"
    )
}

/// How often a worker reports.
const HEARTBEAT: Duration = Duration::from_secs(2);
/// How long a request for work may wait.
const WAIT_MS: u64 = 5_000;
/// Maximum time to open a stream of reports.
const OPEN_LIMIT: Duration = Duration::from_secs(30);

/// A worker that disappears without notice when dropped.
pub struct Simulated {
    client: LeaderClient,
    name: String,
    /// The id from its latest registration.
    worker: String,
    machine: String,
    /// Sequence number of its latest request for work; it increases across restarts.
    sequence: u64,
}

impl Simulated {
    /// A worker on its own machine, for the coordinators at these addresses. It does not contact them yet.
    pub fn new(addresses: &[String], number: usize) -> anyhow::Result<Simulated> {
        Ok(Simulated {
            client: LeaderClient::new(addresses, None)?,
            name: format!("w{number}"),
            worker: String::new(),
            machine: format!("machine-{number}"),
            sequence: micros_of_clock(),
        })
    }

    pub async fn register(&mut self) -> anyhow::Result<()> {
        let register = RegisterRequest {
            protocol: PROTOCOL,
            name: self.name.clone(),
            machine: self.machine.clone(),
            hardware: HARDWARE.into(),
            threads: 1,
            base: None,
            process: 1,
            temporary: false,
            gpu: None,
            seats: 1,
            versions: Default::default(),
        };
        let reply = self.client.call(WorkersClient::register, register).await?;
        self.worker = reply.worker;
        Ok(())
    }

    /// Asks for work once. Returns `None` if none arrives within a few seconds, or if a new leader does not know the
    /// worker, in which case the worker registers again.
    pub async fn lease(&mut self) -> anyhow::Result<Option<Assignment>> {
        self.sequence += 1;
        let request = LeaseRequest {
            worker: self.worker.clone(),
            wait_ms: WAIT_MS,
            sequence: self.sequence,
        };
        let reply = self.client.call(WorkersClient::lease, request).await?;
        if reply.unknown_worker {
            self.register().await?;
            return Ok(None);
        }
        Ok(reply.assignment)
    }

    /// Reports progress for the duration of a task.
    pub async fn report(&mut self, assignment: &Assignment, duration: Duration) -> anyhow::Result<()> {
        if duration.is_zero() {
            return Ok(());
        }
        let end = Instant::now() + duration;
        let mut report = None;
        while Instant::now() < end {
            let (updates, directives) = match &mut report {
                Some(open) => open,
                closed => {
                    let (updates, stream) = mpsc::channel(1);
                    let stream = ReceiverStream::new(stream);
                    let open = self.client.call_once(OPEN_LIMIT, WorkersClient::progress, stream);
                    match open.await {
                        Ok(directives) => closed.insert((updates, directives)),
                        // The next request finds the new leader.
                        Err(_) => {
                            sleep(HEARTBEAT.min(end.saturating_duration_since(Instant::now()))).await;
                            continue;
                        }
                    }
                }
            };
            let update = ProgressUpdate {
                worker: self.worker.clone(),
                task: assignment.task.clone(),
                token: assignment.token,
                progress: Some(Progress {
                    epoch: 1,
                    epochs: 10,
                    loss: 1.0,
                    images_per_second: 1000.0,
                    ..Progress::default()
                }),
                ..ProgressUpdate::default()
            };
            let _ = updates.send(update).await;
            match directives.message().await {
                Ok(Some(directive)) => {
                    anyhow::ensure!(directive.stop.is_none(), "an attempt was stopped: {directive:?}");
                }
                Ok(None) | Err(_) => report = None,
            }
            sleep(HEARTBEAT.min(end.saturating_duration_since(Instant::now()))).await;
        }
        Ok(())
    }

    /// Sends a result to the leader. It is an error if the leader does not commit it.
    pub async fn complete(&mut self, assignment: Assignment, outcome: &Outcome) -> anyhow::Result<()> {
        let result = CompleteRequest {
            worker: self.worker.clone(),
            task: assignment.task,
            token: assignment.token,
            outcome_json: to_wire(outcome),
            reads: None,
        };
        let reply = self.client.call(WorkersClient::complete, result).await?;
        match reply.try_into()? {
            Verdict::Committed | Verdict::AlreadyCommitted => Ok(()),
            Verdict::Refused(reason) => anyhow::bail!("a result was refused: {reason}"),
        }
    }
}

fn micros_of_clock() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    since.as_micros() as u64
}

/// Surroundings for specs whose tasks are done by simulated workers: a dataset that is never read, and a folder as the
/// base.
pub fn surroundings(base: &Path, side: u32, classes: u32, splits: Splits) -> Surroundings {
    let dataset = DatasetFacts {
        digest: Digest::of(b"simulated"),
        size: Size::square(side),
        channels: 3,
        classes,
        splits,
        has_jpeg_files: false,
        source: Default::default(),
        has_avif: false,
        truth: Truth::Classes,
        labels: Vec::new(),
    };
    Surroundings {
        faster: Default::default(),
        base: format!("file://{}", base.display()),
        dataset,
        hardware: HARDWARE.into(),
        script: None,
        weights: None,
        shelf: Vec::new(),
        sources: Default::default(),
        model: None,
    }
}

/// Writes weights to a base, for all results to refer to.
pub fn weights(base: &Path) -> anyhow::Result<ObjectRef> {
    let content = [7; 1024];
    let digest = Digest::of(&content);
    let key = format!("weights-{digest}");
    std::fs::create_dir_all(base)?;
    std::fs::write(base.join(&key), content)?;
    Ok(ObjectRef {
        key,
        bytes: content.len() as u64,
        digest,
    })
}
