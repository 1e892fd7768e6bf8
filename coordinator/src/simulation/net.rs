//! The network between peers, workers and people. It delays, loses, duplicates and reorders messages, and
//! connections can stall or be cut.

use super::dice::Dice;
use crate::replica::PeerId;
use std::collections::BTreeMap;

/// Keep-alive gives up on a connection after this long without traffic.
const NOTICED_MS: u64 = 15_000;
/// Once a connection has been abandoned, an attempt to open a new one fails after this time.
const CONNECT_LIMIT_MS: u64 = 3_000;

/// One end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Endpoint {
    Peer(PeerId),
    Worker(usize),
    Person,
}

/// The current state of the network.
#[derive(Debug, Default)]
pub(super) struct Net {
    pub(super) loss_per_mille: u64,
    pub(super) twice_per_mille: u64,
    /// Longest ordinary delay.
    pub(super) delay_ms: u64,
    /// Messages per thousand that are delayed much longer, so that others overtake them.
    pub(super) late_per_mille: u64,
    cuts: BTreeMap<(Endpoint, Endpoint), u64>,
    /// Beginning and end of each stall.
    stalls: BTreeMap<(Endpoint, Endpoint), (u64, u64)>,
}

/// The state of a connection in one direction.
enum Way {
    Open,
    /// Nothing gets through, but neither end has noticed.
    Stalled {
        until_ms: u64,
    },
    /// Both ends have abandoned the connection, and no new one can be opened.
    GivenUp,
}

impl Net {
    pub(super) fn good() -> Net {
        Net {
            delay_ms: 5,
            ..Net::default()
        }
    }

    /// Drops all messages in one direction for a while.
    pub(super) fn cut(&mut self, from: Endpoint, to: Endpoint, until_ms: u64) {
        self.cuts.insert((from, to), until_ms);
    }

    /// Holds up all messages that are sent in one direction for a while. They arrive afterwards or are lost.
    pub(super) fn stall(&mut self, from: Endpoint, to: Endpoint, since_ms: u64, until_ms: u64) {
        self.stalls.insert((from, to), (since_ms, until_ms));
    }

    pub(super) fn is_cut(&self, from: Endpoint, to: Endpoint, now_ms: u64) -> bool {
        self.cuts.get(&(from, to)).is_some_and(|until| *until > now_ms)
    }

    /// The delays after which a message arrives: one, two if it is duplicated, or none if it is lost.
    pub(super) fn delays(&self, dice: &mut Dice, from: Endpoint, to: Endpoint, now_ms: u64) -> Vec<u64> {
        match self.way(from, to, now_ms) {
            Way::Open => {}
            // A stalled connection is abandoned before the stall ends. A message sent meanwhile is either
            // delivered after the stall or lost.
            Way::Stalled { until_ms } if dice.chance(500) => {
                return vec![until_ms - now_ms + dice.between(1, 3_000)];
            }
            Way::Stalled { .. } | Way::GivenUp => return Vec::new(),
        }
        if self.is_cut(from, to, now_ms) || dice.chance(self.loss_per_mille) {
            return Vec::new();
        }
        let copies = 1 + u64::from(dice.chance(self.twice_per_mille));
        let delay = |_| match dice.chance(self.late_per_mille) {
            true => dice.between(self.delay_ms, 2_000),
            false => dice.between(1, self.delay_ms.max(1)),
        };
        (0..copies).map(delay).collect()
    }

    /// How long both ends of a stalled connection keep waiting for an answer; `None` if it is not stalled.
    pub(super) fn gives_up_after(&self, a: Endpoint, b: Endpoint, now_ms: u64) -> Option<u64> {
        let noticed_ms = self.since(a, b, now_ms)? + NOTICED_MS;
        Some(match noticed_ms > now_ms {
            true => noticed_ms - now_ms,
            false => CONNECT_LIMIT_MS,
        })
    }

    fn way(&self, from: Endpoint, to: Endpoint, now_ms: u64) -> Way {
        match (self.since(from, to, now_ms), self.stalled(from, to, now_ms)) {
            (Some(since), _) if since + NOTICED_MS <= now_ms => Way::GivenUp,
            (_, Some((_, until_ms))) => Way::Stalled { until_ms },
            // The other direction may be stalled, but this one is not, and the connection still exists.
            _ => Way::Open,
        }
    }

    fn stalled(&self, from: Endpoint, to: Endpoint, now_ms: u64) -> Option<(u64, u64)> {
        let stall = self.stalls.get(&(from, to)).copied();
        stall.filter(|(since, until)| (*since..*until).contains(&now_ms))
    }

    /// When the current stall of a connection began, in either direction.
    fn since(&self, a: Endpoint, b: Endpoint, now_ms: u64) -> Option<u64> {
        let both = [self.stalled(a, b, now_ms), self.stalled(b, a, now_ms)];
        both.into_iter().flatten().map(|(since, _)| since).min()
    }
}
