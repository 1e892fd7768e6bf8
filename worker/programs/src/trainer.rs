//! `imgcalc-trainer` is the only program that links libtorch.

use anyhow::Context as _;
use clap::{Parser, Subcommand};
use imgcalc_data::local_files::ignore_closed_pipe;
use imgcalc_program::logging;
use imgcalc_trainer::stages::{self, Context};
use imgcalc_trainer::{add, device, doctor, pace, package};
use imgcalc_version::VERSION;
use imgcalc_worker::hardware::{Device, cores, uses_gpu};
use imgcalc_worker::job::answer;
use imgcalc_worker::runner::arguments::RunnerArgs;
use imgcalc_worker::runner::{self, Stages};
use imgcalc_worker::trainer;
use std::process::ExitCode;

/// Trains and runs nets for `imgcalc-worker`, which starts this program when it needs it.
#[derive(Debug, Parser)]
#[command(name = trainer::NAME, version = VERSION)]
struct Cli {
    /// Where nets run.
    #[arg(long, global = true, value_enum, default_value_t = Device::Auto, env = "IMGCALC_DEVICE")]
    device: Device,
    #[command(subcommand)]
    verb: Verb,
}

// `imgcalc-worker` passes on those that `trainer::VERBS` lists.
#[derive(Debug, Subcommand)]
enum Verb {
    /// Run the jobs that arrive on stdin; started by the agent.
    Runner(RunnerArgs),
    /// Print why libtorch cannot use the GPU, or null; started by `imgcalc-worker hardware`.
    TryGpu,
    /// Check a net and add it to a base; started by `imgcalc nets add`.
    AddNet(add::net::Args),
    /// Check weights and add them to a base; started by `imgcalc weights add`.
    AddWeights(add::weights::Args),
    /// Write a trained net to a package; started by `imgcalc deploy`.
    Package(package::Args),
    /// Write a trained net as a model; started by `imgcalc find`.
    ExportModel(package::Export),
    /// Run the tasks that arrive on stdin, such as trainings of students; started by `imgcalc predict`.
    RunTrainerTasks,
    /// Measure how fast a net is trained; started by `imgcalc find`.
    Pace(pace::Args),
    /// Check the devices of this machine; started by `imgcalc doctor`.
    Doctor,
    /// Run a small training; started by `doctor`.
    Trial(doctor::TrialArgs),
}

fn main() -> ExitCode {
    logging::init("info");
    // Another version may have other arguments, so this check comes first.
    match trainer::check_version(VERSION).and_then(|()| run(imgcalc_program::arguments::parse())) {
        Ok(()) => imgcalc_engine::exit(0),
        Err(error) => {
            logging::fatal(error);
            ExitCode::FAILURE
        }
    }
}

fn run(cli: Cli) -> anyhow::Result<()> {
    if matches!(cli.verb, Verb::AddNet(_) | Verb::Pace(_) | Verb::Trial(_)) {
        device::load_and_try(cli.device)?;
    }
    match cli.verb {
        Verb::Runner(args) => run_jobs(args, cli.device),
        Verb::TryGpu => answer(&device::load_and_try(cli.device).err().map(|why| why.to_string())),
        Verb::AddNet(args) => answer(&add::net::add(&args)?),
        Verb::AddWeights(args) => answer(&add::weights::add(&args)?),
        Verb::Package(args) => {
            // If `imgcalc deploy` is killed, nobody takes the package.
            rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
            answer(&package::write(&args)?)
        }
        Verb::ExportModel(args) => answer(&package::export(&args)?),
        Verb::RunTrainerTasks => runner::local::run::<Context>(cli.device, Vec::new(), |wanted| {
            device::load_and_try(wanted)?;
            Ok(uses_gpu().into())
        }),
        Verb::Pace(args) => answer(&pace::measure(&args)?),
        Verb::Doctor => answer(&doctor::check(cli.device, cores())),
        Verb::Trial(args) => answer(&doctor::train(&args)?),
    }
}

fn run_jobs(args: RunnerArgs, wanted: Device) -> anyhow::Result<()> {
    let is_companion = args.companion;
    let options = args.set_up(wanted, |wanted| Ok(device::load(wanted)?.map(|(cuda, _)| cuda)))?;
    imgcalc_engine::set_threads(options.threads.into());
    tracing::debug!(engine = imgcalc_engine::fingerprint(), "starting");
    if is_companion {
        ignore_closed_pipe(stages::accompany(|| Context::open(&options)))
            .context("cannot take part in the training of another runner")
    } else {
        ignore_closed_pipe(runner::run::<Context>(options)).context("cannot write to the agent")
    }
}
