//! The work that `imgcalc` leaves to this program, because it needs ONNX Runtime or Python.

use anyhow::Context;
use imgcalc_data::local_files::ignore_closed_pipe;
use serde::Serialize;
use std::io::Write;

use crate::{add, hardware, stages, tools};

#[derive(Debug, clap::Subcommand)]
pub enum Job {
    /// Check a model and add it to a base; started by `imgcalc find` and `imgcalc nets add`.
    #[command(hide = true)]
    AddModel(add::model::Args),
    /// Compare a model's answers to pairs of inputs; started by `imgcalc convert --verify`.
    #[command(hide = true)]
    ComparePairs(stages::pairs::Args),
    /// Join a model and its students in one file; started by `imgcalc deploy`.
    #[command(hide = true)]
    DropIn(stages::drop_in::Args),
    /// Check that the tools for a package are installed; started by `imgcalc deploy`.
    #[command(hide = true)]
    CanPackage(tools::Needs),
}

impl Job {
    pub fn run(self) -> anyhow::Result<()> {
        match self {
            Job::AddModel(args) => answer(&add::model::add(&args)?),
            Job::ComparePairs(args) => answer(&stages::pairs::changed(&args, hardware::cores())?),
            Job::DropIn(args) => answer(&stages::drop_in::write(&args)?),
            Job::CanPackage(needs) => answer(&tools::check(&needs)?),
        }
    }
}

/// Prints the result of a subcommand as JSON.
pub fn answer(facts: &impl Serialize) -> anyhow::Result<()> {
    print(&serde_json::to_string(facts)?)
}

pub fn print(line: &str) -> anyhow::Result<()> {
    ignore_closed_pipe(writeln!(std::io::stdout(), "{line}")).context("cannot write to stdout")
}
