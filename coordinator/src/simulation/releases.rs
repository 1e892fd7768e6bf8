//! Peers and workers of two releases. In every third run they all start on the earlier one, which reads only the
//! ledger's previous format. Each may be upgraded when it restarts.
//! Once the faults are healed, all run the later release, which has raised the version of a kind of task.

use super::{Options, World};
use crate::ledger::{FORMAT, PREVIOUS_FORMAT};
use crate::peer::node::Release;
use crate::replica::PeerId;
use imgcalc_shared::task::Versions;

/// The kind of task that the later release has raised; `None` if a run has only one release.
pub(super) fn raised_kind(seed: u64, options: Options) -> Option<&'static str> {
    const KINDS: [&str; 4] = ["train", "columns", "train", "profile_execute"];
    (!options.calm && !options.tournament && seed % 3 == 1).then(|| KINDS[(seed / 3) as usize % KINDS.len()])
}

impl World {
    pub(super) fn release(&self, is_earlier: bool) -> Release {
        let (format, versions) = match raised_kind(self.seed, self.options) {
            None => (FORMAT, Versions::current().clone()),
            Some(_) if is_earlier => (PREVIOUS_FORMAT, Versions::current().clone()),
            Some(kind) => (FORMAT, Versions::current().clone().raised(kind)),
        };
        Release { format, versions }
    }

    pub(super) fn has_two_releases(&self) -> bool {
        raised_kind(self.seed, self.options).is_some()
    }

    /// Whether a peer that is about to start runs the earlier release.
    pub(super) fn peer_stays_behind(&mut self, id: PeerId) -> bool {
        if !self.has_two_releases() || self.healed || id > self.founders {
            return false;
        }
        let peer = &self.peers[&id];
        peer.process == 0 || peer.is_earlier && self.dice.chance(400)
    }

    /// Whether a worker that is about to start runs the earlier release.
    pub(super) fn worker_stays_behind(&mut self, was_earlier: bool) -> bool {
        self.has_two_releases() && !self.healed && was_earlier && self.dice.chance(600)
    }

    /// Restarts one peer or worker that runs the earlier release, as a rolling upgrade does.
    pub(super) fn upgrade_one(&mut self, worker: usize, down_ms: u64) {
        let behind = self
            .living_peers()
            .into_iter()
            .find(|id| self.peers[id].is_earlier);
        match behind {
            Some(peer) if self.dice.chance(700) => self.end_peer(peer, false, down_ms / 4),
            _ if self.workers[worker].is_earlier => self.end_worker(worker, down_ms / 4),
            _ => {}
        }
    }
}
