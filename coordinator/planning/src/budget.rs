//! The budget of a whole build, in worker time or money.
//!
//! A plan knows no clock. The ledger counts what is spent, and the leader records each decision as an amendment:
//!
//! ```text
//! grant ─▶ cutoff of the searches ─▶ cutoff of the choices ─▶ test of the finalists
//!   ▲                                                      └▶ cutoff of everything
//!   └─ a raise voids all cutoffs
//! ```
//!
//! [`crate::plan::Outlook`] decides when.

use crate::build::{Amendment, Build};
pub use crate::limit::{CutScope, Cutoff, Grant, Limit};
use serde::{Deserialize, Serialize};

/// Workers are expected to cost this many times the price of their work, because they also start and wait.
const IDLE_FACTOR: f64 = 1.25;
/// That expectation weighs as much as the experience from this share of the budget.
const EXPECTATION_SHARE: f64 = 0.25;
/// Number of workers that the last trainings and the test of a search keep busy. The others on their machine are billed too.
const LAST_WORKERS: f64 = 2.0;

/// A raise divides the budget of a joint search anew if it leaves this many times as much as any grant before it. Smaller ones
/// train its winner further.
pub(crate) const NEW_DIVISION_FACTOR: f64 = 2.0;

/// What a build has spent. It never falls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Spending {
    pub limit: Option<Limit>,
    /// Worker seconds of all attempts, also of failed, stopped and replaced ones.
    pub seconds: f64,
    /// What its workers have cost, also while they started or waited; `None` if no pool had a price.
    pub money: Option<f64>,
    /// The highest price of a worker hour in those pools.
    pub price: Option<f64>,
    /// Worker seconds after the answer, such as for `deploy`. They are outside the budget, and not part of `seconds`.
    pub seconds_after_answer: f64,
    /// The most workers that are billed together. Only the leader's decisions need it; 0 means one.
    #[serde(skip)]
    pub workers_per_machine: u16,
}

impl Spending {
    fn is_in_money(&self) -> bool {
        self.limit.is_some_and(Limit::is_money)
    }

    /// In the unit of the limit.
    pub fn spent(&self) -> f64 {
        if self.is_in_money() {
            self.money.unwrap_or(0.0)
        } else {
            self.seconds
        }
    }

    /// What a second of work is expected to take from the limit. On whole machines, that is never less than what it takes at the
    /// end of a search, so that a reserve pays for that end however busy the workers have been.
    pub fn cost_of_second(&self) -> f64 {
        match self.limit.zip(self.price) {
            Some((limit, price)) if limit.is_money() => {
                let expected_money = EXPECTATION_SHARE * limit.amount;
                let expected = IDLE_FACTOR * price / 3600.0;
                let learned = (self.spent() + expected_money) / (self.seconds + expected_money / expected);
                match self.workers_per_machine {
                    0 | 1 => learned,
                    workers => learned.max(expected * f64::from(workers) / LAST_WORKERS),
                }
            }
            _ => 1.0,
        }
    }

    /// The worker seconds that the rest of the budget pays for; negative if it is exceeded.
    pub fn seconds_left(&self) -> Option<f64> {
        Some((self.limit?.amount - self.spent()) / self.cost_of_second())
    }

    /// The grant of a new limit, after the result with this order.
    pub fn grant(&self, limit: Limit, after: u64) -> Result<Grant, String> {
        if limit.is_money() && self.price.is_none() {
            return Err(format!(
                "budget = {limit}: no pool has a price; give the pools a `price` per worker hour and start their scaler, or give \
                 worker time, such as 30min"
            ));
        }
        let raised = Spending {
            limit: Some(limit),
            ..*self
        };
        Ok(Grant {
            seconds: raised.seconds_left().unwrap_or(0.0).max(0.0),
            after,
            cost_of_second: raised.cost_of_second(),
            ..limit.into()
        })
    }

    /// Like [`Spending::grant`], for this search. A method that keeps an answer counts its idle workers itself, so money buys it the seconds for
    /// which workers are held.
    pub fn grant_to(&self, build: &Build, limit: Limit, after: u64) -> Result<Grant, String> {
        let grant = self.grant(limit, after)?;
        let Some(price) = self
            .price
            .filter(|_| limit.is_money() && build.facts().keeps_answer)
        else {
            return Ok(grant);
        };
        let cost_of_second = IDLE_FACTOR * price / 3600.0;
        Ok(Grant {
            seconds: grant.seconds * grant.cost_of_second / cost_of_second,
            cost_of_second,
            ..grant
        })
    }
}

impl Build {
    /// The first budget and each raise; empty without a budget.
    pub fn grants(&self) -> Vec<Grant> {
        let raises = self.amendments.iter().filter_map(|amendment| match amendment {
            Amendment::Grant(grant) => Some(*grant),
            _ => None,
        });
        self.budget.into_iter().chain(raises).collect()
    }

    /// The present budget.
    pub fn limit(&self) -> Option<Limit> {
        self.grants().last().map(|grant| grant.limit)
    }

    /// The cutoff that has ended the searches.
    pub fn cutoff(&self) -> Option<Cutoff> {
        self.cutoff_of(CutScope::Searches)
    }

    /// The cutoff that has ended this work. A raise voids them, and a new confirmation chooses its finalists anew.
    pub fn cutoff_of(&self, scope: CutScope) -> Option<Cutoff> {
        let mut found = None;
        let mut most_seconds = self.budget.map_or(0.0, |grant| grant.seconds);
        for amendment in &self.amendments {
            match amendment {
                Amendment::Grant(grant) => {
                    // More searching could replace the winner of a divided budget with one that this raise cannot train.
                    let facts = self.facts();
                    let keeps_winner = facts.divides_budget
                        && !facts.keeps_answer
                        && grant.seconds < NEW_DIVISION_FACTOR * most_seconds;
                    found = found.filter(|_| keeps_winner && scope == CutScope::Searches);
                    most_seconds = most_seconds.max(grant.seconds);
                }
                Amendment::Confirm(_) if scope > CutScope::Searches => found = None,
                Amendment::Cutoff(cutoff)
                    if cutoff.scope == scope
                        || (cutoff.scope, scope) == (CutScope::Choices, CutScope::Searches) =>
                {
                    found.get_or_insert(*cutoff);
                }
                _ => {}
            }
        }
        found
    }
}

/// The refusal of a budget. `least_seconds` are the worker seconds that the whole build needs.
pub fn too_small(build: &Build, least_seconds: f64) -> String {
    let least = build.grants().last().map(|grant| {
        let amount = least_seconds * grant.cost_of_second;
        grant.limit.with_amount(amount).rounded_up()
    });
    refusal(build, least)
}

/// The refusal of a budget, with the least that would do if that is known.
pub fn refusal(build: &Build, least: Option<Limit>) -> String {
    let limit = build.limit().map_or(String::new(), String::from);
    match least {
        Some(least) => format!(
            "a budget of {limit} is too small; the least that would do is about {least}. Run the command again with \
             --budget {least} or more; finished work is kept"
        ),
        None => format!(
            "a budget of {limit} is too small: it did not pay for the first timings. `imgcalc plan` estimates the whole \
             build; run the command again with a larger --budget"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing;

    /// A worker costs 1 per second, and all eight of a machine have been busy.
    fn on_a_whole_machine() -> Spending {
        Spending {
            limit: Some("2000USD".parse().unwrap()),
            seconds: 1000.0,
            money: Some(1000.0),
            price: Some(3600.0),
            workers_per_machine: 8,
            ..Spending::default()
        }
    }

    #[test]
    fn the_rest_of_the_money_pays_for_two_trainings_that_keep_a_whole_machine() {
        let spending = on_a_whole_machine();
        let grant = spending
            .grant_to(&testing::build(), spending.limit.unwrap(), 0)
            .unwrap();
        assert_eq!(spending.seconds_left(), Some(grant.seconds));
        let cost = 8.0 * grant.seconds / 2.0;
        assert!((700.0..1000.0).contains(&cost), "{cost}");
    }

    #[test]
    fn a_tournament_buys_the_time_of_all_workers_however_many_were_idle() {
        let mut build = testing::build();
        build
            .settings
            .set(crate::methods::tournament::settings::Tournament::default());
        for seconds in [100.0, 1000.0] {
            let spending = Spending {
                seconds,
                ..on_a_whole_machine()
            };
            let grant = spending.grant_to(&build, spending.limit.unwrap(), 0).unwrap();
            assert!((grant.seconds - 1000.0 / IDLE_FACTOR).abs() < 1e-6, "{grant:?}");
        }
    }
}
