//! Tests that what a search finds is confirmed and deployed.

use crate::build::{Amendment, Build};
use crate::confirm::Goal;
use crate::deploy::{Request, as_deployed, best_within, finalist_within};
use crate::explore::Query;
use crate::methods::nets::settings::NetAlgorithm;
use crate::methods::nets::settings::NetSearch;
use crate::plan::{Ended, Plan, Readiness, Stage, plan};
use crate::search::{Algorithm, Budget};
use crate::spec::testing::{parse, surroundings};
use crate::testing::{self, after_a_minute, confirmation, outcome};
use crate::time_budget::TimeBudget;
use imgcalc_shared::task::{Answers, Bits, Outcome, Start, Storage, Task, TaskId, TrainTask};
use std::collections::BTreeMap;

/// What a found net and found settings add to the accuracy.
type Gains = [f64; 2];

fn searching(build: Build) -> Build {
    Build {
        confirm: Some(confirmation(&build)),
        ..build
    }
    .with(
        testing::over_nets(NetAlgorithm::Random {})
            .search_nets()
            .cloned()
            .unwrap(),
    )
    .with(
        testing::searching(Algorithm::Random {}, None)
            .search_hyper()
            .cloned()
            .unwrap(),
    )
}

/// Runs a build to its end. The spec's net takes 1000 µs and all others 100 µs, and every finalist holds.
fn finish(build: &Build, [net, hyper]: Gains, results: &mut BTreeMap<TaskId, Ended>) -> Plan {
    let id = build.id();
    loop {
        let derived = plan(build, results);
        let before = results.len();
        for planned in derived.tasks.iter().filter(|one| one.status == Readiness::Ready) {
            let mut outcome = outcome(&planned.task);
            match (&planned.task, &mut outcome) {
                (Task::Train(task), Outcome::Train(trained)) => {
                    let is_tuned = task.hyper.momentum != build.scratch.momentum;
                    trained.accuracy =
                        0.7 + net * f64::from(task.net != build.net) + hyper * f64::from(is_tuned);
                }
                (Task::ProfileExecute(task), Outcome::ProfileExecute(profile)) => {
                    profile.batch.median_us = if task.net == build.net { 1000.0 } else { 100.0 };
                }
                (_, Outcome::Evaluate(found)) => {
                    found.answers = Answers::Classes {
                        sizes: vec![2000, 2000],
                        right: Bits::of(&Vec::from_iter((0..4000).map(|image| image % 10 > 0))),
                    };
                }
                _ => {}
            }
            results.insert(
                planned.id,
                after_a_minute(&id, results.len() as u64, Some(outcome)),
            );
        }
        if results.len() == before {
            assert!(derived.complete);
            assert_eq!(derived.findings.missing, [""; 0]);
            return derived;
        }
    }
}

fn training(plan: &Plan, id: TaskId) -> &TrainTask {
    match plan.tasks.iter().find(|one| one.id == id).map(|one| &one.task) {
        Some(Task::Train(task)) => task,
        other => panic!("{other:?} is not a training"),
    }
}

fn within(time_us: f64) -> Query {
    Query {
        time_us: Some(time_us),
        ..Query::default()
    }
}

#[test]
fn what_is_better_than_the_spec_is_confirmed_timed_and_deployed() {
    for gains in [[0.1, 0.1], [0.1, -0.05], [-0.1, -0.1]] {
        let mut build = searching(testing::build());
        build.confirm.as_mut().unwrap().lose = 0.1;
        let mut results = BTreeMap::new();
        let ended = finish(&build, gains, &mut results);
        assert_eq!(
            results.len(),
            ended.tasks.len(),
            "nothing ran before its recipe was known"
        );
        let found = ended.findings.confirmation.as_ref().unwrap();
        let recipes = found.recipes.as_ref().unwrap();
        let used = training(&ended, recipes.used.task);
        assert_eq!(
            [used.net != build.net, used.hyper != build.scratch],
            gains.map(|gain| gain > 0.0)
        );
        let is_like_it = |task: &TrainTask| task.net == used.net && task.hyper == used.hyper;
        let reference = training(&ended, found.reference.task);
        assert_eq!((&reference.net, &reference.hyper), (&build.net, &build.scratch));
        let mut everyone = found.finalists.iter();
        assert!(found.rival.is_some() && everyone.all(|one| is_like_it(training(&ended, one.task))));
        for planned in &ended.tasks {
            match &planned.task {
                Task::ProfileAlternating(task) => {
                    assert_eq!([task.pairs()[0].1, task.pairs()[1].1], [&build.net, &used.net])
                }
                Task::Evaluate(task) => assert_eq!(task.net, training(&ended, task.weights).net),
                _ => {}
            }
        }

        let request = Request {
            build: &build,
            splits: surroundings(32).dataset.splits,
            all_images: false,
            incremental: false,
            latency: None,
            steps: &[],
            first_keep: None,
        };
        let packaged = request
            .confirmed(&results, &ended, found, Storage::Format(recipes.format))
            .unwrap();
        assert_eq!((&packaged.net, packaged.task), (&used.net, recipes.used.task));
        let other_files = Storage::Files("jpeg-13".parse().unwrap());
        for (storage, net) in [(found.reference.name, &build.net), (other_files, &used.net)] {
            let packaged = request.confirmed(&results, &ended, found, storage).unwrap();
            assert_eq!([&packaged.net, &training(&ended, packaged.task).net], [net; 2]);
        }
        assert_eq!(finalist_within(found, within(1e6)), found.format.name.format());
        assert_eq!(finalist_within(found, within(0.1)), None);
        let fast = best_within(&as_deployed(&build, &ended), within(500.0)).map(|one| one.format);
        assert_eq!(fast, (gains[0] > 0.0).then_some(recipes.format));

        let other = ended.feasible.iter().find(|format| **format != recipes.format);
        let amendment = request.amendment(*other.unwrap());
        assert!(build.amend(&amendment));
        let after = finish(&build, gains, &mut results);
        assert!(is_like_it(training(&after, after.findings.deployed[0].task)));
    }
}

#[test]
fn a_less_accurate_net_is_used_if_that_of_the_spec_is_too_slow() {
    let mut build = testing::over_nets(NetAlgorithm::Random {});
    build.settings.get_mut::<NetSearch>().unwrap().time = Some(TimeBudget::Micros(500.0));
    let recipes = finish(&build, [-0.1, 0.0], &mut BTreeMap::new())
        .findings
        .recipes
        .unwrap();
    assert!(recipes.used.net != build.net && recipes.rejected[0].too_slow);
}

#[test]
fn only_the_recipe_of_the_spec_continues_a_shared_net() {
    let spec =
        "method = 'design'\ntraining.preset = 'small-images'\n[design]\nsizes = [100, 50]\nfactors = [40]";
    let build = searching(parse(spec).unwrap().resolve(&surroundings(32)).unwrap());
    for gain in [0.1, -0.1] {
        let ended = finish(&build, [gain; 2], &mut BTreeMap::new());
        let found = ended.findings.confirmation.as_ref().unwrap();
        assert_eq!(found.shared_epochs.is_none(), gain > 0.0);
        for one in found.finalists.iter().chain([&found.reference]) {
            let task = training(&ended, one.task);
            assert_eq!(
                (task.start == Start::Scratch, task.hyper.epochs),
                (gain > 0.0, found.epochs)
            );
        }
    }
}

#[test]
fn a_larger_budget_confirms_again_except_in_a_build_of_an_earlier_release() {
    for width in [testing::build().width, None] {
        let mut build = crate::migration::as_released(searching(Build {
            width,
            ..testing::build()
        }));
        let mut results = BTreeMap::new();
        finish(&build, [0.1; 2], &mut results);
        assert!(build.amend(&Amendment::Budget(Budget {
            trainings: Some(14),
            ..Budget::default()
        })));
        assert_eq!(
            plan(&build, &results).progress(Stage::Confirm).1 == 0,
            width.is_some()
        );
        let ended = finish(&build, [0.1; 2], &mut results);
        let found = ended.findings.confirmation.as_ref().unwrap();
        assert_eq!(found.looks, 1 + usize::from(width.is_some()));
        assert_eq!(
            training(&ended, found.format.task).net == build.net,
            width.is_none()
        );
    }
}

#[test]
fn a_search_with_enough_unseen_images_is_confirmed_and_keeps_its_id() {
    let search = "[search.hyper]\ntime = '1ms'\nalgorithm = { name = 'random' }\nbudget = { trainings = 2 }\n\
                  parameters = { momentum = { linear = [0.5, 0.9] } }";
    for (more, test, goal) in [
        (search, 4000, Some(Goal::Time)),
        (search, 1000, None),
        ("", 4000, None),
    ] {
        let mut surroundings = surroundings(32);
        surroundings.dataset.splits.test = test;
        let spec = parse(&format!(
            "training.preset = 'small-images'\nspace.blocks = [8]\n{more}"
        ))
        .unwrap();
        let mut build = spec.resolve(&surroundings).unwrap();
        let id = build.id();
        assert_eq!(build.confirm.take().map(|request| request.goal), goal);
        assert_eq!(build.id(), id);
    }
}

#[test]
fn every_method_recommends_formats_and_reaches_a_confirmation_and_a_deployment() {
    let sensitivity = testing::sensitivity(crate::research::sensitivity::Design::Factorial, 20);
    for mut build in [
        testing::build(),
        testing::embedding(true),
        testing::embedding(false),
        sensitivity,
    ] {
        let mut results = BTreeMap::new();
        let answer = finish(&build, [0.0; 2], &mut results).answer(&build);
        for one in answer.recommendations(&[], &[]) {
            assert_eq!(one.best, Some(answer.within(one.query)[0]));
        }
        let format = best_within(&answer, Query::default()).unwrap().format;
        assert!(build.amend(&Amendment::Confirm(confirmation(&build))));
        assert!(build.amend(&Amendment::Deploy {
            format,
            test: 0,
            train: None
        }));
        let findings = finish(&build, [0.0; 2], &mut results).findings;
        assert!(findings.confirmation.is_some() && findings.deployed.len() == 1);
    }
}
