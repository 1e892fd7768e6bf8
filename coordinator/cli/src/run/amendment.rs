//! Requests an amendment to a build and waits for it to finish. Running coordinators do the work; if there are
//! none, this process does it.

use crate::run::local::LocalCoordinator;
use crate::show::answer::AnswerArgs;
use crate::show::watch;
use anyhow::bail;
use imgcalc_client::first_weights;
use imgcalc_client::source::Source;
use imgcalc_client::target::Target;
use imgcalc_coordinator::ledger::BuildPhase;
use imgcalc_coordinator::view::BuildView;
use imgcalc_planning::build::Amendment;
use imgcalc_program::note;
use imgcalc_proto::client::CallError;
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
    #[command(flatten)]
    pub(crate) answer: AnswerArgs,
}

impl HowArgs {
    /// Always waits for the build.
    pub(crate) fn waiting(workers: u16) -> HowArgs {
        HowArgs {
            workers,
            wait: true,
            answer: AnswerArgs::default(),
        }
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
        Amendment::Confirm(_) => before.build.covers(amendment),
        _ => before.build.amendments.contains(amendment),
    };
    match source {
        _ if over && is_known => Ok(Some(Box::new(before.clone()))),
        Source::Running(group) => {
            if !how.wait {
                how.answer.refuse_report_without_wait()?;
            }
            let request = AmendRequest {
                build: id.to_string(),
                amendment_json: to_wire(amendment),
            };
            let known = group.call(BuildsClient::amend, request).await?.known;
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
            here.peer.amend(id.clone(), amendment.clone()).await?;
            first_weights::check(&here.peer.view(id.clone()).await?)?;
            note!(
                "continuing build {id} in {} with {amendment}",
                target.data_dir.0.display()
            );
            here.run(id, how.workers, before.build.threads).await.map(Some)
        }
    }
}

/// Explains the answer of coordinators that do not know a method.
pub(crate) fn too_old(error: CallError) -> anyhow::Error {
    match &error {
        CallError::Refused(status) if status.code() == tonic::Code::Unimplemented => anyhow::anyhow!(
            "the coordinators run an earlier release without this command; upgrade them, or stop one and name its --data-dir"
        ),
        _ => error.into(),
    }
}
