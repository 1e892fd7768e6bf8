//! The file that defines the worker pools.

mod access;

use crate::{Place, PodSpec, Worker};
use imgcalc_shared::field::{FieldError, SECONDS_MAX, ensure};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Default of `squeue_seconds`. Slurm's manual asks programs to call `squeue` as seldom as they can.
const SQUEUE_SECONDS: u32 = 30;
/// By default, Slurm forgets a job 300 s after its end.
const SQUEUE_SECONDS_MAX: u32 = 120;

/// Options of `imgcalc-worker` that a pool must not repeat.
const SET_BY_SCALER: [&str; 6] = [
    "--coordinators",
    "--name",
    "--threads",
    "--devices",
    "--workers",
    "--idle-seconds",
];

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PoolsFile {
    /// GPU hours that all pools together may use.
    pub hours: Option<f64>,
    /// HOST or HOST:PORT at which workers reach the coordinator that `--pools` starts.
    pub coordinator: Option<String>,
    pub pool: Vec<PoolSpec>,
}

/// `[[pool]]`: workers with the same settings.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PoolSpec {
    /// Prefix of its workers' names: lowercase letters and digits.
    pub name: String,
    /// Number of workers that are kept even without work.
    #[serde(default)]
    pub(super) min: usize,
    pub(super) max: usize,
    /// CPU threads per worker. They are part of the hardware class, so they are fixed here.
    pub threads: u16,
    /// GPUs per worker, which its trainings use together.
    #[serde(default = "one")]
    pub(super) devices: u16,
    /// Number of workers that are started together in one job, pod or instance.
    #[serde(default = "one")]
    pub(super) workers_per_machine: u16,
    /// A worker exits when it has had nothing to do for this long.
    pub(super) idle_seconds: Option<u32>,
    /// Extra arguments for `imgcalc-worker`, such as `--base`.
    #[serde(default)]
    worker: Vec<String>,
    /// Environment variables for `imgcalc-worker`.
    #[serde(default)]
    env: BTreeMap<String, String>,
    /// Hardware class of its workers. If missing, the first worker reports it.
    pub hardware: Option<String>,
    /// GPU hours that its workers may spend on tasks.
    pub(super) hours: Option<f64>,
    /// What one worker costs per hour, whether it works, starts or waits.
    pub price: Option<f64>,
    /// Arguments for `sbatch`.
    slurm: Option<Vec<String>>,
    /// Time between two calls of `squeue`, unless the scaler has just submitted or cancelled a job.
    squeue_seconds: Option<u32>,
    /// The pods that `kubectl` starts.
    kubernetes: Option<PodSpec>,
    /// A program that starts workers, and its first arguments.
    command: Option<Vec<String>>,
    /// As in [`Worker`].
    #[serde(skip)]
    credentials: Option<PathBuf>,
}

fn one() -> u16 {
    1
}

impl PoolsFile {
    /// The most workers that the pools can supply at once.
    pub fn workers_max(&self) -> usize {
        self.pool.iter().map(|pool| pool.max).sum()
    }

    /// Takes the files that it names as relative to this folder.
    pub fn resolve(&mut self, folder: &Path) {
        let pods = self.pool.iter_mut().filter_map(|pool| pool.kubernetes.as_mut());
        pods.for_each(|pod| pod.resolve(folder));
    }

    pub fn check(&self) -> Result<(), FieldError> {
        check_hours("hours", self.hours)?;
        for (at, pool) in self.pool.iter().enumerate() {
            pool.check()?;
            let is_new = self.pool[..at].iter().all(|other| other.name != pool.name);
            ensure(
                is_new,
                "pool.name",
                &pool.name,
                "is already used; give each pool its own name",
            )?;
        }
        Ok(())
    }
}

impl PoolSpec {
    /// Where its workers run. `logs` is the folder for their logs, if the provider has none of its own.
    pub(super) fn place(&self, logs: PathBuf) -> Place {
        match (&self.slurm, &self.kubernetes, &self.command) {
            (Some(arguments), _, _) => Place::Slurm {
                logs,
                arguments: arguments.clone(),
            },
            (_, Some(pod), _) => Place::Kubernetes(pod.clone()),
            (_, _, Some(program)) => Place::Custom {
                program: program.clone(),
            },
            (None, None, None) => Place::Local { logs },
        }
    }

    /// The settings of one allocation. Without `idle_seconds`, it keeps running when it has nothing to do.
    pub(super) fn worker(&self, name: String, coordinators: String, idle_seconds: Option<u32>) -> Worker {
        let (devices, workers) = (u32::from(self.devices), u32::from(self.workers_per_machine));
        let options = [
            ("--devices", (devices > 1).then_some(devices)),
            ("--workers", (workers > 1).then_some(workers)),
            ("--idle-seconds", idle_seconds),
        ];
        let options = options
            .into_iter()
            .filter_map(|(option, value)| Some([option.to_string(), value?.to_string()]));
        Worker {
            name,
            coordinators,
            threads: self.threads,
            arguments: self.worker.iter().cloned().chain(options.flatten()).collect(),
            env: self.env.clone(),
            cpus: Some(u32::from(self.threads) * devices * workers),
            credentials: self.credentials.clone(),
        }
    }

    /// How old a list of its workers may be, if its provider keeps lists.
    pub(super) fn list_interval(&self) -> Duration {
        Duration::from_secs(self.squeue_seconds.unwrap_or(SQUEUE_SECONDS).into())
    }

    pub fn is_local(&self) -> bool {
        self.places() == 0
    }

    /// Whether its workers probably run on other machines.
    pub fn is_elsewhere(&self) -> bool {
        self.slurm.is_some() || self.kubernetes.is_some()
    }

    /// Number of providers that it specifies.
    fn places(&self) -> usize {
        let named = [
            self.slurm.is_some(),
            self.kubernetes.is_some(),
            self.command.is_some(),
        ];
        named.into_iter().filter(|named| *named).count()
    }

    fn check(&self) -> Result<(), FieldError> {
        let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
        let is_name = !self.name.is_empty() && self.name.len() <= 40 && self.name.chars().all(is_plain);
        let name = format!("{:?}", self.name);
        ensure(
            is_name,
            "pool.name",
            name,
            "must be 1 to 40 lowercase letters or digits",
        )?;
        ensure(
            (1..=10_000).contains(&self.max),
            "pool.max",
            self.max,
            "must be from 1 to 10000",
        )?;
        ensure(
            self.min <= self.max,
            "pool.min",
            self.min,
            format!("must be at most {}, which is pool.max", self.max),
        )?;
        ensure(
            (1..=1024).contains(&self.threads),
            "pool.threads",
            self.threads,
            "must be from 1 to 1024",
        )?;
        ensure(
            (1..=64).contains(&self.devices),
            "pool.devices",
            self.devices,
            "must be from 1 to 64",
        )?;
        let size = self.workers_per_machine;
        ensure(
            (1..=64 / self.devices).contains(&size),
            "pool.workers_per_machine",
            size,
            format!(
                "must be from 1 to {}, for at most 64 devices per machine",
                64 / self.devices
            ),
        )?;
        ensure(
            self.max.is_multiple_of(size.into()),
            "pool.max",
            self.max,
            format!("must be a multiple of {size}, which is pool.workers_per_machine"),
        )?;
        let idle_seconds = self.idle_seconds.unwrap_or_default();
        ensure(
            f64::from(idle_seconds) <= SECONDS_MAX,
            "pool.idle_seconds",
            idle_seconds,
            format!("must be at most {SECONDS_MAX}, a day"),
        )?;
        check_hours("pool.hours", self.hours)?;
        let price = self.price.unwrap_or(0.0);
        ensure(
            (0.0..=1e9).contains(&price),
            "pool.price",
            price,
            "must be from 0 to 1e9: the cost of one worker for an hour",
        )?;
        let mut names = self
            .worker
            .iter()
            .filter_map(|argument| argument.split('=').next());
        let repeated = names.find(|name| SET_BY_SCALER.contains(name));
        ensure(
            repeated.is_none(),
            "pool.worker",
            repeated.unwrap_or_default(),
            "is set by the scaler; remove it, and use the pool's own fields",
        )?;
        self.check_env()?;
        self.kubernetes
            .iter()
            .try_for_each(|pod| pod.check(self.devices * size))?;
        if let Some(seconds) = self.squeue_seconds {
            let (field, allowed) = (
                "pool.squeue_seconds",
                format!("must be at most {SQUEUE_SECONDS_MAX}"),
            );
            ensure(seconds <= SQUEUE_SECONDS_MAX, field, seconds, allowed)?;
            ensure(
                self.slurm.is_some(),
                field,
                seconds,
                "applies only to pools with `slurm`; remove it",
            )?;
        }
        let is_empty = self.command.as_ref().is_some_and(Vec::is_empty);
        ensure(!is_empty, "pool.command", "[]", "must name a program")?;
        let allowed = "takes at most one of `slurm`, `kubernetes` and `command`; without any, workers run on this machine";
        ensure(self.places() <= 1, "pool", &self.name, allowed)
    }

    /// Errors name the variable, and never its value.
    fn check_env(&self) -> Result<(), FieldError> {
        for (name, value) in &self.env {
            let is_name = name.starts_with(|c: char| !c.is_ascii_digit())
                && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
            let check = |holds, allowed: &str| ensure(holds, "pool.env", format!("{name:?}"), allowed);
            check(
                is_name,
                "must be letters, digits and underscores, and not start with a digit",
            )?;
            check(!value.contains('\0'), "must not hold a zero byte")?;
            check(
                self.command.is_none(),
                "cannot reach the workers of a `command`; set it where that program starts them",
            )?;
        }
        Ok(())
    }
}

fn check_hours(field: &str, hours: Option<f64>) -> Result<(), FieldError> {
    let hours = hours.unwrap_or(1.0);
    ensure(hours.is_finite() && hours > 0.0, field, hours, "must be above 0")
}
