//! Tests how the plan applies the training settings of a spec: strategies, batch size and initial weights.

use super::super::{Plan, Readiness, Stage, plan};
use super::{ends_the_same, is_doomed};
use crate::build::Build;
use crate::explore::TrainedLink;
use crate::methods::chain::Strategy;
use crate::testing::{build, ended, outcome, run, stored};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Format;
use imgcalc_shared::profile::Timing;
use imgcalc_shared::task::{BatchTiming, Input, Outcome, Start, StepsTask, Task, TaskId, TrainTask};
use proptest::prelude::{any, prop, prop_assert, prop_assert_eq, proptest};
use proptest::test_runner::Config;
use std::collections::{BTreeMap, BTreeSet};

fn formats(links: &[TrainedLink]) -> BTreeSet<Format> {
    links.iter().map(|link| link.link.format).collect()
}

fn trainings(plan: &Plan) -> impl Iterator<Item = (&Task, Stage)> {
    let all = plan.tasks.iter().map(|planned| (&planned.task, planned.stage));
    all.filter(|(task, _)| matches!(task, Task::Train(_)))
}

#[test]
fn compared_strategies_train_the_same_formats_and_change_no_answer() {
    let plain = build();
    let compared = Build {
        compared: Strategy::ALL[1..].to_vec(),
        ..plain.clone()
    };
    let (alone, alone_results) = run(&plain, |_| 0, |_| false);
    let (done, results) = run(&compared, |_| 0, |_| false);
    assert!(done.complete);
    assert_eq!(done.findings.chain().compared.len(), 4);
    for (strategy, links) in &done.findings.chain().compared {
        assert_eq!(
            formats(links),
            formats(&done.findings.chain().links),
            "{strategy:?}"
        );
        let roots = links.iter().filter(|link| link.link.parent.is_none()).count();
        assert_eq!(
            roots,
            if *strategy == Strategy::Scratch { 14 } else { 1 },
            "{strategy:?}"
        );
    }
    // "From densest" has the same root as the chain, and "scratch" shares the roots of all other strategies. Each
    // shared training runs only once.
    let ids: BTreeSet<TaskId> = done.tasks.iter().map(|planned| planned.id).collect();
    assert_eq!(ids.len(), done.tasks.len());
    assert!(done.progress(Stage::Compared).1 <= 4 * 15 - 4);
    assert!(
        alone_results
            .iter()
            .all(|(id, outcome)| results.get(id) == Some(outcome))
    );

    let answer = done.answer(&compared);
    assert_eq!(answer.strategies.len(), 5);
    assert_eq!(answer.strategies[0].strategy, Strategy::DenseToSparse);
    assert_eq!(
        answer.strategies[0].in_sequence,
        done.critical_path(&compared).trainings
    );
    assert_eq!(answer.candidates, alone.answer(&plain).candidates);
    assert_eq!(answer.buckets, alone.answer(&plain).buckets);
    assert!(alone.answer(&plain).strategies.is_empty());
}

#[test]
fn every_strategy_can_be_the_builds_own() {
    for strategy in Strategy::ALL {
        let build = Build { strategy, ..stored() };
        let (done, _) = run(&build, |_| 0, |_| false);
        assert!(done.complete, "{strategy:?}");
        assert_eq!(done.findings.chain().links.len(), 15, "{strategy:?}");
        // Four rounds of 6, 3, 3 and 3 formats.
        let most = strategy.in_sequence(6, 1, true) + 3 * strategy.in_sequence(3, 1, false);
        let found = done.critical_path(&build).trainings;
        assert!((4..=most).contains(&found), "{strategy:?}: {found}");
        let nothing = plan(&build, &ended(&BTreeMap::new()));
        assert!(
            nothing.tasks.iter().all(|planned| planned.path > 0.0),
            "{strategy:?}"
        );
    }
}

#[test]
fn the_chain_goes_before_what_is_compared_with_it() {
    let build = Build {
        compared: vec![Strategy::Scratch],
        ..build()
    };
    let (_, mut results) = run(&build, |_| 0, |_| false);
    let nothing = plan(&build, &ended(&BTreeMap::new()));
    let of_profile = nothing
        .tasks
        .iter()
        .filter(|planned| planned.stage == Stage::Profile);
    let profiled: BTreeSet<TaskId> = of_profile.map(|planned| planned.id).collect();
    results.retain(|id, _| profiled.contains(id));
    let first = plan(&build, &ended(&results));
    let paths = |stage| {
        let of_stage = first.tasks.iter().filter(move |planned| planned.stage == stage);
        of_stage.map(|planned| planned.path)
    };
    let least = paths(Stage::Chain).fold(f64::INFINITY, f64::min);
    let most = paths(Stage::Compared).fold(0.0, f64::max);
    assert!(most > 0.0 && least > most, "{least} {most}");
}

/// A build that chooses its batch size by measurement, run with a profile in which 128 is the best size.
fn with_batch() -> (Build, Plan) {
    let mut build = build();
    (build.scratch.batch_auto, build.transfer.batch_auto) = (true, true);
    let mut results = BTreeMap::new();
    loop {
        let derived = plan(&build, &ended(&results));
        let ready = derived
            .tasks
            .iter()
            .filter(|planned| planned.status == Readiness::Ready);
        let ready: Vec<(TaskId, Outcome)> = ready
            .map(|planned| match &planned.task {
                Task::ProfileTraining(StepsTask { batches, .. }) => {
                    let row = |&batch: &u32| BatchTiming {
                        batch,
                        step: Timing {
                            median_us: if batch >= 64 {
                                1.0 + f64::from(batch) / 5e3
                            } else {
                                9.0
                            },
                            p95_us: 9.0,
                            repeats: 3,
                            disturbance: 0.0,
                            watts: None,
                        },
                    };
                    let rows = batches.iter().map(row).collect();
                    (planned.id, Outcome::ProfileTraining { rows })
                }
                task => (planned.id, outcome(task)),
            })
            .collect();
        if ready.is_empty() {
            return (build, derived);
        }
        let baseline = derived.progress(Stage::Baseline).1;
        assert_eq!(
            baseline == 0,
            derived.findings.chain().buckets.is_none(),
            "the baselines wait for the batch size"
        );
        results.extend(ready);
    }
}

#[test]
fn trainings_use_the_best_measured_batch_size() {
    let (_, done) = with_batch();
    assert!(done.complete);
    let measured = done.tasks.iter().find_map(|planned| match &planned.task {
        Task::ProfileTraining(StepsTask { shape, batches, .. }) => Some((shape.to_string(), batches.clone())),
        _ => None,
    });
    // There are 800 training images, so 1024 is not tried. The largest input shape keeps all coefficients.
    assert_eq!(
        measured,
        Some(("1x32x32".into(), vec![16, 32, 64, 128, 256, 512]))
    );
    assert_eq!(done.findings.batch, Some(128));
    for (task, _) in trainings(&done) {
        let Task::Train(TrainTask { hyper, .. }) = task else {
            unreachable!()
        };
        assert_eq!((hyper.batch_size, hyper.batch_auto), (128, true));
    }
}

#[test]
fn a_batch_size_that_could_not_be_measured_is_the_default_and_reported_as_missing() {
    let mut build = build();
    (build.scratch.batch_auto, build.transfer.batch_auto) = (true, true);
    let (done, _) = run(&build, |_| 0, |task| matches!(task, Task::ProfileTraining(_)));
    assert!(done.complete && done.findings.batch.is_none());
    assert!(
        done.findings
            .missing
            .iter()
            .any(|what| what.starts_with("profile training"))
    );
    assert_eq!(trainings(&done).count(), 17);
    for (task, _) in trainings(&done) {
        let Task::Train(TrainTask { hyper, .. }) = task else {
            unreachable!()
        };
        assert_eq!(hyper.batch_size, 64);
    }
}

#[test]
fn trainings_without_a_parent_start_from_the_weights_of_the_build() {
    let file = Start::File(Digest::of(b"weights"));
    for (strategy, expected) in [(Strategy::DenseToSparse, 4), (Strategy::Scratch, 17)] {
        let build = Build {
            start: file,
            strategy,
            ..build()
        };
        let (done, _) = run(&build, |_| 0, |_| false);
        assert!(done.complete);
        let mut found = 0;
        for (task, _) in trainings(&done) {
            let Task::Train(TrainTask {
                start, hyper, input, ..
            }) = task
            else {
                unreachable!()
            };
            match start {
                Start::File(_) => {
                    assert_eq!(hyper.epochs, build.scratch.epochs);
                    found += 1;
                }
                Start::Weights(_) => assert_eq!(hyper.epochs, build.transfer.epochs),
                Start::Scratch | Start::State(_) => panic!("{input} starts from {start:?}"),
            }
        }
        assert_eq!(found, expected, "the roots and the baselines with {strategy:?}");
    }
}

#[test]
fn a_start_from_an_unknown_training_is_refused_before_any_work() {
    let (_, mut results) = run(&build(), |_| 0, |_| false);
    let (&training, _) = results
        .iter()
        .find(|(_, outcome)| matches!(outcome, Outcome::Train(_)))
        .unwrap();
    let build = Build {
        start: Start::Weights(training),
        ..build()
    };
    let unknown = plan(&build, &ended(&BTreeMap::new()));
    assert!(unknown.complete && unknown.tasks.is_empty());
    let words = unknown.refused.unwrap();
    assert!(
        words.starts_with(&format!("training.start.task = {training}"))
            && words.contains("imgcalc weights add"),
        "{words}"
    );
    let profile = results
        .iter()
        .find(|(_, outcome)| matches!(outcome, Outcome::ProfileExecute(_)));
    let other = Build {
        start: Start::Weights(*profile.unwrap().0),
        ..build.clone()
    };
    assert!(
        plan(&other, &ended(&results))
            .refused
            .unwrap()
            .contains("is not a training")
    );

    // If the training is known, the root and the baselines start from it and wait for nothing.
    let derived = plan(&build, &ended(&results));
    assert_eq!(derived.refused, None);
    let from_it = trainings(&derived).filter(|(task, _)| {
        matches!(task, Task::Train(TrainTask { start: Start::Weights(task), hyper, .. })
            if *task == training && hyper.epochs == build.scratch.epochs)
    });
    let inputs: Vec<bool> = from_it
        .map(|(task, _)| {
            matches!(
                task,
                Task::Train(TrainTask {
                    input: Input::Pixels,
                    ..
                })
            )
        })
        .collect();
    assert_eq!(
        inputs,
        [false, false, true, false],
        "the root, the control, pixels, downscaled images"
    );
    results.retain(|id, outcome| *id == training || !matches!(outcome, Outcome::Train(_)));
    let derived = plan(&build, &ended(&results));
    let baselines = derived
        .tasks
        .iter()
        .filter(|planned| planned.stage == Stage::Baseline);
    let statuses: Vec<Readiness> = baselines.map(|planned| planned.status).collect();
    assert_eq!(statuses, [Readiness::Ready; 2]);
}

proptest! {
    #![proptest_config(Config::with_cases(12))]

    #[test]
    fn no_strategy_depends_on_the_order_of_results(
        order in prop::collection::vec(0..64usize, 64),
        segments in 1..4u16,
        own in 0..5usize,
        auto in any::<bool>(),
    ) {
        let mut build = Build { segments, strategy: Strategy::ALL[own], ..build() };
        build.compared = (1..5).map(|more| Strategy::ALL[(own + more) % 5]).collect();
        (build.scratch.batch_auto, build.transfer.batch_auto) = (auto, auto);
        ends_the_same(&build, &order)?;
    }

    #[test]
    fn every_strategy_with_failures_ends_and_names_what_is_missing(doomed in any::<u64>(), own in 0..5usize) {
        let mut build = Build { strategy: Strategy::ALL[own], ..build() };
        build.compared = (1..5).map(|more| Strategy::ALL[(own + more) % 5]).collect();
        // Profiles do not fail here, because then there would be no formats to train.
        let fails = |task: &Task| matches!(task, Task::Train(_) | Task::Columns(_)) && is_doomed(doomed, task);
        let (found, _) = run(&build, |_| 0, fails);
        prop_assert!(found.complete);
        let given_up = found.tasks.iter().filter(|planned| planned.status == Readiness::Quarantined).count();
        prop_assert_eq!(given_up == 0, found.findings.missing.is_empty());
        for (strategy, links) in &found.findings.chain().compared {
            for link in links {
                let Some(parent) = link.link.parent else { continue };
                prop_assert!(links.iter().any(|other| other.link.format == parent), "{:?}", strategy);
            }
        }
    }
}

#[test]
fn what_links_only_inherit_does_not_outrank_the_densest_format() {
    let build = build();
    for (slope, is_densest_best) in [(0.02, true), (-0.02, false)] {
        let (done, _) = crate::testing::run_with(
            &build,
            |_| 0,
            |task| {
                let mut found = crate::testing::outcome(task);
                if let (Task::Train(task), Outcome::Train(trained)) = (task, &mut found) {
                    let area = task.input.area_share(build.size);
                    trained.accuracy =
                        0.8 + slope * area + 0.06 * f64::from(task.start != Start::Scratch) * (1.0 - area);
                }
                Some(found)
            },
        );
        let answer = done.answer(&build);
        let best = answer.within(Default::default())[0].format;
        assert_eq!(best == done.feasible[0], is_densest_best, "{best}");
    }
}
