//! The pace of all participants: either accelerated, so that a lot happens in a simulated minute, or
//! the same as in the real programs.

use super::dice::Dice;
use crate::replica::{PeerId, Timing};
use imgcalc_shared::task::Task;
use std::time::Duration;

/// See the module documentation. Times are in ms.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pace {
    /// Length of a peer's tick.
    pub(super) tick_ms: u64,
    /// Length of a tick while nothing can affect consensus: the network is healthy and there is a leader.
    pub(super) idle_tick_ms: u64,
    /// While nothing can happen, workers report only once per this many heartbeats.
    pub(super) idle_heartbeats: u64,
    /// The whole state is checked when the applied index is a multiple of this number.
    pub(super) entries_apart: u64,
    heartbeat_ticks: usize,
    /// Raft draws the election timeout from a range, but not using our seed, so here each peer's
    /// range contains a single value.
    election_ticks: usize,
    election_ticks_apart: usize,
    /// Longest time that a coordinator holds a request for work.
    pub(super) lease_wait_ms: u64,
    /// Longest time that a worker waits for an answer.
    pub(super) call_limit_ms: u64,
    /// Longest time that a worker waits for the answer to a report.
    pub(super) report_limit_ms: u64,
    /// Longest backoff of a worker.
    pub(super) backoff_ms_max: u64,
    /// Longest time that a person waits between two requests.
    pub(super) look_ms_max: u64,
    /// Whether trainings take minutes to hours.
    long: bool,
}

impl Pace {
    /// Everything happens within seconds.
    pub(super) fn hurried() -> Pace {
        Pace {
            tick_ms: 50,
            idle_tick_ms: 50,
            idle_heartbeats: 1,
            entries_apart: 1,
            heartbeat_ticks: 2,
            election_ticks: 10,
            election_ticks_apart: 3,
            lease_wait_ms: 2_000,
            call_limit_ms: 3_000,
            report_limit_ms: 1_500,
            backoff_ms_max: 2_000,
            look_ms_max: 1_000,
            long: false,
        }
    }

    /// The pace of the real programs: a consensus heartbeat every 100 ms, an election after 500, 700
    /// or 900 ms (within the range of `Timing::default()`), and the agent's time limits.
    pub(super) fn real() -> Pace {
        Pace {
            tick_ms: 100,
            idle_tick_ms: 1_000,
            idle_heartbeats: 4,
            entries_apart: 32,
            heartbeat_ticks: 1,
            election_ticks: 3,
            election_ticks_apart: 2,
            lease_wait_ms: 20_000,
            call_limit_ms: 30_000,
            report_limit_ms: 30_000,
            backoff_ms_max: 5_000,
            look_ms_max: 300_000,
            long: true,
        }
    }

    pub(super) fn timing(&self, peer: PeerId) -> Timing {
        let election = self.election_ticks + self.election_ticks_apart * peer as usize;
        Timing {
            tick: Duration::from_millis(self.tick_ms),
            heartbeat_ticks: self.heartbeat_ticks,
            election_ticks_min: election,
            election_ticks_max: election + 1,
        }
    }

    /// How long a task takes.
    pub(super) fn work_ms(&self, dice: &mut Dice, task: &Task) -> u64 {
        match (self.long, task) {
            (true, Task::Train(_)) => dice.between(120_000, 240_000) << dice.below(6),
            (true, _) => dice.between(5_000, 120_000),
            (false, _) if dice.chance(50) => dice.between(3_000, 12_000),
            (false, _) => dice.between(50, 1_500),
        }
    }
}
