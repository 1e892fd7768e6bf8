//! The first answer: a net with a fitted head, which is then fine-tuned until the search's first minute is nearly over.

use super::TournamentPlanner;
use super::entrant::Entrant;
use super::recipe::Style;
use super::rounds::Halt;
use super::variant::Variant;
use imgcalc_shared::task::TrainTask;
use imgcalc_shared::training::{Net, TuningSteps, WholeNet};

/// The shares of the budget for a head, and for a net without one.
const SHARES: [f64; 2] = [0.004, 0.02];
/// The share of the winner's most epochs that the first answer may see.
const EPOCHS_SHARE: f64 = 1.0 / 27.0;
/// The fine-tuning is planned to end when the search has spent this share of its budget, or at most so many seconds.
const END_SHARE: f64 = 0.08;
const END_SECONDS: f64 = 48.0;
/// The share of that time that the timings and the head usually leave for it.
const TUNING_SHARE: f64 = 0.7;
/// A whole net that would get fewer gentle steps is trained in haste. That is worth it from this share of the time of the shortest rung.
const GENTLE_STEPS_MIN: u32 = 200;
const HASTY_RUNG_SHARE: f64 = 0.5;
/// A gentle fine-tuning gains little from its last steps, so it plans only this share of its time, and is less likely to be late.
const GENTLE_SHARE: f64 = 0.85;

impl TournamentPlanner<'_, '_> {
    /// Trains the first net in the order that keeps the limit, briefly. Refuses the build if none does.
    pub(super) fn first_answer(&mut self) -> Result<(), Halt> {
        if self.best().is_some() {
            return Ok(());
        }
        self.enter_previous()?;
        if self.best().is_some() {
            return Ok(());
        }
        let hopeful = self.hopeful();
        if let Some(at) = self.enter_large(&hopeful)? {
            self.train_first(at)?;
        }
        for (variant, _) in hopeful {
            if self.best().is_some() {
                break;
            }
            for at in self.enter(&[variant])? {
                self.train_first(at)?;
            }
        }
        if self.best().is_some() {
            return Ok(());
        }
        for at in self.enter_untrained(1)? {
            self.train_first(at)?;
            if self.best().is_some() {
                return Ok(());
            }
        }
        let why = match self.joint.time {
            Some(time) if self.entrants.is_empty() && self.timings.fastest_us.is_finite() => format!(
                "nothing is within the time of {}: the fastest net and format take {:.1} µs. Give a longer --time; or, if \
                 other work has disturbed the machine, run `imgcalc profile measure` to time them again",
                time.with_us(self.timings.limit_us),
                self.timings.fastest_us
            ),
            _ => {
                "no net could be timed and trained; `imgcalc logs` shows why, and `imgcalc retry` tries again"
                    .into()
            }
        };
        Err(self.refuse(why))
    }

    pub(super) fn train_first(&mut self, at: usize) -> Result<(), Halt> {
        let entrant = &self.entrants[at];
        let granted = self.purse.granted() / self.purse.idle_factor(1);
        let [head_seconds, headless_seconds] = SHARES.map(|share| share * granted);
        let task = if entrant.variant.has_head() {
            let each = entrant.pace.read + entrant.pace.forward;
            let affordable = (head_seconds / each) as u32;
            let [least, most] = self.head_images();
            self.head(entrant, affordable.clamp(least / 2, most))
        } else {
            self.measure_paces(&[at])?;
            self.rung(
                &self.entrants[at],
                headless_seconds,
                EPOCHS_SHARE * self.images_max(),
            )
        };
        self.train(vec![(at, task)]);
        self.end_round()?;

        let entrant = &self.entrants[at];
        if entrant.head_accuracy.is_some() && self.pays_for_tuning(entrant) {
            self.measure_paces(&[at])?;
            self.train(vec![(at, self.first_tuning(&self.entrants[at]))]);
        }
        self.end_round()
    }

    fn first_tuning(&self, entrant: &Entrant) -> TrainTask {
        let seconds = self.tuning_end() - self.purse.spent() / self.purse.idle_factor(1);
        let least_seconds = self.least_tuning_seconds(entrant);
        let images_max = EPOCHS_SHARE * self.images_max();
        let gentle = self.rung(entrant, (GENTLE_SHARE * seconds).max(least_seconds), images_max);
        let is_short = |piece: TuningSteps| piece.steps < GENTLE_STEPS_MIN;
        match hasty(entrant).filter(|_| gentle.hyper.tuning_steps().is_some_and(is_short)) {
            Some(hasty) => self.rung(&hasty, seconds.max(least_seconds), images_max),
            None => gentle,
        }
    }

    fn tuning_end(&self) -> f64 {
        END_SECONDS.min(END_SHARE * self.purse.granted() / self.purse.idle_factor(1))
    }

    fn least_tuning_seconds(&self, entrant: &Entrant) -> f64 {
        let of_rung = self.least_rung_seconds(entrant);
        let of_validation = entrant.pace.running(self.validation_images);
        hasty(entrant).map_or(of_rung, |_| {
            of_validation + HASTY_RUNG_SHARE * (of_rung - of_validation)
        })
    }

    fn pays_for_tuning(&self, entrant: &Entrant) -> bool {
        self.least_tuning_seconds(entrant) <= TUNING_SHARE * self.tuning_end()
    }

    /// MobileNetV3-Large is the better start, unless a budget would shrink its pictures or its training.
    fn enter_large(&mut self, hopeful: &[(Variant, u16)]) -> Result<Option<usize>, Halt> {
        let largest = self.timings.ladder[0];
        let net = WholeNet::Mobilenetv3Large100.net();
        let is_likely = |(variant, side): &&(Variant, u16)| {
            let pace = self.timings.likely_pace(self.draft.build, variant);
            let likely = pace.map(|pace| Entrant::new(variant.clone(), largest, 0.0, pace));
            *side == self.side_of(largest) && likely.is_some_and(|likely| self.pays_for_tuning(&likely))
        };
        let large = hopeful
            .iter()
            .find(|(variant, _)| variant.net == net)
            .filter(is_likely);
        let Some((large, _)) = large else {
            return Ok(None);
        };
        let suits = self.enter(std::slice::from_ref(large))?.into_iter().find(|&at| {
            let entrant = &self.entrants[at];
            entrant.format == largest && self.pays_for_tuning(entrant)
        });
        Ok(suits)
    }
}

/// `None` for a truncated net, which needs its early layers to learn too, and for a script, which keeps its own rate.
fn hasty(entrant: &Entrant) -> Option<Entrant> {
    let variant = &entrant.variant;
    let is_whole = !variant.is_truncated() && !matches!(variant.net, Net::Torchscript { .. });
    is_whole.then(|| Entrant {
        style: Style::Hasty,
        ..entrant.clone()
    })
}
