//! Our searches in virtual time.
//!
//! In population-based training, a trial takes over the weights of another one and continues with a new point.
//! Such trainings were not recorded, so they are modelled: the trial continues on the curve of the new point,
//! from where the curve first reaches the score of the weights, or from its end if it never does.

use super::{Curve, EPOCHS, Problem, SPENT, Score};
use imgcalc_planning::search::{
    Algorithm, Budget, Decided, Event, History, Leg, Origin, Search, TrialId, Why,
};
use std::collections::BTreeMap;

/// A search and its running trials.
struct Simulation<'a> {
    problem: &'a dyn Problem,
    search: Search,
    /// Whether a point that BOHB would draw without its model is chosen again, with another seed.
    always_models: bool,
    history: History,
    now: u32,
    /// Running legs, keyed by their end time.
    running: BTreeMap<(u32, TrialId), Leg>,
    /// Position of saved weights on the curve of their point, by trial and epoch.
    places: BTreeMap<(TrialId, u32), f64>,
    /// Total epochs of all finished legs.
    spent: u32,
    scores: Vec<Score>,
}

/// Runs a search until it has spent the largest budget.
pub(super) fn search(
    problem: &dyn Problem,
    algorithm: Algorithm,
    always_models: bool,
    slots: usize,
    seed: u64,
) -> Vec<Score> {
    let search = Search {
        parameters: problem.parameters().clone(),
        algorithm,
        epochs: EPOCHS,
        budget: Budget::default(),
        seed,
    };
    let mut simulation = Simulation {
        problem,
        search,
        always_models,
        history: History::default(),
        now: 0,
        running: BTreeMap::new(),
        places: BTreeMap::new(),
        spent: 0,
        scores: Vec::new(),
    };
    while simulation.spent <= SPENT {
        simulation.decide(slots - simulation.running.len());
        match simulation.running.pop_first() {
            Some(((end, trial), leg)) => simulation.end(end, trial, &leg),
            None => break,
        }
    }
    simulation.scores
}

impl Simulation<'_> {
    fn decide(&mut self, free: usize) {
        for Decided { decision, .. } in self.decisions(free) {
            self.push(&Event::Decided(decision.clone()));
            let trial = decision.trial();
            let leg = self.history.trial(trial).and_then(|trial| trial.legs().last());
            if let (Some(leg), Some(until)) = (leg, decision.until()) {
                self.running
                    .insert((self.now + until - leg.after, trial), leg.clone());
            }
        }
    }

    fn decisions(&self, free: usize) -> Vec<Decided> {
        let is_drawn = |next: &Decided| {
            matches!(
                next.why,
                Why::Room {
                    origin: Origin::DrawnBesideModel { .. },
                    ..
                }
            )
        };
        let mut search = self.search.clone();
        loop {
            let decided = search.decide(&self.history, free);
            if !(self.always_models && decided.iter().any(is_drawn)) {
                return decided;
            }
            search.seed += 1 << 32;
        }
    }

    fn end(&mut self, end: u32, trial: TrialId, leg: &Leg) {
        self.now = end;
        self.spent += leg.until - leg.after;
        let unfinished = self
            .running
            .iter()
            .map(|((end, _), other)| other.until - other.after - (end - self.now));
        // The same for all scores of the leg, because they are known only at its end.
        let spent = self.spent + unfinished.sum::<u32>();
        let Curve {
            scores: curve,
            regret,
        } = self.problem.train(&leg.point);
        let place = match leg.copied {
            Some((source, at)) => {
                let score = self.history.trial(source).and_then(|source| source.score_at(at));
                first_at(&curve, score.expect("copied weights have a score"))
            }
            None if leg.after == 0 => 0.0,
            None => self.places[&(trial, leg.after)],
        };
        for at in leg.after + 1..=leg.until {
            let score = along(&curve, place + f64::from(at - leg.after));
            self.push(&Event::Reported { trial, at, score });
            self.scores.push(Score {
                spent,
                at,
                score,
                regret,
            });
        }
        self.places
            .insert((trial, leg.until), place + f64::from(leg.until - leg.after));
    }

    fn push(&mut self, event: &Event) {
        self.history
            .push(event)
            .expect("every event follows from a decision");
    }
}

/// The score at a position on a curve, in epochs. Beyond the end, the last score applies.
fn along(curve: &[f64], place: f64) -> f64 {
    let place = (place - 1.0).clamp(0.0, (curve.len() - 1) as f64);
    let (low, high) = (curve[place as usize], curve[place.ceil() as usize]);
    low + (high - low) * place.fract()
}

/// The first position at which a curve reaches a score, or its end if it never does.
fn first_at(curve: &[f64], score: f64) -> f64 {
    match curve.iter().position(|&accuracy| accuracy >= score) {
        None => curve.len() as f64,
        // The curve has no values before the end of the first epoch.
        Some(0) => 1.0,
        Some(after) => after as f64 + (score - curve[after - 1]) / (curve[after] - curve[after - 1]),
    }
}
