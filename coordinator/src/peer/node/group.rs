//! What a node knows about the other peers: who they are, which disks they have, and which formats they read.

use super::Node;
use crate::leader::{Answer, LeaderError, Reply};
use crate::ledger::PREVIOUS_FORMAT;
use crate::peer::admission::{Past, Standing};
use crate::replica::log::Disk;
use crate::replica::{Change, Message, PeerId, RaftRole, Roster, Step};
use crate::view::{MemberView, Members};
use std::collections::BTreeMap;

/// What a peer says about itself with every message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Greeting {
    /// The highest format of the ledger that it reads.
    pub(crate) format: u32,
    /// `None` until it has applied the entry that adds it to the group.
    pub(crate) address: Option<String>,
    pub(crate) roster: Roster,
}

impl<D: Disk> Node<D> {
    pub(crate) fn greeting(&self) -> Greeting {
        Greeting {
            format: self.release.format,
            address: self.replica.members().addresses.get(&self.replica.id()).cloned(),
            roster: self.roster.clone(),
        }
    }

    /// Handles a message from another peer, unless the two disagree about the disk of any peer.
    pub(crate) fn hear(&mut self, message: Message, greeting: Greeting) {
        let from = message.from();
        match self.roster.merge(&greeting.roster) {
            Ok(has_grown) => {
                self.roster_is_stored &= !has_grown;
                self.greetings.insert(from, greeting);
                self.replica.message(message);
            }
            Err(peer) if peer == self.replica.id() => self.replica.note_rollback(),
            Err(peer) if self.ignored.insert(from) => tracing::error!(
                "peer {from} is ignored, because it knows peer {peer} with another disk than this peer does. If a majority \
                 of the peers started again with empty disks, they have formed a second group. Nothing is overwritten: save \
                 the ledger that you want with `imgcalc backup`, and restore it to a new group"
            ),
            Err(_) => {}
        }
    }

    /// The addresses of the members, and of peers whose joining this peer has not applied yet: one of them may lead.
    pub(crate) fn addresses(&self) -> BTreeMap<PeerId, String> {
        let members = self.replica.members();
        let greetings = self
            .greetings
            .iter()
            .filter(|(id, _)| !members.removed.contains(id));
        let stated = greetings.filter_map(|(id, greeting)| Some((*id, greeting.address.clone()?)));
        stated.chain(members.addresses.clone()).collect()
    }

    /// The highest format that a peer reads; `None` if it has not been heard from.
    fn format_of(&self, peer: PeerId) -> Option<u32> {
        if peer == self.replica.id() {
            return Some(self.release.format);
        }
        self.greetings.get(&peer).map(|greeting| greeting.format)
    }

    /// The highest format that every member is known to read.
    pub(super) fn common_format(&self) -> u32 {
        let members = self.replica.members().addresses.keys();
        let formats = members.map(|peer| self.format_of(*peer).unwrap_or(PREVIOUS_FORMAT));
        formats.fold(self.release.format, u32::min).max(PREVIOUS_FORMAT)
    }

    /// What this peer tells one that starts with an empty disk.
    pub(crate) fn standing(&self) -> Standing {
        let past = Past {
            is_empty: false,
            has_begun: self.replica.has_begun(),
            roster: self.roster.clone(),
            removed: self.replica.members().removed.clone(),
        };
        Standing {
            members: self.members(),
            past,
        }
    }

    /// The members of the group, as far as this peer knows. This also works on followers.
    pub(crate) fn members(&self) -> Members {
        let members = self.replica.members();
        let progress = self.replica.progress();
        let leader = match self.replica.status() {
            RaftRole::Leader { .. } => Some(self.replica.id()),
            RaftRole::Follower { leader } => leader,
        };
        let view = |(id, address): (&PeerId, &String)| {
            let known = progress.iter().find(|(peer, ..)| peer == id);
            MemberView {
                id: *id,
                address: address.clone(),
                votes: members.voters.contains(id),
                leads: leader == Some(*id),
                entry: known.map(|(_, entry, _)| *entry),
                heard: known.map(|_| !self.replica.is_silent(*id)),
                format: self.format_of(*id),
            }
        };
        Members {
            group: self.group.clone(),
            answered_by: self.replica.id(),
            changing: !members.outgoing.is_empty(),
            members: members.addresses.iter().map(view).collect(),
        }
    }

    /// Changes the group's membership.
    pub(crate) fn change(&mut self, change: &Change, reply: Reply<()>) {
        let refused = if !self.leads() {
            Some(self.not_leader())
        } else if let Some(objection) = self.replica.members().objection(change) {
            Some(LeaderError::Refused(objection))
        } else if change.steps.contains(&Step::Remove {
            peer: self.replica.id(),
        }) {
            let only = self.replica.members().is_only(self.replica.id());
            if only {
                let words = "this is the only peer that votes; add another peer first, then remove this one";
                Some(LeaderError::Refused(words.into()))
            } else {
                // A leader cannot remove itself; the next leader does it.
                self.replica.hand_over();
                Some(LeaderError::NotLeader { leader: None })
            }
        } else {
            None
        };
        if let Some(error) = refused {
            let _ = reply.send(Err(error));
            return;
        }
        match self.replica.change(change) {
            Ok(index) => {
                let answer: Answer = Box::new(move |durable| drop(reply.send(durable)));
                self.waiting.for_entry(index, vec![answer]);
            }
            Err(_) => {
                let busy = "a membership change is in progress; try again in a moment";
                let _ = reply.send(Err(LeaderError::Refused(busy.into())));
            }
        }
    }
}
