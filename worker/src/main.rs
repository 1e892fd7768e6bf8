//! `imgcalc-worker` runs the agent. Most of its subcommands are started by other programs.

use anyhow::Context as _;
use bytesize::ByteSize;
use clap::{Args, Parser, Subcommand};
use imgcalc_data::local_files::ignore_closed_pipe;
use imgcalc_data::{Cache, Reach};
use imgcalc_program::logging;
use imgcalc_shared::field::SECONDS_MAX;
use imgcalc_worker::gpus::Division;
use imgcalc_worker::hardware::{self, Device};
use imgcalc_worker::job::Job;
use imgcalc_worker::stages::{Cadence, MEASURE_LIMIT};
use imgcalc_worker::{agent, doctor, runner};
use serde::Serialize;
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::time::Duration;

/// Smallest cache size allowed, in bytes.
const CACHE_BYTES_MIN: u64 = 1 << 20;
/// Subcommands of `imgcalc` that this program had in release 87673cb.
const TOOLS: [&str; 6] = ["data", "nets", "weights", "encode", "decode", "inspect"];

/// Runs the tasks assigned by Image Calculator's coordinators: columns, profiles and trainings.
#[derive(Debug, Parser)]
#[command(
    version = imgcalc_version::VERSION,
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true
)]
struct Cli {
    /// Where nets run.
    #[arg(long, global = true, value_enum, default_value_t = Device::Auto, env = "IMGCALC_DEVICE")]
    device: Device,
    #[command(flatten)]
    agent: AgentArgs,
    #[command(subcommand)]
    verb: Option<Verb>,
}

#[derive(Debug, Args)]
struct AgentArgs {
    /// Addresses of the coordinators, HOST:PORT, separated by commas.
    #[arg(long, required = true, value_delimiter = ',', env = "IMGCALC_COORDINATORS")]
    coordinators: Vec<String>,
    /// Folder containing a worker's credentials, created by `imgcalc certs`; required if a coordinator runs on
    /// another machine.
    #[arg(long, value_name = "DIR", env = "IMGCALC_CREDENTIALS")]
    credentials: Option<PathBuf>,
    /// Name of this worker, unique among running workers [default: host name and process id].
    #[arg(long)]
    name: Option<String>,
    /// Machine that this worker runs on; a profile has exclusive use of its machine [default: its host name].
    #[arg(long = "host")]
    machine: Option<String>,
    /// The only base that this worker accepts, checked at startup. Tasks then reach nothing else, not even through a
    /// link [default: any place that a task names].
    #[arg(long, env = "IMGCALC_BASE")]
    base: Option<String>,
    /// Further folders or URLs that tasks may read and write, such as the source and the --out of a conversion; separated by commas.
    #[arg(long, value_name = "PLACE", value_delimiter = ',', requires = "base")]
    #[arg(env = "IMGCALC_ALLOW")]
    allow: Vec<String>,
    /// Number of threads that a training or profile may use [default: all cores, divided by --workers].
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024))]
    threads: Option<u16>,
    #[command(flatten)]
    devices: DevicesArgs,
    /// Run this many workers, each on GPUs of its own, to use all GPUs of a machine. Their names end in .0, .1 and so on.
    #[arg(long, value_name = "N", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=64))]
    workers: u16,
    /// Let --workers exceed the number of GPUs, which they then take in turn. Small formats leave most of a GPU idle. A
    /// profile still has the machine to itself.
    #[arg(long)]
    share_gpus: bool,
    /// Number of worker programs that were started on this machine before this one.
    #[arg(long, hide = true, env = "IMGCALC_GPU_TURN")]
    gpu_turn: Option<u16>,
    #[command(flatten)]
    cache: CacheArgs,
    #[command(flatten)]
    cadence: CadenceArgs,
    #[command(flatten)]
    measure: MeasureArgs,
    /// Time allowed for shutting down after SIGTERM, SIGINT or a drain, in seconds: three quarters to write a checkpoint,
    /// the rest to report it.
    #[arg(long, default_value_t = 20.0, value_parser = seconds)]
    grace_seconds: f64,
    /// Seconds to keep looking for a coordinator at startup.
    #[arg(long, default_value_t = 60.0, value_parser = seconds)]
    connect_seconds: f64,
    /// Seconds to keep working after losing contact with all coordinators [default: set by the coordinator].
    #[arg(long, value_parser = seconds)]
    orphan_seconds: Option<f64>,
    /// Shut down after this many seconds without a task, or earlier if the coordinators expect none soon [default:
    /// wait for work forever].
    #[arg(long, value_parser = seconds)]
    idle_seconds: Option<f64>,
    /// Shut down, as on SIGTERM, when this cloud announces that it is about to reclaim the machine.
    #[arg(long, value_name = "CLOUD")]
    notice: Option<agent::Cloud>,
    /// Exit when stdin closes, so that the program that started this worker never leaves it behind.
    #[arg(long)]
    exit_with_stdin: bool,
}

#[derive(Clone, Copy, Debug, Args)]
struct DevicesArgs {
    /// Number of devices that a training uses in parallel; each computes part of every batch. On a machine without a
    /// GPU, each is a process with its own threads. All other tasks use one device.
    #[arg(long, value_name = "N", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=64))]
    devices: u16,
}

#[derive(Clone, Debug, Args)]
struct CacheArgs {
    /// Folder on a local disk for caching data from remote bases; workers on one machine may share it [default: no
    /// cache].
    #[arg(long, value_name = "DIR", env = "IMGCALC_CACHE")]
    cache: Option<PathBuf>,
    /// Maximum size of the cache, in bytes or with a unit, such as 500MB, 50GiB or 1TiB; the least recently used data
    /// is removed first.
    #[arg(long, value_name = "BYTES", default_value = "50GiB", value_parser = cache_bytes)]
    #[arg(env = "IMGCALC_CACHE_BYTES_MAX")]
    cache_bytes_max: u64,
}

impl CacheArgs {
    fn open(&self) -> anyhow::Result<Option<Arc<Cache>>> {
        let open = |folder: &PathBuf| Cache::open(folder, self.cache_bytes_max).map(Arc::new);
        Ok(self.cache.as_ref().map(open).transpose()?)
    }
}

#[derive(Clone, Copy, Debug, Args)]
struct CadenceArgs {
    /// Write a checkpoint at the end of an epoch if the previous checkpoint is at least this many seconds old; 0 means
    /// after every epoch.
    #[arg(
        long,
        alias = "checkpoint-seconds",
        value_name = "SECONDS",
        default_value_t = 10.0
    )]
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
struct MeasureArgs {
    /// Time limit for each measurement of a profile, in seconds. At least 15 repeats are measured, even if they take
    /// longer. 0 gives rough times from 5.
    #[arg(long, value_name = "SECONDS", default_value_t = MEASURE_LIMIT.as_secs_f64(), hide = true)]
    #[arg(value_parser = seconds, env = "IMGCALC_MEASURE_SECONDS")]
    measure_seconds: f64,
}

impl MeasureArgs {
    fn limit(self) -> Duration {
        Duration::from_secs_f64(self.measure_seconds)
    }
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Run the jobs that arrive on stdin; started by the agent.
    #[command(hide = true)]
    Runner {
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
        companion: bool,
        #[command(flatten)]
        cache: CacheArgs,
        #[command(flatten)]
        cadence: CadenceArgs,
        #[command(flatten)]
        measure: MeasureArgs,
    },
    #[command(flatten)]
    Job(Job),
    /// Check the devices of this machine; started by `imgcalc doctor`.
    #[command(hide = true)]
    Doctor,
    /// Run a small training; started by `doctor`.
    #[command(hide = true)]
    Trial(doctor::TrialArgs),
    /// Print the hardware class of this machine; a profile is valid for one hardware class only.
    Hardware {
        /// Number of threads that profiles use, which is part of the class [default: all cores].
        #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024))]
        threads: Option<u16>,
        #[command(flatten)]
        devices: DevicesArgs,
    },
}

fn main() -> ExitCode {
    if std::env::args_os()
        .nth(1)
        .is_some_and(|verb| TOOLS.iter().any(|tool| verb == *tool))
    {
        logging::init("info");
        logging::fatal(forward());
        return ExitCode::FAILURE;
    }
    let cli: Cli = imgcalc_program::arguments::parse();
    logging::init("info");
    match run(cli) {
        Ok(()) => imgcalc_engine::exit(0),
        Err(error) => {
            logging::fatal(error);
            ExitCode::FAILURE
        }
    }
}

/// Becomes `imgcalc` with the same arguments. Returns only if that fails.
fn forward() -> anyhow::Error {
    let beside = std::env::current_exe().map(|this| this.with_file_name("imgcalc"));
    let program = beside.ok().filter(|program| program.is_file());
    let error = Command::new(program.unwrap_or("imgcalc".into()))
        .args(std::env::args_os().skip(1))
        .exec();
    anyhow::Error::new(error).context("this subcommand needs imgcalc, next to this program or in PATH")
}

fn run(cli: Cli) -> anyhow::Result<()> {
    if matches!(
        cli.verb,
        Some(Verb::Job(Job::AddNet(_) | Job::Pace(_)) | Verb::Trial(_))
    ) {
        hardware::load_and_try(cli.device)?;
    }
    match cli.verb {
        None => run_agent(cli.agent, cli.device),
        Some(Verb::Runner {
            base,
            reach,
            threads,
            devices: DevicesArgs { devices },
            hardware: registered,
            companion,
            cache,
            cadence,
            measure,
        }) => {
            if !reach.is_empty() {
                Reach::of(&reach)?.enforce();
            }
            runner::ignore_signals().context("cannot handle signals")?;
            let loaded = hardware::load(registered.as_deref().map_or(cli.device, Device::of_class));
            imgcalc_engine::set_threads(threads.into());
            tracing::debug!(engine = imgcalc_engine::fingerprint(), "starting");
            // A companion can use only its own device, so it has a different hardware class.
            let registered = registered.filter(|_| !companion);
            let options = runner::Options {
                base,
                // The agent refuses an unusable cache at startup. A cache that breaks later must not stop the tasks.
                cache: cache.open().unwrap_or_else(|error| {
                    tracing::warn!("caching is disabled: {error:#}");
                    None
                }),
                threads,
                devices,
                cadence: cadence.into(),
                measure_limit: measure.limit(),
                requires_gpu: cli.device == Device::Cuda,
                unfit: match loaded {
                    Ok(cuda) => registered
                        .and_then(|class| changed(&class, hardware::class(cuda.as_ref(), threads, devices))),
                    Err(refusal) => Some(refusal.to_string()),
                },
            };
            match companion {
                true => ignore_closed_pipe(runner::accompany(&options))
                    .context("cannot take part in the training of another runner"),
                false => ignore_closed_pipe(runner::run(options)).context("cannot write to the agent"),
            }
        }
        Some(Verb::Job(job)) => answer(&job.run(cores())?),
        Some(Verb::Doctor) => answer(&doctor::check(cli.device, cores())),
        Some(Verb::Trial(args)) => answer(&doctor::train(&args)?),
        Some(Verb::Hardware {
            threads,
            devices: DevicesArgs { devices },
        }) => {
            let cuda = hardware::load_and_try(cli.device)?;
            print(&hardware::class(
                cuda.as_ref(),
                threads.unwrap_or_else(cores),
                devices,
            )?)
        }
    }
}

fn answer(facts: &impl Serialize) -> anyhow::Result<()> {
    print(&serde_json::to_string(facts)?)
}

fn print(line: &str) -> anyhow::Result<()> {
    ignore_closed_pipe(writeln!(std::io::stdout(), "{line}")).context("cannot write to stdout")
}

fn run_agent(args: AgentArgs, device: Device) -> anyhow::Result<()> {
    let division = Division {
        workers: args.workers,
        devices: args.devices.devices,
        shares: args.share_gpus,
        turn: args.gpu_turn.unwrap_or(0),
    };
    let divides = device != Device::Cpu && (args.workers > 1 || args.gpu_turn.is_some());
    let options = agent::Options {
        device,
        gpus: if divides { division.visible()? } else { Vec::new() },
        coordinators: args.coordinators,
        credentials: args.credentials,
        name: args.name,
        machine: args.machine,
        base: args.base,
        allow: args.allow,
        threads: args.threads.unwrap_or_else(|| (cores() / args.workers).max(1)),
        devices: args.devices.devices,
        workers: args.workers,
        // Opened here only to report an unusable cache at startup.
        cache: args.cache.open()?.and(args.cache.cache),
        cache_bytes_max: args.cache.cache_bytes_max,
        program: std::env::current_exe().context("cannot find this executable")?,
        cadence: args.cadence.into(),
        measure_limit: args.measure.limit(),
        grace: Duration::from_secs_f64(args.grace_seconds),
        connect: Duration::from_secs_f64(args.connect_seconds),
        orphan_override: args.orphan_seconds.map(Duration::from_secs_f64),
        idle: args.idle_seconds.map(Duration::from_secs_f64),
        notice: args.notice,
    };
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .context("cannot start threads")?;
    let ended = runtime.block_on(async {
        tokio::select! {
            result = agent::run(options) => result.map_err(anyhow::Error::from),
            // Dropping the agent kills its runner.
            () = agent::end_of_stdin(), if args.exit_with_stdin => Ok(()),
        }
    });
    runtime.shutdown_background();
    ended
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

fn cores() -> u16 {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    u16::try_from(cores).unwrap_or(1024).min(1024)
}

fn seconds(text: &str) -> Result<f64, String> {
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
