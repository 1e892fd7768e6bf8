//! Compares our hyper-parameter searches with Optuna's: how close they get to the best point, and at what
//! cost.
//!
//! They search a recorded grid of 216 real trainings on Fashion-MNIST (`hyper/table.csv`; `RECORD=1` retrains it).
//! Curves are interpolated between grid points. Hundreds of searches therefore take only seconds, and the best point is
//! known. Both sides have the same space, curves and number of epochs, and all epochs take the same time.
//!
//! The incumbent of a search is the point with the best score at the highest of the epochs 1, 3 and 9 that
//! any trial has reached. Its regret is the accuracy of the best point minus its own, both after a full training.

mod ours;
mod record;
mod surrogate;

use imgcalc_bench::{Bench, Peer, Table, number, quantile};
use imgcalc_planning::search::{Algorithm, Halving, Point};
use imgcalc_tests::builds::Builds;
use serde_json::{Value, json};
use surrogate::Surrogate;

/// Budgets at which searches are compared, in full trainings.
const BUDGETS: [u32; 5] = [5, 10, 20, 40, 80];
/// Numbers of trials that run at the same time.
const SLOTS: [usize; 2] = [1, 4];
/// One in this many trials continues after a rung.
const ETA: u32 = 3;
/// Epochs whose scores are compared.
const LEVELS: [u32; 3] = [1, 3, 9];

const OURS: [(&str, Algorithm); 6] = [
    (
        "BOHB, Hyperband",
        Algorithm::Bohb {
            eta: ETA,
            halving: Halving::Hyperband,
        },
    ),
    (
        "BOHB, ASHA",
        Algorithm::Bohb {
            eta: ETA,
            halving: Halving::Asha,
        },
    ),
    ("ASHA", Algorithm::Asha { eta: ETA }),
    ("Hyperband", Algorithm::Hyperband { eta: ETA }),
    (
        "PBT, a population of 10",
        Algorithm::Pbt {
            population: 10,
            interval: 1,
        },
    ),
    ("random", Algorithm::Random {}),
];
/// Optuna's samplers and pruners, with their default settings, which its documentation recommends.
const OPTUNA: [(&str, &str, &str); 3] = [
    ("TPE with Hyperband", "tpe", "hyperband"),
    ("TPE", "tpe", "none"),
    ("random", "random", "none"),
];

/// A score of a trial.
#[derive(Clone, Copy, Debug)]
struct Score {
    /// Epochs spent on all trials up to this score.
    spent: u32,
    /// The trial's epoch.
    at: u32,
    score: f64,
    /// The accuracy of the point after a full training.
    value: f64,
}

/// A table for each number of slots, with a row for each search.
pub fn run(bench: &Bench, builds: &mut Builds) -> anyhow::Result<Vec<Table>> {
    if imgcalc_bench::setting("RECORD").is_some() {
        record::record(builds)?;
    }
    let seeds: u64 = number("SEEDS", bench.quick_or(5, 50))?;
    let surrogate = &Surrogate::read()?;
    let epochs = BUDGETS[BUDGETS.len() - 1] * surrogate.epochs.max;
    let mut tables = Vec::new();
    for slots in SLOTS {
        bench.progress(&format!("hyper: {slots} at a time"));
        let title = format!(
            "Regret in points of accuracy, {slots} trial(s) at a time: median of {seeds} searches (quartiles)"
        );
        let mut table = Table::new(title, BUDGETS.map(|budget| format!("{budget} trainings")));
        let found = std::thread::scope(|scope| {
            let ours = OURS.map(|(name, algorithm)| {
                let search = move |seed| Ok(ours::search(surrogate, algorithm, slots, seed, epochs));
                (
                    name.to_string(),
                    scope.spawn(move || (0..seeds).map(search).collect::<anyhow::Result<Vec<_>>>()),
                )
            });
            let optuna = OPTUNA.map(|(name, sampler, pruner)| {
                let request = json!({
                    "do": "search", "sampler": sampler, "pruner": pruner, "slots": slots, "epochs": epochs, "eta": ETA,
                    "min": surrogate.epochs.min, "max": surrogate.epochs.max, "parameters": surrogate.parameters,
                });
                (format!("Optuna, {name}"), scope.spawn(move || optuna(surrogate, request, seeds)))
            });
            ours.into_iter()
                .chain(optuna)
                .map(|(name, all)| (name, all.join()))
                .collect::<Vec<_>>()
        });
        for (name, searches) in found {
            let searches = searches.expect("a search does not panic")?;
            table.row(
                name,
                BUDGETS.map(|budget| {
                    let regrets: Vec<f64> = searches
                        .iter()
                        .map(|scores| regret(surrogate, scores, budget))
                        .collect();
                    let [low, median, high] = [0.25, 0.5, 0.75].map(|share| quantile(&regrets, share));
                    format!("{median:.2} ({low:.2}–{high:.2})")
                }),
            );
        }
        tables.push(table);
    }
    Ok(tables)
}

/// The regret of the incumbent, in percentage points, after this many full trainings.
fn regret(surrogate: &Surrogate, scores: &[Score], trainings: u32) -> f64 {
    let most = trainings * surrogate.epochs.max;
    let known = scores
        .iter()
        .filter(|score| score.spent <= most && LEVELS.contains(&score.at));
    let incumbent = known.max_by(|a, b| a.at.cmp(&b.at).then(a.score.total_cmp(&b.score)));
    100.0 * (surrogate.best - incumbent.map_or(0.0, |incumbent| incumbent.value))
}

/// Runs Optuna's searches for all seeds, in a process that asks for the curve of each point it tries.
fn optuna(surrogate: &Surrogate, mut request: Value, seeds: u64) -> anyhow::Result<Vec<Vec<Score>>> {
    let mut peer = Peer::start("tests/benches/search/searches.py", &["optuna"])?;
    let search = |seed: u64| {
        request["seed"] = seed.into();
        let mut curves = Vec::new();
        let answer = peer.converse(&request, |point| {
            let point: Point = serde_json::from_value(point.clone())?;
            curves.push(surrogate.curve(&point));
            Ok(json!(curves.last()))
        })?;
        // Epochs spent, the trial's number and its epoch.
        let reports: Vec<(u32, usize, u32)> = serde_json::from_value(answer["reports"].clone())?;
        let score = |(spent, trial, at): (u32, usize, u32)| {
            let curve: &Vec<f64> = &curves[trial];
            let (score, value) = (curve[at as usize - 1], curve[curve.len() - 1]);
            Score {
                spent,
                at,
                score,
                value,
            }
        };
        Ok(reports.into_iter().map(score).collect())
    };
    (0..seeds).map(search).collect()
}
