//! `imgcalc workers`: lists the workers of a group, or shuts one of them down.

use crate::show::output::{self, ListOutput};
use crate::show::progress;
use anyhow::Context;
use comfy_table::Table;
use imgcalc_client::source::Source;
use imgcalc_client::target::Target;
use imgcalc_client::units;
use imgcalc_coordinator::view::{Overview, Trouble, WorkerView};
use imgcalc_program::{note, printable};
use imgcalc_proto::v1::DrainRequest;
use imgcalc_proto::v1::builds_client::BuildsClient;
use std::time::Duration;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// List the workers that have reported recently.
    List {
        #[command(flatten)]
        output: ListOutput,
    },
    /// Make a worker store a checkpoint, return its task and shut down; waits until it is gone.
    Drain {
        /// Name of the worker.
        worker: String,
        /// Cancel an earlier drain, so that the worker keeps working.
        #[arg(long)]
        cancel: bool,
        /// Return without waiting.
        #[arg(long)]
        no_wait: bool,
    },
}

/// How often to check the drain and repeat it if necessary: a new leader does not know about it.
const DRAIN_POLL: Duration = Duration::from_secs(1);
/// A worker is gone if it is missing from the list this many times in a row. An idle worker needs a moment to find a new
/// leader.
const MISSED_MAX: u32 = 3;

pub(crate) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    match arguments.verb {
        Verb::List { output } => {
            let overview = target.source().await?.overview().await?;
            let value = serde_json::to_value(&overview.workers)?;
            output.print(&value, |_| table(&overview.workers))
        }
        Verb::Drain {
            worker,
            cancel,
            no_wait,
        } => drain(target, &worker, cancel, no_wait).await,
    }
}

fn table(workers: &[WorkerView]) -> Table {
    let row = |worker: &WorkerView| {
        let troubles = worker.troubles.iter().map(words);
        let troubles: Vec<String> = troubles.chain(worker.left_out.iter().cloned()).collect();
        let state = if worker.is_silent {
            "silent"
        } else if worker.draining {
            "draining"
        } else {
            "active"
        };
        [
            worker.name.clone(),
            worker.machine.clone(),
            worker.hardware.clone().unwrap_or_else(|| "-".into()),
            state.into(),
            worker.task.clone().unwrap_or_else(|| "-".into()),
            progress::reads_words(&worker.reads).unwrap_or_else(|| "-".into()),
            if troubles.is_empty() {
                "-".into()
            } else {
                troubles.join("\n")
            },
        ]
    };
    let headings = "worker | machine | hardware | state | task | read | *trouble";
    output::table(headings, workers.iter().map(row))
}

fn words(trouble: &Trouble) -> String {
    let (since, until) = (units::date(trouble.since_ms), units::date(trouble.until_ms));
    format!(
        "{} (since {since}; not tried again before {until})",
        printable(&trouble.what)
    )
}

async fn drain(target: &Target, worker: &str, cancel: bool, no_wait: bool) -> anyhow::Result<()> {
    let group = target.group().await?;
    let mut source = Source::Running(group.clone());
    // Fetched before the drain, so a leader that does not know about the drain has a later term than this one.
    let before = source.overview().await?;
    let process = find(&before, worker).map(|known| known.process);
    let process = process.with_context(|| {
        format!("there is no worker {worker:?}; `imgcalc workers list` shows all workers")
    })?;
    let request = DrainRequest {
        worker: worker.into(),
        cancel,
    };
    group.call(BuildsClient::drain, request.clone()).await?;
    let worker_name = worker;
    let worker = printable(worker);
    if cancel {
        note!("worker {worker} will keep working");
        return Ok(());
    }
    note!("worker {worker} will store a checkpoint, return its task and shut down");
    if no_wait {
        return Ok(());
    }
    let (mut term, mut missed) = (before.term, 0);
    loop {
        tokio::time::sleep(DRAIN_POLL).await;
        let overview = source.overview().await?;
        let known = find(&overview, worker_name);
        missed = known.map_or(missed + 1, |_| 0);
        match known {
            None if missed < MISSED_MAX => {}
            Some(known) if known.process == process && known.draining => {}
            Some(known) if known.process == process => {
                anyhow::ensure!(
                    overview.term != term,
                    "worker {worker} will keep working: the drain was cancelled"
                );
                term = overview.term;
                group.call(BuildsClient::drain, request.clone()).await?;
            }
            // Another process may already have taken its name.
            _ => {
                note!("worker {worker} is gone");
                return Ok(());
            }
        }
    }
}

fn find<'a>(overview: &'a Overview, worker: &str) -> Option<&'a WorkerView> {
    overview.workers.iter().find(|known| known.name == worker)
}
