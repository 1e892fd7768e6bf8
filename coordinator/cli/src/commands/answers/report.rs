//! `imgcalc report`: writes the answer of a build to one HTML file.

use crate::show::output;
use crate::show::report::write;
use imgcalc_client::target::Target;
use imgcalc_data::local_files;
use std::path::PathBuf;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The build: its id, a prefix of its id, or its name [default: the latest build].
    build: Option<String>,
    /// File to write [default: BUILD.html].
    #[arg(long, short, value_name = "FILE")]
    out: Option<PathBuf>,
}

pub(crate) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let view = target.view(arguments.build.as_deref()).await?;
    let plan = view.plan();
    let path = arguments
        .out
        .unwrap_or_else(|| PathBuf::from(format!("{}.html", view.id)));
    write(&view, &plan, &plan.answer(&view.build), &path)?;
    match local_files::is_stdout(&path) {
        true => Ok(()),
        false => output::line(path.display()),
    }
}
