//! `imgcalc ls`: lists builds.

use crate::show::output::{self, ListOutput};
use imgcalc_client::target::Target;
use imgcalc_client::units::date;
use imgcalc_coordinator::view::BuildSummary;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    output: ListOutput,
}

pub(crate) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let mut overview = target.source().await?.overview().await?;
    overview.builds.sort_by_key(|build| build.submitted_at_ms);
    arguments.output.print(&overview.builds, |builds| {
        let has_jobs = builds.iter().any(|build| build.job.is_some());
        let row = |build: &BuildSummary| {
            let cells = [
                build.id.to_string(),
                build.dataset.clone(),
                build.state(),
                format!("{}/{}", build.done, build.expected),
                build.priority.to_string(),
                date(build.submitted_at_ms),
            ];
            let out = build.job.as_ref().map_or(String::new(), |job| job.out.clone());
            cells.into_iter().chain(has_jobs.then_some(out))
        };
        let headings = if has_jobs {
            "build | dataset or source | state | >tasks | >priority | submitted | writes"
        } else {
            "build | dataset | state | >tasks | >priority | submitted"
        };
        output::table(headings, builds.iter().map(row))
    })
}
