//! Choosing the winner with a handful of validation images, which cannot rank the shelf.

use super::TournamentPlanner;
use super::noise::standard_error;
use super::rounds::Halt;
use super::rungs::merit;
use super::variant::{Origin, Variant};
use imgcalc_shared::training::WholeNet;

/// With fewer validation images, the differences between good nets are mostly luck. Only the styles then compete, for this share of the epochs.
const RANKING_IMAGES_MIN: u32 = 100;
const STYLES_EPOCHS_SHARE: f64 = 0.2;
/// MobileNetV3-Large is then preferred down to this share of the side of the first answer's pictures.
const GUESS_SIDE_SHARE: f64 = 0.7;
/// The thorough style wins from a lead of this many standard errors. With few labels, it forgets much of what the net knew.
const THOROUGH_LEAD_ERRORS: f64 = 1.5;

impl TournamentPlanner<'_, '_> {
    /// The net to train if the validation images are too few to find a better one of the shelf: MobileNetV3-Large if it keeps the limit
    /// on large enough pictures, and otherwise the first answer.
    pub(super) fn best_guess(&mut self) -> Result<Option<usize>, Halt> {
        let hopeful = self.hopeful();
        let has_own_net = hopeful.iter().any(|(variant, _)| variant.origin != Origin::Shelf);
        let is_of_shelf = |&at: &usize| {
            let variant = &self.entrants[at].variant;
            variant.origin == Origin::Shelf && variant.has_head()
        };
        let first = self.trainings.first().map(|training| training.entrant);
        let is_guessed = self.validation_images < RANKING_IMAGES_MIN && !has_own_net;
        let Some(first) = first.filter(is_of_shelf).filter(|_| is_guessed) else {
            return Ok(None);
        };
        let least_side = GUESS_SIDE_SHARE * f64::from(self.side_of(self.entrants[first].format));
        let is_large = |(variant, side): &(Variant, u16)| {
            variant.net == WholeNet::Mobilenetv3Large100.net() && f64::from(*side) >= least_side
        };
        let large = Vec::from_iter(hopeful.into_iter().find(is_large).map(|(variant, _)| variant));
        // Its timing may give it smaller pictures than were guessed.
        let entered = self.enter(&large)?.pop();
        let Some(large) =
            entered.filter(|&at| f64::from(self.side_of(self.entrants[at].format)) >= least_side)
        else {
            return Ok(Some(first));
        };
        if self.entrants[large].clean.accuracy.is_none() {
            let head = self.head(&self.entrants[large], self.head_images()[0]);
            self.train(vec![(large, head)]);
            self.end_round()?;
        }
        Ok(Some(self.entrants[large].clean.accuracy.map_or(first, |_| large)))
    }

    /// A single rung between the two styles of a net. Where the thorough one is better, a few images can tell. Returns the winner first.
    pub(super) fn run_styles(&mut self, at: usize) -> Result<Vec<usize>, Halt> {
        let mut ranked = vec![at, self.thorough_twin(at)];
        self.measure_paces(&ranked)?;
        let seconds = self.seconds_for_losers() / 2.0;
        if seconds > 0.0 {
            self.want_rung(
                &ranked,
                self.workers(),
                seconds,
                STYLES_EPOCHS_SHARE * self.images_max(),
            );
            self.end_round()?;
            let [gentle, thorough] = [0, 1].map(|place| merit(&self.entrants[ranked[place]]));
            let error = standard_error(gentle.midpoint(thorough), self.validation_images);
            if thorough - gentle > THOROUGH_LEAD_ERRORS * error {
                ranked.reverse();
            }
        }
        Ok(ranked)
    }
}
