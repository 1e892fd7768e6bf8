//! Tests searches over nets in the plan: they train only nets that are fast enough, and only as many as the budget allows.

use super::super::{Stage, plan};
use super::trials::trainings;
use crate::build::{Amendment, Build};
use crate::explore::NetStatus;
use crate::methods::nets::settings::NetSearch;
use crate::methods::nets::settings::{NetAlgorithm, NetScore};
use crate::methods::trials::settings::at_point;
use crate::search::{Algorithm, Budget, Hours};
use crate::testing::{after_a_minute, ended, over_nets, run, searching};
use crate::time_budget::TimeBudget;
use imgcalc_shared::task::{Outcome, Start, Task, TrainTask};

#[test]
fn a_search_over_nets_stops_when_its_hours_are_used_up_and_continues_with_more() {
    let minutes = |minutes: f64| Some(Hours::new(minutes / 60.0).unwrap());
    for algorithm in [NetAlgorithm::Random {}, NetAlgorithm::Predictor {}] {
        let mut build = over_nets(algorithm);
        let search = build.settings.get_mut::<NetSearch>().unwrap();
        search.parallel = 2;
        search.budget.gpu_hours = minutes(5.0);
        let trained = |build: &Build| {
            let (plan, _) = run(build, |_| 0, |_| false);
            assert!(plan.complete);
            let facts = plan.findings.nets().cloned().unwrap();
            assert!(facts.is_over);
            facts
                .candidates
                .iter()
                .filter(|candidate| candidate.accuracy.is_some())
                .count()
        };
        // Two trainings run in parallel, so one more is already running when the hours are used up.
        let before = trained(&build);
        assert_eq!(before, 6, "{algorithm:?}");
        let more = |trainings| {
            Amendment::Budget(Budget {
                trainings,
                gpu_hours: minutes(60.0),
                ..Budget::default()
            })
        };
        let why = build.unfit(&more(Some(21))).unwrap();
        assert!(why.contains("more than the 20 nets"), "{why}");
        assert!(build.amend(&more(Some(14))));
        assert_eq!(trained(&build), 14, "{algorithm:?}");
    }
}

#[test]
fn the_budget_limits_how_many_of_the_fast_enough_nets_are_trained() {
    let algorithms = [
        NetAlgorithm::Random {},
        NetAlgorithm::Proxies { by: NetScore::Naswot },
        NetAlgorithm::Proxies { by: NetScore::Flops },
        NetAlgorithm::Predictor {},
        NetAlgorithm::Supernet { epochs: Some(2) },
    ];
    for algorithm in algorithms {
        let mut build = over_nets(algorithm);
        let (plan, results) = run(&build, |_| 0, |_| false);
        assert!(plan.complete && plan.findings.missing.is_empty(), "{algorithm:?}");
        let facts = plan.findings.nets().cloned().unwrap();
        assert_eq!((facts.measured, facts.fit, facts.candidates.len()), (20, 20, 20));
        let trained = facts
            .candidates
            .iter()
            .filter(|candidate| candidate.accuracy.is_some());
        assert_eq!(trained.count(), 12, "{algorithm:?}");
        assert!(facts.best().is_some() && facts.is_over);
        let scorings = results
            .values()
            .filter(|outcome| matches!(outcome, Outcome::Proxies(_)));
        assert_eq!(scorings.count(), if algorithm.needs_proxies() { 20 } else { 0 });
        // With the median time as the limit, half of the nets are too slow and are not trained.
        let mut times: Vec<f64> = facts
            .candidates
            .iter()
            .filter_map(|candidate| candidate.time_us)
            .collect();
        times.sort_by(f64::total_cmp);
        build.settings.get_mut::<NetSearch>().unwrap().time = Some(TimeBudget::Micros(times[9]));
        let (plan, _) = run(&build, |_| 1, |_| false);
        let within = plan.findings.nets().cloned().unwrap();
        assert_eq!(
            within.fit,
            within
                .candidates
                .iter()
                .filter(|candidate| candidate.time_us.unwrap() <= times[9])
                .count()
        );
        assert!(
            within
                .candidates
                .iter()
                .all(|candidate| candidate.accuracy.is_none() || candidate.time_us.unwrap() <= times[9])
        );
    }
}

#[test]
fn a_net_that_cannot_be_measured_adds_nothing_to_the_expected_tasks() {
    let build = over_nets(NetAlgorithm::Proxies { by: NetScore::Naswot });
    let search = build.net_search().unwrap();
    let net = search.space.net(&search.draw_candidates()[0]).unwrap();
    let fails = |task: &Task| matches!(task, Task::ProfileExecute(execute) if execute.net == net);
    let (last, results) = run(&build, |_| 0, fails);
    // Before the first net is trained.
    let mut results = ended(&results);
    for planned in &last.tasks {
        if fails(&planned.task) {
            results.insert(planned.id, after_a_minute(&build.id(), 0, None));
        } else if planned.stage == Stage::Nets && matches!(planned.task, Task::Train(_)) {
            results.remove(&planned.id);
        }
    }
    let before = plan(&build, &results);
    assert_eq!(
        before.counts().1,
        last.counts().1 - last.progress(Stage::Confirm).1
    );
    assert_eq!(
        before.findings.nets().cloned().unwrap().count(NetStatus::Failed),
        1
    );
}

#[test]
fn if_no_net_is_fast_enough_the_fastest_is_named_and_none_is_trained() {
    let mut build = over_nets(NetAlgorithm::Random {});
    build.settings.get_mut::<NetSearch>().unwrap().format = Some("1x1-b8-k4-q50".parse().unwrap());
    build.settings.get_mut::<NetSearch>().unwrap().time = Some(TimeBudget::Micros(0.5));
    let (plan, _) = run(&build, |_| 0, |_| false);
    assert!(plan.complete);
    let missing = plan.findings.missing.join("\n");
    assert!(
        missing.contains("no net is fast enough on 1x1-b8-k4-q50; the fastest, "),
        "{missing}"
    );
    assert!(
        plan.findings
            .nets()
            .cloned()
            .unwrap()
            .candidates
            .iter()
            .all(|candidate| candidate.task.is_none())
    );
}

#[test]
fn hyper_parameters_are_searched_for_the_best_net() {
    let build = Build {
        ..searching(Algorithm::Asha { eta: 3 }, None)
    }
    .with(over_nets(NetAlgorithm::Random {}).search_nets().cloned().unwrap());
    let (plan, _) = run(&build, |_| 0, |_| false);
    assert!(plan.complete);
    let best = plan.findings.nets().unwrap().best().unwrap().net.clone();
    assert!(
        trainings(&plan).all(|(task, ..)| matches!(task, Task::Train(TrainTask { net, .. }) if *net == best))
    );
}

#[test]
fn a_final_training_of_an_earlier_release_uses_what_searches_found_on_its_format() {
    let mut build = over_nets(NetAlgorithm::Random {});
    build.width = None;
    let mut build = crate::migration::as_released(build);
    build
        .settings
        .put(searching(Algorithm::Random {}, None).search_hyper().cloned());
    let (plan, _) = run(&build, |_| 0, |_| false);
    let nets = plan.findings.nets().cloned().unwrap();
    let hyper = plan.findings.hyper().cloned().unwrap().facts;
    assert_eq!(nets.format, hyper.format);
    let other = plan
        .feasible
        .iter()
        .copied()
        .find(|format| *format != nets.format);
    for format in [nets.format, other.unwrap()] {
        assert!(build.amend(&Amendment::Deploy {
            format,
            test: 10,
            train: None
        }));
    }
    let (plan, _) = run(&build, |_| 0, |_| false);
    assert!(plan.complete);
    let final_tasks = plan.tasks.iter().filter(|planned| planned.stage == Stage::Final);
    let trainings: Vec<&TrainTask> = final_tasks
        .map(|planned| match &planned.task {
            Task::Train(training) => training,
            other => panic!("{other} is not a training"),
        })
        .collect();
    let best = nets.best().unwrap();
    assert_eq!(
        (&trainings[0].net, trainings[0].start),
        (&best.net, Start::Weights(best.task.unwrap()))
    );
    let scratch = build.hyper(false, plan.findings.batch);
    let found = at_point(&scratch, &hyper.best.unwrap().point).unwrap();
    assert_eq!(trainings[0].hyper, found);
    // Results for one format do not carry over to others.
    assert_eq!((&trainings[1].net, &trainings[1].hyper), (&build.net, &scratch));
    let deployed: Vec<_> = plan
        .findings
        .deployed
        .iter()
        .map(|deployed| &deployed.net)
        .collect();
    assert_eq!(deployed, [&best.net, &build.net]);

    let has_test_images = |task: &Task| matches!(task, Task::Columns(columns) if columns.images.test == 10);
    let (plan, _) = run(&build, |_| 0, has_test_images);
    assert!(plan.complete, "a final training ends if its columns fail");
    assert_eq!(plan.findings.missing.len(), 2);
}
