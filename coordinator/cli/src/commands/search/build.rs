//! `imgcalc build`: runs a whole build with an embedded coordinator, and workers on this machine or from pools. Shows
//! live progress and prints the answer at the end.

use crate::run::build::{BuildArgs, on_group, to_end};
use crate::run::pools::{self, Fleet};
use crate::show::answer::AnswerArgs;
use anyhow::{Context, ensure};
use imgcalc_client::spec_file::{self, AnySpec, SpecFile};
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

impl Args {
    pub(crate) fn read_spec(&self) -> anyhow::Result<AnySpec> {
        spec_file::read_any(&self.build.spec, self.build.budget)
    }

    /// These arguments as options of `predict` or `convert`.
    pub(crate) fn job_options(&self) -> anyhow::Result<Vec<String>> {
        let build = &self.build;
        ensure!(
            build.profile.is_none() && build.workers.is_none(),
            "--profile and --workers are only for searches; leave them out"
        );
        let mut options = Vec::from_iter(self.answer.for_job()?.is_json().then(|| "--json".to_string()));
        if build.priority != 0 {
            options.push(format!("--priority={}", build.priority));
        }
        if let Some(path) = &self.pools {
            options.push(format!(
                "--pools={}",
                path.to_str().context("the path of --pools is not UTF-8")?
            ));
        }
        Ok(options)
    }
}

pub(crate) async fn run(arguments: Args, file: &SpecFile, target: &Target) -> anyhow::Result<()> {
    let build = &arguments.build;
    let what = format!("imgcalc build {}", build.spec.display());
    let view = match &arguments.pools {
        Some(path) => {
            let target = &target.for_pools()?;
            let pools = pools::read(path)?;
            let fleet = block_in_place(|| Fleet::prepare(&pools, &file.base, &[], &what, target))?;
            fleet
                .serve(None, on_group(file, build, None, None, Some(&pools), target))
                .await?
        }
        None => to_end(file, build, &what, &target.here()).await?,
    };
    arguments.answer.give(&view, None, &target.here())
}
