//! What the leader tells a scaler, and what a scaler tells it about its pools.

use super::WorkerView;
use crate::{READY_AFTER, Seen};
use imgcalc_shared::field::SECONDS_MAX;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// About what a registered worker needs to start its runner and to load a task's images.
const WARM_UP: Duration = Duration::from_secs(10);

/// Number of hexadecimal digits at the end of a worker's name: the first four identify its group; the rest are random.
const DIGITS: usize = 11;

/// The id with which a scaler asks for the demand without claiming its pools.
pub const ONLOOKER: u64 = 0;

/// Tasks that could start now if there were workers for them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Waiting {
    /// The only hardware class that can run them; `None` means any.
    pub hardware: Option<String>,
    /// URL of the base with their data.
    pub base: String,
    /// Whether workers that are bound to another base can run them too, as with predictions and conversions.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub suits_any_base: bool,
    pub tasks: usize,
    /// Number of workers that they need in addition to the busy ones.
    pub workers: usize,
}

/// A pool of workers, as its scaler last saw it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct PoolView {
    pub name: String,
    /// Where its workers run, in one word.
    pub place: String,
    /// Hardware class of its workers; `None` until one has registered.
    pub hardware: Option<String>,
    /// The only base that its workers accept, if one is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base: Option<String>,
    /// CPU threads of each worker; `None` from the scaler of an earlier release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub threads: Option<u16>,
    /// The median time from asking for one of its latest workers until it had registered; `None` before the first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_seconds: Option<f64>,
    /// Maximum number of workers.
    pub max: usize,
    #[serde(flatten)]
    pub seen: Seen,
    /// Number of times since its scaler started that a worker was refused or ended before it reached a coordinator.
    pub failed: usize,
    /// GPU hours used so far: the time that its workers have spent on tasks, multiplied by the devices of each.
    pub hours: f64,
    /// Its budget in GPU hours; `None` means no limit.
    pub hours_max: Option<f64>,
    /// What one worker costs per hour.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub price: Option<f64>,
    /// Number of workers that are started and billed together; `None` means one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workers_per_machine: Option<u16>,
    /// Only in a scaler's report, once it has listed its workers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub census: Option<Census>,
    /// The budget that it shares with the other pools of its scaler.
    pub shared: Option<HoursBudget>,
    /// Why no workers are being started.
    pub paused: Option<String>,
    /// Why queued workers are not getting a machine, as reported by the system that runs them.
    pub obstacle: Option<String>,
}

/// The machines of a pool. Times are in milliseconds since 1970, by the scaler's clock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Census {
    /// When the provider made its latest list.
    pub listed_at_ms: u64,
    /// By allocation: those that this list shows with a machine or as ended, and earlier ones of which no leader has been told.
    pub machines: BTreeMap<String, MachineLife>,
}

/// The time for which a machine is known to have been billed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineLife {
    pub from_ms: u64,
    pub until_ms: u64,
    pub has_ended: bool,
}

/// A limit on the GPU hours of one or more pools.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct HoursBudget {
    pub pools: Vec<String>,
    /// GPU hours used so far.
    pub hours: f64,
    pub hours_max: f64,
}

/// The leader's answer to a scaler.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Demand {
    pub waiting: Vec<Waiting>,
    /// Workers whose names belong to the scaler's pools.
    pub workers: Vec<WorkerView>,
    /// Names of the pools that another scaler serves.
    pub taken: Vec<String>,
    /// For each pool, the hours that its workers have spent on tasks.
    pub hours: BTreeMap<String, f64>,
    /// Allocations whose workers have registered, and have then all been silent for longer than a lease lasts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<String>,
}

/// The name of the job, pod or instance in which a worker runs. Workers that share one are named NAME.0, NAME.1 and so on.
pub fn allocation_of(worker: &str) -> &str {
    match worker.rsplit_once('.') {
        Some((allocation, number)) if number.parse::<u16>().is_ok() => allocation,
        _ => worker,
    }
}

/// The pool of a worker started by a scaler, derived from the worker's name; `None` for all other names.
pub fn pool_of(worker: &str) -> Option<&str> {
    let (pool, digits) = allocation_of(worker).rsplit_once('-')?;
    let is_ours = digits.len() == DIGITS && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    is_ours.then_some(pool)
}

impl PoolView {
    /// Whether a worker with this name belongs to the pool.
    pub fn owns(&self, worker: &str) -> bool {
        pool_of(worker) == Some(self.name.as_str())
    }

    /// See [`PoolView::start_seconds`].
    pub fn start(&self) -> Option<Duration> {
        Duration::try_from_secs_f64(self.start_seconds?.min(SECONDS_MAX)).ok()
    }

    /// See [`PoolView::workers_per_machine`].
    pub fn machine_workers(&self) -> u16 {
        self.workers_per_machine.unwrap_or(1).max(1)
    }

    /// Time until a new worker can be of use.
    pub fn ready_after(&self) -> Duration {
        self.start().map_or(READY_AFTER, |start| start + WARM_UP)
    }

    /// The budgets that limit the pool: its own, then the shared one.
    pub fn budgets(&self) -> impl Iterator<Item = HoursBudget> {
        let own = self.hours_max.map(|hours_max| HoursBudget {
            pools: vec![self.name.clone()],
            hours: self.hours,
            hours_max,
        });
        own.into_iter().chain(self.shared.clone())
    }

    /// Why the pool is not getting more workers, if there is a reason.
    pub fn note(&self) -> Option<&String> {
        self.paused.as_ref().or(self.obstacle.as_ref())
    }

    /// Number of workers that are busy or are needed for waiting tasks.
    pub fn wanted(&self) -> usize {
        (self.seen.busy + self.seen.needed).min(self.max)
    }
}
