//! `make bench-plan`: the time that a leader needs to derive plans.
//!
//! - `plan`: the plan of a build over the published space, compared with computing the ids of its tasks, which
//!   every plan has to do.
//! - `search`: a whole search over hyper-parameters, derived from its results, as a new leader does.
//! - `trials`: processing one more result of such a search, compared with deriving the whole plan again.

use imgcalc_bench::{Bench, Figures, Section, Table, anyhow, median, timed};
use imgcalc_planning::build::Build;
use imgcalc_planning::plan::{self, Planned, Readiness, Stage, plan};
use imgcalc_planning::search::{Algorithm, Budget, Ended, Epochs, Halving, Parameters, Report, Search};
use imgcalc_planning::spec::{DatasetFacts, Spec, Surroundings};
use imgcalc_shared::dataset::{Splits, Truth};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Size;
use imgcalc_shared::made_up::outcome;
use imgcalc_shared::task::Task;
use std::collections::BTreeMap;

const SECTIONS: [Section<()>; 3] = [("plan", plans), ("search", searches), ("trials", trials)];
const TRIALS: u32 = 300;

fn main() -> anyhow::Result<()> {
    imgcalc_bench::run(file!(), &SECTIONS, |_| Ok(()))
}

fn plans(bench: &Bench, (): &mut ()) -> anyhow::Result<Vec<Table>> {
    let head = ["tasks", "plan, ms", "ids, ms", "plan ÷ ids"];
    let mut table = Table::new("3,744 formats of 256×256 images", head);
    for (sampled, per_bucket) in [(12, 3), (20, 50)] {
        let build = build(sampled, per_bucket, "")?;
        let trainings = usize::from(sampled * per_bucket);
        let mut results = BTreeMap::new();
        // Profiles first, then half of the chain.
        for done in [0, trainings / 2] {
            let mut trained = 0;
            let mut current = plan(&build, &results);
            while trained < done || current.findings.buckets.is_none() {
                for planned in current
                    .tasks
                    .iter()
                    .filter(|planned| planned.status == Readiness::Ready)
                {
                    let is_link = matches!(planned.task, Task::Train { .. });
                    if !is_link || trained < done {
                        trained += usize::from(is_link);
                        let ended = plan::Ended {
                            order: results.len() as u64,
                            took: None,
                            outcome: Some(outcome(&planned.task)),
                        };
                        results.insert(planned.id, ended);
                    }
                }
                current = plan(&build, &results);
            }
            let mut ms = Figures::default();
            for _ in 0..bench.quick_or(3, 20) {
                ms.push("plan", 1e3 * timed(|| plan(&build, &results)).1);
                ms.push(
                    "ids",
                    1e3 * timed(|| current.tasks.iter().map(|planned| planned.task.id()).max()).1,
                );
            }
            let cells = [
                current.tasks.len() as f64,
                ms.median("plan"),
                ms.median("ids"),
                ms.ratio("plan", "ids"),
            ];
            table.figures(format!("{done} of {trainings} trainings done"), &cells);
        }
    }
    Ok(vec![table])
}

fn build(sampled: u16, per_bucket: u16, more: &str) -> anyhow::Result<Build> {
    let text = format!(
        "name = \"plan\"\nbase = \"b\"\ndataset = \"d\"\n\
         [buckets]\ncount = 40\nsampled = {sampled}\nformats_per_bucket = {per_bucket}\nchoice = \"uniform\"\n{more}"
    );
    let dataset = DatasetFacts {
        digest: Digest::of(b"plan"),
        size: Size {
            height: 256,
            width: 256,
        },
        channels: 3,
        classes: 1000,
        splits: Splits {
            train: 100_000,
            validation: 10_000,
            test: 0,
        },
        has_jpeg_files: false,
        source: Default::default(),
        has_avif: false,
        truth: Truth::Classes,
        labels: Vec::new(),
    };
    let surroundings = Surroundings {
        base: "file:///b".into(),
        dataset,
        hardware: "none".into(),
        script: None,
        weights: None,
        model: None,
    };
    Ok(Spec::parse(&text)?.resolve(&surroundings)?)
}

fn searches(bench: &Bench, (): &mut ()) -> anyhow::Result<Vec<Table>> {
    let mut table = Table::new(format!("{TRIALS} trials, 8 at a time"), ["ms"]);
    let parameters = "learning_rate = { log = [1e-4, 1.0] }\nmomentum = { linear = [0.5, 0.98] }";
    let parameters: Parameters = toml::from_str(parameters)?;
    for (name, algorithm) in [
        (
            "BOHB, Hyperband",
            Algorithm::Bohb {
                eta: 3,
                halving: Halving::Hyperband,
            },
        ),
        (
            "BOHB, ASHA",
            Algorithm::Bohb {
                eta: 3,
                halving: Halving::Asha,
            },
        ),
        ("Bayesian optimisation", Algorithm::Bayes { eta: 3 }),
        ("ASHA", Algorithm::Asha { eta: 3 }),
        ("random", Algorithm::Random {}),
    ] {
        let ms = (0..bench.quick_or(1, 5)).map(|seed| {
            let search = Search {
                parameters: parameters.clone(),
                algorithm,
                epochs: Epochs { min: 1, max: 9 },
                budget: Budget {
                    trainings: Some(TRIALS),
                    ..Budget::default()
                },
                seed,
            };
            // The epoch that each trial has reached.
            let mut reached = BTreeMap::new();
            let mut order = 0;
            let unfold = || {
                search.unfold(&8.into(), |decision| {
                    order += 1;
                    // Any scores will do, as long as they are the same every time.
                    let score = |at: u32| f64::from((decision.trial().0 * 7919 + at) % 1000) / 1e3;
                    let until = decision.until()?;
                    let after = reached.insert(decision.trial(), until).unwrap_or(0);
                    let reports = (after + 1..=until).map(|at| Report { at, score: score(at) });
                    Some(Ended {
                        order,
                        took: None,
                        reports: Some(reports.collect()),
                    })
                })
            };
            1e3 * timed(unfold).1
        });
        table.figures(name, &[median(&ms.collect::<Vec<_>>())]);
    }
    Ok(vec![table])
}

fn trials(bench: &Bench, (): &mut ()) -> anyhow::Result<Vec<Table>> {
    let head = ["plan again, ms", "continue, ms", "again ÷ continue"];
    let mut table = Table::new("One more result from a random search, 8 trials at a time", head);
    let counts: &[usize] = bench.quick_or(&[300], &[300, 3_000, 10_000]);
    for &trials in counts {
        let search = "[search.hyper]\nformat = \"1x1-b8-k4-q20\"\nalgorithm = { name = \"random\" }\nparallel = 8\n\
                      budget = { trainings = 20000 }\n[search.hyper.parameters]\nlearning_rate = { log = [1e-4, 1.0] }\n";
        let build = build(1, 1, search)?;
        let mut results = BTreeMap::new();
        let end = |results: &mut BTreeMap<_, _>, planned: &Planned| {
            let ended = plan::Ended {
                order: results.len() as u64,
                took: None,
                outcome: Some(outcome(&planned.task)),
            };
            results.insert(planned.id, ended);
        };
        let mut ready: Vec<Planned>;
        let mut live = loop {
            let current = plan(&build, &results);
            ready = current
                .tasks
                .into_iter()
                .filter(|planned| planned.status == Readiness::Ready)
                .collect();
            match current.trials {
                Some(trials) if ready.iter().all(|planned| planned.stage == Stage::Trials) => break trials,
                _ => ready.iter().for_each(|planned| end(&mut results, planned)),
            }
        };
        let mut ms = Figures::default();
        let count = results.len() + trials;
        while results.len() < count {
            end(&mut results, &ready.remove(0));
            let (new, seconds) = timed(|| live.resume(&results));
            ready.extend(new);
            if results.len() + 20 > count {
                ms.push("continue", 1e3 * seconds);
                ms.push("again", 1e3 * timed(|| plan(&build, &results)).1);
            }
        }
        let cells = [
            ms.median("again"),
            ms.median("continue"),
            ms.ratio("again", "continue"),
        ];
        table.figures(format!("{trials} results"), &cells);
    }
    Ok(vec![table])
}
