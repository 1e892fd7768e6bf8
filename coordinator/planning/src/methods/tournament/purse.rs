//! What is left of the budget between two rounds.
//!
//! A round is sized by the grant that was in force when the round before it ended. So neither a raise nor a later result changes a
//! task that was planned.

use crate::budget::{Grant, Limit};
use crate::build::{Build, BuildId};
use crate::plan::draft::Draft;
use crate::search::Spent;

/// The share of a budget that is planned. The rest is for wrong estimates.
const PLANNED_SHARE: f64 = 0.98;

pub(super) struct Purse {
    build: BuildId,
    /// Never empty.
    grants: Vec<Grant>,
    /// The place of the one in force.
    current: usize,
    /// One for each task that has ended so far.
    spent: Vec<Expense>,
    /// See [`super::settings::Node::billed_workers`].
    billed_workers: u16,
}

struct Expense {
    order: u64,
    seconds: f64,
    is_timing: bool,
}

impl Purse {
    /// `None` without a budget.
    pub(super) fn of(build: &Build) -> Option<Purse> {
        let grants = build.grants();
        (!grants.is_empty()).then(|| Purse {
            build: build.id(),
            grants,
            current: 0,
            spent: Vec::new(),
            billed_workers: build.tournament().map_or(1, |own| own.node.billed_workers),
        })
    }

    /// What a second of work takes from the budget while so many workers are busy. Money also pays for the idle ones of their machine.
    pub(super) fn idle_factor(&self, busy: usize) -> f64 {
        if !self.grants[self.current].limit.is_money() {
            return 1.0;
        }
        (f64::from(self.billed_workers) / busy.max(1) as f64).max(1.0)
    }

    /// Counts the tasks that were planned since the last call. All must have ended.
    pub(super) fn count(&mut self, draft: &Draft) {
        let first = self.spent.len();
        let mut round = Spent::default();
        for planned in &draft.tasks()[first..] {
            let ended = draft.results.ended(&planned.id);
            let took = ended.and_then(|ended| ended.took_for(&self.build));
            took.into_iter().for_each(|took| round.add(took));
            self.spent.push(Expense {
                order: ended.map_or(0, |ended| ended.order),
                seconds: took.map_or(0.0, |took| took.device_ms() as f64 / 1e3),
                is_timing: planned.task.is_profile(),
            });
        }
        let worked: f64 = self.spent[first..].iter().map(|expense| expense.seconds).sum();
        let billed = self.idle_factor(1) * round.wall_seconds();
        if billed > worked && self.idle_factor(1) > 1.0 {
            self.spent[first..]
                .iter_mut()
                .for_each(|expense| expense.seconds *= billed / worked);
        }
        let now = self.spent.iter().map(|expense| expense.order).max().unwrap_or(0);
        let known = self.grants.iter().rposition(|grant| grant.after < now);
        self.current = self.current.max(known.unwrap_or(0));
    }

    /// The worker seconds that the grant in force left when it was made.
    pub(super) fn granted(&self) -> f64 {
        self.grants[self.current].seconds
    }

    /// The worker seconds since the grant in force was made.
    pub(super) fn spent(&self) -> f64 {
        self.expenses().map(|expense| expense.seconds).sum()
    }

    /// The part of those that timings have taken.
    pub(super) fn timed(&self) -> f64 {
        let timings = self.expenses().filter(|expense| expense.is_timing);
        timings.map(|expense| expense.seconds).sum()
    }

    fn expenses(&self) -> impl Iterator<Item = &Expense> {
        let after = self.grants[self.current].after;
        self.spent.iter().filter(move |expense| expense.order > after)
    }

    /// The worker seconds that may still be planned.
    pub(super) fn left(&self) -> f64 {
        (PLANNED_SHARE * self.granted() - self.spent()).max(0.0)
    }

    /// What the budget keeps after so many more seconds, in its own unit. `None` if that is under a tenth.
    pub(super) fn unspent_after(&self, seconds: f64) -> Option<Limit> {
        let grant = self.grants[self.current];
        let cost_of_second = if grant.limit.is_money() {
            grant.cost_of_second
        } else {
            1.0
        };
        let amount = (self.granted() - self.spent() - seconds) * cost_of_second;
        (amount >= grant.limit.amount / 10.0).then(|| grant.limit.with_amount(amount).rounded_up())
    }

    /// Takes the next raise, if there is one.
    pub(super) fn take_raise(&mut self) -> bool {
        let has_raise = self.current + 1 < self.grants.len();
        self.current += usize::from(has_raise);
        has_raise
    }
}
