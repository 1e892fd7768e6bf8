//! What a replica reports about itself and about the log.

use super::PeerId;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RaftRole {
    Leader {
        /// Increases with every change of leader.
        term: u64,
    },
    /// Another peer is the leader, or there is no leader.
    Follower {
        /// `None` if no leader is known.
        leader: Option<PeerId>,
    },
}

/// The results of one turn.
#[derive(Debug, Default)]
pub struct Turn {
    /// In log order.
    pub committed: Vec<Committed>,
    /// Confirmed reads, as (context, index). The answer may be sent once everything up to the index is applied.
    pub reads: Vec<(u64, u64)>,
}

/// One committed entry with data, or a snapshot that stands for many. The replica itself applies membership
/// changes.
#[derive(Debug)]
pub enum Committed {
    /// Proposed data.
    Data {
        index: u64,
        /// As proposed; empty for the first entry of a term.
        data: Vec<u8>,
    },
    /// An image that replaces everything before it.
    Image {
        /// Index of the last entry that it covers.
        index: u64,
        /// As passed to [`super::Applied::write`] by the peer that made it.
        data: Vec<u8>,
    },
}

/// The proposal was not accepted: this peer is not the leader, is handing over leadership, or has a membership change
/// in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NotTaken;
