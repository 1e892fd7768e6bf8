//! Replays a search: derives all its decisions from the results alone.
//!
//! The outcome depends only on the results and on the number of slots at the time of each result. Of the
//! running legs, the one whose result came first is processed first, and all decisions that follow from
//! it are made before the next result is processed. A result can exist before the search asks for it, because
//! another build may have needed the same training. More results only make the story longer and never change
//! its beginning, because later results have higher sequence numbers.

use super::{Decided, Decision, Event, History, MachineTime, Report, Search, Slots, TrialId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// How a leg of a trial ended.
#[derive(Clone, Debug, PartialEq)]
pub struct Ended {
    /// Sequence number of the result. It increases with every result.
    pub order: u64,
    /// Machine time of the leg; `None` if the result already existed.
    pub took: Option<MachineTime>,
    /// Scores by epoch, the last one at the pause; `None` if the leg failed permanently.
    pub reports: Option<Vec<Report>>,
}

/// A search up to the latest known result.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(into = "(Vec<Chapter>, bool)", try_from = "(Vec<Chapter>, bool)")]
pub struct Unfolded {
    /// What is known about its trials.
    pub history: History,
    /// All events, in order.
    pub story: Vec<Chapter>,
    pub is_over: bool,
}

/// One event of a search.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Chapter {
    /// The search made a decision.
    Decided(Decided),
    /// A trial reached its pause.
    Paused {
        trial: TrialId,
        /// The score at the pause.
        last: Report,
    },
    /// A trial failed permanently.
    Failed { trial: TrialId },
}

impl From<Unfolded> for (Vec<Chapter>, bool) {
    fn from(unfolded: Unfolded) -> Self {
        (unfolded.story, unfolded.is_over)
    }
}

/// The history then has the scores at the pauses, which explain the decisions. It lacks the other epochs and the times.
impl TryFrom<(Vec<Chapter>, bool)> for Unfolded {
    type Error = super::HistoryError;

    fn try_from((story, is_over): (Vec<Chapter>, bool)) -> Result<Unfolded, Self::Error> {
        let mut history = History::default();
        for chapter in &story {
            history.push(&match *chapter {
                Chapter::Decided(ref decided) => Event::Decided(decided.decision.clone()),
                Chapter::Paused {
                    trial,
                    last: Report { at, score },
                } => Event::Reported { trial, at, score },
                Chapter::Failed { trial } => Event::Failed { trial },
            })?;
        }
        Ok(Unfolded {
            history,
            story,
            is_over,
        })
    }
}

impl Chapter {
    /// The trial that the event is about.
    pub fn trial(&self) -> TrialId {
        match self {
            Chapter::Decided(decided) => decided.decision.trial(),
            Chapter::Paused { trial, .. } | Chapter::Failed { trial } => *trial,
        }
    }

    /// Whether the event concerns a trial: it is about that trial, or copies its weights.
    pub fn is_about(&self, trial: TrialId) -> bool {
        let gives = match self {
            Chapter::Decided(Decided {
                decision: Decision::Copy { from, .. },
                ..
            }) => *from == trial,
            _ => false,
        };
        gives || self.trial() == trial
    }
}

impl Search {
    /// Replays the search as far as its results allow. Calls `ended` once for every decision, in order; `ended`
    /// returns how the resulting leg ended, or `None` if it has not ended yet.
    pub fn unfold(&self, slots: &Slots, ended: impl FnMut(&Decision) -> Option<Ended>) -> Unfolded {
        let mut unfolded = Unfolded::default();
        self.resume(&mut unfolded, Vec::new(), slots, ended);
        unfolded
    }

    /// Continues a replay with `entries`, the results of legs that were running when it stopped. This is equivalent
    /// to replaying all results from the beginning. `ended` is called for new decisions only.
    ///
    /// # Panics
    /// Never: every decision is valid in the history it is based on.
    pub fn resume(
        &self,
        unfolded: &mut Unfolded,
        entries: Vec<(TrialId, Ended)>,
        slots: &Slots,
        mut ended: impl FnMut(&Decision) -> Option<Ended>,
    ) {
        if self.check().is_err() {
            unfolded.is_over = true;
            return;
        }
        // Unprocessed results of the running legs, in the order in which they arrived.
        let entries = entries
            .into_iter()
            .map(|(trial, ended)| ((ended.order, trial), ended));
        let mut entries: BTreeMap<(u64, TrialId), Ended> = entries.collect();
        loop {
            // Decide one at a time: if the new leg's result already exists, it may be the next to be processed, and
            // the number of slots depends on the next result.
            loop {
                let next = entries
                    .first_key_value()
                    .map_or(u64::MAX, |((order, _), _)| *order);
                let free = slots.before(next).saturating_sub(unfolded.history.running());
                let Some(decided) = self.next_allowed(&unfolded.history, free) else {
                    break;
                };
                unfolded
                    .history
                    .push(&Event::Decided(decided.decision.clone()))
                    .expect("a decision is valid in the history it is based on");
                if let Some(ended) = ended(&decided.decision) {
                    entries.insert((ended.order, decided.decision.trial()), ended);
                }
                unfolded.story.push(Chapter::Decided(decided));
            }
            let Some(((_, trial), ended)) = entries.pop_first() else {
                unfolded.is_over = unfolded.history.running() == 0;
                return;
            };
            if let Some(took) = ended.took {
                add(&mut unfolded.history, Event::Took(took));
            }
            unfolded.finish_leg(trial, ended.reports);
        }
    }
}

impl Unfolded {
    fn finish_leg(&mut self, trial: TrialId, reports: Option<Vec<Report>>) {
        for report in reports.iter().flatten() {
            let (at, score) = (report.at, report.score);
            add(&mut self.history, Event::Reported { trial, at, score });
        }
        let arrived = self.history.trial(trial).is_some_and(|trial| trial.is_paused());
        match reports
            .and_then(|reports| reports.last().copied())
            .filter(|_| arrived)
        {
            Some(last) => self.story.push(Chapter::Paused { trial, last }),
            None => {
                add(&mut self.history, Event::Failed { trial });
                self.story.push(Chapter::Failed { trial });
            }
        }
    }
}

/// Adds a result to the history. An invalid result, such as one whose epochs are out of order, is ignored, and a
/// trial that does not reach its pause counts as failed.
fn add(history: &mut History, event: Event) {
    let _ = history.push(&event);
}

impl std::fmt::Display for Chapter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Chapter::Decided(Decided { decision, why }) => write!(f, "{decision}: {why}"),
            Chapter::Paused { trial, last } => {
                write!(
                    f,
                    "{trial} reached epoch {} with a score of {:.4}",
                    last.at, last.score
                )
            }
            Chapter::Failed { trial } => write!(f, "{trial} failed permanently"),
        }
    }
}
