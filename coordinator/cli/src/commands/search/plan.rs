//! `imgcalc plan`: shows what a build would do and cost.

use crate::run::worker_program::time_net;
use crate::show::budgets;
use crate::show::output::{self, Exit, Output};
use imgcalc_client::dry_run::{Rates, dry_run, highest_price, largest_machine};
use imgcalc_client::source::Source;
use imgcalc_client::spec_file::{self};
use imgcalc_client::submit::pool_size;
use imgcalc_client::target::Target;
use imgcalc_client::units::parse_size;
use imgcalc_coordinator::view::{BuildView, Overview};
use imgcalc_planning::build::Build;
use imgcalc_program::note;
use imgcalc_shared::format::Size;
use serde_json::json;
use std::path::PathBuf;
use std::process::Stdio;
use tokio::task::block_in_place;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Build spec, a TOML file.
    spec: PathBuf,
    /// Plan for images of this size, for example 256x256, instead of looking up the dataset.
    #[arg(long, value_parser = parse_size)]
    size: Option<Size>,
    /// Plan for this many workers [default: as in the spec, or those of the group if it has more].
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024))]
    workers: Option<u16>,
    #[command(flatten)]
    output: Output,
}

/// `target` is where this build may have run before; its measured times are then used to resolve relative budgets.
pub(crate) async fn run(arguments: Args, target: Option<&Target>) -> anyhow::Result<()> {
    let file = spec_file::read(&arguments.spec)?;
    let (earlier, overview) = match target {
        Some(target) => look_up(target, &file.spec.name).await.unwrap_or_default(),
        None => Default::default(),
    };
    let budgets = budgets::budgets(&overview.pools);
    let pool = pool_size(&overview).max(file.spec.workers.count.into());
    let earlier = earlier.map(|view| (view.plan(), view));
    let timing = |build: &Build| {
        // Without the dataset, the number of images is unknown.
        if arguments.size.is_some() {
            return Ok(None);
        }
        match block_in_place(|| time_net(Stdio::piped(), build)) {
            Err(error) if !error.is::<Exit>() => {
                note!("the net cannot be timed on this machine: {error:#}");
                Ok(None)
            }
            timed => timed.map(Some),
        }
    };
    let rates = Rates {
        price: highest_price(&overview.pools),
        workers_per_machine: largest_machine(&overview.pools),
        timing: &timing,
    };
    let mut found = dry_run(
        &file,
        arguments.size,
        Some(arguments.workers.map_or(pool, usize::from)),
        earlier.as_ref().map(|(plan, view)| (plan, view)),
        rates,
        &|| false,
    )?;
    found
        .facts
        .extend(budgets::budget_facts(&budgets, found.value.hours));
    let mut value = serde_json::to_value(found.value)?;
    value["budgets"] = json!(budgets);
    arguments.output.print(&value, |_| output::facts(found.facts))?;
    note!(
        "What is trained depends on the times and accuracies that the build measures; this plan assumes them."
    );
    Ok(())
}

/// The latest build of this name, and the workers and pools of a running group.
async fn look_up(target: &Target, name: &str) -> anyhow::Result<(Option<BuildView>, Overview)> {
    let mut source = target.source().await?;
    let overview = match source {
        Source::Running(_) => source.overview().await?,
        Source::Offline(_) => Overview::default(),
    };
    let earlier = match source.find(Some(name)).await {
        Ok(id) => Some(source.view(&id).await?),
        Err(_) => None,
    };
    Ok((earlier, overview))
}
