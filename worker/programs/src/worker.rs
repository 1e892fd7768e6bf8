//! `imgcalc-worker` runs the agent. Most of its subcommands are started by other programs.
//!
//! This file must name neither the trainer's crate nor the engine, or the program would link libtorch.

use anyhow::Context as _;
use clap::{Args, Parser, Subcommand};
use imgcalc_data::local_files::ignore_closed_pipe;
use imgcalc_program::logging;
use imgcalc_version::VERSION;
use imgcalc_worker::gpus::{self, Division};
use imgcalc_worker::hardware::{self, Device, cores};
use imgcalc_worker::job::{Job, answer, print};
use imgcalc_worker::runner::arguments::{
    CacheArgs, CadenceArgs, DevicesArgs, MeasureArgs, RunnerArgs, seconds,
};
use imgcalc_worker::{agent, runner, stages, trainer};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

/// Runs the tasks assigned by Image Calculator's coordinators: columns, profiles and trainings.
#[derive(Debug, Parser)]
#[command(
    version = VERSION,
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

#[derive(Debug, Subcommand)]
enum Verb {
    /// Run the jobs that arrive on stdin; started by the agent.
    #[command(hide = true)]
    Runner {
        #[command(flatten)]
        args: RunnerArgs,
        /// Stay in this program, for tasks that need no libtorch.
        #[arg(long)]
        without_trainer: bool,
    },
    /// Run the tasks that arrive on stdin; started by `imgcalc predict`.
    #[command(hide = true)]
    RunTasks {
        /// The number of a GPU for the models [default: all].
        #[arg(long)]
        gpu: Vec<u8>,
    },
    /// Run a tiny model on each GPU; started by `imgcalc doctor` and `imgcalc find`.
    #[command(hide = true)]
    TryGpus,
    #[command(flatten)]
    Job(Job),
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
    logging::init("info");
    let verb = std::env::args_os().nth(1).unwrap_or_default();
    let ended = match verb.to_str() {
        Some(verb) if trainer::VERBS.contains(&verb) => Err(trainer::exec(VERSION)),
        _ => run(imgcalc_program::arguments::parse()),
    };
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            logging::fatal(error);
            ExitCode::FAILURE
        }
    }
}

fn run(cli: Cli) -> anyhow::Result<()> {
    match cli.verb {
        None => run_agent(cli.agent, cli.device),
        Some(Verb::Runner {
            args,
            without_trainer,
        }) => {
            if !without_trainer {
                return Err(trainer::exec(VERSION));
            }
            let options = args.set_up(cli.device, hardware::choose)?;
            ignore_closed_pipe(runner::run::<stages::Context>(options)).context("cannot write to the agent")
        }
        Some(Verb::RunTasks { gpu }) => runner::local::run::<stages::Context>(cli.device, gpu, |device| {
            Ok(hardware::choose(device)?.map_or(0, |cuda| cuda.driver.gpus.len()))
        }),
        Some(Verb::TryGpus) => {
            let count = hardware::choose(cli.device)?.map_or(0, |cuda| cuda.driver.gpus.len());
            answer(&gpus::try_for_models(count.try_into()?))
        }
        Some(Verb::Job(job)) => job.run(),
        Some(Verb::Hardware {
            threads,
            devices: DevicesArgs { devices },
        }) => {
            let cuda = hardware::choose(cli.device)?;
            if cuda.is_some() {
                trainer::try_gpu(VERSION, cli.device)?;
            }
            print(&hardware::class(
                cuda.as_ref(),
                threads.unwrap_or_else(cores),
                devices,
            )?)
        }
    }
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
        gpu_group: gpus::group(args.gpu_turn.is_some()),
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
