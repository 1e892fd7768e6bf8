//! `imgcalc profile export`: writes measured times and sizes to a file, for use by builds elsewhere, even on
//! machines of another hardware class.

use imgcalc_client::recorded;
use imgcalc_client::target::Target;
use imgcalc_coordinator::ledger::Record;
use imgcalc_data::local_files;
use imgcalc_planning::plan::{Results, Stage};
use imgcalc_program::{note, printable};
use std::path::PathBuf;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// Write the profile of a build to a file for the --profile option of `imgcalc build` and `imgcalc submit`.
    Export {
        /// The build: its id, a prefix of its id, or its name [default: the latest build].
        build: Option<String>,
        /// File to write.
        #[arg(long, short, value_name = "FILE")]
        out: PathBuf,
    },
}

pub(crate) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let Verb::Export { build, out } = arguments.verb;
    let view = target.view(build.as_deref()).await?;
    let plan = view.plan();
    // A build that has moved may have two.
    let class = plan.findings.hardware.as_deref();
    let profiles = plan
        .tasks
        .iter()
        .filter(|planned| planned.stage == Stage::Profile && planned.task.hardware() == class);
    let records: Vec<Record> = profiles
        .filter_map(|planned| {
            let outcome = view.results.outcome(&planned.id)?.clone();
            Some(Record {
                task: planned.task.clone(),
                outcome,
            })
        })
        .collect();
    anyhow::ensure!(!records.is_empty(), "build {} has no profile yet", view.id);
    let bytes = recorded::seal(&records);
    local_files::write(&out, &bytes)?;
    note!(
        "wrote {} profile results for {} to {}",
        records.len(),
        printable(class.unwrap_or_default()),
        out.display()
    );
    Ok(())
}
