//! The whole procedure on made-up nets: estimates of 40 formats, the search, and the decisions.

use super::field::{Candidate, Field, Ranking};
use super::result::{Decision, compare};
use super::search::{Tried, search};
use super::{Confirm, Goal};
use imgcalc_shared::dataset::Subset;
use imgcalc_shared::format::{Format, Sampling};
use imgcalc_shared::task::{Answers, Bits, Storage};
use imgcalc_shared::training::Measure;

const FORMATS: usize = 40;
const LOSE: f64 = 0.01;
/// Validation images.
const SEEN: u32 = 1000;

/// Vigna's SplitMix64.
struct Dice(u64);

impl Dice {
    fn share(&mut self) -> f64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) as f64 / u64::MAX as f64
    }

    fn normal(&mut self) -> f64 {
        (0..12).map(|_| self.share()).sum::<f64>() - 6.0
    }
}

/// The conditions of a simulation.
#[derive(Clone, Copy)]
struct World {
    /// What the format at this place really loses; the cheapest is at 0.
    loss: fn(usize) -> f64,
    /// The number of unseen images in each class.
    sizes: [u32; 2],
    measure: Measure,
    seeds: u16,
    /// Standard deviation of a net's loss around that of its format.
    luck: f64,
}

const PLAIN: World = World {
    loss: |_| 0.0,
    sizes: [1500, 1500],
    measure: Measure::Accuracy,
    seeds: 1,
    luck: 0.0,
};

/// Whether a net is right on images of these difficulties. Most are easy or impossible. On a tenth, the reference is
/// right half of the time, so that two nets disagree on 5 %.
fn right(difficulties: &[f64], loss: f64, dice: &mut Dice) -> Vec<bool> {
    let is_right = |&hard: &f64| hard < 0.85 || (hard < 0.95 && dice.share() < 0.5 - 10.0 * loss);
    difficulties.iter().map(is_right).collect()
}

/// The real loss of each finalist, with its decision.
fn confirm(world: World, dice: &mut Dice) -> Vec<(f64, Decision)> {
    let request = Confirm {
        lose: LOSE,
        goal: Goal::Bytes,
        measure: world.measure,
        seeds: world.seeds,
        trainings: 6,
        formats: Vec::new(),
        search_images: Subset::first(0, SEEN, 0),
        images: Subset::first(0, 0, world.sizes.iter().sum()),
        cores: 1,
        link_gbit: 1.0,
        hardware: String::new(),
    };
    let loss = |name: Storage| (world.loss)(usize::from(name.format().unwrap().keep()) - 1);
    let estimated = |at: usize| {
        let format = Format::new(Sampling::Full, 64, at as u16 + 1, 50).unwrap();
        let estimate = 0.9 - (world.loss)(at) + 0.01 * dice.normal();
        (Candidate::of_format(format, 1.0, at as f64, 1.0), Some(estimate))
    };
    let ranking = Ranking {
        goal: request.goal,
        access_matters: false,
    };
    let field = Field::ladder((0..FORMATS).map(estimated).collect(), ranking, LOSE + 0.1);
    let seen = Vec::from_iter((0..SEEN).map(|_| dice.share()));
    let mut accuracy = |loss: f64| {
        let right = right(&seen, loss + world.luck * dice.normal(), dice);
        right.into_iter().map(f64::from).sum::<f64>() / f64::from(SEEN)
    };
    let bar = accuracy(0.0) - request.search_loss();
    let searched = search(&field, request.trainings, &[], |name| {
        let accuracy = accuracy(loss(name));
        Some(Tried {
            name,
            accuracy: Some(accuracy),
            qualifies: accuracy >= bar,
        })
    });
    let unseen = Vec::from_iter((0..request.images.total()).map(|_| dice.share()));
    let mut nets = |loss: f64| {
        let net = |_| Answers::Classes {
            sizes: world.sizes.to_vec(),
            right: Bits::of(&right(&unseen, loss + world.luck * dice.normal(), dice)),
        };
        Vec::from_iter((0..world.seeds).map(net))
    };
    let losses = Vec::from_iter(searched.finalists.unwrap().into_iter().map(loss));
    let (reference, finalists) = (nets(0.0), Vec::from_iter(losses.iter().copied().map(nets)));
    let finalists = Vec::from_iter(finalists.iter().map(Vec::from_iter));
    let decisions = compare(&finalists, &Vec::from_iter(&reference), &[], &request);
    losses
        .into_iter()
        .zip(decisions.iter().map(|one| one.decision))
        .collect()
}

/// The shares of runs in which a format holds wrongly, and in which any format holds.
fn rates(world: World, runs: u32) -> (f64, f64) {
    let (mut dice, mut wrong, mut any) = (Dice(1), 0.0, 0.0);
    for _ in 0..runs {
        let mut holding = confirm(world, &mut dice);
        holding.retain(|(_, decision)| *decision == Decision::Holds);
        wrong += f64::from(holding.iter().any(|(loss, _)| *loss > LOSE));
        any += f64::from(!holding.is_empty());
    }
    (wrong / f64::from(runs), any / f64::from(runs))
}

#[test]
fn a_format_that_loses_too_much_holds_in_at_most_one_of_twenty_runs() {
    // The hardest case: all 40 formats lose only a little too much.
    let tempting = World {
        loss: |_| 1.05 * LOSE,
        ..PLAIN
    };
    let few_images = World {
        sizes: [170, 171],
        ..tempting
    };
    let behind_good_ones = World {
        loss: |at| if at < 30 { 1.05 * LOSE } else { 0.0 },
        ..PLAIN
    };
    let rare_class = World {
        sizes: [2700, 300],
        measure: Measure::BalancedAccuracy,
        ..tempting
    };
    let lucky_seeds = World {
        seeds: 3,
        luck: 0.005,
        ..tempting
    };
    for (at, world) in [tempting, few_images, behind_good_ones, rare_class, lucky_seeds]
        .into_iter()
        .enumerate()
    {
        let (wrong, _) = rates(world, 2000);
        assert!(wrong <= 0.05, "world {at}: {wrong}");
    }
}

#[test]
fn with_enough_images_a_good_format_is_usually_found() {
    let world = World {
        loss: |at| 0.04 * (1.0 - at as f64 / 25.0).max(0.0),
        sizes: [3000, 3000],
        ..PLAIN
    };
    let (wrong, any) = rates(world, 500);
    assert!(wrong <= 0.05 && any >= 0.75, "{wrong} {any}");
}
