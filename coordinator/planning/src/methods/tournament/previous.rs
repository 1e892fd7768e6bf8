//! The winner of an earlier search, which gets a new head and goes on from its weights.

use super::TournamentPlanner;
use super::recipe::Style;
use super::rounds::Halt;
use super::variant::{Origin, Variant};
use crate::budget::NEW_DIVISION_FACTOR;
use imgcalc_shared::task::Start;

/// The share of the budget for its head, which all further training builds on.
const HEAD_SHARE: f64 = 0.04;
/// A thorough training would undo much of the earlier one at its full rate.
const THOROUGH_RATE_SHARE: f64 = 0.5;
/// With more than this many times its earlier errors, and so many more, it does not suit the new images.
const ERRORS_FACTOR: f64 = 2.0;
const ERRORS_ADDED: f64 = 0.1;

impl TournamentPlanner<'_, '_> {
    /// Makes it the first answer, unless it misses the time limit.
    pub(super) fn enter_previous(&mut self) -> Result<(), Halt> {
        let Some(previous) = &self.tournament.previous else {
            return Ok(());
        };
        let variant = Variant {
            net: previous.weights.net.clone(),
            start: Start::File(previous.weights.digest),
            representation: previous.weights.representation,
            sides: 1..=previous.side,
            origin: Origin::Previous,
        };
        let Some(&at) = self.enter(&[variant])?.first() else {
            return Ok(());
        };
        let entrant = &mut self.entrants[at];
        if !entrant.variant.has_head() {
            return self.train_first(at);
        }
        if !previous.keeps_statistics {
            entrant.style = Style::Thorough;
            entrant.rate_share = THOROUGH_RATE_SHARE;
        }
        let seconds = HEAD_SHARE * self.purse.granted() / self.purse.idle_factor(1);
        let affordable = seconds / (entrant.pace.read + entrant.pace.forward);
        let [least, most] = self.head_images();
        let task = self.head(&self.entrants[at], (affordable as u32).clamp(least, most));
        self.train(vec![(at, task)]);
        self.end_round()
    }

    /// Its place, once it has been trained.
    pub(super) fn previous(&self) -> Option<usize> {
        let is_previous = |&at: &usize| {
            self.entrants[at].variant.origin == Origin::Previous && self.entrants[at].clean.accuracy.is_some()
        };
        (0..self.entrants.len()).find(is_previous)
    }

    /// The same if no other net needs to compete. As with a raise, that takes twice the earlier budget, or images that it does not suit.
    /// They also compete if the time limit has shrunk its pictures, because it has won on larger ones.
    pub(super) fn unrivalled_previous(&self) -> Option<usize> {
        let previous = self.tournament.previous.as_ref()?;
        let at = self.previous()?;
        let errors = 1.0 - self.entrants[at].clean.accuracy?;
        let suits = errors <= ERRORS_FACTOR * (1.0 - previous.accuracy) + ERRORS_ADDED;
        let build = self.draft.build;
        let largest = self.timings.formats_for(build, &self.entrants[at].variant);
        let keeps_pictures = largest.first() == Some(&self.entrants[at].format);
        (suits && keeps_pictures && self.purse.granted() < NEW_DIVISION_FACTOR * previous.seconds)
            .then_some(at)
    }
}
