//! Runs nets with ONNX Runtime.
//!
//! Each package has a thread that runs its net. It takes the images that are waiting, up to the maximum batch size, and
//! never waits for more: the next batch forms while the current one is running. If nothing else is waiting and the
//! net is fast, the thread that received the request runs the net itself, because handing the images over would take
//! about as long.

use crate::doubts::Doubts;
use anyhow::{Context, ensure};
use imgcalc_shared::package::Package;
use ort::environment::Environment;
use ort::session::Session;
use ort::session::builder::GraphOptimizationLevel;
use ort::value::TensorRef;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::task::yield_now;

/// Larger batches gain nothing on a CPU.
const BATCH_MAX: usize = 32;
/// Maximum number of images that are waiting for a net or being prepared for it. Further requests are refused
/// immediately, because they would wait too long.
const WAITING_MAX: usize = 1024;
/// Memory for the values of the waiting images, in bytes. If images are very large, fewer may wait.
const WAITING_BYTES_MAX: usize = 1 << 30;
/// How long a net may keep a thread from serving other connections.
const AT_ONCE_MAX: Duration = Duration::from_micros(500);

/// A net that is being served.
#[derive(Debug)]
pub struct Served {
    pub package: Package,
    net: Arc<Mutex<Net>>,
    queue: UnboundedSender<Job>,
    /// Time that the net takes for one image.
    time_alone: Duration,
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
    pub busy_us: AtomicU64,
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

/// Loads ONNX Runtime from this file, or from the system's library search path.
pub fn load(library: Option<&Path>) -> anyhow::Result<Environment> {
    let library = library.unwrap_or(Path::new("libonnxruntime.so"));
    let loaded = ort::init_from(library).with_context(|| {
        format!(
            "cannot load ONNX Runtime from {}; install it with `pip install onnxruntime`, and pass the file \
             onnxruntime/capi/libonnxruntime.so.… with --onnxruntime",
            library.display()
        )
    })?;
    Ok(loaded.build()?)
}

impl Served {
    /// Opens a package and runs its net, so that the first request is no slower than later ones.
    pub fn open(runtime: &Environment, path: &Path, threads: usize) -> anyhow::Result<Served> {
        let bytes = std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
        let package = Package::open(&bytes).map_err(|why| anyhow::anyhow!("{}: {why}", path.display()))?;
        let session = session(runtime, &bytes, threads).with_context(|| path.display().to_string())?;
        let values = package.shape().values();
        let mut net = Net {
            session,
            package: package.clone(),
            counts: Arc::default(),
        };
        let image = vec![0; values];
        let first = net.infer(&image).map_err(anyhow::Error::msg)?;
        ensure!(
            first.len() == package.classes.len(),
            "{}: its net does not have one output per class",
            path.display()
        );
        let begin = Instant::now();
        net.infer(&image).map_err(anyhow::Error::msg)?;
        let time_alone = begin.elapsed();
        let waiting_max = (WAITING_BYTES_MAX / (values * size_of::<i16>())).clamp(BATCH_MAX, WAITING_MAX);
        let (queue, jobs) = unbounded_channel();
        let counts = Arc::clone(&net.counts);
        let net = Arc::new(Mutex::new(net));
        let thread_net = Arc::clone(&net);
        std::thread::Builder::new()
            .name(format!("net {}", package.name))
            .spawn(move || work(&thread_net, jobs))?;
        Ok(Served {
            package,
            net,
            queue,
            time_alone,
            waiting_max,
            places: Arc::new(Semaphore::new(waiting_max)),
            counts,
            doubts: Doubts::default(),
        })
    }

    /// Reserves queue capacity for images until the result is dropped. Refuses them immediately if there is not
    /// enough capacity, or if the answer would probably be late. The estimate is based on the mean time per image so
    /// far.
    pub fn admit(&self, images: usize, due: Option<Instant>) -> Result<OwnedSemaphorePermit, ServingError> {
        if images > self.waiting_max {
            return Err(ServingError::TooMany(self.waiting_max));
        }
        let expected = self.counts.time_per_image() * (self.waiting() + images) as u32;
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
        // Lets other pending requests reach this point, so that they all form one batch.
        yield_now().await;
        let is_alone = self.waiting() == images.len();
        if is_alone
            && self.time_alone * images.len() as u32 <= AT_ONCE_MAX
            && let Ok(mut net) = self.net.try_lock()
        {
            return net.run(&images.concat());
        }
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
    fn time_per_image(&self) -> Duration {
        let images = self.images.load(Ordering::Relaxed).max(1);
        Duration::from_micros(self.busy_us.load(Ordering::Relaxed) / images)
    }
}

fn session(runtime: &Environment, bytes: &[u8], threads: usize) -> anyhow::Result<Session> {
    let mut builder = Session::builder(runtime)?
        .with_optimization_level(GraphOptimizationLevel::Level3)
        .map_err(|error| anyhow::anyhow!("{error}"))?
        .with_intra_threads(threads)
        .map_err(|error| anyhow::anyhow!("{error}"))?;
    Ok(builder.commit_from_memory(bytes)?)
}

/// Runs batches until the package is no longer served.
fn work(net: &Mutex<Net>, mut jobs: UnboundedReceiver<Job>) {
    while let Some(first) = jobs.blocking_recv() {
        let mut batch = vec![first];
        while batch.len() < BATCH_MAX
            && let Ok(job) = jobs.try_recv()
        {
            batch.push(job);
        }
        // Skips images whose clients have disconnected.
        batch.retain(|job| !job.reply.is_closed());
        let begin = Instant::now();
        let (late, batch): (Vec<Job>, Vec<Job>) = batch
            .into_iter()
            .partition(|job| job.due.is_some_and(|due| due < begin));
        for job in late {
            let _ = job.reply.send(Err(ServingError::Late));
        }
        if batch.is_empty() {
            continue;
        }
        let planes: Vec<i16> = batch.iter().flat_map(|job| &job.planes).copied().collect();
        let all = net.lock().unwrap_or_else(PoisonError::into_inner).run(&planes);
        match all {
            Ok(all) => {
                for (job, own) in batch.into_iter().zip(all) {
                    let _ = job.reply.send(Ok(own));
                }
            }
            Err(error) => {
                for job in batch {
                    let _ = job.reply.send(Err(error.clone()));
                }
            }
        }
    }
}

impl Net {
    /// Runs a batch and updates the counters. Returns the probability of each class for each image.
    fn run(&mut self, planes: &[i16]) -> Result<Vec<Vec<f32>>, ServingError> {
        let begin = Instant::now();
        let all = self.infer(planes);
        let took = begin.elapsed().as_micros() as u64;
        let images = planes.len() / self.package.shape().values();
        self.counts.images.fetch_add(images as u64, Ordering::Relaxed);
        self.counts.batches.fetch_add(1, Ordering::Relaxed);
        self.counts.busy_us.fetch_add(took, Ordering::Relaxed);
        match all {
            Ok(all) => Ok(all
                .chunks(self.package.classes.len())
                .map(<[f32]>::to_vec)
                .collect()),
            Err(why) => {
                tracing::error!(package = self.package.name, "the net failed: {why}");
                Err(ServingError::Failed(why))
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
