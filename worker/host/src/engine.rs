//! Runs the nets on batches of waiting images.
//!
//! Each package has a task that runs its net. It takes the images that are waiting, up to the maximum batch size, and
//! never waits for more: the next batch forms while the current one is running. A batch that the net would pad takes as
//! many waiting images as fit into that padding. A fast net runs on the threads that
//! serve connections, because handing the images to another thread would take about as long as classifying them.

use crate::admission::{Admission, ServingError, Ticket};
use crate::doubts::Doubts;
use anyhow::Context;
use imgcalc_infer::audit::Audit;
use imgcalc_infer::batches::{BATCH_MAX, Batches};
use imgcalc_infer::cascade::Cascade;
use imgcalc_infer::net::Net;
use imgcalc_infer::planes::{self, Prepared};
use imgcalc_infer::prediction::Prediction;
use imgcalc_infer::runtime::Runtime;
use imgcalc_infer::steps::{Step, Steps};
use imgcalc_shared::package::Package;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;
use tokio::task::{spawn_blocking, yield_now};

/// Maximum number of images that are waiting for a net or being prepared for it.
const WAITING_MAX: usize = 1024;
/// Memory for the values of the waiting images, in bytes. If images are very large, fewer may wait.
const WAITING_BYTES_MAX: usize = 1 << 30;
/// How long a net may keep a thread from serving other connections.
const BLOCKING_MAX: Duration = Duration::from_millis(2);
/// A net is fast if it classifies this many images within `BLOCKING_MAX`. Smaller batches would be inefficient.
const FAST_BATCH_MIN: usize = 8;
/// Number of runs before a net is served. The first is slow; the fastest gives the initial estimate of a batch's time.
const WARM_UPS: usize = 4;

/// A net that is being served.
#[derive(Debug)]
pub struct Served {
    pub package: Arc<Package>,
    queue: UnboundedSender<Job>,
    pub admission: Arc<Admission>,
    pub counts: Arc<Counts>,
    pub doubts: Doubts,
    pub students: Option<Students>,
}

/// The students that answer before a model.
#[derive(Debug)]
pub struct Students {
    pub nets: Vec<Served>,
    pub cascade: Cascade,
    pub audit: Arc<Audit>,
}

/// What a net has done so far.
#[derive(Debug, Default)]
pub struct Counts {
    pub images: AtomicU64,
    pub batches: AtomicU64,
    pub busy_ns: AtomicU64,
    /// Its final answers as a step of a [`Cascade`].
    pub answers: AtomicU64,
}

/// The state of the task that runs a net.
struct Batcher {
    net: Net,
    jobs: UnboundedReceiver<Job>,
    batch: Vec<Job>,
    /// When the previous batch ended.
    ended: Instant,
    admission: Arc<Admission>,
    counts: Arc<Counts>,
}

#[derive(Debug)]
struct Job {
    image: Prepared,
    admitted: Instant,
    due: Option<Instant>,
    reply: oneshot::Sender<Result<Prediction, ServingError>>,
}

impl Served {
    /// Opens a package and runs its net, so that the first request is no slower than later ones. Must be called within
    /// a Tokio runtime.
    pub fn open(runtime: &Runtime, path: &Path, audit_share: f64) -> anyhow::Result<Served> {
        let bytes = std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
        Served::of_file(runtime, &bytes, audit_share).with_context(|| path.display().to_string())
    }

    fn of_file(runtime: &Runtime, file: &[u8], audit_share: f64) -> anyhow::Result<Served> {
        let Steps {
            early,
            last,
            cascade,
            audit,
        } = Steps::open(runtime, file, audit_share)?;
        let capacity = capacity(&last.package);
        let start = |mut student: Net| {
            student.package.name = format!(
                "{}/{}",
                last.package.name,
                Step::Early(student.package.format.keep())
            );
            Served::start(student, capacity)
        };
        let nets = early.into_iter().map(start).collect::<anyhow::Result<_>>()?;
        Ok(Served {
            students: audit.map(|audit| Students { nets, cascade, audit }),
            ..Served::start(last, capacity)?
        })
    }

    fn start(mut net: Net, capacity: usize) -> anyhow::Result<Served> {
        let image = [planes::blank(&net.package)];
        let begin = Instant::now();
        let mut times = net.time(&image, || begin.elapsed())?;
        for _ in 1..WARM_UPS {
            let again = net.time(&image, || begin.elapsed())?;
            for ((_, least), (_, us)) in times.rows.iter_mut().zip(again.rows) {
                *least = least.min(us);
            }
        }
        let (queue, jobs) = unbounded_channel();
        let served = Served {
            package: Arc::new(net.package.clone()),
            queue,
            admission: Arc::new(Admission::new(capacity, times)),
            counts: Arc::default(),
            doubts: Doubts::default(),
            students: None,
        };
        let batcher = Batcher {
            net,
            jobs,
            batch: Vec::new(),
            ended: Instant::now(),
            admission: Arc::clone(&served.admission),
            counts: Arc::clone(&served.counts),
        };
        tokio::spawn(batcher.work());
        Ok(served)
    }

    /// A prediction for each of an admitted request's images.
    pub async fn predict(
        &self,
        images: Vec<Prepared>,
        ticket: Ticket,
    ) -> Result<Vec<Prediction>, ServingError> {
        let predicted = self.queued(images, ticket).await;
        if let Err(ServingError::Late) = predicted {
            self.admission.turn_to_refuse().await;
        }
        predicted
    }

    async fn queued(&self, images: Vec<Prepared>, ticket: Ticket) -> Result<Vec<Prediction>, ServingError> {
        let Ticket { admitted, due, .. } = ticket;
        let queued = images.into_iter().map(|image| {
            let (reply, answer) = oneshot::channel();
            // If the net has stopped, there will be no answer, which is reported as an error below.
            let _ = self.queue.send(Job {
                image,
                admitted,
                due,
                reply,
            });
            answer
        });
        // All are queued before the first answer is awaited.
        let queued: Vec<_> = queued.collect();
        let mut all = Vec::with_capacity(queued.len());
        for answer in queued {
            let stopped = |_| Err(ServingError::Failed("the net has stopped".into()));
            all.push(answer.await.unwrap_or_else(stopped)?);
        }
        Ok(all)
    }
}

/// Maximum number of images that wait for the net of a package.
fn capacity(package: &Package) -> usize {
    // An image that waits for a student may hold the model's picture too.
    let teacher = package.model.as_ref().filter(|_| package.students.is_some());
    let samples = teacher.map_or(0, |model| {
        (model.size.height * model.size.width) as usize * usize::from(model.channels)
    });
    let bytes = size_of::<i16>() * package.shape().values().max(samples);
    (WAITING_BYTES_MAX / bytes).clamp(BATCH_MAX, WAITING_MAX)
}

impl Batcher {
    /// Runs batches until the package is no longer served.
    async fn work(mut self) {
        let largest = match self.net.batches {
            Batches::Free(_) | Batches::Stepped(_) | Batches::Full(_) => {
                BATCH_MAX.max(self.net.images_at_once())
            }
            Batches::Fixed(images) => images * (BATCH_MAX / images).max(1),
        };
        let is_fast = |admission: &Admission| admission.fastest(FAST_BATCH_MIN) <= BLOCKING_MAX;
        while let Some(job) = self.jobs.recv().await {
            if is_fast(&self.admission) {
                let fitting = (1..=largest).rfind(|&images| self.admission.fastest(images) <= BLOCKING_MAX);
                self.run(job, fitting.unwrap_or(1));
                // Lets the answers be sent, and about one batch of new requests be read.
                yield_now().await;
                continue;
            }
            // A slow net keeps its thread for as long as images wait, so it never waits for the connections.
            let emptied = spawn_blocking(move || {
                self.run(job, largest);
                while !is_fast(&self.admission)
                    && let Ok(job) = self.jobs.try_recv()
                {
                    self.run(job, largest);
                }
                self
            });
            let Ok(returned) = emptied.await else { return };
            self = returned;
        }
    }

    /// Takes up to `most` images that can still be answered, but not so many that one of them would be late.
    fn fill(&mut self, first: Job, mut most: usize, now: Instant) {
        let mut next = Some(first);
        while let Some(job) = next {
            let left = job.due.map_or(Duration::MAX, |due| due - now);
            if left < self.admission.fastest(self.batch.len() + 1) {
                let _ = job.reply.send(Err(ServingError::Late));
            } else if !job.reply.is_closed() {
                while most > 1 && self.admission.pace(most) > left {
                    most -= 1;
                }
                self.batch.push(job);
            }
            let images = self.batch.len();
            // A place that would be padding costs nothing.
            next = (images < most.max(self.net.batches.padded(images)))
                .then(|| self.jobs.try_recv().ok())
                .flatten();
        }
    }

    /// Runs one batch, and replies to each of its jobs.
    fn run(&mut self, first: Job, most: usize) {
        let (begin, busy_since) = (Instant::now(), self.ended.max(first.admitted));
        self.fill(first, most, begin);
        let (inputs, replies): (Vec<_>, Vec<_>) =
            self.batch.drain(..).map(|job| (job.image, job.reply)).unzip();
        if inputs.is_empty() {
            return;
        }
        let images = inputs.len();
        let predicted = self.net.predict_each(&inputs);
        self.ended = Instant::now();
        let took = self.ended - begin;
        self.counts.images.fetch_add(images as u64, Ordering::Relaxed);
        self.counts.batches.fetch_add(1, Ordering::Relaxed);
        self.counts
            .busy_ns
            .fetch_add(took.as_nanos() as u64, Ordering::Relaxed);
        if predicted.iter().all(Result::is_ok) {
            self.admission.record(images, took, self.ended - busy_since);
        }
        if let Some(Err(why)) = predicted.iter().find(|own| own.is_err()) {
            tracing::error!(package = self.net.package.name, "the net failed: {why}");
        }
        for (reply, own) in replies.into_iter().zip(predicted) {
            let _ = reply.send(own.map_err(|why| ServingError::Failed(why.to_string())));
        }
    }
}
