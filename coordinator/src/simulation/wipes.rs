//! Disks that are replaced by empty ones. The peer then asks the others whether it may keep its id, as `imgcalc coordinator
//! --rejoin` does.

use super::World;
use super::net::Endpoint;
use crate::peer::admission::{Admission, Past, Standing, admit};
use crate::replica::PeerId;
use std::collections::BTreeSet;

impl World {
    /// Whether disks are wiped in this run. Decided from the seed itself, so that half of the runs have other faults only.
    pub(super) fn has_wipes(&self) -> bool {
        self.seed % 4 < 2 || self.options.wipes_ignored
    }

    /// Whether any one disk can be lost. A peer that has not applied the last membership change may still need the
    /// vote of that disk.
    pub(super) fn survives_a_wipe(&mut self) -> bool {
        let voters: BTreeSet<PeerId> = self.operator.members().iter().copied().collect();
        let knows_voters = |id: &PeerId| {
            let node = self.peers.get_mut(id).and_then(|peer| peer.node.as_mut());
            node.is_some_and(|node| {
                let members = node.replica().members();
                members.voters == voters && members.outgoing.is_empty()
            })
        };
        voters.len() > 2 && voters.iter().all(knows_voters)
    }

    /// Stops a peer and empties its disk. It stays down until it is admitted.
    pub(super) fn wipe(&mut self, id: PeerId) {
        self.end_peer(id, true, 0);
        let disk = self.new_disk(id ^ self.now << 8);
        let peer = self.peers.get_mut(&id).expect("the peer exists");
        // The new disk comes with the later release: the earlier one would take part as its former self.
        (peer.disk, peer.is_wiped, peer.is_earlier) = (disk, true, false);
    }

    /// Decides from the answers of the peers that a wiped one can reach now.
    pub(super) fn admission(&mut self, id: PeerId) -> Admission {
        if self.options.wipes_ignored {
            return Admission::First;
        }
        let mut answers: Vec<Standing> = Vec::new();
        for (other, peer) in &self.peers {
            let is_cut = self
                .net
                .is_cut(Endpoint::Peer(*other), Endpoint::Peer(id), self.now);
            if let Some(node) = peer
                .node
                .as_ref()
                .filter(|_| !is_cut && peer.paused_until_ms <= self.now)
            {
                let mut standing = node.standing();
                if peer.is_earlier {
                    standing.past = Past::unrecorded();
                }
                answers.push(standing);
            }
        }
        admit(&self.identity(id), &answers, true)
    }
}
