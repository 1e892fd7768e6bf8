//! `imgcalc logs`: prints the log of a build, collected from every coordinator that was the leader while the build ran.

use super::output::{self, Exit};
use super::source::Source;
use super::target::Target;
use anyhow::{Context, bail};
use imgcalc_coordinator::ledger::BuildPhase;
use imgcalc_coordinator::view::Members;
use imgcalc_planning::build::BuildId;
use imgcalc_proto::client::{CallError, LeaderClient};
use imgcalc_proto::from_wire;
use imgcalc_proto::security::Line;
use imgcalc_proto::v1::builds_client::BuildsClient;
use imgcalc_proto::v1::peers_client::PeersClient;
use imgcalc_proto::v1::{LogsRequest, MembersRequest};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use tonic::Status;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The build: its id, a prefix of its id, or its name [default: the latest build].
    build: Option<String>,
    /// Keep printing new lines until the build ends.
    #[arg(long, short)]
    follow: bool,
}

/// If a coordinator takes longer than this to respond, its lines are left out.
const PAST_MAX: Duration = Duration::from_secs(5);
/// How long to keep following a group that has no leader.
const PATIENCE: Duration = Duration::from_secs(60);

/// How many times each line occurs. Lines written in the same second can be identical.
type Counts = BTreeMap<String, usize>;

pub(super) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let mut source = target.source().await?;
    let id = source.find(arguments.build.as_deref()).await?;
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

/// All lines so far, ordered by time.
pub(super) async fn lines(source: &Source, build: &BuildId, target: &Target) -> anyhow::Result<Vec<String>> {
    match source {
        Source::Running(group) => collect(group, build).await,
        Source::Offline(_) => offline(build, target),
    }
}

fn offline(build: &BuildId, target: &Target) -> anyhow::Result<Vec<String>> {
    let folder = target.data_dir.logs();
    imgcalc_coordinator::leader::log_lines(&folder, build)
        .with_context(|| format!("the log of {build} in {} cannot be read", folder.display()))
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

/// Whether a line is missing from `known`; the log must be read from the start. Adds the line to `known` and to `read`,
/// the lines read so far.
fn is_new(line: &str, read: &mut Counts, known: &mut Counts) -> bool {
    let nth = read.entry(line.into()).or_default();
    *nth += 1;
    let times = known.entry(line.into()).or_default();
    let is_new = *nth > *times;
    *times = (*times).max(*nth);
    is_new
}

/// The lines from all coordinators, ordered by time.
async fn collect(group: &LeaderClient, build: &BuildId) -> anyhow::Result<Vec<String>> {
    let mut lines: Vec<String> = Vec::new();
    let (mut known, mut answered) = (Counts::new(), 0);
    for address in all_addresses(group).await {
        let client = group.client_of(&address)?;
        if let Ok(Ok(stored)) = tokio::time::timeout(PAST_MAX, stored_lines(client, build)).await {
            answered += 1;
            // The same coordinator may be reachable at two addresses.
            let mut read = Counts::new();
            let stored = stored.into_iter();
            lines.extend(stored.filter(|line| is_new(line, &mut read, &mut known)));
        }
    }
    anyhow::ensure!(answered > 0, "no coordinator is responding");
    // Each line begins with its time, to the second. The sort is stable, so each coordinator's lines stay
    // in order.
    lines.sort_by(|one, other| time(one).cmp(time(other)));
    Ok(lines)
}

/// Addresses of all coordinators: those given by the user and, if the group responds, those of all its members.
async fn all_addresses(group: &LeaderClient) -> BTreeSet<String> {
    let mut addresses = BTreeSet::from_iter(group.addresses());
    if let Ok(reply) = group.call(PeersClient::members, MembersRequest {}).await
        && let Ok(members) = from_wire::<Members>("members", &reply.members_json)
    {
        let known = members.members.into_iter().map(|member| member.address);
        addresses.extend(known.filter(|address| !address.is_empty()));
    }
    addresses
}

fn time(line: &str) -> &str {
    line.split(' ').next().unwrap_or_default()
}

async fn stored_lines(mut client: BuildsClient<Line>, build: &BuildId) -> Result<Vec<String>, Status> {
    let request = LogsRequest {
        build: build.to_string(),
        follow: false,
        here: true,
    };
    let mut stream = client.logs(request).await?.into_inner();
    let mut lines = Vec::new();
    while let Some(line) = stream.message().await? {
        lines.push(line.text);
    }
    Ok(lines)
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
    match Source::Running(group.clone()).view(build).await?.phase {
        BuildPhase::Running | BuildPhase::Paused => bail!("the leader changed"),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_lines_are_printed_as_often_as_the_log_contains_them() {
        let mut printed = Counts::new();
        let mut new = |log: &[&str]| {
            let mut read = Counts::new();
            let lines = log.iter();
            lines.filter(|line| is_new(line, &mut read, &mut printed)).count()
        };
        assert_eq!(new(&["a", "a", "b"]), 3);
        assert_eq!(new(&["a", "a", "b", "a"]), 1);
        assert_eq!(new(&["a", "b"]), 0);
    }
}
