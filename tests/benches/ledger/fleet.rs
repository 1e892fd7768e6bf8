//! Simulated workers that take some time for each training, and their idle time between tasks.

use crate::simulated::Simulated;
use imgcalc_proto::from_wire;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::made_up;
use imgcalc_shared::task::{EpochPoint, Outcome, Task};
use imgcalc_tests::dice::Dice;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::task::AbortHandle;

/// Standard deviation of the logarithm of an epoch's duration: two thirds of the durations are within a factor of
/// 1.65 of the median.
const SPREAD: f64 = 0.5;

/// Workers for one group of coordinators. They stop when the fleet is dropped.
pub struct Fleet {
    addresses: Vec<String>,
    shared: Arc<Shared>,
    /// Oldest first.
    workers: Vec<(usize, AbortHandle)>,
    next_name: usize,
}

struct Shared {
    weights: ObjectRef,
    epoch_ms: AtomicU64,
    done: AtomicUsize,
    waits: Mutex<Vec<Wait>>,
    failure: Mutex<Option<String>>,
}

/// The time from the end of a worker's task, or from its start-up, to its next lease.
struct Wait {
    worker: usize,
    from: Instant,
    /// `None` while the worker is still waiting.
    to: Option<Instant>,
}

impl Fleet {
    /// Starts workers whose results refer to these weights.
    pub fn start(addresses: &[String], workers: usize, weights: ObjectRef) -> anyhow::Result<Fleet> {
        let mut fleet = Fleet {
            addresses: addresses.to_vec(),
            shared: Arc::new(Shared {
                weights,
                epoch_ms: AtomicU64::new(0),
                done: AtomicUsize::new(0),
                waits: Mutex::default(),
                failure: Mutex::default(),
            }),
            workers: Vec::new(),
            next_name: 0,
        };
        for _ in 0..workers {
            fleet.add()?;
        }
        Ok(fleet)
    }

    /// Starts one more worker.
    pub fn add(&mut self) -> anyhow::Result<()> {
        let (name, shared) = (self.next_name, self.shared.clone());
        let worker = Simulated::new(&self.addresses, name)?;
        let handle = tokio::spawn(async move {
            if let Err(error) = work(worker, name, &shared).await {
                *lock(&shared.failure) = Some(format!("{error:#}"));
            }
        });
        self.workers.push((name, handle.abort_handle()));
        self.next_name += 1;
        Ok(())
    }

    /// Makes the oldest worker disappear without notice.
    pub fn kill_one(&mut self) {
        let (name, handle) = self.workers.remove(0);
        handle.abort();
        self.shared.end_wait(name);
    }

    /// Sets the median duration of an epoch from now on. Task durations are log-normally distributed.
    pub fn epoch_takes(&self, median: Duration) {
        self.shared
            .epoch_ms
            .store(median.as_millis() as u64, Ordering::Relaxed);
    }

    /// Tasks done so far.
    pub fn done(&self) -> anyhow::Result<usize> {
        match &*lock(&self.shared.failure) {
            Some(why) => anyhow::bail!("a simulated worker failed: {why}"),
            None => Ok(self.shared.done.load(Ordering::Relaxed)),
        }
    }

    /// Length in milliseconds of each wait that ended after this instant.
    pub fn waits_ms(&self, since: Instant) -> Vec<f64> {
        let waits = lock(&self.shared.waits);
        let ended = waits.iter().filter_map(|wait| Some((wait.from, wait.to?)));
        let ended = ended.filter(|(_, to)| *to >= since);
        ended.map(|(from, to)| (to - from).as_secs_f64() * 1e3).collect()
    }

    /// Total idle seconds of all workers since this instant.
    pub fn idle_seconds(&self, since: Instant) -> f64 {
        let now = Instant::now();
        let idle = |wait: &Wait| {
            wait.to
                .unwrap_or(now)
                .saturating_duration_since(wait.from.max(since))
        };
        lock(&self.shared.waits)
            .iter()
            .map(|wait| idle(wait).as_secs_f64())
            .sum()
    }
}

impl Drop for Fleet {
    fn drop(&mut self) {
        self.workers.iter().for_each(|(_, handle)| handle.abort());
    }
}

impl Shared {
    fn begin_wait(&self, worker: usize) {
        lock(&self.waits).push(Wait {
            worker,
            from: Instant::now(),
            to: None,
        });
    }

    fn end_wait(&self, worker: usize) {
        let mut waits = lock(&self.waits);
        let open = waits.iter_mut().rev().find(|wait| wait.worker == worker);
        if let Some(wait) = open {
            wait.to.get_or_insert_with(Instant::now);
        }
    }
}

async fn work(mut worker: Simulated, name: usize, shared: &Shared) -> anyhow::Result<()> {
    worker.register().await?;
    shared.begin_wait(name);
    loop {
        let Some(assignment) = worker.lease().await? else {
            continue;
        };
        shared.end_wait(name);
        let task: Task = from_wire("task_json", &assignment.task_json)?;
        worker.report(&assignment, shared.duration(&task)).await?;
        shared.begin_wait(name);
        worker
            .complete(assignment, &outcome(&task, &shared.weights))
            .await?;
        shared.done.fetch_add(1, Ordering::Relaxed);
    }
}

impl Shared {
    /// A training takes as long as its epochs, or as long as one epoch if it has no range. Other tasks take no time.
    fn duration(&self, task: &Task) -> Duration {
        let epochs = match task {
            Task::Train(task) => task.range.map_or(1, |range| range.until - range.after),
            _ => 0,
        };
        let seed = task.id().0.short();
        let mut dice = Dice::new(u64::from_str_radix(&seed[..8], 16).unwrap_or(0));
        let median = Duration::from_millis(self.epoch_ms.load(Ordering::Relaxed));
        log_normal(median, &mut dice) * epochs
    }
}

/// A log-normally distributed duration (Box and Muller, "A Note on the Generation of Random Normal Deviates",
/// 1958).
pub fn log_normal(median: Duration, dice: &mut Dice) -> Duration {
    // 1 − share is never 0.
    let radius = (-2.0 * (1.0 - dice.share()).ln()).sqrt();
    median.mul_f64((SPREAD * radius * (std::f64::consts::TAU * dice.share()).cos()).exp())
}

/// A made-up outcome whose objects exist. For a full training, it has a realistic size: one point per epoch.
fn outcome(task: &Task, weights: &ObjectRef) -> Outcome {
    let mut outcome = made_up::outcome(task);
    if let Outcome::Train(trained) = &mut outcome {
        trained.weights = weights.clone();
        match &mut trained.state {
            Some(state) => *state = weights.clone(),
            None => {
                let last = trained.curve[0];
                let epochs = 1..=last.epoch;
                trained.curve = epochs.map(|epoch| EpochPoint { epoch, ..last }).collect();
            }
        }
    }
    outcome
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
