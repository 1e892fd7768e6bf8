//! Does a portion of a round of `imgcalc predict`. Each lane has its own nets, and takes one unit after the other.
//!
//! ```text
//! a lane:  read files and columns ─▶ decode, and run the nets ─▶ write the unit's note
//! ```
//!
//! The three run side by side. A unit is always cut into the same batches, so its rows do not depend on who does it.

mod cells;
mod lane;
mod students;

pub use students::try_student;

use super::clocks::{process_time, wall_time};
use super::{Observer, stop_if_asked};
use crate::hardware::{self, Device};
use crate::onnx_runtime;
use bytes::Bytes;
use imgcalc_data::predict::{Loaded, Nets, Unit, Work};
use imgcalc_data::{Base, nets};
use imgcalc_infer::Runtime;
use imgcalc_shared::task::{ConvertStep, ConvertTask, Failure, Portion};
use lane::{Lane, Output};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::mpsc::{self, RecvTimeoutError, SyncSender};
use std::sync::{Mutex, PoisonError};
use std::thread::{self, ScopedJoinHandle};
use std::time::Duration;

/// The lanes on a CPU hold at most so many bytes of nets together. With a larger model, each lane gets several threads.
const NETS_BYTES_MAX: u64 = 4 << 30;
/// One lane decodes while the other has the GPU.
const LANES_OF_GPU: usize = 2;
/// The most images that a lane has at once, and the bytes of their files: on a CPU, and on a GPU.
const AT_ONCE: [(usize, u64); 2] = [(64, 16 << 20), (256, 256 << 20)];
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// The arguments with which `imgcalc predict` has a portion done on its own machine.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// URL of the table's base.
    #[arg(long)]
    out: String,
    /// The key of the request there.
    #[arg(long)]
    request: String,
    #[arg(long)]
    portion: Portion,
}

/// The nets of the latest task, which the next one usually needs too.
#[derive(Debug)]
pub(super) struct Lanes {
    nets: Nets,
    files: Vec<Bytes>,
    /// Each is opened when it first gets a unit.
    all: Vec<(Runtime, Option<Lane>)>,
    /// The threads of each, on a CPU.
    threads: usize,
    gpus: usize,
}

/// Gives each note the time since the one before, so that their sum is all that the process has taken.
pub struct Meter {
    gpus: usize,
    last: Mutex<Duration>,
}

/// Some images of a unit, and whether they are its last.
struct Part {
    unit: usize,
    images: Vec<Loaded>,
    /// With the last, the bytes of the unit's columns.
    end: Option<u64>,
}

impl Args {
    /// The task of a process that ends with the command that has started it.
    pub fn task(self, learns: bool) -> anyhow::Result<ConvertTask> {
        rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
        Ok(ConvertTask {
            out: self.out,
            request: self.request,
            step: if learns {
                ConvertStep::Learn
            } else {
                ConvertStep::Predict
            },
            portion: self.portion,
            run: None,
        })
    }

    /// On all cores or GPUs.
    pub fn run(self, device: Device) -> anyhow::Result<()> {
        let gpus = hardware::choose(device)?.map_or(0, |cuda| cuda.driver.gpus.len());
        if device == Device::Cuda {
            onnx_runtime::require_gpu();
        }
        let task = self.task(false)?;
        Ok(run(
            &task,
            [hardware::cores().into(), gpus],
            true,
            &mut None,
            &(),
        )?)
    }
}

impl Meter {
    /// Counts CPU time unless there are GPUs, and from the start of the process if that has no other task.
    pub fn new(gpus: usize, is_alone: bool) -> Meter {
        let meter = Meter {
            gpus,
            last: Mutex::default(),
        };
        if gpus > 0 || !is_alone {
            meter.lap();
        }
        meter
    }

    pub fn lap(&self) -> f64 {
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let now = if self.gpus == 0 {
            process_time()
        } else {
            wall_time()
        };
        (now - std::mem::replace(&mut last, now)).as_secs_f64() * self.gpus.max(1) as f64
    }
}

/// The command has opened the same round, so a worker that cannot sees something else in its places.
pub fn open(task: &ConvertTask, lanes: usize) -> Result<Option<Work>, Failure> {
    let work = Base::open_existing(&task.out)
        .map_err(Into::into)
        .and_then(|base| Work::open(&base, &task.request, lanes));
    work.map_err(|error| {
        error
            .downcast()
            .unwrap_or_else(|error| Failure::storage(format!("{error:#}")))
    })
}

/// With so many threads and GPUs. `is_alone` is as for [`Meter::new`].
pub(super) fn run(
    task: &ConvertTask,
    [threads, gpus]: [usize; 2],
    is_alone: bool,
    kept: &mut Option<Lanes>,
    observer: &dyn Observer,
) -> Result<(), Failure> {
    let mut meter = Meter::new(0, is_alone);
    let Some(work) = open(task, threads.max(LANES_OF_GPU * gpus))? else {
        return Ok(());
    };
    let mut all = || {
        let units = work.units(task.portion)?;
        let known = kept.take().filter(|lanes| lanes.nets == *work.nets());
        let lanes = kept.insert(known.map_or_else(|| Lanes::new(&work, threads, gpus), Ok)?);
        if lanes.gpus > 0 {
            meter = Meter::new(lanes.gpus, is_alone);
        }
        lanes.run(&work, &units, &meter, observer)
    };
    match all() {
        // Another process may end the round at any moment, and then deletes its lists.
        Err(_) if work.has_ended().unwrap_or(false) => Ok(()),
        done => done.map_err(super::failure_of),
    }
}

impl Lanes {
    fn new(work: &Work, threads: usize, gpus: usize) -> anyhow::Result<Lanes> {
        let files = match work.nets() {
            Nets::Model(package) => package
                .model
                .iter()
                .map(|model| nets::load_model(work.base(), &model.digest))
                .collect(),
            Nets::Package(files) => files
                .iter()
                .map(|file| work.base().get_verified(file))
                .collect::<Result<Vec<_>, _>>(),
        }?;
        let bytes: usize = files.iter().map(Bytes::len).sum();
        let each = threads.div_ceil((NETS_BYTES_MAX as usize / bytes.max(1)).max(1));
        let runtime = onnx_runtime::load(gpus > 0, each).map_err(|why| Failure::machine(why.to_string()))?;
        let gpus = if runtime.has_gpu_batches() { gpus } else { 0 };
        let on_gpu = |lane: usize| runtime.on(imgcalc_infer::Device::Cuda((lane % gpus) as u8));
        let runtimes = if gpus == 0 {
            vec![runtime.clone(); threads / each]
        } else {
            (0..LANES_OF_GPU * gpus).map(on_gpu).collect::<Result<_, _>>()?
        };
        Ok(Lanes {
            nets: work.nets().clone(),
            files,
            all: runtimes.into_iter().map(|runtime| (runtime, None)).collect(),
            threads: each,
            gpus,
        })
    }

    fn run(
        &mut self,
        work: &Work,
        units: &[usize],
        meter: &Meter,
        observer: &dyn Observer,
    ) -> anyhow::Result<()> {
        let next = AtomicUsize::new(0);
        let stop = AtomicBool::new(false);
        let (alive, ended) = mpsc::channel::<()>();
        let Lanes {
            files, threads, gpus, ..
        } = &*self;
        let (files, threads, has_gpu) = (files.clone(), *threads, *gpus > 0);
        let take = || units.get(next.fetch_add(1, Relaxed)).copied();
        let lane = |(runtime, lane): &mut (Runtime, Option<Lane>)| {
            let lane = match lane {
                Some(lane) => lane,
                None => lane.insert(Lane::open(runtime, work.nets(), &files, threads)?),
            };
            lane.prepare_for(work)?;
            thread::scope(|scope| {
                let (send, parts) = mpsc::sync_channel(0);
                let reader = scope.spawn(|| read(work, take, AT_ONCE[usize::from(has_gpu)], send));
                let mut writer: Option<ScopedJoinHandle<_>> = None;
                let mut output = Output::default();
                for part in parts.into_iter().take_while(|_| !stop.load(Relaxed)) {
                    lane.answer(work, part.unit, part.images, &mut output)?;
                    if let Some(bytes) = part.end {
                        let (rows, mut findings) = lane.end(work, std::mem::take(&mut output))?;
                        findings.bytes_read += bytes;
                        findings.seconds = meter.lap();
                        writer.take().map_or(Ok(()), joined)?;
                        writer = Some(scope.spawn(move || work.note(part.unit, rows, findings)));
                    }
                }
                writer.map_or(Ok(()), joined).and(joined(reader))
            })
        };
        thread::scope(|scope| {
            let (lane, stop) = (&lane, &stop);
            let start = |own| {
                let alive = alive.clone();
                scope.spawn(move || {
                    let _alive = alive;
                    lane(own).inspect_err(|_| stop.store(true, Relaxed))
                })
            };
            let running: Vec<_> = self.all.iter_mut().take(units.len()).map(start).collect();
            drop(alive);
            while ended.recv_timeout(LOOK_EVERY) == Err(RecvTimeoutError::Timeout) {
                stop.fetch_or(observer.should_stop(), Relaxed);
            }
            running.into_iter().try_for_each(joined)
        })?;
        Ok(stop_if_asked(observer)?)
    }
}

/// Sends the parts of one unit after the other, until there is none or nobody listens.
fn read(
    work: &Work,
    take: impl Fn() -> Option<usize>,
    (images, bytes): (usize, u64),
    send: SyncSender<Part>,
) -> anyhow::Result<()> {
    let mut rest = Unit::default();
    while let Some(unit) = take() {
        work.begin(unit, &mut rest)?;
        while !rest.has_ended() {
            let images = work.next(&mut rest, images, bytes)?;
            let end = rest.has_ended().then_some(rest.bytes_read);
            if send.send(Part { unit, images, end }).is_err() {
                return Ok(());
            }
        }
    }
    Ok(())
}

fn joined<T>(thread: ScopedJoinHandle<T>) -> T {
    thread
        .join()
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
