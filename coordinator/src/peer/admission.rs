//! Whether a peer that starts with an empty disk may use its id. Pure: the caller asks the other peers.
//!
//! It may if it starts for the first time. If it has taken part before, others have relied on entries and votes that
//! it no longer has, and it must join as a new member. Only the peers that have heard from it can tell the difference.

use crate::replica::{Identity, PeerId, Roster};
use crate::view::{MemberView, Members};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// What a peer knows about the history of its group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Past {
    /// Whether its own disk is empty, and it is waiting to be admitted.
    pub is_empty: bool,
    /// Whether it has seen an election.
    pub has_begun: bool,
    pub roster: Roster,
    pub removed: BTreeSet<PeerId>,
}

/// A peer's answer to the question about its group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Standing {
    pub members: Members,
    pub past: Past,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Admission {
    /// It has never taken part.
    First,
    /// It has taken part, or may have.
    Former,
    /// These peers must answer first. If there are none, a leader must.
    Wait(BTreeSet<PeerId>),
}

impl Past {
    /// Stands in for the past of a peer that does not record it.
    pub fn unrecorded() -> Past {
        Past {
            has_begun: true,
            roster: Roster::unrecorded(),
            ..Past::default()
        }
    }
}

impl Standing {
    /// The answer of a peer that is waiting to be admitted.
    pub fn empty(identity: &Identity) -> Standing {
        let founder = |(id, address): (&PeerId, &String)| MemberView {
            id: *id,
            address: address.clone(),
            votes: true,
            leads: false,
            entry: None,
            heard: None,
            format: None,
        };
        Standing {
            members: Members {
                group: identity.group.clone(),
                answered_by: identity.id,
                changing: false,
                members: identity.founders.iter().map(founder).collect(),
            },
            past: Past {
                is_empty: true,
                ..Past::default()
            },
        }
    }

    pub fn member(&self, id: PeerId) -> Option<&MemberView> {
        self.members.members.iter().find(|member| member.id == id)
    }

    /// Whether the answer comes from the leader.
    pub fn leads(&self) -> bool {
        self.member(self.members.answered_by).is_some_and(|own| own.leads)
    }

    /// An id that, as far as this peer knows, no peer has had.
    pub fn unused_id(&self) -> PeerId {
        let members = self.members.members.iter().map(|member| &member.id);
        let used = members.chain(&self.past.removed).chain(self.past.roster.0.keys());
        used.max().map_or(1, |last| last + 1)
    }

    fn may_know(&self, id: PeerId) -> bool {
        let votes = self.member(id).is_some_and(|member| member.votes);
        self.past.removed.contains(&id) || self.past.roster.may_know(id, votes)
    }
}

/// Decides from the answers of the other peers of the group.
///
/// A majority of empty disks looks like a new group even if the remaining peer, which is down, has a ledger.
/// `needs_all` rules that out: a group is then founded only when every founder has answered.
pub fn admit(identity: &Identity, answers: &[Standing], needs_all: bool) -> Admission {
    let id = identity.id;
    let is_known = |id: PeerId| answers.iter().any(|answer| answer.may_know(id));
    if is_known(id) {
        return Admission::Former;
    }
    let leader = answers.iter().find(|answer| answer.leads());
    if leader.is_some_and(|leader| !leader.member(id).is_some_and(|member| member.votes)) {
        return Admission::First;
    }
    let mut members: BTreeSet<PeerId> = identity.founders.keys().copied().collect();
    for answer in answers {
        members.extend(answer.members.members.iter().map(|member| member.id));
    }
    members.retain(|id| !answers.iter().any(|answer| answer.past.removed.contains(id)));
    if !members.remove(&id) {
        return Admission::Wait(BTreeSet::new());
    }
    // The only peer that had heard from this one may have lost its disk too.
    let has_forgotten = |answer: &Standing| answer.past.is_empty && is_known(answer.members.answered_by);
    if answers.iter().any(has_forgotten) {
        return Admission::Former;
    }
    members.retain(|id| answers.iter().all(|answer| answer.members.answered_by != *id));
    let is_new_group = answers.iter().all(|answer| !answer.past.has_begun);
    let has_majority = 2 * members.len() < identity.founders.len();
    if members.is_empty() || is_new_group && has_majority && !needs_all {
        return Admission::First;
    }
    Admission::Wait(members)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn founder(id: PeerId) -> Identity {
        Identity::new("g", id, (1..=3).map(|id| (id, format!("p{id}:1"))).collect())
    }

    fn empty(id: PeerId) -> Standing {
        Standing::empty(&founder(id))
    }

    /// The answer of a peer that has heard of these peers.
    fn running(id: PeerId, heard_of: &[PeerId]) -> Standing {
        let past = Past {
            has_begun: true,
            roster: Roster(heard_of.iter().map(|id| (*id, 7)).collect()),
            ..Past::default()
        };
        Standing { past, ..empty(id) }
    }

    fn leading(id: PeerId, heard_of: &[PeerId]) -> Standing {
        let mut standing = running(id, heard_of);
        standing.members.members[id as usize - 1].leads = true;
        standing
    }

    fn wait(peers: &[PeerId]) -> Admission {
        Admission::Wait(peers.iter().copied().collect())
    }

    #[test]
    fn a_majority_of_empty_disks_founds_a_group_unless_all_are_needed() {
        assert_eq!(admit(&founder(2), &[], false), wait(&[1, 3]));
        assert_eq!(admit(&founder(2), &[empty(3)], false), Admission::First);
        assert_eq!(admit(&founder(2), &[empty(3)], true), wait(&[1]));
        assert_eq!(admit(&founder(2), &[empty(1), empty(3)], true), Admission::First);
    }

    #[test]
    fn a_late_founder_needs_the_word_of_every_other_member() {
        let (first, third) = (leading(1, &[1, 3]), running(3, &[1, 3]));
        assert_eq!(
            admit(&founder(2), std::slice::from_ref(&third), false),
            wait(&[1])
        );
        assert_eq!(admit(&founder(2), &[first, third], false), Admission::First);
    }

    #[test]
    fn a_peer_that_may_have_taken_part_is_a_former_member() {
        let unrecorded = Standing {
            past: Past::unrecorded(),
            ..empty(3)
        };
        let mut removed = running(3, &[3]);
        removed.past.removed.insert(2);
        for answers in [
            vec![running(3, &[2, 3])],
            vec![unrecorded],
            vec![removed],
            vec![empty(1), running(3, &[1, 3])],
        ] {
            assert_eq!(
                admit(&founder(2), &answers, false),
                Admission::Former,
                "{answers:?}"
            );
        }
    }

    #[test]
    fn a_newcomer_needs_only_the_word_of_the_leader() {
        assert_eq!(admit(&founder(4), &[running(3, &[1, 3])], false), wait(&[]));
        assert_eq!(
            admit(&founder(4), &[leading(1, &[1, 3])], false),
            Admission::First
        );
        assert_eq!(
            admit(&founder(4), &[leading(1, &[1, 4])], false),
            Admission::Former
        );
        assert_eq!(leading(1, &[1, 4]).unused_id(), 5);
    }
}
