//! Successive halving, asynchronous and in brackets: decides which trials continue.
//!
//! Asynchronous (ASHA): Li, Jamieson, Rostamizadeh, Gonina, Ben-tzur, Hardt, Recht and Talwalkar, "A System
//! for Massively Parallel Hyperparameter Tuning" (MLSys 2020), algorithm 2. When a worker is free, the rungs
//! are searched from the second highest downwards. At a rung that n trials have reached, the best ⌊n ÷ η⌋ may
//! continue, and the best of them that has not continued yet is promoted. If there is none at any rung, a new
//! trial starts. The paper's early-stopping rate s is set to 0, the most aggressive value. To stop trials
//! later, raise the minimum number of epochs.
//!
//! In brackets: the inner loop of Hyperband (see [`super::rungs`]). A rung is complete when no trial is still on
//! its way there. Then the best trials continue and the others are stopped, so the choice does
//! not depend on the order of results at all.
//!
//! A trial that fails on the way to a rung counts as the worst there: it adds to n like any other, but never
//! continues. Trials with equal scores are ranked in the order in which they started.

use super::rungs::{Bracket, bracket_of};
use super::{Decided, Decision, History, Pauses, Ranking, Trial, TrialId, Why};

/// A trial at a rung with its score; `None` if it failed on the way.
type Entry<'a> = (TrialId, &'a Trial, Option<f64>);
type Ranked<'a> = (TrialId, &'a Trial, Ranking);

/// The next promotion in the asynchronous algorithm.
pub(super) fn next_asynchronous(levels: &[u32], eta: u32, history: &History) -> Option<Decided> {
    for rung in (0..levels.len().saturating_sub(1)).rev() {
        let (level, next) = (levels[rung], levels[rung + 1]);
        let best = history.pauses(level).and_then(Pauses::best_waiting);
        let ranked = best.and_then(|trial| Some((trial, ranking_of_all(level, eta, history, trial)?)));
        if let Some((trial, ranking)) = ranked.filter(|(_, ranking)| ranking.rank <= ranking.kept) {
            return Some(promote(trial, next, ranking));
        }
    }
    None
}

/// The next promotion or stop in brackets. Stops come first, because they need no worker. If the space is exhausted,
/// no further trial can start, so the last bracket may not fill up.
pub(super) fn next_by_brackets(brackets: &[Bracket], history: &History, is_used_up: bool) -> Option<Decided> {
    let mut first = TrialId(0);
    while first.0 < history.started() {
        let (_, _, bracket) = bracket_of(brackets, first);
        let decided = next_of_bracket(bracket, first, history, is_used_up);
        if decided.is_some() {
            return decided;
        }
        first = TrialId(first.0 + bracket.trials[0]);
    }
    None
}

fn next_of_bracket<'a>(
    bracket: &Bracket,
    first: TrialId,
    history: &'a History,
    is_used_up: bool,
) -> Option<Decided> {
    let mut members: Vec<(TrialId, &Trial)> = (0..bracket.trials[0])
        .filter_map(|at| {
            let id = TrialId(first.0 + at);
            Some((id, history.trial(id)?))
        })
        .collect();
    if members.len() < bracket.trials[0] as usize && !is_used_up {
        return None;
    }
    for rung in 0..bracket.levels.len() - 1 {
        let (level, next) = (bracket.levels[rung], bracket.levels[rung + 1]);
        // If a trial has ended without a score at this rung, it will never get one.
        let entry_here = |&(id, trial): &(TrialId, &'a Trial)| {
            entry(level, id, trial).or_else(|| trial.end().map(|_| (id, trial, None)))
        };
        let entries: Vec<Entry<'_>> = members.iter().filter_map(entry_here).collect();
        if entries.len() < members.len() {
            return None;
        }
        let scored = entries.iter().filter(|(_, _, score)| score.is_some()).count() as u32;
        let kept = bracket.trials[rung + 1].min(scored);
        let entries = ranked(level, kept, entries);
        let (best, rest) = entries.split_at(kept as usize);
        if let Some((trial, _, ranking)) = rest.iter().find(|(_, trial, _)| trial.end().is_none()) {
            return Some(Decided {
                decision: Decision::Stop { trial: *trial },
                why: Why::NotAmongBest(*ranking),
            });
        }
        let waits = |(_, trial, _): &&Ranked| trial.is_paused() && trial.until() == level;
        if let Some((trial, _, ranking)) = best.iter().find(waits) {
            return Some(promote(*trial, next, *ranking));
        }
        members = best.iter().map(|&(id, trial, _)| (id, trial)).collect();
    }
    None
}

/// Asynchronous: the current ranking of a trial in every rung that it has reached.
pub(super) fn rankings_of_all(levels: &[u32], eta: u32, history: &History, trial: TrialId) -> Vec<Ranking> {
    let ranking = |&level: &u32| ranking_of_all(level, eta, history, trial);
    levels.iter().filter_map(ranking).collect()
}

fn ranking_of_all(at: u32, eta: u32, history: &History, trial: TrialId) -> Option<Ranking> {
    let pauses = history.pauses(at)?;
    let (score, of) = (history.trial(trial)?.score_at(at), pauses.count());
    Some(Ranking {
        at,
        score,
        rank: pauses.rank(trial, score)?,
        of,
        kept: of / eta.max(2),
    })
}

/// In brackets: the current ranking of a trial in every rung that it has reached, within its own bracket.
pub(super) fn rankings_of_bracket(brackets: &[Bracket], history: &History, trial: TrialId) -> Vec<Ranking> {
    let (_, first, bracket) = bracket_of(brackets, trial);
    let own = first.0..first.0 + bracket.trials[0];
    let members: Vec<(TrialId, &Trial)> = history.trials().filter(|(id, _)| own.contains(&id.0)).collect();
    let ranking = |(rung, &level): (usize, &u32)| {
        // A trial that ended without a score at this level cannot continue from it.
        let can_continue = |trial: &Trial| trial.end().is_none() || trial.score_at(level).is_some();
        let started = members.iter().filter(|(_, trial)| can_continue(trial)).count() as u32;
        let most = started + bracket.trials[0] - members.len() as u32;
        let kept = bracket.trials.get(rung + 1).copied().unwrap_or(0).min(most);
        let entries = members.iter().filter_map(|(id, trial)| entry(level, *id, trial));
        let entries = ranked(level, kept, entries.collect());
        entries
            .iter()
            .find(|(id, _, _)| *id == trial)
            .map(|(_, _, ranking)| *ranking)
    };
    bracket.levels.iter().enumerate().filter_map(ranking).collect()
}

fn promote(trial: TrialId, until: u32, ranking: Ranking) -> Decided {
    Decided {
        decision: Decision::Promote { trial, until },
        why: Why::AmongBest(ranking),
    }
}

/// The entry of a trial at a level; `None` if it has neither reached the level nor failed on the way to it.
fn entry(level: u32, id: TrialId, trial: &Trial) -> Option<Entry<'_>> {
    match trial.score_at(level) {
        Some(score) => Some((id, trial, Some(score))),
        None if trial.end().is_some() && trial.until() == level => Some((id, trial, None)),
        None => None,
    }
}

/// Sorts trials by score, best first and failed ones last. Trials with equal scores stay in the order in
/// which they started.
fn ranked(at: u32, kept: u32, mut entries: Vec<Entry<'_>>) -> Vec<Ranked<'_>> {
    let worth = |score: Option<f64>| score.unwrap_or(f64::NEG_INFINITY);
    entries.sort_by(|(a, _, x), (b, _, y)| worth(*y).total_cmp(&worth(*x)).then(a.cmp(b)));
    let of = entries.len() as u32;
    let ranking = |score, rank| Ranking {
        at,
        score,
        rank,
        of,
        kept,
    };
    entries
        .into_iter()
        .zip(1..)
        .map(|((id, trial, score), rank)| (id, trial, ranking(score, rank)))
        .collect()
}
