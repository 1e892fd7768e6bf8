//! `imgcalc build`: runs a whole build with an embedded coordinator, and workers on this machine or from pools. Shows
//! live progress and prints the answer at the end.

use crate::run::build::{BuildArgs, on_group, read_spec, to_end};
use crate::run::pools::{self, Fleet};
use crate::show::answer::AnswerArgs;
use imgcalc_client::target::Target;
use std::path::PathBuf;
use tokio::task::block_in_place;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    build: BuildArgs,
    /// Get workers from the pools in this file, such as a Slurm partition, and end them afterwards.
    #[arg(long, value_name = "FILE", conflicts_with = "workers")]
    pools: Option<PathBuf>,
    #[command(flatten)]
    answer: AnswerArgs,
}

pub(crate) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let build = &arguments.build;
    let what = format!("imgcalc build {}", build.spec.display());
    let view = match &arguments.pools {
        Some(path) => {
            let target = &target.for_pools()?;
            let pools = pools::read(path)?;
            let file = read_spec(&build.spec, build.budget)?;
            let fleet = block_in_place(|| Fleet::prepare(&pools, &file.base, &[], &what, target))?;
            fleet
                .serve(None, on_group(&file, build, None, None, Some(&pools), target))
                .await?
        }
        None => to_end(build, &what, &target.here()).await?,
    };
    arguments.answer.give(&view, None, &target.here())
}
