//! Which nets enter. Each gets the largest pictures that the time limit allows, and pretrained ones start frozen, with a fitted head.

use super::TournamentPlanner;
use super::entrant::{Entrant, Pace, Training};
use super::rounds::Halt;
use super::variant::{Origin, Variant, shapes_of, variants};
use crate::methods::joint::shortlist::{Costs, Pair, Shortlist};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::Start;
use imgcalc_shared::training::{Net, Tuning};

/// A net of the shelf enters only with this share of the largest side that any of them gets.
const SIDE_SHARE_MIN: f64 = 0.45;
/// A detector also competes on pictures of at most this share of its side, where the budget trains it further.
const SMALLER_SIDE_SHARE: f64 = 0.7;
/// The share of the losers' time for the other heads and for their timings, and their least share of all that is left.
const HEADS_SHARE: f64 = 0.33;
const HEADS_SHARE_MIN: f64 = 0.05;
/// The images for a head: the fewest for comparing nets, and the most. Both rise for many classes.
const HEAD_IMAGES: [u32; 2] = [600, 3_000];
const HEAD_CLASS_IMAGES: [u32; 2] = [8, 20];
/// A head with this share of the others' images can be compared with them.
const EQUAL_IMAGES_SHARE: f64 = 0.8;
/// Nets from random weights fill a field that has fewer pretrained ones. If the budget is ample, so many enter anyway, and a pool
/// gets one for each worker, up to twice as many.
const PRETRAINED_MIN: usize = 3;
const UNTRAINED_MAX: usize = 4;
/// They aim at this share of the time limit, and at a training on this many images.
const AIMED_SHARE: f64 = 0.8;
const AFFORDABLE_IMAGES: f64 = 100_000.0;

impl TournamentPlanner<'_, '_> {
    pub(super) fn side_of(&self, format: Format) -> u16 {
        let shape = self.draft.build.shape(format);
        shape.height.min(shape.width)
    }

    /// The variants that have a hope of keeping the limit on pictures that are not too small, each with its likely side.
    pub(super) fn hopeful(&self) -> Vec<(Variant, u16)> {
        let build = self.draft.build;
        let all = variants(build, self.tournament, self.side_of(self.timings.ladder[0]));
        let with_side = |variant: Variant| {
            let side = self.side_of(self.timings.first_guess(build, &variant)?);
            Some((variant, side))
        };
        let mut all = Vec::from_iter(all.into_iter().filter_map(with_side));
        let pretrained = all.iter().filter(|(variant, _)| variant.is_pretrained());
        let largest = pretrained.map(|(_, side)| *side).max().unwrap_or(0);
        all.retain(|(variant, side)| {
            variant.origin != Origin::Shelf || f64::from(*side) >= SIDE_SHARE_MIN * f64::from(largest)
        });
        all
    }

    /// The fewest and the most images for a head.
    pub(super) fn head_images(&self) -> [u32; 2] {
        let classes = self.draft.build.classes;
        [0, 1].map(|end| HEAD_IMAGES[end].max(HEAD_CLASS_IMAGES[end].saturating_mul(classes)))
    }

    /// Enters as many nets as the budget pays for, and fits their heads. Returns the places of all entrants.
    pub(super) fn enter_field(&mut self) -> Result<Vec<usize>, Halt> {
        let build = self.draft.build;
        let least = self.head_images()[0].min(build.images.train);
        let seconds = (HEADS_SHARE * self.seconds_for_losers()).max(HEADS_SHARE_MIN * self.purse.left());
        let mut hopeful = self.hopeful();
        hopeful.retain(|(variant, _)| self.entrants.iter().all(|own| own.variant != *variant));
        // The nets from random weights come after those, and count as the first entrant does.
        let first_pace = self.entrants.first().ok_or(Halt::Refused)?.pace;
        let paces = hopeful
            .iter()
            .map(|(variant, _)| self.timings.likely_pace(build, variant).unwrap_or(first_pace));
        let untrained_max = self.workers().clamp(UNTRAINED_MAX, 2 * UNTRAINED_MAX);
        let mut left = seconds;
        let pay = |pace: &Pace| {
            left -= self.timings.net_seconds() + pace.running(least + self.validation_images);
            left >= 0.0
        };
        let paid = paces
            .chain(std::iter::repeat_n(first_pace, untrained_max + 1))
            .take_while(pay)
            .take(self.affordable_nets().saturating_sub(1))
            .count();
        // The detail that decides may survive only in the largest pictures.
        let entered = self.entrants.iter().map(|own| self.side_of(own.format));
        let first = hopeful.iter().take(paid).map(|(_, side)| *side);
        let largest = entered.chain(first).max().unwrap_or(0);
        let larger = hopeful
            .iter()
            .filter(|(_, side)| *side > largest)
            .rev()
            .max_by_key(|(_, side)| *side);
        let larger = larger.map(|(variant, _)| variant.clone());
        let is_ample = paid > hopeful.len();
        let mut chosen = Vec::from_iter(hopeful.into_iter().map(|(variant, _)| variant).take(paid));
        chosen.extend(larger);
        chosen.extend(self.smaller_detector().filter(|_| paid > 0));
        self.enter(&chosen)?;

        let pretrained = self
            .entrants
            .iter()
            .filter(|own| own.variant.is_pretrained())
            .count();
        if is_ample || pretrained < PRETRAINED_MIN.min(paid + 1) {
            self.enter_untrained(paid.saturating_sub(chosen.len()).clamp(1, untrained_max))?;
        }

        self.fit_heads(seconds)?;
        let has_failed =
            |at: usize| self.entrants[at].variant.has_head() && self.entrants[at].clean.accuracy.is_none();
        Ok((0..self.entrants.len()).filter(|&at| !has_failed(at)).collect())
    }

    /// Fits the missing heads within about this time, all on the same images. They rank the nets, so the first answer gets another head
    /// if its own has had clearly fewer images.
    fn fit_heads(&mut self, seconds: f64) -> Result<(), Halt> {
        let train = self.draft.build.images.train;
        let [least, most] = self.head_images().map(|images| images.min(train));
        let is_unfitted =
            |&at: &usize| self.entrants[at].variant.has_head() && self.entrants[at].clean.accuracy.is_none();
        let mut places = Vec::from_iter((0..self.entrants.len()).filter(is_unfitted));
        let affordable = |places: &[usize]| {
            let paces = || places.iter().map(|&at| self.entrants[at].pace);
            let fixed: f64 = paces()
                .map(|pace| self.timings.net_seconds() + pace.running(self.validation_images))
                .sum();
            let each: f64 = paces().map(|pace| pace.read + pace.forward).sum();
            (((seconds - fixed) / each) as u32).clamp(least, most)
        };
        let has_too_few = |first: &&Training| {
            first.task.hyper.tuning == Some(Tuning::Head)
                && f64::from(first.task.images.train) < EQUAL_IMAGES_SHARE * f64::from(affordable(&places))
        };
        let is_ranked = self.is_first_field() && !places.is_empty() && self.previous().is_none();
        let first = self.trainings.first().filter(|_| is_ranked).filter(has_too_few);
        places.extend(first.map(|first| first.entrant));
        let images = affordable(&places);
        let tasks = places
            .iter()
            .map(|&at| (at, self.head(&self.entrants[at], images)));
        self.train(tasks.collect());
        self.end_round()
    }

    /// Whether no winner has been trained yet. The field is then ranked by its heads.
    pub(super) fn is_first_field(&self) -> bool {
        self.entrants.iter().all(|own| own.last.is_none())
    }

    /// Enters at most so many nets that are related to an entrant and have not been a branch, and fits their heads. They are its
    /// pretrained net with other depths and zooms; or else further nets from random weights.
    pub(super) fn relatives(&mut self, at: usize, most: usize) -> Result<Vec<usize>, Halt> {
        let entrant = &self.entrants[at];
        let net = entrant.variant.net.clone();
        let places = if most == 0 || net.detector().is_some() {
            return Ok(Vec::new());
        } else if entrant.variant.is_pretrained() {
            let variants = self.other_shapes(&net, most);
            self.enter(&variants)?
        } else {
            let known = self.entrants.len();
            let count = self
                .entrants
                .iter()
                .filter(|other| !other.variant.is_pretrained())
                .count();
            let mut places = self.enter_untrained(count + most)?;
            places.retain(|&place| place >= known);
            places
        };
        let lacks_head = |&&at: &&usize| {
            self.entrants[at].variant.has_head() && self.entrants[at].clean.accuracy.is_none()
        };
        let places = &places[..places.len().min(most)];
        let images = self.head_images()[0];
        let heads = places
            .iter()
            .filter(lacks_head)
            .map(|&at| (at, self.head(&self.entrants[at], images)));
        self.train(heads.collect());
        self.end_round()?;
        Ok(places.into())
    }

    /// At most so many other shapes of this net that may keep the limit, and have not been a branch.
    fn other_shapes(&self, net: &Net, most: usize) -> Vec<Variant> {
        let build = self.draft.build;
        let shapes = shapes_of(net, self.tournament, self.side_of(self.timings.ladder[0])).into_iter();
        let is_new = |variant: &Variant| {
            let is_tried =
                |other: &Entrant| other.variant.net == variant.net && (other.is_branch || other.has_lost);
            variant.net != *net
                && !self.entrants.iter().any(is_tried)
                && self.timings.first_guess(build, variant).is_some()
        };
        let as_entered = |variant: Variant| {
            let is_same =
                |other: &&Entrant| other.variant.net == variant.net && other.variant.start == variant.start;
            self.entrants
                .iter()
                .find(is_same)
                .map_or(variant.clone(), |other| other.variant.clone())
        };
        shapes.filter(is_new).map(as_entered).take(most).collect()
    }

    fn smaller_detector(&self) -> Option<Variant> {
        let first = self
            .entrants
            .first()
            .filter(|first| first.variant.net.detector().is_some())?;
        Some(Variant {
            sides: 1..=(SMALLER_SIDE_SHARE * f64::from(self.side_of(first.format))) as u16,
            ..first.variant.clone()
        })
    }

    /// Enters about so many nets of `[search.nets]` that suit both budgets, and the one that may get the largest pictures.
    pub(super) fn enter_untrained(&mut self, count: usize) -> Result<Vec<usize>, Halt> {
        let build = self.draft.build;
        let Some(search) = build.search_nets() else {
            return Ok(Vec::new());
        };
        let ladder = self.timings.ladder.clone();
        let sides = Vec::from_iter(ladder.iter().map(|&format| self.side_of(format)));
        let aim = Costs {
            time_us: AIMED_SHARE * self.timings.limit_us,
            pass_seconds: super::rungs::WINNER_SHARE * self.purse.granted()
                / AFFORDABLE_IMAGES.min(self.images_max()),
        };
        let mut shortlist = Shortlist::new(build, search, &ladder, aim);
        let variant = |shortlist: &Shortlist, pair: Pair| Variant {
            net: shortlist.net(pair).clone(),
            start: Start::Scratch,
            representation: build.scratch.representation,
            sides: 1..=sides[pair.size],
            origin: Origin::Random,
        };
        // The narrowest nets are the last resort, and their times predict those of the others.
        let narrowest = Vec::from_iter(shortlist.fastest().into_iter().map(|pair| pair.at_size(0)));
        let mut places = self.enter(&Vec::from_iter(
            narrowest.iter().map(|&pair| variant(&shortlist, pair)),
        ))?;
        for pair in narrowest {
            let net = shortlist.net(pair).clone();
            let timed = places
                .iter()
                .map(|&at| &self.entrants[at])
                .find(|own| own.variant.net == net);
            let size = timed.and_then(|own| ladder.iter().position(|&format| format == own.format));
            let costs = timed.map(|own| Costs {
                time_us: own.time_us,
                pass_seconds: own.pace.step,
            });
            shortlist.calibrate(pair.at_size(size.unwrap_or(0)), costs);
        }
        let best = Vec::from_iter(
            shortlist
                .best(count)
                .into_iter()
                .map(|pair| variant(&shortlist, pair)),
        );
        let mut entered = self.enter(&best)?;
        entered.append(&mut places);
        Ok(entered)
    }
}
