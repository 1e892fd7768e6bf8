use std::time::Duration;

/// Timing parameters for raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// Length of one tick: the interval between calls to [`super::Replica::tick`].
    pub tick: Duration,
    /// Interval between a leader's heartbeats, in ticks.
    pub heartbeat_ticks: usize,
    /// A leader that is silent for this many ticks is replaced. Each peer picks a new random timeout every time, from
    /// this value up to but not including `election_ticks_max`; equal timeouts would split the vote.
    pub election_ticks_min: usize,
    /// See `election_ticks_min`.
    pub election_ticks_max: usize,
}

impl Default for Timing {
    /// A heartbeat every 100 ms, an election after 500 ms to 1 s.
    fn default() -> Self {
        Timing::of(Duration::from_millis(100), Duration::from_millis(500))
    }
}

impl Timing {
    /// Uses short ticks, so that two peers seldom stand for election in the same tick.
    pub fn of(heartbeat: Duration, election: Duration) -> Timing {
        let tick = (heartbeat / 5).max(Duration::from_millis(1));
        let ticks = |time: Duration| (time.as_micros() / tick.as_micros()).max(1) as usize;
        let heartbeat_ticks = ticks(heartbeat);
        let election_ticks = ticks(election).max(heartbeat_ticks + 2);
        Timing {
            tick,
            heartbeat_ticks,
            election_ticks_min: election_ticks,
            election_ticks_max: election_ticks * 2,
        }
    }
}
