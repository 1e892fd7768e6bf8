//! The start of a coordinator whose disk is empty, copied or restored. It takes no part in its group until the other
//! peers have confirmed that it is new, or until it has replaced its former self under a new id.

use super::Args;
use crate::run::members;
use anyhow::{Context, bail};
use imgcalc_client::target::Target;
use imgcalc_coordinator::peer::Peer;
use imgcalc_coordinator::peer::admission::{Admission, Past, Standing, admit};
use imgcalc_coordinator::replica::log::FolderDisk;
use imgcalc_coordinator::replica::{Identity, PeerId, Step, stamp};
use imgcalc_coordinator::server;
use imgcalc_program::note;
use imgcalc_proto::client::{CallError, LeaderClient};
use imgcalc_proto::from_wire;
use imgcalc_proto::security::Credentials;
use imgcalc_proto::v1::MembersRequest;
use imgcalc_proto::v1::peers_client::PeersClient;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

const POLL: Duration = Duration::from_millis(100);
/// Time limit for the answer of one peer.
const ANSWER_LIMIT: Duration = Duration::from_secs(3);
/// How long a candidate waits before it says what for.
const QUIET: Duration = Duration::from_secs(3);

const NO_LEADER: &str = "this coordinator must rejoin, for which the others need a leader. If most data directories were \
    moved while the group was stopped, delete the file `stamp` in each. If most were lost, run `imgcalc backup` on the newest \
    one, and `imgcalc restore` on a new group";

pub(super) struct Candidate<'a> {
    pub(super) identity: Identity,
    /// Otherwise its disk holds a ledger from an earlier time.
    pub(super) is_empty: bool,
    pub(super) listen: String,
    pub(super) arguments: &'a Args,
    pub(super) target: &'a Target,
}

/// Asks all known peers, again and again.
struct Survey {
    group: String,
    credentials: Option<Credentials>,
    /// For each address, why it gave no answer last time.
    addresses: BTreeMap<String, Option<String>>,
    since: Instant,
    said: String,
}

impl Candidate<'_> {
    /// Returns the identity with which the coordinator may start. Meanwhile it answers other candidates on `listener`.
    pub(super) async fn run(self, listener: TcpListener) -> anyhow::Result<Identity> {
        let (_serving, served) = oneshot::channel::<()>();
        let (empty, end) = (self.is_empty.then(|| self.identity.clone()), async {
            drop(served.await)
        });
        server::serve_candidate(empty, self.target.credentials(), listener, end)?;
        let known = self.identity.founders.values().chain(&self.arguments.join);
        let mut survey = Survey {
            group: self.identity.group.clone(),
            credentials: self.target.credentials().cloned(),
            addresses: known
                .filter(|address| !address.is_empty())
                .map(|address| (address.clone(), None))
                .collect(),
            since: Instant::now(),
            said: String::new(),
        };
        if self.is_empty && self.is_first(&mut survey).await? {
            return Ok(self.identity);
        }
        if !self.arguments.rejoin {
            return self.refuse();
        }
        let id = self.replace_former_self(&mut survey).await?;
        let data_dir = &self.target.data_dir;
        if !self.is_empty {
            let aside = data_dir
                .0
                .join(format!("ledger-of-peer-{}-before-{id}", self.identity.id));
            std::fs::rename(data_dir.ledger(), &aside).context("cannot move the old ledger aside")?;
            note!(
                "the old ledger is in {}; delete it once this coordinator votes",
                aside.display()
            );
        }
        let seat = Some(self.identity.seat());
        let successor = Identity {
            id,
            seat,
            ..self.identity
        };
        successor.take_over(&data_dir.0)?;
        note!(
            "this coordinator is now peer {id}; keep starting it with --id {}",
            successor.seat()
        );
        Ok(successor)
    }

    async fn is_first(&self, survey: &mut Survey) -> anyhow::Result<bool> {
        loop {
            let mut answers = survey.ask().await?;
            answers.retain(|answer| !answer.past.is_empty || answer.members.answered_by != self.identity.id);
            let whom = match admit(&self.identity, &answers, self.arguments.rejoin) {
                Admission::First => return Ok(true),
                Admission::Former => return Ok(false),
                Admission::Wait(peers) if peers.is_empty() => "a leader".into(),
                Admission::Wait(peers) => format!("peers {peers:?}"),
            };
            survey
                .wait(&format!(
                    "the disk is empty, so {whom} must confirm that this peer is new"
                ))
                .await;
        }
    }

    fn refuse<T>(&self) -> anyhow::Result<T> {
        let (id, data_dir) = (self.identity.id, &self.target.data_dir);
        let folder = data_dir.0.display();
        let (what, otherwise) = if self.is_empty {
            // The directory stays free for a peer with another id, unless the user has put something in the ledger's folder.
            if FolderDisk::at(data_dir.ledger()).remove_log().is_ok() && !data_dir.ledger().exists() {
                Identity::release(&data_dir.0)?;
            }
            let what = format!("peer {id} has taken part in this group before, but {folder} holds no ledger");
            (
                what,
                "if this is the wrong directory, or its disk is not mounted, correct that".into(),
            )
        } else {
            let stamp = data_dir.0.join(stamp::FILE);
            (
                format!("{folder} was copied or restored, so it may lack what peer {id} has acknowledged"),
                format!(
                    "if it was only moved, and peer {id} has not run anywhere since, delete {}",
                    stamp.display()
                ),
            )
        };
        bail!(
            "{what}; voting with it could lose results\n  \
             - to join the group as a new member, add --rejoin to this command; the others must have a leader\n  \
             - {otherwise}\n  \
             - if most disks of the group are lost, run `imgcalc backup` on the newest data directory, and `imgcalc restore` \
             on a new group"
        )
    }

    /// Removes the member at this coordinator's address, and adds a learner there. Returns the learner's id.
    async fn replace_former_self(&self, survey: &mut Survey) -> anyhow::Result<PeerId> {
        let mut address = self.identity.founders.get(&self.identity.seat()).cloned();
        let mut tried = self.identity.id;
        loop {
            let answers = survey.ask().await?;
            let Some(leader) = answers.iter().find(|answer| answer.leads()) else {
                survey.wait(NO_LEADER).await;
                continue;
            };
            let listed = leader
                .member(self.identity.id)
                .map(|member| member.address.clone());
            let address = address.get_or_insert_with(|| listed.unwrap_or_else(|| self.listen.clone()));
            let members = &leader.members.members;
            let is_running = |id| {
                answers
                    .iter()
                    .any(|answer| answer.members.answered_by == id && !answer.past.is_empty)
            };
            let step = match members.iter().find(|member| member.address == *address) {
                Some(former) if is_running(former.id) => {
                    survey
                        .wait(&format!("peer {} is still running at {address}", former.id))
                        .await;
                    continue;
                }
                Some(former) => Step::Remove { peer: former.id },
                None => {
                    tried = leader.unused_id().max(tried + 1);
                    Step::Learn {
                        peer: tried,
                        address: address.clone(),
                    }
                }
            };
            let others: Vec<String> = members.iter().map(|member| member.address.clone()).collect();
            let group = LeaderClient::new(&others, survey.credentials.clone())?;
            match (members::change(&group, vec![step.clone()]).await, step) {
                (Ok(()), Step::Learn { peer, .. }) => return Ok(peer),
                (Ok(()), _) => {}
                (Err(CallError::Refused(status)), _) if status.code() == tonic::Code::PermissionDenied => {
                    bail!(
                        "the leader runs an earlier release, which lets no peer rejoin by itself; upgrade it, or replace this \
                     coordinator with `imgcalc coordinator --join` and `imgcalc peers add --replace`"
                    )
                }
                (Err(error), _) => survey.wait(&error.to_string()).await,
            }
        }
    }
}

impl Survey {
    /// The answers of all peers of the group that respond. Members that they name are asked next time.
    async fn ask(&mut self) -> anyhow::Result<Vec<Standing>> {
        let addresses: Vec<String> = self.addresses.keys().cloned().collect();
        let clients = LeaderClient::new(&addresses, self.credentials.clone())?;
        let mut calls = JoinSet::new();
        for address in addresses {
            let client = clients.client_of(&address)?;
            calls.spawn(async move { (address, standing(client).await) });
        }
        let mut answers = Vec::new();
        for (address, answer) in calls.join_all().await {
            let silence = match answer {
                Ok(answer) if answer.members.group == self.group => {
                    answers.push(answer);
                    None
                }
                Ok(_) => Some("it belongs to another group; check --peers and --group".into()),
                Err(error) => Some(error.to_string()),
            };
            self.addresses.insert(address, silence);
        }
        let members = answers.iter().flat_map(|answer| &answer.members.members);
        let named: BTreeSet<&String> = members.map(|member| &member.address).collect();
        for address in named.into_iter().filter(|address| !address.is_empty()) {
            self.addresses.entry(address.clone()).or_default();
        }
        Ok(answers)
    }

    /// Pauses before the next round, and says why if that is news.
    async fn wait(&mut self, why: &str) {
        if self.since.elapsed() >= QUIET && self.said != why {
            self.said = why.into();
            note!("waiting: {why}");
            for (address, silence) in &self.addresses {
                silence
                    .iter()
                    .for_each(|silence| note!("  no answer from {address}: {silence}"));
            }
        }
        tokio::time::sleep(POLL).await;
    }
}

async fn standing(mut client: PeersClient<imgcalc_proto::security::Line>) -> anyhow::Result<Standing> {
    let reply = tokio::time::timeout(ANSWER_LIMIT, client.members(MembersRequest {})).await;
    let reply = reply
        .context("it is not responding")?
        .map_err(CallError::refused)?
        .into_inner();
    let past = reply.past_json.map(|json| from_wire("past", &json)).transpose()?;
    Ok(Standing {
        members: from_wire("members", &reply.members_json)?,
        past: past.unwrap_or_else(Past::unrecorded),
    })
}

/// Makes a peer that has rejoined a voter, once it has the whole ledger. Returns at once if it already votes.
pub(super) async fn become_voter(peer: Peer) {
    let id = peer.options().identity.id;
    while let Ok(view) = peer.members().await {
        let own = view.members.iter().find(|member| member.id == id);
        if own.is_some_and(|own| own.votes) {
            return;
        }
        if let (Some(own), Some(leader)) = (own, view.members.iter().find(|member| member.leads)) {
            let promoted = async {
                let group = LeaderClient::new(
                    std::slice::from_ref(&leader.address),
                    peer.options().credentials.clone(),
                )?;
                members::add(&group, (id, own.address.clone()), None).await
            };
            match promoted.await {
                Ok(()) => return,
                Err(error) => tracing::info!("peer {id} does not vote yet: {error}"),
            }
        }
        tokio::time::sleep(POLL).await;
    }
}
