//! The simulated peers: real nodes on simulated disks, each with its own clock.

use super::World;
use super::oracle::{DAMAGED, STOPPED};
use super::world::Event;
use crate::leader::LeaderError;
use crate::peer::node::{Greeting, Node, NodeError, StateCopy};
use crate::replica::log::{DiskFault, SimulatedDisk};
use crate::replica::{Identity, Image, Message, PeerId};
use std::collections::BTreeMap;
use std::time::Duration;

/// The ticks of a slow peer are longer by this factor.
const SLOWER: u64 = 8;
/// Writing an image of the state takes up to this long, in ms.
const IMAGE_MS_MAX: u64 = 300;
/// Start of the simulation, in ms since 1970.
const BEGIN_MS: u64 = 1_700_000_000_000;

pub(super) struct SimPeer {
    pub(super) node: Option<Node<SimulatedDisk>>,
    pub(super) disk: SimulatedDisk,
    /// Incremented on every start.
    pub(super) process: u64,
    /// How far its clock is ahead, in ms.
    pub(super) skew_ms: i64,
    pub(super) paused_until_ms: u64,
    /// Until this time, the peer gets so little CPU time that it ticks late.
    pub(super) slow_until_ms: u64,
    pub(super) turn_due: bool,
    pub(super) faulty: bool,
    /// Removed from the group, or shut down by the operator.
    pub(super) gone: bool,
    /// Applied index at the last check.
    pub(super) seen: u64,
    pub(super) led: bool,
    /// Whether it runs the earlier release.
    pub(super) is_earlier: bool,
    /// Whether its disk was wiped, and it has not been admitted since.
    pub(super) is_wiped: bool,
}

pub(super) fn address(peer: PeerId) -> String {
    format!("p{peer}:1")
}

impl World {
    pub(super) fn new_disk(&self, number: u64) -> SimulatedDisk {
        SimulatedDisk::new(self.seed ^ number)
            .with_segment_bytes(16 << 10)
            .ignoring_syncs(self.options.disks_ignore_syncs)
    }

    pub(super) fn identity(&self, id: PeerId) -> Identity {
        let founders: BTreeMap<PeerId, String> = (1..=self.founders).map(|id| (id, address(id))).collect();
        Identity::new("simulated", id, founders)
    }

    pub(super) fn add_peer(&mut self, id: PeerId) {
        let disk = self.new_disk(id);
        let peer = SimPeer {
            node: None,
            disk,
            process: 0,
            skew_ms: self.dice.between(0, 6_000) as i64 - 3_000,
            paused_until_ms: 0,
            slow_until_ms: 0,
            turn_due: false,
            faulty: false,
            gone: false,
            seen: 0,
            led: false,
            is_earlier: false,
            is_wiped: false,
        };
        self.peers.insert(id, peer);
        self.start_peer(id);
    }

    pub(super) fn start_peer(&mut self, id: PeerId) {
        let peer = &self.peers[&id];
        if peer.gone || peer.is_wiped || peer.node.is_some() {
            return;
        }
        let is_earlier = self.peer_stays_behind(id);
        let (identity, release) = (self.identity(id), self.release(is_earlier));
        let timing = self.options.pace.timing(id);
        let (mut terms, log_bytes_max, bugs) = (self.options.terms, self.log_bytes_max, self.options.bugs);
        if self.options.grace_forgotten {
            terms.grace = Duration::ZERO;
        }
        let peer = self.peers.get_mut(&id).expect("the peer exists");
        peer.is_earlier = is_earlier;
        peer.process += 1;
        peer.disk.kill();
        match Node::open(peer.disk.clone(), &identity, terms, timing, None) {
            Ok(mut node) => {
                node.set_log_bytes_max(log_bytes_max);
                node.set_bugs(bugs);
                node.set_release(release);
                peer.node = Some(node);
                (peer.seen, peer.led, peer.turn_due) = (0, false, false);
                let process = peer.process;
                self.tick_again(id, process);
                self.turn_soon(id);
            }
            Err(error) => {
                assert!(peer.faulty, "{DAMAGED}: peer {id}: {error}");
                self.after(1_000, Event::Start(id));
            }
        }
    }

    /// Kills the process immediately, with a signal or a power failure. It restarts after `down_ms`.
    pub(super) fn end_peer(&mut self, id: PeerId, power: bool, down_ms: u64) {
        let peer = self.peers.get_mut(&id).expect("the peer exists");
        peer.node = None;
        match power {
            true => {
                peer.disk.crash();
                peer.faulty = false;
            }
            false => peer.disk.kill(),
        }
        self.drop_calls(id);
        self.after(down_ms, Event::Start(id));
    }

    pub(super) fn heal_disk(&mut self, id: PeerId) {
        let peer = self.peers.get_mut(&id).expect("the peer exists");
        peer.disk.heal();
        peer.faulty = false;
    }

    pub(super) fn fail_disk(&mut self, id: PeerId, changes: u64, fault: DiskFault) {
        let peer = self.peers.get_mut(&id).expect("the peer exists");
        peer.faulty = true;
        peer.disk.fail_after(changes, fault);
    }

    /// When a peer's current pause ends, if it is paused.
    pub(super) fn paused(&self, id: PeerId) -> Option<u64> {
        let until = self.peers.get(&id)?.paused_until_ms;
        (until > self.now).then_some(until)
    }

    pub(super) fn wall(&self, id: PeerId) -> u64 {
        let skew = self.peers[&id].skew_ms;
        (BEGIN_MS + self.now).saturating_add_signed(skew)
    }

    pub(super) fn tick(&mut self, id: PeerId, process: u64) {
        let peer = self.peers.get_mut(&id).expect("the peer exists");
        let Some(node) = peer.node.as_mut().filter(|_| peer.process == process) else {
            return;
        };
        node.replica().tick();
        self.tick_again(id, process);
        self.turn_soon(id);
    }

    /// While nothing can happen, peers tick infrequently and in step. Otherwise, one peer would mistake
    /// another's silence for a failure.
    fn tick_again(&mut self, id: PeerId, process: u64) {
        let pace = self.options.pace;
        let (tick, idle) = (pace.tick_ms, pace.idle_tick_ms);
        let is_active = self.stalls.next_activity_ms(self.now) == self.now;
        let step = if is_active { tick } else { idle };
        let at = match tick == idle {
            true if self.peers[&id].slow_until_ms > self.now => self.now + tick * SLOWER,
            true => self.now + tick,
            false => (self.now / step + 1) * step + id,
        };
        self.at(at, Event::Tick(id, process));
    }

    /// Batches everything that arrives at about the same time into one turn, as the real driver does.
    pub(super) fn turn_soon(&mut self, id: PeerId) {
        let peer = self.peers.get_mut(&id).expect("the peer exists");
        if !std::mem::replace(&mut peer.turn_due, true) {
            let (process, wait) = (peer.process, self.dice.below(3));
            self.after(wait, Event::Turn(id, process));
        }
    }

    pub(super) fn turn(&mut self, id: PeerId, process: u64) {
        let wall = self.wall(id);
        let peer = self.peers.get_mut(&id).expect("the peer exists");
        if peer.process != process {
            return;
        }
        peer.turn_due = false;
        let Some(node) = &mut peer.node else {
            return;
        };
        let mut sent = Vec::new();
        let mut turn = || -> Result<Option<Image>, NodeError> {
            node.turn(wall, &mut |message: Message| sent.push(message))?;
            Ok(node.copy().map(StateCopy::write).transpose()?)
        };
        let turned = turn();
        let greeting = node.greeting();
        for message in sent {
            self.send(id, message, &greeting);
        }
        match turned {
            Err(error) => return self.stopped(id, error),
            Ok(Some(image)) => {
                // Decided without a random number, so that the other events of a seed stay the same.
                let wait = self.now % IMAGE_MS_MAX;
                self.after(wait, Event::Image(id, process, image));
            }
            Ok(None) => {}
        }
        self.check_peer(id);
        self.collect(id);
    }

    /// Gives a peer the image that another thread has written for it.
    pub(super) fn keep_image(&mut self, id: PeerId, process: u64, image: Image) {
        let peer = self.peers.get_mut(&id).expect("the peer exists");
        let Some(node) = peer.node.as_mut().filter(|_| peer.process == process) else {
            return;
        };
        if let Err(error) = node.keep(image) {
            self.stopped(id, error);
        }
    }

    fn stopped(&mut self, id: PeerId, error: NodeError) {
        let peer = self.peers.get_mut(&id).expect("the peer exists");
        let removed = matches!(error, NodeError::Removed(_));
        assert!(removed || peer.faulty, "{STOPPED}: peer {id}: {error}");
        if let Some(node) = peer.node.take() {
            node.fail(&error.to_string());
        }
        self.collect(id);
        let peer = self.peers.get_mut(&id).expect("the peer exists");
        peer.gone |= removed;
        // Either the machine loses power or only the process exits.
        let power = self.dice.chance(500);
        let down_ms = self.dice.between(100, 2_000);
        self.end_peer(id, power, down_ms);
    }

    pub(super) fn hear(&mut self, to: PeerId, from: PeerId, bytes: &[u8], greeting: Greeting) {
        let Some(SimPeer {
            node: Some(node),
            is_earlier,
            ..
        }) = self.peers.get_mut(&to)
        else {
            return;
        };
        let message = Message::decode(bytes, from, to).expect("a message encoded by a peer can be decoded");
        if *is_earlier || self.options.wipes_ignored {
            node.replica().message(message);
        } else {
            node.hear(message, greeting);
        }
        self.turn_soon(to);
    }

    /// The leader; if there are several, the one with the highest id.
    pub(super) fn leader(&self) -> Option<PeerId> {
        let leads = |peer: &SimPeer| peer.node.as_ref().is_some_and(Node::leads);
        let leaders = self.peers.iter().filter(|(_, peer)| leads(peer));
        leaders.map(|(id, _)| *id).next_back()
    }

    /// Peers that are running or will start again.
    pub(super) fn living_peers(&self) -> Vec<PeerId> {
        let lives = self.peers.iter().filter(|(_, peer)| !peer.gone);
        lives.map(|(id, _)| *id).collect()
    }
}

/// The error that a caller gets if there is no answer.
pub(super) fn silence() -> LeaderError {
    LeaderError::Stopped("no answer".into())
}
