//! Runs the nets on batches of waiting images.
//!
//! Each package has a task that runs its net. It takes the images that are waiting, up to the maximum batch size, and
//! never waits for more: the next batch forms while the current one is running. A fast net runs on the threads that
//! serve connections, because handing the images to another thread would take about as long as classifying them.

use crate::admission::{Admission, ServingError, Ticket};
use crate::doubts::Doubts;
use anyhow::Context;
use imgcalc_codec::{Layout, PixelDecoder};
use imgcalc_infer::audit::Audit;
use imgcalc_infer::net::{BATCH_MAX, Net};
use imgcalc_infer::prediction::Prediction;
use imgcalc_infer::runtime::Runtime;
use imgcalc_shared::model::Model;
use imgcalc_shared::package::{InputType, Package, Students};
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
/// Number of runs before a net is served. The first is slow; the fastest gives the initial estimate of the time per image.
const WARM_UPS: usize = 4;

/// A net that is being served.
#[derive(Debug)]
pub struct Served {
    pub package: Package,
    queue: UnboundedSender<Job>,
    pub admission: Arc<Admission>,
    pub counts: Arc<Counts>,
    pub doubts: Doubts,
    pub cascade: Option<Arc<Cascade>>,
}

/// The students that answer before a model, and what they share with it.
#[derive(Debug)]
pub struct Cascade {
    pub students: Vec<Served>,
    pub threshold: f32,
    /// See [`Students::deferred`].
    pub deferred: Vec<Vec<u16>>,
    pub audit: Arc<Audit>,
    pub model: Model,
    pub layout: Layout,
    pub pixels: PixelDecoder,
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
    /// The model whose student the net is.
    teacher: Option<Model>,
    jobs: UnboundedReceiver<Job>,
    batch: Vec<Job>,
    /// When the previous batch ended.
    ended: Instant,
    admission: Arc<Admission>,
    counts: Arc<Counts>,
}

#[derive(Debug)]
struct Job {
    planes: Vec<i16>,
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
        let mut net = runtime.open(file)?;
        let package = net.package.clone();
        let (Some(students), Some(model)) = (&package.students, &package.model) else {
            return Served::start(net, None, capacity(&package));
        };
        // Originals and converted images share the model's queue, so both join it as pixels.
        net.package.variant.input = InputType::Pixels;
        net.package.size = model.size;
        // An image that waits for a student may hold its whole picture too.
        let capacity = capacity(&package).min(capacity(&net.package));
        let start = |file: &Vec<u8>| {
            let mut student = runtime.open(file)?;
            student.package.name = format!("{}/keep-{}", package.name, student.package.format.keep());
            Served::start(student, Some(model.clone()), capacity)
        };
        let layout = Layout::new(package.format.family(), package.size, package.channels)?;
        let cascade = Cascade {
            students: Students::files(file)?
                .iter()
                .map(start)
                .collect::<anyhow::Result<_>>()?,
            threshold: students.threshold,
            deferred: students.deferred.clone(),
            audit: Arc::new(
                Audit::new(package.name.clone(), audit_share, students.changes_max)
                    .by_class(&package.classes, &students.protected),
            ),
            model: model.clone(),
            layout,
            pixels: PixelDecoder::new(layout, package.format)?,
        };
        Ok(Served {
            package,
            cascade: Some(Arc::new(cascade)),
            ..Served::start(net, None, capacity)?
        })
    }

    fn start(mut net: Net, teacher: Option<Model>, capacity: usize) -> anyhow::Result<Served> {
        let image = imgcalc_infer::planes::blank(&net.package);
        let mut alone = Duration::MAX;
        for _ in 0..WARM_UPS {
            let begin = Instant::now();
            predict(&mut net, teacher.as_ref(), &image)?;
            alone = alone.min(begin.elapsed());
        }
        let (queue, jobs) = unbounded_channel();
        let served = Served {
            package: net.package.clone(),
            queue,
            admission: Arc::new(Admission::new(capacity, alone)),
            counts: Arc::default(),
            doubts: Doubts::default(),
            cascade: None,
        };
        let batcher = Batcher {
            net,
            teacher,
            jobs,
            batch: Vec::new(),
            ended: Instant::now(),
            admission: Arc::clone(&served.admission),
            counts: Arc::clone(&served.counts),
        };
        tokio::spawn(batcher.work());
        Ok(served)
    }

    /// A prediction for each of an admitted request's images, which are given as planes.
    pub async fn predict(
        &self,
        images: Vec<Vec<i16>>,
        ticket: Ticket,
    ) -> Result<Vec<Prediction>, ServingError> {
        let predicted = self.queued(images, ticket).await;
        if let Err(ServingError::Late) = predicted {
            self.admission.turn_to_refuse().await;
        }
        predicted
    }

    async fn queued(&self, images: Vec<Vec<i16>>, ticket: Ticket) -> Result<Vec<Prediction>, ServingError> {
        let Ticket { admitted, due, .. } = ticket;
        let queued = images.into_iter().map(|planes| {
            let (reply, answer) = oneshot::channel();
            // If the net has stopped, there will be no answer, which is reported as an error below.
            let _ = self.queue.send(Job {
                planes,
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
    (WAITING_BYTES_MAX / size_of_val(&imgcalc_infer::planes::blank(package)[..]))
        .clamp(BATCH_MAX, WAITING_MAX)
}

fn predict(net: &mut Net, teacher: Option<&Model>, planes: &[i16]) -> anyhow::Result<Vec<Prediction>> {
    match teacher {
        Some(model) => net.predict_for(model, planes),
        None => net.predict(planes),
    }
}

impl Batcher {
    /// Runs batches until the package is no longer served.
    async fn work(mut self) {
        while let Some(job) = self.jobs.recv().await {
            let fitting = BLOCKING_MAX.div_duration_f64(self.admission.fastest()) as usize;
            if fitting >= FAST_BATCH_MIN {
                self.run(job, fitting.min(BATCH_MAX));
                // Lets the answers be sent, and about one batch of new requests be read.
                yield_now().await;
                continue;
            }
            // A slow net keeps its thread for as long as images wait, so it never waits for the connections.
            let emptied = spawn_blocking(move || {
                self.run(job, BATCH_MAX);
                while self.admission.fastest() * FAST_BATCH_MIN as u32 > BLOCKING_MAX
                    && let Ok(job) = self.jobs.try_recv()
                {
                    self.run(job, BATCH_MAX);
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
            if left < self.admission.fastest() * (self.batch.len() as u32 + 1) {
                let _ = job.reply.send(Err(ServingError::Late));
            } else if !job.reply.is_closed() {
                most = most.min(left.div_duration_f64(self.admission.pace()) as usize);
                self.batch.push(job);
            }
            next = (self.batch.len() < most)
                .then(|| self.jobs.try_recv().ok())
                .flatten();
        }
    }

    /// Runs one batch, and replies to each of its jobs.
    fn run(&mut self, first: Job, most: usize) {
        let (begin, busy_since) = (Instant::now(), self.ended.max(first.admitted));
        self.fill(first, most, begin);
        let planes: Vec<&[i16]> = self.batch.iter().map(|job| job.planes.as_slice()).collect();
        if planes.is_empty() {
            return;
        }
        let images = planes.len();
        let predicted = predict(&mut self.net, self.teacher.as_ref(), &planes.concat());
        self.ended = Instant::now();
        let took = self.ended - begin;
        self.counts.images.fetch_add(images as u64, Ordering::Relaxed);
        self.counts.batches.fetch_add(1, Ordering::Relaxed);
        self.counts
            .busy_ns
            .fetch_add(took.as_nanos() as u64, Ordering::Relaxed);
        match predicted {
            Ok(all) => {
                self.admission.record(images, took, self.ended - busy_since);
                for (job, own) in self.batch.drain(..).zip(all) {
                    let _ = job.reply.send(Ok(own));
                }
            }
            Err(why) => {
                tracing::error!(package = self.net.package.name, "the net failed: {why}");
                for job in self.batch.drain(..) {
                    let _ = job.reply.send(Err(ServingError::Failed(why.to_string())));
                }
            }
        }
    }
}
