//! The history of a search: the decisions made and the results received.

mod pauses;

pub use pauses::Pauses;

use super::{Decision, MachineTime, Point, Spent};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Identifies a trial. Trials are numbered from 0, in the order in which they start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TrialId(pub u32);

/// One entry of the record from which a search is replayed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Event {
    Decided(Decision),
    /// A trial reported a score.
    Reported {
        trial: TrialId,
        /// The epoch after which the score was measured.
        at: u32,
        /// Higher is better.
        score: f64,
    },
    /// A trial failed permanently.
    Failed {
        trial: TrialId,
    },
    /// A leg of a trial ended and used this machine time.
    Took(MachineTime),
}

/// The state after all events so far. The decisions of [`super::Search::decide`] depend on what is known about each trial.
/// The order in which the results of different trials arrived matters only through decisions made in between.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct History {
    trials: Vec<Trial>,
    /// Number of trials that are running.
    running: usize,
    /// The trials that were due to pause at each epoch.
    pauses: BTreeMap<u32, Pauses>,
    /// The points with which trials started, as JSON.
    tried: BTreeSet<String>,
    spent: Spent,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Trial {
    legs: Vec<Leg>,
    reports: Vec<Report>,
    end: Option<End>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum State {
    Running { until: u32 },
    Paused { at: u32, score: f64 },
    Ended,
}

/// A leg of a trial between two decisions.
#[derive(Clone, Debug, PartialEq)]
pub struct Leg {
    /// Its hyper-parameters. They are reference-counted, because the history is cloned to look ahead.
    pub point: Arc<Point>,
    /// The trial and epoch from which its initial weights were copied, if any.
    pub copied: Option<(TrialId, u32)>,
    /// The epoch after which the leg starts.
    pub after: u32,
    /// The epoch at which it pauses.
    pub until: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Report {
    /// The epoch after which the score was measured.
    pub at: u32,
    /// Higher is better.
    pub score: f64,
}

/// Why a trial ended before its last epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The search stopped it.
    Stopped,
    Failed,
}

/// The best weights of a search so far.
#[derive(Clone, Debug, PartialEq)]
pub struct Best {
    pub trial: TrialId,
    /// The hyper-parameters of the leg that ended at this checkpoint.
    pub point: Point,
    /// The epoch of the checkpoint.
    pub at: u32,
    pub score: f64,
}

/// Why an event is not valid at this point in the history.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum HistoryError {
    #[error("{0} was never started")]
    Unknown(TrialId),
    /// A new trial does not have the next number.
    #[error("{trial} cannot start: the next trial is {next}")]
    NotNext {
        /// The number in the event.
        trial: TrialId,
        /// The number expected.
        next: TrialId,
    },
    /// The trial has already been stopped or has failed. Late reports from such a trial can be ignored.
    #[error("{0} has ended")]
    Ended(TrialId),
    /// The trial has not reached its pause, or the epoch in the event cannot come next.
    #[error("{trial} is at epoch {reached} of {until}, which does not allow epoch {at}")]
    Epoch {
        trial: TrialId,
        /// The epoch of its latest report.
        reached: u32,
        /// The epoch of its next pause.
        until: u32,
        /// The epoch in the event.
        at: u32,
    },
    /// The score is infinite or not a number, so it cannot be compared.
    #[error("the score of {0} is not a finite number")]
    NotFinite(TrialId),
    /// The weights to copy do not exist.
    #[error("{from} has no checkpoint at epoch {at} to copy")]
    NoCheckpoint {
        /// The trial whose weights were requested.
        from: TrialId,
        /// The epoch that was requested.
        at: u32,
    },
}

impl History {
    pub fn replay<'a>(events: impl IntoIterator<Item = &'a Event>) -> Result<History, HistoryError> {
        let mut history = History::default();
        for event in events {
            history.push(event)?;
        }
        Ok(history)
    }

    /// Adds the next event.
    pub fn push(&mut self, event: &Event) -> Result<(), HistoryError> {
        let concerned = match event {
            Event::Decided(decision) => Some(decision.trial()),
            Event::Reported { trial, .. } | Event::Failed { trial } => Some(*trial),
            Event::Took(_) => None,
        };
        let state = |history: &History| concerned.and_then(|id| Some((id, history.trial(id)?.state())));
        let before = state(self);
        self.apply(event)?;
        self.moved(before, state(self));
        Ok(())
    }

    /// Updates `running` and `pauses`, given the state of a trial before and after an event.
    fn moved(&mut self, before: Option<(TrialId, State)>, after: Option<(TrialId, State)>) {
        match before {
            Some((_, State::Running { .. })) => self.running -= 1,
            Some((trial, State::Paused { at, score })) => {
                self.pauses.entry(at).or_default().leaves((trial, score));
            }
            Some((_, State::Ended)) | None => {}
        }
        match (before, after) {
            (_, Some((_, State::Running { .. }))) => self.running += 1,
            (_, Some((trial, State::Paused { at, score }))) => {
                self.pauses.entry(at).or_default().arrives((trial, score));
            }
            (Some((trial, State::Running { until })), Some((_, State::Ended))) => {
                self.pauses.entry(until).or_default().ends_before(trial);
            }
            _ => {}
        }
    }

    fn apply(&mut self, event: &Event) -> Result<(), HistoryError> {
        match event {
            Event::Decided(decision) => self.apply_decision(decision),
            Event::Reported { trial, at, score } => {
                let running = self.active(*trial)?;
                if *at <= running.reached() || *at > running.until() {
                    return Err(running.epoch(*trial, *at));
                }
                if !score.is_finite() {
                    return Err(HistoryError::NotFinite(*trial));
                }
                running.reports.push(Report {
                    at: *at,
                    score: *score,
                });
                Ok(())
            }
            Event::Failed { trial } => {
                self.active(*trial)?.end = Some(End::Failed);
                Ok(())
            }
            Event::Took(took) => {
                self.spent.add(took);
                Ok(())
            }
        }
    }

    /// All trials in the order in which they started.
    pub fn trials(&self) -> impl Iterator<Item = (TrialId, &Trial)> {
        self.trials
            .iter()
            .enumerate()
            .map(|(at, trial)| (TrialId(at as u32), trial))
    }

    pub fn trial(&self, id: TrialId) -> Option<&Trial> {
        self.trials.get(id.0 as usize)
    }

    /// Number of trials started.
    pub fn started(&self) -> u32 {
        self.trials.len() as u32
    }

    /// Number of trials that are running. Each occupies a slot.
    pub fn running(&self) -> usize {
        self.running
    }

    /// The trials that were due to pause at this epoch; `None` if no trial has reached it or ended on the way.
    pub fn pauses(&self, epoch: u32) -> Option<&Pauses> {
        self.pauses.get(&epoch)
    }

    /// Whether a trial has started with this point.
    pub(super) fn has_tried(&self, point: &Point) -> bool {
        self.tried.contains(&json(point))
    }

    /// Epochs decided on so far. A leg that is running or has failed counts in full, so failed trials use up
    /// the budget too. A stopped trial counts up to its last report.
    pub fn epochs(&self) -> u64 {
        let epochs = |trial: &Trial| match trial.end {
            Some(End::Stopped) => u64::from(trial.reached()),
            Some(End::Failed) | None => u64::from(trial.until()),
        };
        self.trials.iter().map(epochs).sum()
    }

    /// Machine time of all legs that have ended.
    pub fn spent(&self) -> &Spent {
        &self.spent
    }

    /// The best weights among those saved when trials paused; only pauses leave a checkpoint. Failed trials do not count:
    /// the problem may have begun before the pause. On a tie, the earlier trial wins, then the earlier epoch.
    pub fn best(&self) -> Option<Best> {
        let mut best: Option<Best> = None;
        let working = self.trials().filter(|(_, trial)| trial.end != Some(End::Failed));
        for (id, trial) in working {
            for leg in &trial.legs {
                let Some(score) = trial.score_at(leg.until) else {
                    continue;
                };
                if best.as_ref().is_none_or(|best| score > best.score) {
                    best = Some(Best {
                        trial: id,
                        point: Point::clone(&leg.point),
                        at: leg.until,
                        score,
                    });
                }
            }
        }
        best
    }

    fn apply_decision(&mut self, decision: &Decision) -> Result<(), HistoryError> {
        match decision {
            Decision::Start { trial, point, until } => {
                let next = TrialId(self.started());
                if *trial != next {
                    return Err(HistoryError::NotNext { trial: *trial, next });
                }
                let leg = Leg {
                    point: Arc::new(point.clone()),
                    copied: None,
                    after: 0,
                    until: *until,
                };
                let new = Trial {
                    legs: vec![leg],
                    reports: Vec::new(),
                    end: None,
                };
                if *until == 0 {
                    return Err(new.epoch(*trial, 0));
                }
                self.trials.push(new);
                self.tried.insert(json(point));
            }
            Decision::Promote { trial, until } => {
                let paused = self.paused(*trial, *until)?;
                let point = Arc::clone(&paused.legs[paused.legs.len() - 1].point);
                paused.legs.push(Leg {
                    point,
                    copied: None,
                    after: paused.until(),
                    until: *until,
                });
            }
            Decision::Stop { trial } => self.active(*trial)?.end = Some(End::Stopped),
            Decision::Copy {
                from,
                at,
                to,
                point,
                until,
            } => {
                let source = self.trial(*from).ok_or(HistoryError::Unknown(*from))?;
                let kept = source.legs.iter().any(|leg| leg.until == *at);
                if !kept || source.score_at(*at).is_none() {
                    return Err(HistoryError::NoCheckpoint { from: *from, at: *at });
                }
                let paused = self.paused(*to, *until)?;
                let (point, copied) = (Arc::new(point.clone()), Some((*from, *at)));
                paused.legs.push(Leg {
                    point,
                    copied,
                    after: paused.until(),
                    until: *until,
                });
            }
        }
        Ok(())
    }

    fn active(&mut self, id: TrialId) -> Result<&mut Trial, HistoryError> {
        let trial = self
            .trials
            .get_mut(id.0 as usize)
            .ok_or(HistoryError::Unknown(id))?;
        match trial.end {
            None => Ok(trial),
            Some(_) => Err(HistoryError::Ended(id)),
        }
    }

    fn paused(&mut self, id: TrialId, until: u32) -> Result<&mut Trial, HistoryError> {
        let trial = self.active(id)?;
        if trial.is_running() || until <= trial.until() {
            return Err(trial.epoch(id, until));
        }
        Ok(trial)
    }
}

fn json(point: &Point) -> String {
    serde_json::to_string(point).expect("a point is JSON")
}

impl Trial {
    /// Its legs, in order.
    pub fn legs(&self) -> &[Leg] {
        &self.legs
    }

    /// Its scores, by epoch.
    pub fn reports(&self) -> &[Report] {
        &self.reports
    }

    /// Why it ended early; `None` if it can continue or is complete.
    pub fn end(&self) -> Option<End> {
        self.end
    }

    /// Its current hyper-parameters.
    pub fn point(&self) -> &Point {
        // A trial is created with its first leg, and legs are never removed.
        &self.legs[self.legs.len() - 1].point
    }

    /// The epoch of its next pause.
    pub fn until(&self) -> u32 {
        self.legs.last().map_or(0, |leg| leg.until)
    }

    /// The epoch of its latest report; 0 before the first one.
    pub fn reached(&self) -> u32 {
        self.reports.last().map_or(0, |report| report.at)
    }

    /// Its score after exactly this epoch.
    pub fn score_at(&self, epoch: u32) -> Option<f64> {
        self.reports
            .iter()
            .find(|report| report.at == epoch)
            .map(|report| report.score)
    }

    /// Whether it has yet to reach its next pause.
    pub fn is_running(&self) -> bool {
        self.end.is_none() && self.reached() < self.until()
    }

    /// Whether it has reached its pause and can continue.
    pub fn is_paused(&self) -> bool {
        self.end.is_none() && self.reached() == self.until()
    }

    fn state(&self) -> State {
        match self.reports.last() {
            _ if self.end.is_some() => State::Ended,
            Some(last) if last.at == self.until() => State::Paused {
                at: last.at,
                score: last.score,
            },
            _ => State::Running { until: self.until() },
        }
    }

    fn epoch(&self, trial: TrialId, at: u32) -> HistoryError {
        HistoryError::Epoch {
            trial,
            reached: self.reached(),
            until: self.until(),
            at,
        }
    }
}

impl std::fmt::Display for TrialId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(&format!("trial {}", self.0))
    }
}
