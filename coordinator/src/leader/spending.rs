//! Measures what running builds cost, and records it in the ledger, so that a new leader continues from there.

use super::bill::{CHARGE_MS, Charge};
use super::core::Core;
use super::held::Held;
use crate::ledger::{Attempt, Command, Reading};
use imgcalc_planning::budget::Spending;
use imgcalc_planning::build::BuildId;

/// Number of readings over a budget, and the bounds on the time between two, in ms.
const READINGS: f64 = 200.0;
const INTERVAL_MS_MIN: u64 = 1_000;
const INTERVAL_MS_MAX: u64 = 30_000;
/// A reading is also due when the money has grown by this share.
const UNRECORDED_SHARE: f64 = 0.01;

impl Core {
    pub(super) fn has_budget(&self, id: &BuildId) -> bool {
        self.state
            .builds()
            .get(id)
            .is_some_and(|state| state.build.limit().is_some())
    }

    /// Until when an attempt counts as running: until its next report is overdue.
    pub(super) fn ran_until_ms(&self, held: &Held, now_ms: u64) -> u64 {
        now_ms.min(held.alive_at_ms + 2 * self.terms.heartbeat.as_millis() as u64)
    }

    /// The ledger's record of a running attempt.
    pub(super) fn attempt(&self, held: &Held) -> &Attempt {
        self.state.tasks()[&held.task]
            .attempts
            .last()
            .expect("a leased task has an attempt")
    }

    pub(super) fn attempts_of(&self, id: &BuildId) -> impl Iterator<Item = &Held> {
        self.workers
            .held
            .iter()
            .map(|(_, held)| held)
            .filter(move |held| held.build == *id)
    }

    /// What a build has spent until now.
    pub(super) fn spending(&self, id: &BuildId, now_ms: u64) -> Spending {
        let mut account = self.state.account(id);
        for held in self.attempts_of(id) {
            account.add(
                held.started_at_ms,
                self.attempt(held).charged_ms(self.ran_until_ms(held, now_ms)),
            );
        }
        account.reading.money += self.bill.unrecorded(id, now_ms);
        account.reading.price = self.bill.price.or(account.reading.price);
        Spending {
            // The tasks of a job keep all workers busy.
            workers_per_machine: self.state.job(id).map_or(self.bill.workers_per_machine, |_| 1),
            ..self.state.spending_with(id, account)
        }
    }

    /// What users see. It holds only what any later leader counts too, so it never falls.
    pub(super) fn recorded_spending(&self, id: &BuildId) -> Spending {
        let mut account = self.state.account(id);
        for held in self.attempts_of(id) {
            account.add(
                held.started_at_ms,
                self.attempt(held)
                    .charged_ms(held.alive_at_ms.min(account.reading.at_ms)),
            );
        }
        self.state.spending_with(id, account)
    }

    fn interval_ms(&self, id: &BuildId) -> u64 {
        let grant = self.state.builds().get(id).and_then(|state| state.build.grant());
        let workers = self.workers.held.count_of(id).max(1) as f64;
        let interval_ms = grant.map_or(u64::MAX, |grant| {
            (1e3 * grant.seconds / READINGS / workers) as u64
        });
        interval_ms.clamp(INTERVAL_MS_MIN, INTERVAL_MS_MAX)
    }

    fn is_at_work(&self, id: &BuildId, now_ms: u64) -> bool {
        self.attempts_of(id)
            .any(|held| self.ran_until_ms(held, now_ms) == now_ms)
    }

    /// Records the time of a build's attempts and its price, and adds `owed` to its money.
    fn take_reading(&mut self, id: &BuildId, owed: f64, now_ms: u64) {
        let last = self.state.account(id).reading;
        // Attempts that may all be dead must not count until now.
        let is_current = self.workers.held.count_of(id) == 0 || self.is_at_work(id, now_ms);
        let reading = Reading {
            at_ms: if is_current { now_ms } else { last.at_ms },
            money: last.money + owed,
            money_per_hour: self.bill.charge(id).per_hour,
            price: self.bill.price.or(last.price),
        };
        let build = id.clone();
        self.propose(Command::Meter { build, reading });
    }

    /// Records all that builds owe, and how far the machines have been charged.
    pub(super) fn record_bill(&mut self, now_ms: u64) {
        self.bill.recorded_at_ms = now_ms;
        let charges = self.bill.charges.iter_mut();
        let owed: Vec<(BuildId, f64)> = charges
            .map(|(id, charge)| (id.clone(), std::mem::take(&mut charge.owed)))
            .collect();
        for (id, owed) in owed.into_iter().filter(|(_, owed)| *owed > 0.0) {
            self.take_reading(&id, owed, now_ms);
        }
        self.bill.charges.retain(|_, charge| charge.per_hour > 0.0);
        if self.bill.fleet != *self.state.fleet() {
            // An earlier format refuses this. A new leader then charges the machines from when it learns of them.
            self.propose(Command::Rent {
                fleet: self.bill.fleet.clone(),
            });
        }
    }

    /// Charges the machines, and records the readings that are due.
    pub(super) fn take_readings(&mut self, now_ms: u64) {
        if self.bill.charged_at_ms.abs_diff(now_ms) >= CHARGE_MS {
            self.charge_machines(now_ms);
            let elapsed_ms = self.bill.recorded_at_ms.abs_diff(now_ms);
            let is_due = |(id, charge): (&BuildId, &Charge)| {
                let is_much = charge.owed > UNRECORDED_SHARE * self.state.account(id).reading.money;
                is_much || charge.owed > 0.0 && elapsed_ms >= self.interval_ms(id)
            };
            if self.bill.charges.iter().any(is_due) {
                self.record_bill(now_ms);
            }
        }
        let open = self.agendas.keys().chain(self.unplanned());
        let metered = open.filter(|id| self.state.keeps_accounts() && self.takes_workers(id));
        let due = metered.filter(|id| {
            let last = self.state.account(id).reading;
            let is_old = now_ms.abs_diff(last.at_ms) >= self.interval_ms(id);
            let has_new_price = self.bill.price.is_some() && self.bill.price != last.price;
            has_new_price || is_old && self.has_budget(id) && self.is_at_work(id, now_ms)
        });
        for id in due.cloned().collect::<Vec<_>>() {
            self.take_reading(&id, 0.0, now_ms);
        }
    }

    /// Records the money of builds before one of them starts or stops, which changes who pays.
    pub(super) fn settle_bill(&mut self, now_ms: u64) {
        self.charge_machines(now_ms);
        self.record_bill(now_ms);
    }
}
