//! `imgcalc build`: runs a whole build on this machine with an embedded coordinator and local workers. Shows
//! live progress and prints the answer at the end.

use crate::run::build::{BuildArgs, to_end};
use crate::show::answer::AnswerArgs;
use imgcalc_client::target::Target;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    build: BuildArgs,
    #[command(flatten)]
    answer: AnswerArgs,
}

pub(crate) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let (target, what) = (
        &target.here(),
        format!("imgcalc build {}", arguments.build.spec.display()),
    );
    let view = to_end(&arguments.build, &what, target).await?;
    arguments.answer.give(&view, None, target)
}
