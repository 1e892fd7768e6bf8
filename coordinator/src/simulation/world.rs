//! Time, events, and the calls between peers, workers and people.

use super::Options;
use super::ask::{Answer, Ask, Input, Pending};
use super::dice::Dice;
use super::faults::Trouble;
use super::members::Operator;
use super::net::{Endpoint, Net};
use super::oracle::{Acknowledged, Oracle};
use super::peers::{SimPeer, silence};
use super::person::Person;
use super::stalls::Stalls;
use super::worker::SimWorker;
use crate::leader::{LeaderError, WorkReply};
use crate::peer::Greeting;
use crate::replica::{Image, Message, PeerId};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

/// Something that happens at a certain time.
#[derive(Debug)]
pub(super) enum Event {
    Tick(PeerId, u64),
    Turn(PeerId, u64),
    /// An image of the peer's state has been written.
    Image(PeerId, u64, Image),
    Start(PeerId),
    HealDisk(PeerId),
    Message {
        to: PeerId,
        from: PeerId,
        bytes: Vec<u8>,
        greeting: Greeting,
    },
    SnapshotSent {
        of: PeerId,
        process: u64,
        to: PeerId,
        arrived: bool,
    },
    Arrive(u64),
    Answered(u64, Caller, Result<Answer, LeaderError>),
    Overdue(u64, Caller),
    /// A call's connection was abandoned.
    Broken(u64, Caller),
    Worker(usize, u64),
    StartWorker(usize),
    Late(Box<Ask>, usize),
    Person(usize),
    Operator,
    Trouble,
    Stall,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Caller {
    /// Number and process of the worker, and whether the call is a progress report.
    Worker(usize, u64, bool),
    Person(usize),
    Operator,
    /// No caller is waiting for the answer.
    Detached,
}

impl Caller {
    pub(super) fn endpoint(self) -> Endpoint {
        match self {
            Caller::Worker(worker, ..) => Endpoint::Worker(worker),
            _ => Endpoint::Person,
        }
    }
}

/// A request that is in transit or being handled by a peer.
pub(super) struct Call {
    pub(super) caller: Caller,
    pub(super) peer: PeerId,
    pub(super) ask: Ask,
    pending: Option<Pending>,
    /// When the peer received it.
    pub(super) taken_at: u64,
    /// What had been acknowledged when the request was made.
    pub(super) acknowledged: Acknowledged,
}

/// See the module documentation.
pub(super) struct World {
    pub(super) seed: u64,
    pub(super) options: Options,
    pub(super) dice: Dice,
    pub(super) now: u64,
    /// A hash of everything that happened; identical runs have the same hash.
    pub(super) trace: u64,
    queue: BinaryHeap<Reverse<(u64, u64)>>,
    events: BTreeMap<u64, Event>,
    next_event: u64,
    pub(super) calls: BTreeMap<u64, Call>,
    next_call: u64,
    pub(super) founders: u64,
    pub(super) log_bytes_max: u64,
    pub(super) net: Net,
    pub(super) peers: BTreeMap<PeerId, SimPeer>,
    pub(super) workers: Vec<SimWorker>,
    pub(super) persons: Vec<Person>,
    pub(super) operator: Operator,
    pub(super) trouble: Trouble,
    pub(super) stalls: Stalls,
    pub(super) oracle: Oracle,
    /// Whether all faults have ended.
    pub(super) healed: bool,
}

impl World {
    pub(super) fn new(seed: u64, options: Options) -> World {
        let mut dice = Dice::new(seed);
        let founders = options.peers.unwrap_or_else(|| dice.pick(&[3, 3, 3, 3, 5, 1]));
        World {
            seed,
            options,
            now: 0,
            trace: 0,
            queue: BinaryHeap::new(),
            events: BTreeMap::new(),
            next_event: 0,
            calls: BTreeMap::new(),
            next_call: 0,
            founders,
            log_bytes_max: dice.pick(&[4 << 10, 32 << 10, 256 << 10]),
            net: Net::good(),
            peers: BTreeMap::new(),
            workers: Vec::new(),
            persons: Vec::new(),
            operator: Operator::new(founders),
            trouble: Trouble::default(),
            stalls: Stalls::none(),
            oracle: Oracle::default(),
            healed: false,
            dice,
        }
    }

    pub(super) fn after(&mut self, wait: u64, event: Event) {
        self.at(self.now + wait, event);
    }

    pub(super) fn at(&mut self, when: u64, event: Event) {
        self.next_event += 1;
        self.queue.push(Reverse((when, self.next_event)));
        self.events.insert(self.next_event, event);
    }

    /// Handles the next event.
    pub(super) fn step(&mut self) {
        let Reverse((when, number)) = self.queue.pop().expect("a tick is always scheduled");
        let event = self.events.remove(&number).expect("every queued event is stored");
        self.now = when;
        self.note(when ^ number.rotate_left(20));
        match event {
            Event::Tick(peer, _)
            | Event::Turn(peer, _)
            | Event::Image(peer, ..)
            | Event::Message { to: peer, .. }
                if let Some(until) = self.paused(peer) =>
            {
                self.at(until, event)
            }
            Event::Arrive(call) if let Some(until) = self.paused_call(call) => self.at(until, event),
            Event::Tick(peer, process) => self.tick(peer, process),
            Event::Turn(peer, process) => self.turn(peer, process),
            Event::Image(peer, process, image) => self.keep_image(peer, process, image),
            Event::Start(peer) => self.start_peer(peer),
            Event::HealDisk(peer) => self.heal_disk(peer),
            Event::Message {
                to,
                from,
                bytes,
                greeting,
            } => self.hear(to, from, &bytes, greeting),
            Event::SnapshotSent {
                of,
                process,
                to,
                arrived,
            } => {
                let peer = self.peers.get_mut(&of).filter(|peer| peer.process == process);
                if let Some(node) = peer.and_then(|peer| peer.node.as_mut()) {
                    node.replica().snapshot_sent(to, arrived);
                    self.turn_soon(of);
                }
            }
            Event::Arrive(call) => self.arrive(call),
            Event::Answered(call, caller, answer) => self.answered(call, caller, answer),
            Event::Overdue(call, caller) => self.answered(call, caller, Err(silence())),
            Event::Broken(call, caller) => self.break_call(call, caller),
            Event::Worker(worker, process) => self.wake_worker(worker, process),
            Event::StartWorker(worker) => self.start_worker(worker),
            Event::Late(ask, worker) => {
                let (caller, peers) = (Caller::Detached, self.living_peers());
                let peer = self.dice.pick(&peers);
                self.trace ^= worker as u64;
                self.call(caller, peer, *ask, 10_000);
            }
            Event::Person(person) => self.wake_person(person),
            Event::Operator => self.operate(),
            Event::Trouble => self.make_trouble(),
            Event::Stall => self.begin_stall(),
        }
    }

    pub(super) fn note(&mut self, what: u64) {
        self.trace = (self.trace.rotate_left(5) ^ what).wrapping_mul(0x0100_0000_01b3);
    }

    /// Sends a message from a peer, subject to network faults.
    pub(super) fn send(&mut self, from: PeerId, message: Message, greeting: &Greeting) {
        let (to, bytes) = (message.to(), message.encode());
        self.note(to ^ (bytes.len() as u64) << 8);
        let (here, there) = (Endpoint::Peer(from), Endpoint::Peer(to));
        let runs = self.peers.get(&to).is_some_and(|peer| peer.node.is_some());
        let mut delays = self.net.delays(&mut self.dice, here, there, self.now);
        if !runs {
            delays.clear();
        }
        if message.has_snapshot() {
            let process = self.peers[&from].process;
            let (of, arrived, wait) = (from, !delays.is_empty(), self.dice.between(1, 50));
            self.after(
                wait,
                Event::SnapshotSent {
                    of,
                    process,
                    to,
                    arrived,
                },
            );
        } else if delays.is_empty() && self.dice.chance(300) {
            let node = self.peers.get_mut(&from).and_then(|peer| peer.node.as_mut());
            if let Some(node) = node {
                node.replica().unreachable(to);
            }
        }
        for wait in delays {
            let (bytes, greeting) = (bytes.clone(), greeting.clone());
            self.after(
                wait,
                Event::Message {
                    to,
                    from,
                    bytes,
                    greeting,
                },
            );
        }
    }

    /// Sends a request to a peer. The caller always gets a result, at the latest when the request is overdue.
    pub(super) fn call(&mut self, caller: Caller, peer: PeerId, ask: Ask, limit: u64) -> u64 {
        self.next_call += 1;
        let id = self.next_call;
        self.oracle.asked(&ask);
        let acknowledged = self.oracle.acknowledged();
        let (here, there) = (caller.endpoint(), Endpoint::Peer(peer));
        let mut delays = self.net.delays(&mut self.dice, here, there, self.now);
        // A gRPC connection never duplicates messages.
        delays.truncate(1);
        if let [wait] = delays[..] {
            let call = Call {
                caller,
                peer,
                ask,
                pending: None,
                taken_at: 0,
                acknowledged,
            };
            self.calls.insert(id, call);
            self.after(wait, Event::Arrive(id));
        }
        match self.net.gives_up_after(here, there, self.now) {
            Some(wait) if wait < limit => self.after(wait, Event::Broken(id, caller)),
            _ => self.after(limit, Event::Overdue(id, caller)),
        }
        id
    }

    /// Ends a call whose connection was abandoned. The peer notices that too and sends no answer. A request
    /// that has not reached it yet may still do so.
    fn break_call(&mut self, id: u64, caller: Caller) {
        if self.calls.get(&id).is_some_and(|call| call.pending.is_some()) {
            self.calls.remove(&id);
        }
        self.answered(id, caller, Err(silence()));
    }

    fn paused_call(&self, call: u64) -> Option<u64> {
        self.paused(self.calls.get(&call)?.peer)
    }

    fn arrive(&mut self, id: u64) {
        let Some(call) = self.calls.get_mut(&id) else {
            return;
        };
        let peer = call.peer;
        let wall = self.wall(peer);
        let call = self.calls.get_mut(&id).expect("found above");
        let Some(node) = self.peers.get_mut(&peer).and_then(|peer| peer.node.as_mut()) else {
            let call = self.calls.remove(&id).expect("found above");
            return self.after(1, Event::Answered(id, call.caller, Err(silence())));
        };
        if self.options.workers_forgotten
            && let Ask::Lease(worker, ..) = &call.ask
        {
            for other in self.workers.iter().filter(|other| other.id() != *worker) {
                let (gone, _) = Ask::Leave(other.id()).open();
                if let Input::Request(request) = gone {
                    node.request(request, wall);
                }
            }
        }
        let (input, pending) = call.ask.open();
        call.pending = Some(pending);
        call.taken_at = self.now;
        match input {
            Input::Request(request) => node.request(request, wall),
            Input::Change(change, reply) => node.change(&change, reply),
        }
        self.turn_soon(peer);
        self.collect(peer);
    }

    /// Sends the answers that a peer has given.
    pub(super) fn collect(&mut self, peer: PeerId) {
        let mut given = Vec::new();
        for (id, call) in &mut self.calls {
            if call.peer == peer
                && let Some(answer) = call.pending.as_mut().and_then(|pending| pending())
            {
                given.push((*id, answer));
            }
        }
        // Calls that are answered together may have arrived in any order, so each of them may have been the last.
        let of_same_build = |id: u64| {
            let build = self.calls[&id].ask.directs();
            let mut others = self.calls.iter().filter(|(other, _)| **other != id);
            build.is_some() && others.any(|(_, other)| other.ask.directs() == build)
        };
        let open: Vec<bool> = given.iter().map(|(id, _)| of_same_build(*id)).collect();
        for ((id, answer), open) in given.into_iter().zip(open) {
            let call = self.calls.remove(&id).expect("it is there");
            if let (Ask::Lease(worker, ..), Ok(Answer::WorkReply(WorkReply::Lease(lease)))) =
                (&call.ask, &answer)
            {
                self.check_lease(peer, worker, lease);
            }
            self.oracle.answered(&call, &answer, open, self.now);
            self.note(id << 1 | u64::from(answer.is_ok()));
            let delays = self.net.delays(
                &mut self.dice,
                Endpoint::Peer(peer),
                call.caller.endpoint(),
                self.now,
            );
            if let Some(wait) = delays.first() {
                self.after(*wait, Event::Answered(id, call.caller, answer));
            }
        }
    }

    /// Ends the calls that a stopped peer had received; it will never answer them.
    pub(super) fn drop_calls(&mut self, peer: PeerId) {
        let lost: Vec<u64> = self
            .calls
            .iter()
            .filter(|(_, call)| call.peer == peer && call.pending.is_some())
            .map(|(id, _)| *id)
            .collect();
        for id in lost {
            let call = self.calls.remove(&id).expect("it is there");
            self.after(1, Event::Answered(id, call.caller, Err(silence())));
        }
    }

    fn answered(&mut self, call: u64, caller: Caller, answer: Result<Answer, LeaderError>) {
        match caller {
            Caller::Worker(worker, process, beat) => {
                self.worker_answered(worker, process, beat, call, answer)
            }
            Caller::Person(person) => self.person_answered(person, call, answer),
            Caller::Operator => self.operator_answered(call, answer),
            Caller::Detached => {}
        }
    }
}
