//! Collects the log of a build from every coordinator that was the leader while it ran.

use crate::source::Source;
use crate::target::Target;
use anyhow::Context;
use imgcalc_coordinator::view::Members;
use imgcalc_planning::build::BuildId;
use imgcalc_proto::client::LeaderClient;
use imgcalc_proto::from_wire;
use imgcalc_proto::security::Line;
use imgcalc_proto::v1::builds_client::BuildsClient;
use imgcalc_proto::v1::peers_client::PeersClient;
use imgcalc_proto::v1::{LogsRequest, MembersRequest};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tonic::Status;

/// If a coordinator takes longer than this to respond, its lines are left out.
const PAST_MAX: Duration = Duration::from_secs(5);

/// How many times each line occurs. Lines written in the same second can be identical.
pub type Counts = BTreeMap<String, usize>;

/// All lines so far, ordered by time.
pub async fn lines(source: &Source, build: &BuildId, target: &Target) -> anyhow::Result<Vec<String>> {
    match source {
        Source::Running(group) => collect(group, build).await,
        Source::Offline(_) => offline(build, target),
    }
}

pub fn offline(build: &BuildId, target: &Target) -> anyhow::Result<Vec<String>> {
    let folder = target.data_dir.logs();
    imgcalc_coordinator::leader::log_lines(&folder, build)
        .with_context(|| format!("the log of {build} in {} cannot be read", folder.display()))
}

/// Whether a line is missing from `known`; the log must be read from the start. Adds the line to `known` and to `read`,
/// the lines read so far.
pub fn is_new(line: &str, read: &mut Counts, known: &mut Counts) -> bool {
    let nth = read.entry(line.into()).or_default();
    *nth += 1;
    let times = known.entry(line.into()).or_default();
    let is_new = *nth > *times;
    *times = (*times).max(*nth);
    is_new
}

/// The lines from all coordinators, ordered by time.
pub async fn collect(group: &LeaderClient, build: &BuildId) -> anyhow::Result<Vec<String>> {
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
