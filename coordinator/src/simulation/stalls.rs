//! A network that stalls repeatedly, in whole or in part, in both directions or one, and then recovers.

use super::World;
use super::net::Endpoint;
use super::world::{Caller, Event};
use crate::replica::PeerId;

const STALL_SECONDS_MIN: u64 = 30;
const STALL_SECONDS_MAX: u64 = 90;
const PAUSE_SECONDS_MIN: u64 = 30;
const PAUSE_SECONDS_MAX: u64 = 1_200;
/// Peers and workers keep their normal pace from this long before a stall until this long after it, and at
/// the start of the run. At other times nothing can happen, so they are slowed down.
const ACTIVE_BEFORE_MS: u64 = 3_000;
const ACTIVE_AFTER_MS: u64 = 12_000;

pub(super) struct Stalls {
    /// When the next stall begins.
    next_ms: u64,
    /// When the most recent stall ends.
    until_ms: u64,
    pub(super) count: u64,
    pub(super) seconds: u64,
}

impl Stalls {
    pub(super) fn none() -> Stalls {
        Stalls {
            next_ms: u64::MAX,
            until_ms: 0,
            count: 0,
            seconds: 0,
        }
    }

    /// The next time at which something may happen; `now_ms` if it may happen now.
    pub(super) fn next_activity_ms(&self, now_ms: u64) -> u64 {
        match now_ms < self.until_ms + ACTIVE_AFTER_MS {
            true => now_ms,
            false => self.next_ms.saturating_sub(ACTIVE_BEFORE_MS).max(now_ms),
        }
    }
}

impl World {
    /// Schedules the next stall.
    pub(super) fn schedule_stall(&mut self) {
        let begin = self.stalls.until_ms.max(self.now) / 1_000;
        let pause = self.dice.between(PAUSE_SECONDS_MIN, PAUSE_SECONDS_MAX);
        // On a whole second, when idle peers tick, so that all of them speed up together.
        self.stalls.next_ms = (begin + pause) * 1_000;
        self.at(self.stalls.next_ms, Event::Stall);
    }

    pub(super) fn begin_stall(&mut self) {
        let seconds = self.dice.between(STALL_SECONDS_MIN, STALL_SECONDS_MAX);
        let (now, until) = (self.now, self.now + seconds * 1_000);
        self.stalls.count += 1;
        self.stalls.seconds += seconds;
        self.stalls.until_ms = until;
        let (forward, backward) = self
            .dice
            .pick(&[(true, true), (true, true), (true, false), (false, true)]);
        for (a, b) in self.stalled_lines() {
            if forward {
                self.net.stall(a, b, now, until);
            }
            if backward {
                self.net.stall(b, a, now, until);
            }
        }
        self.break_calls();
        self.schedule_stall();
    }

    /// The connections that stall together.
    fn stalled_lines(&mut self) -> Vec<(Endpoint, Endpoint)> {
        let peers = self.living_peers();
        let any = self.dice.pick(&peers);
        let leader = self.leader().unwrap_or(any);
        let workers: Vec<Endpoint> = (0..self.workers.len()).map(Endpoint::Worker).collect();
        let chosen = |world: &mut World| -> Vec<Endpoint> {
            let first = world.dice.pick(&workers);
            let others = workers.iter().copied();
            others
                .filter(|worker| *worker == first || world.dice.chance(400))
                .collect()
        };
        let to = |from: &[Endpoint], peers: &[PeerId]| -> Vec<(Endpoint, Endpoint)> {
            let ends = |from: &Endpoint| {
                let from = *from;
                let others = peers.iter().map(|peer| Endpoint::Peer(*peer));
                others.filter(move |to| *to != from).map(move |to| (from, to))
            };
            from.iter().flat_map(ends).collect()
        };
        let between_peers = |one: PeerId| to(&[Endpoint::Peer(one)], &peers);
        match self.dice.below(8) {
            0 | 1 => to(&workers, &peers),
            2 => to(&chosen(self), &peers),
            3 => to(&chosen(self), &[leader]),
            4 => between_peers(leader),
            5 => [to(&workers, &[leader]), between_peers(leader)].concat(),
            6 => [to(&workers, &[any]), between_peers(any)].concat(),
            _ => {
                let all = peers.iter().flat_map(|peer| between_peers(*peer));
                all.chain(to(&workers, &peers)).collect()
            }
        }
    }

    /// Schedules the end of open calls on stalled connections: a caller gives up when its connection is abandoned.
    fn break_calls(&mut self) {
        let broken = |(id, call): (&u64, &super::world::Call)| {
            let (endpoint, peer) = (call.caller.endpoint(), Endpoint::Peer(call.peer));
            let wait = self.net.gives_up_after(endpoint, peer, self.now)?;
            Some((*id, call.caller, wait))
        };
        let broken: Vec<(u64, Caller, u64)> = self.calls.iter().filter_map(broken).collect();
        for (id, caller, wait) in broken {
            self.after(wait, Event::Broken(id, caller));
        }
    }
}
