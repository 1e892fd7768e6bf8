//! The members of a group, their addresses, and changes to them.

use super::decode;
use super::log::LogError;
use imgcalc_shared::envelope;
use raft::eraftpb::{ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2, ConfState};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A peer's id: a positive integer that is never reused within a group.
pub type PeerId = u64;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Members {
    /// Peers that elect the leader and commit entries by majority.
    pub voters: BTreeSet<PeerId>,
    /// Peers that are catching up: they receive the whole log but do not vote.
    pub learners: BTreeSet<PeerId>,
    /// During a membership change: the previous voters, which still vote.
    pub outgoing: BTreeSet<PeerId>,
    /// During a membership change: voters that will become learners.
    pub learners_next: BTreeSet<PeerId>,
    /// Address of each member, as host:port.
    pub addresses: BTreeMap<PeerId, String>,
    /// Former members. Their ids are never reused, because a new peer would apply its predecessor's removal and
    /// shut down.
    pub removed: BTreeSet<PeerId>,
}

/// A membership change. All steps take effect together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Change {
    /// At least one.
    pub steps: Vec<Step>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "snake_case", deny_unknown_fields)]
pub enum Step {
    /// A new peer joins as a learner.
    Learn {
        peer: PeerId,
        /// host:port.
        address: String,
    },
    /// A learner becomes a voter.
    Vote { peer: PeerId },
    /// A peer leaves the group.
    Remove { peer: PeerId },
}

impl Members {
    /// The first members of a group; all of them vote.
    pub fn founders(addresses: BTreeMap<PeerId, String>) -> Members {
        Members {
            voters: addresses.keys().copied().collect(),
            addresses,
            ..Members::default()
        }
    }

    pub fn contains(&self, peer: PeerId) -> bool {
        [&self.voters, &self.learners, &self.outgoing, &self.learners_next]
            .iter()
            .any(|set| set.contains(&peer))
    }

    /// Whether a peer is the only voter.
    pub fn is_only(&self, peer: PeerId) -> bool {
        self.voters.len() == 1 && self.voters.contains(&peer) && self.outgoing.is_empty()
    }

    /// Why a change is not possible; `None` if it is.
    pub fn objection(&self, change: &Change) -> Option<String> {
        let mut voters = self.voters.clone();
        let mut addresses: BTreeSet<&String> = self.addresses.values().collect();
        if change.steps.is_empty() {
            return Some("the change has no steps".into());
        }
        if !self.outgoing.is_empty() {
            return Some("a membership change is in progress; try again in a moment".into());
        }
        for step in &change.steps {
            match step {
                Step::Learn { peer, address } => {
                    if *peer == 0 {
                        return Some("a peer's id must be at least 1".into());
                    }
                    if self.contains(*peer) {
                        return Some(format!("peer {peer} is a member already"));
                    }
                    if self.removed.contains(peer) {
                        return Some(format!(
                            "peer {peer} was removed, and its id cannot be reused; give the new coordinator another id"
                        ));
                    }
                    if !addresses.insert(address) {
                        return Some(format!("{address} is the address of another peer"));
                    }
                }
                Step::Vote { peer } => {
                    if !self.learners.contains(peer) {
                        return Some(format!("peer {peer} is not a learner"));
                    }
                    voters.insert(*peer);
                }
                Step::Remove { peer } => {
                    if !self.contains(*peer) {
                        return Some(format!(
                            "there is no peer {peer}; `imgcalc peers list` shows all peers"
                        ));
                    }
                    voters.remove(peer);
                }
            }
        }
        voters
            .is_empty()
            .then(|| "a group needs at least one peer that votes".into())
    }

    pub(super) fn conf_state(&self) -> ConfState {
        let list = |set: &BTreeSet<PeerId>| set.iter().copied().collect();
        ConfState {
            voters: list(&self.voters),
            learners: list(&self.learners),
            voters_outgoing: list(&self.outgoing),
            learners_next: list(&self.learners_next),
            auto_leave: !self.outgoing.is_empty(),
            ..ConfState::default()
        }
    }

    pub(super) fn update(&mut self, conf_state: &ConfState, addresses: BTreeMap<PeerId, String>) {
        let set = |list: &[PeerId]| list.iter().copied().collect();
        self.voters = set(&conf_state.voters);
        self.learners = set(&conf_state.learners);
        self.outgoing = set(&conf_state.voters_outgoing);
        self.learners_next = set(&conf_state.learners_next);
        let mut all = std::mem::take(&mut self.addresses);
        all.extend(addresses);
        let (members, removed): (BTreeMap<_, _>, BTreeMap<_, _>) =
            all.into_iter().partition(|(peer, _)| self.contains(*peer));
        self.addresses = members;
        self.removed.extend(removed.into_keys());
    }

    pub(super) fn write(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("members serialise")
    }

    /// Reads the members stored in a log snapshot.
    pub fn read(bytes: &[u8]) -> Result<Members, LogError> {
        envelope::parse_intact(bytes)
            .map_err(|error| LogError::unopened("the members in the snapshot".into(), error))
    }
}

impl Change {
    pub(super) fn to_raft(&self) -> ConfChangeV2 {
        let mut addresses = BTreeMap::new();
        let changes = self.steps.iter().map(|step| {
            let (kind, peer) = match step {
                Step::Learn { peer, address } => {
                    addresses.insert(*peer, address.clone());
                    (ConfChangeType::AddLearnerNode, *peer)
                }
                Step::Vote { peer } => (ConfChangeType::AddNode, *peer),
                Step::Remove { peer } => (ConfChangeType::RemoveNode, *peer),
            };
            let mut single = ConfChangeSingle {
                node_id: peer,
                ..ConfChangeSingle::default()
            };
            single.set_change_type(kind);
            single
        });
        let changes: Vec<ConfChangeSingle> = changes.collect();
        let mut change = ConfChangeV2 {
            changes: changes.into(),
            context: serde_json::to_vec(&addresses)
                .expect("addresses serialise")
                .into(),
            ..ConfChangeV2::default()
        };
        // One step needs no joint configuration. Several steps go through one, which raft leaves automatically.
        change.set_transition(if self.steps.len() > 1 {
            ConfChangeTransition::Implicit
        } else {
            ConfChangeTransition::Auto
        });
        change
    }
}

/// The addresses in a change; the entry that ends a joint configuration has none.
pub(super) fn addresses_of(change: &ConfChangeV2) -> Result<BTreeMap<PeerId, String>, String> {
    if change.context.is_empty() {
        return Ok(BTreeMap::new());
    }
    serde_json::from_slice(&change.context).map_err(|error| format!("its addresses cannot be read: {error}"))
}

/// Whether the data of an entry is a change that this release can apply.
pub(super) fn is_change(data: &[u8]) -> bool {
    decode::change(data).is_ok_and(|change| addresses_of(&change).is_ok())
}
