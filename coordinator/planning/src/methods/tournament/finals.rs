//! The winner of the rungs: its checks, and the training that gets the rest of the budget.

use super::TournamentPlanner;
use super::entrant::Role;
use super::recipe::{Piece, STEPS_MIN};
use super::rounds::Halt;
use super::sizing::{Timing, median};
use crate::plan::confirm::finalists_timing;
use imgcalc_shared::task::{FinalistTimes, MirrorLoss, Outcome, Storage};
use imgcalc_shared::training::{Augment, Tuning};

/// A winner that takes more than this share of the limit gets smaller pictures, which aim at the second share.
const TIME_SHARES: [f64; 2] = [1.08, 0.97];
const TIMINGS_MAX: usize = 4;
/// The test of mirrored images has at most this many, and takes at most about this share of the budget.
const MIRRORED_IMAGES: [u32; 2] = [128, 512];
const MIRRORS_SHARE: f64 = 0.008;
/// Mirroring is harmful if it loses more than this many standard errors.
const ERRORS: f64 = 2.0;
/// The training is divided into pieces with these shares of its time. Each is sized when the one before it has ended, so the last
/// one ends with the budget. A training is divided only if it lasts this many times what a piece costs to start.
const PIECES: [f64; 3] = [0.5, 0.35, 0.15];
const DIVIDED_FROM: f64 = 15.0;
/// A short first piece shows what several GPUs gain, or how fast a winner trains that has never taken a step.
const PROBING_PIECES: [f64; 4] = [0.05, 0.5, 0.3, 0.15];
/// Such a winner may be twice as slow as guessed, and would lose an only piece to the cutoff. A short training of it has two pieces,
/// from this many times what one costs to start.
const GUESSED_PIECES: [f64; 2] = [0.25, 0.75];
const GUESSED_FROM: f64 = 3.0;
/// After a delay, a piece keeps this share of its planned time, at the cost of the chain. Without it, the rate would not reach zero.
const LEAST_SHARE: f64 = 0.6;
/// One that is not divided has no later piece to absorb a delay, so it plans only this share of its time.
const UNDIVIDED_SHARE: f64 = 0.93;
/// A further training has this share of the first one's learning rate, so that a short one does not undo it.
const FURTHER_RATE_SHARE: f64 = 0.4;

impl TournamentPlanner<'_, '_> {
    /// Returns the best entrant that keeps the limit when it is timed beside the reference. It is then tested on mirrored images, and
    /// the reference is trained and tested, so that little remains to be paid for after the winner's training.
    pub(super) fn check_winner(&mut self, ranked: Vec<usize>) -> Result<usize, Halt> {
        let mut candidates = ranked.iter().copied();
        let first = candidates.next().ok_or(Halt::Refused)?;
        let mut winner = first;
        for _ in 0..TIMINGS_MAX {
            let before = self.entrants[winner].format;
            if self.keeps_limit(winner)? {
                break;
            }
            if self.entrants[winner].format == before {
                let Some(next) = candidates.next() else {
                    winner = first;
                    break;
                };
                winner = next;
            }
        }
        self.want_reference();
        self.test_mirrors(winner);
        self.end_round().map(|()| winner)
    }

    /// What the limit is multiplied by in this timing, if it refers to the reference.
    pub(super) fn drift(&self, times: &FinalistTimes) -> f64 {
        if self.joint.time.is_some_and(|time| time.is_relative()) {
            median(&times.rows[0]).total_us() / self.timings.reference_us
        } else {
            1.0
        }
    }

    /// If it does not, it gets smaller pictures where that would help.
    pub(super) fn keeps_limit(&mut self, at: usize) -> Result<bool, Halt> {
        let build = self.draft.build;
        let format = self.entrants[at].format;
        let net = self.entrants[at].variant.net.clone();
        let task = |class: &str| {
            vec![finalists_timing(
                build,
                vec![Storage::Files(build.reference()), Storage::Format(format)],
                net.clone(),
                class,
            )]
        };
        let before = self.purse.left();
        let times = self.time(build.confirming_class(), task)?[0];
        self.check_seconds = before - self.purse.left();
        let Some(times) = times else { return Ok(true) };
        let drift = self.drift(times);
        let [most_us, aimed_us] = TIME_SHARES.map(|share| share * drift * self.timings.limit_us);
        let timing = Timing::of(build, &net, format, &times.rows[1]);
        let entrant = &mut self.entrants[at];
        entrant.time_us = timing.total_us() / drift;
        if timing.total_us() <= most_us {
            return Ok(true);
        }
        entrant.too_slow_on.push(format);
        if let Some((smaller, timing)) =
            self.timings
                .largest_within(build, &entrant.variant, timing, aimed_us)
        {
            entrant.format = smaller;
            entrant.time_us = timing.total_us() / drift;
        }
        Ok(false)
    }

    /// Finds the flips and turns that keep the labels. A spec without a horizontal flip gets none, and one with others gets its own.
    fn test_mirrors(&mut self, at: usize) {
        let spec = self.draft.build.scratch.augment;
        if spec.horizontal_flip == 0.0 || spec.vertical_flip > 0.0 || spec.rotation > 0.0 {
            self.mirroring = Some(spec);
        }
        let entrant = &self.entrants[at];
        if self.mirroring.is_some() || entrant.clean.accuracy.is_none() {
            return;
        }
        let [least, most] = MIRRORED_IMAGES;
        let affordable = MIRRORS_SHARE * self.purse.granted() / 4.0 / entrant.pace.forward;
        let mut task = self.tuning(entrant, entrant.clean, Tuning::Mirrors, 0);
        task.images.validation = task.images.validation.min((affordable as u32).clamp(least, most));
        let Some(Outcome::Train(trained)) = self.train(vec![(at, task)])[0] else {
            return;
        };
        let mirrors = trained.mirrors.as_deref().copied().unwrap_or_default();
        // A net that only guesses loses nothing on any image.
        let has_learned = trained.accuracy > trained.guessing + ERRORS * mirrors.horizontal.error;
        let is_harmless = |found: MirrorLoss| has_learned && found.loss <= ERRORS * found.error;
        let horizontal = is_harmless(mirrors.horizontal);
        let vertical = is_harmless(mirrors.vertical);
        let turns = mirrors
            .diagonal
            .map(|found| horizontal && vertical && is_harmless(found));
        let tested = [
            ("horizontal_flip", Some(horizontal)),
            ("vertical_flip", Some(vertical)),
            ("rotation", turns),
        ];
        let harmful = tested
            .into_iter()
            .filter(|(_, is_harmless)| has_learned && *is_harmless == Some(false));
        self.harmful = harmful.map(|(name, _)| name.into()).collect();
        self.mirroring = Some(Augment {
            horizontal_flip: spec.horizontal_flip * f64::from(horizontal),
            vertical_flip: 0.5 * f64::from(vertical),
            rotation: 0.75 * f64::from(turns == Some(true)),
            ..Augment::default()
        });
    }

    /// Trains it on the training and the validation images that the chain does not need, for all that the chain and the tests leave.
    pub(super) fn train_winner(&mut self, at: usize) -> Result<(), Halt> {
        let joined = self.tournament.validation_images - self.keep_choosing_images(at);
        let entrant = &self.entrants[at];
        let images = self.final_images_max(at);
        let available = self.training_images() + joined;
        let seconds = self.seconds_for_winner(at);
        let gpus = self.team_for(entrant, seconds.min(images * entrant.pace.step));
        let idle_factor = self.purse.idle_factor(gpus.into());
        let paid_workers = idle_factor * f64::from(gpus);
        let pace = entrant.pace.on(gpus);
        let start_seconds =
            paid_workers * (pace.running(self.validation_images) + f64::from(available) * pace.read);
        let whole_seconds = start_seconds + paid_workers * images * pace.step;
        let is_divided = whole_seconds > seconds / 2.0 && seconds > DIVIDED_FROM * start_seconds;
        let is_guessed =
            !entrant.has_steps && whole_seconds > seconds / 2.0 && seconds > GUESSED_FROM * start_seconds;
        let pieces = match gpus {
            _ if !is_divided && is_guessed => &GUESSED_PIECES[..],
            _ if !is_divided => &[1.0],
            1 if entrant.has_steps => &PIECES,
            _ => &PROBING_PIECES,
        };
        let peak = if entrant.last.is_some() {
            FURTHER_RATE_SHARE
        } else {
            1.0
        };
        self.seconds_ahead =
            seconds.min(whole_seconds.max(0.0)) + self.seconds_for_chain(at) + self.seconds_for_tests();
        for (nth, share) in pieces.iter().enumerate() {
            let [ahead, after] = [nth, nth + 1].map(|from| pieces[from..].iter().sum::<f64>().abs());
            let entrant = &self.entrants[at];
            let before_tests = self.purse.left() - self.seconds_for_tests();
            let least = (LEAST_SHARE * share * seconds).min(before_tests / 2.0);
            let piece = Piece {
                from: entrant.furthest(),
                seconds: (self.seconds_for_winner(at) * share / ahead).max(least) / idle_factor
                    * if is_divided { 1.0 } else { UNDIVIDED_SHARE },
                images_max: images * share,
                rate_shares: [peak * ahead, peak * after],
                validation_images: joined,
                gpus,
            };
            let task = self.taught_piece(entrant, piece);
            if task
                .hyper
                .tuning_steps()
                .is_some_and(|piece| piece.steps > STEPS_MIN)
            {
                self.train_as(Role::Final, vec![(at, task)]);
                self.end_round()?;
            }
        }
        Ok(())
    }

    pub(super) fn seconds_for_winner(&self, at: usize) -> f64 {
        (self.purse.left() - self.seconds_for_chain(at) - self.seconds_for_tests()).max(0.0)
    }
}
