//! Compares the formats that the chain, the embedding and other methods find with those that brute force finds.
//!
//! All 72 formats of a small space are trained from scratch; their mean accuracy over the seeds, on test
//! images, is the ground truth. For each of 12 time budgets, a search chooses a format. Its regret is how far its
//! accuracy falls short of the best format within the budget. Costs are in epochs over full-size images, so an epoch on
//! a format counts in proportion to the size of its planes. Profiles, which every search needs, are not counted.

use crate::SEEDS;
use crate::builds::{self, Found, Training};
use crate::measures::{BUDGETS, Run, ordered, regrets, tau};
use anyhow::Context;
use imgcalc_bench::{Bench, Table};
use imgcalc_planning::bucket::Buckets;
use imgcalc_planning::performance::{PerformanceModel, bucket_maxima};
use imgcalc_shared::format::{Format, Size};
use imgcalc_tests::builds::Builds;
use imgcalc_tests::dice::Dice;
use std::collections::BTreeMap;

/// Number of draws for each random method.
const DRAWS: u64 = 300;
/// Choice of buckets, and epochs per link.
const CHAINS: [(&str, u32); 4] = [("bend", 4), ("uniform", 4), ("random", 4), ("bend", 2)];
const EPOCHS_LINK: u32 = 4;
const VALIDATION_IMAGES: u32 = 1000;
const SIZE: Size = Size {
    height: 32,
    width: 32,
};

const COLUMNS: [&str; 8] = [
    "error, points",
    "bias",
    "tau",
    "pairs > 2 points apart that are in order, %",
    "regret, points",
    "largest",
    "trainings",
    "cost, epochs",
];
/// Positions in `COLUMNS`.
const LARGEST: usize = 5;
const COST: usize = 7;

/// A figure for each column; NaN where nothing is predicted.
type Score = [f64; COLUMNS.len()];

/// Values that a method assigns to formats.
type Values = BTreeMap<Format, f64>;

/// The results of brute force.
struct Truth {
    /// In order of time.
    formats: Vec<Format>,
    /// Mean test accuracy over seeds, in points.
    accuracy: Vec<f64>,
    /// Number of epochs in a training from scratch.
    epochs: usize,
}

/// A row for each method.
pub fn run(bench: &Bench, builds: &mut Builds) -> anyhow::Result<Vec<Table>> {
    let seeds = bench.quick_or(&SEEDS[..1], &SEEDS);
    let brute = of_seeds(seeds, |seed| {
        let training = format!("strategy = \"scratch\"\nseed = {seed}");
        let buckets = "[buckets]\ncount = 1\nsampled = 1\nformats_per_bucket = 1000";
        builds::formats(builds, &format!("brute-{seed}"), "", &training, buckets)
    })?;
    let truth = Truth::of(&brute);
    let title = format!(
        "Means over {} seeds and {BUDGETS} time budgets; brute force costs {:.0} epochs for each seed",
        seeds.len(),
        truth
            .formats
            .iter()
            .map(|format| truth.epochs as f64 * epoch_cost(*format))
            .sum::<f64>()
    );
    let mut rows: Vec<(String, Score)> = Vec::new();
    for (choice, epochs) in CHAINS {
        let found = of_seeds(seeds, |seed| builds::chain(builds, seed, choice, epochs, 1))?;
        let name = format!("chain, {choice}, {epochs} epochs per link");
        rows.push((name.clone(), mean(found.iter().map(|found| truth.model(found)))));
        rows.push((
            format!("{name}, bucket maxima"),
            mean(found.iter().map(|found| truth.maxima(found))),
        ));
    }
    let chain = rows[0].1[COST];
    let walks = of_seeds(seeds, |seed| {
        let rest = "[buckets]\ncount = 12\n[embedding]\nverify = true";
        let training = format!("epochs_transfer = {EPOCHS_LINK}\nseed = {seed}");
        builds::formats(
            builds,
            &format!("embedding-{seed}"),
            "method = \"embedding\"",
            &training,
            rest,
        )
    })?;
    let [mut untrained, mut trained] = [const { Vec::new() }; 2];
    for found in &walks {
        let facts = found
            .embedding
            .as_ref()
            .context("a build by embedding has no walk; see its log for the reason")?;
        let agreement = facts
            .steps
            .iter()
            .map(|step| (step.format, step.agreement))
            .collect();
        untrained.push(truth.choice(&agreement, 0, facts.cost_epochs));
        let cost = facts.cost_epochs + cost(&found.trained);
        trained.push(truth.choice(&accuracies(&found.trained), found.trained.len(), cost));
    }
    let embedding = mean(untrained.into_iter());
    rows.push(("embedding, nothing trained".into(), embedding));
    rows.push(("embedding, its walk trained".into(), mean(trained.into_iter())));
    for (of, budget) in [("the chain", chain), ("the embedding", embedding[COST])] {
        let random = over_draws(|draw| {
            let trained = drawn(&brute, budget, draw);
            truth.choice(&accuracies(&trained), trained.len(), cost(&trained))
        });
        rows.push((format!("random, best seen, for the same cost as {of}"), random));
        let halving = over_draws(|draw| truth.halving(&shuffled(&brute, draw), budget));
        rows.push((format!("successive halving, for the same cost as {of}"), halving));
    }
    let modelled = over_draws(|draw| {
        let trained = drawn(&brute, chain, draw);
        let seen: Vec<(Format, f64)> = accuracies(&trained).into_iter().collect();
        let model = PerformanceModel::fit(&seen, VALIDATION_IMAGES).expect("at least one is trained");
        let mut predicted: Values = truth
            .formats
            .iter()
            .map(|&format| (format, model.predict(format).accuracy))
            .collect();
        predicted.extend(seen);
        truth.prediction(&predicted, trained.len(), cost(&trained))
    });
    rows.push((
        "random, our model, for the same cost as the chain".into(),
        modelled,
    ));
    let mut order = truth.formats.clone();
    order.sort_by(|a, b| b.density_order(*a));
    rows.push((
        "densest within the budget".into(),
        truth.choice(&by_place(&order), 0, 0.0),
    ));
    order.sort();
    let any = over_draws(|draw| {
        let mut drawn = order.clone();
        Dice::new(draw).shuffle(&mut drawn);
        truth.choice(&by_place(&drawn), 0, 0.0)
    });
    rows.push(("any format within the budget".into(), any));
    if brute.len() > 1 {
        let others = (0..brute.len()).map(|left_out| {
            let (one, rest): (Vec<_>, Vec<_>) = brute.iter().enumerate().partition(|(at, _)| *at == left_out);
            let rest = Truth::of(rest.into_iter().map(|(_, found)| found));
            let one = &one[0].1.trained;
            rest.prediction(&accuracies(one), one.len(), cost(one))
        });
        rows.push((
            "another seed of brute force: the ceiling set by noise".into(),
            mean(others),
        ));
    }
    let mut table = Table::new(title, COLUMNS);
    rows.iter().for_each(|(name, score)| table.figures(name, score));
    Ok(vec![table])
}

/// Compares a chain with brute force for each input of the nets, on a smaller space and with one seed.
pub fn pictures(builds: &Builds) -> anyhow::Result<Vec<Table>> {
    let title = format!("Both inputs on 24 formats: one seed, means over {BUDGETS} time budgets");
    let head = COLUMNS
        .into_iter()
        .chain(["brute force, epochs", "its mean accuracy, %"]);
    let mut table = Table::new(title, head);
    for input in ["coefficients", "picture"] {
        let [brute, chain] = builds::with_input(builds, input, EPOCHS_LINK)?;
        let truth = Truth::of([&brute]);
        let accuracy = truth.accuracy.iter().sum::<f64>() / truth.accuracy.len() as f64;
        let figures = [&truth.model(&chain)[..], &[cost(&brute.trained), accuracy]].concat();
        table.figures(format!("chain, input = \"{input}\""), &figures);
    }
    Ok(vec![table])
}

fn of_seeds(seeds: &[u64], build: impl Fn(u64) -> anyhow::Result<Found>) -> anyhow::Result<Vec<Found>> {
    seeds.iter().map(|&seed| build(seed)).collect()
}

impl Truth {
    /// Leaves out formats whose training failed with any seed.
    fn of<'a>(brute: impl IntoIterator<Item = &'a Found>) -> Truth {
        let brute: Vec<&Found> = brute.into_iter().collect();
        let mut candidates = brute[0].candidates.clone();
        candidates.sort_by(|a, b| a.time_us.total_cmp(&b.time_us).then(a.format.cmp(&b.format)));
        let tested = |found: &&Found, format: Format| {
            let training = found.trained.iter().find(|training| training.format == format)?;
            Some(100.0 * training.test_accuracy)
        };
        let known = candidates.iter().filter_map(|candidate| {
            let format = candidate.format;
            let sum: Option<f64> = brute.iter().map(|found| tested(found, format)).sum();
            Some((format, sum? / brute.len() as f64))
        });
        let (formats, accuracy) = known.unzip();
        Truth {
            formats,
            accuracy,
            epochs: brute[0].trained[0].curve.len(),
        }
    }

    /// Scores the choice of the format with the highest value within each budget.
    fn choice(&self, values: &Values, trainings: usize, cost: f64) -> Score {
        let values: Vec<Option<f64>> = self
            .formats
            .iter()
            .map(|format| values.get(format).copied())
            .collect();
        let lost = regrets(&self.accuracy, &values);
        let largest = lost.into_iter().fold(0.0, f64::max);
        let none = f64::NAN;
        [
            none,
            none,
            none,
            none,
            lost.iter().sum::<f64>() / BUDGETS as f64,
            largest,
            trainings as f64,
            cost,
        ]
    }

    /// Scores predicted accuracies (0 to 1).
    fn prediction(&self, predicted: &Values, trainings: usize, cost: f64) -> Score {
        let predicted_of = |format| 100.0 * predicted.get(format).copied().unwrap_or(f64::NAN);
        let pairs = self
            .accuracy
            .iter()
            .copied()
            .zip(self.formats.iter().map(predicted_of));
        let pairs: Vec<(f64, f64)> = pairs.filter(|(_, predicted)| predicted.is_finite()).collect();
        let mean = |of: fn(f64) -> f64| {
            pairs
                .iter()
                .map(|(truth, predicted)| of(predicted - truth))
                .sum::<f64>()
                / pairs.len() as f64
        };
        let run = Run {
            scores: pairs.iter().map(|(_, predicted)| Some(*predicted)).collect(),
            truth: pairs.iter().map(|(truth, _)| *truth).collect(),
        };
        let mut score = self.choice(predicted, trainings, cost);
        score[..4].copy_from_slice(&[
            mean(f64::abs),
            mean(|off| off),
            tau(&[run], |_, _| true)[0],
            100.0 * ordered(&pairs),
        ]);
        score
    }

    /// Scores the performance model of a chain.
    fn model(&self, found: &Found) -> Score {
        let predicted = found
            .candidates
            .iter()
            .filter_map(|one| Some((one.format, one.accuracy?)));
        self.prediction(&predicted.collect(), found.trained.len(), cost(&found.trained))
    }

    /// Scores the published model on the same trainings: the maximum of each bucket.
    fn maxima(&self, found: &Found) -> Score {
        let times: Vec<(Format, f64)> = found
            .candidates
            .iter()
            .map(|one| (one.format, one.time_us))
            .collect();
        let buckets = Buckets::cut(&times, BUDGETS);
        let trained: Vec<(Format, f64)> = accuracies(&found.trained).into_iter().collect();
        let maxima = bucket_maxima(&buckets, &trained);
        let predicted = buckets
            .iter()
            .filter_map(|(index, format)| Some((format, maxima[index]?)));
        self.prediction(&predicted.collect(), found.trained.len(), cost(&found.trained))
    }

    /// Scores successive halving (Jamieson and Talwalkar, "Non-stochastic best arm identification", 2016)
    /// with factor 2 over as many of these formats as the budget allows. Its partial trainings are taken from
    /// the brute-force curves, whose learning-rate schedule spans all epochs.
    fn halving(&self, order: &[Training], budget: f64) -> Score {
        let mut best = (Values::new(), 0.0, 0);
        for count in 1..=order.len() {
            let mut alive: Vec<&Training> = order[..count].iter().collect();
            let (mut seen, mut spent, mut done) = (Values::new(), 0.0, 0);
            while done < self.epochs {
                alive.truncate(if done == 0 { count } else { alive.len().div_ceil(2) });
                let until = (2 * done).clamp(1, self.epochs);
                for training in &alive {
                    spent += (until - done) as f64 * epoch_cost(training.format);
                    seen.insert(training.format, training.curve[until - 1].accuracy);
                }
                alive.sort_by(|a, b| seen[&b.format].total_cmp(&seen[&a.format]));
                done = until;
            }
            if spent > budget && count > 1 {
                break;
            }
            best = (seen, spent, count);
        }
        self.choice(&best.0, best.2, best.1)
    }
}

/// Cost of one epoch on a format relative to one on pixels.
fn epoch_cost(format: Format) -> f64 {
    let plane = format.plane(SIZE);
    f64::from(plane.height * plane.width) / f64::from(SIZE.height * SIZE.width)
}

fn cost(trained: &[Training]) -> f64 {
    let costs = trained
        .iter()
        .map(|training| training.curve.len() as f64 * epoch_cost(training.format));
    costs.sum()
}

fn accuracies(trained: &[Training]) -> Values {
    trained
        .iter()
        .map(|training| (training.format, training.accuracy))
        .collect()
}

/// Assigns higher values to later formats.
fn by_place(order: &[Format]) -> Values {
    order
        .iter()
        .enumerate()
        .map(|(place, format)| (*format, place as f64))
        .collect()
}

/// Trainings from scratch in random order, as many as fit the budget, but at least one.
fn drawn(brute: &[Found], budget: f64, draw: u64) -> Vec<Training> {
    let mut trained: Vec<Training> = Vec::new();
    for training in shuffled(brute, draw) {
        trained.push(training);
        if trained.len() > 1 && cost(&trained) > budget {
            trained.pop();
        }
    }
    trained
}

/// The trainings of one seed in random order.
fn shuffled(brute: &[Found], draw: u64) -> Vec<Training> {
    let mut order = brute[draw as usize % brute.len()].trained.clone();
    Dice::new(draw).shuffle(&mut order);
    order
}

fn over_draws(score: impl Fn(u64) -> Score) -> Score {
    mean((0..DRAWS).map(score))
}

/// The mean of each column; for `LARGEST`, the maximum.
fn mean(scores: impl Iterator<Item = Score>) -> Score {
    let scores: Vec<Score> = scores.collect();
    std::array::from_fn(|column| {
        let figures = scores.iter().map(|score| score[column]);
        match column {
            LARGEST => figures.fold(0.0, f64::max),
            _ => figures.sum::<f64>() / scores.len() as f64,
        }
    })
}
