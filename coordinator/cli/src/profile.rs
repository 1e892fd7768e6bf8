//! `imgcalc profile export`: writes measured times and sizes to a file, for use by builds elsewhere, even on
//! machines of another hardware class.

use super::target::Target;
use anyhow::{Context, bail};
use imgcalc_coordinator::ledger::Record;
use imgcalc_data::local_files;
use imgcalc_planning::build::Build;
use imgcalc_planning::plan::{Results, Stage};
use imgcalc_program::{note, printable};
use imgcalc_shared::envelope;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

const PROFILE: (&str, u32) = ("imgcalc-profile", 1);

#[derive(Debug, clap::Args)]
pub(super) struct Args {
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

pub(super) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let Verb::Export { build, out } = arguments.verb;
    let view = target.view(build.as_deref()).await?;
    let plan = view.plan();
    let profiles = plan
        .tasks
        .iter()
        .filter(|planned| planned.stage == Stage::Profile);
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
    let bytes = envelope::seal(PROFILE.0, PROFILE.1, &records);
    local_files::write(&out, &bytes)?;
    note!(
        "wrote {} profile results for {} to {}",
        records.len(),
        printable(&view.build.hardware),
        out.display()
    );
    Ok(())
}

/// A profile from a file.
pub(super) struct Recorded {
    path: PathBuf,
    /// The hardware class on which it was measured.
    pub(super) hardware: String,
    records: Vec<Record>,
}

/// Reads a recorded profile.
pub(super) fn read(path: &Path) -> anyhow::Result<Recorded> {
    let bytes = std::fs::read(path).with_context(|| format!("cannot read the profile {}", path.display()))?;
    let records: Vec<Record> = envelope::open(PROFILE.0, PROFILE.1, &bytes)
        .with_context(|| format!("the profile {} cannot be used", path.display()))?;
    let classes: BTreeSet<&str> = records
        .iter()
        .filter_map(|record| record.task.hardware())
        .collect();
    let classes: Vec<&str> = classes.into_iter().collect();
    let [hardware] = classes[..] else {
        bail!(
            "the profile {} cannot be used: it must cover exactly one hardware class, but covers {}",
            path.display(),
            classes.len()
        );
    };
    Ok(Recorded {
        path: path.into(),
        hardware: hardware.into(),
        records,
    })
}

impl Recorded {
    /// The results, if the build is for the hardware class on which they were measured.
    pub(super) fn of(self, build: &Build) -> anyhow::Result<Vec<Record>> {
        anyhow::ensure!(
            self.hardware == build.hardware,
            "the profile {} was measured on {}, but the build is for {}; leave out the hardware class to use the one from the \
             profile",
            self.path.display(),
            printable(&self.hardware),
            printable(&build.hardware)
        );
        Ok(self.records)
    }
}
