//! Ends the workers of a pool.

use super::{Coordinators, Pool};
use crate::{ClusterError, Listed, WorkerState};
use imgcalc_program::note;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// How long workers on this machine have to hand back their tasks.
const GRACE: Duration = Duration::from_secs(20);
/// Seconds between the lists that show whether stopped workers have left. Slurm kills a cancelled job after 30 s by default.
const PAUSES: [u64; 9] = [1, 1, 2, 2, 4, 5, 5, 10, 10];
/// After this many failures, a pool none of whose workers has ever registered is taken to be set up wrongly.
const FIRST_FAILURES_MAX: usize = 2;
/// A lost allocation that is still listed this long after it was killed is killed again.
const KILL_AGAIN: Duration = Duration::from_secs(60);

impl Pool {
    /// Kills the allocations that the leader has lost. One that cannot be killed keeps its place in the pool.
    pub(super) fn kill_lost(&mut self, lost: &[String], listed: &[Listed], now: Duration) {
        let alive = listed.iter().filter(|listed| !listed.state.has_ended());
        let earlier = std::mem::take(&mut self.killed);
        for Listed { name, .. } in alive.filter(|listed| lost.contains(&listed.name)) {
            if let Some(at) = earlier.get(name).filter(|at| now - **at < KILL_AGAIN) {
                self.killed.insert(name.clone(), *at);
                continue;
            }
            self.list_age = Duration::ZERO;
            match self.provider.kill(name) {
                Ok(()) => {
                    self.killed.insert(name.clone(), now);
                    self.say(format!("worker {name} is lost, so it was stopped"));
                }
                Err(error) => {
                    let why = format!("worker {name} is lost, and cannot be stopped: {error}");
                    self.view.obstacle = Some(why.clone());
                    self.say(why);
                }
            }
        }
    }

    /// Why it has no workers and cannot be expected to get any, if that is so.
    pub fn dead_end(&self) -> Option<&str> {
        let seen = self.view.seen;
        let is_empty = seen.busy + seen.idle + seen.starting + seen.queued == 0;
        let never_worked = !self.has_worked && self.view.failed >= FIRST_FAILURES_MAX;
        let is_over = never_worked || self.is_spent() || self.scaler.is_stopped();
        self.view.paused.as_deref().filter(|_| is_empty && is_over)
    }

    /// Stops all workers that the pools have for this group, whichever process started them, and waits for them to leave.
    pub fn dismiss(pools: &mut [Pool], coordinators: &Coordinators) {
        let mut stopped = BTreeSet::new();
        let mut pauses = PAUSES.into_iter();
        loop {
            let left = Vec::from_iter(pools.iter_mut().filter_map(|pool| match pool.stop_all(coordinators, &mut stopped) {
                Ok(0) => None,
                Ok(count) => Some(format!("{}: workers that are still shutting down: {count}", pool.spec.name)),
                Err(error) => Some(format!("warning: workers named {}… may be left until they notice that their coordinator is gone: {error}", pool.prefix(coordinators))),
            }));
            match pauses.next().filter(|_| !left.is_empty()) {
                Some(seconds) => std::thread::sleep(Duration::from_secs(seconds)),
                None => break left.iter().for_each(|line| note!("{line}")),
            }
        }
        pools.iter_mut().for_each(|pool| pool.forget_ended(coordinators));
    }

    /// If a worker has failed to start, a message has named its log, and the cluster deletes that by itself later.
    fn forget_ended(&mut self, coordinators: &Coordinators) {
        if self.view.failed > 0 {
            return;
        }
        for Listed { name, state, .. } in self.list_within(Duration::ZERO, coordinators).unwrap_or_default() {
            if state.has_ended() {
                // If this fails, it is deleted later too.
                let _ = self.provider.forget(&name);
            }
        }
    }

    /// Whether the provider lists workers of this group that have not ended.
    pub fn has_workers(&mut self, coordinators: &Coordinators) -> Result<bool, ClusterError> {
        Ok(!self.alive(coordinators)?.is_empty())
    }

    fn alive(&mut self, coordinators: &Coordinators) -> Result<BTreeSet<String>, ClusterError> {
        let listed = self.list_within(Duration::ZERO, coordinators)?.into_iter();
        let alive = listed.filter(|listed| !listed.state.has_ended());
        Ok(alive.map(|listed| listed.name).collect())
    }

    /// Stops the allocations that are not in `stopped` yet, and adds them to it. Returns how many may still be there.
    pub(super) fn stop_all(
        &mut self,
        coordinators: &Coordinators,
        stopped: &mut BTreeSet<String>,
    ) -> Result<usize, ClusterError> {
        let mut names = self.alive(coordinators)?;
        // A cloud may not list these yet.
        names.extend(self.roster.unregistered().cloned());
        let mut outcome = Ok(names.len());
        for name in &names - stopped {
            match self.provider.stop(&name) {
                Ok(()) => {
                    self.roster.forget(&name);
                    stopped.insert(name);
                }
                Err(error) => outcome = Err(error),
            }
        }
        outcome
    }

    /// Shuts down the workers on this machine cleanly, because they would not outlive this process.
    pub fn end(&mut self) {
        if !self.spec.is_local() {
            return;
        }
        let end = Instant::now() + GRACE;
        while Instant::now() < end {
            let listed = self.provider.list().unwrap_or_default();
            let mut running = listed
                .iter()
                .filter(|listed| listed.state == WorkerState::Running)
                .peekable();
            if running.peek().is_none() {
                return;
            }
            running.for_each(|listed| drop(self.provider.stop(&listed.name)));
            std::thread::sleep(Duration::from_millis(200));
        }
    }
}
