//! A small build and made-up outcomes for tests.

use crate::build::{Build, BuildId};
use crate::confirm::Confirm;
use crate::methods::chain::Strategy;
use crate::methods::embedding::EmbeddingSearch;
use crate::methods::nets::settings::{NetAlgorithm, NetSearch};
use crate::methods::trials::settings::HyperSearch;
use crate::plan::{Ended, Plan, Readiness, plan};
use crate::research::sensitivity::{Design, Sensitivity, choose};
use crate::search::{Algorithm, Budget, Domain, Epochs, MachineTime, NetName, NetSpace, Parameters, Search};
use crate::spec::testing::surroundings;
use crate::spec::{ConfirmSpec, Spec};
use imgcalc_shared::task::{Outcome, Task, TaskId};
use imgcalc_shared::training::Embedding;
use std::collections::BTreeMap;

pub use imgcalc_shared::made_up::outcome;

/// A build over 96 formats of 32×32 images.
pub fn build() -> Build {
    let text = "name = \"t\"\nbase = \"b\"\ndataset = \"d\"\n[training]\npreset = \"small-images\"\n[space]\nblocks = [8]\n[buckets]\nsampled = 5\nformats_per_bucket = 3\n[baselines]\nfiles = ['jpeg-75', 'webp-75/2']\nown_training = false";
    Spec::parse(text).unwrap().resolve(&surroundings(32)).unwrap()
}

/// The same build as the first release stored it.
pub fn stored() -> Build {
    Build {
        width: None,
        ..build()
    }
}

/// The same build with a search over hyper-parameters, on this format or on the best one from the chain.
pub fn searching(algorithm: Algorithm, format: Option<&str>) -> Build {
    let parameters = [
        ("learning_rate".to_string(), Domain::Log([1e-3, 1.0])),
        ("momentum".to_string(), Domain::Linear([0.5, 0.95])),
    ];
    let search = Search {
        parameters: Parameters(parameters.into()),
        algorithm,
        epochs: Epochs { min: 1, max: 9 },
        budget: Budget {
            trainings: Some(12),
            ..Budget::default()
        },
        seed: 3,
    };
    let search_hyper = HyperSearch {
        format: format.map(|format| format.parse().unwrap()),
        time: None,
        parallel: 3,
        widens: false,
        search,
    };
    build().with(search_hyper)
}

/// The same build with a search over nets.
pub fn over_nets(algorithm: NetAlgorithm) -> Build {
    let space = NetSpace {
        names: vec![NetName::ResnetLike],
        stem: 8,
        stages: vec![1, 2],
        widths: vec![8, 16],
        depths: vec![1, 2],
        kernels: vec![3, 5],
        expansions: Vec::new(),
    };
    let search = NetSearch {
        space,
        algorithm,
        format: None,
        time: None,
        epochs: 3,
        budget: Budget {
            trainings: Some(12),
            ..Budget::default()
        },
        candidates: 20,
        parallel: 4,
        seed: 1,
    };
    build().with(search)
}

/// The same build with formats found by embedding. They are trained only if `verify` is set.
pub fn embedding(verify: bool) -> Build {
    let settings = Embedding::default();
    build().with(EmbeddingSearch {
        settings,
        verify,
        with_chain: false,
    })
}

/// The same build as a sensitivity analysis with this many trainings.
pub fn sensitivity(design: Design, trainings: usize) -> Build {
    let build = build();
    let (feasible, _) = build.space.split(build.size);
    let formats = choose(design, &feasible, trainings, None, 0);
    Build {
        strategy: Strategy::Scratch,

        ..build
    }
    .with(Sensitivity {
        design,
        formats: formats.expect("the space has a design"),
        difference: 0.01,
        loss: 0.1,
    })
}

/// The default confirmation of one of these builds. It has no unseen images.
pub fn confirmation(build: &Build) -> Confirm {
    let request = ConfirmSpec::default().resolve(build, &surroundings(32).dataset);
    request.expect("the defaults are valid")
}

/// The first six tasks of a build, all distinct.
pub fn tasks(build: &Build) -> Vec<Task> {
    let planned = plan(build, &BTreeMap::new()).tasks.into_iter();
    planned.map(|planned| planned.task).take(6).collect()
}

/// The task at position `order` in a sequence of tasks that each took one minute on one device. Without an outcome,
/// it failed permanently.
pub fn after_a_minute(build: &BuildId, order: u64, outcome: Option<Outcome>) -> Ended {
    let took = MachineTime {
        spans: vec![(60_000 * order, 60_000 * (order + 1))],
        lent_ms: 0,
        shared_ms: 0,
    };
    Ended {
        order,
        took: Some((build.clone(), took)),
        outcome,
    }
}

/// Wraps outcomes as ended tasks that took no time.
pub fn ended(results: &BTreeMap<TaskId, Outcome>) -> BTreeMap<TaskId, Ended> {
    let ended = results.iter().zip(0..).map(|((task, outcome), order)| {
        let ended = Ended {
            order,
            took: None,
            outcome: Some(outcome.clone()),
        };
        (*task, ended)
    });
    ended.collect()
}

/// Runs a build to completion, one ready task at a time. `pick` chooses among the ready tasks, given their
/// number. `fails` says which tasks fail permanently. Returns the final plan and the results.
pub fn run(
    build: &Build,
    pick: impl FnMut(usize) -> usize,
    fails: impl Fn(&Task) -> bool,
) -> (Plan, BTreeMap<TaskId, Outcome>) {
    run_with(build, pick, |task| (!fails(task)).then(|| outcome(task)))
}

/// Like [`run`], but with these outcomes. A task without an outcome fails permanently.
pub fn run_with(
    build: &Build,
    mut pick: impl FnMut(usize) -> usize,
    outcome: impl Fn(&Task) -> Option<Outcome>,
) -> (Plan, BTreeMap<TaskId, Outcome>) {
    let (id, mut results) = (build.id(), BTreeMap::new());
    loop {
        // Some builds of the tests imitate those of earlier releases.
        let derived = crate::migration::plan(build, &results);
        let ready = derived.tasks.iter();
        let ready: Vec<_> = ready
            .filter(|planned| planned.status == Readiness::Ready)
            .collect();
        if ready.is_empty() {
            let done = results.into_iter();
            let done = done.filter_map(|(task, ended): (TaskId, Ended)| Some((task, ended.outcome?)));
            return (derived, done.collect());
        }
        let chosen = ready[pick(ready.len()) % ready.len()];
        let outcome = outcome(&chosen.task);
        results.insert(chosen.id, after_a_minute(&id, results.len() as u64, outcome));
    }
}
