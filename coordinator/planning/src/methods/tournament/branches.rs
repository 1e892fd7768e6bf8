//! Generations: while the budget leaves more than the winner's last training needs, the winner trains on beside its branches.
//!
//! A branch is the winner with another rate and augmentation, in the other style or on larger pictures; or the same pretrained net
//! with another depth or zoom. Each generation triples what the winner has seen, so the last one shows whether more training still helps.

use super::TournamentPlanner;
use super::entrant::Entrant;
use super::noise::{margin, standard_error};
use super::pool::{Slot, filling};
use super::recipe::{Piece, Style};
use super::rounds::Halt;
use super::rungs::THOROUGH_STEP_FACTOR;
use crate::confirm::standings::EarlyEnd;
use crate::search::{
    Algorithm, Budget, Decision, Domain, Epochs, Event, Parameters, Point, Search, TrialId, Value,
};

/// A generation sees this many times the images that the winner has seen, and so does the last training at least.
const GROWTH: f64 = 2.0;
/// The shares of `search.joint.epochs` that a generation has at least, and that the last training keeps.
const EPOCHS_SHARES: [f64; 2] = [0.1, 0.5];
/// With fewer errors on the validation images, no branch and no further training could be told from luck.
const ERRORS_MIN: f64 = 10.0;
/// From so many validation images on, a winner without an error there has nothing left to gain.
const CONCLUSIVE_IMAGES: u32 = 200;
/// The most trainings in a generation, unless there are more workers; and the most with any number of them.
const WIDTHS: [usize; 2] = [4, 16];
/// A generation that gains less than this many standard errors has not improved.
const GAIN_ERRORS: f64 = 0.5;
/// The searched factors of the recipe's learning rate, and strengths of the further augmentation.
const RATE: &str = "rate_share";
const RATE_SHARES: [f64; 2] = [0.3, 3.0];
const AUGMENTATION: &str = "augmentation";

/// An entrant in a generation.
struct Branch {
    entrant: usize,
    /// Its place in the search over hyper-parameters, if that has proposed it.
    trial: Option<TrialId>,
}

impl TournamentPlanner<'_, '_> {
    /// Returns the place of the winner after all generations.
    pub(super) fn run_generations(&mut self, mut winner: usize) -> Result<usize, Halt> {
        self.early_end = None;
        loop {
            let entrant = &self.entrants[winner];
            let Some(accuracy) = entrant.clean.accuracy else {
                return Ok(winner);
            };
            if !self.has_enough_errors(accuracy) {
                let is_perfect = accuracy >= 1.0 && self.validation_images >= CONCLUSIVE_IMAGES;
                self.early_end = Some(if is_perfect {
                    EarlyEnd::NoErrors
                } else {
                    EarlyEnd::TooFewErrors
                });
                return Ok(winner);
            }
            let Some((images, width)) = self.next_generation(winner) else {
                return Ok(winner);
            };
            winner = self.run_generation(winner, images, width)?;
            let clean = self.entrants[winner].clean;
            let gain = clean.accuracy.unwrap_or(0.0) - accuracy;
            let is_flat = gain < GAIN_ERRORS * standard_error(accuracy, self.validation_images);
            self.generation_images += images;
            let is_long =
                self.generation_images.max(clean.images_seen as f64) >= EPOCHS_SHARES[1] * self.images_max();
            if is_flat && is_long {
                self.early_end = Some(EarlyEnd::NoGain);
                return Ok(winner);
            }
        }
    }

    pub(super) fn has_enough_errors(&self, accuracy: f64) -> bool {
        (1.0 - accuracy) * f64::from(self.validation_images) >= ERRORS_MIN
    }

    /// The most images that the winner's last training may see.
    pub(super) fn final_images_max(&self, winner: usize) -> f64 {
        let seen = self.entrants[winner].furthest().images_seen as f64;
        let of_epochs = self.images_max() - seen;
        let is_first = self.entrants[winner].last.is_none();
        match self.early_end {
            // The validation images that join it are worth one more training.
            Some(EarlyEnd::NoErrors) => {
                of_epochs.min(GROWTH * seen.max(self.draft.build.images.train.into()))
            }
            Some(EarlyEnd::NoGain) if self.joint.beyond_epochs => seen * f64::from(is_first),
            None if self.joint.beyond_epochs => f64::INFINITY,
            Some(EarlyEnd::NoGain | EarlyEnd::TooFewErrors | EarlyEnd::Epochs) | None => of_epochs,
        }
    }

    /// The images that each training of the next generation sees, and the number of trainings like the winner's that it pays for. `None` if the budget has no room for one.
    fn next_generation(&self, winner: usize) -> Option<(f64, usize)> {
        let entrant = &self.entrants[winner];
        // A training that has done harm adds nothing to the weights, but has taken its time.
        let seen = self.generation_images.max(entrant.clean.images_seen as f64);
        let [least, kept] = EPOCHS_SHARES.map(|share| share * self.images_max());
        let images = (GROWTH * seen).max(least);
        if !self.joint.beyond_epochs && seen + images > self.images_max() - kept {
            return None;
        }
        let seconds = |images: f64| entrant.pace.running(self.validation_images) + images * entrant.pace.step;
        let last = seconds((GROWTH * images).max(kept));
        let idle_factor = self.purse.idle_factor(self.team_for(entrant, last).into());
        let paid = (self.seconds_for_winner(winner) - idle_factor * last) / seconds(images);
        let most = self.workers().clamp(WIDTHS[0], WIDTHS[1]);
        let width = filling((paid as usize).min(most), most, self.workers(), false);
        let is_paid = paid >= self.purse.idle_factor(width) * width as f64;
        (is_paid && width > 1).then_some((images, width))
    }

    /// Trains the winner and its branches until all have seen equally many images. Returns the new winner.
    fn run_generation(&mut self, winner: usize, images: f64, width: usize) -> Result<usize, Halt> {
        let total = self.entrants[winner].clean.images_seen as f64 + images;
        let mut room = width - 1;
        let mut branches = self.net_branches(winner, total, width / 2, &mut room)?;
        branches.extend(std::iter::from_fn(|| self.hyper_branch(winner)).take(room));
        let places = Vec::from_iter(
            [winner]
                .into_iter()
                .chain(branches.iter().map(|branch| branch.entrant)),
        );
        let images_of = |entrant: &Entrant| total - entrant.clean.images_seen as f64;
        let slot = |&at: &usize| Slot {
            entrant: at,
            gpus: 1,
            seconds: images_of(&self.entrants[at]) * self.entrants[at].pace.step,
        };
        let task = |slot: Slot| {
            let entrant = &self.entrants[slot.entrant];
            let piece = Piece {
                from: entrant.clean,
                seconds: f64::INFINITY,
                images_max: images_of(entrant),
                rate_shares: [1.0, 0.0],
                validation_images: 0,
                gpus: slot.gpus,
            };
            (slot.entrant, self.taught_piece(entrant, piece))
        };
        let slots = self.side_by_side(places.iter().map(slot).collect(), self.workers());
        let tasks = Vec::from_iter(slots.into_iter().map(task));
        let outcomes = self.train(tasks);
        self.end_round()?;

        let accuracies = Vec::from_iter(
            outcomes
                .into_iter()
                .map(|outcome| Some(outcome?.trained()?.accuracy)),
        );
        // A branch must also beat the weights that the winner keeps if this training has done it harm.
        let to_beat = self.entrants[winner].clean.accuracy.unwrap_or(0.0);
        let bar = to_beat + margin(to_beat, self.validation_images, branches.len());
        let mut best = (winner, bar);
        for (branch, accuracy) in branches.iter().zip(&accuracies[1..]) {
            if let Some(trial) = branch.trial {
                let event = accuracy.map_or(Event::Failed { trial }, |accuracy| Event::Reported {
                    trial,
                    at: 1,
                    score: accuracy - to_beat,
                });
                for event in [event, Event::Decided(Decision::Stop { trial })] {
                    // A trial that has failed has ended already.
                    let _ = self.trials.push(&event);
                }
            }
            if let Some(accuracy) = accuracy.filter(|&accuracy| accuracy > best.1) {
                best = (branch.entrant, accuracy);
            }
        }
        let winner = self.confirmed_branch(winner, best.0)?;
        for &at in places.iter().filter(|&&at| at != winner) {
            self.entrants[at].has_lost = true;
        }
        Ok(winner)
    }

    /// A branch with another net or size wins only if it keeps the limit beside the reference.
    fn confirmed_branch(&mut self, winner: usize, branch: usize) -> Result<usize, Halt> {
        let timed = |at: usize| (&self.entrants[at].variant.net, self.entrants[at].format);
        let is_confirmed = timed(winner) == timed(branch) || self.keeps_limit(branch)?;
        Ok(if is_confirmed { branch } else { winner })
    }

    /// At most so many branches with another style, size, depth or zoom, which will have seen `total` images. Each is tried only once.
    /// They take their cost from `room`, which counts trainings like the winner's.
    fn net_branches(
        &mut self,
        winner: usize,
        total: f64,
        most: usize,
        room: &mut usize,
    ) -> Result<Vec<Branch>, Halt> {
        let leader = self.entrants[winner].clone();
        let seconds = |entrant: &Entrant| (total - entrant.clean.images_seen as f64) * entrant.pace.step;
        let mut pay = |entrant: &Entrant| {
            // A slow one gets two, four or eight GPUs.
            let cost = 1
                << (seconds(entrant) / seconds(&leader))
                    .log2()
                    .round()
                    .clamp(0.0, 8.0) as u32;
            room.checked_sub(cost).map(|left| *room = left).is_some()
        };
        let mut places = Vec::new();
        for twin in self.twins(winner) {
            let is_tried = |other: &Entrant| {
                other.is_branch
                    && (&other.variant, other.style, other.format) == (&twin.variant, twin.style, twin.format)
            };
            if places.len() < most && !self.entrants.iter().any(is_tried) && pay(&twin) {
                places.push(self.entrants.len());
                self.entrants.push(twin);
            }
        }
        let relatives = self.relatives(winner, most - places.len())?;
        for &at in &relatives {
            let relative = &mut self.entrants[at];
            relative.rate_share = leader.rate_share;
            relative.augmentation = leader.augmentation;
            if relative.variant.has_head()
                && leader.style == Style::Thorough
                && relative.style != Style::Thorough
            {
                relative.style = Style::Thorough;
                relative.pace.step *= THOROUGH_STEP_FACTOR;
            }
        }
        self.measure_paces(&relatives)?;
        for at in relatives {
            let relative = &mut self.entrants[at];
            relative.is_branch = seconds(relative) > 0.0 && pay(relative);
            relative.has_lost = !relative.is_branch;
            places.extend(relative.is_branch.then_some(at));
        }
        Ok(Vec::from_iter(
            places.into_iter().map(|entrant| Branch { entrant, trial: None }),
        ))
    }

    /// The winner's own weights on the largest pictures that the limit allows, if it has smaller ones; and in the thorough style.
    fn twins(&self, winner: usize) -> Vec<Entrant> {
        let build = self.draft.build;
        let entrant = &self.entrants[winner];
        let mut twins = Vec::new();
        let is_allowed =
            |other: &&Entrant| other.variant == entrant.variant && !other.too_slow_on.contains(&other.format);
        let largest = self
            .entrants
            .iter()
            .filter(is_allowed)
            .max_by_key(|other| other.format.keep());
        if let Some(largest) = largest.filter(|largest| largest.format.keep() > entrant.format.keep()) {
            let mut twin = entrant.branch();
            let area =
                build.shape(largest.format).values() as f64 / build.shape(entrant.format).values() as f64;
            twin.resize(largest.format, area);
            twins.push(twin);
        }
        if entrant.style == Style::Gentle {
            let mut twin = entrant.branch();
            twin.style = Style::Thorough;
            twin.rate_share = 1.0;
            twin.pace.step *= THOROUGH_STEP_FACTOR;
            twins.push(twin);
        }
        twins
    }

    /// The winner with the next hyper-parameters of a Bayesian search, whose scores are the leads over the winner of each generation.
    fn hyper_branch(&mut self, winner: usize) -> Option<Branch> {
        let domains = [
            (RATE, Domain::Log(RATE_SHARES)),
            (AUGMENTATION, Domain::Linear([0.0, 1.0])),
        ];
        let search = Search {
            parameters: Parameters(domains.map(|(name, domain)| (name.to_string(), domain)).into()),
            algorithm: Algorithm::Bayes { eta: 3 },
            epochs: Epochs { min: 1, max: 3 },
            budget: Budget::default(),
            seed: self.draft.build.scratch.seed,
        };
        let decision = search.decide(&self.trials, 1).pop()?.decision;
        self.trials.push(&Event::Decided(decision.clone())).ok()?;
        let Decision::Start { trial, point, .. } = decision else {
            return None;
        };
        let mut branch = self.entrants[winner].branch();
        branch.rate_share = real(&point, RATE)?;
        branch.augmentation = real(&point, AUGMENTATION)?;
        self.entrants.push(branch);
        Some(Branch {
            entrant: self.entrants.len() - 1,
            trial: Some(trial),
        })
    }
}

fn real(point: &Point, name: &str) -> Option<f64> {
    match point.0.get(name)? {
        Value::Real(value) => Some(*value),
        Value::Switch(_) | Value::Integer(_) | Value::Text(_) => None,
    }
}
