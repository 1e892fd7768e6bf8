//! `imgcalc logs`: prints the log of a build, collected from every coordinator that was the leader while the build ran.

use crate::show::output::{self, Exit};
use anyhow::{Context, ensure};
use imgcalc_client::logs::{Counts, collect, is_new, offline};
use imgcalc_client::source::Source;
use imgcalc_client::target::Target;
use imgcalc_planning::build::BuildId;
use imgcalc_proto::client::{CallError, LeaderClient};
use imgcalc_proto::v1::LogsRequest;
use imgcalc_proto::v1::builds_client::BuildsClient;
use std::time::{Duration, Instant};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The build: its id, a prefix of its id, or its name [default: the latest build].
    build: Option<String>,
    /// Keep printing new lines until the build ends.
    #[arg(long, short)]
    follow: bool,
}

/// How long to keep following a group that has no leader.
const PATIENCE: Duration = Duration::from_secs(60);

pub(crate) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let mut source = target.source().await?;
    let id = source.find_any(arguments.build.as_deref()).await?.id;
    match source {
        Source::Running(group) => {
            let mut printed = Counts::new();
            print_new(&group, &id, &mut printed).await?;
            let mut led_at = Instant::now();
            if !arguments.follow {
                return Ok(());
            }
            loop {
                // Lines written while another coordinator was the leader are stored on that coordinator.
                let followed = match print_new(&group, &id, &mut printed).await {
                    Ok(()) => follow(&group, &id, &mut printed, &mut led_at).await,
                    Err(error) => Err(error),
                };
                match followed {
                    Err(error) if error.is::<Exit>() => return Err(error),
                    Err(_) if led_at.elapsed() < PATIENCE => {
                        tokio::time::sleep(Duration::from_millis(200)).await;
                    }
                    followed => return followed.context("the log can no longer be followed"),
                }
            }
        }
        Source::Offline(_) => offline(&id, target)?.into_iter().try_for_each(output::line),
    }
}

/// Collects the lines from all coordinators, prints those not yet in `printed`, and adds them to it.
async fn print_new(group: &LeaderClient, build: &BuildId, printed: &mut Counts) -> anyhow::Result<()> {
    let mut read = Counts::new();
    for line in collect(group, build).await? {
        if is_new(&line, &mut read, printed) {
            output::line(&line)?;
        }
    }
    Ok(())
}

/// Prints the lines that the leader writes until the build ends. Fails if the leader changes. Sets `led_at` to the last
/// time there was a leader.
async fn follow(
    group: &LeaderClient,
    build: &BuildId,
    printed: &mut Counts,
    led_at: &mut Instant,
) -> anyhow::Result<()> {
    let request = LogsRequest {
        build: build.to_string(),
        follow: true,
        here: false,
    };
    let mut lines = group.call(BuildsClient::logs, request).await?;
    let mut read = Counts::new();
    let end = loop {
        match lines.message().await {
            Ok(Some(line)) => {
                if is_new(&line.text, &mut read, printed) || !line.past {
                    output::line(&line.text)?;
                }
            }
            end => break end,
        }
    };
    *led_at = Instant::now();
    end.map_err(CallError::refused)?;
    // The stream ends with the build, but also when its coordinator is no longer the leader.
    let build = Source::Running(group.clone()).find_any(Some(&build.0)).await?;
    ensure!(!build.is_unfinished, "the leader changed");
    Ok(())
}
