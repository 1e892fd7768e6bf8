//! `imgcalc pools`: shows the pools of workers that `imgcalc scale` serves.

use crate::show::output::{self, ListOutput};
use imgcalc_client::target::Target;
use imgcalc_client::units;
use imgcalc_coordinator::view::PoolView;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    output: ListOutput,
}

pub(crate) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let overview = target.source().await?.overview().await?;
    arguments.output.print(&overview.pools, |pools| {
        let headings =
            "pool | place | hardware | >wanted | >busy | >idle | >starting | >queued | >failed | >max | >GPU time | note";
        output::table(headings, pools.iter().map(row))
    })
}

fn row(pool: &PoolView) -> [String; 12] {
    let seen = &pool.seen;
    let used = units::duration(3600.0 * pool.hours);
    let used = match pool.hours_max {
        Some(hours) => format!("{used} of {hours} h"),
        None => used,
    };
    let hardware = pool.hardware.clone().unwrap_or_else(|| "-".into());
    let counts = [
        pool.wanted(),
        seen.busy,
        seen.idle,
        seen.starting,
        seen.queued,
        pool.failed,
        pool.max,
    ];
    let [wanted, busy, idle, starting, queued, failed, max] = counts.map(|count| count.to_string());
    let note = pool.note().cloned().unwrap_or_else(|| "-".into());
    [
        pool.name.clone(),
        pool.place.clone(),
        hardware,
        wanted,
        busy,
        idle,
        starting,
        queued,
        failed,
        max,
        used,
        note,
    ]
}
