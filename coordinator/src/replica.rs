//! One peer's copy of the replicated log: the raft core and the durable log beneath it. The only entries that it
//! interprets are membership changes.
//!
//! ```text
//! propose · message · tick ─▶ Replica ─▶ turn(): log entries durable → messages out → entries committed
//! ```
//!
//! It has no sockets and no clock: messages and ticks come in as calls, and messages go out as values, so
//! that a simulator can drive many replicas in one thread. The crate `raft` provides the consensus. This module
//! does what the crate leaves to its user: entries and votes are made durable before the messages that depend on them
//! are sent; snapshots are made on demand, and their delivery is always reported; a peer that has applied its own
//! removal steps down; and everything from the network is checked.

pub mod log;

mod convert;
mod decode;
mod identity;
mod image;
mod logger;
mod members;
mod message;
mod roster;
pub mod stamp;
mod store;
mod timing;
mod turn;

pub use identity::{Identity, IdentityError};
pub use image::{Applied, Image};
pub use members::{Change, Members, PeerId, Step};
pub use message::{BadMessage, Message};
pub use roster::Roster;
pub use timing::Timing;
pub use turn::{Committed, NotTaken, RaftRole, Turn};

use convert::{entry_from_disk, entry_to_disk};
use log::{Disk, HardState, Log, LogError, Recovered, Snapshot};
use raft::eraftpb::EntryType;
use raft::{RawNode, SnapshotStatus, StateRole};
use std::collections::BTreeMap;
use store::Store;

/// Number of entries before a snapshot that stay in memory for peers that lag slightly.
const ENTRIES_KEPT: u64 = 4096;
/// Maximum size of an append message, in bytes; a single entry may be longer.
const APPEND_BYTES_MAX: u64 = 1 << 20;
/// Maximum number of append messages in flight to one peer.
const APPENDS_IN_FLIGHT_MAX: usize = 256;
/// Maximum number of bytes of committed entries that are handed out in one batch to be applied.
const COMMITTED_BYTES_MAX: u64 = 16 << 20;
/// A peer counts as silent after this many election timeouts without a message.
const SILENT_ELECTIONS: usize = 4;

/// See the module documentation.
pub struct Replica<D: Disk> {
    node: RawNode<Store>,
    log: Log<D>,
    members: Members,
    /// The newest hard state. The commit index on disk may lag behind it.
    hard_state: HardState,
    id: PeerId,
    applied: u64,
    removed: bool,
    rolled_back: bool,
    /// The ticks since the last message of each peer that is not silent.
    quiet_ticks: BTreeMap<PeerId, usize>,
}

impl<D: Disk> Replica<D> {
    /// Opens the log on a disk. Every peer of a group gets the same `founders`, even if it
    /// joins later. Also returns the image to start from, if there is one. Entries committed
    /// after it are returned by the first turns.
    pub fn open(
        disk: D,
        id: PeerId,
        founders: &Members,
        timing: Timing,
    ) -> Result<(Replica<D>, Option<Vec<u8>>), LogError> {
        let (log, recovered) = Log::open(disk)?;
        let Recovered {
            hard_state,
            snapshot,
            entries,
        } = recovered;
        let (members, applied) = match &snapshot {
            Some(snapshot) => (Members::read(&snapshot.members)?, snapshot.index),
            None => (founders.clone(), 0),
        };
        let entries = entries.into_iter().map(entry_from_disk).collect();
        let store = Store::new(&members, &hard_state, entries, snapshot.as_ref());
        let config = raft::Config {
            id,
            election_tick: timing.election_ticks_min,
            min_election_tick: timing.election_ticks_min,
            max_election_tick: timing.election_ticks_max,
            heartbeat_tick: timing.heartbeat_ticks,
            applied,
            max_size_per_msg: APPEND_BYTES_MAX,
            max_inflight_msgs: APPENDS_IN_FLIGHT_MAX,
            max_committed_size_per_ready: COMMITTED_BYTES_MAX,
            check_quorum: true,
            pre_vote: true,
            // If this is on, raft 0.7 adds entries to a queued empty append even if they are not contiguous with it;
            // the receiver then acknowledges entries that it does not have.
            batch_append: false,
            // Followers learn the commit index from the next append or heartbeat. They do not serve reads, and
            // telling them immediately would double the number of messages.
            skip_bcast_commit: true,
            ..raft::Config::default()
        };
        let mut node =
            RawNode::new(&config, store, &logger::bridge()).map_err(|error| LogError::Damaged {
                path: "ledger".into(),
                what: error.to_string(),
            })?;
        // A single peer need not wait for an election timeout.
        if members.is_only(id) {
            let _ = node.campaign();
        }
        let replica = Replica {
            node,
            log,
            members,
            hard_state,
            id,
            applied,
            removed: false,
            rolled_back: false,
            quiet_ticks: BTreeMap::new(),
        };
        Ok((replica, snapshot.map(|snapshot| snapshot.data)))
    }

    pub fn id(&self) -> PeerId {
        self.id
    }

    pub fn members(&self) -> &Members {
        &self.members
    }

    /// Index of the last entry that was handed out to be applied.
    pub fn applied(&self) -> u64 {
        self.applied
    }

    /// Whether this peer has learned from another leader that it was removed. The group then no longer needs
    /// it.
    pub fn removed(&self) -> bool {
        self.removed
    }

    /// Notes that another leader no longer counts this peer as a member.
    pub fn note_removal(&mut self) {
        self.removed = true;
    }

    /// Whether another peer has shown that this one has lost part of its past. It then ignores all messages.
    pub fn rolled_back(&self) -> bool {
        self.rolled_back
    }

    /// Notes that another peer knows this one with a different disk.
    pub fn note_rollback(&mut self) {
        self.rolled_back = true;
    }

    /// Whether this peer has seen an election.
    pub fn has_begun(&self) -> bool {
        self.hard_state.term > 0
    }

    pub fn status(&self) -> RaftRole {
        let raft = &self.node.raft;
        match raft.state {
            StateRole::Leader if !self.removed => RaftRole::Leader { term: raft.term },
            _ => RaftRole::Follower {
                leader: Some(raft.leader_id).filter(|id| *id != raft::INVALID_ID && *id != self.id),
            },
        }
    }

    /// Whether the last entry is from this term and every entry is applied. Only then is the state complete, so
    /// that a new leader can base decisions on it.
    pub fn is_settled(&self, term: u64) -> bool {
        let log = &self.node.raft.raft_log;
        let last = log.last_index();
        self.applied == last && log.term(last).is_ok_and(|of_last| of_last == term)
    }

    /// Whether every proposed entry is applied.
    pub fn is_idle(&self) -> bool {
        self.applied == self.node.raft.raft_log.last_index()
    }

    /// For each peer: its id, the last entry known to be durable on it, and whether it was heard from
    /// recently. Empty on a follower.
    pub fn progress(&self) -> Vec<(PeerId, u64, bool)> {
        let status = self.node.status();
        let trackers = status.progress.into_iter().flat_map(|progress| progress.iter());
        trackers
            .map(|(id, progress)| (*id, progress.matched, progress.recent_active || *id == self.id))
            .collect()
    }

    /// Heartbeats that tell the other members only that this peer leads its term, so they may be sent at any later time.
    /// Empty on a follower.
    pub fn heartbeats(&self) -> Vec<Message> {
        let RaftRole::Leader { term } = self.status() else {
            return Vec::new();
        };
        let others = self.members().addresses.keys().filter(|id| **id != self.id);
        others.map(|to| Message::heartbeat(self.id, *to, term)).collect()
    }

    /// Advances time by one tick; see [`Timing::tick`].
    pub fn tick(&mut self) {
        self.node.tick();
        let limit = SILENT_ELECTIONS * self.node.raft.election_timeout();
        self.quiet_ticks.retain(|_, ticks| {
            *ticks += 1;
            *ticks < limit
        });
    }

    /// Whether a peer has sent nothing for a while. Unlike raft's own flag in [`Replica::progress`], this is not reset at every check of the quorum.
    pub fn is_silent(&self, peer: PeerId) -> bool {
        peer != self.id && !self.quiet_ticks.contains_key(&peer)
    }

    /// Handles a message from another peer.
    pub fn message(&mut self, message: Message) {
        self.quiet_ticks.insert(message.from(), 0);
        let raft = &self.node.raft;
        self.rolled_back |= message.confirms_beyond(raft.term, raft.raft_log.last_index());
        if self.rolled_back {
            return;
        }
        // Raft rejects messages that do not fit its state. That is normal.
        if let Err(error) = self.node.step(message.0) {
            tracing::debug!("dropped a raft message: {error}");
        }
    }

    /// Notes that a message to a peer was lost.
    pub fn unreachable(&mut self, peer: PeerId) {
        self.node.report_unreachable(peer);
    }

    /// Notes that a snapshot was sent to a peer, or could not be sent.
    pub fn snapshot_sent(&mut self, peer: PeerId, arrived: bool) {
        let status = if arrived {
            SnapshotStatus::Finish
        } else {
            SnapshotStatus::Failure
        };
        self.node.report_snapshot(peer, status);
    }

    /// Proposes data. Returns the index that the entry will have if it is committed in this term.
    pub fn propose(&mut self, data: Vec<u8>) -> Result<u64, NotTaken> {
        // Otherwise the raft core would forward the proposal to the leader.
        if self.node.raft.state != StateRole::Leader {
            return Err(NotTaken);
        }
        self.node.propose(Vec::new(), data).map_err(|_| NotTaken)?;
        Ok(self.node.raft.raft_log.last_index())
    }

    /// Proposes a membership change. Multiple steps take effect together, through a joint configuration. Only one
    /// change can be in progress at a time.
    pub fn change(&mut self, change: &Change) -> Result<u64, NotTaken> {
        // Raft would replace a second change with an empty entry.
        if self.node.raft.state != StateRole::Leader || self.node.raft.has_pending_conf() {
            return Err(NotTaken);
        }
        let before = self.node.raft.raft_log.last_index();
        self.node
            .propose_conf_change(Vec::new(), change.to_raft())
            .map_err(|_| NotTaken)?;
        let index = self.node.raft.raft_log.last_index();
        // If raft cannot accept a change now, it puts an empty entry in its place.
        let taken = self.node.raft.has_pending_conf() && index > before;
        if taken { Ok(index) } else { Err(NotTaken) }
    }

    /// Asks the other peers whether this one is still the leader. If so, `context` appears in [`Turn::reads`].
    pub fn read(&mut self, context: u64) {
        if self.node.raft.state != StateRole::Leader {
            return;
        }
        self.node.read_index(context.to_le_bytes().to_vec());
    }

    /// Hands leadership to the most up-to-date of the other voters that have been heard from recently, if any.
    pub fn hand_over(&mut self) {
        let others = self
            .progress()
            .into_iter()
            .filter(|(id, _, heard)| *id != self.id && *heard && self.members.voters.contains(id));
        if let Some((id, ..)) = others.max_by_key(|(_, matched, _)| *matched) {
            self.node.transfer_leader(id);
        }
    }

    /// Whether an image of the applied state is needed because a peer has fallen too far behind or the log has
    /// grown too long. The log may always grow by the size of the last image, so that writing images costs
    /// no more than writing the log.
    pub fn wants_image(&self, log_bytes_max: u64) -> bool {
        let store = self.node.store();
        let log_bytes_max = log_bytes_max.max(store.snapshot_bytes());
        self.applied > store.snapshot_index()
            && (store.snapshot_wanted() || self.log.bytes_since_snapshot() > log_bytes_max)
    }

    /// Begins an image of everything applied so far. It can be written on another thread.
    pub fn begin_image(&mut self) -> Applied<D> {
        Applied {
            draft: self.log.draft_snapshot(),
            index: self.applied,
            term: self.node.raft.raft_log.term(self.applied).unwrap_or(0),
            members: self.members.clone(),
        }
    }

    /// Keeps a written image and drops the entries before it, unless the leader has sent a newer one in the meantime.
    pub fn keep_image(&mut self, image: Image) -> Result<(), LogError> {
        let Image { file, snapshot } = image;
        if snapshot.get_metadata().index <= self.node.store().snapshot_index() {
            return self.log.drop_snapshot(file);
        }
        self.log.keep_snapshot(file)?;
        self.node.mut_store().keep_snapshot(snapshot, ENTRIES_KEPT);
        Ok(())
    }

    /// Persists everything that must be durable, then sends the messages that depend on it. Returns what was committed.
    pub fn turn(&mut self, send: &mut dyn FnMut(Message)) -> Result<Turn, LogError> {
        let mut turn = Turn::default();
        while self.node.has_ready() {
            let mut ready = self.node.ready();
            let reads = ready.take_read_states();
            turn.reads.extend(reads.into_iter().filter_map(|read| {
                let context = read.request_ctx.as_slice().try_into().ok()?;
                Some((u64::from_le_bytes(context), read.index))
            }));
            if let Some(hard_state) = ready.hs() {
                self.hard_state = HardState {
                    term: hard_state.term,
                    vote: hard_state.vote,
                    commit: hard_state.commit,
                };
                self.remember_changes()?;
            }
            // Only a leader has messages here; they promise nothing about its own new entries.
            ready.take_messages().into_iter().for_each(|m| send(Message(m)));
            if !ready.snapshot().is_empty() {
                let snapshot = ready.snapshot().clone();
                self.install(snapshot, &mut turn)?;
            }
            let entries = ready.take_entries();
            if ready.must_sync() {
                let framed: Vec<log::Entry> = entries.iter().map(entry_to_disk).collect();
                self.log.append(&framed, Some(&self.hard_state))?;
            }
            self.node.mut_store().append(entries, &self.hard_state);
            let promises = ready.take_persisted_messages();
            promises.into_iter().for_each(|m| send(Message(m)));
            let committed = ready.take_committed_entries();
            self.hand_out(committed, &mut turn)?;
            let mut light = self.node.advance(ready);
            if let Some(commit) = light.commit_index() {
                self.hard_state.commit = commit;
                self.remember_changes()?;
            }
            light.take_messages().into_iter().for_each(|m| send(Message(m)));
            let committed = light.take_committed_entries();
            self.hand_out(committed, &mut turn)?;
            self.node.advance_apply();
        }
        Ok(turn)
    }

    /// Writes the hard state for a clean shutdown. Otherwise the newest commit index would
    /// be known only to other peers.
    pub fn close(&mut self) -> Result<(), LogError> {
        self.log.append(&[], Some(&self.hard_state))
    }

    /// During a membership change, a leader writes the commit index to disk before it tells any other peer. A peer
    /// that learns of its own removal shuts down for good. A leader that lost the commit index in a crash
    /// might need that peer's vote to learn it again.
    fn remember_changes(&mut self) -> Result<(), LogError> {
        if self.node.raft.has_pending_conf() {
            self.log.append(&[], Some(&self.hard_state))?;
        }
        Ok(())
    }

    fn install(&mut self, snapshot: raft::eraftpb::Snapshot, turn: &mut Turn) -> Result<(), LogError> {
        let opened = message::open_snapshot(&snapshot.data);
        let (members, data) = opened.expect("the message was checked when it was decoded");
        let metadata = snapshot.get_metadata();
        let kept = Snapshot {
            index: metadata.index,
            term: metadata.term,
            members: members.write(),
            data,
        };
        self.log.install_snapshot(&kept, &self.hard_state)?;
        self.applied = kept.index;
        self.members = members;
        let conf_state = self.members.conf_state();
        self.node.mut_store().install_snapshot(conf_state, &kept);
        turn.committed.push(Committed::Image {
            index: kept.index,
            data: kept.data,
        });
        Ok(())
    }

    fn hand_out(&mut self, entries: Vec<raft::eraftpb::Entry>, turn: &mut Turn) -> Result<(), LogError> {
        for entry in entries {
            self.applied = entry.index;
            match entry.get_entry_type() {
                EntryType::EntryNormal => turn.committed.push(Committed::Data {
                    index: entry.index,
                    data: entry.data.into(),
                }),
                EntryType::EntryConfChangeV2 | EntryType::EntryConfChange => self.apply_change(&entry)?,
            }
        }
        Ok(())
    }

    fn apply_change(&mut self, entry: &raft::eraftpb::Entry) -> Result<(), LogError> {
        let broken = |what: String| LogError::Damaged {
            path: "ledger".into(),
            what: format!("entry {}: {what}", entry.index),
        };
        let change = decode::change(&entry.data).map_err(broken)?;
        let addresses = members::addresses_of(&change).map_err(broken)?;
        let conf_state = self
            .node
            .apply_conf_change(&change)
            .map_err(|error| broken(error.to_string()))?;
        let was_member = self.members.contains(self.id);
        self.members.update(&conf_state, addresses);
        self.node.mut_store().set_conf_state(conf_state);
        // A peer that joined late also applies changes from before it joined. They do not remove it: it was
        // not a member yet.
        if was_member && !self.members.contains(self.id) {
            // If another peer is the leader, it writes the commit index to disk before it tells this peer about the
            // commit. But if this peer was itself the leader, the others may not know about the commit yet, and may
            // need its vote to find out. So it keeps running but does not stand for election.
            let leader = self.node.raft.leader_id;
            self.removed = leader != raft::INVALID_ID && leader != self.id;
            // The raft core panics if a leader is not a member.
            let term = self.node.raft.term;
            self.node.raft.become_follower(term, raft::INVALID_ID);
        }
        Ok(())
    }
}
