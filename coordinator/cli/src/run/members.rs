//! Changes the members of a group of coordinators.

use imgcalc_coordinator::replica::{Change, PeerId, Step};
use imgcalc_coordinator::view::{MemberView, Members};
use imgcalc_program::note;
use imgcalc_proto::client::{CallError, LeaderClient};
use imgcalc_proto::v1::peers_client::PeersClient;
use imgcalc_proto::v1::{ChangeRequest, MembersRequest};
use imgcalc_proto::{from_wire, to_wire};
use std::time::{Duration, Instant};

const POLL: Duration = Duration::from_millis(100);

/// A peer that has not caught up after this time is unreachable or too slow.
const CATCH_UP_MAX: Duration = Duration::from_secs(600);

/// A peer that lacks at most this many entries has caught up; it receives the rest after becoming a voter.
const ENTRIES_BEHIND_MAX: u64 = 64;

pub(crate) async fn add(
    group: &LeaderClient,
    (id, address): (PeerId, String),
    replace: Option<PeerId>,
) -> anyhow::Result<()> {
    let known = leaders_view(group).await?.members;
    let find = |id: PeerId| known.iter().find(|member| member.id == id);
    if let Some(other) = find(id).filter(|member| member.address != address) {
        anyhow::bail!(
            "peer {id} is already a member, at {}; remove it with `imgcalc peers remove {id}`, and give the new coordinator \
             another id",
            other.address
        );
    }
    // If an earlier call was interrupted, the peer is already in the group: continue from there.
    if find(id).is_none() {
        let step = Step::Learn {
            peer: id,
            address: address.clone(),
        };
        change(group, vec![step]).await?;
    }
    let mut steps = Vec::new();
    let votes = find(id).is_some_and(|member| member.votes);
    if !votes {
        catch_up(group, id, &address).await?;
        steps.push(Step::Vote { peer: id });
    }
    // A peer that is already voting may also have replaced the old peer already.
    let left = replace.filter(|peer| !votes || find(*peer).is_some());
    steps.extend(left.map(|peer| Step::Remove { peer }));
    if !steps.is_empty() {
        change(group, steps).await?;
    }
    settled(group).await?;
    note!("peer {id} now votes");
    if let Some(replaced) = replace {
        note!("peer {replaced} is no longer a member; stop its process");
    }
    Ok(())
}

/// Waits until a learner has almost the whole ledger.
async fn catch_up(group: &LeaderClient, id: PeerId, address: &str) -> anyhow::Result<()> {
    note!("peer {id} is receiving the ledger");
    let since = Instant::now();
    loop {
        let members = leaders_view(group).await?.members;
        let entry = |member: Option<&MemberView>| member.and_then(|member| member.entry);
        let own = entry(members.iter().find(|member| member.id == id));
        let leader = entry(members.iter().find(|member| member.leads));
        if let (Some(own), Some(leader)) = (own, leader)
            && own > 0
            && own + ENTRIES_BEHIND_MAX >= leader
        {
            return Ok(());
        }
        anyhow::ensure!(
            since.elapsed() < CATCH_UP_MAX,
            "peer {id} is not catching up; is it running, and can the others reach it at {address}? It is still learning: \
             run the same command to keep waiting, or `imgcalc peers remove {id}` to give up"
        );
        tokio::time::sleep(POLL).await;
    }
}

/// Waits until the membership change is complete.
pub(crate) async fn settled(group: &LeaderClient) -> anyhow::Result<()> {
    while leaders_view(group).await?.changing {
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}

pub(crate) async fn change(group: &LeaderClient, steps: Vec<Step>) -> Result<(), CallError> {
    let change_json = to_wire(&Change { steps });
    let change = group.call(PeersClient::change, ChangeRequest { change_json });
    change.await?;
    Ok(())
}

/// The members as the leader sees them. If no leader responds, they are as the first other peer sees them, and none leads: that peer
/// learns only some time later that its leader has died.
pub(crate) async fn leaders_view(group: &LeaderClient) -> anyhow::Result<Members> {
    let mut last = None;
    let mut seen: Option<Members> = None;
    let mut tried = Vec::new();
    let mut addresses = group.addresses();
    while let Some(address) = addresses.pop() {
        if tried.contains(&address) {
            continue;
        }
        tried.push(address.clone());
        let mut client: PeersClient<_> = group.client_of(&address)?;
        match tokio::time::timeout(Duration::from_secs(5), client.members(MembersRequest {})).await {
            Ok(Ok(reply)) => {
                let reply = reply.into_inner();
                let members: Members = from_wire("members", &reply.members_json)?;
                let leader = members.members.iter().find(|member| member.leads);
                if leader.is_some_and(|leader| leader.id == members.answered_by) {
                    return Ok(members);
                }
                addresses.extend(leader.map(|leader| leader.address.clone()));
                seen.get_or_insert(members);
            }
            Ok(Err(status)) => last = Some(CallError::refused(status).into()),
            Err(_) => last = Some(anyhow::anyhow!("{address} is not responding")),
        }
    }
    match (seen, last) {
        (Some(mut members), _) => {
            members.members.iter_mut().for_each(|member| member.leads = false);
            Ok(members)
        }
        (None, Some(error)) => Err(error.context("no coordinator is responding")),
        (None, None) => anyhow::bail!("no coordinator address was given"),
    }
}

pub(crate) fn peer(text: &str) -> Result<(PeerId, String), String> {
    let bad = || format!("{text:?}: write ID=HOST:PORT, for example 1=10.0.0.1:4700");
    let (id, address) = text.split_once('=').ok_or_else(bad)?;
    let id: PeerId = id.parse().map_err(|_| bad())?;
    let port = address
        .rsplit_once(':')
        .and_then(|(_, port)| port.parse::<u16>().ok());
    if id == 0 || port.is_none() {
        return Err(bad());
    }
    Ok((id, address.to_string()))
}
