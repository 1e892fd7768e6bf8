//! Tests that the algorithms find better points than random search at the same cost, on made-up objectives
//! with fifty seeds.

use super::bench::{Bench, Objective};
use super::*;

const SEEDS: u64 = 50;
const EPOCHS: u64 = 540;
const SLOTS: usize = 4;
/// Axes of the unit cube, in order: cutout, learning_rate, momentum, optimizer.
const SPACE: &str = "learning_rate = { log = [1e-4, 1] }\nmomentum = { linear = [0.5, 0.99] }\n\
                     cutout = { linear = [0, 0.5] }\noptimizer = { choice = [\"sgd\", \"adamw\", \"lion\"] }";

const EIGHT_PARAMETERS: &str = "a = { linear = [0, 1] }\nb = { linear = [0, 1] }\nc = { linear = [0, 1] }\n\
                     d = { linear = [0, 1] }\ne = { linear = [0, 1] }\nf = { linear = [0, 1] }\n\
                     g = { linear = [0, 1] }\nh = { linear = [0, 1] }";

fn square(place: f64, best: f64) -> f64 {
    (place - best).powi(2)
}

fn penalty(choice: f64) -> f64 {
    if (1.0 / 3.0..2.0 / 3.0).contains(&choice) {
        0.0
    } else {
        0.08
    }
}

/// Each objective with its name and its space. The axes are sorted by parameter name.
const OBJECTIVES: [(&str, &str, Objective); 4] = [
    (
        "bowl",
        SPACE,
        Objective {
            ceiling: |x| {
                BEST - 0.3 * square(x[0], 0.3) - square(x[1], 0.7) - 0.5 * square(x[2], 0.8) - penalty(x[3])
            },
            rate: |_| 0.15,
        },
    ),
    (
        // The best points learn slowly, so early scores are misleading.
        "slow starters",
        SPACE,
        Objective {
            ceiling: |x| {
                BEST - 0.3 * square(x[0], 0.3) - square(x[1], 0.3) - 0.5 * square(x[2], 0.8) - penalty(x[3])
            },
            rate: |x| 0.12 + 0.15 * x[1],
        },
    ),
    (
        // Two parameters matter mostly in combination.
        "valley",
        SPACE,
        Objective {
            ceiling: |x| {
                let together = 4.0 * square(x[1] + x[2], 1.1) + 0.3 * square(x[1], 0.6);
                BEST - together - 0.2 * square(x[0], 0.5) - penalty(x[3])
            },
            rate: |_| 0.15,
        },
    ),
    (
        // There are more parameters than a few hundred random points can cover.
        "many parameters",
        EIGHT_PARAMETERS,
        Objective {
            ceiling: |x| BEST - x.iter().map(|&place| 0.4 * square(place, 0.3)).sum::<f64>(),
            rate: |_| 0.15,
        },
    ),
];

/// The score that the best point of each objective approaches.
const BEST: f64 = 0.95;

/// Difference between the best possible score and the best score found, averaged over the seeds.
fn regret(space: &str, objective: Objective, algorithm: Algorithm) -> f64 {
    regret_over(SEEDS, space, objective, algorithm)
}

fn regret_over(seeds: u64, space: &str, objective: Objective, algorithm: Algorithm) -> f64 {
    let of_seed = |seed: u64| {
        let budget = Budget {
            epochs: Some(EPOCHS),
            ..Budget::default()
        };
        let search = Search {
            seed,
            budget,
            ..search(space, algorithm, 1, 27)
        };
        assert_eq!(search.check(), Ok(()));
        let mut bench = Bench::new(&search, objective, SLOTS);
        bench.pace = seed;
        let history = bench.run().history;
        assert!(
            history.epochs() <= EPOCHS && history.epochs() + 27 >= EPOCHS,
            "{}",
            history.epochs()
        );
        BEST - history.best().unwrap().score
    };
    (0..seeds).map(of_seed).sum::<f64>() / seeds as f64
}

/// Checks on every objective that the regret of an algorithm is below `part` times that of random search.
/// Returns its regrets.
fn beats_chance(algorithm: Algorithm, part: f64) -> [f64; 4] {
    OBJECTIVES.map(|(name, space, objective)| {
        let (chance, found) = (
            regret(space, objective, Algorithm::Random {}),
            regret(space, objective, algorithm),
        );
        assert!(
            found < part * chance,
            "{name}: {algorithm:?} {found:.4}, chance {chance:.4}"
        );
        found
    })
}

#[test]
fn asha_beats_chance() {
    beats_chance(Algorithm::Asha { eta: 3 }, 0.8);
}

#[test]
fn hyperband_beats_chance() {
    beats_chance(Algorithm::Hyperband { eta: 3 }, 0.9);
}

#[test]
fn bohb_beats_chance_and_its_model_pays_off_if_random_points_cannot_cover_the_space() {
    for (halving, alone) in [
        (Halving::Hyperband, Algorithm::Hyperband { eta: 3 }),
        (Halving::Asha, Algorithm::Asha { eta: 3 }),
    ] {
        let [.., modelled] = beats_chance(Algorithm::Bohb { eta: 3, halving }, 0.92);
        let [.., (_, space, objective)] = OBJECTIVES;
        let drawn = regret(space, objective, alone);
        assert!(
            modelled < 0.85 * drawn,
            "{halving:?} with a model {modelled:.4}, without {drawn:.4}"
        );
    }
}

#[test]
fn bayes_beats_the_same_rungs_with_random_points_above_all_in_a_large_space() {
    for (name, space, objective) in OBJECTIVES {
        let part = if space == EIGHT_PARAMETERS { 0.6 } else { 1.0 };
        // Few seeds, because fitting the models takes time.
        let found = regret_over(3, space, objective, Algorithm::Bayes { eta: 3 });
        let drawn = regret(space, objective, Algorithm::Asha { eta: 3 });
        assert!(
            found < part * drawn,
            "{name}: {found:.4} with a model, {drawn:.4} without"
        );
    }
}

#[test]
fn pbt_beats_chance() {
    let (population, interval) = (20, 3);
    beats_chance(Algorithm::Pbt { population, interval }, 0.92);
}
