//! Runs nets with ONNX Runtime.
//!
//! Each package has a task that runs its net. It takes the images that are waiting, up to the maximum batch size, and
//! never waits for more: the next batch forms while the current one is running. A fast net runs on the threads that
//! serve connections, because handing the images to another thread would take about as long as classifying them.

use crate::doubts::Doubts;
use crate::runtime::Runtime;
use anyhow::{Context, ensure};
use imgcalc_shared::package::Package;
use ort::session::Session;
use ort::value::TensorRef;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::task::{spawn_blocking, yield_now};

/// Larger batches gain nothing on a CPU.
const BATCH_MAX: usize = 32;
/// Maximum number of images that are waiting for a net or being prepared for it. Further requests are refused
/// immediately, because they would wait too long.
const WAITING_MAX: usize = 1024;
/// Memory for the values of the waiting images, in bytes. If images are very large, fewer may wait.
const WAITING_BYTES_MAX: usize = 1 << 30;
/// How long a net may keep a thread from serving other connections.
const BLOCKING_MAX: Duration = Duration::from_millis(2);
/// A net is fast if it classifies this many images within `BLOCKING_MAX`. Smaller batches would be inefficient.
const FAST_BATCH_MIN: usize = 8;
/// Number of recent images that the pace is averaged over. At least `BATCH_MAX`.
const PACE_IMAGES: u64 = 64;
/// Number of runs before a net is served. The first is slow; the fastest gives the initial estimate of the time per image.
const WARM_UPS: usize = 4;

/// A net that is being served.
#[derive(Debug)]
pub struct Served {
    pub package: Package,
    queue: UnboundedSender<Job>,
    /// Maximum number of waiting images.
    waiting_max: usize,
    /// One permit per waiting image, held from when its request arrives until it is answered.
    places: Arc<Semaphore>,
    pub counts: Arc<Counts>,
    pub doubts: Doubts,
}

#[derive(Debug)]
struct Net {
    session: Session,
    package: Package,
    counts: Arc<Counts>,
}

/// What a net has done so far.
#[derive(Debug, Default)]
pub struct Counts {
    pub images: AtomicU64,
    pub batches: AtomicU64,
    pub busy_ns: AtomicU64,
    /// The shortest time per image in any batch.
    fastest_ns: AtomicU64,
    /// The recent time per image in full batches, including the work on connections between them. A long queue
    /// moves at this pace.
    pace_ns: AtomicU64,
}

#[derive(Debug)]
struct Job {
    planes: Vec<i16>,
    /// After this time, the answer is no longer needed.
    due: Option<Instant>,
    reply: oneshot::Sender<Result<Vec<f32>, ServingError>>,
}

/// Why an image has no answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServingError {
    /// The request has more images than the queue can hold; the value is the queue's capacity.
    TooMany(usize),
    /// Too many images are already waiting.
    Busy,
    /// The image could not be answered in time.
    Late,
    /// The net failed.
    Failed(String),
}

impl Served {
    /// Opens a package and runs its net, so that the first request is no slower than later ones. Must be called within
    /// a Tokio runtime.
    pub fn open(runtime: &Runtime, path: &Path) -> anyhow::Result<Served> {
        let bytes = std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
        let package = Package::open(&bytes).map_err(|why| anyhow::anyhow!("{}: {why}", path.display()))?;
        let session = runtime
            .session(&bytes)
            .with_context(|| path.display().to_string())?;
        let values = package.shape().values();
        let mut net = Net {
            session,
            package: package.clone(),
            counts: Arc::default(),
        };
        let image = vec![0; values];
        let mut fastest_ns = u64::MAX;
        for _ in 0..WARM_UPS {
            let begin = Instant::now();
            let probabilities = net.infer(&image).map_err(anyhow::Error::msg)?;
            fastest_ns = fastest_ns.min(ns_since(begin));
            ensure!(
                probabilities.len() == package.classes.len(),
                "{}: its net does not have one output per class",
                path.display()
            );
        }
        let waiting_max = (WAITING_BYTES_MAX / (values * size_of::<i16>())).clamp(BATCH_MAX, WAITING_MAX);
        let (queue, jobs) = unbounded_channel();
        let counts = Arc::clone(&net.counts);
        counts.fastest_ns.store(fastest_ns, Ordering::Relaxed);
        counts.pace_ns.store(fastest_ns, Ordering::Relaxed);
        tokio::spawn(work(net, jobs));
        Ok(Served {
            package,
            queue,
            waiting_max,
            places: Arc::new(Semaphore::new(waiting_max)),
            counts,
            doubts: Doubts::default(),
        })
    }

    /// Reserves queue capacity for images until the result is dropped. Refuses them immediately if there is not
    /// enough capacity, or if the answer would probably be late.
    pub fn admit(&self, images: usize, due: Option<Instant>) -> Result<OwnedSemaphorePermit, ServingError> {
        if images > self.waiting_max {
            return Err(ServingError::TooMany(self.waiting_max));
        }
        // The longer the queue, the longer requests and answers also wait in their sockets, which cannot be measured
        // here. So the queue counts twice. The pace is not used for the request's own images: after a stall, it
        // would refuse every request and never be corrected.
        let queue_ns = self.counts.pace_ns.load(Ordering::Relaxed) * self.waiting() as u64;
        let expected = Duration::from_nanos(2 * queue_ns) + self.counts.fastest() * images as u32;
        if due.is_some_and(|due| Instant::now() + expected > due) {
            return Err(ServingError::Late);
        }
        let places = Arc::clone(&self.places).try_acquire_many_owned(images as u32);
        places.map_err(|_| ServingError::Busy)
    }

    /// The probability of each class for each image. Images are given as planes, and capacity must have been reserved
    /// for them.
    pub async fn probabilities(
        &self,
        images: Vec<Vec<i16>>,
        due: Option<Instant>,
    ) -> Result<Vec<Vec<f32>>, ServingError> {
        let queued = images.into_iter().map(|planes| {
            let (reply, answer) = oneshot::channel();
            // If the net has stopped, there will be no answer, which is reported as an error below.
            let _ = self.queue.send(Job { planes, due, reply });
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

    /// Number of images that have arrived but have not been answered yet.
    pub fn waiting(&self) -> usize {
        self.waiting_max - self.places.available_permits()
    }
}

impl Counts {
    fn fastest(&self) -> Duration {
        Duration::from_nanos(self.fastest_ns.load(Ordering::Relaxed))
    }
}

fn ns_since(begin: Instant) -> u64 {
    begin.elapsed().as_nanos() as u64
}

/// Runs batches until the package is no longer served.
async fn work(mut net: Net, mut jobs: UnboundedReceiver<Job>) {
    let mut batch = Vec::new();
    loop {
        let fitting = BLOCKING_MAX.div_duration_f64(net.counts.fastest()) as usize;
        let is_fast = fitting >= FAST_BATCH_MIN;
        let most = if is_fast {
            fitting.min(BATCH_MAX)
        } else {
            BATCH_MAX
        };
        if jobs.recv_many(&mut batch, most).await == 0 {
            return;
        }
        let begin = Instant::now();
        for job in batch.extract_if(.., |job| job.due.is_some_and(|due| due < begin)) {
            let _ = job.reply.send(Err(ServingError::Late));
        }
        // Skips images whose clients have disconnected.
        batch.retain(|job| !job.reply.is_closed());
        let images = batch.len() as u64;
        if images == 0 {
            continue;
        }
        if is_fast {
            net.answer(&mut batch);
            // Lets the answers be sent and new requests be received.
            yield_now().await;
        } else {
            let answered = spawn_blocking(move || {
                net.answer(&mut batch);
                (net, batch)
            });
            let Ok(returned) = answered.await else { return };
            (net, batch) = returned;
        }
        let pace_ns = &net.counts.pace_ns;
        let earlier_ns = pace_ns.load(Ordering::Relaxed) * (PACE_IMAGES - images);
        // Small batches take longer per image, but say nothing about how fast a long queue would move.
        let took_ns = match images == most as u64 {
            true => ns_since(begin),
            false => images * net.counts.fastest_ns.load(Ordering::Relaxed),
        };
        pace_ns.store((earlier_ns + took_ns) / PACE_IMAGES, Ordering::Relaxed);
    }
}

impl Net {
    /// Runs a batch, updates the counters, and replies to each job. Leaves `batch` empty.
    fn answer(&mut self, batch: &mut Vec<Job>) {
        let planes: Vec<&[i16]> = batch.iter().map(|job| job.planes.as_slice()).collect();
        let begin = Instant::now();
        let all = self.infer(&planes.concat());
        let (took_ns, images) = (ns_since(begin), batch.len() as u64);
        self.counts.images.fetch_add(images, Ordering::Relaxed);
        self.counts.batches.fetch_add(1, Ordering::Relaxed);
        self.counts.busy_ns.fetch_add(took_ns, Ordering::Relaxed);
        match all {
            Ok(all) => {
                self.counts
                    .fastest_ns
                    .fetch_min(took_ns / images, Ordering::Relaxed);
                for (job, own) in batch.drain(..).zip(all.chunks(self.package.classes.len())) {
                    let _ = job.reply.send(Ok(own.to_vec()));
                }
            }
            Err(why) => {
                tracing::error!(package = self.package.name, "the net failed: {why}");
                for job in batch.drain(..) {
                    let _ = job.reply.send(Err(ServingError::Failed(why.clone())));
                }
            }
        }
    }

    fn infer(&mut self, planes: &[i16]) -> Result<Vec<f32>, String> {
        let shape = self.package.shape();
        let images = planes.len() / shape.values();
        let sides = [
            images,
            shape.channels.into(),
            shape.height.into(),
            shape.width.into(),
        ];
        let mut run = || -> ort::Result<Vec<f32>> {
            let input = TensorRef::from_array_view((sides, planes))?;
            let outputs = self.session.run(ort::inputs!["planes" => input])?;
            let (_, probabilities) = outputs["probabilities"].try_extract_tensor::<f32>()?;
            Ok(probabilities.to_vec())
        };
        run().map_err(|error| error.to_string())
    }
}
