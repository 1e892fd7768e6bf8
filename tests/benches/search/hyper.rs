//! Compares our hyper-parameter searches with Optuna's: how close they get to the best point, and at what
//! cost. Both sides have the same space, curves and number of epochs, and all epochs take the same time.
//!
//! The first problem is a recorded grid of 216 real trainings on Fashion-MNIST (`hyper/table.csv`; `RECORD=1` retrains
//! it). Curves are interpolated between grid points, so the best point is known. The constants of `bayes` were chosen on
//! this grid, with other seeds. The second problem, [`hartmann`], played no part in that.
//!
//! The incumbent of a search is the point with the best score at the highest of the epochs 1, 3 and 9 that
//! any trial has reached. Its regret is the value of the best point minus its own, both after a full training.

mod hartmann;
mod ours;
mod record;
mod surrogate;

use imgcalc_bench::{Bench, Peer, Table, median, number};
use imgcalc_planning::search::{Algorithm, Epochs, Halving, Parameters, Point};
use serde_json::json;

/// Budgets at which searches are compared, in full trainings.
const BUDGETS: [u32; 5] = [5, 10, 20, 40, 80];
const EPOCHS: Epochs = Epochs { min: 1, max: 9 };
/// Epochs that each search spends.
const SPENT: u32 = BUDGETS[BUDGETS.len() - 1] * EPOCHS.max;
/// One in this many trials continues after a rung.
const ETA: u32 = 3;
/// Epochs whose scores are compared.
const LEVELS: [u32; 3] = [1, 3, 9];
/// Our searches take far less time than Optuna's, so they are run with this many times as many seeds.
const MORE_SEEDS: u64 = 2;

const BAYES: Algorithm = Algorithm::Bayes { eta: ETA };
const BOHB: Algorithm = Algorithm::Bohb {
    eta: ETA,
    halving: Halving::Hyperband,
};
const BOHB_ASHA: Algorithm = Algorithm::Bohb {
    eta: ETA,
    halving: Halving::Asha,
};
const PBT: Algorithm = Algorithm::Pbt {
    population: 10,
    interval: 1,
};

/// A name, an algorithm, and whether BOHB's share of random points is taken away.
type Ours = (&'static str, Algorithm, bool);

/// The first is compared with the best of Optuna's searches.
const OURS: [Ours; 5] = [
    ("`bayes`", BAYES, false),
    ("`bohb`", BOHB, false),
    ("`asha`", Algorithm::Asha { eta: ETA }, false),
    ("`hyperband`", Algorithm::Hyperband { eta: ETA }, false),
    ("`random`", Algorithm::Random {}, false),
];
/// Run only on the grid, with one trial at a time. The variants of BOHB show that it is behind because of its model,
/// and not because of its brackets or its random points.
const VARIANTS: [Ours; 3] = [
    ("`pbt`, a population of 10", PBT, false),
    ("`bohb` with ASHA's rungs", BOHB_ASHA, false),
    ("`bohb` without its random third", BOHB, true),
];
/// A name, whether TPE is multivariate, and the pruner. The first is what Optuna's documentation recommends.
const OPTUNA: [(&str, bool, &str); 3] = [
    ("TPE with Hyperband", true, "hyperband"),
    ("independent TPE with Hyperband", false, "hyperband"),
    ("TPE with successive halving", true, "halving"),
];

/// What is searched.
trait Problem: Sync {
    fn parameters(&self) -> &Parameters;
    fn train(&self, point: &Point) -> Curve;
}

/// A full training.
struct Curve {
    /// One score per epoch.
    scores: Vec<f64>,
    regret: f64,
}

/// A score of a trial.
#[derive(Clone, Copy, Debug)]
struct Score {
    /// Epochs spent on all trials up to this score.
    spent: u32,
    /// The trial's epoch.
    at: u32,
    score: f64,
    /// The regret of the trial's point.
    regret: f64,
}

/// The regret of one search at each budget.
type Regrets = [f64; BUDGETS.len()];

/// A table for each problem and number of slots, with a row for each search.
pub fn run(bench: &Bench) -> anyhow::Result<Vec<Table>> {
    if imgcalc_bench::setting("RECORD").is_some() {
        record::record(&crate::prepare(bench)?)?;
    }
    let seeds: u64 = number("SEEDS", bench.quick_or(4, 30))?;
    anyhow::ensure!(
        seeds >= 2,
        "SEEDS is {seeds}, but a standard error needs at least 2"
    );
    let (grid, hartmann) = (surrogate::Surrogate::read()?, hartmann::Hartmann::new()?);
    let all = [&OURS[..], &VARIANTS[..]].concat();
    let on_grid = "The recorded grid, regret in points of accuracy";
    let on_hartmann = "Hartmann's function with noise, regret out of 3.32";
    let comparisons: [(&str, &dyn Problem, usize, &[Ours]); 3] = [
        (on_grid, &grid, 1, &all),
        (on_grid, &grid, 4, &OURS),
        (on_hartmann, &hartmann, 1, &OURS),
    ];
    let mut tables = Vec::new();
    for (name, problem, slots, ours) in comparisons {
        let title = format!("{name}, {slots} at a time");
        bench.progress(&title);
        tables.push(compare(&title, problem, slots, ours, seeds)?);
    }
    Ok(tables)
}

fn compare(
    title: &str,
    problem: &dyn Problem,
    slots: usize,
    ours: &[Ours],
    seeds: u64,
) -> anyhow::Result<Table> {
    let our_seeds = MORE_SEEDS * seeds;
    let (found, theirs) = std::thread::scope(|scope| {
        let theirs = OPTUNA.map(|(_, multivariate, pruner)| {
            scope.spawn(move || optuna(problem, multivariate, pruner, slots, seeds))
        });
        let all_seeds = |&(_, algorithm, always_models): &Ours| -> Vec<Regrets> {
            let search = |seed| regrets(&ours::search(problem, algorithm, always_models, slots, seed));
            (0..our_seeds).map(search).collect()
        };
        let found: Vec<Vec<Regrets>> = ours.iter().map(all_seeds).collect();
        (
            found,
            theirs.map(|thread| thread.join().expect("a search does not panic")),
        )
    });
    let theirs = theirs.into_iter().collect::<anyhow::Result<Vec<_>>>()?;

    let title =
        format!("{title}: mean ± standard error (median) of {our_seeds} searches, or {seeds} for Optuna");
    let mut table = Table::new(title, BUDGETS.map(|budget| format!("{budget} trainings")));
    let names = ours.iter().map(|(name, ..)| name.to_string());
    let names = names.chain(OPTUNA.map(|(name, ..)| format!("Optuna, {name}")));
    for (name, searches) in names.zip(found.iter().chain(&theirs)) {
        let cell = |budget| {
            let (mean, error, median) = summary(searches, budget);
            format!("{mean:.2} ± {error:.2} ({median:.2})")
        };
        table.row(name, (0..BUDGETS.len()).map(cell));
    }
    let lead = |budget| {
        let (mean, error, _) = summary(&found[0], budget);
        let rivals = theirs.iter().map(|searches| summary(searches, budget));
        let best = rivals
            .min_by(|a, b| a.0.total_cmp(&b.0))
            .expect("Optuna has searches");
        format!("{:+.2} ± {:.2}", best.0 - mean, error.hypot(best.1))
    };
    table.row(
        format!("lead of {} over Optuna's best", ours[0].0),
        (0..BUDGETS.len()).map(lead),
    );
    Ok(table)
}

/// The mean regret at the budget with this index, its standard error, and the median.
fn summary(searches: &[Regrets], budget: usize) -> (f64, f64, f64) {
    let regrets: Vec<f64> = searches.iter().map(|regrets| regrets[budget]).collect();
    let count = regrets.len() as f64;
    let mean = regrets.iter().sum::<f64>() / count;
    let variance = regrets.iter().map(|regret| (regret - mean).powi(2)).sum::<f64>() / (count - 1.0);
    (mean, (variance / count).sqrt(), median(&regrets))
}

fn regrets(scores: &[Score]) -> Regrets {
    BUDGETS.map(|trainings| {
        let is_known = |score: &&Score| score.spent <= trainings * EPOCHS.max && LEVELS.contains(&score.at);
        let known = scores.iter().filter(is_known);
        let incumbent = known.max_by(|a, b| a.at.cmp(&b.at).then(a.score.total_cmp(&b.score)));
        incumbent
            .expect("the smallest budget is enough for a score")
            .regret
    })
}

/// Runs Optuna's searches for all seeds, in a process that asks for the curve of each point it tries.
fn optuna(
    problem: &dyn Problem,
    multivariate: bool,
    pruner: &str,
    slots: usize,
    seeds: u64,
) -> anyhow::Result<Vec<Regrets>> {
    let mut peer = Peer::start("tests/benches/search/searches.py", &["optuna"])?;
    let search = |seed: u64| {
        let request = json!({
            "do": "search", "multivariate": multivariate, "pruner": pruner, "seed": seed, "slots": slots,
            "epochs": SPENT, "eta": ETA, "levels": LEVELS, "parameters": problem.parameters(),
        });
        let mut curves = Vec::new();
        let answer = peer.converse(&request, |point| {
            let curve = problem.train(&serde_json::from_value(point.clone())?);
            let scores = json!(curve.scores);
            curves.push(curve);
            Ok(scores)
        })?;
        // Epochs spent, the trial's number and its epoch.
        let reports: Vec<(u32, usize, u32)> = serde_json::from_value(answer["reports"].clone())?;
        let score = |(spent, trial, at): (u32, usize, u32)| Score {
            spent,
            at,
            score: curves[trial].scores[at as usize - 1],
            regret: curves[trial].regret,
        };
        Ok(regrets(&reports.into_iter().map(score).collect::<Vec<_>>()))
    };
    (0..seeds).map(search).collect()
}
