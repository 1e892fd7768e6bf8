//! Measures what running builds cost, and records it in the ledger, so that a new leader continues from there.

use super::core::Core;
use super::held::Held;
use crate::ledger::{Command, Reading};
use crate::view::PoolView;
use imgcalc_planning::budget::Spending;
use imgcalc_planning::build::BuildId;

/// Number of readings over a budget, and the bounds on the time between two, in ms.
const READINGS: f64 = 200.0;
const INTERVAL_MS_MIN: u64 = 1_000;
const INTERVAL_MS_MAX: u64 = 30_000;
const HOUR_MS: f64 = 3_600_000.0;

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
            account.add(held.started_at_ms, self.ran_until_ms(held, now_ms));
        }
        account.reading = self
            .reading(id, &self.priced_pools(now_ms), now_ms)
            .unwrap_or(account.reading);
        self.state.spending_with(id, account)
    }

    /// What users see. It holds only what any later leader counts too, so it never falls.
    pub(super) fn recorded_spending(&self, id: &BuildId) -> Spending {
        let mut account = self.state.account(id);
        for held in self.attempts_of(id) {
            account.add(held.started_at_ms, held.alive_at_ms.min(account.reading.at_ms));
        }
        self.state.spending_with(id, account)
    }

    fn priced_pools(&self, now_ms: u64) -> Vec<(PoolView, f64)> {
        let priced = |pool: PoolView| pool.price.filter(|price| *price > 0.0).map(|price| (pool, price));
        self.pools.views(now_ms).into_iter().filter_map(priced).collect()
    }

    /// A build pays for the workers that run its tasks. Running builds share the idle and the starting ones equally.
    fn money_per_hour(&self, id: &BuildId, pools: &[(PoolView, f64)]) -> f64 {
        let builds = self
            .state
            .builds()
            .keys()
            .filter(|id| self.takes_workers(id))
            .count();
        let of_pool = |(pool, price): &(PoolView, f64)| {
            let registered = self.workers.known.keys().filter(|name| pool.owns(name)).count();
            let present = registered.max(pool.seen.busy + pool.seen.idle + pool.seen.starting);
            let busy = self.workers.held.workers().filter(|name| pool.owns(name)).count();
            let working = self
                .attempts_of(id)
                .filter(|held| pool.owns(&held.worker.name))
                .count();
            price * (working as f64 + present.saturating_sub(busy) as f64 / builds.max(1) as f64)
        };
        pools.iter().map(of_pool).sum()
    }

    fn takes_workers(&self, id: &BuildId) -> bool {
        self.is_running(id) && !self.set_aside.contains(id)
    }

    fn interval_ms(&self, id: &BuildId) -> u64 {
        let grant = self.state.builds().get(id).and_then(|state| state.build.grant());
        let workers = self.workers.held.count_of(id).max(1) as f64;
        let interval_ms = grant.map_or(u64::MAX, |grant| {
            (1e3 * grant.seconds / READINGS / workers) as u64
        });
        interval_ms.clamp(INTERVAL_MS_MIN, INTERVAL_MS_MAX)
    }

    /// The reading for this moment; `None` if neither a scaler nor a worker shows what has happened since the last one.
    fn reading(&self, id: &BuildId, pools: &[(PoolView, f64)], now_ms: u64) -> Option<Reading> {
        let account = self.state.account(id);
        let last = account.reading;
        let is_alive = |held: &Held| self.ran_until_ms(held, now_ms) == now_ms;
        let money_per_hour = if !self.takes_workers(id) || account.answered_at_ms.is_some() {
            0.0
        } else if !pools.is_empty() {
            self.money_per_hour(id, pools)
        } else if self.attempts_of(id).any(is_alive) {
            // Workers outlive a silent scaler.
            let is_of_pool = |held: &Held| crate::view::pool_of(&held.worker.name).is_some();
            last.money_per_hour * f64::from(self.attempts_of(id).any(is_of_pool))
        } else {
            return None;
        };
        // While there was no leader, only workers that are still there were paid, and they wait for one only so long.
        let elapsed_ms = now_ms.saturating_sub(last.at_ms);
        let watched_ms = elapsed_ms.min(self.interval_ms(id));
        let unwatched_ms = (elapsed_ms - watched_ms).min(self.terms.orphan.as_millis() as u64);
        let added = last.money_per_hour * watched_ms as f64
            + last.money_per_hour.min(money_per_hour) * unwatched_ms as f64;
        Some(Reading {
            at_ms: now_ms,
            money: last.money + added / HOUR_MS,
            money_per_hour,
            price: pools
                .iter()
                .map(|(_, price)| *price)
                .reduce(f64::max)
                .or(last.price),
        })
    }

    /// Records a reading for each build whose cost per hour has changed, or whose last reading is old.
    pub(super) fn take_readings(&mut self, now_ms: u64) {
        let pools = self.priced_pools(now_ms);
        let open = self.agendas.keys().chain(self.unplanned());
        let metered =
            open.filter(|id| self.state.keeps_accounts() && (!pools.is_empty() || self.has_budget(id)));
        for build in metered.cloned().collect::<Vec<_>>() {
            let last = self.state.account(&build).reading;
            let elapsed_ms = now_ms.abs_diff(last.at_ms);
            let is_due = self.takes_workers(&build) && elapsed_ms >= self.interval_ms(&build);
            if elapsed_ms >= INTERVAL_MS_MIN
                && let Some(reading) = self.reading(&build, &pools, now_ms)
                && (is_due || reading.money_per_hour != last.money_per_hour)
            {
                self.propose(Command::Meter { build, reading });
            }
        }
    }

    /// Records the money of a build that is about to end.
    pub(super) fn take_last_reading(&mut self, id: &BuildId, now_ms: u64) {
        if self.state.account(id).reading.money_per_hour > 0.0
            && let Some(reading) = self.reading(id, &self.priced_pools(now_ms), now_ms)
        {
            let build = id.clone();
            self.propose(Command::Meter { build, reading });
        }
    }
}
