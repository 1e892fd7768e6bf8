//! A peer without sockets or a clock: its copy of the log, the state that follows from the log, and, while it is the
//! leader, the leader's decisions.
//!
//! A leader keeps two states. `state` follows from the committed log. The state in [`Core`] is ahead of it by
//! the commands that the leader has proposed. During a term only its leader appends entries, in the order of
//! its proposals. So either exactly these commands are committed, or the peer loses leadership and discards the
//! speculative state. An answer is sent only after everything it reflects is committed. The answer to a read also
//! waits until a majority has confirmed that this peer was still the leader when the request arrived.

mod group;

pub(crate) use group::Greeting;

use super::entry::{read_batch, read_image, write_batch, write_image};
use super::waiting::Waiting;
#[cfg(test)]
use crate::leader::Answer;
use crate::leader::{Core, Decided, LeaderError, LeaseTerms, Logbook, Request};
use crate::ledger::{FORMAT, Logged, State};
use crate::replica::log::ENTRY_BYTES_MAX;
use crate::replica::log::{Disk, LogError};
use crate::replica::{
    Applied, Committed, Identity, Image, Message, PeerId, RaftRole, Replica, Roster, Timing,
};
use imgcalc_shared::envelope::BadEnvelope;
use imgcalc_shared::task::Versions;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// The log is replaced by an image of the state after it has grown by this many bytes.
const LOG_BYTES_MAX: u64 = 32 << 20;

/// Why a peer cannot continue.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// The log cannot be opened, read or written.
    #[error(transparent)]
    Log(#[from] LogError),
    /// This release cannot read an entry of the log.
    #[error("entry {index} of the ledger cannot be read: {why}")]
    Unreadable {
        /// Index of the entry, or of the last entry that an unreadable snapshot covers.
        index: u64,
        why: BadEnvelope,
    },
    #[error(
        "the group remembers more of peer {0} than its disk does, so the disk was restored or replaced; start this \
         coordinator again with --rejoin, and it joins the group as a new member"
    )]
    RolledBack(PeerId),
    #[error("peer {0} was removed from its group; its data directory is no longer needed")]
    Removed(PeerId),
}

/// What distinguishes one release from another. The simulation runs several side by side.
#[derive(Clone, Debug)]
pub(crate) struct Release {
    /// The highest format of the ledger that it reads.
    pub(crate) format: u32,
    pub(crate) versions: Versions,
}

/// See the module documentation.
pub(crate) struct Node<D: Disk> {
    replica: Replica<D>,
    release: Release,
    disk: D,
    roster: Roster,
    roster_is_stored: bool,
    /// The latest greeting of each peer.
    greetings: BTreeMap<PeerId, Greeting>,
    /// Peers whose roster contradicts this one's.
    ignored: BTreeSet<PeerId>,
    group: String,
    state: State,
    role: Role,
    terms: LeaseTerms,
    log_folder: Option<PathBuf>,
    log_bytes_max: u64,
    waiting: Waiting,
    /// Whether an image of the state is being written.
    writes_image: bool,
    #[cfg(test)]
    bugs: Bugs,
}

/// A point-in-time copy of the state, from which an image is written.
pub(crate) struct StateCopy<D> {
    applied: Applied<D>,
    state: State,
}

impl<D: Disk> StateCopy<D> {
    /// Writes the image. With many results, this takes longer than the election timeout.
    pub(crate) fn write(self) -> Result<Image, LogError> {
        let image = write_image(&self.state);
        tracing::debug!(
            bytes = image.len(),
            "replacing the log with an image of the state"
        );
        self.applied.write(image)
    }
}

/// Deliberate faults that the simulation must find.
#[cfg(test)]
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Bugs {
    /// Answers are sent before the commit.
    pub(crate) answers_early: bool,
    /// Reads are answered without checking that this peer is still the leader.
    pub(crate) reads_unconfirmed: bool,
    /// Peer 2 skips an entry now and then.
    pub(crate) skips_entries: bool,
}

enum Role {
    /// Not leading: another peer is the leader, there is no leader, or this peer was elected but has not yet applied all
    /// entries from before its term.
    Following,
    Leading {
        core: Box<Core>,
        term: u64,
    },
}

impl<D: Disk> Node<D> {
    /// Opens a peer on its disk. Without `log_folder`, build logs are not kept.
    pub(crate) fn open(
        disk: D,
        identity: &Identity,
        terms: LeaseTerms,
        timing: Timing,
        log_folder: Option<PathBuf>,
    ) -> Result<Node<D>, NodeError> {
        let (replica, image) = Replica::open(disk.clone(), identity.id, &identity.members(), timing)?;
        let state = match image {
            Some(image) => {
                read_image(&image, FORMAT).map_err(|error| unreadable(replica.applied(), error))?
            }
            None => State::default(),
        };
        let stored = Roster::read(&disk)?;
        Ok(Node {
            roster_is_stored: stored.is_some(),
            roster: stored.unwrap_or_else(|| Roster::new(identity.id, replica.has_begun())),
            replica,
            release: Release {
                format: FORMAT,
                versions: Versions::current().clone(),
            },
            disk,
            greetings: BTreeMap::new(),
            ignored: BTreeSet::new(),
            group: identity.group.clone(),
            state,
            role: Role::Following,
            terms,
            log_folder,
            log_bytes_max: LOG_BYTES_MAX,
            waiting: Waiting::default(),
            writes_image: false,
            #[cfg(test)]
            bugs: Bugs::default(),
        })
    }

    /// The state that follows from the committed log, as far as this peer has it.
    #[cfg(test)]
    pub(crate) fn state(&self) -> &State {
        &self.state
    }

    pub(crate) fn replica(&mut self) -> &mut Replica<D> {
        &mut self.replica
    }

    /// Whether this peer is the leader and can serve requests.
    pub(crate) fn leads(&self) -> bool {
        matches!(self.role, Role::Leading { .. })
    }

    /// Replaces the log with an image whenever the log has grown by this many bytes.
    #[cfg(test)]
    pub(crate) fn set_log_bytes_max(&mut self, bytes: u64) {
        self.log_bytes_max = bytes;
    }

    /// Makes this node behave like another release. One that reads only the first format stores no roster.
    #[cfg(test)]
    pub(crate) fn set_release(&mut self, release: Release) {
        self.release = release;
    }

    #[cfg(test)]
    pub(crate) fn set_bugs(&mut self, bugs: Bugs) {
        self.bugs = bugs;
    }

    /// Passes a request to the [`Core`], or refuses it if this peer is not the leader.
    pub(crate) fn request(&mut self, request: Request, now_ms: u64) {
        match &mut self.role {
            Role::Leading { core, .. } => core.handle(request, now_ms),
            Role::Following => request.refuse(self.not_leader()),
        }
    }

    /// Hands over leadership if this peer is the leader and another peer can take over.
    pub(crate) fn hand_over(&mut self) {
        if self.leads() {
            self.replica.hand_over();
        }
    }

    /// [`Node::decide`], then [`Node::flush`].
    #[cfg(test)]
    pub(crate) fn turn(&mut self, now_ms: u64, send: &mut dyn FnMut(Message)) -> Result<(), NodeError> {
        self.decide(now_ms);
        self.flush(now_ms, send)
    }

    /// Makes the decisions durable, sends messages, and sends the answers that are ready.
    pub(super) fn flush(&mut self, now_ms: u64, send: &mut dyn FnMut(Message)) -> Result<(), NodeError> {
        if self.replica.rolled_back() {
            return Err(NodeError::RolledBack(self.replica.id()));
        }
        if !self.roster_is_stored {
            self.roster.write(&self.disk)?;
            self.roster_is_stored = true;
        }
        let turn = self.replica.turn(send)?;
        for committed in turn.committed {
            self.apply(committed)?;
        }
        if self.replica.removed() {
            self.step_down();
            return Err(NodeError::Removed(self.replica.id()));
        }
        for (number, index) in turn.reads {
            self.waiting.confirm(number, index);
        }
        self.settle(now_ms);
        Ok(())
    }

    /// A copy of the state, if an image of it should replace the log. No further copy is made until [`Node::keep`]
    /// receives the image.
    pub(crate) fn copy(&mut self) -> Option<StateCopy<D>> {
        if self.writes_image || !self.replica.wants_image(self.log_bytes_max) {
            return None;
        }
        self.writes_image = true;
        Some(StateCopy {
            applied: self.replica.begin_image(),
            state: self.state.clone(),
        })
    }

    /// Replaces the log with the image written from the latest copy.
    pub(crate) fn keep(&mut self, image: Image) -> Result<(), NodeError> {
        self.writes_image = false;
        Ok(self.replica.keep_image(image)?)
    }

    /// Shuts down cleanly.
    pub(crate) fn close(mut self) -> Result<(), NodeError> {
        self.step_down();
        Ok(self.replica.close()?)
    }

    /// Shuts down after an error and sends the reason to every waiting caller.
    pub(crate) fn fail(mut self, why: &str) {
        self.leave(&LeaderError::Stopped(why.into()));
    }

    /// Makes the decisions that are due. This does not touch the log's files.
    pub(super) fn decide(&mut self, now_ms: u64) {
        let Role::Leading { core, .. } = &mut self.role else {
            return;
        };
        core.advance(now_ms);
        let Decided {
            format,
            commands,
            answers,
            reports,
        } = core.take();
        // A peer that does not yet know that it has been replaced as leader must not tell workers to continue. They
        // would stay with it while the new leader takes away their tasks.
        self.waiting.for_majority_soon(reports);
        #[cfg(test)]
        let answers = self.misbehave(commands.is_empty(), answers);
        if commands.is_empty() {
            self.waiting.for_majority(answers);
        } else {
            match self.propose(format, &commands) {
                Some(index) => self.waiting.for_entry(index, answers),
                None => {
                    // Leadership was lost or is being handed over, so these commands will not be committed.
                    let error = self.not_leader();
                    answers.into_iter().for_each(|answer| answer(Err(error.clone())));
                    self.step_down();
                    return;
                }
            }
        }
        if let Some(question) = self.waiting.ask(now_ms) {
            self.replica.read(question);
        }
    }

    #[cfg(test)]
    fn misbehave(&self, is_read: bool, answers: Vec<Answer>) -> Vec<Answer> {
        if is_read && self.bugs.reads_unconfirmed || !is_read && self.bugs.answers_early {
            answers.into_iter().for_each(|answer| answer(Ok(())));
            return Vec::new();
        }
        answers
    }

    /// Returns the index of the last entry, or `None` if this peer is no longer the leader.
    fn propose(&mut self, format: u32, commands: &[Logged]) -> Option<u64> {
        let entry = write_batch(format, commands);
        // A longer entry would stop every peer that received it.
        if entry.len() <= ENTRY_BYTES_MAX {
            return self.replica.propose(entry).ok();
        }
        let (first, rest) = commands.split_at(commands.len() / 2);
        assert!(!first.is_empty(), "the core never proposes a command this long");
        self.propose(format, first)?;
        self.propose(format, rest)
    }

    fn apply(&mut self, committed: Committed) -> Result<(), NodeError> {
        match committed {
            #[cfg(test)]
            Committed::Data { index, .. }
                if self.bugs.skips_entries && self.replica.id() == 2 && index.is_multiple_of(16) => {}
            Committed::Data { index, data } => {
                let commands =
                    read_batch(&data, self.release.format).map_err(|error| unreadable(index, error))?;
                for command in &commands {
                    self.state.replay(command);
                }
            }
            Committed::Image { index, data } => {
                self.state =
                    read_image(&data, self.release.format).map_err(|error| unreadable(index, error))?;
            }
        }
        Ok(())
    }

    /// Starts or stops leading according to the raft role, and sends the answers that are ready.
    fn settle(&mut self, now_ms: u64) {
        let status = self.replica.status();
        match (&self.role, status) {
            (Role::Leading { term, .. }, RaftRole::Leader { term: now }) if *term == now => {}
            (Role::Leading { .. }, _) => self.step_down(),
            (Role::Following, _) => {}
        }
        if let (Role::Following, RaftRole::Leader { term }) = (&self.role, status)
            && self.replica.is_settled(term)
        {
            let logbook = Logbook::new(self.log_folder.clone());
            let mut core = Box::new(Core::new(self.state.clone(), logbook, term, self.terms));
            core.set_versions(self.release.versions.clone());
            tracing::info!(peer = self.replica.id(), term, "became the leader");
            // This only restarts the leases. Plans are derived in `decide`, during which heartbeats continue.
            core.expire(now_ms);
            self.role = Role::Leading { core, term };
        }
        // Before any request is served, so that a standalone coordinator never decides in an earlier format.
        if self.state.format() < self.release.format {
            let format = self.common_format();
            if let Role::Leading { core, .. } = &mut self.role {
                core.upgrade(format);
            }
        }
        self.waiting.release(self.replica.applied());
        #[cfg(debug_assertions)]
        self.check_foresight();
    }

    /// Checks that the leader's own state equals the committed one once everything it proposed is committed.
    #[cfg(debug_assertions)]
    fn check_foresight(&self) {
        if let Role::Leading { core, .. } = &self.role
            && self.replica.is_idle()
            && core.is_idle()
            && self.state.tasks().len() < 64
        {
            assert!(
                *core.state() == self.state,
                "the leader's own state differs from the committed one"
            );
        }
    }

    fn step_down(&mut self) {
        self.leave(&self.not_leader());
    }

    fn leave(&mut self, error: &LeaderError) {
        if let Role::Leading { core, .. } = std::mem::replace(&mut self.role, Role::Following) {
            core.abandon(error);
        }
        self.waiting.refuse(error);
    }

    fn not_leader(&self) -> LeaderError {
        let leader = match self.replica.status() {
            RaftRole::Follower { leader: Some(id) } => self.replica.members().addresses.get(&id).cloned(),
            _ => None,
        };
        LeaderError::NotLeader { leader }
    }
}

pub(super) fn unreadable(index: u64, why: BadEnvelope) -> NodeError {
    NodeError::Unreadable { index, why }
}
