//! The whole procedure on made-up nets: estimates of 40 formats and as many rivals, both searches, and the decisions.

use super::field::Candidate;
use super::ladder::{bisect, order_of_tests, rungs};
use super::paired::Paired;
use super::result::{Decision, compare};
use super::search::Tried;
use super::{Confirm, Goal, Reference};
use imgcalc_shared::dataset::Subset;
use imgcalc_shared::detection::RESAMPLES;
use imgcalc_shared::format::{Format, Sampling};
use imgcalc_shared::task::{Answers, Bits, Files, Storage};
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
        is_implied: false,
        detours: Default::default(),
        hardware: String::new(),
        avif: None,
        groups: None,
        protect: Vec::new(),
        recall: None,
        terms: Some(Reference {
            counts_changes: false,
            has_details: false,
            are_frames: false,
            protects_classes: false,
            groups_count_once: false,
            group_size: None,
            rules: None,
            reference: Files::Source,
            source_size: None,
            is_scaled: false,
            source_bytes: None,
            has_avif: true,
        }),
    };
    let loss = |name: Storage| (world.loss)(usize::from(name.format().unwrap().keep()) - 1);
    let mut estimated = |at: usize| {
        let format = Format::new(Sampling::Full, 64, at as u16 + 1, 50).unwrap();
        let estimate = 0.9 - (world.loss)(at) + 0.01 * dice.normal();
        (
            Candidate::of_format(format, 1.0, 100.0 * 1.1_f64.powi(at as i32), 1.0),
            estimate,
        )
    };
    let ladders = [0; 2].map(|_| {
        rungs(
            (0..FORMATS).map(&mut estimated).collect(),
            request.goal,
            LOSE + 0.1,
        )
    });
    let seen = Vec::from_iter((0..SEEN).map(|_| dice.share()));
    let mut accuracy = |loss: f64| {
        let right = right(&seen, loss + world.luck * dice.normal(), dice);
        right.into_iter().map(f64::from).sum::<f64>() / f64::from(SEEN)
    };
    let bar = accuracy(0.0) - request.search_loss();
    let searches = ladders.map(|rungs| {
        bisect(&rungs, request.trainings, 1, &[], |name| {
            let accuracy = accuracy(loss(name));
            Some(Tried {
                name,
                accuracy: Some(accuracy),
                qualifies: accuracy >= bar,
            })
        })
    });
    let [formats, rivals] = searches.map(|searched| {
        let tried = |name| *searched.tried.iter().find(|tried| tried.name == name).unwrap();
        Vec::from_iter(searched.finalists.iter().flatten().copied().map(tried))
    });
    let all = [&formats[..], &rivals].concat();
    let order = order_of_tests(
        &Vec::from_iter(all.iter().filter_map(|tried| tried.accuracy)),
        formats.len(),
    );
    let unseen = Vec::from_iter((0..request.images.total()).map(|_| dice.share()));
    let mut nets = |loss: f64| {
        let net = |_| Answers::Classes {
            sizes: world.sizes.to_vec(),
            right: Bits::of(&right(&unseen, loss + world.luck * dice.normal(), dice)),
        };
        Vec::from_iter((0..world.seeds).map(net))
    };
    let losses = Vec::from_iter(order.into_iter().map(|at| loss(all[at].name)));
    let (reference, finalists) = (nets(0.0), Vec::from_iter(losses.iter().copied().map(nets)));
    let finalists = Vec::from_iter(finalists.iter().map(Vec::from_iter));
    let decisions = compare(&finalists, &Vec::from_iter(&reference), &[], &[], &request);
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
        let (wrong, _) = rates(world, 1000);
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

/// The share of runs in which a finalist holds. Its groups have these sizes, and lose `spread` more or less than `loss`.
fn holding_in_groups(sizes: &[usize], loss: f64, spread: f64, measure: Measure, knows_groups: bool) -> f64 {
    const RUNS: u32 = 1500;
    let groups = Vec::from_iter((0..).zip(sizes).flat_map(|(group, &size)| vec![group; size]));
    let images = groups.len() as u32;
    let mut dice = Dice(1);
    let holds = |_: &u32| {
        let losses = Vec::from_iter(sizes.iter().map(|_| loss + spread.copysign(dice.share() - 0.5)));
        // The nets disagree on 5 % of the images.
        let image = |&group: &u32| {
            let drawn = dice.share();
            let is_worse = drawn < (0.05 + losses[group as usize]) / 2.0;
            (!is_worse, is_worse || drawn >= 0.05)
        };
        let both: (Vec<bool>, Vec<bool>) = groups.iter().map(image).unzip();
        let [own, reference] = [both.0, both.1].map(|right| Answers::Classes {
            sizes: vec![images / 3, images - images / 3],
            right: Bits::of(&right),
        });
        Paired::of(
            &[&own],
            &[&reference],
            measure,
            images,
            if knows_groups { &groups } else { &[] },
        )
        .bounds()[0]
            > -LOSE
    };
    (0..RUNS).filter(holds).count() as f64 / f64::from(RUNS)
}

#[test]
fn patients_whose_losses_differ_do_not_make_a_finalist_hold_more_often() {
    let unequal = Vec::from_iter((1..=30).map(|group| 3 + group * group / 4));
    for (sizes, spread, measure) in [
        (&[100; 30][..], 0.04, Measure::Accuracy),
        (&[100; 30], 0.02, Measure::BalancedAccuracy),
        (&[300; 10], 0.02, Measure::Accuracy),
        (&unequal, 0.04, Measure::Accuracy),
    ] {
        let wrong = holding_in_groups(sizes, LOSE, spread, measure, true);
        assert!(wrong <= 0.05, "{sizes:?}: {wrong}");
    }
    assert!(holding_in_groups(&[100; 30], LOSE, 0.04, Measure::Accuracy, false) > 0.15);
    assert!(holding_in_groups(&[100; 30], 0.0, 0.0, Measure::Accuracy, true) > 0.6);
    assert_eq!(
        holding_in_groups(&[50; 9], -0.04, 0.0, Measure::Accuracy, true),
        0.0
    );
}

/// The hardest case for few images: the finalist is never better. The chances are exact.
#[test]
fn no_number_of_images_lets_a_finalist_at_the_limit_hold_more_often() {
    for images in (20..1500).step_by(4) {
        let answers = |wrong: u32| Answers::Classes {
            sizes: vec![images],
            right: Bits::of(&Vec::from_iter((0..images).map(|image| image >= wrong))),
        };
        let holds = |&wrong: &u32| {
            Paired::of(&[&answers(wrong)], &[&answers(0)], Measure::Accuracy, images, &[]).bounds()[0] > -LOSE
        };
        let chance = |wrong: u32| {
            (0..wrong)
                .map(|at| LOSE * f64::from(images - at) / f64::from(at + 1))
                .product::<f64>()
                * (1.0 - LOSE).powf((images - wrong).into())
        };
        let rate: f64 = (0..images).take_while(holds).map(chance).sum();
        assert!(rate <= 0.05 && (rate > 0.0 || images < 400), "{images}: {rate}");
    }
}

/// Each image has one object, and the finalist misses one in a hundred more than the reference.
#[test]
fn detectors_that_agree_on_a_few_images_prove_nothing() {
    let mut dice = Dice(1);
    for images in [20, 268, 600] {
        let mut answers = |missed: usize| {
            let share = missed as f64 / f64::from(images);
            let sample =
                |_| 1.0 - (0..images).filter(|_| dice.share() < share).count() as f64 / f64::from(images);
            Answers::Objects {
                accuracy: 1.0 - share,
                classes: Vec::new(),
                resampled: (0..RESAMPLES).map(sample).collect(),
            }
        };
        let holds = Vec::from_iter((0..10).map(|missed| {
            Paired::of(
                &[&answers(missed)],
                &[&answers(0)],
                Measure::Accuracy,
                images,
                &[],
            )
            .bounds()[0]
                > -LOSE
        }));
        let wrong = (0..2000)
            .filter(|_| holds[(0..images).filter(|_| dice.share() < LOSE).count().min(9)])
            .count();
        assert!(wrong <= 100 && holds[0] == (images == 600), "{images}: {wrong}");
    }
}
