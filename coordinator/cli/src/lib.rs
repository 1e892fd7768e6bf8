//! The subcommands of `imgcalc`. Data goes to stdout; progress and hints go to stderr.

mod commands;
mod help;
mod run;
mod show;

use clap::{Parser, Subcommand};
use commands::answers::{explain, explore, profile, report, web};
use commands::builds::{control, logs, ls, status};
use commands::cluster::{certs, coordinator, peers, pools, scale, workers};
use commands::formats::{classify, convert, decode, deploy, encode, host, predict};
use commands::inputs::{data, nets, weights};
use commands::recovery::{maintain, migrate, repair};
use commands::search::{build, confirm, extend, find, plan, refine, submit};
use commands::upkeep::{df, doctor, gc, inspect, rm};
use imgcalc_client::job_spec::JobSpec;
use imgcalc_client::spec_file::AnySpec;
use imgcalc_client::target::{Target, TargetArgs};
use imgcalc_coordinator::ledger::Wanted;
use imgcalc_planning::job::JobKind;
use imgcalc_program::logging;
use show::output::Exit;
use std::process::ExitCode;
use tokio::task::block_in_place;

/// Designs image storage formats and nets for a budget of inference time, on one machine or a GPU cluster.
#[derive(Debug, Parser)]
#[command(name = "imgcalc", version = imgcalc_version::VERSION)]
#[command(arg_required_else_help = true, help_template = help::TEMPLATE, mut_args = help::only(&["to"]))]
#[command(before_help = help::usual_commands(), before_long_help = help::all_commands())]
#[command(after_help = help::MORE, after_long_help = "", mut_subcommand("find", help::find_by_job))]
pub struct Cli {
    #[command(flatten)]
    target: TargetArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Run a model on all your images, and write its answers to a table.
    ///
    /// The same command continues after an interruption, and later handles only new, changed and deleted files.
    #[command(after_help = help::PREDICT_EXAMPLES, mut_args = help::only(&["model", "out", "limit", "faster", "lose", "protect"]))]
    Predict(Box<predict::Args>),
    /// Find a format and a net for a budget, or make a model faster or its images smaller.
    ///
    /// It says beforehand how long that will take. Run the same command again to continue after an interruption.
    #[command(after_help = help::FIND_EXAMPLES)]
    Find(Box<find::Args>),
    /// Run a whole build on this machine, or continue one.
    Build(build::Args),
    /// Run one coordinator of a group.
    ///
    /// To serve a net, use `imgcalc host`.
    Coordinator(coordinator::Args),
    /// Submit a build to a group of coordinators.
    Submit(submit::Args),
    /// Show what a build would do and cost, without running it.
    Plan(plan::Args),
    /// Show the nets of a search and where its winner errs, or list the formats that fit a budget.
    Explore(explore::Args),
    /// Train formats in one bucket of a build, to replace predicted accuracies with measured ones.
    Refine(refine::Args),
    /// Find the cheapest format, and the cheapest JPEG, WebP or AVIF files, that provably lose little accuracy.
    ///
    /// All nets get equal training, and are compared in pairs on unseen images. Options that are left out keep their values
    /// from the build's last confirmation.
    Confirm(confirm::Args),
    /// Continue a build with a larger budget.
    Extend(extend::Args),
    /// Write the recommended net to a package: one ONNX file, ready to serve.
    ///
    /// For a format that has not been confirmed, it first trains the net fully.
    Deploy(deploy::Args),
    /// Serve packages over HTTP and gRPC.
    Host(host::Args),
    /// Classify images, or detect objects in them, with a running `imgcalc host`.
    Classify(classify::Args),
    /// Write the report of a build, or of a table from `imgcalc predict`: one HTML file.
    Report(report::Args),
    /// List builds.
    Ls(ls::Args),
    /// Show the progress of a build, such as a run of `find` or `predict`.
    Status(status::Args),
    /// Give the whole answer of a search, with its reasons, its methods and all warnings.
    ///
    /// It also says why a trial was started, continued, stopped or copied, and why a net was trained or left out. After a sensitivity
    /// analysis, it says what matters in a format.
    Explain(explain::Args),
    /// Print the log of a build.
    Logs(logs::Args),
    /// Pause a build until it is resumed; its trainings then continue from their last checkpoints.
    Pause(control::Args),
    /// Resume a paused or cancelled build.
    Resume(control::Args),
    /// Cancel a build; submitting it again continues it.
    Cancel(control::Args),
    /// Change the priority of a build.
    Priority(control::PriorityArgs),
    /// Retry the abandoned tasks of a build; links that had to start from other weights are retrained.
    Retry(control::RetryArgs),
    /// Check the weights of a build, and make those that are missing or damaged again.
    Repair(repair::Args),
    /// Save all builds and results to one file; coordinators may keep running.
    Backup(maintain::FileArgs),
    /// Load a backup into a new data directory or a new group.
    Restore(maintain::FileArgs),
    /// Tell all builds that their base has moved.
    Relocate(maintain::RelocateArgs),
    /// Check that this machine can train and serve.
    ///
    /// It tries the driver, the libraries, a small training on each device, the base, the coordinators and the host. The output is
    /// meant for a bug report. Secrets from the environment and from URLs are left out.
    Doctor(doctor::Args),
    /// Show how much space is used in the data directory and in bases.
    Df(df::Args),
    /// Remove builds, datasets, nets or weights, and delete the data that only they need.
    Rm(rm::Args),
    /// Delete unused data: old versions of datasets, and leftovers from interrupted work.
    Gc(gc::Args),
    /// Show or change the coordinators of a group.
    Peers(peers::Args),
    /// Start workers when tasks are waiting: on this machine, on Slurm, on Kubernetes, or through your own program.
    Scale(scale::Args),
    /// List the pools that `imgcalc scale` serves.
    Pools(pools::Args),
    /// List workers, or shut one down cleanly.
    Workers(workers::Args),
    /// Show builds, formats and workers in the browser, and start builds from there.
    Web(web::Args),
    /// Measure the times of a build again, or export them.
    Profile(profile::Args),
    /// Create a development CA and credentials for coordinators, workers and clients.
    ///
    /// The private key of the CA is stored unencrypted in DIR/ca. This is fine for development, and for
    /// groups whose DIR stays on one trusted machine. You can also use any other CA. Each certificate's subject
    /// alternative names must include its role as a URI (imgcalc://role/peer, imgcalc://role/worker or
    /// imgcalc://role/client) and, for a peer, its host names.
    Certs(certs::Args),
    /// Store all your images in the recommended way: as ordinary files, or in a format.
    Convert(Box<convert::Args>),
    /// Import, check and inspect datasets.
    Data(data::Args),
    /// List the available nets, or add one to a base.
    Nets(nets::Args),
    /// List the weights in a base that trainings can start from, or add new ones.
    Weights(weights::Args),
    /// Encode images to a storage format, one .ic file each.
    Encode(encode::Args),
    /// Decode .ic files to PNG for viewing.
    Decode(decode::Args),
    /// Show what a stored object or file contains and whether it is intact.
    Inspect(inspect::Args),
    /// Convert the bases and the data directory of the first release (commit 87673cb) into a copy.
    Migrate(migrate::Args),
}

/// Parses the command line, runs the subcommand and returns the exit code.
pub fn main() -> ExitCode {
    let cli: Cli = imgcalc_program::arguments::parse();
    logging::init("warn");
    let Err(error) = run(cli) else {
        return ExitCode::SUCCESS;
    };
    if let Some(Exit(status)) = error.downcast_ref() {
        return ExitCode::from(*status);
    }
    logging::fatal(error);
    ExitCode::FAILURE
}

fn run(cli: Cli) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()?;
    let done = runtime.block_on(async {
        // Resolved on demand, so that subcommands that need no coordinator also work without a home directory
        // or valid credentials.
        let target = || Target::of(cli.target);
        match cli.verb {
            Verb::Predict(arguments) => predict::run(*arguments, target).await,
            Verb::Find(arguments) => find::run(*arguments, &target()?).await,
            Verb::Build(arguments) => match arguments.read_spec()? {
                AnySpec::Search(file) => build::run(arguments, &file, &target()?).await,
                AnySpec::Job(spec) => run_job(&spec, arguments.job_options()?, target()?).await,
            },
            Verb::Coordinator(arguments) => coordinator::run(arguments, &target()?).await,
            Verb::Submit(arguments) => match arguments.read_spec()? {
                AnySpec::Search(file) => submit::run(arguments, &file, &target()?).await,
                AnySpec::Job(spec) => {
                    let target = target()?;
                    run_job(&spec, arguments.job_options(&target).await?, target).await
                }
            },
            Verb::Plan(arguments) => plan::run(arguments, target().ok().as_ref()).await,
            Verb::Explore(arguments) => explore::run(arguments, &target()?).await,
            Verb::Refine(arguments) => refine::run(arguments, &target()?).await,
            Verb::Confirm(arguments) => confirm::run(arguments, &target()?).await,
            Verb::Extend(arguments) => extend::run(arguments, &target()?).await,
            Verb::Deploy(arguments) => deploy::run(arguments, &target()?).await,
            Verb::Host(arguments) => host::run(arguments),
            Verb::Classify(arguments) => classify::run(arguments).await,
            Verb::Report(arguments) => report::run(arguments, target).await,
            Verb::Ls(arguments) => ls::run(arguments, &target()?).await,
            Verb::Status(arguments) => status::run(arguments, &target()?).await,
            Verb::Explain(arguments) => explain::run(arguments, &target()?).await,
            Verb::Logs(arguments) => logs::run(arguments, &target()?).await,
            Verb::Pause(arguments) => control::run(arguments, Wanted::Pause, &target()?).await,
            Verb::Resume(arguments) => control::run(arguments, Wanted::Run, &target()?).await,
            Verb::Cancel(arguments) => control::run(arguments, Wanted::Cancel, &target()?).await,
            Verb::Priority(arguments) => control::priority(arguments, &target()?).await,
            Verb::Retry(arguments) => control::retry(arguments, &target()?).await,
            Verb::Repair(arguments) => repair::run(arguments, &target()?).await,
            Verb::Backup(arguments) => maintain::backup(arguments, &target()?).await,
            Verb::Restore(arguments) => maintain::restore(arguments, &target()?).await,
            Verb::Relocate(arguments) => maintain::relocate(arguments, &target()?).await,
            Verb::Doctor(arguments) => doctor::run(arguments, target()).await,
            Verb::Df(arguments) => df::run(arguments, &target()?).await,
            Verb::Rm(arguments) => rm::run(arguments, &target()?).await,
            Verb::Gc(arguments) => gc::run(arguments, &target()?).await,
            Verb::Peers(arguments) => peers::run(arguments, &target()?).await,
            Verb::Scale(arguments) => scale::run(arguments, &target()?).await,
            Verb::Pools(arguments) => pools::run(arguments, &target()?).await,
            Verb::Workers(arguments) => workers::run(arguments, &target()?).await,
            Verb::Web(arguments) => web::run(arguments, target()?).await,
            Verb::Profile(arguments) => profile::run(arguments, &target()?).await,
            Verb::Convert(arguments) => convert::run(*arguments, &target()?).await,
            Verb::Certs(arguments) => certs::run(arguments),
            Verb::Data(arguments) => data::run(arguments, target).await,
            Verb::Nets(arguments) => block_in_place(|| nets::run(arguments, target)),
            Verb::Weights(arguments) => block_in_place(|| weights::run(arguments)),
            Verb::Encode(arguments) => encode::run(&arguments, target).await,
            Verb::Decode(arguments) => block_in_place(|| decode::run(&arguments)),
            Verb::Inspect(arguments) => block_in_place(|| inspect::run(&arguments)),
            Verb::Migrate(arguments) => block_in_place(|| migrate::run(&arguments)),
        }
    });
    // Open streams must not keep the process alive.
    runtime.shutdown_background();
    done
}

/// Runs the command that a spec stands for, with further options.
async fn run_job(spec: &JobSpec, options: Vec<String>, target: Target) -> anyhow::Result<()> {
    match spec.kind {
        JobKind::Prediction => predict::run(spec.arguments(options)?, || Ok(target)).await,
        JobKind::Conversion => convert::run(spec.arguments(options)?, &target).await,
    }
}
