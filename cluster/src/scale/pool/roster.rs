//! The allocations of a pool that the coordinators have not heard from. An allocation is what a provider starts: a job, a
//! pod or an instance.

use crate::scale::{WorkerView, allocation_of};
use crate::{Listed, Seen, WorkerState};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// A new allocation may be missing from a cloud provider's list for this long, and so may a worker from the leader's
/// list after the others in its allocation have registered.
const LAG: Duration = Duration::from_secs(60);
/// An allocation that runs for this long without a registered worker is stopped. Otherwise, its machine would be paid
/// for indefinitely.
const SILENCE: Duration = Duration::from_secs(1800);

/// The number of starts whose median counts. A queue changes within hours.
const STARTS: usize = 5;

struct Asked {
    at: Duration,
    /// When it was first missing from the provider's list.
    missing_since: Option<Duration>,
}

#[derive(Default)]
pub(super) struct Roster {
    /// Allocations that this process has started and no coordinator has seen yet.
    unregistered: BTreeMap<String, Asked>,
    /// How long the latest ones have taken to register, the oldest first.
    starts: VecDeque<Duration>,
    /// Allocations that are running without a registered worker, each with the time at which this was first seen.
    silent: BTreeMap<String, Duration>,
    /// The same for allocations of which only some workers are registered.
    partial: BTreeMap<String, Duration>,
}

/// The registered workers of an allocation.
pub(super) fn workers_of<'a>(
    allocation: &'a str,
    registered: &'a [WorkerView],
) -> impl Iterator<Item = &'a WorkerView> {
    let workers = registered.iter();
    workers.filter(move |worker| allocation_of(&worker.name) == allocation)
}

impl Roster {
    pub(super) fn started(&mut self, name: String, now: Duration) {
        self.unregistered.insert(
            name,
            Asked {
                at: now,
                missing_since: None,
            },
        );
    }

    /// See [`crate::scale::PoolView::start_seconds`].
    pub(super) fn start(&self) -> Option<Duration> {
        let mut sorted: Vec<Duration> = self.starts.iter().copied().collect();
        sorted.sort();
        sorted.get(sorted.len() / 2).copied()
    }

    /// Whether every allocation that this process has started has registered or ended.
    pub(super) fn is_empty(&self) -> bool {
        self.unregistered.is_empty()
    }

    pub(super) fn unregistered(&self) -> impl Iterator<Item = &String> {
        self.unregistered.keys()
    }

    pub(super) fn awaits(&self, name: &str) -> bool {
        self.unregistered.contains_key(name)
    }

    pub(super) fn forget(&mut self, name: &str) {
        self.unregistered.remove(name);
        self.silent.remove(name);
    }

    /// Returns whether any of these workers belongs to a new allocation.
    pub(super) fn meet(&mut self, registered: &[WorkerView], now: Duration) -> bool {
        let before = self.unregistered.len();
        let met = self
            .unregistered
            .extract_if(.., |name, _| workers_of(name, registered).next().is_some());
        self.starts
            .extend(met.map(|(_, asked)| now.saturating_sub(asked.at)));
        self.starts.drain(..self.starts.len().saturating_sub(STARTS));
        self.unregistered.len() < before
    }

    /// Takes the allocations that ended before they reached a coordinator, each with how it ended, or with `None` if it is
    /// no longer listed.
    pub(super) fn take_failed(&mut self, listed: &[Listed], now: Duration) -> Vec<(String, Option<String>)> {
        let mut failed = Vec::new();
        self.unregistered.retain(|name, Asked { missing_since, .. }| {
            let found = listed.iter().find(|listed| listed.name == *name);
            let how = match found.map(|listed| &listed.state) {
                Some(WorkerState::Queued(_) | WorkerState::SettingUp(_) | WorkerState::Running) => {
                    *missing_since = None;
                    return true;
                }
                None if now - *missing_since.get_or_insert(now) < LAG => return true,
                // Not a failure: the next check starts another one.
                Some(WorkerState::Preempted) => return false,
                Some(WorkerState::Ended(how)) => Some(how.clone()),
                None => None,
            };
            failed.push((name.clone(), how));
            false
        });
        failed
    }

    /// Counts the workers that are queued or starting, and those that have left an allocation in which others are still
    /// running. Each allocation starts with `size` workers.
    pub(super) fn count(
        &mut self,
        registered: &[WorkerView],
        listed: &[Listed],
        size: usize,
        now: Duration,
    ) -> (Seen, usize) {
        let mut seen = Seen {
            // Those that the provider has not listed yet.
            queued: size
                * self
                    .unregistered
                    .values()
                    .filter(|asked| asked.missing_since.is_some())
                    .count(),
            ..Seen::default()
        };
        let mut departed = 0;
        let (silent, partial) = (
            std::mem::take(&mut self.silent),
            std::mem::take(&mut self.partial),
        );
        for Listed { name, state, .. } in listed {
            let since = |before: &BTreeMap<String, Duration>| before.get(name).copied().unwrap_or(now);
            match (state, size.saturating_sub(workers_of(name, registered).count())) {
                (WorkerState::Ended(_) | WorkerState::Preempted, _) | (_, 0) => {}
                (WorkerState::Queued(_) | WorkerState::SettingUp(_), missing) => seen.queued += missing,
                (WorkerState::Running, missing) if missing == size => {
                    seen.starting += missing;
                    self.silent.insert(name.clone(), since(&silent));
                }
                (WorkerState::Running, missing) => {
                    match now - since(&partial) < LAG {
                        true => seen.starting += missing,
                        false => departed += missing,
                    }
                    self.partial.insert(name.clone(), since(&partial));
                }
            }
        }
        (seen, departed)
    }

    /// Takes the allocations that have been running for too long without reaching a coordinator.
    pub(super) fn take_silent(&mut self, now: Duration) -> Vec<String> {
        let silent = self.silent.iter().filter(|(_, since)| now - **since >= SILENCE);
        let silent: Vec<String> = silent.map(|(name, _)| name.clone()).collect();
        silent.iter().for_each(|name| self.forget(name));
        silent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_start_is_the_median_of_the_latest_five() {
        let mut roster = Roster::default();
        assert_eq!(roster.start(), None);
        let mut median_after = |seconds: u64| {
            roster.started("a".into(), Duration::from_secs(7));
            let worker = WorkerView::idle("a.1");
            assert!(roster.meet(&[worker], Duration::from_secs(7 + seconds)));
            roster.start().unwrap().as_secs()
        };
        let medians = [900, 20, 30, 900, 900, 10, 10, 10].map(&mut median_after);
        assert_eq!(medians, [900, 900, 30, 900, 900, 30, 30, 10]);
    }
}
