//! What each build has spent. An attempt is added when it ends; the leader's readings cover money and running attempts.

use super::{Attempt, State, refused};
use crate::ledger::Effect;
use imgcalc_planning::budget::Spending;
use imgcalc_planning::build::BuildId;
use imgcalc_shared::task::TaskId;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Account {
    /// The time of the attempts that have ended, without those after the answer.
    pub worked_ms: u64,
    pub worked_after_answer_ms: u64,
    /// When the build was done, unless it has been asked to search or to confirm since. Milliseconds since 1970.
    pub answered_at_ms: Option<u64>,
    pub reading: Reading,
}

/// What the leader has last recorded about a build.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Reading {
    /// Milliseconds since 1970. Running attempts count until then, even if nobody hears of them again.
    pub at_ms: u64,
    /// All money spent until then.
    pub money: f64,
    pub money_per_hour: f64,
    /// See [`Spending::price`].
    pub price: Option<f64>,
}

impl Account {
    /// Adds time that an attempt has taken from this moment on.
    pub fn add(&mut self, from_ms: u64, took_ms: u64) {
        if self.answered_at_ms.is_some_and(|at_ms| from_ms >= at_ms) {
            self.worked_after_answer_ms += took_ms;
        } else {
            self.worked_ms += took_ms;
        }
    }
}

impl State {
    pub fn keeps_accounts(&self) -> bool {
        self.format() >= 6
    }

    /// The account of a build. If an earlier release ran it, it starts with the time of its ended tasks, which that release showed.
    pub fn account(&self, id: &BuildId) -> Account {
        if let Some(account) = self.builds.get(id).and_then(|state| state.account) {
            return account;
        }
        let mut account = Account::default();
        for record in self.tasks.values() {
            if let Some(took) = record
                .ended()
                .or(record.lost.as_deref())
                .and_then(|ended| ended.took_for(id))
            {
                account.worked_ms += took.device_ms();
            }
        }
        account
    }

    /// What a build has spent until its last reading.
    pub fn spending(&self, id: &BuildId) -> Spending {
        let mut account = self.account(id);
        let leased = self.tasks.values().filter(|record| record.lease().is_some());
        for attempt in leased.filter_map(|record| record.attempts.last()) {
            if attempt.build == *id {
                account.add(attempt.started_at_ms, attempt.charged_ms(account.reading.at_ms));
            }
        }
        self.spending_with(id, account)
    }

    pub fn spending_with(&self, id: &BuildId, account: Account) -> Spending {
        Spending {
            limit: self.builds.get(id).and_then(|state| state.build.limit()),
            seconds: account.worked_ms as f64 / 1e3,
            money: account.reading.price.map(|_| account.reading.money),
            price: account.reading.price,
            seconds_after_answer: account.worked_after_answer_ms as f64 / 1e3,
            ..Spending::default()
        }
    }

    pub(super) fn account_mut(&mut self, id: &BuildId) -> Option<&mut Account> {
        let account = self.keeps_accounts().then(|| self.account(id))?;
        Some(self.builds.get_mut(id)?.account.insert(account))
    }

    /// Adds the running attempt at a task, which is about to end, to the totals of its worker and its build.
    pub(super) fn charge(&mut self, task: &TaskId, at_ms: u64) {
        let leased = self.tasks.get(task).filter(|record| record.lease().is_some());
        let Some(attempt) = leased.and_then(|record| record.attempts.last()).cloned() else {
            return;
        };
        for worker in attempt.lenders.iter().chain([&attempt.worker]) {
            *self.worked_ms.entry(worker.clone()).or_default() += attempt.own_ms(at_ms);
        }
        if let Some(account) = self.account_mut(&attempt.build) {
            account.add(attempt.started_at_ms, attempt.charged_ms(at_ms));
        }
        self.tell_neighbours(task, at_ms, |beside| beside.retain(|other| other != task));
    }

    /// Adds the time for which an attempt went on after it had lost its lease.
    pub(super) fn charge_late(&mut self, attempt: &Attempt, at_ms: u64) {
        if let Some((failed_at_ms, account)) = attempt.failed_at_ms.zip(self.account_mut(&attempt.build)) {
            account.add(
                failed_at_ms,
                attempt
                    .charged_ms(at_ms)
                    .saturating_sub(attempt.charged_ms(failed_at_ms)),
            );
        }
    }

    pub(super) fn meter(&mut self, id: &BuildId, reading: Reading) -> Effect {
        let Some(account) = self.account_mut(id) else {
            return refused(format!("there is no build {id}"));
        };
        account.reading = reading;
        Effect::Metered
    }
}
