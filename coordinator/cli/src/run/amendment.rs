//! Requests an amendment to a build and waits for it to finish. Running coordinators do the work; if there are
//! none, this process does it.

use crate::run::job::follow;
use crate::run::local::LocalCoordinator;
use crate::show::answer::AnswerArgs;
use crate::show::job::status_text;
use crate::show::watch;
use anyhow::bail;
use imgcalc_client::control::NOT_RUNNING;
use imgcalc_client::first_weights;
use imgcalc_client::job_status::JobStatus;
use imgcalc_client::offline::open_alone;
use imgcalc_client::source::Source;
use imgcalc_client::target::Target;
use imgcalc_coordinator::ledger::BuildPhase;
use imgcalc_coordinator::view::BuildView;
use imgcalc_planning::budget::Limit;
use imgcalc_planning::build::{Amendment, BuildId};
use imgcalc_program::note;
use imgcalc_proto::to_wire;
use imgcalc_proto::v1::AmendRequest;
use imgcalc_proto::v1::builds_client::BuildsClient;

#[derive(Debug, clap::Args)]
pub(crate) struct HowArgs {
    /// Number of local workers to start if no coordinator is running.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=1024))]
    workers: u16,
    /// If coordinators are running, wait until the build ends and print the answer; Ctrl-C stops waiting but does not
    /// stop the build.
    #[arg(long, short)]
    wait: bool,
    /// The budget that the build gets before the amendment.
    #[arg(skip)]
    raise: Option<Limit>,
    #[command(flatten)]
    pub(crate) answer: AnswerArgs,
}

impl HowArgs {
    /// Always waits for the build.
    pub(crate) fn waiting(workers: u16) -> HowArgs {
        HowArgs {
            workers,
            wait: true,
            raise: None,
            answer: AnswerArgs::default(),
        }
    }

    pub(crate) fn with_budget(self, raise: Option<Limit>) -> HowArgs {
        HowArgs { raise, ..self }
    }
}

/// Requests an amendment to a build. `before` is the build as last seen, and `verb` is the subcommand that
/// the user typed. Returns the build once it has ended, or `None` if running coordinators are doing the work and
/// `--wait` is not set.
pub(crate) async fn amend(
    source: Source,
    before: &BuildView,
    amendment: &Amendment,
    verb: &str,
    how: &HowArgs,
    target: &Target,
) -> anyhow::Result<Option<Box<BuildView>>> {
    let id = &before.id;
    let over = match &before.phase {
        BuildPhase::Paused => bail!("build {id} is paused; run `imgcalc resume {id}` first"),
        BuildPhase::Cancelled => bail!("build {id} is cancelled; run `imgcalc resume {id}` first"),
        BuildPhase::Running => false,
        BuildPhase::Ended { .. } => true,
    };
    let is_known = match amendment {
        Amendment::Confirm(_) | Amendment::Grant(_) => before.build.covers(amendment),
        _ => before.build.amendments.contains(amendment),
    };
    if let Some((now, asked)) = before.build.limit().zip(how.raise)
        && asked.has_unit_of(now)
        && asked.amount < now.amount
    {
        bail!("build {id} already has a budget of {now}, which includes what it has spent; ask for more");
    }
    let raise = how.raise.map(|limit| Amendment::Grant(limit.into()));
    match source {
        _ if over && is_known && raise.is_none() => Ok(Some(Box::new(before.clone()))),
        Source::Running(group) => {
            if !how.wait {
                how.answer.refuse_report_without_wait()?;
            }
            let request = |amendment: &Amendment| AmendRequest {
                build: id.to_string(),
                amendment_json: to_wire(amendment),
            };
            if let Some(raise) = &raise {
                group.call(BuildsClient::amend, request(raise)).await?;
            }
            let known = group.call(BuildsClient::amend, request(amendment)).await?.known;
            let words = if known { "already requested" } else { "requested" };
            note!("{amendment} for build {id}: {words}");
            if !how.wait {
                how.answer.print_id(id)?;
                note!("watch it: imgcalc status {id}{}", target.flag());
                return Ok(None);
            }
            let after = watch::watched(&mut Source::Running(group), id).await?;
            Ok(Some(Box::new(after)))
        }
        Source::Offline(_) => {
            let here = LocalCoordinator::open(&target.data_dir, &format!("imgcalc {verb} {id}")).await?;
            if let Some(raise) = raise {
                here.peer.amend(id.clone(), raise).await?;
            }
            here.peer.amend(id.clone(), amendment.clone()).await?;
            first_weights::check(&here.peer.view(id.clone()).await?)?;
            note!(
                "continuing build {id} in {} with {amendment}",
                target.data_dir.0.display()
            );
            here.run(id, how.workers, before.build.worker_threads())
                .await
                .map(Some)
        }
    }
}

/// Gives a prediction or a conversion a larger budget.
pub(crate) async fn raise_job_budget(
    mut source: Source,
    id: &BuildId,
    limit: Limit,
    how: &HowArgs,
    target: &Target,
) -> anyhow::Result<()> {
    let output = how.answer.for_job()?;
    let job = source.job_view(id, false).await?.job;
    if let Some(now) = job
        .limit()
        .filter(|now| limit.has_unit_of(*now) && limit.amount < now.amount)
    {
        bail!("build {id} already has a budget of {now}; ask for more");
    }
    let amendment = Amendment::Grant(limit.into());
    let Source::Running(group) = source else {
        let _lock = target.data_dir.lock("imgcalc extend")?;
        let peer = open_alone(&target.data_dir).await?;
        peer.amend(id.clone(), amendment).await?;
        peer.close().await;
        note!("build {id} has a budget of {limit}, but {NOT_RUNNING}");
        return how.answer.print_id(id);
    };
    let request = AmendRequest {
        build: id.to_string(),
        amendment_json: to_wire(&amendment),
    };
    group.call(BuildsClient::amend, request).await?;
    note!("build {id} has a budget of {limit}");
    if how.wait {
        return output.print(&JobStatus::new(&follow(&job, target).await?, true), status_text);
    }
    note!("watch it: imgcalc status {id}{}", target.flag());
    how.answer.print_id(id)
}
