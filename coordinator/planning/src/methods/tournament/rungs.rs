//! The rungs: the entrants train side by side, the best third goes on from its own weights, and the others stop.

use super::TournamentPlanner;
use super::entrant::Entrant;
use super::field::Origin;
use super::recipe::Style;
use super::rounds::Halt;

/// The share of the budget that is kept for the winner's last rung, for its training after that, and for its chain.
pub(super) const WINNER_SHARE: f64 = 0.66;
/// The first rung has as many entrants as can each take this many steps, or see all images this many times. Fewer would show nothing.
const RUNG_STEPS: f64 = 80.0;
const RUNG_EPOCHS: f64 = 2.0;
const FIRST_RUNG_MAX: usize = 12;
const PROMOTED_DIVISOR: usize = 3;
/// An entrant's time grows with this power of the time of its steps. Equal times would favour cheap nets more than the long last
/// training does, and equal steps would hide their advantage.
const COST_POWER: f64 = 0.5;
/// A thorough training needs many steps. Its pictures shrink until it could see this many images, down to this share of their side.
const THOROUGH_IMAGES: f64 = 50_000.0;
const THOROUGH_SIDE_SHARE: f64 = 0.6;
/// Its steps take this many times as long as gentle ones.
const THOROUGH_STEP_FACTOR: f64 = 1.5;
/// Its errors count with this share while it is catching up with a gentle training on the same pictures.
const THOROUGH_ERROR_SHARE: f64 = 0.67;

/// The number of entrants in each rung.
fn rung_sizes(first: usize) -> Vec<usize> {
    let next = |&count: &usize| (count > 2).then(|| count.div_ceil(PROMOTED_DIVISOR).max(2));
    std::iter::successors(Some(first).filter(|&count| count > 1), next).collect()
}

impl TournamentPlanner<'_, '_> {
    /// What the entrants that will not win may still take.
    pub(super) fn seconds_for_losers(&self) -> f64 {
        (self.purse.left() - WINNER_SHARE * self.purse.granted() - self.seconds_for_tests()).max(0.0)
    }

    pub(super) fn least_rung_seconds(&self, entrant: &Entrant) -> f64 {
        let epochs = RUNG_EPOCHS * f64::from(self.draft.build.images.train);
        let images = epochs.min(RUNG_STEPS * f64::from(self.batch(entrant)));
        entrant.pace.running(self.validation_images) + images * entrant.pace.step
    }

    /// Returns the entrants, the best first.
    pub(super) fn run_rungs(&mut self, field: Vec<usize>) -> Result<Vec<usize>, Halt> {
        let build = self.draft.build;
        let least = |&at: &usize| self.least_rung_seconds(&self.entrants[at]);
        let least = field.iter().map(least).sum::<f64>() / field.len() as f64;
        let seconds = self.seconds_for_losers();
        let is_paid = |&count: &usize| (rung_sizes(count).len() * (count - 1)) as f64 * least <= seconds;
        let mut count = (3..=FIRST_RUNG_MAX)
            .rfind(is_paid)
            .unwrap_or(if seconds > 0.0 { 2 } else { 1 });
        let mut ranked = self.first_rung(field, count);
        // Without a head, the user's net competes only if it gets a rung.
        let is_users = |&at: &usize| {
            let variant = &self.entrants[at].variant;
            variant.net == build.net && !variant.has_head()
        };
        if let Some(place) = ranked.iter().position(is_users)
            && (2..=place).contains(&count)
        {
            ranked[count..=place].rotate_right(1);
            count += 1;
        }
        let sizes = rung_sizes(count.min(ranked.len()));
        for (rung, &count) in sizes.iter().enumerate() {
            let rungs_left = sizes.len() - rung;
            let mean_seconds = self.seconds_for_losers() / rungs_left as f64 / (count - 1) as f64;
            if mean_seconds <= 0.0 {
                break;
            }
            let weight = |at: usize| self.entrants[at].pace.step.powf(COST_POWER);
            let mean_weight = ranked[..count].iter().map(|&at| weight(at)).sum::<f64>() / count as f64;
            let images_max = self.images_max() / (PROMOTED_DIVISOR as f64).powi(rungs_left as i32 + 1);
            let task = |&at: &usize| {
                (
                    at,
                    self.rung(
                        &self.entrants[at],
                        mean_seconds * weight(at) / mean_weight,
                        images_max,
                    ),
                )
            };
            self.train(ranked[..count].iter().map(task).collect());
            self.end_round()?;
            ranked[..count].sort_by(|&a, &b| self.prospect(b).total_cmp(&self.prospect(a)));
        }
        // The first answer may win without a place in the rungs. It has had a head start, so it must lead by a standard error.
        let started = self.trainings.first().map(|training| training.entrant);
        if let Some(place) = ranked.iter().position(|&at| Some(at) == started)
            && let [first, leader] = [place, 0].map(|place| self.prospect(ranked[place]).max(0.0))
            && first - leader > (leader * (1.0 - leader) / f64::from(self.validation_images)).sqrt()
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
            .search_nets
            .as_ref()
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
        let mut turns = Vec::new();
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
    fn thorough_twin(&mut self, at: usize) -> usize {
        let original = &self.entrants[at];
        let is_twin = |own: &Entrant| own.variant == original.variant && own.style == Style::Thorough;
        if let Some(known) = self.entrants.iter().position(is_twin) {
            return known;
        }
        let build = self.draft.build;
        let mut twin = Entrant {
            style: Style::Thorough,
            seconds: 0.0,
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
            twin.shrink(format, area(format));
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
fn merit(entrant: &Entrant) -> f64 {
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
            [1, 2, 4, 12].map(rung_sizes),
            [vec![], vec![2], vec![4, 2], vec![12, 4, 2]]
        );
    }
}
