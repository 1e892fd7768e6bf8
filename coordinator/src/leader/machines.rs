//! The lives of the machines in pools: when each began, whether it still exists, and whether its workers are lost.
//!
//! A machine is known to exist whenever its provider lists it or one of its workers is heard from, and it has then existed since it
//! began. So the time in which nobody could tell is made up for afterwards, and a lease alone proves nothing.

use super::bill::CHARGE_MS;
use super::core::Core;
use crate::ledger::{Machine, RentedPool};
use crate::view::{PoolView, allocation_of, pool_of};
use imgcalc_cluster::scale::Census;
use imgcalc_shared::task::{Failure, FailureClass};
use std::collections::BTreeSet;
use std::ops::Range;

/// A machine that its provider does not list has ended once its workers have been silent for this many heartbeats.
const UNLISTED_HEARTBEATS: u64 = 3;
/// This process has been suspended if it has not listened for this many ms.
const SUSPENDED_MS: u64 = 3 * CHARGE_MS;
/// Reading the reports that have piled up by then takes less time than the suspension, and at most this many ms.
const BACKLOG_MS_MAX: u64 = 30_000;
/// A pool and its machines are forgotten after this many ms without a list or a worker.
const FORGOTTEN_MS: u64 = 30 * 86_400_000;

/// Whether a message that was read at this time may have been sent early in a suspension, by a worker that has died since. Requests
/// are read at once, but the reports on an attempt one after the other.
fn may_be_stale(read_at_ms: u64, has_backlog: bool, suspended_ms: &Range<u64>) -> bool {
    let length_ms = suspended_ms.end - suspended_ms.start;
    let reading_ms = length_ms.min(if has_backlog { BACKLOG_MS_MAX } else { SUSPENDED_MS });
    (suspended_ms.start + 1..suspended_ms.end + reading_ms).contains(&read_at_ms)
}

impl RentedPool {
    fn differs_only_in_times(&self, other: &RentedPool) -> bool {
        let facts = |machine: &Machine| (machine.has_worked, machine.is_standing);
        (self.price, self.workers_per_machine) == (other.price, other.workers_per_machine)
            && self.machines.keys().eq(other.machines.keys())
            && self
                .machines
                .values()
                .map(facts)
                .eq(other.machines.values().map(facts))
    }

    /// Records that a machine has existed during this time.
    fn extend(&mut self, name: &str, from_ms: u64, until_ms: u64) -> &mut Machine {
        let machine = self.machines.entry(name.into()).or_insert(Machine {
            workers: self.workers_per_machine,
            began_at_ms: from_ms,
            alive_at_ms: until_ms,
            charged_until_ms: from_ms,
            has_worked: false,
            is_leaving: false,
            is_standing: false,
            is_claimed: false,
        });
        // A worker may be heard from before its scaler says when the machine began.
        let earlier_ms = machine.began_at_ms.saturating_sub(from_ms);
        machine.began_at_ms -= earlier_ms;
        machine.charged_until_ms -= earlier_ms;
        machine.alive_at_ms = machine.alive_at_ms.max(until_ms);
        machine
    }

    /// Learns from a scaler's census. Returns the machines that have ended.
    fn learn(&mut self, census: &Census, heartbeat_ms: u64, now_ms: u64) -> Vec<String> {
        let previous_ms = self.listed_at_ms;
        if census.listed_at_ms <= previous_ms && previous_ms <= now_ms {
            return Vec::new();
        }
        self.listed_at_ms = census.listed_at_ms;
        let ahead_ms = census.listed_at_ms.saturating_sub(now_ms);
        let here = |at_ms: u64| at_ms.saturating_sub(ahead_ms).min(now_ms);
        for (name, life) in census
            .machines
            .iter()
            .filter(|(_, life)| life.until_ms >= previous_ms.min(census.listed_at_ms))
        {
            // What began before the previous list is known already, or has ended and was charged.
            let from_ms = life.from_ms.max(previous_ms);
            let is_new = !life.has_ended || from_ms < life.until_ms;
            if is_new || self.machines.contains_key(name) {
                self.extend(name, here(from_ms), here(life.until_ms));
            }
        }
        let mut ended = Vec::new();
        for (name, machine) in &mut self.machines {
            let is_missed =
                machine.alive_at_ms + UNLISTED_HEARTBEATS * heartbeat_ms <= here(census.listed_at_ms);
            let is_listed_as_ended = census.machines.get(name).is_some_and(|life| life.has_ended);
            if is_missed || is_listed_as_ended {
                if !machine.is_leaving {
                    // It ended between its last sign of life and the one that was due next.
                    machine.alive_at_ms = now_ms.min(machine.alive_at_ms + heartbeat_ms / 2);
                }
                ended.push(name.clone());
            }
        }
        ended
    }
}

impl Core {
    /// Learns from the pools that a scaler serves. Machines that have ended are charged for the last time, and their tasks are freed.
    pub(super) fn note_pools(&mut self, pools: &[&PoolView], now_ms: u64) {
        let heartbeat_ms = self.terms.heartbeat.as_millis() as u64;
        self.hear_machines(now_ms);
        let mut ended = BTreeSet::new();
        for view in pools {
            let pool = self
                .bill
                .fleet
                .pools
                .entry(view.name.clone())
                .or_insert(RentedPool {
                    price: None,
                    workers_per_machine: 1,
                    listed_at_ms: now_ms,
                    machines: Default::default(),
                });
            pool.price = view.price.or(pool.price.filter(|_| !pool.machines.is_empty()));
            pool.workers_per_machine = view.machine_workers();
            // An earlier leader may have given a task to a machine that it did not record.
            for (_, held) in self.workers.held.iter() {
                let name = allocation_of(&held.worker.name);
                if view.owns(name) && !pool.machines.contains_key(name) {
                    pool.extend(name, held.alive_at_ms, held.alive_at_ms).has_worked = true;
                }
            }
            if let Some(census) = &view.census {
                ended.extend(pool.learn(census, heartbeat_ms, now_ms));
            }
        }
        self.charge_machines(now_ms);
        self.bill.fleet.pools.retain(|_, pool| {
            let is_recent = |at_ms: u64| now_ms.saturating_sub(at_ms) < FORGOTTEN_MS;
            pool.machines
                .retain(|name, machine| !ended.contains(name) && is_recent(machine.alive_at_ms));
            is_recent(pool.listed_at_ms) || !pool.machines.is_empty()
        });
        self.forget_workers_of(&ended, now_ms);
        let recorded = &self.state.fleet().pools;
        let is_recorded = |(name, pool): (&String, &RentedPool)| {
            recorded
                .get(name)
                .is_some_and(|other| pool.differs_only_in_times(other))
        };
        if !ended.is_empty() || !self.bill.fleet.pools.iter().all(is_recorded) {
            self.record_bill(now_ms);
        }
    }

    /// Takes the workers' messages as signs of life of their machines.
    pub(super) fn hear_machines(&mut self, now_ms: u64) {
        let bill = &mut self.bill;
        let previous_ms = std::mem::replace(&mut bill.heard_at_ms, now_ms);
        let elapsed_ms = now_ms.saturating_sub(previous_ms);
        let watched_ms = elapsed_ms.min(SUSPENDED_MS);
        if elapsed_ms >= SUSPENDED_MS && previous_ms > 0 {
            bill.suspended_ms = previous_ms..now_ms;
        }
        let mut heard = BTreeSet::new();
        for (name, known) in &self.workers.known {
            let Some(pool) = pool_of(name).and_then(|pool| bill.fleet.pools.get_mut(pool)) else {
                continue;
            };
            let alive_at_ms = known.alive_at_ms(now_ms);
            let mut attempts = self.workers.held.of_worker(name);
            let has_backlog = attempts.any(|(_, held)| held.started_at_ms <= bill.suspended_ms.start);
            if !may_be_stale(alive_at_ms, has_backlog, &bill.suspended_ms) {
                let machine = pool.extend(allocation_of(name), alive_at_ms, alive_at_ms);
                machine.has_worked = true;
                machine.is_standing = !known.facts.temporary;
            }
            if alive_at_ms >= previous_ms {
                heard.insert(allocation_of(name));
            }
        }
        let machines = bill.fleet.pools.values().flat_map(|pool| &pool.machines);
        let silent = machines.filter(|(name, machine)| machine.has_worked && !heard.contains(name.as_str()));
        let so_far_ms = |name: &String| bill.silent_ms.get(name).copied().unwrap_or(0);
        bill.silent_ms = silent
            .map(|(name, _)| (name.clone(), so_far_ms(name) + watched_ms))
            .collect();
    }

    /// Records the last sign of life of a registered worker that signs off.
    pub(super) fn hear_leaving(&mut self, worker: &str, now_ms: u64) {
        self.hear_machines(now_ms);
        let pool = pool_of(worker).and_then(|pool| self.bill.fleet.pools.get_mut(pool));
        if let Some(machine) = pool.and_then(|pool| pool.machines.get_mut(allocation_of(worker))) {
            machine.is_leaving = true;
        }
    }

    /// The machines of these pools whose workers have all been silent for as long as it takes to lose a task. Forgets those workers.
    pub(super) fn lose_machines(&mut self, pools: &[&PoolView], now_ms: u64) -> Vec<String> {
        let patience_ms = (self.terms.lease + self.terms.grace).as_millis() as u64;
        let working: BTreeSet<&str> = self
            .workers
            .held
            .workers()
            .map(|name| allocation_of(name))
            .collect();
        let silent = self.bill.silent_ms.iter();
        let lost: BTreeSet<String> = silent
            .filter(|(name, silent_ms)| **silent_ms >= patience_ms && !working.contains(name.as_str()))
            .filter(|(name, _)| pools.iter().any(|pool| pool.owns(name)))
            .map(|(name, _)| name.clone())
            .collect();
        self.forget_workers_of(&lost, now_ms);
        lost.into_iter().collect()
    }

    fn forget_workers_of(&mut self, machines: &BTreeSet<String>, now_ms: u64) {
        let workers = self.workers.known.keys().chain(self.workers.held.workers());
        let workers: Vec<String> = workers
            .filter(|name| machines.contains(allocation_of(name)))
            .cloned()
            .collect();
        self.taken_away(&workers, now_ms);
    }

    /// Frees the tasks of workers that a scaler knows to have exited. Otherwise, they would be held until the leases expire.
    pub(super) fn taken_away(&mut self, workers: &[String], now_ms: u64) {
        let failure = Failure::new(
            FailureClass::Preempted,
            "the worker's machine was taken away or failed",
        );
        for worker in workers {
            self.gone(Some(worker), &failure, now_ms);
        }
    }
}
