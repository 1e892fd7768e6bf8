//! `imgcalc extend`: gives a build or its search a larger budget, or lets more of its trials run concurrently.

use crate::run::amendment::{HowArgs, amend, raise_job_budget};
use anyhow::{Context, bail};
use imgcalc_client::target::Target;
use imgcalc_planning::budget::Limit;
use imgcalc_planning::build::Amendment;
use imgcalc_planning::search::{Budget, Hours};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The build: its id, a prefix of its id, or its name.
    build: String,
    /// The most worker time or money for the whole build, including what it has spent, such as 2h or 80USD.
    #[arg(long, value_name = "AMOUNT", conflicts_with_all = ["trainings", "epochs", "wall_hours", "gpu_hours", "parallel"])]
    budget: Option<Limit>,
    /// Maximum number of trials or nets that the search may start in total, including those already started.
    #[arg(long, value_name = "N")]
    trainings: Option<u32>,
    /// Maximum number of epochs that the search may train in total, including those already trained.
    #[arg(long, value_name = "N")]
    epochs: Option<u64>,
    /// Maximum wall-clock hours of training, regardless of how many trials run concurrently, including hours already used.
    #[arg(long, value_name = "HOURS")]
    wall_hours: Option<Hours>,
    /// Maximum device hours of training, summed over all devices, including hours already used.
    #[arg(long, value_name = "HOURS")]
    gpu_hours: Option<Hours>,
    /// Number of trials that a search over hyper-parameters runs concurrently from now on.
    #[arg(long, value_name = "N", conflicts_with_all = ["trainings", "epochs", "wall_hours", "gpu_hours"])]
    parallel: Option<u16>,
    #[command(flatten)]
    how: HowArgs,
}

pub(crate) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let mut source = target.source().await?;
    let build = source.find_any(Some(&arguments.build)).await?;
    let id = build.id;
    if let Some(job) = build.job {
        let limit = arguments
            .budget
            .with_context(|| format!("build {id} is a {}, so only --budget extends it", job.kind))?;
        return raise_job_budget(source, &id, limit, &arguments.how, target).await;
    }
    let before = source.view(&id).await?;
    let more = Budget {
        trainings: arguments.trainings,
        epochs: arguments.epochs,
        wall_hours: arguments.wall_hours,
        gpu_hours: arguments.gpu_hours,
    };
    let amendment = match (arguments.budget, arguments.parallel) {
        (Some(limit), _) => Amendment::Grant(limit.into()),
        (None, Some(slots)) => Amendment::Slots { slots, after: 0 },
        (None, None) => Amendment::Budget(more),
    };
    if let Some(why) = before.build.unfit(&amendment) {
        bail!("{why}");
    }
    if let Some((now, asked)) = before.build.limit().zip(arguments.budget)
        && asked.amount < now.amount
    {
        bail!("build {id} already has a budget of {now}; ask for more");
    }
    let now = before
        .build
        .search_budget()
        .filter(|_| matches!(amendment, Amendment::Budget(_)));
    if let Some(now) =
        now.filter(|now| now.raised(more) == *now && !before.build.amendments.contains(&amendment))
    {
        bail!("the search in {id} already has a budget of {now}; ask for more");
    }
    match amend(source, &before, &amendment, "extend", &arguments.how, target).await? {
        Some(after) => arguments.how.answer.give(&after, None, target),
        None => Ok(()),
    }
}
