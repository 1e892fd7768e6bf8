//! `imgcalc host`: becomes `imgcalc-host`, which is a program of its own so that it can be installed alone.

use anyhow::Context;
use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::Command;

#[derive(Debug, clap::Args)]
#[command(disable_help_flag = true)]
pub(crate) struct Args {
    /// Packages and options; `imgcalc host --help` describes them.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

/// Returns only if the host cannot be started.
pub(crate) fn run(Args { arguments }: Args) -> anyhow::Result<()> {
    let program = imgcalc_cluster::find_beside("imgcalc-host")
        .context("cannot find imgcalc-host next to this program or in PATH; `make build` builds it")?;
    let error = Command::new(&program).args(arguments).exec();
    Err(error).with_context(|| format!("cannot start {}", program.display()))
}
