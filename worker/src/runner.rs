//! The runner: a child process of the agent that executes the tasks. When it exits, all of its GPU memory is freed,
//! and a crash ends an attempt, not the worker.
//!
//! It reads requests from stdin and writes events to stdout (see [`protocol`]); everything else goes to
//! stderr. It exits when stdin is closed, even in the middle of a job, so a runner never outlives its agent. It
//! ignores SIGTERM and SIGINT; see [`ignore_signals`].

pub mod arguments;
mod inbox;
pub mod local;
mod meter;
pub mod protocol;

use crate::stages::jobs::{JobContext, JobTask};
use crate::stages::predict::{Learn, Resources};
use crate::stages::recorded::Times;
use crate::stages::{Attempt, Cadence, Observer, Progress};
use imgcalc_data::{Base, Cache, dataset};
use imgcalc_shared::attempt::Reads;
use imgcalc_shared::dataset::manifest_key;
use imgcalc_shared::task::{Failure, FailureClass, Outcome, Task};
use inbox::{Ending, Received};
use protocol::{Event, Job};
use std::collections::BTreeMap;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};

/// Default time limit for each measurement of a profile. It is short because a design space has thousands of formats.
pub const MEASURE_LIMIT: Duration = Duration::from_millis(250);

/// A seat's thread has the stack of a main thread, because it runs backward passes itself.
const SEAT_STACK_BYTES: usize = 8 << 20;

/// The stages of a runner's program, with what they keep between tasks.
pub trait Stages: Sized + 'static {
    /// Trains the students of predictions.
    const LEARN: Option<Learn> = None;

    fn open(options: &Options) -> Result<Self, Failure>;
    /// For the jobs of one seat, which run beside those of others.
    fn open_seat(options: &Options) -> Result<Self, Failure> {
        Self::open(options)
    }
    fn base(&self) -> &Base;
    fn run(&mut self, task: &Task, attempt: Attempt, observer: &mut dyn Observer)
    -> Result<Outcome, Failure>;
    /// The failure that a panic stands for, if it is no bug.
    fn failure_of_panic(_message: &str) -> Option<Failure> {
        None
    }
}

#[derive(Debug)]
pub struct Options {
    /// URL of the base that the tasks of searches use.
    pub base: String,
    /// Caches data read from a remote base.
    pub cache: Option<Arc<Cache>>,
    /// Number of threads that a profile uses.
    pub threads: u16,
    /// Number of devices that a training may use.
    pub devices: u16,
    pub cadence: Cadence,
    /// Time limit for each measurement of a profile.
    pub measure_limit: Duration,
    /// Whether a model must not fall back to the CPU.
    pub requires_gpu: bool,
    /// Why this machine cannot run any job.
    pub unfit: Option<String>,
}

impl Options {
    pub fn open_base(&self) -> Result<Base, Failure> {
        // A missing folder means that a disk is not mounted, so the folder must not be created.
        let mut base = Base::open_existing(&self.base)?;
        if let Some(cache) = &self.cache {
            base = base.with_cache(cache.clone());
        }
        Ok(base)
    }
}

/// Ignores SIGTERM and SIGINT. Slurm, systemd and others send them to every process of a worker. The agent gets
/// them too, and tells the runner to write a checkpoint first.
pub fn ignore_signals() -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let _inside = runtime.enter();
    // The signals stay ignored after this: once tokio has replaced the default action of a signal, it never restores it.
    drop(signal(SignalKind::terminate())?);
    drop(signal(SignalKind::interrupt())?);
    Ok(())
}

/// Executes jobs until stdin is closed. The caller must then exit, because the process is killed soon after.
pub fn run<S: Stages>(options: Options) -> io::Result<()> {
    if options.requires_gpu {
        crate::onnx_runtime::require_gpu();
    }
    crate::onnx_runtime::set_gpus((0..=u8::MAX).take(options.devices.into()).collect());
    let options = Arc::new(options);
    let of_seats = options.clone();
    // A seat keeps its thread, because libtorch keeps cuDNN's plans for each thread.
    let mut seats: BTreeMap<u8, Sender<Received>> = BTreeMap::new();
    let inbox = inbox::open(move |seat, received| {
        let jobs = seats.entry(seat).or_insert_with(|| {
            let (sender, jobs) = channel();
            let options = of_seats.clone();
            let thread = std::thread::Builder::new().stack_size(SEAT_STACK_BYTES);
            // Without a thread, the job cannot be sent below.
            let _ = thread.spawn(move || serve::<S>(&options, Some(seat), jobs));
            sender
        });
        if jobs.send(received).is_err() {
            let _ = Event::Failed(Failure::machine("the runner cannot start a thread")).send(Some(seat));
        }
    });
    serve::<S>(&options, None, inbox)
}

/// Executes the jobs of a seat, or those that run alone.
fn serve<S: Stages>(options: &Options, seat: Option<u8>, inbox: Receiver<Received>) -> io::Result<()> {
    let mut context: Option<S> = None;
    let mut job_context = JobContext::default();
    for received in inbox {
        let result = match received {
            Ok((job, ending)) => attempt(
                options,
                &mut context,
                &mut job_context,
                &job,
                Reporter { ending, seat },
            ),
            Err(bad) => Err(Failure::application(format!(
                "the runner cannot read a request: {bad}"
            ))),
        };
        if let Err(failure) = &result {
            tracing::debug!(%failure, "a job failed");
        }
        Event::from(result).send(seat)?;
    }
    Ok(())
}

fn attempt<S: Stages>(
    options: &Options,
    context: &mut Option<S>,
    job_context: &mut JobContext,
    job: &Job,
    mut observer: Reporter,
) -> Result<Outcome, Failure> {
    if let Some(why) = &options.unfit {
        return Err(Failure::machine(why));
    }
    let result = guarded(|| {
        let seat = observer.seat;
        if let Some(task) = JobTask::of(&job.task) {
            let resources = Resources {
                threads: options.threads,
                gpus: usize::from(crate::hardware::uses_gpu()) * usize::from(options.devices),
                learn: S::LEARN,
            };
            return meter::run(Reads::default, &job.task, seat, || {
                job_context.run(task, job.token, resources, &mut observer)
            });
        }
        let context = match context {
            Some(context) => context,
            None if seat.is_some() => context.insert(S::open_seat(options)?),
            None => context.insert(S::open(options)?),
        };
        let attempt = Attempt {
            token: job.token,
            weights: job.weights.as_ref(),
        };
        let base = context.base().clone();
        let result = meter::run(
            || base.reads(),
            &job.task,
            seat,
            || context.run(&job.task, attempt, &mut observer),
        );
        let result = result.and_then(|mut outcome| {
            if let Some(times) = Times::recorded()? {
                times.replace(&base, &job.task, &mut outcome)?;
            }
            Ok(outcome)
        });
        result.map_err(|failure| match failure.class {
            FailureClass::BadData if !holds_data(&base, &job.task) => Failure::storage(format!(
                "this machine cannot see the data in {}: {}; is the right disk mounted here, or AWS_ENDPOINT set as \
                 on the other machines?",
                base.url(),
                failure.message
            )),
            _ => failure,
        })
    });
    result.unwrap_or_else(|panic| {
        // State that a panic may have damaged is discarded.
        *context = None;
        *job_context = JobContext::default();
        Err(panic_failure::<S>(&job.task, &panic))
    })
}

fn panic_failure<S: Stages>(task: &Task, panic: &str) -> Failure {
    if let Some(failure) = S::failure_of_panic(panic) {
        return failure;
    }
    let message = format!("{task} panicked: {panic}");
    // This error means that the machine allows no more threads, for example because of a container's limits.
    if panic.contains("Resource temporarily unavailable") {
        Failure::machine(message)
    } else {
        Failure::application(message)
    }
}

/// Whether this machine can see the dataset of a task, or any dataset if the task has none. The coordinators have
/// seen it, so if it is not found here, this machine is at fault.
fn holds_data(base: &Base, task: &Task) -> bool {
    let found = match task.dataset() {
        Some(dataset) => base.exists(&manifest_key(&dataset)),
        None => dataset::names(base).map(|names| !names.is_empty()),
    };
    found.unwrap_or(true)
}

/// The result of `work`, or the message of its panic.
pub fn guarded<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
        text.unwrap_or("without a message").to_string()
    })
}

struct Reporter {
    ending: Arc<Ending>,
    seat: Option<u8>,
}

impl Observer for Reporter {
    fn progress(&mut self, progress: &Progress) {
        // If the agent is gone, stdin is closed too, which makes this process exit.
        let _ = Event::Progress(*progress).send(self.seat);
    }

    fn should_stop(&self) -> bool {
        self.ending.stops()
    }

    fn wants_checkpoint(&self) -> bool {
        self.ending.keeps()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_is_caught_with_its_message() {
        assert_eq!(guarded(|| 1), Ok(1));
        assert_eq!(guarded::<()>(|| panic!("at once")), Err("at once".into()));
        assert_eq!(guarded::<()>(|| panic!("{}", 7)), Err("7".into()));
    }
}
