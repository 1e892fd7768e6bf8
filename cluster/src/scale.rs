//! Starts workers while tasks wait for them. A [`Pool`] acts on the leader's [`Demand`]. This file decides how many
//! workers it needs: pure logic, with no clock or I/O.
//!
//! Workers are started for waiting tasks and to reach the minimum. Only workers still waiting for a machine are withdrawn.
//! Running workers exit on their own after being idle for a while, so no decision made here can interrupt work. The leader
//! decides which are lost.

mod claims;
mod pool;
mod spec;
mod view;
mod worker;

pub use claims::Pools;
pub use pool::{Coordinators, Pool};
pub use spec::{PoolSpec, PoolsFile};
pub use view::{
    Census, Demand, HoursBudget, MachineLife, ONLOOKER, PoolView, Waiting, allocation_of, pool_of,
};
pub use worker::{Scope, Trouble, WorkerView};

use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;

/// Maximum number of jobs, pods or instances per pool that are waiting for a machine at the same time.
pub const QUEUED_MAX: usize = 16;
/// How long a surplus must last before a worker is withdrawn and loses its place in the queue: a tenth of the time for
/// which workers have been queued, within these bounds. The upper one is more than twice [`READY_AFTER`].
const SURPLUS_MIN: Duration = Duration::from_secs(15);
const SURPLUS_MAX: Duration = Duration::from_secs(150);
/// Short tasks share a worker until they add up to this much work.
const WORK_PER_WORKER: Duration = Duration::from_secs(120);
/// Time until a new worker can take a task, as long as its pool has not measured that.
pub const READY_AFTER: Duration = Duration::from_secs(60);
/// A worker needs at least this long for a task.
const TASK_MIN: Duration = Duration::from_secs(1);
/// Pauses after 1, 2, … failures in a row. If a worker fails after the last pause too, no more workers are started.
const PAUSES: [Duration; 4] = [
    Duration::from_secs(5),
    Duration::from_secs(30),
    Duration::from_secs(120),
    Duration::from_secs(600),
];

/// Limits on the number of workers in a pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// This many are kept even when there is no work.
    pub min: usize,
    pub max: usize,
    /// At most this many may be waiting for a machine at the same time.
    pub queued: usize,
    /// Workers are started and withdrawn in groups of this many.
    pub group: usize,
}

/// A snapshot of a pool.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seen {
    /// Workers that hold a task.
    pub busy: usize,
    /// Registered workers without a task, except those that cannot work at present.
    pub idle: usize,
    /// Workers that are running on a machine but have not registered yet.
    pub starting: usize,
    /// Workers that are waiting for a machine, or for its set-up.
    pub queued: usize,
    /// Workers needed for the waiting tasks: see [`workers_for`].
    pub needed: usize,
}

/// What to do now. At most one of the numbers is non-zero.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Decision {
    /// Number of workers to start.
    pub start: usize,
    /// Number of queued workers to withdraw.
    pub withdraw: usize,
}

/// Number of workers needed for the waiting tasks, in addition to the busy workers. `tasks` holds each task's duration,
/// and `free_in` the time until each suitable busy worker is free. Unknown durations are assumed to be long.
///
/// A task needs no extra worker if a busy one can take it before a new one would be ready, after `ready_in`, and short tasks share a
/// worker.
pub fn workers_for(tasks: &[Option<Duration>], free_in: &[Option<Duration>], ready_in: Duration) -> usize {
    let known = |time: &Option<Duration>| time.unwrap_or(Duration::MAX);
    let mut free_in: BinaryHeap<Reverse<Duration>> = free_in.iter().map(known).map(Reverse).collect();
    let mut left = Duration::ZERO;
    for task in tasks.iter().map(known) {
        let task = task.max(TASK_MIN);
        match free_in.peek_mut() {
            Some(mut first) if first.0 < ready_in => first.0 = first.0.saturating_add(task),
            _ => left += task.min(WORK_PER_WORKER),
        }
    }
    left.as_nanos().div_ceil(WORK_PER_WORKER.as_nanos()) as usize
}

/// Makes the scaling decisions for one pool. Its state only makes it more cautious, so losing the state does no harm.
#[derive(Clone, Debug, Default)]
pub struct Scaler {
    /// Since when there have been too many workers.
    surplus_since: Option<Duration>,
    /// Since when at least one worker has been waiting for a machine.
    queued_since: Option<Duration>,
    /// Number of failures since a worker last registered.
    failures: usize,
    /// Number of refused starts since then.
    refusals: usize,
    pause_until: Duration,
}

impl Scaler {
    /// `now` is the time since an arbitrary fixed instant.
    pub fn decide(&mut self, limits: Limits, seen: Seen, now: Duration) -> Decision {
        let there = seen.busy + seen.idle + seen.starting + seen.queued;
        let wanted = (seen.busy + seen.needed).clamp(limits.min, limits.max.max(limits.min));
        let lasted = |since: &mut Option<Duration>, holds: bool| {
            *since = holds.then(|| since.unwrap_or(now));
            since.map_or(Duration::ZERO, |since| now - since)
        };
        let patience = lasted(&mut self.queued_since, seen.queued > 0) / 10;
        if lasted(&mut self.surplus_since, there >= wanted + limits.group)
            >= patience.clamp(SURPLUS_MIN, SURPLUS_MAX)
        {
            return Decision {
                start: 0,
                withdraw: (there - wanted).min(seen.queued),
            };
        }
        if self.is_paused(now) {
            return Decision::default();
        }
        let room = limits.queued.saturating_sub(seen.queued);
        Decision {
            start: wanted.saturating_sub(there).min(room),
            withdraw: 0,
        }
    }

    /// Records that a worker exited before it registered. Pre-emption does not count as a failure.
    pub fn failed(&mut self, now: Duration) {
        // Workers that were started together fail together.
        if now >= self.pause_until {
            self.pause(self.failures, now);
            self.failures += 1;
        }
    }

    /// Records that the provider refused to start a worker. The cluster may just be full, so this never stops the pool.
    pub fn refused(&mut self, now: Duration) {
        self.pause(self.refusals, now);
        self.refusals += 1;
    }

    fn pause(&mut self, earlier: usize, now: Duration) {
        self.pause_until = now + PAUSES[earlier.min(PAUSES.len() - 1)];
    }

    /// Records that a worker has registered.
    pub fn succeeded(&mut self) {
        self.failures = 0;
        self.refusals = 0;
        self.pause_until = Duration::ZERO;
    }

    /// Whether starts are paused because earlier ones failed.
    pub fn is_paused(&self, now: Duration) -> bool {
        self.is_stopped() || now < self.pause_until
    }

    /// Whether workers have failed so many times in a row that there is no point in trying again.
    pub fn is_stopped(&self) -> bool {
        self.failures > PAUSES.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const LIMITS: Limits = Limits {
        min: 1,
        max: 6,
        queued: 2,
        group: 1,
    };

    #[test]
    fn failures_in_a_row_lengthen_the_pause_and_then_stop_the_pool() {
        let (mut scaler, mut now) = (Scaler::default(), Duration::ZERO);
        let seen = Seen {
            needed: 1,
            ..Seen::default()
        };
        for pause in PAUSES {
            assert_eq!(scaler.decide(LIMITS, seen, now).start, 1);
            // Several workers that fail together count once.
            (0..8).for_each(|_| scaler.failed(now));
            now += pause;
            assert_eq!(
                scaler.decide(LIMITS, seen, now - Duration::from_millis(1)).start,
                0
            );
        }
        scaler.failed(now);
        assert!(scaler.is_stopped());
        assert_eq!(scaler.decide(LIMITS, seen, 10 * now).start, 0);
        scaler.succeeded();
        assert_eq!(scaler.decide(LIMITS, seen, now).start, 1);
        // A cluster that is full for a long time does not stop the pool.
        for _ in 0..9 {
            scaler.refused(now);
            assert_eq!(scaler.decide(LIMITS, seen, now).start, 0);
            now += PAUSES[3];
            assert_eq!(scaler.decide(LIMITS, seen, now).start, 1);
        }
    }

    #[test]
    fn only_tasks_that_would_otherwise_wait_need_a_worker() {
        let seconds = |all: &[u64]| -> Vec<Option<Duration>> {
            let known = all.iter().map(|seconds| Some(Duration::from_secs(*seconds)));
            known.collect()
        };
        let workers =
            |tasks: &[u64], free_in: &[u64]| workers_for(&seconds(tasks), &seconds(free_in), READY_AFTER);
        assert_eq!(workers(&[], &[0]), 0);
        assert_eq!(workers(&[0], &[]), 1);
        assert_eq!(workers(&[5], &[3_600]), 1);
        assert_eq!(workers(&[3_600], &[10]), 0);
        assert_eq!(workers(&[3_600, 3_600], &[10]), 1);
        // The busy worker takes the first five, and a new one takes twelve more.
        assert_eq!(workers(&[10; 17], &[10]), 1);
        assert_eq!(workers(&[10; 18], &[10]), 2);
        assert_eq!(workers_for(&[None, None], &[None], READY_AFTER), 2);
        // Nobody queues for twenty minutes to do what is done in three.
        assert_eq!(
            workers_for(&seconds(&[10; 18]), &seconds(&[10]), 20 * READY_AFTER),
            0
        );
    }

    #[test]
    fn the_longer_workers_have_been_queued_the_later_they_are_withdrawn() {
        let withdrawn_after = |queued_seconds: u64| {
            let mut scaler = Scaler::default();
            (0..).find(|&second| {
                let seen = Seen {
                    queued: 2,
                    needed: if second < queued_seconds { 2 } else { 1 },
                    ..Seen::default()
                };
                scaler.decide(LIMITS, seen, Duration::from_secs(second)).withdraw == 1
            })
        };
        for (queued, surplus) in [(10, 15), (450, 50), (7_200, 150)] {
            assert_eq!(withdrawn_after(queued), Some(queued + surplus));
        }
    }

    proptest! {
        /// A cluster with delays, in which tasks appear and workers exit when they are idle.
        #[test]
        fn a_pool_stays_within_its_limits_serves_all_tasks_and_shrinks_again(
            steps in prop::collection::vec((0..5usize, 0..4u32), 10..60),
        ) {
            let (mut scaler, mut seen) = (Scaler::default(), Seen::default());
            let mut now = Duration::ZERO;
            let calm = std::iter::repeat_n((0, 1), 300);
            for (tasks, speed) in steps.into_iter().chain(calm) {
                now += Duration::from_secs(5);
                seen.needed += tasks;
                // Machines become free, workers register, idle ones take tasks, busy ones finish.
                let moved = |from: &mut usize, most: usize| {
                    let moved = most.min(*from);
                    *from -= moved;
                    moved
                };
                if speed > 0 {
                    seen.idle += moved(&mut seen.starting, 2);
                    seen.starting += moved(&mut seen.queued, 1);
                    let done = moved(&mut seen.busy, 1);
                    seen.idle += done;
                    let taken = moved(&mut seen.needed, seen.idle);
                    seen.idle -= taken;
                    seen.busy += taken;
                }
                if speed == 1 && seen.needed == 0 && seen.idle > LIMITS.min {
                    seen.idle -= 1;
                }
                let there = seen.busy + seen.idle + seen.starting + seen.queued;
                let decision = scaler.decide(LIMITS, seen, now);
                prop_assert!(decision.start == 0 || decision.withdraw == 0);
                prop_assert!(there + decision.start <= LIMITS.max.max(there));
                prop_assert!(seen.queued + decision.start <= LIMITS.queued.max(seen.queued));
                prop_assert!(decision.withdraw <= seen.queued);
                seen.queued = seen.queued + decision.start - decision.withdraw;
            }
            prop_assert_eq!((seen.needed, seen.busy, seen.queued), (0, 0, 0));
            prop_assert_eq!(seen.idle + seen.starting, LIMITS.min);
        }
    }
}
