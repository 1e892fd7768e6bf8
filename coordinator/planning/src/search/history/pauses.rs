//! Ranks the trials that paused at the same epoch. The ranking is updated incrementally, because a search can have
//! many trials and needs it for every decision.

use super::TrialId;

/// All trials that were due to pause at one epoch.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Pauses {
    /// Trials that reached the pause, best first. Those with equal scores are in the order in which they started.
    reached: Vec<Scored>,
    /// The subset that is still paused, in the same order.
    waiting: Vec<Scored>,
    /// Trials that ended on the way, in the order in which they started.
    ended: Vec<TrialId>,
}

/// A trial and its score at the pause.
type Scored = (TrialId, f64);

impl Pauses {
    /// Number of trials that reached the pause or ended on the way.
    pub fn count(&self) -> u32 {
        (self.reached.len() + self.ended.len()) as u32
    }

    /// The best trial that is still paused.
    pub fn best_waiting(&self) -> Option<TrialId> {
        self.waiting.first().map(|(trial, _)| *trial)
    }

    /// The rank of a trial; 1 is the best. Trials that ended on the way have no `score` and come last.
    pub fn rank(&self, trial: TrialId, score: Option<f64>) -> Option<u32> {
        let before = match score {
            Some(score) => place(&self.reached, (trial, score)).ok()?,
            None => self.reached.len() + self.ended.binary_search(&trial).ok()?,
        };
        Some(before as u32 + 1)
    }

    pub(super) fn arrives(&mut self, trial: Scored) {
        for trials in [&mut self.reached, &mut self.waiting] {
            if let Err(at) = place(trials, trial) {
                trials.insert(at, trial);
            }
        }
    }

    /// The trial continues or is stopped.
    pub(super) fn leaves(&mut self, trial: Scored) {
        if let Ok(at) = place(&self.waiting, trial) {
            self.waiting.remove(at);
        }
    }

    pub(super) fn ends_before(&mut self, trial: TrialId) {
        if let Err(at) = self.ended.binary_search(&trial) {
            self.ended.insert(at, trial);
        }
    }
}

/// The position of a trial in a ranking, or the position at which to insert it.
fn place(trials: &[Scored], (trial, score): Scored) -> Result<usize, usize> {
    trials.binary_search_by(|(other, others)| score.total_cmp(others).then(other.cmp(&trial)))
}
