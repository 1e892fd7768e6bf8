//! Divides the cost of [machines](super::machines) among builds.
//!
//! A build pays for the workers that run its tasks. The rest of a machine is shared equally:
//!
//! | while | by |
//! |---|---|
//! | builds run | those builds |
//! | none runs | the builds that ran last, until the machine ends |
//! | none runs, and none has since the machine began | the builds that run next |
//! | none runs, and the pool keeps the machine anyway | nobody, except in a short pause |

#[cfg(test)]
mod tests;

use super::core::Core;
use crate::ledger::{BuildPhase, Fleet, Machine};
use crate::view::allocation_of;
use imgcalc_planning::build::BuildId;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Interval between two charges, in ms.
pub(super) const CHARGE_MS: u64 = 1_000;
/// A machine is expected to exist for this many ms after its last sign of life. That covers a scaler's interval.
const PRESUMED_MS: u64 = 10_000;
/// For this many ms, a paused build pays for every machine.
const SHORT_PAUSE_MS: u64 = 600_000;
const HOUR_MS: f64 = 3_600_000.0;

/// What the leader has counted. It is ahead of the ledger; what a leader does not record, the next one counts again.
#[derive(Debug, Default)]
pub(super) struct Bill {
    pub(super) fleet: Fleet,
    pub(super) charges: BTreeMap<BuildId, Charge>,
    /// The cost of the machines that no build has claimed yet.
    pub(super) unclaimed: f64,
    /// The highest price of a worker hour in the pools that have a scaler or a machine.
    pub(super) price: Option<f64>,
    /// The most workers on one machine of those pools.
    pub(super) workers_per_machine: u16,
    /// For each machine whose workers have become silent, for how long this leader has listened in vain.
    pub(super) silent_ms: BTreeMap<String, u64>,
    /// The latest time in which this process did not run.
    pub(super) suspended_ms: Range<u64>,
    pub(super) heard_at_ms: u64,
    pub(super) charged_at_ms: u64,
    pub(super) recorded_at_ms: u64,
}

/// Money of one build that is not in the ledger.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Charge {
    /// For the time in which machines are known to have existed.
    pub(super) owed: f64,
    /// For the time from then until the latest charge.
    pub(super) presumed: f64,
    pub(super) per_hour: f64,
}

impl Bill {
    pub(super) fn charge(&self, id: &BuildId) -> Charge {
        self.charges.get(id).copied().unwrap_or_default()
    }

    /// The money that a build has probably spent since its last reading.
    pub(super) fn unrecorded(&self, id: &BuildId, now_ms: u64) -> f64 {
        let charge = self.charge(id);
        let since_ms = now_ms.saturating_sub(self.charged_at_ms).min(CHARGE_MS);
        charge.owed + charge.presumed + charge.per_hour * since_ms as f64 / HOUR_MS
    }
}

fn is_presumed(machine: &Machine, now_ms: u64) -> bool {
    now_ms.saturating_sub(machine.alive_at_ms) < PRESUMED_MS
}

impl Core {
    pub(super) fn takes_workers(&self, id: &BuildId) -> bool {
        self.is_running(id) && !self.set_aside.contains(id)
    }

    fn has_answer(&self, id: &BuildId) -> bool {
        self.state.account(id).answered_at_ms.is_some()
    }

    /// The builds that ran last and were paused a short time ago.
    fn in_short_pause(&self, now_ms: u64) -> Vec<BuildId> {
        let fleet = &self.bill.fleet;
        let is_short = fleet
            .stopped_at_ms
            .is_some_and(|at_ms| now_ms.saturating_sub(at_ms) < SHORT_PAUSE_MS);
        let is_paused = |id: &&BuildId| {
            let state = self.state.builds().get(*id);
            is_short && state.is_some_and(|state| state.phase == BuildPhase::Paused)
        };
        fleet.last_builds.iter().filter(is_paused).cloned().collect()
    }

    /// Notes which builds are running, and returns them.
    fn note_builds(&mut self, now_ms: u64) -> Vec<BuildId> {
        let builds = self.state.builds().keys();
        let running: Vec<BuildId> = builds.filter(|id| self.takes_workers(id)).cloned().collect();
        let unanswered = running
            .iter()
            .filter(|id| !self.has_answer(id))
            .cloned()
            .collect();
        let fleet = &mut self.bill.fleet;
        if running.is_empty() {
            fleet.stopped_at_ms.get_or_insert(now_ms);
            fleet
                .last_builds
                .retain(|id| self.state.builds().contains_key(id));
            return running;
        }
        if let Some(stopped_at_ms) = fleet.stopped_at_ms.take() {
            let is_resumed = fleet.last_builds.iter().any(|id| running.contains(id));
            if !is_resumed || now_ms.saturating_sub(stopped_at_ms) >= SHORT_PAUSE_MS {
                fleet.began_at_ms = now_ms;
            }
        }
        fleet.last_builds = unanswered;
        running
    }

    fn note_prices(&mut self, now_ms: u64) {
        let served = self.pools.views(now_ms);
        let pools = self.bill.fleet.pools.iter().filter(|(name, pool)| {
            served.iter().any(|view| view.name == **name)
                || pool.machines.values().any(|machine| is_presumed(machine, now_ms))
        });
        let pools = pools.map(|(_, pool)| pool).filter(|pool| pool.price != Some(0.0));
        self.bill.price = pools.clone().filter_map(|pool| pool.price).reduce(f64::max);
        self.bill.workers_per_machine = pools.map(|pool| pool.workers_per_machine).max().unwrap_or(1);
    }

    /// Charges builds for the time in which each machine has been known to exist since its last charge.
    pub(super) fn charge_machines(&mut self, now_ms: u64) {
        if self.bill.fleet.pools.is_empty() {
            return;
        }
        self.hear_machines(now_ms);
        self.note_prices(now_ms);
        let was_stopped = self.bill.fleet.stopped_at_ms.is_some();
        let running = self.note_builds(now_ms);
        let paused = self.in_short_pause(now_ms);
        let last_builds = self.bill.fleet.last_builds.clone();
        let mut working: BTreeMap<&str, Vec<&BuildId>> = BTreeMap::new();
        // Attempts that run side by side belong to one build, which pays for their worker once.
        let mut seen = BTreeSet::new();
        for (_, held) in self.workers.held.iter() {
            if !seen.insert((&held.worker.name, held.worker.process, &held.build)) {
                continue;
            }
            for worker in held.lenders.iter().chain([&held.worker.name]) {
                working
                    .entry(allocation_of(worker))
                    .or_default()
                    .push(&held.build);
            }
        }
        let bill = &mut self.bill;
        bill.charged_at_ms = now_ms;
        bill.unclaimed = 0.0;
        for charge in bill.charges.values_mut() {
            (charge.presumed, charge.per_hour) = (0.0, 0.0);
        }
        for pool in bill.fleet.pools.values_mut() {
            let price = pool.price.or(bill.price);
            for (name, machine) in &mut pool.machines {
                let sharing: &[BuildId] = if !running.is_empty() {
                    &running
                } else if machine.is_claimed && !machine.is_standing {
                    &last_builds
                } else {
                    &paused
                };
                if machine.is_standing {
                    machine.charged_until_ms = machine.charged_until_ms.max(bill.fleet.began_at_ms);
                }
                let hours = machine.alive_at_ms.saturating_sub(machine.charged_until_ms) as f64 / HOUR_MS;
                machine.is_claimed |= !sharing.is_empty();
                if !machine.is_claimed && !machine.is_standing {
                    bill.unclaimed += price.unwrap_or(0.0) * f64::from(machine.workers) * hours;
                    continue;
                }
                machine.charged_until_ms = machine.charged_until_ms.max(machine.alive_at_ms);
                let working = working.get(name.as_str()).map_or(&[][..], Vec::as_slice);
                let idle = usize::from(machine.workers).saturating_sub(working.len());
                let of_idle = sharing.iter().map(|id| (id, idle as f64 / sharing.len() as f64));
                for (id, workers) in working.iter().map(|id| (*id, 1.0)).chain(of_idle) {
                    let account = self.state.account(id);
                    // Work after the answer is outside the bill.
                    if account.answered_at_ms.is_some() && running.contains(id) {
                        continue;
                    }
                    let per_hour = workers * price.or(account.reading.price).unwrap_or(0.0);
                    let charge = bill.charges.entry(id.clone()).or_default();
                    charge.owed += per_hour * hours;
                    if is_presumed(machine, now_ms) {
                        let unknown_ms = now_ms.saturating_sub(machine.charged_until_ms);
                        charge.presumed += per_hour * unknown_ms as f64 / HOUR_MS;
                        charge.per_hour += per_hour;
                    }
                }
            }
        }
        if was_stopped != running.is_empty() {
            self.record_bill(now_ms);
        }
    }
}
