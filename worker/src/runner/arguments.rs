//! The command line of a runner, in either program. The agent takes some of these arguments too, and passes them on.

use super::{MEASURE_LIMIT, Options};
use crate::hardware::{self, Cuda, Device, Refusal};
use crate::stages::Cadence;
use anyhow::Context;
use bytesize::ByteSize;
use clap::Args;
use imgcalc_data::{Cache, Reach};
use imgcalc_shared::field::SECONDS_MAX;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Smallest cache size allowed, in bytes.
const CACHE_BYTES_MIN: u64 = 1 << 20;

#[derive(Debug, Args)]
pub struct RunnerArgs {
    /// URL of the base.
    #[arg(long)]
    base: String,
    /// A place that jobs may reach [default: any].
    #[arg(long)]
    reach: Vec<String>,
    /// Number of threads to compute with.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024))]
    threads: u16,
    #[command(flatten)]
    devices: DevicesArgs,
    /// Hardware class that the agent has registered.
    #[arg(long)]
    hardware: Option<String>,
    /// Take part in the training of the runner that started this process.
    #[arg(long)]
    pub companion: bool,
    #[command(flatten)]
    cache: CacheArgs,
    #[command(flatten)]
    cadence: CadenceArgs,
    #[command(flatten)]
    measure: MeasureArgs,
}

impl RunnerArgs {
    /// Sets this process up as a runner. `choose` makes it compute on a device.
    pub fn set_up(
        self,
        device: Device,
        choose: impl FnOnce(Device) -> Result<Option<Cuda>, Refusal>,
    ) -> anyhow::Result<Options> {
        if !self.reach.is_empty() {
            Reach::of(&self.reach)?.enforce();
        }
        super::ignore_signals().context("cannot handle signals")?;
        let chosen = choose(self.hardware.as_deref().map_or(device, Device::of_class));
        // A companion can use only its own device, so it has a different hardware class.
        let registered = self.hardware.filter(|_| !self.companion);
        let threads = self.threads;
        let devices = self.devices.devices;
        Ok(Options {
            base: self.base,
            // The agent refuses an unusable cache at startup. A cache that breaks later must not stop the tasks.
            cache: self.cache.open().unwrap_or_else(|error| {
                tracing::warn!("caching is disabled: {error:#}");
                None
            }),
            threads,
            devices,
            cadence: self.cadence.into(),
            measure_limit: self.measure.limit(),
            requires_gpu: device == Device::Cuda,
            unfit: match chosen {
                Ok(cuda) => registered
                    .and_then(|class| changed(&class, hardware::class(cuda.as_ref(), threads, devices))),
                Err(refusal) => Some(refusal.to_string()),
            },
        })
    }
}

#[derive(Clone, Copy, Debug, Args)]
pub struct DevicesArgs {
    /// Number of devices that a training uses in parallel; each computes part of every batch. On a machine without a
    /// GPU, each is a process with its own threads. A prediction uses all these GPUs too, and other tasks one device.
    #[arg(long, value_name = "N", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=64))]
    pub devices: u16,
}

#[derive(Clone, Debug, Args)]
pub struct CacheArgs {
    /// Folder on a local disk for caching data from remote bases; workers on one machine may share it [default: no
    /// cache].
    #[arg(long, value_name = "DIR", env = "IMGCALC_CACHE")]
    pub cache: Option<PathBuf>,
    /// Maximum size of the cache, in bytes or with a unit, such as 500MB, 50GiB or 1TiB; the least recently used data
    /// is removed first.
    #[arg(long, value_name = "BYTES", default_value = "50GiB", value_parser = cache_bytes)]
    #[arg(env = "IMGCALC_CACHE_BYTES_MAX")]
    pub cache_bytes_max: u64,
}

impl CacheArgs {
    pub fn open(&self) -> anyhow::Result<Option<Arc<Cache>>> {
        let open = |folder: &PathBuf| Cache::open(folder, self.cache_bytes_max).map(Arc::new);
        Ok(self.cache.as_ref().map(open).transpose()?)
    }
}

#[derive(Clone, Copy, Debug, Args)]
pub struct CadenceArgs {
    /// Write a checkpoint at the end of an epoch if the previous checkpoint is at least this many seconds old; 0 means
    /// after every epoch.
    #[arg(long, value_name = "SECONDS", default_value_t = 10.0)]
    #[arg(value_parser = seconds, env = "IMGCALC_CHECKPOINT_SECONDS")]
    checkpoint_seconds_min: f64,
    /// Write a checkpoint in the middle of an epoch if the previous checkpoint is at least this many seconds old;
    /// losing a machine costs at most about this much work.
    #[arg(long, value_name = "SECONDS", default_value_t = 60.0)]
    #[arg(value_parser = seconds, env = "IMGCALC_CHECKPOINT_SECONDS_MAX")]
    checkpoint_seconds_max: f64,
}

impl From<CadenceArgs> for Cadence {
    fn from(args: CadenceArgs) -> Self {
        Cadence {
            min: Duration::from_secs_f64(args.checkpoint_seconds_min),
            max: Duration::from_secs_f64(args.checkpoint_seconds_max),
        }
    }
}

#[derive(Clone, Copy, Debug, Args)]
pub struct MeasureArgs {
    /// Time limit for each measurement of a profile, in seconds. At least 15 repeats are measured, even if they take
    /// longer. 0 gives rough times from 5.
    #[arg(long, value_name = "SECONDS", default_value_t = MEASURE_LIMIT.as_secs_f64(), hide = true)]
    #[arg(value_parser = seconds, env = "IMGCALC_MEASURE_SECONDS")]
    measure_seconds: f64,
}

impl MeasureArgs {
    pub fn limit(self) -> Duration {
        Duration::from_secs_f64(self.measure_seconds)
    }
}

/// Why this machine must not run tasks, or `None` if it still has the registered hardware class. Without this check,
/// tasks would silently fall back to the CPU if the GPU became unusable.
fn changed(registered: &str, now: anyhow::Result<String>) -> Option<String> {
    let now = match now {
        Ok(now) => now,
        Err(error) => return Some(error.to_string()),
    };
    (registered != now).then(|| {
        format!(
            "the hardware class was {registered} when the worker started but is now {now}; check the GPU and driver, then \
             restart the worker"
        )
    })
}

pub fn seconds(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        Ok(seconds) if (0.0..=SECONDS_MAX).contains(&seconds) => Ok(seconds),
        _ => Err(format!("expected a number of seconds from 0 to {SECONDS_MAX}")),
    }
}

fn cache_bytes(text: &str) -> Result<u64, String> {
    match text.parse() {
        Ok(ByteSize(bytes)) if bytes >= CACHE_BYTES_MIN => Ok(bytes),
        Ok(_) => Err("a cache needs at least 1MiB; to use none, omit --cache".into()),
        Err(_) => Err("expected a size, for example 500MB, 50GiB or 1TiB".into()),
    }
}
