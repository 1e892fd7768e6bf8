//! Search: decides which trials start, continue, stop or copy the weights of others, and with which
//! hyper-parameters.
//!
//! ```text
//!  Search (parameters, algorithm, epochs, budget, seed) ─┐
//!                                                        ├─▶ decide ─▶ decisions, each with its reason ─┐
//!  History (decisions made, results received) ───────────┘                                              │
//!      ▲                                                                                                │
//!      └─────────────────────── recorded in order, with the results of the trials ◀─────────────────────┘
//! ```
//!
//! Every algorithm is a pure function of the decisions so far and their results; no other state is kept. A
//! replayed record therefore gives the same next decision, and so does a record in which the results of
//! different trials are in a different order between the same decisions. If the number of slots is fixed,
//! [`Search::unfold`] derives all decisions from the results alone.
//!
//! | algorithm | points | epochs | same result if the budget is raised later |
//! |---|---|---|---|
//! | random | at random | all at once | always |
//! | grid | in order; the last parameter changes fastest | all at once | always |
//! | hyperband | at random | brackets of successive halving | if the budget limits trainings, apart from the order |
//! | asha | at random | asynchronous successive halving | with one slot; otherwise a different, equally valid run |
//! | bohb | by a model, a third at random | brackets, or asynchronous | like asha |
//! | bayes | by a Gaussian process | asynchronous successive halving | like asha |
//! | pbt | at random, then copied and changed | in equal steps | like asha |
//!
//! With several slots, the last four algorithms use all results available at the time of a decision. If a
//! slot had to wait for more budget, the next decision uses more results than it would have otherwise. In
//! Hyperband, trials then run in a different order, so an epoch limit can cut off a different trial.
//!
//! A search over nets chooses from a [`NetSpace`]: at random, by scores of untrained nets, by accuracy with
//! shared weights, or by a [`Predictor`] fitted to the nets trained so far. `NetSearch::draw_candidates`
//! draws the candidates, and `NetSearch::choose` chooses which of them to train.

mod bayes;
mod check;
mod decision;
mod domain;
mod draw;
mod halving;
mod history;
mod model;
mod nets;
mod parameters;
mod points;
mod population;
pub(crate) mod predictor;
mod rungs;
mod settings;
mod slots;
mod spent;
#[cfg(test)]
mod tests;
mod unfold;

pub use decision::{Decided, Decision, Origin, Ranking, Why};
pub use domain::{Domain, Value};
pub use history::{Best, End, Event, History, HistoryError, Leg, Pauses, Report, Trial, TrialId};
pub use nets::{NetName, NetSpace};
pub use parameters::{Parameters, Point};
pub use predictor::{Judged, Prediction, Predictor};
pub use rungs::{Bracket, brackets, levels};
pub use settings::{Algorithm, Budget, Epochs, Halving};
pub use slots::{PARALLEL_MAX, Slots};
pub use spent::{Hours, HoursError, MachineTime, Spent};
pub use unfold::{Chapter, Ended, Unfolded};

use population::Population;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Search {
    pub parameters: Parameters,
    pub algorithm: Algorithm,
    /// Minimum and maximum epochs per trial.
    pub epochs: Epochs,
    #[serde(default)]
    pub budget: Budget,
    /// Seed for all random choices.
    #[serde(default)]
    pub seed: u64,
}

impl Search {
    /// Returns the next decisions, in order, given the history so far. At most `free_slots` of them start or
    /// continue a trial; stops need no slot. The list ends before the first decision that exceeds the budget,
    /// so a raised budget continues from there. A search that [`Search::check`] refuses makes no decisions.
    ///
    /// Deciding for two slots is equivalent to deciding for one, adding that decision to the history, and
    /// deciding for one again.
    ///
    /// # Panics
    /// Never: every decision is valid in the history it is based on.
    pub fn decide(&self, history: &History, free_slots: usize) -> Vec<Decided> {
        let (mut ahead, mut decided, mut free) = (history.clone(), Vec::new(), free_slots);
        if self.check().is_err() {
            return decided;
        }
        while let Some(next) = self.next_allowed(&ahead, free) {
            free -= usize::from(next.decision.until().is_some());
            ahead
                .push(&Event::Decided(next.decision.clone()))
                .expect("a decision is valid in the history it is based on");
            decided.push(next);
        }
        decided
    }

    /// The number of the bracket that a trial belongs to, from 0; `None` if the algorithm has no brackets.
    /// [`Search::check`] must accept the search.
    pub fn bracket(&self, trial: TrialId) -> Option<u32> {
        match self.algorithm.halving() {
            Some((eta, Halving::Hyperband)) => Some(rungs::bracket_of(&brackets(self.epochs, eta), trial).0),
            Some((_, Halving::Asha)) | None => None,
        }
    }

    /// The current ranking of a trial in every rung that it has reached. This shows why a paused trial has not
    /// continued. Empty if the algorithm does not use successive halving.
    pub fn rankings(&self, history: &History, trial: TrialId) -> Vec<Ranking> {
        match self.algorithm.halving() {
            Some((eta, Halving::Asha)) => {
                halving::rankings_of_all(&levels(self.epochs, eta), eta, history, trial)
            }
            Some((eta, Halving::Hyperband)) => {
                halving::rankings_of_bracket(&brackets(self.epochs, eta), history, trial)
            }
            None => Vec::new(),
        }
    }

    /// The next decision; `None` if there is none, or if no slot or no budget is left for it.
    /// [`Search::check`] must accept the search.
    fn next_allowed(&self, history: &History, free_slots: usize) -> Option<Decided> {
        let next = self.next(history, free_slots > 0)?;
        let needs_slot = next.decision.until().is_some();
        let is_allowed = !needs_slot || (free_slots > 0 && self.budget.allows(history, &next.decision));
        is_allowed.then_some(next)
    }

    fn next(&self, history: &History, has_slot: bool) -> Option<Decided> {
        let continued = match (self.algorithm, self.algorithm.halving()) {
            (_, Some((eta, Halving::Asha))) => {
                halving::next_asynchronous(&levels(self.epochs, eta), eta, history)
            }
            (_, Some((eta, Halving::Hyperband))) => {
                let points = self.parameters.count();
                let is_used_up = points.is_some_and(|points| u64::from(history.started()) >= points);
                halving::next_by_brackets(&brackets(self.epochs, eta), history, is_used_up)
            }
            (Algorithm::Pbt { population, interval }, None) => {
                let population = self.population(population, interval);
                if history.started() >= population.members {
                    return population.next(history);
                }
                None
            }
            (Algorithm::Random {} | Algorithm::Grid { .. }, None) => None,
            // These always have a way of halving.
            (
                Algorithm::Asha { .. }
                | Algorithm::Hyperband { .. }
                | Algorithm::Bohb { .. }
                | Algorithm::Bayes { .. },
                None,
            ) => None,
        };
        // Without a slot, a model would be fitted for nothing.
        continued.or_else(|| has_slot.then(|| self.start(history)).flatten())
    }

    fn start(&self, history: &History) -> Option<Decided> {
        let trial = TrialId(history.started());
        let (parameters, seed) = (&self.parameters, self.seed);
        let drawn = || points::draw_unused(parameters, seed, history, trial);
        let (point, origin) = match self.algorithm {
            Algorithm::Grid { steps } => {
                let (index, count) = (u64::from(trial.0), parameters.grid_count(steps)?);
                (
                    parameters.grid_point(steps, index)?,
                    Origin::Grid { index, count },
                )
            }
            Algorithm::Bohb { eta, .. } => {
                points::modelled(parameters, &levels(self.epochs, eta), seed, history, trial)?
            }
            Algorithm::Bayes { eta } => bayes::choose(self, eta, history)?,
            // A population always has the requested size, even if the space has fewer points.
            Algorithm::Pbt { .. } => {
                let point = drawn().unwrap_or_else(|| points::draw(parameters, seed, trial, 0));
                (point, Origin::Drawn)
            }
            Algorithm::Random {} | Algorithm::Asha { .. } | Algorithm::Hyperband { .. } => {
                (drawn()?, Origin::Drawn)
            }
        };
        let until = match (self.algorithm, self.algorithm.halving()) {
            (_, Some((eta, Halving::Asha))) => *levels(self.epochs, eta).first()?,
            (_, Some((eta, Halving::Hyperband))) => {
                rungs::bracket_of(&brackets(self.epochs, eta), trial).2.levels[0]
            }
            (Algorithm::Pbt { population, interval }, None) => {
                self.population(population, interval).first_pause()
            }
            _ => self.epochs.max,
        };
        let why = Why::Room {
            origin,
            bracket: self.bracket(trial),
        };
        Some(Decided {
            decision: Decision::Start { trial, point, until },
            why,
        })
    }

    fn population(&self, members: u32, interval: u32) -> Population<'_> {
        let (parameters, epochs_max) = (&self.parameters, self.epochs.max);
        Population {
            parameters,
            seed: self.seed,
            members,
            interval,
            epochs_max,
        }
    }
}
