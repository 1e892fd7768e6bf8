//! The rungs: the entrants train side by side, the best third goes on from its own weights, and the others stop.

use super::TournamentPlanner;
use super::entrant::Entrant;
use super::gpu::has_gpu;
use super::noise::standard_error;
use super::pool::{Slot, filling};
use super::recipe::Style;
use super::rounds::Halt;
use super::variant::Origin;

/// The share of the budget that is kept for the winner's last rung, for its training after that, and for its chain.
pub(super) const WINNER_SHARE: f64 = 0.66;
/// The first rung has as many entrants as can each take this many steps, or see all images this many times. Fewer would show nothing.
const RUNG_STEPS: f64 = 80.0;
const RUNG_EPOCHS: f64 = 2.0;
const FIRST_RUNG_MAX: usize = 12;
const PROMOTED_DIVISOR: usize = 3;
/// On GPUs, the epochs often end the winner's training long before the budget. What it cannot use pays for up to so many entrants in
/// the first and in the last rung. The winner keeps this many times its expected time.
const GPU_RUNGS_MAX: [usize; 2] = [24, 8];
const WINNER_MARGIN: f64 = 1.3;
/// If it may train beyond its epochs, it keeps at least this part of its share.
const GENERATIONS_SHARE: f64 = 0.7;
/// Side by side, a fast net uses the time of the others for up to this many times its images.
const FAST_NET_FACTOR: f64 = 1.5;
/// An entrant's time grows with this power of the time of its steps. Equal times would favour cheap nets more than the long last
/// training does, and equal steps would hide their advantage.
const COST_POWER: f64 = 0.5;
/// A thorough training needs many steps. Its pictures shrink until it could see this many images, down to this share of their side.
const THOROUGH_IMAGES: f64 = 50_000.0;
const THOROUGH_SIDE_SHARE: f64 = 0.6;
/// Its steps take this many times as long as gentle ones.
pub(super) const THOROUGH_STEP_FACTOR: f64 = 1.5;
/// Its errors count with this share while it is catching up with a gentle training on the same pictures.
const THOROUGH_ERROR_SHARE: f64 = 0.67;

/// The number of entrants in each rung, down to `last`. `fitted` adapts a number, and gets the most that it may return.
fn rung_sizes(first: usize, last: usize, fitted: impl Fn(usize, usize) -> usize) -> Vec<usize> {
    let next = |&count: &usize| {
        (count > last).then(|| fitted(count.div_ceil(PROMOTED_DIVISOR).max(last), count - 1))
    };
    std::iter::successors(Some(first).filter(|&count| count > 1), next).collect()
}

impl TournamentPlanner<'_, '_> {
    /// What the entrants that will not win may still take.
    pub(super) fn seconds_for_losers(&self) -> f64 {
        let mut for_winner = WINNER_SHARE * self.purse.granted();
        let slowest = (0..self.entrants.len())
            .max_by(|&a, &b| self.entrants[a].pace.step.total_cmp(&self.entrants[b].pace.step));
        if let Some(at) = slowest.filter(|_| has_gpu(self.draft.build)) {
            let training = WINNER_MARGIN * self.images_max() * self.entrants[at].pace.step;
            let idle_factor = self
                .purse
                .idle_factor(self.team_for(&self.entrants[at], training).into());
            let for_generations = GENERATIONS_SHARE * f64::from(self.joint.beyond_epochs) * for_winner;
            for_winner =
                for_winner.min((idle_factor * training).max(for_generations) + self.seconds_for_chain(at));
        }
        (self.purse.left() - for_winner - self.seconds_for_tests()).max(0.0)
    }

    pub(super) fn least_rung_seconds(&self, entrant: &Entrant) -> f64 {
        let epochs = RUNG_EPOCHS * f64::from(self.draft.build.images.train);
        let images = epochs.min(RUNG_STEPS * f64::from(self.batch(entrant)));
        entrant.pace.running(self.validation_images) + images * entrant.pace.step
    }

    /// Orders the field so that it begins with the entrants of the first rung, and returns their number too.
    fn choose_first_rung(&mut self, field: Vec<usize>) -> (Vec<usize>, usize) {
        let build = self.draft.build;
        let least = |&at: &usize| self.least_rung_seconds(&self.entrants[at]);
        let least = field.iter().map(least).sum::<f64>() / field.len() as f64;
        let seconds = self.seconds_for_losers();
        let rungs = |count: usize| rung_sizes(count, 2, |count, _| count).len();
        let is_paid = |&count: &usize| (rungs(count) * (count - 1)) as f64 * least <= seconds;
        let workers = self.workers_in_rung(0);
        let most = if has_gpu(build) {
            GPU_RUNGS_MAX[0]
        } else {
            FIRST_RUNG_MAX
        };
        let paid = (3..=most.max(workers)).rfind(is_paid);
        let mut count = filling(
            paid.unwrap_or(if seconds > 0.0 { 2 } else { 1 }),
            usize::MAX,
            workers,
            false,
        );
        let mut ranked = self.first_rung(field, count);
        count = filling(count, ranked.len(), workers, false);
        // Without a head, the user's net competes only if it gets a rung.
        let is_users = |&at: &usize| {
            let variant = &self.entrants[at].variant;
            variant.net == build.net && !variant.has_head()
        };
        if let Some(place) = ranked.iter().position(is_users)
            && (2..=place).contains(&count)
        {
            if workers > 1 && count >= workers.max(4) {
                // One more would need a turn of its own. The last place is that of the largest pictures.
                ranked.swap(count - 2, place);
            } else {
                ranked[count..=place].rotate_right(1);
                count += 1;
            }
        }
        (ranked, count)
    }

    /// The most images that an entrant sees in a rung, of which so many are left with it.
    fn rung_images_max(&self, rungs_left: usize) -> f64 {
        let divisions = rungs_left as i32 + i32::from(!has_gpu(self.draft.build));
        self.images_max() / (PROMOTED_DIVISOR as f64).powi(divisions)
    }

    /// The size of the last rung after this first one.
    fn last_rung(&self, first: &[usize]) -> usize {
        if !has_gpu(self.draft.build) {
            return 2;
        }
        let step = first.iter().map(|&at| self.entrants[at].pace.step).sum::<f64>() / first.len() as f64;
        let paid = self.seconds_for_losers() / 2.0 / (self.rung_images_max(1) * step);
        (paid as usize)
            .min(first.len().div_ceil(PROMOTED_DIVISOR))
            .clamp(2, GPU_RUNGS_MAX[1])
    }

    /// Adds the trainings of a rung to the round. Its entrants get these seconds on average.
    pub(super) fn want_rung(
        &mut self,
        entrants: &[usize],
        workers: usize,
        mean_seconds: f64,
        mut images_max: f64,
    ) {
        let weight = |at: usize| self.entrants[at].pace.step.powf(COST_POWER);
        let mean_weight = entrants.iter().map(|&at| weight(at)).sum::<f64>() / entrants.len() as f64;
        let mut slots = Vec::from_iter(entrants.iter().map(|&at| Slot {
            entrant: at,
            gpus: 1,
            seconds: mean_seconds * weight(at) / mean_weight,
        }));
        if self.workers() > 1 {
            for slot in &mut slots {
                let entrant = &self.entrants[slot.entrant];
                let whole = entrant
                    .pace
                    .seconds(&self.rung(entrant, f64::INFINITY, images_max));
                slot.seconds = slot.seconds.min(whole);
            }
            slots = self.side_by_side(slots, workers);
            images_max *= FAST_NET_FACTOR;
        }
        if workers < self.workers() {
            self.train_reference_within(slots[0].wall_seconds() * slots.len().div_ceil(workers) as f64);
        }
        let task = |slot: &Slot| {
            let entrant = &self.entrants[slot.entrant];
            (
                slot.entrant,
                self.rung_on(entrant, slot.gpus, slot.seconds, images_max),
            )
        };
        self.train(slots.iter().map(task).collect());
    }

    /// Returns the entrants, the best first.
    pub(super) fn run_rungs(&mut self, field: Vec<usize>) -> Result<Vec<usize>, Halt> {
        let (mut ranked, count) = self.choose_first_rung(field);
        self.measure_paces(&ranked[..count])?;
        let fitted = |count, most| filling(count, most, self.workers(), self.node_gpus() > 1);
        let sizes = rung_sizes(count, self.last_rung(&ranked[..count]), fitted);
        for (rung, &count) in sizes.iter().enumerate() {
            let rungs_left = sizes.len() - rung;
            let mean_seconds = self.seconds_for_losers() / rungs_left as f64 / (count - 1) as f64;
            if mean_seconds <= 0.0 {
                break;
            }
            let workers = self.workers_in_rung(rung);
            self.want_rung(
                &ranked[..count],
                workers,
                mean_seconds,
                self.rung_images_max(rungs_left),
            );
            self.end_round()?;
            ranked[..count].sort_by(|&a, &b| self.prospect(b).total_cmp(&self.prospect(a)));
        }
        // The first answer may win without a place in the rungs. It has had a head start, so it must lead by a standard error.
        let started = self.trainings.first().map(|training| training.entrant);
        if let Some(place) = ranked.iter().position(|&at| Some(at) == started)
            && let [first, leader] = [place, 0].map(|place| self.prospect(ranked[place]).max(0.0))
            && first - leader > standard_error(leader, self.validation_images)
        {
            ranked[..=place].rotate_right(1);
        }
        Ok(ranked)
    }

    /// Its merit, allowing for the slow start of a thorough training. A gentle one has most of its accuracy after a short rung.
    fn prospect(&self, at: usize) -> f64 {
        let entrant = &self.entrants[at];
        let affordable = (WINNER_SHARE * self.purse.granted() / entrant.pace.step).min(self.images_max());
        let is_gentle_twin = |own: &Entrant| {
            own.style == Style::Gentle && own.variant == entrant.variant && own.format == entrant.format
        };
        let is_twin = entrant.style == Style::Thorough && self.entrants.iter().any(is_gentle_twin);
        let is_early = is_twin && is_catching_up(&entrant.rung_accuracies, entrant.images_seen, affordable);
        let share = if is_early { THOROUGH_ERROR_SHARE } else { 1.0 };
        1.0 - share * (1.0 - merit(entrant))
    }

    /// Orders the field so that it begins with the `count` entrants of the first rung. A head ranks only nets of one kind well, and does
    /// not show which style suits the images, so the kinds take turns.
    fn first_rung(&mut self, mut field: Vec<usize>, count: usize) -> Vec<usize> {
        // The first answer's early training is no merit among frozen nets.
        let is_first_field = self.is_first_field();
        let promise = |at: usize| {
            let entrant = &self.entrants[at];
            entrant
                .head_accuracy
                .filter(|_| is_first_field)
                .unwrap_or_else(|| merit(entrant))
        };
        field.sort_by(|&a, &b| promise(b).total_cmp(&promise(a)));
        let of_kind = |is_of_kind: &dyn Fn(&Entrant) -> bool| {
            Vec::from_iter(field.iter().copied().filter(|&at| is_of_kind(&self.entrants[at])))
        };
        let gentle = of_kind(&|own| own.style == Style::Gentle);
        let truncated = of_kind(&|own| own.style == Style::Gentle && own.variant.is_truncated());
        let own_net = of_kind(&|own| own.variant.origin == Origin::Spec);
        let mut headless = of_kind(&|own| !own.variant.has_head());
        // Of the nets from random weights, those that were entered last suit the budget best.
        headless.sort_by_key(|&at| {
            if self.entrants[at].variant.is_pretrained() {
                at
            } else {
                usize::MAX - at
            }
        });
        let most_untrained = self
            .draft
            .build
            .search_nets()
            .map_or(0, |search| search.trainings() as usize);
        let mut untrained = 0;
        headless.retain(|&at| {
            let variant = &self.entrants[at].variant;
            untrained += usize::from(!variant.is_pretrained() && variant.net != self.draft.build.net);
            variant.is_pretrained() || variant.net == self.draft.build.net || untrained <= most_untrained
        });
        let largest = gentle
            .iter()
            .chain(&headless)
            .rev()
            .max_by_key(|&&at| self.entrants[at].format.keep())
            .copied();

        let thorough_from = if truncated.is_empty() { &gentle } else { &truncated };
        let mut turns = Vec::from_iter(self.previous().map(|at| (at, false)));
        for nth in 0..field.len() {
            turns.extend(gentle.get(2 * nth).map(|&at| (at, false)));
            turns.extend(thorough_from.get(nth).map(|&at| (at, true)));
            turns.extend(gentle.get(2 * nth + 1).map(|&at| (at, false)));
            turns.extend(own_net.first().filter(|_| nth == 0).map(|&at| (at, false)));
            // Among many pretrained nets, the others come a turn later.
            let late = usize::from(gentle.len() >= 3);
            turns.extend(
                nth.checked_sub(late)
                    .and_then(|nth| headless.get(nth))
                    .map(|&at| (at, false)),
            );
        }
        let mut ranked: Vec<usize> = Vec::new();
        for (at, is_thorough) in turns {
            if is_thorough && ranked.len() >= count {
                continue;
            }
            let at = if is_thorough { self.thorough_twin(at) } else { at };
            if !ranked.contains(&at) {
                ranked.push(at);
            }
        }
        let keep = |at: usize| self.entrants[at].format.keep();
        if let Some(largest) = largest
            && count > 1
            && ranked.iter().take(count).all(|&at| keep(at) < keep(largest))
        {
            ranked.retain(|&at| at != largest);
            ranked.insert((count - 1).min(ranked.len()), largest);
        }
        ranked
    }

    /// The same net from the same weights, in the other style, and on smaller pictures if the budget is tight.
    pub(super) fn thorough_twin(&mut self, at: usize) -> usize {
        let original = &self.entrants[at];
        let is_twin = |own: &Entrant| own.variant == original.variant && own.style == Style::Thorough;
        if let Some(known) = self.entrants.iter().position(is_twin) {
            return known;
        }
        let build = self.draft.build;
        let mut twin = Entrant {
            style: Style::Thorough,
            seconds: 0.0,
            has_steps: false,
            ..original.clone()
        };
        twin.pace.step *= THOROUGH_STEP_FACTOR;
        let affordable = WINNER_SHARE * self.purse.granted() / THOROUGH_IMAGES.min(self.images_max());
        let area =
            |format| build.shape(format).values() as f64 / build.shape(original.format).values() as f64;
        let least_area = (affordable / twin.pace.step)
            .max(THOROUGH_SIDE_SHARE.powi(2))
            .min(1.0);
        let mut formats = self.timings.formats_for(build, &twin.variant).into_iter();
        if let Some(format) = formats.rfind(|&format| area(format) >= least_area) {
            twin.resize(format, area(format));
        }
        self.entrants.push(twin);
        self.entrants.len() - 1
    }
}

/// Whether a thorough training is still improving, and would get the images that it needs only as the winner.
fn is_catching_up(rung_accuracies: &[f64], images_seen: u64, affordable: f64) -> bool {
    matches!(rung_accuracies, [.., before, last] if last > before)
        && (images_seen as f64..=affordable).contains(&THOROUGH_IMAGES)
}

/// The validation accuracy of the weights from which it would go on. If its last training did harm, that counts half.
pub(super) fn merit(entrant: &Entrant) -> f64 {
    let accuracy = entrant.clean.accuracy.unwrap_or(-1.0);
    entrant
        .rung_accuracies
        .last()
        .map_or(accuracy, |last| accuracy.midpoint(*last))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thorough_training_catches_up_only_while_it_improves_and_has_its_images_before_it() {
        assert!(is_catching_up(&[0.936, 0.955], 12_000, 100_000.0));
        assert!(!is_catching_up(&[0.936], 4_000, 100_000.0));
        assert!(!is_catching_up(&[0.88, 0.845], 12_000, 100_000.0));
        assert!(!is_catching_up(&[0.936, 0.955], 60_000, 1e6));
        assert!(!is_catching_up(&[0.936, 0.955], 12_000, 30_000.0));
    }

    #[test]
    fn a_third_goes_on_until_two_are_left() {
        assert_eq!(
            [1, 2, 4, 12].map(|first| rung_sizes(first, 2, |count, _| count)),
            [vec![], vec![2], vec![4, 2], vec![12, 4, 2]]
        );
    }
}
