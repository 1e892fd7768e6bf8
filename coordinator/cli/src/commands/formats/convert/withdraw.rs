//! `imgcalc convert --withdraw`: stops a group's work on a conversion.

use super::Args;
use anyhow::ensure;
use imgcalc_client::control::direct;
use imgcalc_client::job::unfinished;
use imgcalc_client::source::Source;
use imgcalc_client::target::Target;
use imgcalc_coordinator::ledger::Wanted;
use imgcalc_coordinator::view::BuildView;
use imgcalc_planning::job::JobWork;
use imgcalc_program::printable;
use serde_json::json;

/// Neither the source nor `--out` needs to exist. `view` is the build of `--like`.
pub(super) async fn run(
    arguments: &Args,
    view: &BuildView,
    mut builds: Source,
    target: &Target,
) -> anyhow::Result<()> {
    let out = arguments.out_url()?;
    let mut hints = Vec::new();
    let mut jobs = Vec::new();
    for job in unfinished(&mut builds).await? {
        if let JobWork::Conversion(conversion) = job.job.work {
            let name = if conversion.name.is_empty() {
                String::new()
            } else {
                format!(" with --name {}", conversion.name)
            };
            hints.push(format!("; there is one to {}{name}", conversion.out));
            if conversion.out == out {
                jobs.push((job.id, conversion.name));
            }
        }
    }
    drop(builds);
    // Several datasets may be converted to one base.
    if arguments.name.is_some() || jobs.len() > 1 {
        let meant = arguments.name.as_ref().unwrap_or(&view.build.name);
        jobs.retain(|(_, name)| name.is_empty() || name == meant);
    }
    ensure!(
        !jobs.is_empty(),
        "there is no such unfinished conversion to {out}{}",
        printable(hints.concat())
    );
    for (id, _) in jobs {
        direct(&id.0, Some(Wanted::Cancel), None, target).await?;
    }
    arguments.output.print(&json!({"complete": false, "withdrawn": true, "out": out}), |_| {
        format!("The conversion to {out} is withdrawn. What is done stays there, and the command without --withdraw continues.")
    })
}
