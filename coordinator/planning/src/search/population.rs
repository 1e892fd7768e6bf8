//! Population-based training: the worst members copy the weights of the best and change their
//! hyper-parameters.
//!
//! Jaderberg et al., "Population Based Training of Neural Networks" (2017), algorithm 1 and section 4.1.1.
//! Every member of the population pauses after a fixed number of epochs. Exploit by truncation selection: a
//! member in the bottom fifth copies the weights and the point of a member drawn from the top fifth. Explore:
//! each numeric value of that point is multiplied by 0.8 or 1.2 (perturb) or, with probability 0.25, drawn again from
//! its domain (resample). Values without an order are drawn again with the same probability and otherwise kept. This
//! probability is the default in Ray's implementation; the paper does not specify it.
//!
//! Members are compared at the epoch of the member being judged. Those ahead are ranked by their score at that
//! epoch, those behind by their latest score. The paper compares the latest scores. With fewer workers than
//! members, that would put the last member of a generation behind others that were trained for longer. For
//! the same reason, the copied weights are those that the source had at that epoch. No member waits for
//! another: if a member pauses before all others have reported at least once, it simply continues.

use super::draw::Draws;
use super::{Decided, Decision, Domain, History, Parameters, Point, Ranking, Trial, TrialId, Value, Why};
use std::sync::Arc;

/// The fraction of the population that is replaced, and the fraction that replaces it.
const TRUNCATION: f64 = 0.2;
const RESAMPLE: f64 = 0.25;
const FACTORS: [f64; 2] = [0.8, 1.2];

#[derive(Clone, Copy, Debug)]
pub(super) struct Population<'a> {
    pub(super) parameters: &'a Parameters,
    pub(super) seed: u64,
    pub(super) members: u32,
    pub(super) interval: u32,
    pub(super) epochs_max: u32,
}

impl Population<'_> {
    /// Decides how the paused member with the fewest epochs continues. Returns `None` if no member is paused.
    pub(super) fn next(&self, history: &History) -> Option<Decided> {
        let waiting = history
            .trials()
            .filter(|(_, trial)| trial.is_paused() && trial.until() < self.epochs_max);
        let (id, trial) = waiting.min_by_key(|(id, trial)| (trial.until(), *id))?;
        let at = trial.until();
        let until = at.saturating_add(self.interval).min(self.epochs_max);
        let judged = self.judged(history, at);
        let of = judged.len() as u32;
        let fifth = (TRUNCATION * f64::from(of)) as u32;
        let rank = judged.iter().position(|member| member.trial == id)? as u32 + 1;
        let ranking = Ranking {
            at,
            score: trial.score_at(at),
            rank,
            of,
            kept: of - fifth,
        };
        let keeps_up = rank <= of - fifth;
        let goes_on = Decided {
            decision: Decision::Promote { trial: id, until },
            why: match keeps_up {
                true => Why::KeepsUp(ranking),
                false => Why::NothingToCopy(ranking),
            },
        };
        if keeps_up || self.unreported(history) {
            return Some(goes_on);
        }
        // Training cannot continue from the state of an earlier epoch.
        let ready: Vec<usize> = (0..fifth as usize)
            .filter(|&rank| judged[rank].at == at)
            .collect();
        if ready.is_empty() {
            return Some(goes_on);
        }
        let mut draws = Draws::of("exploit", self.seed, id, at);
        let rank_from = ready[draws.below(ready.len())];
        let source = &judged[rank_from];
        if trial.score_at(at).is_some_and(|score| score >= source.score) {
            return Some(goes_on);
        }
        let point = explored(self.parameters, &source.point, &mut draws);
        let why = Why::Outdone {
            ranking,
            score_from: source.score,
            rank_from: rank_from as u32 + 1,
        };
        let decision = Decision::Copy {
            from: source.trial,
            at: source.at,
            to: id,
            point,
            until,
        };
        Some(Decided { decision, why })
    }

    /// The epoch of the first pause.
    pub(super) fn first_pause(&self) -> u32 {
        self.interval.min(self.epochs_max)
    }

    /// Whether some active member has no score yet, or some member has not started.
    fn unreported(&self, history: &History) -> bool {
        let silent = |trial: &Trial| trial.end().is_none() && trial.reached() < self.first_pause();
        history.started() < self.members || history.trials().any(|(_, trial)| silent(trial))
    }

    /// The active members as they were at epoch `at`, best first.
    fn judged(&self, history: &History, at: u32) -> Vec<Judged> {
        let judge = |(id, trial): (TrialId, &Trial)| {
            let paused = trial.legs().iter().rev().filter(|leg| leg.until <= at);
            let last = paused
                .filter_map(|leg| Some((leg, trial.score_at(leg.until)?)))
                .next();
            let (leg, score) = last.filter(|_| trial.end().is_none())?;
            Some(Judged {
                trial: id,
                at: leg.until,
                score,
                point: Arc::clone(&leg.point),
            })
        };
        let mut judged: Vec<Judged> = history.trials().filter_map(judge).collect();
        judged.sort_by(|a, b| b.score.total_cmp(&a.score).then(a.trial.cmp(&b.trial)));
        judged
    }
}

struct Judged {
    trial: TrialId,
    at: u32,
    score: f64,
    point: Arc<Point>,
}

fn explored(parameters: &Parameters, from: &Point, draws: &mut Draws) -> Point {
    let explore = |(name, value): (&String, &Value)| {
        let domain = parameters.0.get(name)?;
        // Always draw all three, so that the choice for one parameter does not affect the next.
        let (resample, position, up) = (draws.chance(RESAMPLE), draws.unit(), draws.chance(0.5));
        let changed = if resample {
            domain.decode(position)
        } else {
            perturbed(domain, value, FACTORS[usize::from(up)])
        };
        Some((name.clone(), changed))
    };
    Point(from.0.iter().filter_map(explore).collect())
}

/// Multiplies a value by a factor, within its domain. An integer changes by at least one.
fn perturbed(domain: &Domain, value: &Value, factor: f64) -> Value {
    match (domain, value) {
        (Domain::Log([low, high]) | Domain::Linear([low, high]), Value::Real(real)) => {
            let moved = (real * factor).clamp(*low, *high);
            // Encode and decode, so that the value has no more digits than a drawn one.
            domain
                .encode(&Value::Real(moved))
                .map_or(Value::Real(moved), |position| domain.decode(position))
        }
        (Domain::Integer([low, high]) | Domain::LogInteger([low, high]), Value::Integer(whole)) => {
            let moved = (*whole as f64 * factor).round() as i64;
            let least = if factor < 1.0 { -1 } else { 1 };
            let moved = if moved == *whole { whole + least } else { moved };
            Value::Integer(moved.clamp(*low, *high))
        }
        _ => value.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn perturbing_multiplies_and_stays_in_the_domain() {
        let real =
            |value: f64, factor: f64| perturbed(&Domain::Log([0.001, 1.0]), &Value::Real(value), factor);
        assert_eq!([real(0.1, 0.8), real(0.1, 1.2)], [0.08, 0.12].map(Value::Real));
        assert_eq!([real(0.9, 1.2), real(0.0011, 0.8)], [1.0, 0.001].map(Value::Real));
        let whole =
            |value: i64, factor: f64| perturbed(&Domain::Integer([1, 100]), &Value::Integer(value), factor);
        assert_eq!(
            [whole(50, 0.8), whole(2, 1.2), whole(2, 0.8), whole(1, 0.8)],
            [40, 3, 1, 1].map(Value::Integer)
        );
        let choice = Domain::Choice(vec![Value::Integer(1), Value::Integer(2)]);
        assert_eq!(perturbed(&choice, &Value::Integer(2), 0.8), Value::Integer(2));
    }

    #[test]
    fn exploring_keeps_every_value_in_its_domain_and_changes_most() {
        let text = "a = { log = [1e-4, 1] }\nb = { integer = [1, 9] }\nc = { choice = [1, 2, 3] }";
        let parameters: Parameters = toml::from_str(text).unwrap();
        let from = parameters.decode(&[0.5, 0.5, 0.5]);
        let mut moved = 0;
        for trial in 0..200 {
            let mut draws = Draws::of("exploit", 3, TrialId(trial), 1);
            let point = explored(&parameters, &from, &mut draws);
            assert!(parameters.encode(&point).is_some(), "{point}");
            moved += usize::from(point.0["c"] != from.0["c"]);
            assert_ne!(point.0["a"], from.0["a"]);
        }
        // A quarter are drawn again from three values, so two thirds of those change.
        assert!((17..=50).contains(&moved), "{moved}");
    }
}
